"""The rows before each commit of a feed, for a reader whose rows may lie on other nodes.

A trip for each changed row would leave a subscriber far behind the writers, who work side by side. So a miss fetches
the rows of all commits that the feed has at hand, as they are now, and those commits then keep them up to date.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain, islice
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Snapshot
    from phantomdb.core.storage.feed import Writes
    from phantomdb.core.storage.sharding.feed import ShardedFeed

ROWS_AHEAD = 1024


class OldRows:
    """Finds the rows as they were before the commits of a feed. `is_wanted` tells the keys whose old rows the reader
    will ask for. The reader must note() each commit of the feed."""

    def __init__(self, feed: ShardedFeed, is_wanted: Callable[[bytes], bool]) -> None:
        self._feed, self._is_wanted = feed, is_wanted
        self._rows: dict[bytes, bytes | None] = {}
        self._fetch_count = feed.fetch_count

    def get(self, before: Snapshot, changes: Writes, at: int) -> bytes | None:
        """The row of changes[at], at the snapshot before their commit."""
        key, feed = changes[at][0], self._feed
        if key not in self._rows or self._fetch_count != feed.fetch_count:  # a fetch may have left out commits
            rest = (changes[later] for later in range(at + 1, len(changes)))
            ahead = (other for other, _, stop in chain(rest, feed.upcoming()) if stop is None)
            keys = [key, *islice(filter(self._is_wanted, ahead), ROWS_AHEAD)]
            self._rows, self._fetch_count = dict(zip(keys, before.multi_get(keys), strict=True)), feed.fetch_count
        return self._rows[key]

    def note(self, changes: Writes) -> None:
        rows = self._rows
        for key, value, stop in changes if rows else ():
            if stop is not None:
                rows.clear()
            elif key in rows:
                rows[key] = value
