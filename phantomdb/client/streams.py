"""Subscriptions over their own connection: the client asks for the next item, and the server answers when there is one.
So a slow client delays no one, and its next item covers all that happened meanwhile."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import SimpleNamespace
from typing import Any, Generic, Self, TypeVar

from phantomdb.client.connection import LOSSES_MAX, Connection
from phantomdb.client.maintenance import value_of
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Api, Only
from phantomdb.client.statements import response_of
from phantomdb.client.states import NONE
from phantomdb.client.transactions import settings_now
from phantomdb.core.errors import FeedLost
from phantomdb.core.storage.feed import Batch, Change
from phantomdb.core.support.resource import Resource
from phantomdb.protocol.answers import Item, Subscribed
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.types import type_of_wire
from phantomdb.query.consumers.batches import ConsumerBatch, RunsSql
from phantomdb.query.live.queries import LiveUpdate, RowStep, converted_update
from phantomdb.query.notifications.messages import Notification
from phantomdb.query.plugins.responses import GraphqlResponse
from phantomdb.query.tables.changes import RowBatch, RowChange, in_form
from phantomdb.query.values import Type
from phantomdb.query.values.outputs import python_rows_of_documents

T = TypeVar("T")
R = TypeVar("R")
C = TypeVar("C")
WAIT_S = 30.0  # the longest wait of one request, which is then repeated
AWAIT_S = 1.0  # try_next() without max_await_time_ms


class Feed(Generic[T]):
    """A subscription, which resumes after the server was lost or a wait was interrupted. Iterating over it ends after
    `timeout_s` without an item."""

    connection: Connection
    position: Any = None  # what to resume after; each kind says where its arguments have it
    names: tuple[str, ...] = ()  # of a live query's columns
    types: tuple[Type, ...] = ()

    def __init__(self, timeout_s: float | None = None) -> None:
        self.timeout_s = timeout_s
        self.is_closed = False
        self._number: int | None = None  # at the server
        self._settings: dict[str, str] = {}
        self._caller: Connection | None = None  # until the feed has begun

    async def subscribe(self, connection: Connection) -> int:
        """Begins at the server, after `position`; returns the subscription's number."""
        raise NotImplementedError

    def read(self, item: object) -> T | None:
        """Decodes an item, and moves `position` past it. None: it is a part, and the next item has more."""
        raise NotImplementedError

    def describe(self, about: tuple[Sequence[str], Sequence[list[object]]]) -> None:
        """Takes the description of the items, which the server sends again beside an item once it has changed."""

    def of(self, owner: Api) -> Self:
        """Gives the feed the role and settings that it inherits from the caller of a method of `owner`."""
        self._settings, caller = owner._source.inherited(), owner._source.current
        self._caller = None if caller is None or caller.session.transaction is NONE else caller
        return self

    async def open(self, pool: Pool) -> Self:
        caller, self._caller = self._caller, None
        self.connection = await pool.take(await settings_now(caller, self._settings))
        try:
            self._number = await self.subscribe(self.connection)
        except BaseException:
            self.close()
            raise
        return self

    async def next(self, connection: Connection, timeout_s: float | None) -> T | None:
        """Waits for the next item. None: the time is up, or the subscription was closed."""
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        while not self.is_closed:
            answer = await self._item(connection, deadline)
            if answer.is_last:
                self.close()
            if answer.item is not None:
                if answer.position is not None:
                    self.describe(answer.position)
                if (item := self.read(answer.item)) is not None:
                    return item
                continue
            if answer.position is not None:  # or a quiet table's last change would become too old
                self.position = answer.position
            if deadline is not None and time.monotonic() >= deadline:
                break
        return None

    async def _item(self, connection: Connection, deadline: float | None) -> Item:
        for left in reversed(range(LOSSES_MAX)):
            number, self._number = self._number, None  # after an error, an item may be lost in flight
            is_waiting = False
            try:
                if number is None:
                    number = await self.subscribe(connection)
                is_waiting = True
                left_s = WAIT_S if deadline is None else min(WAIT_S, max(deadline - time.monotonic(), 0.0))
                answer = Item.of(await connection.call("item", number, left_s))
            except ConnectionLost:
                if not connection.is_open:  # closed by another thread
                    return Item(None, True)
                if not (left and is_waiting):  # subscribing has waited for a server long enough
                    raise
            except Exception:
                if not connection.was_interrupted:  # the server has answered, and has it still
                    self._number = number
                raise
            else:
                self._number = number
                return answer
        raise AssertionError

    def close(self) -> None:
        """Ends the subscription. Any thread may call this; a waiting next() returns None."""
        self.is_closed = True
        self.connection.close()


class LiveFeed(Feed[LiveUpdate]):
    """The updates of a live query. It has no position: after a lost connection it starts over with the whole result."""

    def __init__(self, text: str, parameters: Sequence[object] | Mapping[str, object]) -> None:
        super().__init__()
        self._arguments = text, parameters

    async def subscribe(self, connection: Connection) -> int:
        answer = Subscribed.of(await connection.call("subscribe", "live", *self._arguments))
        self.describe(answer.about)
        return answer.subscription

    def describe(self, about: tuple[Sequence[str], Sequence[list[object]]]) -> None:
        names, types = about
        self.names, self.types = tuple(names), tuple(map(type_of_wire, types))
        self._convert = python_rows_of_documents(self.types)

    def read(self, item: Any) -> LiveUpdate:
        return converted_update(live_update_of(item), self._convert)


class GraphqlFeed(Feed[GraphqlResponse]):
    """The responses of a GraphQL subscription. A query starts over after a lost connection, as LiveFeed does."""

    def __init__(self, text: str, variables: Mapping[str, object] | None, operation_name: str | None) -> None:
        super().__init__()
        self._arguments, self._may_start_over = (text, variables, operation_name), True

    async def subscribe(self, connection: Connection) -> int:
        if not self._may_start_over:
            self.close()
            raise FeedLost("the subscription was interrupted: subscribe again, with its last `token` as `since`")
        answer = Subscribed.of(await connection.call("subscribe", "graphql", *self._arguments))
        self._may_start_over = answer.about
        return answer.subscription

    def read(self, item: object) -> GraphqlResponse:
        assert isinstance(item, bytes)
        return response_of(item)


class _Parts(Generic[T, C]):
    """Joins the parts in which a large batch comes. `part_of` gives the timestamp of an item, its changes, and whether
    the batch has more. Each subscription needs a new one."""

    def __init__(
        self,
        part_of: Callable[[list[object]], tuple[int, Iterable[C], bool]],
        batch_of: Callable[[int, Sequence[C]], T],
    ) -> None:
        self._part_of, self._batch_of = part_of, batch_of
        self._changes: list[C] = []

    def add(self, item: list[object]) -> T | None:
        """Returns the batch once it is whole."""
        timestamp, changes, has_more = self._part_of(item)
        self._changes += changes
        if has_more:
            return None
        batch, self._changes = self._batch_of(timestamp, tuple(self._changes)), []
        return batch


class CommitFeed(Feed[T]):
    """Its position is the timestamp of a commit, and the last of its arguments."""

    def __init__(
        self, call: tuple[object, ...], since: int | None, batch_of: Callable[[Any], T | None], timeout_s: float | None
    ) -> None:
        super().__init__(timeout_s)
        self._call, self.position, self._batch_of = call, since, batch_of

    async def subscribe(self, connection: Connection) -> int:
        if self.position is None:
            self.position = await value_of(connection, "timestamp")
        return Subscribed.of(await connection.call("subscribe", *self._call, self.position)).subscription

    def read(self, item: Any) -> T | None:
        if (batch := self._batch_of(item)) is not None:
            self.position = item[0]
        return batch


class KeyFeed(CommitFeed[Batch]):
    """The changes of keys."""

    def __init__(self, from_ts: int | None, *, timeout_s: float | None) -> None:
        super().__init__(("watch",), from_ts, _Parts(_key_part_of, Batch).add, timeout_s)

    async def subscribe(self, connection: Connection) -> int:
        self._batch_of = _Parts(_key_part_of, Batch).add
        return await super().subscribe(connection)


class RowFeed(CommitFeed[RowBatch]):
    """The changes of rows. It names a position only to resume: under row security, any position takes the right to read
    the past."""

    def __init__(self, tables: list[str] | None, since: int | None, timeout_s: float | None) -> None:
        super().__init__(("changes", tables), since, _Parts(_row_part_of, RowBatch).add, timeout_s)

    async def subscribe(self, connection: Connection) -> int:
        self._batch_of = _Parts(_row_part_of, RowBatch).add
        if self.position is not None:
            return await super().subscribe(connection)
        position = await value_of(connection, "timestamp")
        number = Subscribed.of(await connection.call("subscribe", *self._call, None)).subscription
        self.position = position
        return number


class ConsumerFeed(Feed[ConsumerBatch[R]]):
    """The batches of a consumer. After a lost connection the server begins at the stored position again, so those that
    the program has got are passed over."""

    def __init__(self, name: str, tables: list[str] | None, since: int | None, timeout_s: float | None) -> None:
        super().__init__(timeout_s)
        self._name, self._tables, self._since = name, tables, since

    def of(self, owner: Any) -> Self:
        self._source: RunsSql[R] = owner  # for ack()
        self._database: str = owner.name
        return super().of(owner)

    async def subscribe(self, connection: Connection) -> int:
        since, self._parts = self.position or self._since, _Parts(_row_part_of, RowBatch)
        answer = await connection.call("subscribe", "consumer", self._name, self._tables, since)
        return Subscribed.of(answer).subscription

    async def next(self, connection: Connection, timeout_s: float | None) -> ConsumerBatch[R] | None:
        while (batch := await super().next(connection, timeout_s)) is not None:
            if batch.timestamp > (self.position or 0):
                self.position = batch.timestamp
                break
        return batch

    def read(self, item: Any) -> ConsumerBatch[R] | None:
        batch = self._parts.add(item)
        return None if batch is None else ConsumerBatch(*batch, self._name, self._database, self._source)


def changes_feed(
    tables: Iterable[str] | None, since: int | None, *, timeout_s: float | None, consumer: str | None
) -> Feed[RowBatch] | Feed[ConsumerBatch[object]]:
    tables = None if tables is None else list(tables)
    if consumer is None:
        return RowFeed(tables, since, timeout_s)
    return ConsumerFeed(consumer, tables, since, timeout_s)


class NotificationFeed(CommitFeed[Notification]):
    """An item of the server has several notifications, which are handed out one by one."""

    def __init__(self, *channels: str, timeout_s: float | None) -> None:
        super().__init__(("notifications", list(channels)), None, self._first_of, timeout_s)
        self._left: deque[Notification] = deque()

    def _first_of(self, item: Any) -> Notification:
        self._left.extend(Notification(*fields) for fields in item[1])
        return self._left.popleft()

    async def next(self, connection: Connection, timeout_s: float | None) -> Notification | None:
        return self._left.popleft() if self._left and not self.is_closed else await super().next(connection, timeout_s)


class EventFeed(Feed[dict[str, Any]]):
    """PyMongo's change events of a collection, or of all. Its position is a resume token."""

    def __init__(
        self, collection: str | None, *, session: object = None, max_await_time_ms: int | None = None, **named: object
    ) -> None:
        super().__init__()
        self.await_s = AWAIT_S if max_await_time_ms is None else max_await_time_ms / 1000
        self._collection = collection
        self._named = {name: value for name, value in named.items() if value is not None}

    async def subscribe(self, connection: Connection) -> int:
        named = self._named
        if self.position is not None:
            named = {**named, "resume_after": self.position}
            for start in ("start_after", "start_at_operation_time"):
                named.pop(start, None)
        answer = Subscribed.of(await connection.call("subscribe", "documents", self._collection, named))
        self.position = answer.about
        return answer.subscription

    def read(self, item: Any) -> dict[str, Any]:
        event, self.position = item
        return dict(event)


class _Blocking(Resource, Generic[T]):
    """What the blocking subscriptions share. phantomdb.aio.each() takes over their feed."""

    def __init__(self, pool: Pool, feed: Feed[T]) -> None:
        self._feed = BLOCKING.finish(feed.open(pool))

    def _next(self, timeout_s: float | None) -> T | None:
        item: T | None = Only(self._feed.connection).run(self._feed.next, timeout_s)
        return item

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        if (item := self._next(self._feed.timeout_s)) is None:
            raise StopIteration
        return item

    def close(self) -> None:
        """Closes the stream, which ends a wait. Any thread may call this."""
        self._feed.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()


class RemoteSubscription(_Blocking[T]):
    """Like the subscriptions of open(): iterate over it, or call next()."""

    @property
    def names(self) -> tuple[str, ...]:
        """The names of a live query's columns."""
        return self._feed.names

    @property
    def types(self) -> tuple[Type, ...]:
        return self._feed.types

    @property
    def is_closed(self) -> bool:
        return self._feed.is_closed

    def next(self, timeout_s: float | None = None) -> T | None:
        """Waits for the next item. None: the time is up, or the subscription was closed."""
        return self._next(timeout_s)


class RemoteChangeStream(_Blocking[dict[str, Any]]):
    """Like PyMongo's ChangeStream: iterating waits for events, try_next() only briefly."""

    def __init__(self, pool: Pool, feed: EventFeed) -> None:
        super().__init__(pool, feed)
        self._await_s = feed.await_s

    @property
    def resume_token(self) -> Mapping[str, Any]:
        """The token for `resume_after`, to continue after the last returned event."""
        token: Mapping[str, Any] = self._feed.position
        return token

    @property
    def alive(self) -> bool:
        return not self._feed.is_closed

    def next(self) -> dict[str, Any]:
        """Waits for the next event. Raises StopIteration if the stream was closed or the collection is gone."""
        return self.__next__()

    def try_next(self) -> dict[str, Any] | None:
        """The next event, or None when there is none within max_await_time_ms."""
        return self._next(self._await_s)


def _key_part_of(message: list[Any]) -> tuple[int, list[Change], bool]:
    timestamp, changes, *has_more = message
    return timestamp, [Change(*change) for change in changes], bool(has_more)


def live_update_of(message: list[Any]) -> LiveUpdate:
    timestamp, rows, steps, size = message
    return LiveUpdate(
        timestamp,
        None if rows is None else list(map(tuple, rows)),
        tuple([RowStep(kind, index, was, None if row is None else tuple(row)) for kind, index, was, row in steps]),
        size,
    )


def _row_part_of(message: list[Any]) -> tuple[int, Iterator[RowChange], bool]:
    """The timestamp, the changes, and whether the batch has more. Tables have only their id, name and columns."""
    timestamp, tables, changes, *has_more = message
    by_id = {
        number: SimpleNamespace(
            id=number,
            name=name,
            columns=[SimpleNamespace(name=column, type=type_of_wire(type_)) for column, type_ in columns],
        )
        for number, name, columns in tables
    }
    as_documents = (
        RowChange(
            by_id[table],  # type: ignore[arg-type]
            *(None if part is None else tuple(part) for part in (key, old, new)),
        )
        for table, key, old, new in changes
    )
    keys = {-number: [column.type for column in entry.columns] for number, entry in by_id.items() if number < 0}
    in_python = in_form(as_documents, python_rows_of_documents, lambda table: keys.get(table.id, ()))
    return timestamp, in_python, bool(has_more)
