"""The port behind phantomdb.url(): the clients' protocols on a free loopback port, with a random password.

Drivers such as JDBC cannot use a Unix socket, and every user of the machine can reach a port. So only the folder's
owner is told the password, over the folder's socket, and whoever has it counts as that owner. It is never stored, and
ends with the server.
"""

from __future__ import annotations

import os
import socket
import threading

from phantomdb.protocol.sockets import LOOPBACK
from phantomdb.server.listening import listen

PASSWORD_BYTES = 16


class PrivatePort:
    """Listens from its creation on; NodeServer accepts the connections. Raises OSError."""

    def __init__(self) -> None:
        self.listener: socket.socket = listen(LOOPBACK, 0)
        self.number: int = self.listener.getsockname()[1]
        self.password = os.urandom(PASSWORD_BYTES).hex()


class Holders:
    """Processes that have the URL, and that the folder's own server outlives even if they close their connections.
    Thread-safe."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._processes: set[int] = set()

    def add(self, process: int) -> None:
        with self._mutex:
            self._processes = {*filter(_is_alive, self._processes), process}

    def any_alive(self) -> bool:
        with self._mutex:
            self._processes = set(filter(_is_alive, self._processes))
            return bool(self._processes)


def _is_alive(process: int) -> bool:
    try:
        os.kill(process, 0)
    except (ProcessLookupError, OverflowError):
        return False
    except PermissionError:  # it has become another user's, as by sudo
        pass
    return True
