"""A session of a shared database, for phantomdb.dbapi: statements one after the other, in a transaction or without."""
from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.client.database import QueryMethods
from phantomdb.core.query.errors import TransactionAborted

if TYPE_CHECKING:
    from phantomdb.client.connection import ServerConnection, Connections
    from phantomdb.core.query.result import Result
    from phantomdb.core.storage.transactions import Isolation

_END = re.compile(r"\s*(rollback\s*(work|transaction)?|abort|commit|end)\s*;?\s*$", re.IGNORECASE)


class RemoteSession(QueryMethods):
    """It has its own connection until close()."""

    def __init__(self, connections: Connections, isolation: Isolation) -> None:
        self._connections, self._own, self.name = connections, connections.take(), connections.target.database
        self._is_given_up = False                        # the transaction is over, but the program has yet to roll back
        self._own.isolation = isolation
        self._own.call("isolation", isolation)

    def _connection(self) -> ServerConnection:
        return self._own

    @property
    def session(self) -> RemoteSession:
        return self

    @property
    def in_transaction(self) -> bool:
        return self._is_given_up or self._own.state & 3 > 0

    @property
    def is_failed(self) -> bool:
        """Whether a statement has failed in the transaction, so that it can only be rolled back."""
        return self._is_given_up or self._own.state & 3 > 1

    @is_failed.setter
    def is_failed(self, is_given_up: bool) -> None:
        self._is_given_up = is_given_up

    @property
    def rows(self) -> RemoteSession | None:
        """Like Session.rows: None outside a transaction."""
        return self if self.in_transaction else None

    @property
    def is_open(self) -> bool:
        return self._own.is_open

    @property
    def notices(self) -> Sequence[str]:
        """The notices of the last statement."""
        return self._own.notices

    def execute(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> Result:
        if self._is_given_up:
            if _END.match(text) is None:
                raise TransactionAborted
            self._is_given_up = False
        return self.sql(text, parameters)

    def execute_many(self, text: str, rows: Sequence[Sequence[Any] | Mapping[str, Any]]) -> int:
        if self._is_given_up:
            raise TransactionAborted
        count: int = self._own.call("many", text, rows)[1]
        return count

    def begin(self) -> None:
        self.sql("BEGIN")

    def commit(self) -> None:
        """A failed transaction is rolled back instead, as in PostgreSQL."""
        if self._is_given_up:
            self.rollback()
        else:
            self.sql("COMMIT")

    def rollback(self) -> None:
        self._is_given_up = False
        if self.in_transaction:
            self.sql("ROLLBACK")

    def interrupt(self) -> None:
        self._own.interrupt()

    def close(self) -> None:
        """The server rolls back what is open."""
        self._own.close()
        self._connections.close()
