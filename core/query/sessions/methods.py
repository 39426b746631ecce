"""A session as a program uses it, for example for one user of its own login.

with db.session(role="member", claims={"sub": "ada"}) as ada:
    ada.sql("SELECT title FROM note")
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from functools import wraps
from typing import TYPE_CHECKING, Any, Self, TypeVar, Unpack, overload

from phantomdb.core.methods import SessionMethods
from phantomdb.core.query.sessions.program_transactions import (
    SessionKeyValue,
    SessionTransaction,
)
from phantomdb.core.query.sessions.session import Session
from phantomdb.core.roles import CLAIMS, Role
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.transactions import RUN_TIMEOUT_S, Isolation, KeyTransaction, finished, run

if TYPE_CHECKING:
    from phantomdb.core.consumers.stream import ConsumerStream
    from phantomdb.core.files.arguments import DialectArguments
    from phantomdb.core.notifications.hub import Listener
    from phantomdb.core.query.live.hub import ChangeStream
    from phantomdb.core.query.result import Result
    from phantomdb.core.storage.feed import Batch

T = TypeVar("T")


class ProgramSession(Session, SessionMethods):
    """Has the methods of Database for queries, transactions and feeds, each with the session's role and settings. One
    thread at a time may use it."""

    def _log_in(self, claims: str | None) -> None:
        """Gives a new session its stored settings, and the claims of an application's user if there are any."""
        if claims is not None:
            self.settings.values[CLAIMS], self.backend.is_user = claims, True
        self.take_stored_settings()

    @property
    def kv(self) -> SessionKeyValue:
        """Keys and values, in the session's transaction if one is open."""
        return SessionKeyValue(self.for_call)

    def transaction(self, *, isolation: Isolation = "serializable") -> SessionTransaction:
        """Begins the session's transaction, to which its own statements belong, too. If one of them fails outside of a
        savepoint, the commit raises TransactionAborted. Raises InvalidTransactionState if one is open."""
        self._begin_for_program(isolation)
        return SessionTransaction(self, is_run=False)

    def _begin_for_program(self, isolation: Isolation, age: int | None = None) -> KeyTransaction:
        self.begin(isolation, is_optimistic=True)
        transaction, _ = self.transaction_state.current()
        transaction.holder.is_programs = True
        if age is not None:
            transaction.holder.age = age
        return transaction

    def run(
        self,
        function: Callable[[SessionTransaction], T],
        *,
        isolation: Isolation = "serializable",
        timeout_s: float = RUN_TIMEOUT_S,
    ) -> T:
        """Like Database.run(), in the session's transaction; if that is open, in a second one with the same role and
        settings."""
        if not self.in_transaction:
            return self._run_transaction(function, isolation, timeout_s)
        with closing(self.another()) as second:
            return second._run_transaction(function, isolation, timeout_s)

    def _run_transaction(self, function: Callable[[SessionTransaction], T], level: Isolation, timeout_s: float) -> T:
        def begin(age: int | None) -> KeyTransaction:
            self.rollback()  # an attempt that has failed while it waited for its turn
            return self._begin_for_program(level, age)

        @wraps(function)  # calls of one function take turns, by its name
        def attempt(_transaction: KeyTransaction) -> T:
            self.transaction_state.follow_snapshot()  # which a wait for its turn has moved
            with SessionTransaction(self, is_run=True) as transaction:
                return finished(function(transaction))

        try:
            return run(begin, attempt, timeout_s=timeout_s)
        finally:
            self.rollback()

    def load(
        self,
        table: str,
        data: object,
        columns: Sequence[str] | None = None,
        *,
        schema: str | None = None,
        create: bool = False,
        **dialect: Unpack[DialectArguments],
    ) -> int:
        """Like Database.load()."""
        return load(self, table, data, columns, schema, create, dialect)

    @overload
    def changes(
        self,
        tables: Iterable[int | str] | None = None,
        since: int | None = None,
        timeout_s: float | None = None,
        *,
        has_definitions: bool = False,
    ) -> ChangeStream: ...
    @overload
    def changes(
        self,
        tables: Iterable[str] | None = None,
        since: int | None = None,
        timeout_s: float | None = None,
        *,
        consumer: str,
    ) -> ConsumerStream[Result]: ...
    def changes(
        self,
        tables: Iterable[Any] | None = None,
        since: int | None = None,
        timeout_s: float | None = None,
        *,
        has_definitions: bool = False,
        consumer: str | None = None,
    ) -> ChangeStream | ConsumerStream[Result]:
        """Like Database.changes(), with the rows and columns that the session's role may read."""
        if consumer is None:
            return super().changes(tables, since, timeout_s, has_definitions=has_definitions)
        from phantomdb.core.consumers.stream import ConsumerStream

        return ConsumerStream(self, self, consumer, tables, since, timeout_s)

    def listen(self, *channels: str, timeout_s: float | None = None) -> Listener:
        """Like Database.listen(), for the session's database."""
        from phantomdb.core.notifications.hub import Listener

        return Listener(self.engine, self.name, channels, None, timeout_s)

    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> Iterator[Batch]:
        """Like Database.watch(). Raises InsufficientPrivilege."""
        from phantomdb.core.storage.feed import watch

        self.require_keys(Role.READER)
        return watch(self.engine.store, KV_PREFIX, from_ts, timeout_s)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def load(
    session: Session,
    table: str,
    data: object,
    columns: Sequence[str] | None,
    schema: str | None,
    create: bool,
    dialect: DialectArguments,
) -> int:
    """The work of Database.load(), in this session."""
    sql = session.frontend("sql")
    if isinstance(data, str | os.PathLike):
        from phantomdb.core.files.importing import Importer, Quiet, load_job, loaded_rows

        job = load_job(table, os.fspath(data), columns, schema or "", create, dialect)
        return loaded_rows(Importer(sql, job, Quiet).run())
    from phantomdb.core.files.arguments import check_load
    from phantomdb.core.files.loading import load as rows

    check_load(columns, dialect, is_file=False)
    return rows.load(session, table, data, columns, schema=schema or "", execute=sql.execute if create else None)
