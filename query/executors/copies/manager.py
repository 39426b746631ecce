"""The copies of one database: which tables get one, and their maintenance.

A table gets a copy with the first report over many rows, so that the second is fast. Else it gets one when a scan reads
the same columns as an earlier one, since such a query tends to come again; scans of other columns each time must first
have cost about as much as the copy will. The table gets a new copy when a query reads a column that it lacks. If a copy
cannot be made, or is lost before it has paid off, the table needs twice as many scans for the next.

One thread follows the changes, brings copies forward that fall far behind, saves them, and discards those of no use.
It does the same for the columns of lookups (lookups.py). Commits know nothing of all this.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct, field

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import PhantomError, SnapshotTooOld
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Table
from phantomdb.query.executors.copies import files
from phantomdb.query.executors.copies.changes import ChangedKeys
from phantomdb.query.executors.copies.columns import ColumnKey, ColumnReader, key_of
from phantomdb.query.executors.copies.copy import ColumnCopy, Records
from phantomdb.query.executors.copies.lookups import LookupColumns

if TYPE_CHECKING:
    from phantomdb.query.executors.copies.making import Making
    from phantomdb.query.executors.host import Host
    from phantomdb.query.executors.vector.connections import DuckConnection
    from phantomdb.query.plans.plan import Source

FEWEST_ROWS = 2000  # smaller tables are read from their rows in less time than a statement takes
LARGE_ROWS = 50_000  # ... unless they are joined with one of this size
LEAST_MEMORY_BYTES = 64 << 20  # of query_memory_bytes; DuckDB needs as much to write and read its tables
SCANS = 2  # before a table gets a copy
VARIED_SCANS = 4  # the same, if each reads other columns
MOST_SCANS = 256
PAID_OFF = 4  # statements that a copy must serve to be worth its making
MOST_ASKED = 128  # columns and fields that a new copy takes over from the last
CHANGED_SHARE = 0.2  # of its rows; with more changes a new copy is cheaper
FEW_CHANGES = 2000  # ... but so many are always applied
DEAD_SHARE = 0.5  # of its rows; with more deleted ones it is written anew
PENDING_CHANGES = 20_000  # more are applied without waiting for a query
UNUSED_CHANGES = 100_000  # the feed is closed after these, and half as many as the copies have rows
TICK_S = 0.25
SAVE_S = 30.0
STOP_S = 10.0


class _Demand(Struct):
    """What the queries of one table have needed."""

    scans: int = 0  # that no copy served, since the last one was begun
    scanned: set[frozenset[ColumnKey]] = field(default_factory=set)  # the columns of each of those scans
    needed: int = 0
    asked: dict[ColumnKey, None] = field(default_factory=dict)
    unfit: set[ColumnKey] = field(default_factory=set)  # columns that the last copy could not hold
    making: Making | None = None

    def slow_down(self) -> None:
        self.needed = min(2 * self.needed, MOST_SCANS)


class ColumnCopies:
    """Makes, updates and discards the column copies of one database. Any thread may use it. A copy's lock is taken
    before `_mutex`. With `changes` of another kind, as a group has them, no copy outlasts this object."""

    def __init__(self, engine: Host, changes: ChangedKeys | None = None) -> None:
        self._engine, self.store = engine, engine.store
        options = self.store.options
        self.is_allowed = options.column_cache_bytes > 0 and options.query_memory_bytes >= LEAST_MEMORY_BYTES
        self.changes = changes or ChangedKeys(self.store, self._most_changes_of)
        self.lookups = LookupColumns(self.store, self.changes, self._follow)
        self._followed: set[int] = set()  # for lookups
        self._rows = KeySpace(self.store.engine, ROWS_PREFIX)
        is_stored = changes is None and options.file_system is None and not self.store.is_attached
        has_folder = is_stored and files.suits_duckdb(self.store.home)
        self._folder = files.CopyFolder(self.store) if has_folder else None
        self._mutex = threading.Lock()
        self._making_lock = threading.Lock()  # one copy is made at a time
        self._copies: dict[int, ColumnCopy] = {}
        self._discarded: list[ColumnCopy] = []  # still attached
        self._demands: dict[int, _Demand] = {}
        self._thread: threading.Thread | None = None
        self._stopped = threading.Event()
        self.made_count = 0
        self.last_error: str | None = None
        if self._folder is not None:
            self._adopt(self._folder)

    def _adopt(self, folder: files.CopyFolder) -> None:
        for description in folder.descriptions():
            if description.table in self._copies or not self.store.options.column_cache_bytes:
                folder.remove(description.name)
                continue
            copy = self._copies[description.table] = ColumnCopy(description, folder.file(description.name), folder)
            copy.saved_timestamp, copy.served_count = copy.timestamp, PAID_OFF
            self.changes.resume(copy.table, copy.timestamp)
        if self._copies:
            self.changes.advance(0)
            self._start()

    def of(self, table: int) -> ColumnCopy | None:
        return self._copies.get(table) if self.is_allowed else None

    def has(self, table: Table, sources: Sequence[Source]) -> bool:
        """Whether the table has a copy with these columns."""
        copy = self.of(table.id)
        return copy is not None and all(key_of(table, source) in copy.columns for source in sources)

    def all(self) -> list[ColumnCopy]:
        with self._mutex:
            return list(self._copies.values())

    def _follow(self, table: int, timestamp: int) -> None:
        """Follows a table's changes from that timestamp, or else from now, for as long as `lookups` needs them."""
        if self.changes.between(table, timestamp, timestamp) is None:
            self.changes.begin(table).close()
        with self._mutex, contextlib.suppress(RuntimeError):  # no more threads, or Python is ending
            self._followed.add(table)
            self._start()

    # ---------------------------------------------------------------- new copies

    def missed(self, table: int, keys: Sequence[ColumnKey], *, is_urgent: bool = False) -> Making | None:
        """Notes a scan that no copy served. Returns the copy that is being made, if one is. `is_urgent`: this scan is
        reason enough, unless earlier copies have not paid off."""
        with self._mutex:
            demand, copy = self._demand(table), self._copies.get(table)
            if len(demand.asked) > MOST_ASKED:
                demand.asked.clear()
            demand.asked.update(dict.fromkeys(keys))
            if demand.making is None:
                demand.scans += 1
                demand.scanned.add(frozenset(keys))
                is_new = (is_urgent or copy is not None) and demand.needed <= SCANS and demand.unfit.isdisjoint(keys)
                is_repeated = len(demand.scanned) < demand.scans
                if is_new or demand.scans >= max(demand.needed, 0 if is_repeated else VARIED_SCANS):
                    self._begin(table, demand)
            return demand.making

    def _demand(self, table: int) -> _Demand:
        if table not in self._demands:
            copy = self._copies.get(table)
            self._demands[table] = _Demand(needed=SCANS, asked={} if copy is None else dict.fromkeys(copy.columns))
        return self._demands[table]

    def _begin(self, table: int, demand: _Demand) -> None:
        from phantomdb.query.executors.copies.making import Making

        if not self._stopped.is_set():
            making = Making(table, list(demand.asked))
            with contextlib.suppress(RuntimeError):  # no more threads, or Python is ending
                threading.Thread(
                    target=self._make, args=(making, demand), name="phantomdb-copy-making", daemon=True
                ).start()
                demand.scans, demand.scanned, demand.making = 0, set(), making
                self._start()

    def _make(self, making: Making, demand: _Demand) -> None:
        from phantomdb.query.executors.copies.making import Places

        copy = None
        try:
            with self._making_lock, self._work() as connection, self.changes.begin(making.table) as snapshot:
                if self._stopped.is_set():
                    return
                filled = making.run(self._engine, connection, snapshot, Places(self._engine, self._folder, self.all()))
                if filled.path is not None:
                    self._save(filled, connection)
                copy = filled
        except Exception as error:  # noqa: BLE001 - whatever it is, queries read the rows
            self._note(error)
        finally:
            self._end(making, demand, copy)
            making.has_ended.set()

    def _end(self, making: Making, demand: _Demand, copy: ColumnCopy | None) -> None:
        with self._mutex:
            replaced = making.copy if copy is None else self._copies.get(making.table)
            if copy is not None:
                self._copies[making.table] = copy
                self.made_count += 1
            if copy is None or not making.unfit.isdisjoint(making.asked):
                demand.slow_down()
            demand.making, demand.unfit = None, making.unfit
            demand.asked = {key: None for key in demand.asked if key not in making.unfit}
            if making.table not in self._copies:
                self.changes.forget(making.table)
        if replaced is not None:
            with replaced.lock:
                self.discard(replaced)

    # ---------------------------------------------------------------- with the lock of a copy

    def catch_up(self, copy: ColumnCopy, timestamp: int) -> set[bytes] | None:
        """Brings a copy to a later timestamp, if it may move. Returns the keys in which the copy still differs from the
        table at `timestamp`, or None if it cannot serve that timestamp."""
        keys = self.changes.between(copy.table, copy.timestamp, timestamp, copy.row_count)
        if timestamp <= copy.timestamp:
            return keys
        if keys is None or len(keys) > self.most_changes(copy):
            self.discard(copy)
            return None
        if keys and (copy.blocking_readers or not copy.is_writable):
            copy.is_contended = bool(copy.blocking_readers) and copy.is_writable
            return keys
        if keys:
            self._bring_forward(copy, timestamp, sorted(keys))
        else:
            copy.timestamp = timestamp
        return None if copy.is_discarded else set()

    @staticmethod
    def most_changes(copy: ColumnCopy) -> int:
        return max(FEW_CHANGES, round(copy.row_count * CHANGED_SHARE))

    def _most_changes_of(self, table: int) -> int | None:
        """Returns most_changes() of the table's copy, or else of its lookups. Returns None if there are none, or a new
        copy is being made whose size is not known yet. The caller needs no lock."""
        if self._is_making(table):
            return None
        return (
            self.lookups.most_changes(table) if (copy := self._copies.get(table)) is None else self.most_changes(copy)
        )

    def _is_making(self, table: int) -> bool:
        return (demand := self._demands.get(table)) is not None and demand.making is not None

    def _bring_forward(self, copy: ColumnCopy, timestamp: int, keys: Sequence[bytes]) -> None:
        tables = self._engine.tables
        with self.guarded(copy), self._work() as connection, self._rows.snapshot_at(timestamp) as snapshot:
            table = tables.catalogs.as_of(timestamp).get(copy.table)
            if not isinstance(table, Table) or table.key_columns != copy.primary_key:
                self.discard(copy)
                return
            copy.attach(connection)
            copy.bring_forward(connection, tables.layouts.of(table), snapshot, keys, partial(self._held, copy, table))

    def _held(self, copy: ColumnCopy, table: Table, reader: ColumnReader, keys: Sequence[bytes]) -> Records | None:
        """Returns the records of these keys at the copy's timestamp, or None if they are gone, or were of another
        definition."""
        try:
            with self._rows.snapshot_at(copy.timestamp) as snapshot:
                is_same = self._engine.tables.catalogs.as_of(copy.timestamp).get(copy.table) == table
                return reader.records(snapshot, keys) if is_same else None
        except SnapshotTooOld:
            return None

    def _save(self, copy: ColumnCopy, connection: DuckConnection) -> None:
        copy.checkpoint(connection)
        if copy.folder is not None:
            self.store.sync()  # a power loss must not take commits from the rows that stay in the copy
            copy.describe()

    @contextlib.contextmanager
    def guarded(self, copy: ColumnCopy) -> Iterator[None]:
        """Discards the copy if the block fails. Only an interruption, such as Ctrl-C, is raised again."""
        try:
            yield
        except BaseException as error:
            self.fail(copy, error)
            if not isinstance(error, Exception):
                raise

    def fail(self, copy: ColumnCopy, error: BaseException) -> None:
        self._note(error)
        # A copy whose use closing has interrupted is as good as its description says.
        is_closing = self.store.is_closed or self._stopped.is_set()
        self.discard(copy, keeps_files=is_closing and copy.saved_timestamp is not None)

    def discard(self, copy: ColumnCopy, *, keeps_files: bool = False) -> None:
        """Stops using a copy. Statements that are reading it go on."""
        if copy.is_discarded:
            return
        copy.is_discarded = True
        if not keeps_files:
            copy.remove_files()
        with self._mutex:
            self._discarded.append(copy)
            if self._copies.get(copy.table) is copy:
                demand = self._demand(copy.table)
                del self._copies[copy.table]
                if copy.served_count < PAID_OFF:
                    demand.slow_down()
                else:
                    demand.needed = SCANS
                if demand.making is None:
                    self.changes.forget(copy.table)

    def _note(self, error: BaseException) -> None:
        self.last_error = f"{type(error).__name__}: {error}".splitlines()[0].removesuffix(": ")

    def _work(self) -> contextlib.AbstractContextManager[DuckConnection]:
        return self._engine.vector.work()

    # ---------------------------------------------------------------- maintenance

    def _start(self) -> None:
        if self._thread is None:
            thread = threading.Thread(target=self._run, name="phantomdb-copies", daemon=True)
            thread.start()
            self._thread = thread

    def _run(self) -> None:
        saved_at = time.monotonic()
        while not self._stopped.wait(TICK_S) and not self.store.is_closed:
            saves = time.monotonic() - saved_at >= SAVE_S
            try:
                self.tend(saves=saves)
            except PhantomError as error:  # the store is closing, or has failed
                self._note(error)
            if saves:
                saved_at = time.monotonic()

    def tend(self, *, saves: bool) -> None:
        """One round of maintenance."""
        copies = self.all()
        self.changes.advance(UNUSED_CHANGES + sum(copy.row_count for copy in copies) // 2)
        catalog = self._engine.tables.catalogs.as_of(0)
        is_short = (
            self._folder is not None
            and os.path.isdir(self._folder.path)
            and not files.has_room(self._folder.path, 0, 0.5)
        )
        for copy in copies:
            with copy.lock:
                is_deleted = copy.path is not None and not os.path.exists(copy.path)  # DuckDB holds its space
                must_free_disk = is_short and copy.folder is not None and copy.is_writable
                if catalog.get(copy.table) is None or is_deleted or must_free_disk:
                    self.discard(copy)
                elif not copy.is_discarded:
                    self._tend(copy, saves=saves)
        with self._mutex:
            for table in [
                table for table, demand in self._demands.items() if demand.making is None and catalog.get(table) is None
            ]:
                del self._demands[table]
        self._tend_lookups()
        self._detach_discarded()

    def _tend_lookups(self) -> None:
        oldest = self.lookups.tend()
        with self._mutex:
            for table in self._followed:
                if table in self._copies or self._is_making(table):  # the copy decides which changes are kept
                    continue
                if table in oldest:
                    self.changes.trim(table, oldest[table])
                else:
                    self.changes.forget(table)
            self._followed &= oldest.keys()

    def _tend(self, copy: ColumnCopy, *, saves: bool) -> None:
        pending = self.changes.pending(copy.table, copy.timestamp)
        if pending is None:
            self.discard(copy)
            return
        until, count = pending
        saves = saves and copy.folder is not None and copy.is_writable
        if until > copy.timestamp and (not count or count > PENDING_CHANGES or saves):
            self.catch_up(copy, until)
        if copy.is_discarded:
            return
        if saves and copy.saved_timestamp != copy.timestamp:
            with self.guarded(copy):
                if copy.saved_timestamp is not None:
                    copy.describe()
                elif not copy.readers:
                    with self._work() as connection:
                        self._save(copy, connection)
        with self._mutex:
            demand = self._demand(copy.table)
            self.changes.trim(copy.table, min(copy.timestamp, (demand.making or copy).timestamp))
            if self._is_worn(copy) and demand.making is None and copy.served_count >= demand.needed:
                copy.served_count = 0
                self._begin(copy.table, demand)

    @staticmethod
    def _is_worn(copy: ColumnCopy) -> bool:
        """Whether the copy should be written anew, because it has many deleted rows or has outgrown memory."""
        from phantomdb.query.executors.copies.making import SMALL_BYTES

        return copy.dead_count > max(PENDING_CHANGES, copy.row_count * DEAD_SHARE) or (
            copy.path is None and copy.version > 0 and copy.size > 2 * SMALL_BYTES
        )

    def _detach_discarded(self) -> None:
        with self._mutex:
            unread = [copy for copy in self._discarded if not copy.readers]
            self._discarded = [copy for copy in self._discarded if copy not in unread]
        for copy in unread:
            if copy.is_attached:
                with contextlib.suppress(Exception), self._work() as connection:
                    copy.detach(connection)
                self._engine.vector.close_idle()  # their prepared statements keep the file open

    def stop(self) -> None:
        """Begins no more work, and waits for the maintenance to end its round, since a copy whose change is interrupted
        is lost."""
        self._stopped.set()
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join(STOP_S)

    def close(self) -> None:
        """Saves the copies, so that the next program finds them. Call it when statements have been stopped."""
        with self._mutex:
            makings = [demand.making for demand in self._demands.values() if demand.making is not None]
        for making in makings:
            making.has_ended.wait(STOP_S)
        if self._thread is not None:
            self._thread.join(STOP_S)
        with contextlib.suppress(PhantomError):
            for copy in self.all():
                with copy.lock:
                    if copy.is_attached and copy.folder is not None and not copy.is_discarded:
                        self.catch_up(copy, self.store.engine.visible_timestamp)  # the log is about to go
            self.tend(saves=True)
        self.changes.close()

    def discard_all(self) -> None:
        """Ends the maintenance, and discards all copies."""
        self.stop()
        for copy in self.all():
            with copy.lock:
                self.discard(copy)
        self._detach_discarded()

    def metrics(self) -> dict[str, object]:
        """Returns the part of Database.stats() about column copies."""
        catalog, listed = self._engine.tables.catalogs.as_of(0), []
        for copy in self.all():
            if isinstance(table := catalog.get(copy.table), Table):
                place = "memory" if copy.path is None else "temporary file" if copy.folder is None else "file"
                listed.append(
                    {
                        "table": table.name,
                        "rows": copy.row_count,
                        "columns": len(copy.columns),
                        "place": place,
                        "bytes": copy.size,
                    }
                )
        return {
            "column_copies": listed,
            "column_copy_bytes": sum(copy.size for copy in self.all()),
            "column_copies_made": self.made_count,
            "column_copy_error": self.last_error,
        }
