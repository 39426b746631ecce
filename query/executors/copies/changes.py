"""Which keys of the copied tables have changed between two timestamps.

    since ------------- (timestamp, key) of each change ------------- until ------ not known yet ------ now

`until` moves on in two ways. The change feed names the keys; it hands over the changes of all tables, so it is open
only while queries make use of it. Without it, the engine can still tell that a table has not changed. A table that
changes while the feed is closed stays behind until a query opens the feed at that point, if it still reaches so far.
A table is no longer followed after a commit that changes more of it than its copy would take over.
"""

from __future__ import annotations

import threading
from bisect import bisect_left, bisect_right
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX, id_prefix, id_range
from phantomdb.query.memory.commits import spilling_batch

if TYPE_CHECKING:
    from phantomdb.core.storage.feed import Feed
    from phantomdb.core.storage.store import Store

COMMIT_BYTES = 128 << 20  # of one commit from the feed, as a list; a larger one interrupts it
LARGE_COMMIT = 100  # writes; a smaller commit is not compared with the size of its tables
KEPT_CHANGES = 10_000  # that a copy has applied already, for readers of older snapshots
OLD_CHANGES = 500_000  # the most that the feed may gather from versions, where the log has none
OLD_FACTOR = 8  # ... and the most entries that it may pass for them, in rows of the table


class _TableChanges:
    def __init__(self, table: int, timestamp: int) -> None:
        self.table, self.range = table, id_range(table)
        self.since = self.until = timestamp  # all changes in (since, until] are listed
        self.timestamps: list[int] = []
        self.keys: list[bytes] = []
        self.is_fed = False  # the open feed has every change after `until`
        self.is_behind = False  # it has changed after `until`, and is not fed

    def restart(self, timestamp: int) -> None:
        self.since, self.timestamps, self.keys = timestamp, [], []


class ChangedKeys:
    """Follows the changes of the copied tables. Any thread may use it. Keys are whole keys, with the table's id.
    `most_changes(table)` gives the number of keys in one commit beyond which the table's changes are of no use, or
    None."""

    def __init__(self, store: Store, most_changes: Callable[[int], int | None]) -> None:
        self._most_changes = most_changes
        self._store, self._rows = store, KeySpace(store.engine, ROWS_PREFIX)
        self._lock = threading.Lock()
        self._tables: dict[bytes, _TableChanges] = {}  # by the prefix of their keys
        self._feed: Feed | None = None
        self._snapshot: Snapshot | None = None  # keeps the engine able to tell what changed after it
        self.unused = 0  # changes that the feed has handed over since a query came

    def resume(self, table: int, timestamp: int) -> None:
        """Follows a table whose copy stands at an earlier timestamp."""
        with self._lock:
            self._tables[id_prefix(table)] = _TableChanges(table, timestamp)

    def begin(self, table: int) -> Snapshot:
        """Follows a table from now on. Returns a snapshot of the present, which the caller closes."""
        with self._lock:
            if self._feed is not None:
                self._advance()  # it may close the feed
            if self._feed is None:
                self._open(None)
                self._advance()
            snapshot = self._rows.snapshot_at(0)
            changes = self._tables.get(id_prefix(table))
            if changes is None or not changes.is_fed:
                changes = self._tables[id_prefix(table)] = _TableChanges(table, snapshot.timestamp)
                changes.is_fed = self._feed is not None
            self.unused = 0
            return snapshot

    def forget(self, table: int) -> None:
        with self._lock:
            self._tables.pop(id_prefix(table), None)
            if not self._tables:
                self._release()

    def between(self, table: int, one: int, other: int, row_count: int = 0) -> set[bytes] | None:
        """The keys that changed between two timestamps, in either order; None: they are not known. `row_count`: of the
        table, which says how much a look into the past may cost."""
        older, newer = sorted((one, other))
        with self._lock:
            changes = self._tables.get(id_prefix(table))
            if changes is None:
                return None
            if changes.until < newer:
                self._advance()
            if self._tables.get(id_prefix(table)) is not changes:
                return None
            if changes.until < newer and self._reaches(changes.until, row_count):
                self._open(changes.until)
                self._advance()
            if changes.until < newer or (older < changes.since and self._has_changed(changes, older)):
                return None
            return set(changes.keys[bisect_right(changes.timestamps, older) : bisect_right(changes.timestamps, newer)])

    def pending(self, table: int, timestamp: int) -> tuple[int, int] | None:
        """(the timestamp up to which changes are known, how many of them came after `timestamp`). None: they will
        never be known."""
        with self._lock:
            changes = self._tables.get(id_prefix(table))
            if changes is None or timestamp < changes.since:
                return None
            if changes.is_behind:
                oldest_in_feed = min(self._store.feed_start())
                if changes.until < oldest_in_feed:
                    return None
            return changes.until, len(changes.keys) - bisect_right(changes.timestamps, timestamp)

    def trim(self, table: int, timestamp: int) -> None:
        """Drops most of the changes up to a timestamp."""
        with self._lock:
            changes = self._tables.get(id_prefix(table))
            if changes is not None and (count := bisect_right(changes.timestamps, timestamp) - KEPT_CHANGES) > 0:
                changes.since = changes.timestamps[count - 1]
                del changes.timestamps[:count], changes.keys[:count]

    def advance(self, most_unused: int) -> None:
        """Catches up with the present. Closes the feed if it has delivered more than `most_unused` changes since a
        query came."""
        with self._lock:
            if self._tables:
                self._advance(may_close=True)
            if self.unused > most_unused:
                self._close_feed()

    def close(self) -> None:
        with self._lock:
            self._tables.clear()
            self._release()

    # ---- under the lock

    def _advance(self, *, may_close: bool = False) -> None:
        """Moves `until` of all tables towards the present. `may_close`: no query waits for the changes, so the feed may
        be closed."""
        snapshot = self._rows.snapshot_at(0)
        now = snapshot.timestamp
        if self._feed is not None:
            try:
                now = self._read_feed(self._feed, now, may_close=may_close)
            except BaseException as error:
                self._close_feed()
                if not isinstance(error, PhantomError):
                    raise
        for changes in self._tables.values():
            if changes.is_fed or changes.until >= now:
                changes.until = max(changes.until, now)
            elif changes.is_behind or self._has_changed(changes, changes.until):
                changes.is_behind = True
            else:
                changes.until, changes.is_fed = now, self._feed is not None
        snapshot, self._snapshot = self._snapshot or snapshot, snapshot
        if snapshot is not self._snapshot:
            snapshot.close()

    def _has_changed(self, changes: _TableChanges, timestamp: int) -> bool:
        try:
            return self._rows.changed_since(timestamp, *changes.range)
        except PhantomError:  # a group of the cluster does not answer; other tables must not suffer from it
            self._store.check_usable()
            return True

    def _read_feed(self, feed: Feed, now: int, *, may_close: bool) -> int:
        """Records the commits up to `now` at least, and returns how far it came; or it closes the feed on the way."""
        tables, timestamp = self._tables, 0
        while timestamp < now and (batch := feed.next_batch()) is not None:
            timestamp, writes = batch
            self.unused += len(writes)
            for key, _, stop in writes:
                if stop is not None:
                    self._delete_range(key, stop, timestamp)
                elif (changes := tables.get(key[:ID_BYTES])) and changes.is_fed and timestamp > changes.until:
                    changes.keys.append(key)
                    changes.timestamps.append(timestamp)
            if len(writes) > LARGE_COMMIT and self._drop_overrun(timestamp, len(writes)) and (may_close or not tables):
                for changes in tables.values():
                    if changes.is_fed:
                        changes.until = max(changes.until, timestamp)
                self._close_feed()  # more such commits are likely to follow
                return now
        return max(now, timestamp)

    def _drop_overrun(self, timestamp: int, write_count: int) -> bool:
        """Stops following the tables of which the newest commit has changed too much. Returns whether there are any."""
        overrun = [
            prefix
            for prefix, changes in self._tables.items()
            if (most := self._most_changes(changes.table)) is not None
            and write_count > most
            and len(set(changes.keys[bisect_left(changes.timestamps, timestamp) :])) > most
        ]
        for prefix in overrun:
            del self._tables[prefix]
        return bool(overrun)

    def _delete_range(self, start: bytes, stop: bytes, timestamp: int) -> None:
        for changes in self._tables.values():
            if changes.is_fed and timestamp > changes.until and start < changes.range[1] and changes.range[0] < stop:
                changes.restart(timestamp)

    def _reaches(self, timestamp: int, row_count: int) -> bool:
        """Whether opening the feed at `timestamp` costs less than a new copy. Where the log no longer reaches, the feed
        passes all entries of the store, and holds the newer ones in memory."""
        if self._store.feed_start()[0] <= timestamp:
            return True
        if self._store.is_attached:  # it does not know the tree
            return False
        files = list(self._store.tree.tables())
        return (
            sum(file.entry_count for file in files) <= OLD_FACTOR * row_count
            and sum(file.entry_count for file in files if file.max_ts > timestamp) <= OLD_CHANGES
        )

    def _open(self, timestamp: int | None) -> None:
        from phantomdb.core.storage.feed import open_feed

        try:
            feed = open_feed(
                self._store,
                ROWS_PREFIX,
                timestamp,
                COMMIT_BYTES,
                wanted=lambda _until: [int.from_bytes(prefix, "big") for prefix in self._tables],
                prefixes=self._tables,
                new_batch=spilling_batch,
            )
        except PhantomError:
            return
        self._close_feed()
        self._feed = feed
        for changes in self._tables.values():
            if changes.until >= (feed.position_ts if timestamp is None else timestamp):
                changes.is_fed, changes.is_behind = True, False

    def _close_feed(self) -> None:
        if self._feed is not None:
            self._feed.close()
            self._feed = None
        for changes in self._tables.values():
            changes.is_fed = False
            count = bisect_right(changes.timestamps, changes.until)  # a feed that is opened again repeats the rest
            del changes.timestamps[count:], changes.keys[count:]

    def _release(self) -> None:
        self._close_feed()
        if self._snapshot is not None:
            self._snapshot.close()
            self._snapshot = None
