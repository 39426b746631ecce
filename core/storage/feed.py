"""watch(): the change feed for programs."""
from __future__ import annotations

import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.feed import FeedCursor

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore

MOST_BATCH_BYTES = 2 << 30           # of one commit, in memory: five million small rows
WAIT_MS = 200                        # longest wait without the GIL, so that Ctrl-C takes effect


class Change(NamedTuple):
    """One write of a batch. `value` None: deleted. `stop` not None: all keys in [key, stop) were deleted."""

    key: bytes
    value: bytes | None
    stop: bytes | None


class Batch(NamedTuple):
    """The writes of one transaction, in order. `timestamp` is the token to resume from."""

    timestamp: int
    changes: tuple[Change, ...]


def watch(store: LocalStore, prefix: int, from_ts: int | None, timeout_s: float | None) -> Iterator[Batch]:
    """Batches after `from_ts` (None: after now) in commit order; see Database.watch. The feed is complete from this
    call on, not only from the first next()."""
    return batches_of(open_feed(store, prefix, from_ts), timeout_s)


def open_feed(store: LocalStore, prefix: int, from_ts: int | None, most_batch_bytes: int | None = None) -> FeedCursor:
    """A cursor before the first batch after `from_ts`, with the same meaning as in watch()."""
    store.check_usable()
    while True:
        complete_from_ts = store.log_complete_from_ts
        cursor = FeedCursor(store.engine, prefix, from_ts, complete_from_ts, most_batch_bytes or MOST_BATCH_BYTES)
        if store.log_complete_from_ts == complete_from_ts:       # else needed segments may be gone
            return cursor
        cursor.close()


def batches_of(cursor: FeedCursor, timeout_s: float | None) -> Iterator[Batch]:
    """Yields the cursor's batches and waits for more; closes the cursor at the end."""
    try:
        last = time.monotonic()
        while True:
            batch = cursor.next_batch()
            if batch is not None:
                timestamp, changes = batch
                yield Batch(timestamp, tuple(Change(*change) for change in changes))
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
