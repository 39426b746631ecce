"""Rows that the row executor does not read from tables: generate_series(1, 3), unnest(t.tags), pg_class."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import zip_longest
from typing import Any

from phantomdb.query._ext.rows import INNER, FunctionRows, NestedLoop, Operator
from phantomdb.query._ext.rows.spilling import Spool, spooled
from phantomdb.query._ext.values import FunctionValue
from phantomdb.query.errors import DatetimeOutOfRange, QueryError
from phantomdb.query.executors.rows.parts import Assembly, NotForRows, PhysicalNode, Preference, Preparer
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Volatility, resolve
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import outputs

UNKNOWN_ROWS = 10.0  # assumed for a function


Row = tuple[object, ...]
Call = Callable[[Sequence[object]], Iterable[Row]]  # from the frame to a function's rows


def _caller(node: plan.TableFunction, *, is_in_from: bool) -> Callable[[Assembly], Call]:
    """Returns the function that compiles a call of a table function. Raises NotForRows if it is no table function, or
    a volatile one that would be called for each row."""
    try:
        resolved = resolve(node.name, [argument.type for argument in node.arguments])
    except QueryError:
        raise NotForRows from None
    overload, is_alone = resolved.overload, is_in_from and not facts(node).columns
    is_volatile = overload.volatility is Volatility.VOLATILE
    if (
        overload.kind is not FunctionKind.TABLE
        or (is_volatile and not is_alone and overload.operation is not Operation.DYNAMIC_QUERY)
        or (len(node.columns) < len(overload.columns))
    ):
        raise NotForRows
    python, is_strict, has_columns = overload.python, overload.is_strict, bool(overload.columns)

    def rows(*values: object) -> Iterable[tuple[object, ...]]:
        if is_strict and None in values:
            return ()
        produced: Iterable[Any] = python(*values)
        if node.ordinality is None:
            return map(tuple, produced) if has_columns else zip(produced)
        numbered = zip(produced, itertools.count(1), strict=False)
        return ((*row, number) for row, number in numbered) if has_columns else numbered

    is_users = node.operation in (Operation.ROUTINE, Operation.DYNAMIC_QUERY) or plan.calls_python(node)
    is_once = is_alone and (is_users or is_volatile)  # however many rows it is joined to

    def compiled(assembly: Assembly) -> Call:
        arguments = assembly.expressions(node.arguments)
        call = FunctionValue(rows, arguments, False)
        return _once(assembly, call, is_whole=node.operation is Operation.ROUTINE) if is_once else call

    return compiled


def table_function(preparer: Preparer, node: plan.TableFunction) -> PhysicalNode:
    """A function in FROM."""
    caller, columns = _caller(node, is_in_from=True), outputs(node)

    def make(assembly: Assembly) -> Operator:
        return FunctionRows(caller(assembly), assembly.block(columns))

    subplans = preparer.subplans(node.arguments)
    count = _row_count(node)
    return PhysicalNode(
        f"Function Scan on {_name(preparer, node)}",
        make,
        columns,
        count,
        ROW_COST * (1.0 + count) + sum(subplan.cost for subplan in subplans),
        subplans,
    )


def project_set(preparer: Preparer, node: plan.ProjectSet, wanted: Preference | None) -> PhysicalNode:
    """Functions in expressions. They are called when a row of the input has come, and read only as far as needed."""
    callers = [_caller(function, is_in_from=node.is_in_from) for function in node.functions]
    columns = [column for function in node.functions for column in function.columns]
    is_ordered_here = wanted is not None and any(key[0] == column.id for key in wanted.order for column in columns)
    below = preparer.node(node.input, None if is_ordered_here else wanted)

    def make(assembly: Assembly) -> Operator:
        source, calls = assembly.operator(below), [caller(assembly) for caller in callers]
        call = calls[0] if len(calls) == 1 else partial(_side_by_side, calls, node.functions)
        return NestedLoop(source, FunctionRows(call, assembly.block(columns)), INNER, (), ())

    subplans = preparer.subplans([argument for function in node.functions for argument in function.arguments])
    count = below.rows * max(map(_row_count, node.functions))
    return PhysicalNode(
        "ProjectSet",
        make,
        (*below.columns, *columns),
        count,
        below.cost + below.rows * (ROW_COST + sum(subplan.cost for subplan in subplans)) + ROW_COST * count,
        [below, *subplans],
        lambda: {"Functions": ", ".join(_name(preparer, function) for function in node.functions)},
        below.order,
        below.fixed,
        start_cost=below.start_cost,
    )


def _side_by_side(
    calls: Sequence[Call], functions: Sequence[plan.TableFunction], frame: Sequence[object]
) -> Iterator[Row]:
    nulls = [(None,) * len(function.columns) for function in functions]
    for rows in zip_longest(*[call(frame) for call in calls]):
        yield tuple([value for row, missing in zip(rows, nulls, strict=True) for value in row or missing])


def _name(preparer: Preparer, function: plan.TableFunction) -> str:
    source = preparer.catalog.get(plan.called_object(function) or 0)
    return plan.shown_name(function) if source is None else source.name


def virtual_table(preparer: Preparer, node: plan.VirtualTable, conditions: Sequence[plan.Expression]) -> PhysicalNode:
    """The rows that meet the conditions, of a data frame, a file, another node or a system table."""
    if isinstance(node, plan.FrameScan):
        return preparer.filtered(_frame_scan(node), conditions)
    if isinstance(node, plan.GivenRows):
        return preparer.filtered(_given_rows(node), conditions)
    from phantomdb.query.executors.rows.system_tables import system_table

    return system_table(preparer, node, conditions)


def _frame_scan(node: plan.FrameScan) -> PhysicalNode:
    """A data frame or file, which is read once however often a loop starts it."""
    columns, count = outputs(node), float(node.data.estimated_rows)

    def make(assembly: Assembly) -> Operator:
        rows = _once(assembly, lambda _frame: node.data.rows(node.positions))
        return FunctionRows(rows, assembly.block(columns))

    return PhysicalNode(f"Frame Scan on {node.name}", make, columns, count, 1.0 + count)


def _given_rows(node: plan.GivenRows) -> PhysicalNode:
    columns, positions = outputs(node), [item.stored for item in node.columns]

    def make(assembly: Assembly) -> Operator:
        evaluation = assembly.context
        rows = _once(assembly, lambda _frame: evaluation.parameters[node.parameter].rows(positions))
        return FunctionRows(rows, assembly.block(columns))

    return PhysicalNode(node.name, make, columns, float(node.row_count), 1.0 + node.row_count * ROW_COST)


def _once(assembly: Assembly, call: Call, *, is_whole: bool = False) -> Call:
    """Makes the call once in a run, and keeps its rows. It computes no more of them than are read, unless the call
    `is_whole`: it has computed all when it returns."""
    kept, key = assembly.context.kept, object()

    def rows(frame: Sequence[object]) -> Iterable[Row]:
        if key not in kept:
            kept[key] = spooled(call(frame), "function") if is_whole else (iter(call(frame)), Spool("function"))
        return kept[key] if is_whole else _replayed(*kept[key])

    return rows


def _replayed(rest: Iterator[Row], spool: Spool[Row]) -> Iterator[Row]:
    """The rows in the spool, and then the rest, which it adds. Several readers may take turns."""
    position = 0
    while True:
        while position < (stop := len(spool)):
            yield from spool.between(position, stop)
            position = stop
        if (row := next(rest, None)) is None:
            return
        spool.append(row)
        position += 1
        yield row


def _row_count(node: plan.TableFunction) -> float:
    values = [argument.value for argument in node.arguments if isinstance(argument, plan.Literal)]
    if len(values) < len(node.arguments) or node.operation is not Operation.SERIES:
        return UNKNOWN_ROWS
    try:
        start, stop, *steps = values
        return float(max(0.0, (stop - start) / (steps[0] if steps else 1)) + 1.0)  # type: ignore[operator]
    except (TypeError, ArithmeticError, DatetimeOutOfRange):
        return 400.0  # assumed for timestamps by an interval, such as the days of a year
