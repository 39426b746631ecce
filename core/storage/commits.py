"""The commits of a store in one order, each with its writes to the catalog, the rows and `db.kv`."""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, Final, cast

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import SnapshotTooOld
from phantomdb.core.storage.consumers import PREFIX as CATALOG_PREFIX
from phantomdb.core.storage.feed import ROWS_PREFIX, NewBatch, open_feed
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.sharding.changes import Changes

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

Write = tuple[bytes, bytes | None, bytes | None]  # as feed.Change
Commit = tuple[int, list[tuple[int, list[Write]]]]  # its timestamp, and its writes by keyspace

BATCH_BYTES_MAX = 256 << 20
# The others mean nothing outside their server or cluster.
KEYSPACES: Final = (CATALOG_PREFIX, KV_PREFIX, ROWS_PREFIX)


def snapshot_of(store: Store, timestamp: int = 0) -> Snapshot:
    """Opens a snapshot, which keeps the versions of all keyspaces. Timestamp 0 is the present."""
    return KeySpace(store.engine, ROWS_PREFIX).snapshot_at(timestamp)


class Commits:
    """Reads on from the timestamp `after`, and keeps what it has yet to read. Raises FeedLost or SnapshotTooOld if
    that is gone, or if a commit has more than `bytes_max`; after any error it can only be closed. For `new_batch` see
    open_feed()."""

    def __init__(self, store: Store, after: int, bytes_max: int | None = None, new_batch: NewBatch = list) -> None:
        self._store, self._position, bytes_max = store, after, bytes_max or BATCH_BYTES_MAX
        self._new_batch = new_batch
        self._root = {prefix: Changes(store) for prefix in KEYSPACES}
        self._ahead: dict[int, tuple[int, list[Write]]] = {}  # read, but later than was asked for
        with ExitStack() as stack:
            try:
                self._kept = stack.enter_context(snapshot_of(store, after))
            except SnapshotTooOld:  # the log may still have what follows
                self._kept = stack.enter_context(snapshot_of(store))
            # A node's log has a commit across groups in several entries; only the feed of rows puts them together.
            self._feeds = {
                prefix: stack.enter_context(closing(open_feed(store, prefix, after, bytes_max, new_batch=new_batch)))
                for prefix in (KEYSPACES if store.replica is None else (ROWS_PREFIX,))
            }
            stack.pop_all()

    def close(self) -> None:
        self._kept.close()
        for feed in self._feeds.values():
            feed.close()

    def until(self, timestamp: int) -> Iterator[Commit]:
        """The next commits, up to a snapshot that the caller holds."""
        if timestamp <= self._position:
            return
        sources = [
            (self._of_feed if prefix in self._feeds else self._of_root)(prefix, timestamp) for prefix in KEYSPACES
        ]
        for committed, parts in groupby(heapq.merge(*sources, key=itemgetter(0)), itemgetter(0)):
            yield committed, [(prefix, writes) for _, prefix, writes in parts]
        kept, self._kept, self._position = self._kept, snapshot_of(self._store, timestamp), timestamp
        kept.close()

    def _of_feed(self, prefix: int, until: int) -> Iterator[tuple[int, int, list[Write]]]:
        while batch := self._ahead.pop(prefix, None) or self._feeds[prefix].next_batch():
            if batch[0] > until:
                self._ahead[prefix] = batch
                return
            yield batch[0], prefix, batch[1]

    def _of_root(self, prefix: int, until: int) -> Iterator[tuple[int, int, list[Write]]]:
        engine = self._store.engine
        if engine.routing is not None and engine.has_rules:  # this waits for large transactions to arrive in the root
            engine.routing.rules.hash_slots_of(bytes((ROWS_PREFIX,)), bytes((ROWS_PREFIX + 1,)), until)
        for committed, writes in self._root[prefix].commits(prefix, self._position, until):
            batch = cast("list[Write]", self._new_batch())
            for write in writes:
                batch.append(write)
            yield committed, prefix, batch
