"""One store's share of the change feed. It answers for any span of time, and holds nothing between two requests."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.engine import FeedCursor
from phantomdb.core._ext.storage.sharding import logged_changes
from phantomdb.core.errors import CorruptionError, FeedLost, StorageError
from phantomdb.core.storage.sharding.messages import Write
from phantomdb.core.storage.sharding.moved_rows import without_moved_rows

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

Commit = tuple[int, list[Write]]

WRITE_BYTES = 300  # what a write counts besides its key and value, as in the engine
PAGE_BYTES = 8 << 20  # of one answer; a commit is never divided
BATCH_BYTES_MAX = 256 << 20  # of one commit in one group: it has to fit into a message
PLACES = 32  # in the log, at which readers are likely to go on
# The start of the range in a request for changes that skips moved rows.
UNMOVED_ROWS = b"t\0"
_NEVER = (1 << 64) - 1


class Page(NamedTuple):
    reached: int  # the commits are complete up to this timestamp
    commits: list[Commit]


def size_of(writes: list[Write]) -> int:
    return sum([WRITE_BYTES + len(key) + len(value or b"") for key, value, _ in writes])


class Changes:
    """Reads the commits of one store from its log, or else from its versions. Thread-safe. A group's
    instance is good for one term as leader, since the log may be cut afterwards."""

    def __init__(self, store: Store, batch_bytes_max: int = BATCH_BYTES_MAX) -> None:
        self._store, self._batch_bytes_max = store, batch_bytes_max
        self._places: dict[int, tuple[int, int]] = {}  # by the timestamp before them; replaced as a whole

    def between(self, prefix: int, after: int, until: int, last: int, *, skips_moved_rows: bool = False) -> Page:
        """Returns the commits in (after, until], or the first of them.

        The caller has made sure that no more will come, and that the entries up to `last` have them all. With
        `skips_moved_rows` the reader compares moved tables itself (moved_rows.py), and needs only their ranges. Raises
        FeedLost if the commits are gone, or one is too large."""
        if last <= after:
            return Page(until, [])
        if self._is_logged(after, until):
            places = self._places
            place = places.get(max([ts for ts in places if ts <= after], default=0), (0, 0))
            try:
                reached, commits, place = logged_changes(
                    self._store.engine,
                    prefix,
                    after,
                    until,
                    last,
                    place,
                    PAGE_BYTES,
                    self._batch_bytes_max,
                    skips_moved_rows,
                )
            except OverflowError:
                raise too_large() from None
            except (FeedLost, StorageError, CorruptionError):  # a file has gone meanwhile
                pass
            else:
                if self._is_logged(after, until):
                    self._places = dict([*places.items(), (reached, place)][-PLACES:])
                    return Page(reached, commits)
        return self._from_versions(prefix, after, until, skips_moved_rows)

    def _is_logged(self, after: int, until: int) -> bool:
        store = self._store
        return after >= (store.log_complete_from_ts if store.replica is None else store.replica.start) and not any(
            after < ts <= until for ts, _, _ in store.engine.ingests
        )

    def _from_versions(self, prefix: int, after: int, until: int, skips_moved_rows: bool) -> Page:
        commits: list[Commit] = []
        total = 0
        with closing(FeedCursor(self._store.engine, prefix, after, _NEVER)) as cursor:
            newest = min(until, cursor.position_ts)
            while (commit := cursor.next_batch()) is not None and commit[0] <= newest:
                if skips_moved_rows:
                    commit = commit[0], without_moved_rows(commit[1])
                if (size := size_of(commit[1])) > self._batch_bytes_max:
                    raise too_large()
                if commits and total + size > self._batch_bytes_max:  # each page costs a pass over the store
                    return Page(commits[-1][0], commits)
                commits.append(commit)
                total += size
                if commit[0] == cursor.window_ts:
                    return Page(commit[0], commits)
        return Page(until, commits)


def too_large() -> FeedLost:
    return FeedLost("a commit is too large for the change feed; read a snapshot and watch from its timestamp")
