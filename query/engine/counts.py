"""Counts the rows of a table and notes keys at equal distances. It reads only the keys, ten million in a second.

A count is kept until too many rows have changed. Planning uses its own estimates (statistics.py), which are cheaper and
may be far off.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from phantomdb.query._ext.rows import spaced_keys

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.engine import QueryEngine

FEW_ROWS = 10_000  # smaller tables are counted each time
CHANGED_FRACTION = 0.05  # of the rows of a larger table; more changes make it count again
_MOST_KEYS = 8192  # kept for a table


class RowCount(NamedTuple):
    """The committed rows, approximately. `keys` has every `distance`-th row key, beginning with the first."""

    table: Table
    row_count: int
    changed: int  # changes noted before the count
    keys: list[bytes]
    distance: int


class _Counts:
    """The last count of each table."""

    def __init__(self, engine: QueryEngine) -> None:
        self.by_table: dict[int, RowCount] = engine.tables.layouts.by_table()


def counted(engine: QueryEngine, table: Table, *, is_fresh: bool = False) -> RowCount:
    """Returns the table's last count, or counts anew if that is too old. With `is_fresh` it always counts."""
    counts = engine.shared(_Counts, engine).by_table
    changed, latest = engine.statistics.changed[table.id], counts.get(table.id)
    if (
        latest is None
        or is_fresh
        or latest.table is not table
        or latest.row_count <= FEW_ROWS
        or (changed - latest.changed > latest.row_count * CHANGED_FRACTION)
    ):
        layout = engine.tables.layouts.of(table)
        count, keys, distance = spaced_keys(layout.reader(engine.store.engine, []), *layout.range(), _MOST_KEYS)
        latest = counts[table.id] = RowCount(table, count, changed, keys, distance)
    return latest


def row_count(engine: QueryEngine, table: Table) -> int:
    return counted(engine, table).row_count
