"""A connection's subscriptions, whose items the client pulls one by one (phantomdb/client/streams.py)."""
from __future__ import annotations

import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.types import type_to_wire

if TYPE_CHECKING:
    from phantomdb.core.database import Database
    from phantomdb.core.query.live import LiveUpdate
    from phantomdb.core.query.session import Session
    from phantomdb.core.tables.changes import RowBatch

LOOK_S = 1.0                             # how soon a watch notices that it was closed


class Stream:
    """`about`: names and types of its columns, if it has any."""

    def __init__(self, next_item: Callable[[float], Any], close: Callable[[], object], write: Callable[[Any], Any],
                 about: Any = None) -> None:
        self._next, self._write, self.close, self.about = next_item, write, close, about
        self.is_over: Callable[[], bool] = lambda: False

    def item(self, timeout_s: float) -> tuple[Any, bool]:
        """(the next item or None, whether the stream has ended)"""
        item = self._next(timeout_s)
        return None if item is None else self._write(item), self.is_over()


def opened(database: Database, session: Session, kind: str, arguments: tuple[Any, ...]) -> Stream:
    """Raises InvalidArgument and the errors of the subscription."""
    if kind == "live":
        query = session.frontend("sql").live(*arguments)
        stream = Stream(query.next, query.close, _live_update,
                        [list(query.names), [type_to_wire(type_) for type_ in query.types]])
        stream.is_over = lambda: query.is_closed
        return stream
    if kind == "changes":
        changes = database.changes(*arguments)
        return Stream(changes.next, changes.close, _row_batch)
    if kind == "watch":
        return _watched(database, arguments[0] if arguments else None)
    if kind == "documents":
        collection, named = arguments
        documents = session.frontend("document")
        events = (documents if collection is None else documents.collection(collection)).watch(**named)
        stream = Stream(events._poll, events.close,
                        lambda event: [event, events.resume_token], events.resume_token)
        stream.is_over = lambda: not events.alive
        return stream
    raise InvalidArgument(f"there is no subscription {kind!r}")


def _watched(database: Database, since: int | None) -> Stream:
    """The raw feed's wait cannot be interrupted, so each item is read by a new watch that starts after the previous
    item."""
    token = database.timestamp if since is None else since
    closed = threading.Event()

    def next_item(timeout_s: float) -> Any:
        nonlocal token
        deadline = time.monotonic() + timeout_s
        while not closed.is_set():
            left_s = max(deadline - time.monotonic(), 0.0)
            batch = next(database.watch(token, timeout_s=min(left_s, LOOK_S)), None)
            if batch is not None:
                token = batch.timestamp
                return batch
            if not left_s:
                break
        return None

    next(database.watch(token, timeout_s=0.0), None)         # raise FeedLost now rather than later
    return Stream(next_item, closed.set, lambda batch: [batch.timestamp, [list(change) for change in batch.changes]])


def _live_update(update: LiveUpdate) -> list[Any]:
    return [update.timestamp, update.rows, [list(step) for step in update.steps], update.size]


def _row_batch(batch: RowBatch) -> list[Any]:
    tables = {change.table.id: change.table for change in batch.changes}
    return [batch.timestamp,
            [[table.id, table.name, [[column.name, type_to_wire(column.type)] for column in table.columns]]
             for table in tables.values()],
            [[change.table.id, change.key, change.old, change.new] for change in batch.changes]]
