"""TLS connections of the clients of PostgreSQL and MongoDB. To the loop they look like non-blocking sockets."""

from __future__ import annotations

import contextlib
import socket
import ssl
import threading
from typing import Any, Self, cast

from phantomdb.server.certificates import shown_certificate


def encrypted(connection: socket.socket, tls: ssl.SSLContext) -> socket.socket:
    """Wrap the connection, which must not be used directly afterwards. The handshake happens during the first reads."""
    tls.sslsocket_class = EncryptedSocket
    with shown_certificate(tls) as binding:
        wrapped = cast("EncryptedSocket", tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False))
    wrapped.binding = binding
    return wrapped


class EncryptedSocket(ssl.SSLSocket):
    """Locks around each call, because OpenSSL's connections are not thread-safe."""

    binding: bytes  # server/channel_binding.py
    _mutex: threading.Lock
    _has_ended = False  # close_notify has been sent, or could not be

    def __new__(cls, *arguments: object, **named: object) -> Self:
        connection = super().__new__(cls, *arguments, **named)
        connection._mutex = threading.Lock()
        return connection

    def recv(self, size: int = 1024, flags: int = 0) -> bytes:
        """Raises BlockingIOError if no complete record has arrived. After shutdown() it returns bytes to drop."""
        with self._mutex:
            if self._has_ended:
                return socket.socket.recv(self, size, flags)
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
            if self._has_ended:
                raise BrokenPipeError
            try:
                return super().send(data, flags)
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
                raise BlockingIOError from None

    def shutdown(self, how: int) -> None:
        """End TLS, and then the socket's output or both its directions. Any thread may call this."""
        self._send_close_notify()
        socket.socket.shutdown(self, how)

    def close(self) -> None:
        self._send_close_notify()
        super().close()

    def _send_close_notify(self) -> None:
        """Tell the client that the end is meant (RFC 8446, 6.1), or libpq reports an error. Waits for no reply."""
        with self._mutex:
            if not self._has_ended:
                self._has_ended = True
                with contextlib.suppress(OSError, ValueError):  # no reply yet, no handshake, or the client is gone
                    self.unwrap()
