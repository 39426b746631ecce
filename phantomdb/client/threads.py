"""The sessions of the blocking client: one for each thread, or greenlet."""

from __future__ import annotations

import threading
from typing import Any

from phantomdb.client.connection import CALLING, IDLE, Connection
from phantomdb.client.pool import Pool
from phantomdb.client.settings import CallerSettings
from phantomdb.client.sources import Operation, Source
from phantomdb.client.states import NONE
from phantomdb.client.transactions import Transaction
from phantomdb.protocol._ext.coroutines import finish_in_turn
from phantomdb.protocol.drivers import BLOCKING, Arguments, Keywords


class _Lease:
    """Gives a connection back when its thread ends."""

    def __init__(self, pool: Pool, connection: Connection) -> None:
        self._pool, self._connection = pool, connection

    def __del__(self) -> None:
        self._pool.give_back(self._connection)


class Threads(Source):
    def __init__(self, pool: Pool) -> None:
        self._pool, self._local = pool, threading.local()

    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        connection: Connection | None = getattr(self._local, "connection", None)
        if connection is None or connection.state is not IDLE:
            connection = self.connection()
        if self._pool.settings is not None:
            operation, arguments = self._settings().run, (operation, *arguments)
        return finish_in_turn(connection.turn, operation, connection, arguments, named)

    def _settings(self) -> CallerSettings:
        """This thread's, in a session()."""
        assert self._pool.settings is not None
        if (settings := getattr(self._local, "settings", None)) is None:
            settings = self._local.settings = CallerSettings(self._pool.settings)
        return settings

    @property
    def current(self) -> Connection | None:
        """This thread's, if it has one."""
        return getattr(self._local, "connection", None)

    def inherited(self) -> dict[str, str]:
        return {} if self._pool.settings is None else self._settings().values

    def transaction(self) -> Transaction:
        """Yet to begin. That of a session() runs on this thread's connection, unless that has one already."""
        pool = self._pool
        if not pool.target.is_session:
            return Transaction(pool.take_idle() or BLOCKING.finish(pool.take()), pool.give_back)
        if (own := self.connection()).session.transaction is NONE:
            return Transaction(own, lambda _: None, self._settings())
        return Transaction(BLOCKING.finish(pool.take(own.session.settings)), pool.give_back)

    def connection(self) -> Connection:
        """This thread's."""
        connection: Connection | None = getattr(self._local, "connection", None)
        if connection is None or not connection.is_open:
            if type(self._local) is not threading.local:  # gevent has patched this process since
                self._local = threading.local()
            connection = self._local.connection = BLOCKING.finish(self._pool.take(self.inherited()))
            self._local.lease = _Lease(self._pool, connection)
        elif connection.state is CALLING and _is_calling_here(connection):
            return BLOCKING.finish(self._pool.take(self.inherited()))  # a separate one for the signal handler
        return connection


def _is_calling_here(connection: Connection) -> bool:
    """Whether this thread is waiting for an answer, which means that a signal handler has interrupted it."""
    if not connection.turn.acquire(blocking=False):
        return False
    try:
        return connection.state is CALLING
    finally:
        connection.turn.release()
