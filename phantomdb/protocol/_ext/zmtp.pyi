"""ZeroMQ's wire protocol (ZMTP 3.1, RFC 37), as far as messages are concerned."""
from collections.abc import Iterator
from typing import Any

from phantomdb.protocol._ext.messagepack import Codec

class Frames:
    """Parses what a peer sends, in pieces of any size. `answers`: the PONGs to send for its PINGs."""

    answers: bytes
    last_answered: Any
    is_unwritten: bool
    limit: int
    def __init__(self, limit: int) -> None: ...
    def __len__(self) -> int: ...
    def feed(self, data: bytes | bytearray | memoryview) -> None:
        """Adds received bytes."""
    def take(self, size: int) -> bytes | None:
        """`size` raw bytes, outside of any frame; None if they have not arrived yet."""
    def bodies(self) -> Iterator[tuple[bool, bytes]]:
        """(whether it is a command, body) of each whole frame. LimitExceeded; CorruptionError."""
    def send(self, handle: int, message: Any, codec: Codec, timeout_ms: int = -1) -> None:
        """A whole message. TypeError, ValueError: it cannot be written; OSError."""
    def poll_answer(self, number: int, codec: Codec) -> list[Any] | None:
        """The answer to the call `number`, as answer() gives it; None: it has not come."""
    def answer(self, handle: int, number: int, codec: Codec, timeout_ms: int = -1) -> list[Any]:
        """Waits for the answer to the call `number`: a list. In a "rows" answer the rows are tuples. OSError;
        CorruptionError, LimitExceeded."""
    def receive(self, handle: int, timeout_ms: int = -1) -> None:
        """Waits for more bytes. OSError. An exception from a signal handler leaves nothing half read."""
