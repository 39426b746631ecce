"""Subscriptions: one reader of the change feed serves all subscribers.

    feed --> ChangeHub (a thread) --+-- by table --> ChangeStream    receives each batch: in order, exactly once
                                    |
                                    +-- by table, then value of a key, then condition --> LiveQuery (query/live)
                                                                     learns that its result is out of date

No subscriber polls or has a thread. The hub wakes a subscriber (`_on_ready`), which then takes what is available
(`_take`) in a thread of its choice: a program's own loop, or a server's worker. So the hub never waits for a
subscriber, and a slow one finds the accumulated changes when it comes. core does not use asyncio; phantomdb/aio.py
provides asynchronous iterators.

The thread runs while there are subscribers.
"""

from __future__ import annotations

import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import DatabaseClosed, FeedLost, GroupUnavailable, PhantomError, SnapshotTooOld
from phantomdb.core.storage.feed import WAIT_MS, Wanted, Writes
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX, VERSION_KEY
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import OutOfQueryMemory, QueryError
from phantomdb.query.indexes.keys import Row, picker
from phantomdb.query.plans.evaluate import Evaluator, compile_expression
from phantomdb.query.tables.changes import (
    RowBatch,
    RowChange,
    RowDecoder,
    TransientChange,
    converted,
    selected,
    spilling_feed,
    watch_rows,
)
from phantomdb.query.tables.subscription import Subscription
from phantomdb.query.values.outputs import stored_rows

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.planning.dependencies import Dependency
    from phantomdb.query.tables.rows import TableStore

QUEUED_CHANGES = 1000  # queued for one ChangeStream; beyond this it reads from the feed itself
CLOCK_S = 1.0  # between the runs of a query whose result follows the clock
MOST_AT_ONCE = 500  # changes processed while the lock is held


class Watcher(Protocol):
    """A subscriber that needs to know when the rows it depends on have changed."""

    def _outdated(self, timestamp: int) -> None:
        """Reports that the commit of `timestamp`, or an earlier one, has changed those rows. Called in the hub's
        thread."""

    def _fail(self, error: PhantomError) -> None: ...


class QueryWatcher(Watcher, Protocol):
    def _due(self) -> None:
        """The catalog has changed, or time has passed. Called in the hub's thread."""


class ChangeHub:
    """The subscriptions of one database. All threads may call it."""

    def __init__(self, tables: TableStore) -> None:
        self.tables = tables
        # Guards the fields below. It is reentrant because garbage collection can run at any point and close a generator
        # that holds a subscription.
        self._mutex = threading.RLock()
        self._notified = threading.Condition(self._mutex)  # notified when _notified_ts advances
        self._notified_ts = 0  # subscribers know of all commits up to this timestamp
        self._streams: set[ChangeStream] = set()
        self._watchers: dict[QueryWatcher, Collection[Dependency]] = {}
        self._by_clock: set[QueryWatcher] = set()  # those whose results follow the clock
        self._due_at = 0.0  # when these run next
        self._watched_version: bytes | None = None  # the catalog's version that all watchers know
        self._watched: dict[int, WatchedTable] = {}
        self._wanted: frozenset[int] | None = frozenset()  # tables with subscribers; None: all
        self._position_ts = 0  # later subscribers get only newer batches
        self._fetched_ts = 0  # the feed has only the tables wanted before, up to here
        self._catalog_keys = KeySpace(tables.store.engine, CATALOG_PREFIX)
        self._version: bytes | None = None  # the catalog's version that streams with definitions know
        self._runner: threading.Thread | None = None  # the thread that reads for the current subscribers
        self._hurry: Callable[[], object] = lambda: None  # ends that thread's wait
        self._is_closed = False

    # ---------------------------------------------------------------- subscribers

    def watch(
        self, watcher: QueryWatcher, dependencies: Collection[Dependency], *, follows_clock: bool = False
    ) -> None:
        """Replaces the dependencies of `watcher`."""
        dependencies = dict.fromkeys(dependencies)
        with self._mutex:
            self._check_open((watcher,))
            self._remove(watcher)
            if not self._watchers:
                self._watched_version = self._catalog_keys.get(VERSION_KEY)
            for dependency in dependencies:
                self._watched.setdefault(dependency.table, WatchedTable()).add(dependency, watcher)
            self._watchers[watcher] = dependencies
            if follows_clock:
                self._by_clock.add(watcher)
            self._subscribers_changed()

    def forget(self, watcher: QueryWatcher) -> None:
        with self._mutex:
            self._remove(watcher)
            self._subscribers_changed()

    def _remove(self, watcher: QueryWatcher) -> None:
        self._by_clock.discard(watcher)
        for dependency in self._watchers.pop(watcher, ()):
            watched = self._watched[dependency.table]
            watched.remove(dependency, watcher)
            if not watched.by_dependency:
                del self._watched[dependency.table]

    def add_stream(self, stream: ChangeStream) -> int:
        """Adds a stream. It will receive the batches after the returned timestamp."""
        with self._mutex:
            self._check_open((stream,))
            if stream._has_definitions and not any(other._has_definitions for other in self._streams):
                self._version = self._catalog_keys.get(VERSION_KEY)
            self._streams.add(stream)
            self._subscribers_changed()
            return max(self._position_ts, self._fetched_ts)

    def remove_stream(self, stream: ChangeStream) -> None:
        with self._mutex:
            self._streams.discard(stream)
            self._subscribers_changed()

    def _check_open(self, added: Collection[object]) -> None:
        if added and self._is_closed:
            raise DatabaseClosed

    def _subscribers_changed(self) -> None:
        wanted: set[int] | None = set(self._watched)
        for stream in self._streams:
            wanted = None if wanted is None or stream._wanted is None else wanted | stream._wanted
        self._wanted = None if wanted is None else frozenset(wanted)
        if self._runner is None and not self._is_closed and (self._streams or self._watchers):
            reader = self._open_reader()
            self._position_ts = reader.position_ts
            self._runner = threading.Thread(target=self._loop, args=(reader,), name="phantomdb-live", daemon=True)
            self._runner.start()

    def _open_reader(self) -> FeedReader:
        return FeedReader(self.tables, self._wanted_until)

    def _wanted_until(self, timestamp: int) -> frozenset[int] | None:
        with self._mutex:
            self._fetched_ts = max(self._fetched_ts, timestamp)
            return self._wanted

    @property
    def watcher_count(self) -> int:
        return len(self._everybody())

    @property
    def notified_ts(self) -> int:
        """Subscribers know of all commits up to this timestamp."""
        return self._notified_ts

    def catch_up(self) -> None:
        """Waits until subscribers know of everything committed so far."""
        self.tables.store.check_process()
        until_ts = self.tables.store.now()
        with self._notified:
            if self._runner is not None and self._notified_ts < until_ts:
                self._hurry()
                self._notified.wait_for(lambda: self._notified_ts >= until_ts or self._runner is None)

    def close(self) -> None:
        """Ends all subscriptions with DatabaseClosed."""
        with self._mutex:
            self._is_closed = True
        self._fail(DatabaseClosed())

    # ---------------------------------------------------------------- the thread

    def _loop(self, reader: FeedReader) -> None:
        try:
            while self._has_subscribers():
                timestamp = None  # of a commit that was read
                try:
                    version = self._catalog_keys.get(VERSION_KEY)  # first, so that it is no newer than now_ts
                    now_ts, self._hurry = self.tables.store.now(), reader.hurry
                    timestamp, writes = reader.next() or (None, ())
                    if timestamp is not None:
                        self._publish(reader, timestamp, writes)
                    else:
                        self._tell_definitions(version, now_ts)
                    self._tell_watchers()
                    self._note_notified(now_ts if timestamp is None else timestamp)
                    if timestamp is None:
                        reader.wait()
                except (SnapshotTooOld, FeedLost, OutOfQueryMemory):  # behind the retention window, or a huge commit
                    reader.close()
                    reader = self._open_reader()
                    self._start_anew(reader.position_ts)
                except GroupUnavailable as error:
                    self._fail_sharded(error, reader.reached_ts if timestamp is None else timestamp - 1)
                    if timestamp is not None:  # its old rows could not be read, so nobody has got it
                        self._start_anew(timestamp)
        except DatabaseClosed:
            self._fail(DatabaseClosed())
        except PhantomError as error:  # every subscriber must learn of it
            self._fail(error)
        finally:
            with self._notified:
                if self._runner is threading.current_thread():  # else a new one has started already
                    self._runner = None
                self._notified.notify_all()
            reader.close()

    def _note_notified(self, timestamp: int) -> None:
        with self._notified:
            self._notified_ts = timestamp
            self._notified.notify_all()

    def _has_subscribers(self) -> bool:
        with self._mutex:
            if (self._streams or self._watchers) and not self._is_closed:
                return True
            self._runner = None  # the next subscriber starts another
            return False

    def _publish(self, reader: FeedReader, timestamp: int, writes: Writes) -> None:
        with self._mutex:  # subscribers that arrive later do not wait for this batch
            self._position_ts = timestamp
            wanted, streams = self._wanted, list(self._streams)
        changes = reader.decode(timestamp, writes, wanted)
        if not changes:
            return
        row_batch, rest = RowBatch(timestamp, changes), iter(changes)
        outdated: set[Watcher] = set()
        for _ in range(0, len(changes), MOST_AT_ONCE):  # releases the lock between portions
            with self._mutex:
                for change in islice(rest, MOST_AT_ONCE):
                    if (watched := self._watched.get(change.table.id)) is not None:
                        watched.collect(change, outdated)
        for stream in streams:
            stream._put(row_batch)
        for watcher in outdated:
            watcher._outdated(timestamp)

    def _tell_definitions(self, version: bytes | None, now_ts: int) -> None:
        """Tells the streams that ask for it that the catalog has changed, after all earlier changes of rows."""
        with self._mutex:
            streams = [stream for stream in self._streams if stream._has_definitions]
            if not streams or self._version == version:
                return
            self._version = version
        for stream in streams:
            stream._put(RowBatch(now_ts, ()))

    def _tell_watchers(self) -> None:
        """Makes queries run again after what changes no row: a definition, a grant or a policy, or the passing of
        time."""
        with self._mutex:
            due: Collection[QueryWatcher] = ()
            if self._watchers and self._watched_version != (version := self._catalog_keys.get(VERSION_KEY)):
                self._watched_version, due = version, list(self._watchers)
            elif self._by_clock and (now := time.monotonic()) >= self._due_at:
                self._due_at, due = now + CLOCK_S, list(self._by_clock)
        for watcher in due:
            watcher._due()

    def _start_anew(self, position_ts: int) -> None:
        with self._mutex:
            self._position_ts = position_ts
        for watcher in self._everybody():
            watcher._outdated(position_ts)

    def _fail(self, error: PhantomError) -> None:
        for watcher in self._everybody():
            watcher._fail(error)

    def _fail_sharded(self, error: GroupUnavailable, since: int) -> None:
        """Ends the subscriptions that need the unavailable groups. Those to tables of the root group go on."""
        routing = self.tables.store.engine.routing
        assert routing is not None
        with self._mutex:
            streams = [stream for stream in self._streams if routing.rules.any_sharded(stream._wanted, since)]
            watchers = [
                watcher
                for watcher, dependencies in self._watchers.items()
                if routing.rules.any_sharded({dependency.table for dependency in dependencies}, since)
            ]
            self._streams.difference_update(streams)
            for watcher in watchers:
                self._remove(watcher)
            self._subscribers_changed()
        for subscriber in (*streams, *watchers):
            subscriber._fail(error)

    def _everybody(self) -> set[Watcher]:
        with self._mutex:
            return {*self._streams, *self._watchers}


class FeedReader:
    """The feed of all rows, with each row's previous state."""

    def __init__(self, tables: TableStore, wanted: Wanted, prefix: int = ROWS_PREFIX) -> None:
        self._cursor = spilling_feed(tables.store, prefix, None, wanted)
        self.position_ts, self.hurry = self._cursor.position_ts, self._cursor.hurry
        self._decoder = RowDecoder(tables, self._cursor, (), True, self.position_ts)

    @property
    def reached_ts(self) -> int:
        return self._cursor.position_ts

    def next(self) -> tuple[int, Writes] | None:
        """Returns the next batch, or None if there is none yet."""
        return self._cursor.next_batch()

    def wait(self) -> None:
        """Waits until something is committed, or for a while."""
        self._cursor.wait(WAIT_MS)

    def decode(self, timestamp: int, writes: Writes, wanted: frozenset[int] | None) -> Sequence[RowChange]:
        self._decoder.wanted = wanted
        return self._decoder.decode(timestamp, writes)

    def close(self) -> None:
        self._decoder.close()
        self._cursor.close()


class WatchedTable:
    """The watchers of the rows of one table: the more values of a row a dependency fixes, the fewer watchers are
    notified."""

    def __init__(self) -> None:
        self.by_dependency: dict[Dependency, set[Watcher]] = defaultdict(set)
        # column ids -> their values in a row -> dependencies; rebuilt when the table's definition changes
        self._by_values: dict[tuple[int, ...], dict[tuple[object, ...], list[Dependency]]] = {}
        self._tests: dict[Dependency, Evaluator] = {}
        self._pickers: list[tuple[Callable[[Row], tuple[object, ...]], dict[tuple[object, ...], list[Dependency]]]] = []
        self._table: Table | None = None

    def all(self) -> set[Watcher]:
        return {watcher for watchers in self.by_dependency.values() for watcher in watchers}

    def add(self, dependency: Dependency, watcher: Watcher) -> None:
        if dependency not in self.by_dependency:
            self._by_values.setdefault(dependency.columns, {}).setdefault(dependency.values, []).append(dependency)
            self._table = None
        self.by_dependency[dependency].add(watcher)

    def remove(self, dependency: Dependency, watcher: Watcher) -> None:
        watchers = self.by_dependency[dependency]
        watchers.discard(watcher)
        if watchers:
            return
        del self.by_dependency[dependency]
        self._tests.pop(dependency, None)
        by_values = self._by_values[dependency.columns]
        by_values[dependency.values].remove(dependency)
        if not by_values[dependency.values]:
            del by_values[dependency.values]
        if not by_values:
            del self._by_values[dependency.columns]
            self._table = None

    def collect(self, change: RowChange, watchers: set[Watcher]) -> None:
        """Adds the watchers that depend on the row's old or new state."""
        if change.key is None:
            watchers |= self.all()
            return
        if change.table is not self._table:
            self._define(change.table)
        for pick, by_values in self._pickers:
            for row in (change.old, change.new):
                if row is not None:
                    for dependency in by_values.get(pick(row), ()):
                        if _may_hold(self._test(dependency), row):
                            watchers |= self.by_dependency[dependency]

    def _define(self, table: Table) -> None:
        self._table = table
        self._tests.clear()
        positions = {column.id: position for position, column in enumerate(table.columns)}
        self._pickers = []
        for columns, by_values in self._by_values.items():
            if all(column in positions for column in columns):
                self._pickers.append((picker([positions[column] for column in columns]), by_values))
            else:  # dropped column: watchers see it on reading again
                everyone = [dependency for some in by_values.values() for dependency in some]
                self._pickers.append((lambda row: (), {(): everyone}))

    def _test(self, dependency: Dependency) -> Evaluator | None:
        if dependency.condition is None or self._table is None:
            return None
        test = self._tests.get(dependency)
        if test is None:
            positions = {column.id: position for position, column in enumerate(self._table.columns)}
            try:
                test = compile_expression(dependency.condition, positions, EvaluationContext())
            except KeyError:  # as above
                test = _always
            self._tests[dependency] = test
        return test


def _always(row: object) -> bool:
    return True


def _may_hold(test: Evaluator | None, row: Row) -> bool:
    try:
        return test is None or test(row) is True
    except QueryError:  # 1 / 0, for example: the query will raise it, too
        return True


class ChangeStream(Subscription[RowBatch]):
    """Commits that changed rows of the given tables, each exactly once and in order, beginning at a timestamp.

        token                queued_after_ts
          |   from the feed        |    from the hub: `_queue`
          +------------------------+-----------------------------> now

    A subscriber that resumes, or is too slow for its queue, reads what it missed from the feed itself, in portions. So
    memory is bounded, and the stream ends only when the feed no longer has the changes: FeedLost. `has_definitions`:
    the stream also receives batches without changes, which say that the definitions of tables may have changed."""

    def __init__(
        self,
        hub: ChangeHub,
        wanted: Collection[int] | None = None,
        since: int | None = None,
        timeout_s: float | None = None,
        *,
        has_definitions: bool = False,
    ) -> None:
        super().__init__(hub.catch_up, timeout_s)
        self._hub = hub
        self._has_definitions = has_definitions
        self._wanted = None if wanted is None else frozenset(wanted)
        self._mutex = threading.Lock()  # guards the queue
        self._queue: deque[RowBatch] = deque()
        self._queued_changes = 0
        self._queued_after_ts = 0
        self._read: deque[RowBatch] = deque()  # from the feed
        self._token = 0  # to resume from: the last batch taken, or the start
        self._portion_bytes: int | None = None  # of what is read from the feed at a time; None: QUEUED_CHANGES
        self._kept: Snapshot | None = None  # keeps what it has missed, until it first reads
        self._begins = False
        self._has_transients = False  # whether it delivers each TransientChange
        queued_after_ts = hub.add_stream(self)
        with self._mutex:
            self._queued_after_ts = max(self._queued_after_ts, queued_after_ts)
        newest_ts = hub.tables.store.now()
        self._token = newest_ts if since is None else since
        try:
            if self._token > newest_ts:  # from a commit lost in a crash, or from another database
                raise FeedLost
            if self._token < self._queued_after_ts:
                self._kept = _retained(hub.tables.store, self._token)
        except BaseException:
            self.close()
            raise

    def _begin(self) -> None:
        """Delivers an empty batch at once: a reader that starts after it misses no change."""
        self._begins = True
        self._wake()

    def _as_stored(self) -> None:
        """Delivers stored values in place of Python's. Call it before the first batch is taken."""
        self._form = stored_rows

    def _want(self, tables: Collection[int]) -> None:
        """Adds tables to the stream. The batches from the token on have their changes, too."""
        if self._wanted is None or self._wanted.issuperset(tables):
            return
        self._wanted = self._wanted.union(tables)
        queued_after_ts = self._hub.add_stream(self)
        with self._mutex:  # earlier batches may lack them, and are read again from the feed
            self._queued_after_ts = max(self._queued_after_ts, queued_after_ts)
            while self._queue and self._queue[0].timestamp <= queued_after_ts:
                self._queued_changes -= len(self._queue.popleft().changes)
        self._read.clear()
        if self.is_closed:  # meanwhile, by another thread
            self._hub.remove_stream(self)
        self._wake()

    def _put(self, batch: RowBatch) -> None:
        """Called by the hub with each batch."""
        changes, wanted = batch.changes, self._wanted
        if wanted is not None and changes:
            changes = selected(changes, lambda change: change.table.id in wanted)
            if not changes:
                return
            if len(changes) < len(batch.changes):
                batch = RowBatch(batch.timestamp, changes)
        with self._mutex:
            if self._queue and self._queued_changes + len(changes) > QUEUED_CHANGES:
                self._drop(batch.timestamp)
            elif batch.timestamp > self._queued_after_ts:
                self._queue.append(batch)
                self._queued_changes += len(changes)
        self._wake()

    def _outdated(self, timestamp: int) -> None:
        """The hub did not see everything committed up to `timestamp`, so the stream must read it from the feed."""
        with self._mutex:
            self._drop(timestamp)
        self._wake()

    def _drop(self, until_ts: int) -> None:
        self._queue.clear()
        self._queued_changes = 0
        self._queued_after_ts = until_ts

    def _take(self) -> RowBatch | None:
        try:
            batch = self._take_stored()
            return None if batch is None else converted(batch, self._form)
        except OutOfQueryMemory:  # a batch may be taken, so the stream cannot go on
            self.close()
            raise

    def _take_stored(self) -> RowBatch | None:
        """Returns the next batch with its values as they are stored, or None. Raises FeedLost if the subscriber was too
        slow for the retention window."""
        self._check()
        if self._begins:
            self._begins = False
            self._wake()  # there may be more
            return RowBatch(self._token, ())
        while not self.is_closed:
            if self._read:
                batch = self._read.popleft()
            else:
                with self._mutex:
                    is_behind = self._token < self._queued_after_ts
                    if not is_behind and not self._queue:
                        return None
                    if not is_behind:
                        batch = self._queue.popleft()
                        self._queued_changes -= len(batch.changes)
                if is_behind:
                    self._read_missed()
                    continue
            if batch.timestamp > self._token:  # otherwise it was already read from the feed
                self._token = batch.timestamp
                if self._read or self._queue or self._token < self._queued_after_ts:
                    self._wake()
                if self._has_transients or TransientChange not in map(type, batch.changes):
                    return batch
                if lasting := selected(batch.changes, lambda change: type(change) is not TransientChange):
                    return RowBatch(batch.timestamp, lasting)
        return None

    def _shown(self, batch: RowBatch) -> Sequence[RowChange]:
        """What the subscriber may see of a batch."""
        return batch.changes

    def _read_missed(self) -> None:
        """Reads a portion of the commits between the token and the queue."""
        until_ts, count = self._queued_after_ts, 0
        bytes_max = self._portion_bytes
        feed = watch_rows(self._hub.tables, self._wanted, self._token, with_old=True, timeout_s=0, bytes_max=bytes_max)
        self._kept = None  # which closes it
        try:
            for batch in feed:
                self._read.append(batch)
                count += len(batch.changes)
                if batch.timestamp >= until_ts or (bytes_max is None and count >= QUEUED_CHANGES):
                    return
            if not self._read:
                self._token = until_ts  # nothing was missed
        except FeedLost:
            self.close()
            raise
        finally:
            feed.close()  # type: ignore[attr-defined]

    def close(self) -> None:
        if not self._hub.tables.store.engine.in_child:
            super().close()
            self._hub.remove_stream(self)
            self._kept = None


def _retained(store: Store, timestamp: int) -> Snapshot:
    """Raises FeedLost if a stream cannot resume from there. It reads no commit, since a large one takes long."""
    try:
        return KeySpace(store.engine, ROWS_PREFIX).snapshot_at(timestamp)
    except SnapshotTooOld:
        raise FeedLost from None
