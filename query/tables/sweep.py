"""Removes expired rows with their index entries, a batch in each transaction.

    index with a time to live     | oldest timestamp ........ now - ttl | .................... |
                                    entries of expired rows: batch, batch, batch

A transaction reads at one snapshot, and only the keys that it writes are checked for conflicts. That is enough:
extending the life of a row writes the row, so one of the two transactions runs again. Foreign keys that reference the
table apply as for a DELETE; a row that they protect stays, invisible, and the next sweep tries it again.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple

from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import IntegrityViolation
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import RowTransaction, TableStore
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.work import run_step

BATCH_ROWS = 200


class Swept(NamedTuple):
    """The numbers of expired rows removed and kept."""

    removed: int = 0
    kept: int = 0  # a foreign key prevents their removal

    def plus(self, other: Swept) -> Swept:
        return Swept(self.removed + other.removed, self.kept + other.kept)


def sweep_table(tables: TableStore, table: int, check: Callable[[], None] = lambda: None) -> Swept:
    """Removes the expired rows of a table, if the table still exists. `check`: called before each transaction; may
    raise to stop the sweep. Raises RetryableConflict if no batch could commit for a minute."""
    total = Swept()
    position: tuple[int, bytes] | None = (0, b"")

    def step(transaction: KeyTransaction) -> tuple[Swept, tuple[int, bytes] | None]:
        check()
        rows = tables.rows(transaction)
        rows.pending.set_mode(None, False)  # nobody could fix what a deferred check finds
        return _sweep_some(rows, table, *(position or (0, b"")))

    while position is not None:
        swept, position = run_step(tables, step, "snapshot")
        total = total.plus(swept)
    return total


def sweep_before_change(rows: RowTransaction, after: Table) -> None:
    """Removes a table's expired rows in the transaction of a definition that ends or lengthens a time to live. They
    have been invisible, and would otherwise come back."""
    kept = {index.id: index.ttl_s for index in after.indexes if index.ttl_s is not None}
    before = rows.catalog.table(after.id).indexes
    if any(index.ttl_s is not None and kept.get(index.id, math.inf) > index.ttl_s for index in before):
        position: tuple[int, bytes] | None = (0, b"")
        while position is not None:
            _, position = _sweep_some(rows, after.id, *position)


def _sweep_some(rows: RowTransaction, table: int, first: int, start: bytes) -> tuple[Swept, tuple[int, bytes] | None]:
    """Removes the next batch, beginning in range number `first` at the key `start`; returns the position to continue
    from, None at the end."""
    if not isinstance(rows.catalog.get(table), Table) or (layout := rows.layout(table)).expiry is None:
        return Swept(), None
    row_keys: dict[bytes, None] = {}  # a row may have several entries
    entry_count, position = 0, None
    for number, (index, (low, high)) in enumerate(layout.expiry.expired(rows.now)):
        if number < first:
            continue
        begin = max(low, start) if number == first else low
        if begin >= high:
            continue
        for key, value in rows.space.scan(begin, high, False, BATCH_ROWS - entry_count):
            row_keys[index.row_key(key, value)] = None
            entry_count += 1
            position = number, key + b"\0"
        if entry_count == BATCH_ROWS:
            return _remove(rows, layout, list(row_keys)), position
    return _remove(rows, layout, list(row_keys)), None


def _remove(rows: RowTransaction, layout: TableLayout, row_keys: list[bytes]) -> Swept:
    """Removes those of the rows that have expired."""
    gone = rows.expired_keys(layout, row_keys)
    is_parent = any(key.target == layout.table.id for key in layout.table.foreign_keys) or (
        bool(rows.catalog.referencing(layout.table.id))
    )
    # Rows that a foreign key may protect get a statement each. The actions of foreign keys skip expired rows, so rows
    # that come later in the list stay as they were read.
    statements = [[item] for item in gone] if is_parent else [gone]
    removed = 0
    for some in statements:
        mark, statement = rows.transaction.core.mark(), RowStatement(rows)
        writer = statement.writer(layout.table.id, is_maintenance=True)
        try:
            for row_key in some:
                writer.delete(row_key)
            statement.finish()
            removed += len(some)
        except IntegrityViolation:
            rows.transaction.core.rollback_to(mark)
    return Swept(removed, len(gone) - removed)
