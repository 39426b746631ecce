"""A large frame travels in pieces, so that both ends see it make progress on a slow link.

    piece   := size of the whole, u32 | offset, u32 | bytes
    receipt := bytes of the whole that have arrived, u32; 0 once it is complete

Pieces follow each other on one TCP connection, so none is lost or overtaken unless the connection ends. The frame is
then lost as a whole, like any other.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator

PIECE_BYTES = 64 << 10
WHOLE_BYTES_MAX = 288 << 20  # above the largest commit
KEPT_S = 60.0  # how long an unfinished frame waits for its next piece
RECEIPT = struct.Struct("<I")
_PLACE = struct.Struct("<II")


def split(head: bytes, whole: bytes | bytearray) -> Iterator[bytes]:
    """Yield the pieces of a frame, each with `head` before it."""
    view = memoryview(whole)
    for offset in range(0, len(view), PIECE_BYTES):
        yield b"".join((head, _PLACE.pack(len(view), offset), view[offset : offset + PIECE_BYTES]))


class Assembly:
    """The unfinished frames of all connections."""

    def __init__(self) -> None:
        self._begun: dict[bytes, tuple[bytearray, float]] = {}  # connection: (bytes so far, time of the last)

    def add(self, connection: bytes, piece: memoryview, now: float) -> tuple[bytearray, bool]:
        """Add a piece. Return what has arrived of its frame, and whether the frame is complete. Raises ValueError if
        the piece does not continue the frame."""
        arrived, _ = self._begun.pop(connection, (bytearray(), now))
        if len(piece) <= _PLACE.size:
            raise ValueError("a piece is empty")
        (size, offset), data = _PLACE.unpack_from(piece), piece[_PLACE.size :]
        if offset == 0:
            arrived = bytearray()
        if offset != len(arrived) or not offset + len(data) <= size <= WHOLE_BYTES_MAX:
            raise ValueError("a piece does not continue its frame")
        arrived += data
        if len(arrived) < size:
            self._begun[connection] = arrived, now
        return arrived, len(arrived) == size

    def expire(self, now: float) -> None:
        """Drop the frames of connections that have ended."""
        self._begun = {connection: begun for connection, begun in self._begun.items() if now < begun[1] + KEPT_S}
