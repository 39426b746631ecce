"""Which parameters of a statement say where its row lies, so that a client can send it to that row's node.

The answer is a hint: a statement that also touches other rows only takes longer.
"""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Table
from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk

Route = list[tuple[int, int]]  # for each column of PARTITION BY HASH: the index of its parameter, and its Kind


def route_of(statement: plan.Statement, catalog: Catalog) -> Route | None:
    """Returns the route of a statement, or None if no sharded table has all its hashed columns given by parameters."""
    if isinstance(statement, plan.Update | plan.Delete) and statement.old:  # triggers on a view: see is_routed()
        return None
    for number, given in _given(statement):
        table = catalog.get(number)
        if isinstance(table, Table) and is_routed(table) and given.keys() >= {*table.spread_by}:
            return [(given[column], int(table.column_by_id(column).type.kind)) for column in table.spread_by]
    return None


def is_routed(table: Table) -> bool:
    """Whether a client may send statements on the table to a row's node. A table without a primary key is sharded by
    numbers that no client knows. A trigger may leave something in its session, such as the value for currval()."""
    return bool(table.spread_by) and not table.has_hidden_key and not table.triggers


def _given(statement: plan.Statement) -> Iterator[tuple[int, dict[int, int]]]:
    """Yields each table that the statement writes or scans, with the parameters to which its stored columns are
    equal."""
    if isinstance(statement, plan.Insert):
        source = statement.source
        values: dict[plan.Expression, plan.Expression] = (
            dict(zip(source.columns, source.rows[0], strict=True)) if isinstance(source, plan.Values) else {}
        )
        yield (
            statement.table,
            {
                assignment.target: parameter.index
                for assignment in statement.assignments
                if isinstance(
                    parameter := _bare(values.get(_bare(assignment.expression), assignment.expression)), plan.Parameter
                )
            },
        )
        return
    parts = list(walk(statement))
    equal = {
        column.id: parameter.index
        for part in parts
        if isinstance(part, plan.Call) and part.operation is Operation.EQUAL
        for column, parameter in (map(_bare, part.arguments), map(_bare, reversed(part.arguments)))
        if isinstance(column, plan.Column) and isinstance(parameter, plan.Parameter)
    }
    for scan in parts:
        if isinstance(scan, plan.Scan):
            yield (
                scan.table,
                {
                    scanned.source: equal[scanned.column.id]
                    for scanned in scan.columns
                    if isinstance(scanned.source, int) and scanned.column.id in equal
                },
            )


def _bare(expression: plan.Expression) -> plan.Expression:
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    return expression
