"""Rows that the row executor does not read from tables: generate_series(1, 3), unnest(t.tags), pg_class."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from phantomdb.core import context
from phantomdb.core._ext.rows.row_operators import FunctionRows, Operator
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.functions.registry import FunctionKind, Volatility, resolve
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import facts
from phantomdb.core.query.rows.parts import ROW_COST, Assembly, NotForRows, PhysicalNode, Preparer
from phantomdb.core.values import TEXT, Kind

UNKNOWN_ROWS = 10.0  # assumed for a function
CATALOG_ROWS = 100.0  # ... and for a table of the catalog


def table_function(preparer: Preparer, node: plan.TableFunction) -> PhysicalNode:
    """NotForRows: the function is volatile, or not a table function."""
    try:
        resolved = resolve(node.name, [argument.type for argument in node.arguments])
    except QueryError:
        raise NotForRows from None
    overload = resolved.overload
    if (
        overload.kind is not FunctionKind.TABLE
        or overload.volatility is Volatility.VOLATILE
        or (len(node.columns) < len(overload.columns))
    ):
        raise NotForRows
    python, is_strict, has_columns = overload.python, overload.is_strict, bool(overload.columns)
    columns = node.columns if node.ordinality is None else (*node.columns, node.ordinality)

    def rows(values: Sequence[Any]) -> Iterable[tuple[Any, ...]]:
        if is_strict and None in values:
            return ()
        produced: Iterable[Any] = python(*values)
        if node.ordinality is None:
            return map(tuple, produced) if has_columns else ((value,) for value in produced)
        return ((*row, number) if has_columns else (row, number) for number, row in enumerate(produced, 1))

    def make(assembly: Assembly) -> Operator:
        arguments = assembly.expressions(node.arguments)
        kept, key = assembly.context.kept, object()

        def call(frame: Sequence[Any]) -> Iterable[tuple[Any, ...]]:
            return rows([argument(frame) for argument in arguments])

        def call_once(frame: Sequence[Any]) -> Any:
            if key not in kept:
                kept[key] = list(call(frame))
            return kept[key]

        is_once = node.name in plan.ROUTINE_CALLS and not facts(node).columns  # however many rows it is joined to
        return FunctionRows(call_once if is_once else call, assembly.block(columns))

    subplans = preparer.subplans(node.arguments)
    count = _row_count(node)
    routine = preparer.catalog.get(plan.called_routine(node) or 0)
    return PhysicalNode(
        f"Function Scan on {(routine or node).name}",
        make,
        columns,
        count,
        ROW_COST * (1.0 + count) + sum(subplan.cost for subplan in subplans),
        subplans,
    )


def _lookup(columns: Sequence[plan.Column], conditions: Sequence[plan.Expression]) -> tuple[int, plan.Column] | None:
    """(position of a column, the column of an outer query that a condition requires it to equal)"""
    for condition in conditions:
        if isinstance(condition, plan.Call) and condition.name == "=":
            for own, outer in (condition.arguments, condition.arguments[::-1]):
                if (
                    own in columns
                    and isinstance(outer, plan.Column)
                    and outer not in columns
                    and (own.type.kind is Kind.INT or own.type == TEXT)
                ):
                    return columns.index(own), outer
    return None


def virtual_table(
    preparer: Preparer, node: plan.VirtualTable, conditions: Sequence[plan.Expression] = ()
) -> PhysicalNode:
    """A table of pg_catalog or information_schema. It may leave out rows for which one of `conditions` is not true:
    clients ask for the columns or the comment of each table in a subquery."""
    from phantomdb.core.catalog import system

    schema, _, name = node.name.rpartition(".")
    table, columns = system.find(schema, name), tuple([item.column for item in node.columns])
    assert table is not None

    def make(assembly: Assembly) -> Operator:
        assembly.needs_rows, evaluation, key = True, assembly.context, object()

        def call(_frame: Sequence[Any]) -> Any:
            if key not in evaluation.kept:
                fields = partial(preparer.engine.fields.columns, rows=evaluation.rows)
                evaluation.kept[key] = list(
                    table.rows(
                        system.VirtualContext(preparer.catalog, context.current().database, columns=fields),
                        [item.stored for item in node.columns],
                    )
                )
            return evaluation.kept[key]

        if (lookup := _lookup(columns, conditions)) is None:
            return FunctionRows(call, assembly.block(columns))
        position, (outer,), by_value = lookup[0], assembly.expressions(lookup[1:]), object()

        def look_up(frame: Sequence[Any]) -> Any:
            if by_value not in evaluation.kept:
                groups = evaluation.kept[by_value] = {}
                for row in call(frame):
                    groups.setdefault(row[position], []).append(row)
            return evaluation.kept[by_value].get(outer(frame), ())

        return FunctionRows(look_up, assembly.block(columns))

    return PhysicalNode(f"Catalog Scan on {node.name}", make, columns, CATALOG_ROWS, ROW_COST * CATALOG_ROWS)


def _row_count(node: plan.TableFunction) -> float:
    values = [argument.value for argument in node.arguments if isinstance(argument, plan.Literal)]
    if len(values) < len(node.arguments) or node.name != "generate_series":
        return UNKNOWN_ROWS
    try:
        start, stop, *steps = values
        return float(max(0.0, (stop - start) / (steps[0] if steps else 1)) + 1.0)  # type: ignore[operator]
    except (TypeError, ZeroDivisionError, ArithmeticError):
        return 400.0  # assumed for moments by an interval, such as the days of a year
