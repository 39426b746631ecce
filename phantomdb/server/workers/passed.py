"""A listener for connections that another process has accepted."""

from __future__ import annotations

import errno
import socket

from phantomdb.attached.messages import receive_descriptors


class PassedConnections(socket.socket):
    """One end of a pair of Unix sockets, on which connections arrive. It is readable when accept() has one, so the
    loops of a server take it for a listening socket."""

    def listen(self, backlog: int = 0, /) -> None:
        pass

    def accept(self) -> tuple[socket.socket, tuple[str, int]]:
        try:
            descriptors = receive_descriptors(self)
        except ConnectionResetError:  # the owner has ended, and so will this process
            raise ConnectionAbortedError from None
        if not descriptors:
            raise OSError(errno.EMFILE, "too many open files")
        connection = socket.socket(fileno=descriptors[0])
        try:
            return connection, connection.getpeername()
        except OSError:  # the client has already left
            connection.close()
            raise ConnectionAbortedError from None
