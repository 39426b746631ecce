"""Finds the few rows that a comparison selects in a table of middling size, without a statement of DuckDB.

    WHERE k = 7    Arrow compares the values of k, and gives the keys of those that match
                   + the keys that have changed since the values were read, + the transaction's own

The result holds all rows that match and perhaps others, so the caller reads and tests each. The values belong to the
table's copy, whose changes are followed anyway, and go with it.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.own_keys import own_keys
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.catalog.keys import ID_BYTES, ROWS_PREFIX
from phantomdb.core.errors.statements import NumericTooWide
from phantomdb.core.plans import plan
from phantomdb.core.query.copies.columns import ColumnKey, ColumnReader, CopiedColumn, Unfit, key_of
from phantomdb.core.query.copies.copy import ColumnCopy, LookupColumn
from phantomdb.core.query.vector.table_reading import EAGER_BYTES
from phantomdb.core.query.vector.values import to_arrow
from phantomdb.core.values import Type

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core.query.copies.manager import ColumnCopies
    from phantomdb.core.tables.layout import TableLayout
    from phantomdb.core.tables.rows import RowTransaction

MOST_MATCHES = 2000  # DuckDB is faster for more
MOST_CHANGED = 200  # changed rows that each lookup reads; with more the values are renewed
USES = 4  # lookups between two readings of the values, at least

_FUNCTIONS = {"=": "equal", "<": "less", "<=": "less_equal", ">": "greater", ">=": "greater_equal"}
Comparison = tuple[str, object, Type]  # an operator, and the value to its right


def row_keys(
    copies: ColumnCopies, rows: RowTransaction, layout: TableLayout, column: int, comparisons: Sequence[Comparison]
) -> list[bytes] | None:
    """The keys, in order, of the existing rows that may pass all comparisons of a stored column. None: ask DuckDB."""
    copy, key, core = copies.of(layout.table.id), key_of(layout.table, column), rows.transaction.core
    if copy is None or key is None or copy.columns_for(layout, [key]) is None:
        return None
    own = own_keys(core, *layout.range(), MOST_MATCHES) if core.write_count else []
    cached = None if own is None else _cached_values(copies, copy, layout, key, core.snapshot_timestamp)
    if own is None or cached is None or (matches := _matches(cached[0], comparisons)) is None:
        return None
    copy.served_count += 1
    copies.changes.unused = 0
    rows.space.cover(*layout.range())
    keys, changed = set(matches), list(cached[1].union(own))
    for whole, record in zip(changed, rows.space.multi_get(changed), strict=True):
        if record is None:
            keys.discard(whole[ID_BYTES:])
        else:
            keys.add(whole[ID_BYTES:])
    return sorted(keys)


def _cached_values(
    copies: ColumnCopies, copy: ColumnCopy, layout: TableLayout, key: ColumnKey, timestamp: int
) -> tuple[pa.Table, set[bytes]] | None:
    """Returns the values of a column with their rows' keys as of some timestamp, and the keys that differ at
    `timestamp`. Returns None if the values cannot be kept, or are not worth reading again yet."""
    held = copy.lookup_columns.get(key)
    if held is not None:
        held.use_count += 1
        if held.values is None:
            return None
        changed = copies.changes.between(copy.table, held.timestamp, timestamp, copy.row_count)
        if changed is not None and len(changed) <= MOST_CHANGED:
            return held.values, changed
        if held.use_count < USES or timestamp < held.timestamp:
            return None
    options = copies.store.options
    free_bytes = min(options.column_cache_bytes, options.query_memory_bytes // 16) - sum(
        column.size for other in copies.all() for column in other.lookup_columns.values() if column is not held
    )
    values = _read(copies, copy, layout, key, timestamp, min(EAGER_BYTES, free_bytes))
    copy.lookup_columns = {**copy.lookup_columns, key: LookupColumn(timestamp, values)}  # others may iterate it
    return None if values is None else (values, set())


def _read(
    copies: ColumnCopies, copy: ColumnCopy, layout: TableLayout, key: ColumnKey, timestamp: int, most_bytes: int
) -> pa.Table | None:
    """Reads the committed values of a column with their rows' keys. Returns None if they are too large, or a value does
    not fit."""
    import pyarrow as pa

    row_key = key_of(layout.table, plan.ROW_KEY)
    assert row_key is not None
    reader = ColumnReader(layout, {key: CopiedColumn("value", 0), row_key: CopiedColumn("key", 0)}, copy.secret)
    batches = []
    with KeySpace(copies.store.engine, ROWS_PREFIX).snapshot_at(timestamp) as snapshot:
        try:
            for batch in reader.batches(snapshot.scan(*layout.range())):
                batches.append(batch.select(["value", "key"]))
                most_bytes -= batches[-1].nbytes
                if most_bytes < 0:
                    return None
        except Unfit:
            return None
    return pa.Table.from_batches(batches) if batches else reader.schema().empty_table()


def _matches(values: pa.Table, comparisons: Sequence[Comparison]) -> list[bytes] | None:
    import pyarrow.compute as pc

    try:
        masks = [
            pc.call_function(_FUNCTIONS[operator], [values.column("value"), to_arrow([value], type_)[0]])
            for operator, value, type_ in comparisons
        ]
    except NumericTooWide:
        return None
    keys = values.column("key").filter(reduce(pc.and_, masks))
    return keys.to_pylist() if len(keys) <= MOST_MATCHES else None
