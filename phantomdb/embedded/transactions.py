"""Transactions as programs use them. One transaction spans keys, SQL, documents and GraphQL.

with db.transaction() as txn:          commits at the end of the block, rolls back on an exception
    balance = txn.kv.get(b"a")
    db.sql("UPDATE account SET ...")   inside the block, the calls of db belong to it: thread_sessions.py
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from sys import _getframe
from threading import get_ident
from typing import TYPE_CHECKING, Self
from weakref import ref

from phantomdb.core.errors import TransactionClosed
from phantomdb.core.storage.transactions import Isolation, KeyTransaction, TransactionKeyValue
from phantomdb.core.support.blocks import KEYS_IN_SESSION, Block
from phantomdb.core.support.generators import generator_of_block
from phantomdb.embedded.methods import TransactionMethods
from phantomdb.embedded.thread_sessions import ThreadSession, bequest_of
from phantomdb.query.roles import Role
from phantomdb.query.support.hints import hide
from phantomdb.query.support.savepoints import SavepointGuard

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.embedded.instance import Use
    from phantomdb.embedded.thread_sessions import Inherited
    from phantomdb.query.catalog.work import PutOff
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.state.transaction_state import Savepoint

_RESTRICTING = frozenset(("role", "session_authorization", "default_transaction_read_only"))  # settings


class Transaction(KeyTransaction, TransactionMethods):
    """A unit of work that takes effect completely or not at all, isolated from others. As a context manager it commits
    at the end of the block, or rolls back on an exception. A statement that fails is undone, and the transaction stays
    open. Use it in one thread at a time. After its end, it and all that was got from it raise TransactionClosed;
    results that are already computed stay readable.

    It has sql(), executemany(), graphql(), collection() and `kv`, like Database, and the role and settings of the
    thread that has begun it."""

    _block: Block | None = None
    _host: ThreadSession | None = None  # the thread that has entered its block
    _is_borrower = False  # it has that thread's session
    _guards: list[SavepointGuard] | None = None  # of its open savepoints
    _session: Session | None = None  # shared by all frontends in this transaction
    _joined: _Joined | None = None  # this transaction as that session sees it
    _at_join: Savepoint | None = None  # of that session, if it was made inside a savepoint
    _has_early_savepoint = False  # one was set before there was a session

    def __init__(
        self,
        store: Store,
        prefix: int,
        isolation: Isolation,
        age: int | None,
        use: Use | None,
        thread: Callable[[], ThreadSession] | None = None,
        as_of: int = 0,
    ) -> None:
        """`thread` returns the session of the calling thread. Without it the caller must pass a session to use()."""
        self._use, self._thread = use, thread  # keeps the database open until the end
        origin = self._origin = None if thread is None else thread()
        self._inherited = None if origin is None else origin.inherited()
        super().__init__(store, prefix, isolation, age, as_of)
        if as_of:
            self.core.allow_refresh()
        if self._inherited is not None and not _RESTRICTING.isdisjoint(self._inherited[1].values):
            self._guard_keys()

    def _guard_keys(self) -> None:
        keys = self.kv
        keys.__class__ = _GuardedKeyValue  # the same object, since the program may have kept it
        vars(keys)["_transaction"] = ref(self)

    def _begin_holding(self, function: Callable[..., object] | None = None) -> None:
        super()._begin_holding(function)
        if self._joined is not None:
            self._joined.follow(self)

    def _has_definitions(self) -> bool:
        return self._joined is not None and self._joined._has_definitions()

    def commit(self) -> int:
        """Applies all writes at once and returns the commit timestamp. Raises RetryableConflict after a conflict, and
        IntegrityViolation if a deferred constraint is violated; the transaction is then rolled back."""
        session, self._session, is_committed = self._session, None, False
        calls = () if session is None else session.transaction_state.after_commit
        try:
            if self._guards and self.core.is_open:
                self._guards[-1].require_inside()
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
            later = self._leave(session, is_committed)
        self._end_block()
        if calls:
            from phantomdb.query.state.transaction_state import run_after_commit

            run_after_commit(calls)
        if later and session is not None:
            session.build(later)
        self._use = None
        return timestamp

    def rollback(self) -> None:
        """Discards all writes and ends the transaction. In the rest of its block, the calls of the database raise
        TransactionClosed."""
        self._release(False)

    def _release(self, is_committed: bool) -> None:
        """`is_committed`: a server has committed its core, and nothing else is left of a commit."""
        self.holder.rollback()
        self.term.locks.release_all(self.holder)
        session, self._session = self._session, None
        self._leave(session, is_committed)
        self._use = None

    def _leave(self, session: Session | None, is_committed: bool = False) -> list[PutOff]:
        """Gives the session back."""
        try:
            return [] if session is None else session.leave(is_committed)
        finally:
            if self._is_borrower and self._host is not None:
                self._host.is_lent = self._is_borrower = False
            self._origin = self._thread = None
            if self._block is None:  # else it is for what begins in the rest of the block
                self._inherited = None

    def _end_block(self, *, is_undone: bool = False, error: BaseException | None = None) -> None:
        block, host = self._block, self._host
        self._block = self._host = self._inherited = None
        if block is not None and host is not None:
            host.block_count -= 1
            if is_undone:
                host.undone_blocks.add(block)
                block.end_undone(error)
            else:
                block.end()

    def __enter__(self) -> Self:
        self.core.check_open()
        if self._thread is not None and self._block is None:
            thread = self._host = self._thread()
            generator, is_managed = generator_of_block(_getframe().f_back)  # whose caller keeps the session
            self._is_borrower = thread is self._origin and self._session is None and not generator and thread.lend()
            if self._is_borrower and thread.mark in KEYS_IN_SESSION:  # perhaps only since the transaction has begun
                self._guard_keys()
            block = self._block = Block(thread, self)
            block.generator, block.has_guests = generator, is_managed
            thread.sql, thread.block_count = None, thread.block_count + 1
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None = None, *_: object) -> None:
        try:
            if kind is None and (self.core.is_open or self._thread is not None):
                self.commit()  # which raises if another has ended the transaction, as pg_terminate_backend() does
            else:
                self.rollback()
        finally:
            if self._block is not None:
                self._end_block(is_undone=True, error=error)

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """If the block raises, what it did is undone, DDL and settings too, and the transaction continues."""
        guards = self._guards = self._guards or []
        with SavepointGuard(guards):
            if guards[-1].may_be_suspended:
                self._guard_keys()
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

    def _open_session(self) -> Session:
        """Returns the session of its frontends, which is chosen late: keys and values need none."""
        self.core.check_open()
        if self._guards:
            self._guards[-1].require_inside()
        if self._session is None:
            if (origin := self._origin) is None:
                raise TransactionClosed
            self.holder.thread = get_ident()
            self.use(origin.session if self._is_borrower else origin.sessions.open(self._inherited))
        assert self._session is not None
        return self._session

    def _bequest(self) -> Inherited | None:
        """Returns the role and settings for what begins inside its block."""
        return self._inherited if self._session is None else bequest_of(self._session)

    def use(self, session: Session) -> None:
        """Sets the session in which this transaction's frontends run."""
        joined, self.holder.is_programs, self._unread = _Joined(self), True, []
        session.join(joined)
        self._session, self._joined = session, joined
        self.kv._after_refresh = partial(_follow_snapshot, ref(session))  # weak, since the session refers to `kv`
        if self._has_early_savepoint:
            self._at_join = session.mark()

    def __del__(self) -> None:
        super().__del__()
        if self._session is not None or self._host is not None:  # the program has dropped it before its end
            self._leave(self._session)
            self._end_block()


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
    "note_blocker",
    "pass_table_lock",
    "refresh",
    "release_since",
    "renews",
    "settle",
    "take_blocker",
    "term",
    "use",
    "validate_and_lock",
)
hide(TransactionKeyValue, "cover", "get_validated", "own_writes")


def _guarded(name: str, least: Role) -> Callable[..., object]:
    method = getattr(TransactionKeyValue, name)

    def call(keys: _GuardedKeyValue, *arguments: object, **named: object) -> object:
        if (transaction := keys._transaction()) is None:
            raise TransactionClosed
        transaction._open_session().require_keys(least)
        return method(keys, *arguments, **named)

    return call


class _GuardedKeyValue(TransactionKeyValue):
    """What `txn.kv` becomes under a role, under READ ONLY, or beside a savepoint that may be suspended. Other
    transactions pay for no check."""

    _transaction: ref[Transaction]


for _name in ("get", "scan"):  # the other reads call these
    setattr(_GuardedKeyValue, _name, _guarded(_name, Role.READER))
for _name in ("put", "delete", "write", "delete_range", "get_for_update"):
    setattr(_GuardedKeyValue, _name, _guarded(_name, Role.WRITER))


def _follow_snapshot(joined: ref[Session]) -> None:
    if (session := joined()) is not None:
        session.transaction_state.follow_snapshot()


class _Joined(KeyTransaction):
    """A session's view of a Transaction, which only the Transaction's owner ends. A direct reference would make a
    cycle, and a forgotten transaction would keep its locks until the garbage collector runs."""

    def __init__(self, transaction: Transaction) -> None:
        self.is_programs, self._transaction = True, ref(transaction)
        self.isolation, self.core, self.kv = transaction.isolation, transaction.core, transaction.kv
        self.term, self.holder = transaction.term, transaction.holder
        self.follow(transaction)

    def _guard_keys(self) -> None:
        if (transaction := self._transaction()) is not None:
            transaction._guard_keys()

    def follow(self, transaction: Transaction) -> None:
        self.is_pessimistic, self.renews, self.is_holding = (
            transaction.is_pessimistic,
            transaction.renews,
            transaction.is_holding,
        )

    def __del__(self) -> None:
        pass
