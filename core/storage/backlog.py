"""The backlog of consumers, in a database that is written anew from a backup.

A consumer reads versions, and a snapshot has none. So such a database is made by redo: it gets the rows as of the
oldest consumer's position, and then each later commit under its own timestamp. Positions need no translation, and a
receiver knows a change that it had before the restore.

    the oldest position                                  the backup
            | the rows as of here | commit | commit | ... |
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import FeedLost, SnapshotTooOld
from phantomdb.core.storage.commits import KEYSPACES, Commits, snapshot_of
from phantomdb.core.storage.consumers import stored_positions
from phantomdb.core.storage.feed import MOST_BATCH_BYTES, NewBatch
from phantomdb.core.storage.limits import MAX_U64
from phantomdb.core.storage.timestamps import clock_ts
from phantomdb.core.storage.transactions import KeyTransaction

if TYPE_CHECKING:
    from phantomdb.core.storage.commits import Commit, Write
    from phantomdb.core.storage.store import Store

PAIR_BYTES = 50  # what a write counts besides its key and value
# The time to read a backlog grows with its square, and a consumer that was forgotten must not hold up all backups.
BACKLOG_BYTES = 1 << 30  # or consumer_lag_bytes, if that is more
log = logging.getLogger("phantomdb.backups")


class Backlog(NamedTuple):
    since: int
    commits: Iterable[Commit]  # all after `since`


@contextmanager
def backlog_of(store: Store, until: int, new_batch: NewBatch) -> Iterator[Backlog]:
    """What the consumers had not acknowledged at `until`, a snapshot that the caller holds. Inside the block the store
    can be read as of `since`. Consumers that are lost or too far behind are left out, with a warning."""
    since, left = until, max(store.options.consumer_lag_bytes, BACKLOG_BYTES)
    with ExitStack() as stack:
        # A trial reads all commits first, since the caller cannot take back what it has written.
        for position in sorted({one for one in stored_positions(store.engine, until) if 0 < one < until}, reverse=True):
            try:
                stack.enter_context(snapshot_of(store, position))
                left = _room_after(store, position, since, left, new_batch)
            except (FeedLost, SnapshotTooOld):
                log.warning(
                    "consumers up to the position %d are lost or too far behind, and cannot go on after a restore;"
                    " pg_consumers lists them",
                    position,
                )
                break
            since = position
        if since == until:
            yield Backlog(until, ())
        else:
            commits = stack.enter_context(closing(Commits(store, since, MOST_BATCH_BYTES, new_batch)))
            yield Backlog(since, commits.until(until))


def _room_after(store: Store, after: int, until: int, left: int, new_batch: NewBatch) -> int:
    """What these commits leave of so many bytes. Raises FeedLost if they take more, or cannot be read."""
    with closing(Commits(store, after, MOST_BATCH_BYTES, new_batch)) as commits:
        for commit in commits.until(until):
            if (left := left - commit_bytes(commit)) < 0:
                raise FeedLost
    return left


def commit_bytes(commit: Commit) -> int:
    return sum(PAIR_BYTES + len(key) + len(value or b"") for _, writes in commit[1] for key, value, _ in writes)


def add_writes(core: TransactionCore, prefix: int, writes: Iterable[Write]) -> None:
    keys = TransactionKeySpace(core, prefix)
    for key, value, stop in writes:
        if stop is not None:
            keys.delete_range(key, stop or None)  # empty: the keyspace's end
        elif value is None:
            keys.delete(key)
        else:
            keys.put(key, value)


def redo(store: Store, backlog: Backlog) -> None:
    """Completes a store of new_store() that has the rows as of `backlog.since`. Afterwards it can be read as of the
    positions of its consumers, and no earlier."""
    _begin_history(store, backlog.since, MAX_U64)
    for timestamp, parts in backlog.commits:
        store.control.stamp_next(timestamp)
        with KeyTransaction(store, None) as transaction:
            for prefix, writes in parts:
                add_writes(transaction.core, prefix, writes)
    floor_ts = store.control.gc_floor_ts()
    kept = [position for position in stored_positions(store.engine) if position >= floor_ts]
    _begin_history(store, clock_ts(), min(kept, default=MAX_U64))


def _begin_history(store: Store, timestamp: int, kept_ts: int) -> None:
    """Makes an empty commit, and refuses reads before it, or before `kept_ts`."""
    store.control.stamp_next(timestamp & ~1)
    store.control.publish_ingest(store.control.reserve_timestamp(), None, None)
    store.control.collectable(0, 0, 0, kept_ts)


def copy_with_backlog(source: Store, until: int, prefixes: Iterable[int], target: Store, new_batch: NewBatch) -> None:
    """Fills a store of new_store() with these keyspaces as of `until`, a snapshot that the caller holds."""
    with backlog_of(source, until, new_batch) as backlog:
        for prefix in sorted(prefixes):
            with KeySpace(source.engine, prefix).snapshot_at(backlog.since if prefix in KEYSPACES else until) as rows:
                target.ingest(prefix, rows.scan())
        redo(target, backlog)
