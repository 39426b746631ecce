"""Background work on tables: one thread for each open database that has tables.

    at the opening             removes temporary tables left by a crash                          (temporary.py)
    at the start of a term     continues index builds that a crash or close has interrupted      (work/)
    after a worker's end       both, for what that worker has left
    every sweep_interval_s     removes expired rows                                              (sweep.py)

The work is done in small transactions beside those of the program. An error does not end the thread: the statistics
show it, and the work is tried again.

CREATE INDEX builds in its caller's thread, by way of build(), so that the statistics include all builds. If that fails
for lack of space or time, the thread continues the build.

In a cluster only the leader does this work, except what a worker has left. Its server calls resume() after each
election.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import DatabaseClosed, SnapshotTooOld
from phantomdb.core.support import clock
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import CATALOG_PREFIX, MAINTENANCE, after
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.work import BuildIndex
from phantomdb.query.indexes.formats import outdated
from phantomdb.query.indexes.stems import STEMS, mismatch_warnings, stems_warning
from phantomdb.query.tables.sweep import Swept, sweep_table
from phantomdb.query.tables.temporary import left_ids, remove_left
from phantomdb.query.tables.work import CONFLICTING_ROWS, build_index, run_step, unfinished_builds

if TYPE_CHECKING:
    from phantomdb.query.tables.rows import TableStore
    from phantomdb.query.tables.work.in_groups import GroupWork

OPTIONS_CHECK_S = 10.0  # a cluster may change sweep_interval_s while the thread waits
RETRY_S = 1.0  # after a failure


class _Stopped(Exception):
    """Raised to end the thread."""


class Maintenance:
    """Created before the first definition, so any unfinished work found at that point is from an earlier process. A
    node of a cluster looks for unfinished work in resume() instead."""

    def __init__(
        self,
        tables: TableStore,
        new_context: Callable[[int], context.StatementContext] = lambda _table: context.StatementContext(),
        group_work: Callable[[], GroupWork | None] = lambda: None,
    ) -> None:
        """`new_context`: gives what is needed to run the functions that the indexes of a table call."""
        self._tables, self._new_context, self._group_work = tables, new_context, group_work
        self._condition = threading.Condition()  # guards the fields below
        self._is_stopped = False
        self._waiting: list[BuildIndex] = []
        self._left: list[int] = []
        if tables.store.replica is None and not tables.store.is_attached:
            self._waiting, self._left = unfinished_builds(tables.catalogs.as_of(0)), left_ids(tables)
        self._running: dict[BuildIndex, int] = {}  # rows added so far, by build
        self._errors: dict[str, str] = {}  # by the work that failed and is not yet done
        self._outdated: dict[tuple[int, int], str] = {}  # why a key could not be built again, by table and key
        self._swept = Swept()
        self._is_sweep_due = bool(tables.store.options.sweep_interval_s)
        self._thread = threading.Thread(target=self._loop, name="phantomdb-maintenance", daemon=True)
        self._thread.start()

    def resume(self, first_ts: int) -> None:
        """Takes over the work that was unfinished at `first_ts`, when this node's term began. Later work has its own
        sessions. The timestamp must be visible."""
        try:
            waiting = unfinished_builds(self._tables.catalogs.as_of(first_ts))
        except SnapshotTooOld:  # two may build one index
            waiting = unfinished_builds(self._tables.catalogs.as_of(0))
        with self._condition:
            self._waiting += [item for item in waiting if item not in self._waiting]
            self._is_sweep_due = bool(self._tables.store.options.sweep_interval_s)
            self._condition.notify_all()

    def resume_builds(self) -> None:
        """Takes over the unfinished builds, since a node that may have run some is lost. Two may build one index."""
        waiting = unfinished_builds(self._tables.catalogs.as_of(0))
        with self._condition:
            self._waiting += [item for item in waiting if item not in self._waiting and item not in self._running]
            self._condition.notify_all()

    def remove_temporary(self, worker: int) -> None:
        """Has the thread remove the temporary objects of a worker that can commit no more."""
        if left := left_ids(self._tables, worker=worker):
            with self._condition:
                self._left = self._left + left  # a new list: the thread empties the one that it has worked on
                self._condition.notify_all()

    def note_outdated(self, table: int, number: int, message: str) -> None:
        """Makes the statistics show the message as long as this key of the table is outdated."""
        with self._condition:
            self._outdated[table, number] = message

    def stop(self, *, waits: bool = True) -> None:
        """Ends the thread after its current transaction."""
        with self._condition:
            self._is_stopped = True
            self._condition.notify_all()
        if waits and self._thread is not threading.current_thread():
            self._thread.join()

    def build(self, item: BuildIndex) -> None:
        """Completes an index whose definition is committed. Errors as of build_index(); after all of them but
        CONFLICTING_ROWS, the thread tries again."""
        try:
            self._build(item)
        except (*CONFLICTING_ROWS, DatabaseClosed):
            raise
        except BaseException:
            with self._condition:
                self._waiting.append(item)
                self._condition.notify_all()
            raise

    def sweep(self, check: Callable[[], None] = lambda: None) -> Swept:
        """Removes all rows that have expired by now."""
        keys = KeySpace(self._tables.store.engine, CATALOG_PREFIX)
        total = Swept()
        for key, _ in keys.scan(MAINTENANCE, after(MAINTENANCE)):
            table = int.from_bytes(key[1:], "big")
            with self._context(table):
                swept = sweep_table(self._tables, table, check)
            total = total.plus(swept)
            with self._condition:  # every sweep counts kept rows again
                self._swept = Swept(self._swept.removed + swept.removed, total.kept)
        return total

    def statistics(self) -> dict[str, object]:
        """Returns the entries that maintenance adds to stats()."""
        catalog = self._tables.catalogs.as_of(0)
        with self._condition:
            running, waiting = dict(self._running), list(self._waiting)
            error, swept = next(iter(list(self._errors.values())), None), self._swept
            noted = dict(self._outdated)
        for (number, key), message in noted.items():
            if error is None and isinstance(table := catalog.get(number), Table):
                error = stems_warning(table) if key == STEMS else message if key in outdated(table) else None
        builds = [(item, running.get(item, 0)) for item in dict.fromkeys([*running, *waiting])]
        return {
            "index_builds": [
                {**_names(catalog, item), "rows": rows, "is_running": item in running} for item, rows in builds
            ],
            "expired_rows_removed": swept.removed,
            "expired_rows_kept": swept.kept,
            "upkeep_error": error or next(mismatch_warnings(catalog.objects.values()), None),
        }

    # ---------------------------------------------------------------- the thread

    def _loop(self) -> None:
        try:
            while self._wait():
                if not self._attempt():
                    with self._condition:
                        self._condition.wait_for(lambda: self._is_stopped, RETRY_S)
        except (_Stopped, DatabaseClosed):
            pass

    def _wait(self) -> bool:
        """Waits until there is work; False: the thread should end. A sweep is due whenever the interval has passed."""
        with self._condition:
            began = time.monotonic()
            while not (self._is_stopped or self._left or self._waiting or self._is_sweep_due):
                left_s = (self._tables.store.options.sweep_interval_s or math.inf) - (time.monotonic() - began)
                self._is_sweep_due = left_s <= 0
                self._condition.wait(min(max(left_s, 0), OPTIONS_CHECK_S))
            return not self._is_stopped

    def _check(self) -> None:
        if self._is_stopped:
            raise _Stopped

    def _attempt(self) -> bool:
        """Runs one piece of due work; returns whether it is finished."""
        with self._condition:
            store = self._tables.store
            is_of_workers = store.has_workers and not store.term.is_over and (self._waiting or self._left)
            if not (is_of_workers or (store.term.leads and not store.is_attached)):
                # The work is the leader's, or the owner's.
                self._waiting, self._left, self._errors, self._is_sweep_due = [], [], {}, False
                return True
            item, left = self._waiting[0] if self._waiting else None, self._left
        what = (
            "removal of temporary tables"
            if left
            else ("removal of expired rows" if item is None else f"index {item.index}")
        )
        try:
            if left:
                run_step(
                    self._tables, lambda transaction: remove_left(self._tables.rows(transaction), left), "snapshot"
                )
            elif item is None:
                if self._tables.store.replica is None or clock.follows_cluster():  # else resume() follows
                    self.sweep(self._check)
            else:
                self._build(item, self._check)
        except (_Stopped, DatabaseClosed):
            raise
        except Exception as error:  # noqa: BLE001  whatever it is: it must be told, and the thread must live
            self._errors[what] = f"{what}: {error}"
            if not isinstance(error, CONFLICTING_ROWS):  # after which the index is gone, and the message stays
                return False
        else:
            self._errors.pop(what, None)
        if left:
            left.clear()
        elif item is None:
            self._is_sweep_due = False
        else:
            with self._condition:
                self._waiting.remove(item)
        return True

    def _context(self, table: int) -> context.use:
        return context.use(self._new_context(table))

    def _build(self, item: BuildIndex, check: Callable[[], None] = lambda: None) -> None:
        def progress(rows: int) -> None:
            self._running[item] = rows

        with self._condition:
            self._running[item] = 0
        try:
            with self._context(item.table):
                build_index(self._tables, item.table, item.index, progress, check, self._group_work())
        finally:
            with self._condition:
                self._running.pop(item, None)


def _names(catalog: Catalog, item: BuildIndex) -> dict[str, str]:
    table = catalog.get(item.table)
    if not isinstance(table, Table):
        return {"table": "", "index": ""}
    return {"table": table.name, "index": next((index.name for index in table.indexes if index.id == item.index), "")}
