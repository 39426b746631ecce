"""The change feed of a worker. Only the owner can read the log, so it has the cursor, and sends the batches.

A large batch goes in portions, and both sides keep it in a collection that can spill.
"""

from __future__ import annotations

import itertools
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING, cast
from weakref import WeakValueDictionary

from phantomdb.attached.messages import Handlers
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import DatabaseClosed, ForkedProcess, GroupUnavailable, NotLeader, PhantomError
from phantomdb.core.storage.feed import WAIT_MS, Feed, NewBatch, Wanted, open_feed
from phantomdb.core.storage.sharding.feed import ShardedFeed
from phantomdb.query._ext.rows.spilling import Spool
from phantomdb.query.memory.commits import spilling_batches
from phantomdb.query.memory.portions import portion

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink
    from phantomdb.core.storage.store import Store

Write = tuple[bytes, bytes | None, bytes | None]
Batch = tuple[int, list[Write]]
CHANGES_MAX, BYTES_MAX = 4096, 1 << 20  # after which an answer gets no further batch, and a batch is cut

# The request has the worker's number for the feed, and the arguments of open_feed(). It returns the position.
OPEN = Method("feeds.open", tuple[int, int, int | None, int], int)
# The request has the milliseconds to wait. The answer has batches, the position after them, and how many writes the
# last one lacks. REST gives the next of those.
FETCH = Method("feeds.fetch", tuple[int, int], tuple[list[Batch], int, int])
REST = Method("feeds.rest", int, list[Write])
CLOSE = Method("feeds.close", int, type(None))
HURRY = Method("feeds.hurry", int, type(None))
# From the owner, whose cursor asks only the groups of these tables. The request is the feed and a timestamp.
WANTED: Method[tuple[int, int], list[int] | None]
WANTED = Method("feeds.wanted", tuple[int, int], list[int] | None)  # type: ignore[arg-type]
Ask = Callable[[Method[tuple[int, int], list[int] | None], tuple[int, int]], list[int] | None]


class _Served:
    """A cursor, and a snapshot where its reader stands, which keeps the rows as they were before each batch.

    A cursor that begins before the log stands at the present while it returns the older batches. So its position is
    the reader's only when it has no batch left. `forget_wanted` drops what the worker has said it wants."""

    def __init__(self, store: Store, cursor: Feed, forget_wanted: Callable[[], None]) -> None:
        self.mutex, self.cursor, self._forget_wanted = threading.Lock(), cursor, forget_wanted
        self._keys = KeySpace(store.engine, 0)
        self._behind: Snapshot | None = None
        self._error: PhantomError | None = None  # for the next fetch, since batches came before it
        self._rest: Iterator[Write] = iter(())  # of the last batch
        self._left = 0  # their number

    def fetch(self, wait_ms: int) -> tuple[list[Batch], int, int]:
        if self._left:  # the worker was interrupted, and must not go on behind a batch that it lacks
            raise DatabaseClosed("the feed is closed")
        if (earlier := self._error) is not None:
            if isinstance(earlier, GroupUnavailable | NotLeader):  # the cursor can go on later
                self._error = None
            raise earlier
        self._forget_wanted()
        self._stand_at(self.cursor.position_ts)
        if wait_ms:
            self.cursor.wait(min(wait_ms, WAIT_MS))
        batches: list[Batch] = []
        count = size = 0
        try:
            while count < CHANGES_MAX and size < BYTES_MAX and not self._left:
                if (batch := self._next_at_hand() if batches else self.cursor.next_batch()) is None:
                    return batches, self.cursor.position_ts, 0
                batches.append((batch[0], writes := self._first_writes(batch[1])))
                count += len(writes)
                size += sum(len(value) for _, value, _ in writes if value)
        except PhantomError as error:
            if not batches:
                raise
            self._error, self._left = error, 0
        return batches, batches[-1][0], self._left

    def _first_writes(self, writes: Sequence[Write] | Spool[Write]) -> list[Write]:
        """All writes of a small batch, or the first portion of a large one."""
        writes = writes.contents() if isinstance(writes, Spool) else writes
        if type(writes) is list and len(writes) <= CHANGES_MAX:
            return writes
        self._rest, self._left = iter(writes), len(writes)
        return self.next_writes()

    def next_writes(self) -> list[Write]:
        """The next portion of the last batch."""
        writes = portion(lambda count: list(itertools.islice(self._rest, count)), CHANGES_MAX, BYTES_MAX)[0]
        self._left -= len(writes)
        if not self._left:
            self._rest = iter(())
        return writes

    def _next_at_hand(self) -> Batch | None:
        """Beside a steady writer each further round would bring more, and the answer would wait until it is full."""
        cursor = self.cursor
        return cursor.next_batch(begins_round=False) if isinstance(cursor, ShardedFeed) else cursor.next_batch()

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

    def __init__(self, store: Store, handlers: Handlers, ask: Ask) -> None:
        self._store, self._ask = store, ask
        self._feeds: dict[int, _Served] = {}
        handlers.serve(OPEN, self._open)
        handlers.serve(FETCH, self._fetch)
        handlers.serve(REST, self._rest)
        handlers.serve(CLOSE, self._close)
        handlers.serve(HURRY, self._hurry)

    def _open(self, request: tuple[int, int, int | None, int]) -> int:
        number, prefix, from_ts, most_batch_bytes = request
        # The cursor asks whenever a commit goes from one table or index to another, which may be at each write.
        wanted = lru_cache(1)(lambda until: self._ask(WANTED, (number, until)))
        new_batch = spilling_batches(self._store)
        cursor = open_feed(self._store, prefix, from_ts, most_batch_bytes, wanted=wanted, new_batch=new_batch)
        self._feeds[number] = _Served(self._store, cursor, wanted.cache_clear)
        return cursor.position_ts if from_ts is None else min(from_ts, cursor.position_ts)

    def _hurry(self, number: int) -> None:
        if (feed := self._feeds.get(number)) is not None:
            feed.cursor.hurry()

    def _served(self, number: int) -> _Served:
        if (feed := self._feeds.get(number)) is None:
            raise DatabaseClosed("the feed is closed")
        return feed

    def _fetch(self, request: tuple[int, int]) -> tuple[list[Batch], int, int]:
        with (feed := self._served(request[0])).mutex:
            return feed.fetch(request[1])

    def _rest(self, number: int) -> list[Write]:
        with (feed := self._served(number)).mutex:
            return feed.next_writes()

    def _close(self, number: int) -> None:
        if (feed := self._feeds.pop(number, None)) is not None:
            feed.close()

    def close(self) -> None:
        for number in list(self._feeds):
            self._close(number)


class RemoteFeeds:
    """The worker's side."""

    def __init__(self, link: OwnerLink) -> None:
        self._link, self._numbers = link, itertools.count(1)
        self._feeds: WeakValueDictionary[int, RemoteFeed] = WeakValueDictionary()
        link.handlers.serve(WANTED, self._wanted)

    def open(
        self, prefix: int, from_ts: int | None, most_batch_bytes: int, wanted: Wanted, new_batch: NewBatch
    ) -> RemoteFeed:
        number = next(self._numbers)
        feed = self._feeds[number] = RemoteFeed(self._link, number, wanted, new_batch)
        feed.position_ts = feed.fetched_ts = self._link.call(OPEN, (number, prefix, from_ts, most_batch_bytes))
        return feed

    def _wanted(self, request: tuple[int, int]) -> list[int] | None:
        return self._feeds[request[0]].wanted_until(request[1])


class RemoteFeed:
    """Implements Feed, and what OldRows needs of a ShardedFeed."""

    def __init__(self, link: OwnerLink, number: int, wanted: Wanted, new_batch: NewBatch) -> None:
        self._link, self._number, self._wanted, self._new_batch = link, number, wanted, new_batch
        self._batches: deque[Batch] = deque()
        self._left = 0  # the number of writes that the last of them lacks
        self.position_ts = self.fetched_ts = 0  # the second is the position after these batches
        self.fetch_count = 0
        self._told: set[frozenset[int] | None] = set()  # what was wanted during the last fetch

    def wanted_until(self, timestamp: int) -> list[int] | None:
        tables = self._wanted(timestamp)
        self._told.add(None if tables is None else frozenset(tables))
        return None if tables is None else list(tables)

    def next_batch(self) -> Batch | None:
        if not self._batches:
            engine = self._link.engine
            engine.check()
            self.position_ts = self.fetched_ts
            if max(engine.visible_timestamp, engine.now() if engine.has_rules else 0) > self.position_ts:
                self._fetch(0)
        if not self._batches:
            return None
        if self._left and len(self._batches) == 1:
            self._complete()
        self.position_ts = self._batches[0][0]
        self.fetch_count += len(self._told) > 1  # then commits may be missing between any two batches
        return self._batches.popleft()

    def _complete(self) -> None:
        """Fetches the rest of the last batch. An error closes the feed, since a portion may be lost."""
        (timestamp, writes), whole = self._batches[0], cast("list[Write]", self._new_batch())
        count = len(writes) + self._left
        try:
            while True:
                for write in writes:
                    whole.append(write)
                if len(whole) == count:
                    break
                writes = self._link.call(REST, self._number)
        except BaseException:
            self.close()
            raise
        self._batches[0], self._left = (timestamp, whole), 0

    def wait(self, timeout_ms: int) -> None:
        if not self._batches:
            self._fetch(timeout_ms)

    def _fetch(self, wait_ms: int) -> None:
        self.fetch_count += 1
        self._told.clear()
        batches, self.fetched_ts, self._left = self._link.call(FETCH, (self._number, wait_ms))
        self._batches += batches
        if not batches:
            self.position_ts = self.fetched_ts

    def upcoming(self) -> Iterator[Write]:
        return (write for _, writes in self._batches for write in writes)

    def hurry(self) -> None:
        if self._link.engine.has_rules:  # else the owner's cursor notices each commit by itself
            self._link.call(HURRY, self._number)

    def close(self) -> None:
        number, self._number = self._number, 0
        if number:
            with suppress(DatabaseClosed, ForkedProcess):
                self._link.call(CLOSE, number)

    __del__ = close
