"""The transaction and the keys of a program's session, with the methods of Transaction and of `db.kv`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import ParamSpec, Self, TypeVar

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import InvalidArgument, TransactionClosed
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.transactions import Isolation, KeyTransaction, TransactionKeyValue
from phantomdb.core.support.resource import Resource
from phantomdb.embedded.methods import QueryMethods, TransactionMethods
from phantomdb.query.roles import Role
from phantomdb.query.sessions.session import Session
from phantomdb.query.support.savepoints import SavepointGuard
from phantomdb.query.support.signatures import Unbound, like

P = ParamSpec("P")
T = TypeVar("T")
_SAVEPOINT = "\0"  # no statement can name it


def keys_in(session: Session, least: Role) -> KeySpace | TransactionKeyValue:
    """Returns the keys for one call that needs the role `least`: those of the transaction that the session's client has
    begun, if any. Raises the errors of Session.require_keys()."""
    state = session.transaction_state
    if state.is_failed:
        state.refuse()
    session.require_keys(least)
    if (transaction := state.transaction) is None or state.is_autocommit or transaction.holder.is_implicit:
        return KeySpace(session.engine.store.engine, KV_PREFIX)
    keys = TransactionKeyValue(transaction.core, KV_PREFIX, transaction.term, transaction.holder)
    keys._after_refresh = state.follow_snapshot
    return keys


def _checked(definition: Unbound[P, T], least: Role) -> Unbound[P, T]:
    """A method of `db.kv` for a session, which needs the role `least`."""

    @like(definition)
    def call(self: SessionKeyValue, /, *arguments: object, **named: object) -> T:
        result: T = getattr(self._keys(least), definition.__name__)(*arguments, **named)
        return result

    return call


class SessionKeyValue:
    """Keys and values in a session. Its methods may raise InsufficientPrivilege and ReadOnlyTransaction."""

    def __init__(self, session: Callable[[], Session]) -> None:
        self._session = session  # asked at each call, which it may refuse

    def _keys(self, least: Role) -> KeySpace | TransactionKeyValue:
        return keys_in(self._session(), least)

    get, multi_get = _checked(KeySpace.get, Role.READER), _checked(KeySpace.multi_get, Role.READER)
    scan, write = _checked(KeySpace.scan, Role.READER), _checked(KeySpace.write, Role.WRITER)
    put, delete = _checked(KeySpace.put, Role.WRITER), _checked(KeySpace.delete, Role.WRITER)
    range_scan, delete_range = _checked(KeySpace.range_scan, Role.READER), _checked(KeySpace.delete_range, Role.WRITER)

    def __contains__(self, key: bytes) -> bool:
        return key in self._keys(Role.READER)

    @like(TransactionKeyValue.get_for_update)
    def get_for_update(self, key: bytes, *, timeout_s: float) -> bytes | None:
        if not isinstance(keys := self._keys(Role.WRITER), TransactionKeyValue):
            raise InvalidArgument("get_for_update() needs a transaction: call it inside run() or transaction()")
        return keys.get_for_update(key, timeout_s=timeout_s)


class ContextKeyValue(SessionKeyValue):
    """Keys and values for a function of an App: in its transaction, although no client has begun that."""

    def _keys(self, least: Role) -> TransactionKeyValue:
        session = self._session()
        session.require_keys(least)
        transaction, _ = session.transaction_state.current()
        keys = TransactionKeyValue(transaction.core, KV_PREFIX, transaction.term, transaction.holder)
        keys._after_refresh = session.transaction_state.follow_snapshot
        return keys if (reads := session.call_stack.reads) is None else reads.noting(keys)


class SessionTransaction(Resource, TransactionMethods):
    """The open transaction of a session, with the methods of Transaction. With `is_run`, a statement that fails leaves
    it open and no statement can end it, as in Database.run()."""

    commit_timestamp: int | None = None

    def __init__(self, session: Session, *, is_run: bool) -> None:
        assert isinstance(session, QueryMethods)
        self._session, self.is_open = session, True
        self._last, _ = session.transaction_state.current()  # SET TRANSACTION may replace it while it is open
        self._unread = session._unread = []
        self._guards = session.savepoint_guards = list[SavepointGuard]()
        session.transaction_state.is_owned = not is_run

    def _open_session(self) -> Session:
        if not self.is_open:
            raise TransactionClosed
        return self._session.for_call()

    @property
    def kv(self) -> SessionKeyValue:
        self._open_session()
        return SessionKeyValue(self._open_session)

    @property
    def isolation(self) -> Isolation:
        return self._current().isolation

    @property
    def snapshot_timestamp(self) -> int:
        return self._current().snapshot_timestamp

    def _current(self) -> KeyTransaction:
        if self.is_open:
            self._last = self._session.transaction_state.transaction or self._last
        return self._last

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """If the block raises, what it did is undone, and the transaction continues."""
        session = self._open_session()
        savepoints = session.transaction_state.savepoints
        session.savepoint(_SAVEPOINT)  # with a name, or a failure would undo the whole transaction at once
        mark = savepoints[-1]
        try:
            with SavepointGuard(self._guards):
                yield
        except BaseException:
            if self.is_open and self._current().is_open:
                session.return_to(mark)
            raise
        finally:
            if any(one is mark for one in savepoints):
                session.release(_SAVEPOINT)

    def commit(self) -> int:
        """Like Transaction.commit()."""
        transaction = self._current()
        try:
            session = self._open_session()
            self._require_all_read()
            session.transaction_state.is_owned = True
            with session.failing():
                session.commit()
        finally:
            self.rollback()
        timestamp = self.commit_timestamp = transaction.commit_timestamp or transaction.snapshot_timestamp
        return timestamp

    def rollback(self) -> None:
        """Discards all writes and ends the transaction."""
        if self.is_open:
            self._current()
            session, self.is_open = self._session, False
            session._unread, session.savepoint_guards, session.transaction_state.is_owned = None, None, True
            session.rollback()

    def __enter__(self) -> Self:
        self._open_session()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not None:
            self.rollback()
        elif self.is_open:
            self.commit()

    def __del__(self) -> None:
        engine = self._session.engine.store.engine
        if self._session.transaction_state.transaction is self._last and not engine.in_child:
            self.rollback()
