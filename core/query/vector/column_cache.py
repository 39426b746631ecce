"""Decoded columns of tables, kept in memory as Arrow for as long as the table's rows do not change.

    key     (table, stored column, Arrow type of the column)
    entry   the column, and the timestamp at which it was read

All cached columns of a table were read from the same state of it, so their rows line up. A reader whose snapshot sees
that state uses the cached columns and reads only the missing ones; if the table has changed since, its columns are
dropped. Readers of older snapshots bypass the cache.

The cache is bounded in bytes, including columns that are being read, and evicts the least recently used column first. A
table takes at most half of the budget; columns that would take more are not cached.
"""
from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.dataclass import dataclass

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core.query.plan import Source

TABLE_SHARE = 2                      # a table may take 1 / TABLE_SHARE of the budget

Unchanged = Callable[[int, int], bool]                       # (older timestamp, newer timestamp) -> no row changed


class CachedColumn(NamedTuple):
    """A cache key: a stored column or a field (core/query/plan.py, ScanColumn.source) and its type in Arrow."""

    source: Source
    type: pa.DataType


Fits = Callable[[int], bool]                                 # called while reading: does this total of bytes fit?
# Reads these columns, in this order, at the reader's snapshot; None: they did not fit.
Read = Callable[[Sequence[CachedColumn], Fits], "pa.Table | None"]


@dataclass(slots=True)
class Statistics:
    hits: int = 0                    # columns found
    misses: int = 0                  # columns read
    bytes: int = 0                   # held now


@dataclass(slots=True)
class _Table:
    lock: threading.Lock             # held while missing columns are read, so that two readers read once
    as_of: int = -1
    row_count: int = 0
    readers: int = 0                 # holding or waiting for the lock; they keep the entry alive
    too_large: frozenset[CachedColumn] | None = None         # columns that did not fit


class ColumnCache:
    """Thread safe. Sizes are those of Arrow's buffers (nbytes)."""

    def __init__(self, budget_bytes: int) -> None:
        self._budget_bytes = budget_bytes
        self._mutex = threading.Lock()                       # never held while reading
        self._tables: dict[int, _Table] = {}
        self._columns: OrderedDict[tuple[int, CachedColumn], pa.ChunkedArray] = OrderedDict()
        self._bytes = self._hits = self._misses = 0

    @property
    def table_bytes_max(self) -> int:
        """Larger tables are not kept."""
        return self._budget_bytes // TABLE_SHARE

    def statistics(self) -> Statistics:
        with self._mutex:
            return Statistics(self._hits, self._misses, self._bytes)

    def find(self, table: int, columns: Sequence[CachedColumn], snapshot_ts: int, is_unchanged: Unchanged
             ) -> pa.Table | None:
        """As get(), if all columns are here."""
        with self._mutex:
            entry = self._tables.get(table)
            if entry is None or any((table, column) not in self._columns for column in columns):
                return None
            entry.readers += 1
        try:
            with entry.lock:
                if not self._is_same(entry, snapshot_ts, is_unchanged):
                    return None
                with self._mutex:
                    cached = self._cached(table, columns)
                    self._hits += len(cached)
                return _table([cached[column] for column in columns]) if len(cached) == len(set(columns)) else None
        finally:
            self._leave(entry, table)

    def get(self, table: int, columns: Sequence[CachedColumn], snapshot_ts: int, is_unchanged: Unchanged,
            read: Read) -> pa.Table | None:
        """The columns (at least one) of a table at `snapshot_ts`, in the requested order and named "0", "1", ... None:
        they are not cached, because they are too large or the cache has a newer state of the table.

        `read` gives columns at `snapshot_ts`, all with the same order of rows whenever no row has changed."""
        with self._mutex:
            entry = self._tables.get(table)
            if entry is None:
                entry = self._tables[table] = _Table(threading.Lock())
            entry.readers += 1
        try:
            with entry.lock:
                return self._get(entry, table, columns, snapshot_ts, is_unchanged, read)
        finally:
            self._leave(entry, table)

    def measured(self, table: int, bytes_: int) -> None:
        """Records the current size of columns that were too large: they may fit again."""
        with self._mutex:
            entry = self._tables.get(table)
            if entry is not None and bytes_ <= self.table_bytes_max:
                entry.too_large = None
                self._forget_if_empty(table)

    def _get(self, entry: _Table, table: int, columns: Sequence[CachedColumn], snapshot_ts: int,
             is_unchanged: Unchanged, read: Read) -> pa.Table | None:
        is_same = self._is_same(entry, snapshot_ts, is_unchanged)
        if entry.as_of > snapshot_ts and not is_same:
            return None
        with self._mutex:
            if not is_same:
                self._drop_table(table)
            cached = self._cached(table, columns)
            missing = [column for column in dict.fromkeys(columns) if column not in cached]
            self._hits += len(cached)
            self._misses += len(missing)
        if missing:
            if entry.too_large is not None and entry.too_large <= set(columns):
                return None
            fresh = self._read(entry, table, columns, missing, read)
            if fresh is None:
                return None
            if cached and fresh.num_rows != entry.row_count:
                raise AssertionError("a table that did not change has another number of rows")
            cached.update(zip(missing, fresh.columns, strict=True))
            self._keep(entry, table, snapshot_ts, fresh.num_rows, {column: cached[column] for column in missing})
        else:
            entry.as_of = max(entry.as_of, snapshot_ts)      # the state is the same: the next comparison is shorter
        return _table([cached[column] for column in columns])

    @staticmethod
    def _is_same(entry: _Table, snapshot_ts: int, is_unchanged: Unchanged) -> bool:
        """Whether the snapshot sees the cached state."""
        older, newer = sorted((entry.as_of, snapshot_ts))
        return entry.as_of >= 0 and (older == newer or is_unchanged(older, newer))

    def _read(self, entry: _Table, table: int, columns: Sequence[CachedColumn], missing: Sequence[CachedColumn],
              read: Read) -> pa.Table | None:
        """Bytes count against the budget as they are read. Other columns are evicted for them, of the same table
        too."""
        reserved = 0

        def fits(size: int) -> bool:
            nonlocal reserved
            with self._mutex:
                self._bytes += size - reserved
                reserved = size
                own = [key for key in self._columns if key[0] == table]
                table_bytes = sum(self._columns[key].nbytes for key in own)
                for key in own:
                    if table_bytes + size > self.table_bytes_max and key[1] not in columns:
                        table_bytes -= self._columns[key].nbytes
                        self._drop(*key)
                self._shrink(table)
                return bool(table_bytes + size <= self.table_bytes_max)
        try:
            fresh = read(missing, fits)
        finally:
            with self._mutex:
                self._bytes -= reserved
        if fresh is None:
            entry.too_large = frozenset(columns)
        return fresh

    def _keep(self, entry: _Table, table: int, snapshot_ts: int, row_count: int,
              columns: dict[CachedColumn, pa.ChunkedArray]) -> None:
        with self._mutex:
            entry.as_of, entry.row_count = max(entry.as_of, snapshot_ts), row_count
            for key, column in columns.items():
                self._columns[table, key] = column
                self._bytes += column.nbytes
            self._shrink(table)

    def drop(self, table: int) -> None:
        """Forgets a table: dropped, or rewritten."""
        with self._mutex:
            self._forget(table)

    def clear(self) -> None:
        with self._mutex:
            for table in list(self._tables):
                self._forget(table)

    def _leave(self, entry: _Table, table: int) -> None:
        with self._mutex:
            entry.readers -= 1
            self._forget_if_empty(table)

    # ---- under the mutex

    def _cached(self, table: int, columns: Sequence[CachedColumn]) -> dict[CachedColumn, pa.ChunkedArray]:
        cached = {column: self._columns[table, column] for column in columns if (table, column) in self._columns}
        for column in cached:
            self._columns.move_to_end((table, column))
        return cached

    def _shrink(self, spared: int) -> None:
        """Evicts columns of tables other than `spared` until the budget is met."""
        for owner, column in list(self._columns):
            if self._bytes <= self._budget_bytes:
                return
            if owner != spared:
                self._drop(owner, column)
                self._forget_if_empty(owner)

    def _drop(self, table: int, column: CachedColumn) -> None:
        self._bytes -= self._columns.pop((table, column)).nbytes

    def _drop_table(self, table: int) -> None:
        for owner, column in [key for key in self._columns if key[0] == table]:
            self._drop(owner, column)
        entry = self._tables.get(table)
        if entry is not None:
            entry.as_of = -1

    def _forget(self, table: int) -> None:
        self._drop_table(table)
        if (entry := self._tables.get(table)) is not None:
            entry.too_large = None
        self._forget_if_empty(table)

    def _forget_if_empty(self, table: int) -> None:
        entry = self._tables.get(table)
        if entry is not None and not entry.readers and entry.too_large is None and not any(
                owner == table for owner, _ in self._columns):
            del self._tables[table]


def _table(columns: Sequence[pa.ChunkedArray]) -> pa.Table:
    import pyarrow as pa
    return pa.Table.from_arrays(list(columns), names=[str(position) for position in range(len(columns))])
