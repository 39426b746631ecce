"""The change feed of a worker. Only the owner can read the log, so it has the cursor, and sends the batches."""

from __future__ import annotations

import itertools
import threading
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.attached.messages import Handlers
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.keyspace import KeySpace, Snapshot
from phantomdb.core.errors import DatabaseClosed, ForkedProcess, PhantomError
from phantomdb.core.storage.feed import WAIT_MS, Feed, open_feed

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink
    from phantomdb.core.storage.store import LocalStore

Batch = tuple[int, list[tuple[bytes, bytes | None, bytes | None]]]
CHANGES_MAX, BYTES_MAX = 4096, 1 << 20  # after which an answer gets no further batch

OPEN = Method("feeds.open", tuple[int, int | None, int], tuple[int, int])  # returns its number and position
# The request has the milliseconds to wait. The answer has batches, and the position after them.
FETCH = Method("feeds.fetch", tuple[int, int], tuple[list[Batch], int])
CLOSE = Method("feeds.close", int, type(None))


class _Served:
    """A cursor, and a snapshot where its reader stands, which keeps the rows as they were before each batch.

    A cursor that begins before the log stands at the present while it returns the older batches. So its position is
    the reader's only when it has no batch left."""

    def __init__(self, store: LocalStore, cursor: Feed) -> None:
        self.mutex, self.cursor = threading.Lock(), cursor
        self._keys = KeySpace(store.engine, 0)
        self._behind: Snapshot | None = None
        self._error: PhantomError | None = None  # for the next fetch, since batches came before it

    def fetch(self, wait_ms: int) -> tuple[list[Batch], int]:
        if self._error is not None:
            raise self._error
        self._stand_at(self.cursor.position_ts)
        if wait_ms:
            self.cursor.wait(min(wait_ms, WAIT_MS))
        batches: list[Batch] = []
        count = size = 0
        try:
            while count < CHANGES_MAX and size < BYTES_MAX:
                if (batch := self.cursor.next_batch()) is None:
                    return batches, self.cursor.position_ts
                batches.append(batch)
                count += len(batch[1])
                size += sum(len(value) for _, value, _ in batch[1] if value)
        except PhantomError as error:
            if not batches:
                raise
            self._error = error
        return batches, batches[-1][0]

    def _stand_at(self, timestamp: int) -> None:
        before, self._behind = self._behind, None
        with suppress(PhantomError):  # then the reader is told so if it looks
            self._behind = self._keys.snapshot_at(timestamp) if timestamp else None
        if before is not None:
            before.close()

    def close(self) -> None:
        with self.mutex:
            self._stand_at(0)
            self.cursor.close()


class ServedFeeds:
    """The owner's cursors for one worker."""

    def __init__(self, store: LocalStore, handlers: Handlers) -> None:
        self._store, self._numbers = store, itertools.count(1)
        self._feeds: dict[int, _Served] = {}
        handlers.serve(OPEN, self._open)
        handlers.serve(FETCH, self._fetch)
        handlers.serve(CLOSE, self._close)

    def _open(self, request: tuple[int, int | None, int]) -> tuple[int, int]:
        number, cursor = next(self._numbers), open_feed(self._store, *request)
        self._feeds[number] = _Served(self._store, cursor)
        from_ts = request[1]
        return number, cursor.position_ts if from_ts is None else min(from_ts, cursor.position_ts)

    def _fetch(self, request: tuple[int, int]) -> tuple[list[Batch], int]:
        if (feed := self._feeds.get(request[0])) is None:
            raise DatabaseClosed("the feed is closed")
        with feed.mutex:
            return feed.fetch(request[1])

    def _close(self, number: int) -> None:
        if (feed := self._feeds.pop(number, None)) is not None:
            feed.close()

    def close(self) -> None:
        for number in list(self._feeds):
            self._close(number)


class RemoteFeed:
    """Implements Feed."""

    _number = 0

    def __init__(self, link: OwnerLink, prefix: int, from_ts: int | None, most_batch_bytes: int) -> None:
        self._link = link
        self._number, self.position_ts = link.call(OPEN, (prefix, from_ts, most_batch_bytes))
        self._batches: deque[Batch] = deque()
        self._fetched_ts = self.position_ts  # the position after these batches

    def next_batch(self) -> Batch | None:
        if not self._batches:
            self._link.engine.check()
            self.position_ts = self._fetched_ts
            if self._link.engine.visible_timestamp > self.position_ts:
                self._fetch(0)
        if not self._batches:
            return None
        self.position_ts = self._batches[0][0]
        return self._batches.popleft()

    def wait(self, timeout_ms: int) -> None:
        if not self._batches:
            self._fetch(timeout_ms)

    def _fetch(self, wait_ms: int) -> None:
        batches, self._fetched_ts = self._link.call(FETCH, (self._number, wait_ms))
        self._batches += batches
        if not batches:
            self.position_ts = self._fetched_ts

    def hurry(self) -> None:
        """Does nothing: the owner's cursor notices each commit by itself."""

    def close(self) -> None:
        number, self._number = self._number, 0
        if number:
            with suppress(DatabaseClosed, ForkedProcess):
                self._link.call(CLOSE, number)

    __del__ = close
