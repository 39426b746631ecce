"""What a gateway and a remote session exchange: a magic, CURVE's handshake if the cluster has keys, and then frames.

    gateway                                         remote session
    HELLO  who the client is                   -->
                                               <--  HELLO
    MOVE   an image, the client's bytes        -->
                                               <--  PROGRESS  an answer or a part of one, and how far that is
                                               <--  DATA   the same, if the gateway could not go on from there
                                               <--  DECLINED  nothing has run
    DATA, CANCEL, TERMINATE                    -->
                                               <--  BACK   how many bytes it has handled, an image, the last answer
                                               <--  END    the last words of the session

A frame is ZeroMQ's (protocol/frames.py), and its first byte is its kind.
"""

from __future__ import annotations

import struct

from msgspec import Struct

from phantomdb.core.errors import CorruptionError
from phantomdb.server import _ext as relaying

MAGIC = b"\xfe\xff\xff\xffshd1"  # no message of a client begins like this
HELLO, MOVE, CANCEL, TERMINATE, DECLINED, BACK, END = (bytes((kind,)) for kind in b"hmctnbe")
DATA, PROGRESS = relaying.DATA, relaying.PROGRESS
FRAME_BYTES_MAX = 1 << 32  # once the other end is known to be a node
_HEAD = struct.Struct(">QI")  # of MOVE, PROGRESS and BACK: a count of bytes, and the size of the image


class Hello(Struct):
    """A client that has logged in at the node `node`. `key_id` is empty if it has done so without a key."""

    password: str  # of the cluster
    node: int
    protocol: str
    database: str
    name: str
    role: str
    key_id: str
    has_password: bool
    address: str | None
    pid: int
    started_s: float
    takes_progress: bool = True  # a node of 0.4.0 sends PROGRESS only if it is told so


def with_image(kind: bytes, count: int, image: bytes, data: bytes) -> bytes:
    return b"".join((kind, _HEAD.pack(count, len(image)), image, data))


def image_in(body: bytes) -> tuple[int, bytes, bytes]:
    """Returns the arguments of with_image(). Raises CorruptionError."""
    start = 1 + _HEAD.size
    if len(body) < start:
        raise CorruptionError("a frame between nodes is too short")
    count, size = _HEAD.unpack_from(body, 1)
    return count, body[start : start + size], body[start + size :]
