"""What the connections of one server share, and what they may ask of its loop (loop.py)."""
from __future__ import annotations

import contextlib
import select
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from phantomdb.server.node.changes import Changes
from phantomdb.server.node.receipts import Sessions

if TYPE_CHECKING:
    import socket

    from phantomdb.core.database import Database
    from phantomdb.server.cluster.home import Home
    from phantomdb.server.node.gate import Gate

THREADS_MAX = 1000                       # each may wait for a lock that another one holds


class ServerState:
    """The base of NodeServer. Any thread may call its methods."""

    def __init__(self, database: Database, gate: Gate, home: Home | None) -> None:
        self.home = home                                     # set if the server may join a cluster
        self.database, self.gate, self.sessions = database, gate, Sessions(database)
        self.pool = ThreadPoolExecutor(THREADS_MAX, "phantomdb-call")
        self.changes = Changes(database.store.engine, database.store.replica)
        self._epoll = select.epoll()
        self._mutex = threading.Lock()                       # guards the strangers
        self._strangers: dict[int, float] = {}               # deadline for each pending hello, oldest first

    def is_current(self) -> bool:
        """Whether a local read is certain to be up to date."""
        replica = self.database.store.replica
        return replica is None or replica.strict_ts() != 0

    def admit(self, connection: socket.socket) -> None:
        """Called once the client has identified itself."""
        with self._mutex:
            self._strangers.pop(connection.fileno(), None)

    def watch(self, connection: socket.socket, *, reads: bool, writes: bool) -> None:
        """Set whether the loop reads the connection, and whether it flushes it when the socket becomes writable."""
        with contextlib.suppress(OSError, ValueError):
            self._epoll.modify(connection.fileno(), (select.EPOLLIN if reads else 0) | (
                select.EPOLLOUT if writes else 0))
