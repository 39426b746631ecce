"""A connection's subscriptions, whose items the client pulls one by one (phantomdb/client/streams.py)."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter
from typing import TYPE_CHECKING, Any

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.feed import Batch, Change
from phantomdb.protocol.answers import Item
from phantomdb.protocol.types import type_to_wire
from phantomdb.query.feeds.parts import B, BatchPart, BatchParts
from phantomdb.query.roles import Role
from phantomdb.query.tables.changes import key_types
from phantomdb.query.tables.rows import HIDDEN
from phantomdb.query.tables.subscription import Subscription
from phantomdb.query.values.outputs import document_rows, python_rows_of_documents

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.live.queries import LiveUpdate
    from phantomdb.query.notifications.messages import Notification
    from phantomdb.query.sessions.session import Session

    _Fields = tuple[Table, object, object, object]  # of a RowChange

LOOK_S = 1.0  # how soon a watch notices that it was closed
NOTIFIED_BYTES = 1 << 20  # in one item, roughly
POSITIONS_PER_RETENTION = 4  # so that the last one is recent enough to resume from
POSITION_S_MIN, POSITION_S_MAX = 0.2, 10.0


@dataclass
class Stream:
    """One subscription of a client. `about` has the names and types of its columns, or its first token. `position_at`
    gives what a client resumes from if it has had all up to a commit timestamp; a live query has no position."""

    database: Database
    next: Callable[[float], Any]
    close: Callable[[], object]
    is_closed: Callable[[], bool]
    write: Callable[[Any], object]
    position_at: Callable[[int], object] | None = None
    about: object = None
    new_about: Callable[[], list[object] | None] | None = (
        None  # gives `about` once more when DDL has changed it, else None
    )

    def item(self, timeout_s: float) -> Item:
        """A subscriber of a quiet table gets an answer without an item now and then, only for its position."""
        if self.position_at is None:
            return self._answer(self.next(timeout_s))
        every_s = self.database.store.options.retention_s / POSITIONS_PER_RETENTION
        item = self.next(min(timeout_s, POSITION_S_MAX, max(every_s, POSITION_S_MIN)))
        if item is None:
            timestamp = self.database.timestamp  # first: next() takes all that is committed by its start
            item = self.next(0.0)
            if item is None and not self.is_closed():
                return Item(None, False, self.position_at(timestamp))
        return self._answer(item)

    def _answer(self, item: object) -> Item:
        if item is None:
            return Item(None, self.is_closed())
        return Item(self.write(item), self.is_closed(), None if self.new_about is None else self.new_about())


def _in_parts(
    database: Database,
    batches: Subscription[B],
    takes_parts: bool,
    item_of: Callable[[int, Sequence[Any]], list[object]],
    position_at: Callable[[int], object] | None,
) -> Stream:
    """A stream with one item for each batch. If the client `takes_parts`, a large batch has several, so that it is
    never whole in the server's memory."""
    parts = BatchParts(batches, takes_parts, "upgrade the client, which then gets it in parts")

    def write(part: BatchPart) -> list[object]:
        try:
            item = item_of(part.timestamp, part.changes)
        except BaseException:  # the client must not go on behind what it lacks
            parts.close()
            raise
        return [*item, True] if part.has_more else item

    return Stream(database, parts.next, parts.close, lambda: parts.has_ended, write, position_at)


def opened(database: Database, session: Session, kind: str, arguments: tuple[Any, ...], *, takes_parts: bool) -> Stream:
    """Raises InvalidArgument and the errors of the subscription."""
    if kind == "live":
        return _live(database, session, arguments)
    if kind == "graphql":
        begun = session.frontend("graphql").subscribe(*arguments)
        return Stream(
            database, begun.next, begun.close, lambda: begun.is_closed, attrgetter("json"), about=begun.is_live_query
        )
    if kind == "changes":
        changes = session.change_stream(*arguments)
        changes._form = document_rows
        return _in_parts(database, changes, takes_parts, _row_batch, int)
    if kind == "consumer":
        from phantomdb.query.consumers.stream import ConsumerStream

        name, tables, since = arguments
        batches = ConsumerStream(session, database, name, tables, since, None)
        batches._form = document_rows
        return _in_parts(database, batches, takes_parts, _row_batch, None)
    if kind == "notifications":
        return _listened(database, session, *arguments)
    if kind == "watch":
        session.identity.require(Role.READER, "use keys and values")
        return _in_parts(database, _Watch(database, arguments[0] if arguments else None), takes_parts, _key_batch, int)
    if kind == "documents":
        from phantomdb.frontends.document.watching import token_after

        collection, named = arguments
        documents = session.frontend("document")
        events = (documents if collection is None else documents.collection(collection)).watch(**named)
        return Stream(
            database,
            events._poll,
            events.close,
            lambda: not events.alive,
            lambda event: [event, events.resume_token],
            token_after,
            events.resume_token,
        )
    raise InvalidArgument(f"there is no subscription {kind!r}")


def _live(database: Database, session: Session, arguments: tuple[object, ...]) -> Stream:
    query = session.frontend("sql").live(*arguments)
    query._form = document_rows
    told = query.names, query.types

    def about() -> list[object]:
        return [list(told[0]), [type_to_wire(type_) for type_ in told[1]]]

    def new_about() -> list[object] | None:
        nonlocal told
        if told == (query.names, query.types):
            return None
        told = query.names, query.types
        return about()

    return Stream(database, query.next, query.close, lambda: query.is_closed, _live_update, None, about(), new_about)


def _listened(database: Database, session: Session, channels: list[str], since: int | None = None) -> Stream:
    """An item has whole commits, since a client resumes after a commit."""
    from phantomdb.query.notifications.hub import Listener

    listener = Listener(session.engine, session.name, channels, since)

    def next_item(timeout_s: float) -> list[Notification] | None:
        first = listener.next(timeout_s)
        return None if first is None else [first, *listener.take_all(NOTIFIED_BYTES)]

    return Stream(
        database,
        next_item,
        listener.close,
        lambda: listener.is_closed,
        lambda notifications: [notifications[-1].timestamp, list(map(list, notifications))],
        int,
    )


class _Watch(Subscription[Batch]):
    """The raw feed's wait cannot be interrupted, so each batch is read by a new watch that starts after the previous
    one."""

    def __init__(self, database: Database, since: int | None) -> None:
        super().__init__(lambda: None)
        self._database, self._token = database, database.timestamp if since is None else since
        next(database.watch(self._token, timeout_s=0.0), None)  # raise FeedLost now rather than later

    def next(self, timeout_s: float | None = None) -> Batch | None:
        deadline = time.monotonic() + (math.inf if timeout_s is None else timeout_s)
        while not self.is_closed:
            left_s, newest = max(deadline - time.monotonic(), 0.0), self._database.timestamp
            batch = next(self._database.watch(self._token, timeout_s=min(left_s, LOOK_S)), None)
            self._token = max(self._token, newest) if batch is None else batch.timestamp
            if batch is not None or not left_s:
                return batch
        return None


def _key_batch(timestamp: int, changes: Sequence[Change]) -> list[object]:
    return [timestamp, list(map(list, changes))]


def _live_update(update: LiveUpdate) -> list[object]:
    return [update.timestamp, update.rows, [list(step) for step in update.steps], update.size]


def _row_batch(timestamp: int, of_rows: Sequence[_Fields]) -> list[object]:
    """A table comes with the columns that some row of the batch shows. Beside a key alone, the others are nil.
    A key that the client must convert has its types in an entry of its own, under the negated id."""
    tables = {change[0].id: change[0] for change in of_rows}
    changes: list[list[object]] = [[table.id, key, old, new] for table, key, old, new in of_rows]
    shown: dict[int, Sequence[int]] = {number: range(len(table.columns)) for number, table in tables.items()}
    for number in tables:
        rows: list[Any] = [row for change in changes if change[0] == number for row in change[2:] if row]
        if id(HIDDEN) in map(id, chain.from_iterable(rows)):
            shown[number] = [at for at in shown[number] if any(row[at] is not HIDDEN for row in rows)]
            for change in [change for change in changes if change[0] == number]:
                change[2:] = [_shown(row, shown[number]) for row in change[2:]]
    described = [
        [number, table.name, [[table.columns[at].name, type_to_wire(table.columns[at].type)] for at in shown[number]]]
        for number, table in tables.items()
    ]
    for number, table in tables.items():
        if python_rows_of_documents(types := key_types(table)) is not None:
            described.append([-number, table.name, [["", type_to_wire(type_)] for type_ in types]])
    return [timestamp, described, changes]


def _shown(row: Any, positions: Sequence[int]) -> list[object] | None:
    return None if row is None else [None if row[at] is HIDDEN else row[at] for at in positions]
