"""Finds the few rows that comparisons select in a table of middling size, without an index and without DuckDB.

    WHERE k = 7    the keys of the rows that had this k when the column was read into memory
                   + the keys that have changed since, + the transaction's own

The result holds all rows that match and perhaps others, so the caller reads and tests each. Reading a column costs
about as much as one scan of the table, so the first lookup does it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

from msgspec import Struct, field

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.support import charged_to
from phantomdb.query import context
from phantomdb.query._ext.rows import LookupColumn, own_keys
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX
from phantomdb.query.executors.copies.columns import ColumnKey, key_of
from phantomdb.query.indexes.keys import ByteRange, OrderedKeys

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.executors.copies.changes import ChangedKeys
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import RowTransaction

MOST_MATCHES = 2000  # DuckDB is faster for more
MOST_BYTES = 8 << 20  # of one column
MEMORY_SHARE = 16  # all columns may take one such part of query_memory_bytes
CHANGED_ROW_COST = 20  # of reading a changed row by its key, in rows of a scan
UNUSED_S = 300.0

# An operator of a KeyTerm, or "in", and the value to its right.
Comparison = tuple[str, Any]


class _Kept(Struct):
    """A column as it was at a timestamp."""

    timestamp: int
    column: LookupColumn
    values: OrderedKeys  # the form in which it has them
    is_whole: bool  # False: it did not fit, and `column` is empty
    used_s: float = field(default_factory=time.monotonic)
    changed_count: int = 0  # of the changed rows that all its lookups have read

    @property
    def most_changes(self) -> int:
        """How many changed rows cost as much as reading the column again."""
        return self.column.count // CHANGED_ROW_COST


class LookupColumns:
    """The columns that one database keeps for lookups. Any thread may use it; two may read the same column at once."""

    def __init__(self, store: Store, changes: ChangedKeys, follow: Callable[[int, int], None]) -> None:
        """`follow(table, timestamp)` makes `changes` follow a table."""
        self._store, self._changes, self._follow = store, changes, follow
        self._kept: dict[tuple[int, ColumnKey, tuple[int, ...]], _Kept] = {}  # by table, column and primary key

    @property
    def size(self) -> int:
        return sum(kept.column.size for kept in list(self._kept.values()))

    def row_keys(
        self, rows: RowTransaction, layout: TableLayout, column: int, comparisons: Sequence[Comparison]
    ) -> list[bytes] | None:
        """The keys, in order, of the existing rows that may pass all comparisons of a stored column. None: there are
        too many, or the column does not fit into memory."""
        core = rows.transaction.core
        core.engine.await_durable(core.snapshot_timestamp)  # the columns follow the feed
        own = own_keys(core, *layout.range(), MOST_MATCHES) if core.write_count else []
        found = None if own is None else self._column(layout, column, core.snapshot_timestamp)
        if own is None or found is None:
            return None
        kept, differing = found
        edges = [edge[ID_BYTES:] for edge in chain.from_iterable(_ranges(kept.values, comparisons))]
        if (matches := kept.column.keys_in(edges, MOST_MATCHES)) is None:
            return None
        self._changes.unused = 0
        rows.space.cover(*layout.range())
        if not (changed := list(differing.union(own))):
            return matches
        keys = set(matches)
        for whole, record in zip(changed, rows.space.multi_get(changed), strict=True):
            if record is None:
                keys.discard(whole[ID_BYTES:])
            else:
                keys.add(whole[ID_BYTES:])
        return sorted(keys)

    def _column(self, layout: TableLayout, column: int, timestamp: int) -> tuple[_Kept, set[bytes]] | None:
        """Returns the column as of some timestamp, and the whole keys of the rows that differ at `timestamp`. It is
        read again once changed rows have cost its lookups as much as that does."""
        table, column_key = layout.table, key_of(layout.table, column)
        assert column_key is not None
        kept = self._kept.get(key := (table.id, column_key, table.key_columns))
        if kept is not None:
            if not kept.is_whole:
                return None
            changed = self._changes.between(table.id, kept.timestamp, timestamp, kept.column.count)
            if changed is not None and kept.changed_count + len(changed) <= kept.most_changes:
                kept.changed_count += len(changed)
                kept.used_s = time.monotonic()
                return kept, changed
        self._follow(table.id, timestamp)
        fresh = self._read(layout, column, timestamp, 0 if kept is None else kept.column.size)
        if kept is None or timestamp >= kept.timestamp:
            self._kept[key] = fresh
        return (fresh, set()) if fresh.is_whole else None

    def _read(self, layout: TableLayout, column: int, timestamp: int, freed_bytes: int) -> _Kept:
        store, read = self._store, LookupColumn()
        values = OrderedKeys(0, [layout.table.column_by_id(column).type], [False], [True])
        room_bytes = min(store.options.column_cache_bytes, store.options.query_memory_bytes // MEMORY_SHARE)
        most_bytes = min(MOST_BYTES, room_bytes - self.size + freed_bytes)
        cancellation = context.current().cancellation
        check = (lambda: None) if cancellation is None else cancellation.check
        with charged_to(None), KeySpace(store.engine, ROWS_PREFIX).snapshot_at(timestamp) as snapshot:
            scan = snapshot.scan(*layout.range())
            is_whole = read.fill(scan, layout.format, layout.positions[column], values.codec, most_bytes, check)
        return _Kept(timestamp, read if is_whole else LookupColumn(), values, is_whole)

    def most_changes(self, table: int) -> int | None:
        """The number of changed rows beyond which no column of the table is of use; None: it has no columns here."""
        counts = [kept.most_changes for key, kept in list(self._kept.items()) if key[0] == table and kept.is_whole]
        return max(counts, default=None)

    def tend(self) -> dict[int, int]:
        """Drops the columns that are unused, or too far behind. Returns the oldest timestamp of those that are left, by
        table."""
        oldest: dict[int, int] = {}
        for key, kept in list(self._kept.items()):
            table, is_useful = key[0], time.monotonic() - kept.used_s < UNUSED_S
            if is_useful and kept.is_whole:
                pending = self._changes.pending(table, kept.timestamp)
                if is_useful := pending is not None and pending[1] <= kept.most_changes:
                    oldest[table] = min(kept.timestamp, oldest.get(table, kept.timestamp))
            if not is_useful and self._kept.get(key) is kept:
                self._kept.pop(key, None)
        return oldest


def _ranges(values: OrderedKeys, comparisons: Sequence[Comparison]) -> list[ByteRange]:
    """The ranges, in order, of the values that pass all comparisons."""
    start, stop = values.prefix, values.prefix + b"\xff"
    points: set[ByteRange] | None = None
    for operator, value in comparisons:
        if value is None:
            return []
        if operator == "in":
            own = {values.range((item,)) for item in value if item is not None}
            points = own if points is None else points & own
        else:
            low, high = _range(values, operator, value)
            start, stop = max(start, low), min(stop, high)
    if points is None:
        return [(start, stop)] if start < stop else []
    return sorted(point for point in points if start <= point[0] < stop)


def _range(values: OrderedKeys, operator: str, value: Any) -> ByteRange:
    match operator:
        case "=":
            return values.range((value,))
        case "null":
            return values.range((None,))
        case "not null":
            return values.range(is_bounded=True)
        case ">" | ">=":
            return values.range(low=value, low_inclusive=operator == ">=")
        case _:
            return values.range(high=value, high_inclusive=operator == "<=")
