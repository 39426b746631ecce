"""What all connections of an open database share.

A client takes whichever connection is free, and its pool may close any, so neither a cursor nor a transaction belongs
to one. No message says that a client has died: what it leaves behind expires.
"""

from __future__ import annotations

import threading
import time
import weakref
from collections import Counter
from contextlib import suppress

from phantomdb.frontends.document.wire.cursors import Cursors
from phantomdb.frontends.document.wire.sessions import ClientSessions
from phantomdb.plugin import PhantomError

EXPIRE_S = 10.0  # between two looks for what has expired
OPERATIONS = ("insert", "query", "update", "delete", "getmore", "command")  # as serverStatus counts commands


class Shared:
    """All threads may use it."""

    def __init__(self, cursors: Cursors) -> None:
        self.cursors, self.sessions = cursors, ClientSessions()
        self._mutex = threading.Lock()  # guards the timer and the counts
        self._timer: threading.Timer | None = None
        self.connections: weakref.WeakSet[object] = weakref.WeakSet()  # those that have run a command, and are open
        self.connection_count = 0  # with the closed ones
        self.operations: Counter[str] = Counter()

    def add_connection(self, connection: object) -> None:
        with self._mutex:
            self.connection_count += connection not in self.connections
            self.connections.add(connection)

    def count(self, kind: str, number: int = 1) -> None:
        """Counts operations of a kind, which is one of OPERATIONS."""
        with self._mutex:
            self.operations[kind] += number

    def watch(self) -> None:
        """Called after a command: makes sure that what it has left will expire, even if no client ever comes again."""
        with self._mutex:
            if self._timer is None and (self.cursors or self.sessions):
                self._timer = threading.Timer(EXPIRE_S, _ring, (weakref.ref(self),))
                self._timer.name, self._timer.daemon = "phantomdb-expire", True
                self._timer.start()

    def end_user(self, name: str) -> None:
        """Ends the transactions and cursors of a user whose key was removed."""
        self.sessions.kill(lambda user, _: user == name)
        self.cursors.kill(lambda _, cursor: cursor.user == name)

    def expire(self, now_s: float) -> None:
        self.cursors.expire(now_s)
        self.sessions.expire(now_s)


def _ring(reference: weakref.ref[Shared]) -> None:
    if (shared := reference()) is not None:
        with shared._mutex:
            shared._timer = None
        with suppress(PhantomError):  # the database is closed
            shared.expire(time.monotonic())
        shared.watch()
