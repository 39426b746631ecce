"""The work on rows when partitions are attached, detached or dropped. It fires no triggers."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Action, Table
from phantomdb.core.catalog.work import RefuseRows, TransferRows
from phantomdb.core.errors.statements import CheckViolation
from phantomdb.core.indexes.keys import ByteRange, Row
from phantomdb.core.indexes.terms import Choice, terms
from phantomdb.core.plans import plan
from phantomdb.core.plans.conditions import conjuncts
from phantomdb.core.plans.evaluate import compile_expression
from phantomdb.core.plans.facts import facts
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.tables.statement import RowStatement
from phantomdb.core.values import Kind, Value

PAGE_ROWS = 4096
_ORDERED_AS_STORED = (Kind.INT, Kind.TEXT, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID)


def _matching(rows: RowTransaction, item: TransferRows | RefuseRows) -> Iterator[tuple[bytes, Row]]:
    layout = rows.layouts.of(item.before)
    if item.condition is None:
        return rows.scan(layout)
    keys = _row_keys(rows, layout, item.condition)
    return ((key, row) for key in keys if (row := rows.get(layout, key)) is not None)


def _row_keys(rows: RowTransaction, layout: TableLayout, condition: plan.Expression) -> Iterator[bytes]:
    """Yields the keys of the rows that meet the condition. Only its columns are decoded, since most rows belong to
    other partitions."""
    core, columns = rows.transaction.core, sorted(facts(condition).columns)
    holds = compile_expression(condition, {number: at for at, number in enumerate(columns)}, EvaluationContext())
    reader = layout.reader(core.engine, [*columns, plan.ROW_KEY])
    for start, stop in _key_ranges(layout, condition):
        while page := reader.range(core, start, stop, PAGE_ROWS):
            yield from [row[-1] for row in filter(holds, page)]
            start = layout.key_of(page[-1][-1]) + b"\0"


def _key_ranges(layout: TableLayout, condition: plan.Expression) -> list[ByteRange]:
    """Returns ranges that have all rows that meet the condition. They leave out the other partitions if the key begins
    with the column by which the table is divided."""
    first, keys = layout.table.key_places[0], layout.keys
    if first.path or keys.conversions[0] is not None or keys.types[0].kind not in _ORDERED_AS_STORED:
        return [layout.range()]
    bounds: dict[str, list[Value]] = {}
    for term in terms(conjuncts(condition), {first.column: first.column}):
        items = term.value.items if isinstance(term.value, Choice) else (term.value,)
        values = [
            item.value for item in items if isinstance(item, plan.Literal) and item.type.kind is term.side.type.kind
        ]
        if isinstance(term.side, plan.Column) and not term.path and len(values) == len(items):
            bounds[term.operator] = values
    if "=" in bounds:
        return sorted({keys.range([value]) for value in bounds["="]})
    (low,), (high,) = bounds.get(">=", [None]), bounds.get("<", [None])
    return [keys.range((), low, high, high_inclusive=False)]


def refuse_rows(rows: RowTransaction, item: RefuseRows) -> None:
    if next(_matching(rows, item), None) is not None:
        raise CheckViolation(item.message, table=item.before.name)


def transfer_rows(rows: RowTransaction, item: TransferRows) -> None:
    """Moves or copies the rows that `item` describes to their new table. Raises ForeignKeyViolation if a row that
    leaves is referenced, and may raise all errors of writing rows."""
    catalog, names = rows.catalog, [column.name for column in item.before.columns]
    rows.catalog = _with_old_bounds(_without_actions(catalog, item.table), item.before)
    try:
        statement = RowStatement(rows)
        target = None if item.target is None else statement.writer(item.target, is_upkeep=True)
        positions = [names.index(column.name) for column in (target.layout.table.columns if target else ())]
        for key, row in _matching(rows, item):
            if target is not None:
                target.insert([row[position] for position in positions])
            if item.condition is not None:
                statement.writer(item.table, is_upkeep=True).delete(key)
        statement.finish()
    finally:
        rows.catalog = catalog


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
