"""Subscriptions over their own connection: the client asks for the next item, and the server answers when there is one.
So a slow client delays no one, and its next item covers all that happened meanwhile."""
from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from types import SimpleNamespace, TracebackType
from typing import Any, Generic, Self, TypeVar

from phantomdb.client.connection import LOSSES_MAX, ServerConnection
from phantomdb.core.query.live import LiveUpdate, RowStep
from phantomdb.core.resource import Resource
from phantomdb.core.storage.feed import Batch, Change
from phantomdb.core.tables.changes import RowBatch, RowChange
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.types import type_of_wire

T = TypeVar("T")
WAIT_S = 30.0                            # the longest wait of one request, which is then repeated
AWAIT_S = 1.0                            # try_next() without max_await_time_ms


class RemoteSubscription(Resource, Generic[T]):
    """Like the subscriptions of open(): iterate over it, or call next(). `read` decodes an item. It resumes after the
    server was lost or Ctrl-C has ended next(): `since` is the position of the argument that names the commit to resume
    after. Without `since` it starts over, as a live query does."""

    def __init__(self, connection: ServerConnection, kind: str, arguments: tuple[Any, ...], read: Callable[[Any], T],
                 timeout_s: float | None = None, since: int | None = None) -> None:
        self._connection, self._read, self._timeout_s = connection, read, timeout_s
        self._kind, self._arguments, self._since = kind, list(arguments), since
        self._number: int | None = None                      # at the server
        self.is_closed = False
        try:
            if since is not None and self._arguments[since] is None:
                self._arguments[since] = connection.call("timestamp")[1]
            self._subscribe()
        except BaseException:
            connection.close()
            raise

    def _subscribe(self) -> None:
        _, self._number, self._about = self._connection.call("subscribe", self._kind, *self._arguments)
        if self._kind == "live":
            self.names: tuple[str, ...] = tuple(self._about[0])
            self.types = tuple(map(type_of_wire, self._about[1]))

    def next(self, timeout_s: float | None = None) -> T | None:
        """Waits for the next item. None: the time is up, or the subscription was closed."""
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        losses = 0
        while not self.is_closed:
            left_s = WAIT_S if deadline is None else min(WAIT_S, max(deadline - time.monotonic(), 0.0))
            try:
                if self._number is None:
                    self._subscribe()
                _, item, is_over = self._connection.call("item", self._number, left_s)
            except ConnectionLost:
                losses += 1
                if not self._connection.is_open:             # closed by another thread
                    return None
                if losses == LOSSES_MAX:
                    raise
                self._subscribe()
                continue
            except BaseException:
                if self._connection.was_interrupted:         # an item in flight is lost
                    self._number = None
                raise
            if is_over:
                self.close()
            if item is not None:
                if self._since is not None:
                    self._arguments[self._since] = item[0]
                return self._read(item)
            if deadline is not None and time.monotonic() >= deadline:
                break
        return None

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        if (item := self.next(self._timeout_s)) is None:
            raise StopIteration
        return item

    def close(self) -> None:
        """Any thread may call this; a waiting next() returns None."""
        self.is_closed = True
        self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 traceback: TracebackType | None) -> None:
        self.close()


class RemoteChangeStream:
    """Like PyMongo's ChangeStream: iterating waits for events, try_next() only briefly. `collection` None means all
    collections."""

    def __init__(self, connection: ServerConnection, collection: str | None, *, session: object = None,
                 max_await_time_ms: int | None = None, **named: Any) -> None:
        self._await_s = AWAIT_S if max_await_time_ms is None else max_await_time_ms / 1000
        self._named = {name: value for name, value in named.items() if value is not None}
        self._events: RemoteSubscription[list[Any]] = RemoteSubscription(
            connection, "documents", (collection, self._named), list)
        for start in ("start_after", "start_at_operation_time"):
            self._named.pop(start, None)
        self._named["resume_after"] = self._events._about    # for when the server is lost

    @property
    def resume_token(self) -> Mapping[str, Any]:
        """The token for `resume_after`, to continue after the last returned event."""
        token: Mapping[str, Any] = self._named["resume_after"]
        return token

    @property
    def alive(self) -> bool:
        return not self._events.is_closed

    def _poll(self, timeout_s: float | None) -> dict[str, Any] | None:
        """The next event, or None after the timeout."""
        item = self._events.next(timeout_s)
        if item is None:
            return None
        event: dict[str, Any] = item[0]
        self._named["resume_after"] = item[1]
        return event

    def next(self) -> dict[str, Any]:
        """Waits for the next event. Raises StopIteration if the stream was closed or the collection is gone."""
        if (event := self._poll(None)) is None:
            raise StopIteration
        return event

    def __next__(self) -> dict[str, Any]:
        return self.next()

    def __iter__(self) -> Self:
        return self

    def try_next(self) -> dict[str, Any] | None:
        """The next event, or None when there is none within max_await_time_ms."""
        return self._poll(self._await_s)

    def close(self) -> None:
        self._events.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()


def batch_of(message: list[Any]) -> Batch:
    timestamp, changes = message
    return Batch(timestamp, tuple([Change(*change) for change in changes]))


def live_update_of(message: list[Any]) -> LiveUpdate:
    timestamp, rows, steps, size = message
    return LiveUpdate(timestamp, None if rows is None else list(map(tuple, rows)), tuple([
        RowStep(kind, index, was, None if row is None else tuple(row)) for kind, index, was, row in steps]), size)


def row_batch_of(message: list[Any]) -> RowBatch:
    """The tables in the batch have only their id, name and columns."""
    timestamp, tables, changes = message
    by_id = {number: SimpleNamespace(id=number, name=name, columns=[
        SimpleNamespace(name=column, type=type_of_wire(type_)) for column, type_ in columns])
        for number, name, columns in tables}
    return RowBatch(timestamp, tuple([
        RowChange(by_id[table], *(                           # type: ignore[arg-type]
            None if part is None else tuple(part) for part in (key, old, new)))
        for table, key, old, new in changes]))
