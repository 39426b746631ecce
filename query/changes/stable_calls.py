"""STABLE functions see the tables as they were when the statement began, so their calls precede its first change.

    INSERT INTO t (id) VALUES (1), (2)      n DEFAULT f()       ->  INSERT INTO t (id, n) VALUES (1, f()), (2, f())

The row writer computes a default when the turn of its row has come. Given values are computed earlier, or else without
the statement's writes in sight (sessions/earlier_view.py).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Function, View
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, WRITES, facts
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_Assignments = tuple[plan.Assignment, ...]
_Defaults = Mapping[int, plan.Expression]  # by the id of the column


def stable_defaults(catalog: Catalog, table: int) -> _Defaults:
    """The defaults that call a user's STABLE function. A view has none."""
    if isinstance(catalog.get(table), View):
        return {}
    return {
        column.id: column.default.bound
        for column in catalog.table(table).columns
        if column.default is not None and calls_stable(column.default.bound, catalog)
    }


def with_early_calls(statement: plan.Change, catalog: Catalog) -> plan.Change:
    defaults = stable_defaults(catalog, statement.table)
    if defaults and isinstance(statement, plan.Insert) and (conflict := statement.on_conflict):
        conflict = replace(conflict, assignments=_written_out(conflict.assignments, defaults))
        statement = replace(statement, on_conflict=conflict)
    match statement:
        case plan.Insert(source=plan.Values() as values):
            return _of_values(statement, values, defaults)
        case plan.Insert() if defaults:
            return replace(statement, assignments=_completed(statement.assignments, defaults))
        case plan.Update() if defaults:
            return replace(statement, assignments=_written_out(statement.assignments, defaults))
        case plan.Merge() if defaults:
            return replace(
                statement,
                clauses=tuple(
                    [
                        replace(
                            clause,
                            assignments=(_completed if clause.action is plan.MergeAction.INSERT else _written_out)(
                                clause.assignments, defaults
                            ),
                        )
                        for clause in statement.clauses
                    ]
                ),
            )
    return statement


def _of_values(statement: plan.Insert, values: plan.Values, defaults: _Defaults) -> plan.Insert:
    writes = any(facts(cell).traits & WRITES for row in values.rows for cell in row)
    if not defaults or (not writes and len(values.rows) == 1):
        return statement
    of_column = {item.expression: defaults[item.target] for item in statement.assignments if item.target in defaults}
    rows = tuple(
        [
            tuple(
                [
                    of_column.get(column, cell) if isinstance(cell, plan.Default) else cell
                    for column, cell in zip(values.columns, row, strict=True)
                ]
            )
            for row in values.rows
        ]
    )
    assignments = _completed(statement.assignments, defaults)
    return replace(statement, source=replace(values, rows=rows), assignments=assignments)


def _written_out(assignments: _Assignments, defaults: _Defaults) -> _Assignments:
    return tuple(
        [
            replace(item, expression=defaults[item.target])
            if isinstance(item.expression, plan.Default) and item.target in defaults
            else item
            for item in assignments
        ]
    )


def _completed(assignments: _Assignments, defaults: _Defaults) -> _Assignments:
    named = {item.target for item in assignments}
    return (
        *_written_out(assignments, defaults),
        *[plan.Assignment(number, default) for number, default in defaults.items() if number not in named],
    )


def calls_stable(expression: plan.Expression, catalog: Catalog) -> bool:
    """Whether the expression calls a user's STABLE function."""
    return bool(facts(expression).traits & ROUTINE) and any(
        isinstance(function := catalog.get(plan.called_routine(part) or 0), Function)
        and function.volatility == "stable"
        for part in walk(expression)
    )
