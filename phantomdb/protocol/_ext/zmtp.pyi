"""ZeroMQ's wire protocol (ZMTP 3.1, RFC 37), as far as messages are concerned."""

from collections.abc import Iterator
from typing import Any

from .messagepack import Codec

class Frames:
    """Parses what a peer sends, in pieces of any size. `total_bytes`: how many it has ever received."""

    total_bytes: int
    limit: int
    def __init__(self, limit: int) -> None: ...
    def __len__(self) -> int: ...
    def feed(self, data: bytes | bytearray | memoryview) -> None:
        """Adds received bytes."""
    def take(self, size: int) -> bytes | None:
        """`size` raw bytes, outside of any frame; None if they have not arrived yet."""
    def bodies(self) -> Iterator[tuple[bool, bytes]]:
        """(whether it is a command, body) of each whole frame. LimitExceeded; CorruptionError."""
    def answer(self, codec: Codec, number: int) -> list[Any] | None:
        """The answer to the call `number`, a list; None: it has not come. Answers to other calls before it are skipped.
        In a "rows" answer the rows are tuples. CorruptionError, LimitExceeded."""

def framed(codec: Codec, message: object) -> bytes:
    """A message with the head of its frame. TypeError, ValueError: it cannot be written."""
