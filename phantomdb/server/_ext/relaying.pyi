"""The way of a request whose session is at another node, and that of its answer."""

import socket

from phantomdb.protocol._ext import Frames
from phantomdb.protocol.curve import Channel
from phantomdb.server.node.server_state import ServerState

from .answering import Answering
from .sending import Sender

DATA: bytes
"""The kind of a frame that has bytes of the client, or for it."""
PROGRESS: bytes
"""... that has bytes for the client, and says how far they answer it."""

class Framing:
    """One end of a link. Frames must be sent in the order in which they were made."""

    received: Frames
    channel: Channel | None  # set once an encrypted link has had its handshake
    def __init__(self) -> None: ...
    def framed(self, head: bytes, rest: bytes = b"") -> bytes:
        """Returns the frame whose body has these two parts."""
    def next_body(self) -> bytes | None:
        """Returns the body of the next received frame, if that is whole. Raises CorruptionError and LimitExceeded."""

class LinkEnd(Sender):
    """The base of Link."""

    sent_bytes: int  # of the client, since the last move
    reached: int  # by the last answer that has ended a request (query/frontends/moving.py); 0 after DATA
    is_partly_answered: bool
    def __init__(self, server: ServerState, connection: socket.socket, framing: Framing) -> None: ...
    def send_frame(self, body: bytes) -> None: ...
    def begin(self, request: bytes, reached: int) -> None:
        """Counts anew, from the request with which the session moves."""
    def note_progress(self, answered_bytes: int, reached: int) -> None: ...
    def unanswered(self) -> bytes | None:
        """Returns the client's bytes since `reached`. None: that point is not known, or they are more than a MiB."""
    def send_data(self, data: bytes) -> None:
        """Sends bytes of the client, and counts them."""
    def receive(self, data: bytes) -> None:
        """Passes DATA, and PROGRESS without an image, to the client that it is spliced to, and calls `pause(True)` if
        that has much to read. Other bodies go to `_take_frame(body)`."""

class GatewayEnd(Answering):
    """The base of RoutedPeer. Before it answers at once it calls `_leave_at_once(data)`, unless the transaction stays
    here. That returns whether the session has left, or None if the bytes need a thread."""

    _is_sharded: bool  # as of the last request in a thread, where any that needs another node ends up
    def _splice(self, link: LinkEnd | None) -> None:
        """Has the client's bytes go straight to this link, unless earlier ones wait, and its DATA to the client."""

class RemoteEnd(Answering):
    """The base of RemoteSessionPeer. It calls `_take_over()` before the first answer after a move, and `_put(answer)`
    with each answer."""

    _framing: Framing
    _passes_data: bool  # to take()
    _image: bytes | None  # that has come, and that the conversation has not seen yet
    _handled_bytes: int  # of the client, since the last move
    def take_frames(self, data: bytes) -> None:
        """Passes each body that is not for take() to `_take_body(body)`. Raises CorruptionError and LimitExceeded."""
