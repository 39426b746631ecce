"""A session of a shared database, for phantomdb.dbapi: statements one after the other, in a transaction or without."""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.client import statements
from phantomdb.client.api import QueryMethods
from phantomdb.client.maintenance import value_of
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Only
from phantomdb.client.statements import Parameters
from phantomdb.client.states import BLOCK, NONE
from phantomdb.client.texts import Effect, effects_of
from phantomdb.core.storage.transactions import Isolation
from phantomdb.query.errors import TransactionAborted
from phantomdb.query.result import Result


class RemoteSession(QueryMethods):
    """A session that has its own connection until close(), which also closes the pool. The pool's driver must give
    results, not coroutines."""

    def __init__(self, pool: Pool, isolation: Isolation) -> None:
        self._pool, self.name = pool, pool.target.database
        self._own = pool.driver.finish(pool.take())
        self._source, self._state = Only(self._own), self._own.session
        self._is_given_up = False  # the transaction is over, but the program has yet to roll back
        self._state.isolation = isolation
        self._source.run(value_of, "isolation", isolation)

    @property
    def session(self) -> RemoteSession:
        return self

    @property
    def in_transaction(self) -> bool:
        return self._is_given_up or self._state.transaction is not NONE

    @property
    def is_failed(self) -> bool:
        """Whether a statement has failed in the transaction, so that it can only be rolled back."""
        return self._is_given_up or self._state.transaction not in (NONE, BLOCK)

    @is_failed.setter
    def is_failed(self, is_given_up: bool) -> None:
        self._is_given_up = is_given_up

    @property
    def has_changed_locks(self) -> bool:
        """As Session.has_changed_locks."""
        is_changed: bool = self._state.has_changed_locks
        return is_changed

    @property
    def transaction_state(self) -> RemoteSession:
        """Where code that also takes a Session finds `is_failed`."""
        return self

    @property
    def is_open(self) -> bool:
        is_open: bool = self._own.is_open
        return is_open

    @property
    def notices(self) -> Sequence[str]:
        """The notices of the last statement."""
        notices: Sequence[str] = self._own.notices
        return notices

    def execute(self, text: str, parameters: Parameters = ()) -> Result:
        if self._is_given_up:
            if effects_of(text) not in ([Effect.COMMITS], [Effect.ROLLS_BACK]):
                raise TransactionAborted
            self.rollback()
            return Result(tag="ROLLBACK")
        result: Result = self._source.run(statements.sql, text, parameters)
        return result

    execute_stored = execute  # for the DB-API and the shell, which take the result with or without its Python classes

    def execute_many(self, text: str, rows: Sequence[Parameters]) -> int:
        if self._is_given_up:
            raise TransactionAborted
        count: int = self._source.run(statements.many, text, rows)
        return count

    def begin(self) -> None:
        self.sql("BEGIN")

    def commit(self) -> None:
        """A failed transaction is rolled back instead, as in PostgreSQL; a lost one raises TransactionLost."""
        self.execute("COMMIT")

    def rollback(self) -> None:
        self._is_given_up = False
        if self.in_transaction:
            self.sql("ROLLBACK")

    def interrupt(self) -> None:
        self._own.interrupt()

    def hang_up(self) -> None:
        """Like close(), without any waiting."""
        self._pool.hang_up()

    def close(self) -> None:
        """The server rolls back what is open."""
        self._pool.driver.finish(self._pool.close())
