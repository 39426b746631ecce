"""Messages that cannot become calls, because they are damaged or too large. Each still gets an answer, in its turn."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError, LimitExceeded
from phantomdb.protocol.frames import LONG
from phantomdb.protocol.values import codec

if TYPE_CHECKING:
    from phantomdb.protocol._ext import Frames
    from phantomdb.protocol.answers import Message

NAME = "unreadable"  # of the call that stands for one; its argument is the error
HEAD_BYTES = 16  # of a message, with room for any call's number


def call_for(head: bytes, error: Exception) -> Message:
    """The call that stands for the message that begins with `head`. Its number is None if not even that can be read."""
    try:
        (number,) = codec.head(bytes(head[:HEAD_BYTES]), 1)
    except CorruptionError:
        number = None
    return [number if type(number) is int else None, NAME, error]


def too_large(size: int, limit: int) -> LimitExceeded:
    return LimitExceeded(f"a message may have {limit:,} bytes, and this one has {size:,}: send less at a time")


class Oversized:
    """A frame beyond the limit, whose header is next in `frames`. Its bytes are dropped as they arrive."""

    def __init__(self, frames: Frames) -> None:
        self._frames = frames
        flags = frames.take(1) or b"\0"
        self.size = self._left = int.from_bytes(frames.take(8 if flags[0] & LONG else 1) or b"", "big")
        self.head = b""

    def skip(self) -> bool:
        """Drops what has arrived; returns whether that was all."""
        data = self._frames.take(min(self._left, len(self._frames))) or b""
        self._left -= len(data)
        self.head += data[: HEAD_BYTES - len(self.head)]
        return not self._left
