"""A connection's output: sent at once as far as the socket takes it, and the rest when the client has read."""

import socket

from phantomdb.protocol._ext import Mutex
from phantomdb.server.node.server_state import ServerState

RECEIVED_BYTES: int
"""At a time."""
STRANGER_BYTES_MAX: int
"""Of a message before its client has logged in."""
STREAMED_BYTES: int
"""Of a long answer that may be unread before its next part is made."""
UNREAD_BYTES: int
"""Of answers; beyond it no call begins until the client has read half."""

class Sender:
    """Thread-safe. Whoever closes the connection sets `_is_gone` first."""

    _server: ServerState
    connection: socket.socket
    _mutex: Mutex  # guards what is below
    _unsent: bytearray
    _is_gone: bool
    is_paused: bool  # the loop does not read the connection
    def __init__(self, server: ServerState, connection: socket.socket) -> None: ...
    @property
    def has_unsent(self) -> bool: ...
    def receive(self, data: bytes) -> None:
        """Takes what read() has read."""
    def read(self) -> bool:
        """Reads what has arrived; False if the client is gone. Raises BlockingIOError and the errors of receive()."""
    def _set_paused(self, is_paused: bool) -> None:
        """Stops or resumes reading. While it is paused, the client is held back."""
    def hang_up(self) -> None:
        """Ends the connection; the loop notices."""
    def end_output(self) -> None:
        """Tells the client that nothing more will come."""
    def send_bytes(self, data: bytes) -> None: ...
    def _put(self, data: bytes) -> None:
        """Sends bytes, or keeps what the socket does not take. The caller holds the mutex."""
    def flush(self) -> None:
        """Called when the socket takes more."""
