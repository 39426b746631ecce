"""A session as a program uses it, for example for one user of its own login.

with db.session(role="member", claims={"sub": "ada"}) as ada:
    ada.sql("SELECT title FROM note")
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Self

from phantomdb.core.query.sessions.session import Session

if TYPE_CHECKING:
    from phantomdb.core.frontends.documents import Collection
    from phantomdb.core.frontends.interfaces import GraphqlResponse
    from phantomdb.core.query.live.queries import LiveQuery
    from phantomdb.core.query.result import Result
    from phantomdb.core.storage.transactions import Isolation


class ProgramSession(Session):
    """Has the methods of Database for queries, each with the session's role. One thread at a time may use it."""

    __iter__ = None  # else Python would iterate by __getitem__

    def sql(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        result: Result = self.frontend("sql").execute_stored(text, parameters)
        return result.for_programs()

    def executemany(self, text: str, rows: Iterable[Sequence[object] | Mapping[str, object]]) -> Result:
        result: Result = self.frontend("sql").execute_each(text, list(rows))
        return result.for_programs()

    def graphql(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> GraphqlResponse:
        result: GraphqlResponse = self.frontend("graphql").execute(text, variables, operation_name)
        return result

    @property
    def documents(self) -> Any:
        return self.frontend("document")

    def collection(self, name: str) -> Collection:
        collection: Collection = self.documents.collection(name)
        return collection

    __getitem__ = collection

    def live(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> LiveQuery:
        query: LiveQuery = self.frontend("sql").live(text, parameters)
        return query

    @contextmanager
    def transaction(self, *, isolation: Isolation = "serializable") -> Iterator[Self]:
        """A block whose statements commit together, or not at all if it raises. Raises TransactionAborted if one of
        them has failed."""
        self.begin(isolation, is_optimistic=True)
        self.transaction_state.current()[0].holder.is_programs = True
        try:
            yield self
            with self.failing():
                self.commit()
        finally:
            self.rollback()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
