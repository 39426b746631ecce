"""The change feed: the commits of one keyspace, in their order."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Container, Generator, Iterator, Sequence
from contextlib import closing
from functools import partial
from itertools import starmap
from typing import TYPE_CHECKING, NamedTuple, Protocol, cast, runtime_checkable

from phantomdb.core._ext.storage.engine import FeedCursor

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

MOST_BATCH_BYTES = 2 << 30  # of one commit, in memory: five million small rows
ROWS_PREFIX = 0x74  # the only keyspace with a feed whose keys may lie in groups
ID_BYTES = 4  # of an area, at the beginning of its keys there
LARGE_VALUES = 1 << 31  # in an id: the area's large values, and the marks of its order of writes
WHOLE_BYTES = 64 << 10  # of a batch, below which it costs more to ask what is wanted than to read it
WAIT_MS = 200  # longest wait without the GIL, so that Ctrl-C takes effect

# Called with a timestamp, it names the areas whose changes the reader needs up to there; None: all.
Wanted = Callable[[int], Collection[int] | None]
Writes = Sequence[tuple[bytes, bytes | None, bytes | None]]  # of one commit, each as in Change
NewBatch = Callable[[], object]  # see FeedCursor


class Change(NamedTuple):
    """One write of a batch. `value` None: deleted. `stop` not None: all keys in [key, stop) were deleted."""

    key: bytes
    value: bytes | None
    stop: bytes | None


class Batch(NamedTuple):
    """The writes of one transaction, in order. `timestamp` is the token to resume from."""

    timestamp: int
    changes: Sequence[Change]


class Feed(Protocol):
    """FeedCursor, or on a node of a cluster the ShardedFeed. For one thread at a time."""

    @property
    def position_ts(self) -> int:
        """All batches up to here were returned."""

    def next_batch(self) -> tuple[int, list[tuple[bytes, bytes | None, bytes | None]]] | None:
        """Returns the next batch, or None if all batches up to any snapshot that was taken before the call have been
        returned."""

    def wait(self, timeout_ms: int) -> None:
        """Waits until there may be another batch, or the time is up."""

    def hurry(self) -> None:
        """Makes wait() return if this node has a snapshot beyond the position. Thread-safe."""

    def close(self) -> None: ...


@runtime_checkable
class RemoteLog(Protocol):
    """A store whose log only another process can read."""

    def remote_feed(
        self, prefix: int, from_ts: int | None, most_batch_bytes: int, wanted: Wanted, new_batch: NewBatch
    ) -> Feed: ...


def open_feed(
    store: Store,
    prefix: int,
    from_ts: int | None,
    most_batch_bytes: int | None = None,
    *,
    wanted: Wanted = lambda _until: None,
    prefixes: Container[bytes] | None = None,
    new_batch: NewBatch = list,
) -> Feed:
    """A cursor before the first batch after `from_ts` (None: after now). It may leave out the changes of the areas of
    keys that are not `wanted`, and of those whose id is not among `prefixes` when a batch is read. `new_batch` makes
    the collections for the commits that it reads from this process's own files."""
    store.check_usable()
    most_batch_bytes = most_batch_bytes or MOST_BATCH_BYTES
    if isinstance(store, RemoteLog):
        return store.remote_feed(prefix, from_ts, most_batch_bytes, wanted, new_batch)
    if prefix == ROWS_PREFIX and prefixes is None:
        prefixes = _WantedIds(store, wanted)
    open_own = partial(_own_cursor, store, prefix, from_ts, most_batch_bytes, prefixes, new_batch)
    if prefixes is None or prefix != ROWS_PREFIX or (store.replica is None and store.engine.routing is None):
        return open_own()
    from phantomdb.core.storage.sharding.feed import ShardedFeed

    return ShardedFeed(store, from_ts, most_batch_bytes, open_own, wanted, prefixes, new_batch)


class _WantedIds:
    """The ids under which the wanted areas keep their keys and what belongs to them, and the id 0 of signs."""

    def __init__(self, store: Store, wanted: Wanted) -> None:
        self._engine, self._wanted = store.engine, wanted

    def __contains__(self, prefix: object) -> bool:
        number = int.from_bytes(cast("bytes", prefix), "big") & ~LARGE_VALUES
        return not number or (areas := self._wanted(self._engine.visible_timestamp)) is None or number in areas


def _own_cursor(
    store: Store,
    prefix: int,
    from_ts: int | None,
    most_batch_bytes: int,
    prefixes: Container[bytes] | None,
    new_batch: NewBatch,
) -> FeedCursor:
    while True:
        complete_from_ts = store.log_complete_from_ts
        cursor = FeedCursor(store.engine, prefix, from_ts, complete_from_ts, most_batch_bytes, new_batch)
        if store.log_complete_from_ts == complete_from_ts:  # else needed segments may be gone
            if prefixes is not None:
                cursor.narrow(prefixes, ID_BYTES, WHOLE_BYTES if isinstance(prefixes, _WantedIds) else 0)
            return cursor
        cursor.close()


def batches_of(
    cursor: Feed,
    timeout_s: float | None,
    changes_of: Callable[[Writes], Sequence[Change]] = lambda writes: tuple(starmap(Change, writes)),
) -> Iterator[Batch]:
    """The commits_of() the cursor, as programs get them."""
    with closing(commits_of(cursor, timeout_s)) as commits:
        for timestamp, writes in commits:
            yield Batch(timestamp, changes_of(writes))


def commits_of(cursor: Feed, timeout_s: float | None) -> Generator[tuple[int, Writes]]:
    """Yields the cursor's batches and waits for more; closes the cursor at the end."""
    try:
        last = time.monotonic()
        while True:
            batch = cursor.next_batch()
            if batch is not None:
                yield batch
                last = time.monotonic()
                continue
            left_ms = WAIT_MS
            if timeout_s is not None:
                left_ms = min(left_ms, round((last + timeout_s - time.monotonic()) * 1000))
                if left_ms <= 0:
                    return
            cursor.wait(left_ms)
    finally:
        cursor.close()
