"""Transactions as programs use them. One transaction spans keys, SQL, documents and GraphQL.

with db.transaction() as txn:          commits at the end of the block, rolls back on an exception
    balance = txn.kv.get(b"a")
    txn.sql("UPDATE account SET ...")
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from threading import get_ident
from typing import TYPE_CHECKING, Any
from weakref import ref

from phantomdb.core.methods import QueryMethods
from phantomdb.core.storage.transactions import Isolation, KeyTransaction, TransactionKeyValue
from phantomdb.core.support.hints import hide

if TYPE_CHECKING:
    from phantomdb.core.catalog.work import PutOff
    from phantomdb.core.instance import Instance, Use
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.query.sessions.transaction_state import EndedTransaction, Savepoint
    from phantomdb.core.storage.store import LocalStore


class Transaction(KeyTransaction, QueryMethods):
    """A unit of work that takes effect completely or not at all, isolated from others. As a context manager it commits
    at the end of the block, or rolls back on an exception. A statement that fails is undone, and the transaction stays
    open. Use it in one thread at a time. After its end, it and all that was got from it raise TransactionClosed;
    results that are already computed stay readable.

    It has sql(), executemany(), graphql(), collection() and `kv`, like Database."""

    _ended: EndedTransaction | None = None  # None: the caller of use() may use the session again

    def __init__(
        self,
        store: LocalStore,
        prefix: int,
        isolation: Isolation,
        age: int | None,
        instance: Instance,
        use: Use | None,
        as_of: int = 0,
        database: str = "main",
    ) -> None:
        self._instance, self._use = instance, use  # keeps the database open until the end
        self._database = database
        self._session: Session | None = None  # shared by all frontends in this transaction
        self._joined: _Joined | None = None  # this transaction as that session sees it
        self._at_join: Savepoint | None = None  # of that session, if it was made inside a savepoint
        self._has_early_savepoint = False  # one was set before there was a session
        super().__init__(store, prefix, isolation, age, as_of)
        if as_of:
            self.core.allow_refresh()

    def _begin_holding(self, function: Callable[..., object] | None = None) -> None:
        super()._begin_holding(function)
        if self._joined is not None:
            self._joined.follow(self)

    def commit(self) -> int:
        """Applies all writes at once and returns the commit timestamp. Raises RetryableConflict after a conflict, and
        IntegrityViolation if a deferred constraint is violated; the transaction is then rolled back."""
        session, self._session, is_committed = self._session, None, False
        calls = () if session is None else session.transaction_state.after_commit
        try:
            if session is not None:
                self._require_all_read()
                session.check_deferred()
            timestamp = self.holder.commit()
            is_committed = True
        except BaseException:
            self.core.rollback()
            raise
        finally:
            self.term.locks.release_all(self.holder)
            if session is not None:
                later = self._leave(session, is_committed)
        if calls:
            from phantomdb.core.query.sessions.transaction_state import run_after_commit

            run_after_commit(calls)
        if session is not None:
            session.build(later)
        self._use = None
        return timestamp

    def rollback(self) -> None:
        """Discards all writes and ends the transaction."""
        self.holder.rollback()
        self.term.locks.release_all(self.holder)
        if self._session is not None:
            self._leave(self._session)
            self._session = None
        self._use = None

    def _leave(self, session: Session, is_committed: bool = False) -> list[PutOff]:
        try:
            return session.leave(is_committed)
        finally:
            if self._ended is not None:
                session.transaction_state.end_for_good(self._ended)

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """If the block raises, what it did is undone, definitions and settings too, and the transaction continues."""
        mark, savepoint = self.core.mark(), None if self._session is None else self._session.mark()
        self._has_early_savepoint |= savepoint is None
        try:
            yield
        except BaseException:
            if self.core.is_open:
                savepoint = savepoint or self._at_join
                if self._session is None or savepoint is None:
                    self.core.rollback_to(mark)
                else:
                    self._session.return_to(savepoint, mark)
            raise

    def frontend(self, name: str) -> Any:
        """The frontend `name` in this transaction. All frontends see the same rows."""
        self.core.check_open()
        if self._session is None:
            session = self._instance.session(self._database)
            session.take_stored_settings()
            self._ended = session.ended_transaction()
            self.holder.thread = get_ident()
            self.use(session)
        assert self._session is not None
        return self._session.frontend(name)

    def use(self, session: Session) -> None:
        """Sets the session in which this transaction's frontends run. The default is one with the admin role."""
        joined, self.holder.is_programs, self._unread = _Joined(self), True, []
        session.join(joined)
        self._session, self._joined = session, joined
        self.kv._after_refresh = partial(_follow_snapshot, ref(session))  # weak, since the session refers to `kv`
        if self._has_early_savepoint:
            self._at_join = session.mark()

    def __del__(self) -> None:
        super().__del__()
        if self._session is not None:
            self._leave(self._session)


hide(
    Transaction,
    "age",
    "begin_waiting",
    "core",
    "end_passing",
    "exported",
    "has_read_for_good",
    "holder",
    "is_holding",
    "is_passing",
    "is_pessimistic",
    "is_programs",
    "leave_turn",
    "lock",
    "mark_locks",
    "note_obstacle",
    "pass_table_lock",
    "refresh",
    "release_since",
    "renews",
    "settle",
    "take_obstacle",
    "term",
    "use",
    "validate_and_lock",
)
hide(TransactionKeyValue, "cover", "get_validated", "own_writes")


def _follow_snapshot(joined: ref[Session]) -> None:
    if (session := joined()) is not None:
        session.transaction_state.follow_snapshot()


class _Joined(KeyTransaction):
    """A session's view of a Transaction, which only the Transaction's owner ends. A direct reference would make a
    cycle, and a forgotten transaction would keep its locks until the garbage collector runs."""

    def __init__(self, transaction: Transaction) -> None:
        self.is_programs = True
        self.isolation, self.core, self.kv = transaction.isolation, transaction.core, transaction.kv
        self.term, self.holder = transaction.term, transaction.holder
        self.follow(transaction)

    def follow(self, transaction: Transaction) -> None:
        self.is_pessimistic, self.renews, self.is_holding = (
            transaction.is_pessimistic,
            transaction.renews,
            transaction.is_holding,
        )

    def __del__(self) -> None:
        pass
