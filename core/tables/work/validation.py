"""Tests the stored rows against a new constraint."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from phantomdb.core.catalog.objects import ForeignKey, Table
from phantomdb.core.catalog.work import ValidateCheck, ValidateForeignKey, ValidateNotNull
from phantomdb.core.indexes.keys import Row, picker
from phantomdb.core.plans import plan
from phantomdb.core.tables import violations
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.tables.rules import new_reference
from phantomdb.core.tables.statement import RowStatement
from phantomdb.core.tables.work.reading import has_row, is_empty, select, value_of
from phantomdb.core.values import BOOL, Kind

DISTINCT_ROWS = 1 << 17  # among so many children, those of one parent look for it once
_SAME_IF_EQUAL = (Kind.INT, Kind.TEXT, Kind.UUID, Kind.DATE)  # unlike 1.0 and 1.00, or 1 and true in a document


def validate(rows: RowTransaction, item: ValidateNotNull | ValidateCheck | ValidateForeignKey) -> None:
    """Raises IntegrityViolation if a row breaks the constraint."""
    table = rows.catalog.table(item.table)
    rows.fence(table.id)
    if isinstance(item, ValidateForeignKey):
        _validate_key(rows, table, next(key for key in table.foreign_keys if key.name == item.name))
        return
    if is_empty(rows, table.id):
        return
    layout = rows.layout(table.id)
    if isinstance(item, ValidateNotNull):
        if has_row(rows, layout, plan.Call(BOOL, "is null", (value_of(table.column_by_id(item.column)),))):
            raise violations.null_in_column(table, layout.positions[item.column])
    else:
        condition = next(check.condition.bound for check in table.checks if check.name == item.name)
        if has_row(rows, layout, plan.Call(BOOL, "not", (layout.check_condition(condition),))):
            raise violations.check_of_some_row(*violations.declared(rows.catalog, table, item.name))


def _validate_key(rows: RowTransaction, table: Table, key: ForeignKey) -> None:
    rows.fence(key.target)
    if is_empty(rows, table.id):
        return
    layout, core = rows.layout(table.id), rows.transaction.core
    reference = new_reference(layout, key, rows.layout(key.target))
    writer = RowStatement(rows).writer(table.id, is_upkeep=True) if core.engine.has_rules else None
    read = reference.child_positions
    columns = [value_of(table.columns[position]) for position in read]
    as_row = picker([read.index(at) if at in read else len(read) for at in range(len(table.columns))])

    def require_parents(found: Iterable[Row]) -> None:
        if all(column.type.kind in _SAME_IF_EQUAL for column in columns):
            found = _mostly_distinct(iter(found))
        children = (as_row((*values, None)) for values in found)
        for row in children if writer is None else writer.expecting(children):
            reference.require_parent(core, rows, row)

    select(rows, layout, columns, require_parents, None if key.condition is None else key.condition.bound)


def _mostly_distinct(found: Iterator[Row]) -> Iterator[Row]:
    while some := dict.fromkeys(islice(found, DISTINCT_ROWS)):
        yield from some
