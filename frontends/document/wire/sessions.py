"""Clients' sessions, which number their retryable writes and transactions. Any connection may continue one.

    a lower number than the newest      refused: it is the late copy of something that the client has given up
    the same number                     goes on with the transaction, or is answered from the receipt
    a higher number                     ends the transaction that is open

Memory holds the open transaction. What was committed is told by receipts (node.py), after a restart or an election too.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

from phantomdb.frontends.document.wire.failures import (
    ConflictingOperationInProgress,
    IncompleteTransactionHistory,
    NoSuchTransaction,
    TransactionCommitted,
    TransactionTooOld,
    failure,
)

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.wire.command import Subject
    from phantomdb.frontends.document.wire.context import Context
    from phantomdb.frontends.document.wire.node import Node
    from phantomdb.plugin import Cancellation

IDLE_MINUTES = 30  # after which a session is forgotten, as in MongoDB
ORPHAN_S = 60.0  # how long a transaction waits once its last connection has closed
SESSIONS_MAX = 100_000  # beyond that, those without a transaction are forgotten early
WAIT_S = 0.05  # between two looks whether a waiting command was cancelled


class Connection(Protocol):
    is_open: bool


class ClientSession:
    """Its commands run one at a time, inside turn()."""

    def __init__(self, user: str, identity: bytes) -> None:
        self.name = user.encode() + b"\0" + identity  # of its receipts
        self.transaction: Context | None = None
        self._uncount: Callable[[], None] = lambda: None  # takes the transaction off the server's count
        self._mutex = threading.Lock()
        self._number = -1  # the newest one
        self._is_committed = False  # the transaction of that number; it may have no receipt
        self._used_s = time.monotonic()
        self._connection: Connection | None = None  # the last that used it
        self._running: Cancellation | None = None

    @contextmanager
    def turn(self, connection: Connection, running: Cancellation) -> Iterator[None]:
        """Waits for the session's running command, which may be an earlier copy of the caller's."""
        self._used_s = time.monotonic()
        while not self._mutex.acquire(timeout=WAIT_S):
            running.check()
        self._connection, self._running = connection, running
        try:
            yield
        finally:
            self._used_s, self._running = time.monotonic(), None
            self._mutex.release()

    def _advance(self, node: Node, context: Context, number: int) -> bool:
        """Makes `number` the newest, and returns whether it is committed. May raise TransactionTooOld."""
        if number == self._number and self.transaction is not None:
            return False
        committed = node.newest_receipt(context.session, self.name)  # another leader may have written it
        if number < (newest := max(self._number, committed)):
            raise TransactionTooOld(
                f"Cannot start transaction {number} on this session because a newer transaction "
                f"with txnNumber {newest} has already started on it"
            )
        if number > self._number:
            self.abort()
            self._number, self._is_committed = number, False
        return self._is_committed or number == committed

    def write(
        self, node: Node, context: Context, number: int, work: Callable[[], Document], subject: Subject | None
    ) -> Document:
        """Runs a retryable write, or repeats its answer."""
        self._advance(node, context, number)
        if self.transaction is not None:
            raise ConflictingOperationInProgress(f"txnNumber {number} belongs to a transaction of this session")
        reply = node.run_once(context.session, self.name, number, work, failure, subject)
        if reply is None:
            raise IncompleteTransactionHistory
        return reply

    def begin(self, node: Node, context: Context, number: int) -> None:
        """Begins a transaction in `context`."""
        is_used = number == self._number
        if self._advance(node, context, number) or is_used:
            raise ConflictingOperationInProgress(f"txnNumber {number} has already been used in this session")
        uncount = node.open_transaction()
        try:
            context.session.begin()
        except BaseException:
            uncount()
            raise
        self.transaction, self._uncount = context, uncount

    def require(self, node: Node, context: Context, number: int) -> Context:
        """The open transaction of this number. May raise NoSuchTransaction or TransactionCommitted."""
        if self._advance(node, context, number):
            raise TransactionCommitted(f"Transaction with {{ txnNumber: {number} }} has been committed.")
        if self.transaction is None:
            raise NoSuchTransaction(f"Transaction with {{ txnNumber: {number} }} has been aborted.")
        return self.transaction

    def commit(self, node: Node, context: Context, number: int) -> None:
        """Commits the transaction, unless that is done. Raises NoSuchTransaction if it is not committed, and never will
        be."""
        if self._advance(node, context, number):
            return
        session = self.require(node, context, number).session

        def work() -> Document:
            session.commit()
            return {}

        try:
            node.run_once(session, self.name, number, work, failure)
            self._is_committed = True
        finally:
            self.abort()

    def abort(self) -> None:
        """Rolls back the open transaction, if there is one."""
        context, self.transaction = self.transaction, None
        if context is not None:
            self._uncount()
            context.cursors.kill_of_transaction(context.session)
            context.session.close()

    def kill(self) -> None:
        """Interrupts the running command and rolls back. Any thread may call it outside turn()."""
        if (running := self._running) is not None:
            running.cancel()
        with self._mutex:
            self.abort()

    def expire(self, now_s: float) -> bool:
        """Rolls back a transaction that its client has left. Returns whether the session may be forgotten."""
        if not self._mutex.acquire(blocking=False):
            return False
        try:
            idle_s = now_s - self._used_s
            is_over = idle_s > IDLE_MINUTES * 60
            if is_over or (idle_s > ORPHAN_S and not (self._connection and self._connection.is_open)):
                self.abort()
            return is_over
        finally:
            self._mutex.release()

    @property
    def is_busy(self) -> bool:
        return self.transaction is not None or self._mutex.locked()


class ClientSessions:
    """The sessions of all clients, by user and identity. All threads may use it."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._sessions: dict[tuple[str, bytes], ClientSession] = {}

    def __len__(self) -> int:
        return len(self._sessions)

    def get(self, user: str, identity: bytes) -> ClientSession:
        with self._mutex:
            session = self._sessions.get((user, identity))
            if session is None:
                if len(self._sessions) >= SESSIONS_MAX:
                    self._sessions = {key: other for key, other in self._sessions.items() if other.is_busy}
                session = self._sessions[user, identity] = ClientSession(user, identity)
            return session

    def kill(self, is_meant: Callable[[str, bytes], bool]) -> None:
        """Rolls back the transactions of sessions. Their numbers are kept, so that late copies stay refused."""
        with self._mutex:
            meant = [session for key, session in self._sessions.items() if session.is_busy and is_meant(*key)]
        for session in meant:
            session.kill()

    def expire(self, now_s: float) -> None:
        with self._mutex:
            sessions = list(self._sessions.items())
        for key, session in sessions:
            if session.expire(now_s):
                with self._mutex:
                    self._sessions.pop(key, None)
