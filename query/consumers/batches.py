"""The batch that a consumer gets, by every way in."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Generic, Protocol, TypeVar

if TYPE_CHECKING:
    from phantomdb.query.tables.changes import RowChange

R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)


class RunsSql(Protocol[R_co]):
    """A database, a session or a transaction."""

    def sql(self, text: str, parameters: Sequence[object], /) -> R_co: ...


class ConsumerBatch(Generic[R]):
    """The `changes` of the commit at `timestamp`. A batch without changes only moves the consumer past commits that do
    not concern it."""

    __slots__ = ("_source", "changes", "consumer", "database", "timestamp")

    def __init__(
        self, timestamp: int, changes: Sequence[RowChange], consumer: str, database: str, source: RunsSql[R]
    ) -> None:
        self.timestamp, self.changes, self.consumer, self.database = timestamp, changes, consumer, database
        self._source = source

    def ack(self, transaction: RunsSql[R] | None = None) -> R:
        """Acknowledges this batch and all earlier ones, so that the consumer never gets them again. With `transaction`
        that takes effect if and when it commits. In asyncio, await it. Raises AlreadyAcknowledged, and
        InvalidParameterValue for a transaction of another database."""
        target = self._source if transaction is None else transaction
        return target.sql("SELECT pg_catalog.pg_acknowledge(?, ?, ?)", (self.consumer, self.timestamp, self.database))

    def __repr__(self) -> str:
        return f"ConsumerBatch(consumer={self.consumer!r}, timestamp={self.timestamp}, changes={self.changes!r})"
