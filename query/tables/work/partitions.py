"""The work on rows when partitions are attached, detached or dropped. It fires no triggers."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from msgspec.structs import replace

from phantomdb.query._ext.rows.writing import RowDelete, RowInsert
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.columns import column_named
from phantomdb.query.catalog.objects import Action, Table
from phantomdb.query.catalog.work import RefuseRows, TransferRows
from phantomdb.query.errors import CheckViolation
from phantomdb.query.indexes.keys import Row
from phantomdb.query.indexes.terms import Choice, terms
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.work.in_groups import GroupWork, has_row_in_groups
from phantomdb.query.tables.work.reading import ALL_KEYS, KEY, RECORD, KeyRange, has_row, select, value_of
from phantomdb.query.values import Kind, Value

PAGE_ROWS = 512
_ORDERED_AS_STORED = (Kind.INT, Kind.TEXT, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID)


def _key_ranges(layout: TableLayout, condition: plan.Expression | None) -> list[KeyRange]:
    """Returns ranges that have all rows that meet the condition. They leave out the other partitions if the key begins
    with the column by which the table is divided."""
    first, keys = layout.table.key_places[0], layout.keys
    if condition is None:
        return [ALL_KEYS]
    if first.path or keys.conversions[0] is not None or keys.types[0].kind not in _ORDERED_AS_STORED:
        return [ALL_KEYS]
    bounds: dict[str, list[Value]] = {}
    for term in terms(conjuncts(condition), {first.column: first.column}):
        items = term.value.items if isinstance(term.value, Choice) else (term.value,)
        values = [
            item.value for item in items if isinstance(item, plan.Literal) and item.type.kind is term.side.type.kind
        ]
        if isinstance(term.side, plan.Column) and not term.path and len(values) == len(items):
            bounds[term.operator] = values
    if "=" in bounds:
        return [KeyRange((value,)) for value in dict.fromkeys(bounds["="])]
    (low,), (high,) = bounds.get(">=", [None]), bounds.get("<", [None])
    return [KeyRange((), low, high)]


def refuse_rows(rows: RowTransaction, item: RefuseRows, groups: GroupWork | None) -> None:
    layout = rows.layouts.of(item.before)
    if (is_found := has_row_in_groups(groups, rows, item.before, item.condition)) is None:
        is_found = any(has_row(rows, layout, item.condition, keys) for keys in _key_ranges(layout, item.condition))
    if is_found:
        raise CheckViolation(item.message, table=item.before.name)


def transfer_rows(rows: RowTransaction, item: TransferRows) -> None:
    """Moves or copies the rows that `item` describes to their new table. Raises ForeignKeyViolation if a row that
    leaves is referenced, and may raise all errors of writing rows."""
    catalog = rows.catalog
    rows.catalog = _with_old_bounds(_without_actions(catalog, item.table), item.before)
    try:
        _transfer(rows, item)
    finally:
        rows.catalog = catalog


def _transfer(rows: RowTransaction, item: TransferRows) -> None:
    statement, core, layout = RowStatement(rows), rows.transaction.core, rows.layouts.of(item.before)
    target = None if item.target is None else statement.writer(item.target, is_maintenance=True).rules
    columns = [value_of(column_named(item.before, column.name)) for column in (target.table.columns if target else ())]

    def write(found: Iterable[Row]) -> None:
        rest = iter(found)
        while page := list(islice(rest, PAGE_ROWS)):
            if target is not None:
                insert = RowInsert(target.inserting(tuple(range(len(columns)))), rows.sequences)
                insert.run(core, rows, [row[2:] for row in page], unfinished=statement.unfinished_for(target.number))
            if item.condition is not None:
                delete = RowDelete(statement.writer(item.table, is_maintenance=True).rules.deleting(), rows.sequences)
                delete.run(core, rows, page, unfinished=statement.unfinished_for(item.table))

    for keys in _key_ranges(layout, item.condition):
        select(rows, layout, [KEY, RECORD, *columns], write, item.condition, keys)
    statement.finish()


def _with_old_bounds(catalog: Catalog, before: Table) -> Catalog:
    """The indexes of a default partition cover the bounds of one that has left, but never had entries for its rows."""
    if not isinstance(table := catalog.get(before.id), Table):
        return catalog
    old = {index.id: index for index in before.indexes if index.partition is not None}
    indexes = tuple([old.get(index.id, index) for index in table.indexes])
    return catalog if indexes == table.indexes else catalog.with_object(replace(table, indexes=indexes))


def _without_actions(catalog: Catalog, table: int) -> Catalog:
    """Rows that leave with their partition take no rows of other tables along."""
    for user, _ in catalog.referencing(table):
        catalog = catalog.with_object(
            replace(
                user,
                foreign_keys=tuple(
                    [
                        replace(key, on_delete=Action.NO_ACTION) if key.target == table else key
                        for key in user.foreign_keys
                    ]
                ),
            )
        )
    return catalog
