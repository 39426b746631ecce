"""A connection's output: sent at once as far as the socket takes it, and the rest when the client has read."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.protocol._ext import nonblocking

if TYPE_CHECKING:
    from phantomdb.server.node.server_state import ServerState

RECEIVED_BYTES = 1 << 16  # at a time
STRANGER_BYTES_MAX = 1 << 16  # of a message before its client has logged in
UNREAD_BYTES = 16 << 20  # of answers; beyond it no call begins until the client has read half
UNSENT_BYTES_MAX = 1 << 30  # answers that a client may leave unread


class Sender:
    """Thread-safe."""

    def __init__(self, server: ServerState, connection: socket.socket) -> None:
        self._server, self.connection = server, connection
        is_plain = type(connection) is socket.socket
        self._recv: Callable[[int], bytes] = partial(nonblocking.recv, connection) if is_plain else connection.recv
        self._send: Callable[[bytes], int] = partial(nonblocking.send, connection) if is_plain else connection.send
        self._mutex = threading.Lock()  # guards what is below
        self._unsent = bytearray()
        self._is_gone = False
        self.is_paused = False  # the loop does not read the connection

    @property
    def has_unsent(self) -> bool:
        return bool(self._unsent)

    def receive(self, data: bytes) -> None:
        raise NotImplementedError

    def read(self) -> bool:
        """Read what has arrived; False if the client is gone. Raises BlockingIOError and the errors of receive()."""
        data = self._recv(RECEIVED_BYTES)
        if data:
            self.receive(data)
        return bool(data)

    def _set_paused(self, is_paused: bool) -> None:
        """Stop or resume reading. While it is paused, the client is held back."""
        self.is_paused = is_paused
        self._server.watch(self.connection, reads=not is_paused, writes=self.has_unsent)

    def hang_up(self) -> None:
        """Ends the connection; the loop notices."""
        with contextlib.suppress(OSError):  # it has ended already
            self.connection.shutdown(socket.SHUT_RDWR)

    def end_output(self) -> None:
        """Tells the client that nothing more will come."""
        with contextlib.suppress(OSError):
            self.connection.shutdown(socket.SHUT_WR)

    def send_bytes(self, data: bytes) -> None:
        with self._mutex:
            self._put(data)

    def _put(self, data: bytes) -> None:
        """Sends bytes, or keeps what the socket does not take. The caller holds the mutex."""
        if self._is_gone:
            return
        sent = 0
        if not self._unsent:
            try:
                sent = self._send(data)
            except OSError:  # the loop notices if the client is gone
                sent = 0
            if sent == len(data):
                return
        self._unsent += memoryview(data)[sent:]
        if len(self._unsent) > UNSENT_BYTES_MAX:
            self._unsent.clear()
            self.hang_up()
            return
        self._server.watch(self.connection, reads=not self.is_paused, writes=True)

    def flush(self) -> None:
        with self._mutex:
            sent = self.connection.send(self._unsent) if self._unsent else 0
            del self._unsent[:sent]
            if not self._unsent:
                # Still under the mutex, or another thread could add data in between that would never be sent.
                self._server.watch(self.connection, reads=not self.is_paused, writes=False)
