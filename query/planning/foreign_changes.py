"""Changes of a table that this node's statements cannot count, although its estimates must follow: those of other
nodes, and the commit of a transaction that was still open when the table was sampled.

Every few seconds a thread asks which of the tables with statistics have changed at all, and counts a share of their
rows as changed. So a small table is sampled again at once, and a large one that keeps changing about once a minute.
"""

from __future__ import annotations

import threading
import time
import weakref
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_range

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

PAUSE_S = 5.0
CHANGED_SHARE = 0.01  # of a table's rows, each time that it has changed
THREAD_NAME = "phantomdb-statistics"


class Counter(Protocol):
    def note(self, table: int, count: int) -> None: ...


class ForeignChanges:
    """Counts such changes. Any thread may use it. Each change counts as at least `least_rows` rows."""

    def __init__(self, store: Store, counter: Counter, least_rows: int) -> None:
        self._store, self._counter, self._least_rows = store, weakref.proxy(counter), least_rows
        self._tables: dict[int, tuple[int, float, float]] = {}  # (known up to, rows, changes until stale)
        threading.Thread(target=_look_now_and_then, args=(weakref.ref(self),), name=THREAD_NAME, daemon=True).start()

    def follow(self, table: int, row_count: float, stale_after: float) -> None:
        """Follows a table that has new statistics, which are stale after `stale_after` changes."""
        self._tables[table] = self._store.now(), row_count, stale_after

    def look(self) -> bool:
        """Counts changes for each table that has changed since the last look. Returns False if the database is
        closed."""
        now, rows = self._store.now(), KeySpace(self._store.engine, ROWS_PREFIX)
        for table, entry in list(self._tables.items()):
            since, row_count, left = entry
            try:
                count = (
                    self._least_rows + round(row_count * CHANGED_SHARE)
                    if (since < now and rows.changed_since(since, *id_range(table)))
                    else 0
                )
            except PhantomError:  # a group does not answer
                continue
            if self._tables.get(table) is entry:
                self._tables[table] = now, row_count, left - count
                if count:
                    self._counter.note(table, count)
                if count > left:
                    del self._tables[table]
        return self._store.engine.is_usable


def _look_now_and_then(reference: weakref.ref[ForeignChanges]) -> None:
    while True:
        time.sleep(PAUSE_S)
        try:
            if (changes := reference()) is None or not changes.look():
                return
        except (ReferenceError, PhantomError):
            return
        del changes
