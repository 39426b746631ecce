"""Reads and writes the frames of each commit."""

from collections.abc import Callable, Sequence

import zmq

from phantomdb.cluster.frames import Received, Request

def decode_request(kind: type[Request], body: memoryview | bytearray) -> list[Request]:
    """Raises ValueError if the body is too short."""

class Framing:
    """The base of Transport, which sets the fields and `_links`, and implements the last two methods."""

    may_have_input: bool  # although no descriptor of sockets() says so
    refused: int  # frames that were malformed or from another cluster
    _naming_their_node: frozenset[type]  # the messages that tell whose control connection they have come on
    _head: bytes  # with which all frames begin
    _decoders: dict[bytes, Callable[[memoryview | bytearray], Sequence[Received]]]  # by kind of frame; they give lists

    def _send_control(self, node: int, kind: bytes, body: bytes) -> bool:
        """Returns False if the frame was dropped."""
    def _receive(self, socket: zmq.Socket[bytes], frames_max: int) -> list[Received]: ...
    def _read_piece(self, connection: bytes, kind: bytes, body: memoryview) -> Sequence[Received]: ...
