"""TLS connections, as PyMongo's clients use them. To the loop they look like non-blocking sockets."""

from __future__ import annotations

import socket
import ssl
import threading
from typing import Any, Self


def encrypted(connection: socket.socket, tls: ssl.SSLContext) -> socket.socket:
    """Wrap the connection, which must not be used directly afterwards. The handshake happens during the first reads."""
    tls.sslsocket_class = EncryptedSocket
    return tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False)


class EncryptedSocket(ssl.SSLSocket):
    """Locks around each call, because OpenSSL's connections are not thread-safe."""

    _mutex: threading.Lock

    def __new__(cls, *arguments: Any, **named: Any) -> Self:
        connection = super().__new__(cls, *arguments, **named)
        connection._mutex = threading.Lock()
        return connection

    def recv(self, size: int = 1024, flags: int = 0) -> bytes:
        """Raises BlockingIOError if no complete record has arrived."""
        with self._mutex:
            try:
                data = super().recv(size, flags)
                while waiting := self.pending():  # the poller does not see OpenSSL's buffer
                    data += super().recv(waiting, flags)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                raise BlockingIOError from None
        return data

    def send(self, data: Any, flags: int = 0) -> int:
        """Return how much was sent; the next call must pass the rest unchanged. Raises BlockingIOError."""
        with self._mutex:
            try:
                return super().send(data, flags)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                raise BlockingIOError from None
