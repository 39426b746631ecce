"""Tailable cursors, which read a capped collection in the order of its inserts, and go on when there are more.

Such a cursor holds no snapshot. It knows the position of the last document that it has looked at, and each batch is a
read of its own behind that position. So the same Tail serves a database in this process and one behind a connection.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec.structs import replace

from phantomdb.frontends.document.collation import collated, locale_of
from phantomdb.frontends.document.errors import (
    BadValue,
    CappedPositionLost,
    CommandNotSupportedOnView,
    InvalidPipelineOperator,
    OperationNotSupportedInTransaction,
    QueryPlanKilled,
)
from phantomdb.frontends.document.expressions.base import CHECK
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.indexes.access import NATURAL
from phantomdb.frontends.document.projections import compile_projection
from phantomdb.frontends.document.storage.documents import RowDocuments
from phantomdb.frontends.document.values import Document

if TYPE_CHECKING:
    from phantomdb.frontends.document.calls.runner import CollectionRunner

BATCH_COUNT = 1000
BATCH_BYTES = 8 << 20
AWAIT_S = 1.0  # without max_await_time_ms
AWAIT_S_MAX = 10.0  # of one read
_ENDS = (CappedPositionLost, QueryPlanKilled)  # as in PyMongo, these end an iteration and are not raised


class Place(NamedTuple):
    """Where a cursor stands."""

    table: int = 0  # its id; 0 before the first read
    position: int = 0
    skip: int = 0  # matches that are still to be passed over


Batch = tuple[list[Document], Sequence[int] | None]  # with the Place behind it; None: the cursor is dead


def read_on(
    runner: CollectionRunner, query: Mapping[str, object], place: Sequence[int], count: int, wait_s: float
) -> Batch:
    """Up to `count` documents behind a place. If there is none, it waits for the next change, or for `wait_s`.
    `query`: the filter, projection, let and collation."""
    session = runner.session(None)
    if session.transaction_state.rows is not None:
        raise OperationNotSupportedInTransaction("Cannot use a tailable cursor in a transaction")
    documents, reached = _read(runner, query, Place(*place), count)
    if not documents and reached is not None and wait_s > 0:
        with session.change_stream({reached.table}) as changes:
            documents, reached = _read(runner, query, reached, count)  # what came before the subscription
            if not documents and reached is not None and changes.next(min(wait_s, AWAIT_S_MAX)) is not None:
                documents, reached = _read(runner, query, reached, count)
    return documents, None if reached is None else list(reached)


def _read(
    runner: CollectionRunner, query: Mapping[str, object], place: Place, count: int
) -> tuple[list[Document], Place | None]:
    try:
        reading = runner.read()
    except CommandNotSupportedOnView:
        raise InvalidPipelineOperator("Tailable cursors are not supported on a view") from None
    with reading as documents:
        if place.table and (documents is None or documents.table.table.id != place.table):
            raise QueryPlanKilled(f"the collection {runner.name} has been dropped or renamed")
        if documents is None:
            return [], None
        if not isinstance(documents, RowDocuments) or documents.log is None:
            raise BadValue("error processing query: tailable cursor requested on non capped collection")
        locale = locale_of(query["collation"])
        with collated(documents.table.locale if locale is None else locale):
            return _read_capped(documents, query, place, count)


def _read_capped(
    documents: RowDocuments, query: Mapping[str, Any], place: Place, count: int
) -> tuple[list[Document], Place | None]:
    assert documents.log is not None
    filter_ = compile_filter(query["filter"], dict(query["let"] or {}))
    projection = compile_projection(query["projection"])
    if projection is not None and documents.check is not None:
        projection.variables[CHECK] = documents.check
    access = replace(documents.access_path(filter_, [(NATURAL, 1)]), after=place.position)  # checks the rights
    totals = documents.log.totals()
    if not place.table and not totals.documents:
        return [], None  # as in MongoDB
    if place.table and place.position < totals.evicted:
        raise CappedPositionLost
    found, size, skip, position = list[Document](), 0, place.skip, totals.newest
    for match in documents.read(access, filter_):
        if skip:
            skip -= 1
            continue
        found.append(match.document if projection is None else projection.apply(match.document, match.position))
        size += len(match.data)
        if len(found) >= count or size > BATCH_BYTES:
            position = documents.log.position_of(match.row_key)
            break
    return found, Place(documents.table.table.id, position, skip)


class Tail(Iterator[Document]):
    """The documents of a tailable cursor. As in PyMongo, it may have more after a StopIteration, while it is alive.
    `fetch(place, count, wait_s)` is read_on(); for asyncio its result is awaited."""

    def __init__(
        self, fetch: Callable[[Sequence[int], int, float], object], skip: int, limit: int, await_s: float
    ) -> None:
        self._fetch, self._await_s = fetch, await_s
        self._place: Sequence[int] | None = list(Place(skip=skip))
        self._left: int | None = limit or None
        self._documents: deque[Document] = deque()

    @property
    def alive(self) -> bool:
        return bool(self._documents) or self._place is not None

    def __next__(self) -> Document:
        with suppress(*_ENDS):
            if (document := self.poll(self._await_s)) is not None:
                return document
        raise StopIteration

    async def __anext__(self) -> Document:
        if not self._documents and self._place is not None:
            with suppress(*_ENDS), self._closed_by_error():
                self._take(await self._ask(self._place, self._await_s))
        if not self._documents:
            raise StopAsyncIteration
        return self._documents.popleft()

    def poll(self, wait_s: float) -> Document | None:
        """The next document, or None after `wait_s` at most."""
        if not self._documents and self._place is not None:
            with self._closed_by_error():
                self._take(self._ask(self._place, wait_s))
        return self._documents.popleft() if self._documents else None

    def close(self) -> None:
        self._place = None
        self._documents.clear()

    @contextmanager
    def _closed_by_error(self) -> Iterator[None]:
        try:
            yield
        except Exception:
            self.close()
            raise

    def _ask(self, place: Sequence[int], wait_s: float) -> Any:
        """The first read does not wait."""
        return self._fetch(place, min(self._left or BATCH_COUNT, BATCH_COUNT), wait_s if Place(*place).table else 0.0)

    def _take(self, batch: Batch) -> None:
        documents, self._place = batch
        self._documents += documents
        if self._left is not None:
            self._left -= len(documents)
            if not self._left:
                self._place = None
