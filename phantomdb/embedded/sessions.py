"""A session as a program uses it, for example for one user of its own login.

with db.session(role="member", claims={"sub": "ada"}) as ada:
    ada.sql("SELECT title FROM note")
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import wraps
from typing import TYPE_CHECKING, Self, TypeVar

from phantomdb.core.storage.transactions import RUN_TIMEOUT_S, Isolation, KeyTransaction, finished, run
from phantomdb.embedded.methods import SessionMethods
from phantomdb.embedded.session_transactions import (
    SessionKeyValue,
    SessionTransaction,
)
from phantomdb.query.roles import CLAIMS, Role
from phantomdb.query.sessions.session import Session

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.engine import QueryEngine

T = TypeVar("T")


class ProgramSession(SessionMethods, Session):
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

    def _caller_session(self) -> Session:
        return self

    def _query_engine(self) -> QueryEngine:
        return self.engine

    def _readable_store(self) -> Store:
        self.require_keys(Role.READER)
        return self.engine.store

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
