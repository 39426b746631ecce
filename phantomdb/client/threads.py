"""The sessions of the blocking client: one for each thread, or greenlet.

A transaction borrows its thread's connection. It begins before anybody knows whether it gets a `with` block. If it gets
none, or another task calls outside of it, the transaction keeps the connection and the thread takes a new one with the
same settings. A session that holds temporary tables or locks cannot be replaced so, and is lent only to a block.
"""

from __future__ import annotations

import threading
from functools import partial
from types import FrameType
from typing import Any

from phantomdb.client.connection import CALLING, IDLE, Connection
from phantomdb.client.pool import Pool
from phantomdb.client.settings import CallerSettings
from phantomdb.client.sources import Operation, Source
from phantomdb.client.states import NONE
from phantomdb.client.transactions import Transaction
from phantomdb.core.support.blocks import enclosing
from phantomdb.protocol._ext import finish_in_turn
from phantomdb.protocol.drivers import BLOCKING, Arguments, Keywords


class _Lease:
    """Gives a connection back when neither its thread nor a transaction has it any more."""

    def __init__(self, pool: Pool, connection: Connection) -> None:
        self._pool, self.connection = pool, connection
        self.is_lent = self.has_block = False  # to a transaction, which has been entered

    def __del__(self) -> None:
        self._pool.give_back(self.connection)


class _Thread:
    """A thread, as far as its connections are concerned. `settings`: its own in a session()."""

    def __init__(self, settings: CallerSettings | None) -> None:
        self.settings = settings
        self.lease: _Lease | None = None


class Threads(Source):
    def __init__(self, pool: Pool) -> None:
        self._pool, self._local = pool, threading.local()

    def thread(self) -> _Thread:
        """Returns the calling thread, which owns the blocks of its transactions."""
        if type(self._local) is not threading.local:  # gevent has patched this process since
            self._local = threading.local()
        thread: _Thread | None = getattr(self._local, "thread", None)
        if thread is None:
            shared = self._pool.settings
            thread = self._local.thread = _Thread(None if shared is None else CallerSettings(shared))
        return thread

    def apply(self, operation: Operation, arguments: Arguments, named: Keywords) -> Any:
        thread = self.thread()
        if (transaction := _enclosing(thread)) is not None:
            return transaction.apply(operation, arguments, named)
        lease = thread.lease
        if lease is None or lease.is_lent or (connection := lease.connection).state is not IDLE:
            connection = self.connection()
        if thread.settings is not None:
            operation, arguments = thread.settings.run, (operation, *arguments)
        return finish_in_turn(connection.turn, operation, connection, arguments, named)

    @property
    def current(self) -> Connection | None:
        thread = self.thread()
        if (transaction := _enclosing(thread)) is not None:
            return transaction.connection
        lease = thread.lease
        return None if lease is None or lease.is_lent or not _is_usable(lease.connection) else lease.connection

    @property
    def own(self) -> Connection | None:
        """This thread's, if it has one."""
        lease = self.thread().lease
        return None if lease is None else lease.connection

    def inherited(self) -> dict[str, str]:
        thread = self.thread()
        if thread.settings is not None:
            return thread.settings.values
        return {} if thread.lease is None else thread.lease.connection.session.settings

    def transaction(self, settings: dict[str, str], *, has_block: bool) -> Transaction:
        """Yet to begin: on this thread's connection if that can be lent, or else on another with these settings.
        `has_block`: the transaction is entered next."""
        thread, pool = self.thread(), self._pool
        if enclosing(thread) is None:
            own, lease = self.connection(), thread.lease
            is_free = lease is not None and own is lease.connection and own.session.transaction is NONE
            if lease is not None and is_free and (has_block or not own.session.holds_state):
                lease.is_lent, lease.has_block = True, has_block
                release = partial(_take_back, lease, own.session.settings)
                return Transaction(own, release, is_borrowed=True, settings=thread.settings)
        return Transaction(BLOCKING.finish(pool.take(settings)), pool.give_back)

    def enter(self, transaction: Transaction, generator: FrameType | None = None, is_managed: bool = False) -> None:
        """Begins the block of a transaction in this thread. The caller of a `generator` keeps its session."""
        thread = self.thread()
        transaction.enter(thread, generator, is_managed)
        if thread.lease is not None and thread.lease.connection is transaction.connection and generator is None:
            thread.lease.has_block = True

    def connection(self) -> Connection:
        """This thread's, for a call outside of the blocks of transactions."""
        thread, pool = self.thread(), self._pool
        if (lease := thread.lease) is not None and (connection := lease.connection).is_open:
            if not lease.is_lent and _is_usable(connection):
                return connection
            if not lease.is_lent or connection.session.holds_state:  # for a signal handler, or for another task
                return BLOCKING.finish(pool.take(self.inherited()))
        lease = thread.lease = _Lease(pool, BLOCKING.finish(pool.take(self.inherited())))
        return lease.connection


def _enclosing(thread: _Thread) -> Transaction | None:
    """Returns the transaction to which a call belongs. That of a signal handler cannot."""
    transaction: Transaction | None = enclosing(thread)
    if transaction is None or (connection := transaction.connection) is None:
        return transaction  # one that was rolled back refuses the call
    return None if connection.state is CALLING and _is_calling_here(connection) else transaction


def _take_back(lease: _Lease, settings: dict[str, str], connection: Connection) -> None:
    """Ends a loan. A transaction without a block leaves nothing in its thread's session."""
    if not lease.has_block and (connection.session.holds_state or connection.session.settings != settings):
        connection.close()
        connection.session.settings = settings  # for its successor
    lease.is_lent = False


def _is_usable(connection: Connection) -> bool:
    return connection.state is IDLE or (connection.state is CALLING and not _is_calling_here(connection))


def _is_calling_here(connection: Connection) -> bool:
    """Whether this thread is waiting for an answer, which means that a signal handler has interrupted it."""
    if not connection.turn.acquire(blocking=False):
        return False
    try:
        return connection.state is CALLING
    finally:
        connection.turn.release()
