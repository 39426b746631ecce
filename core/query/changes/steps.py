"""Runs statements in several steps: later steps read what a change in WITH or a subquery FOR UPDATE returns.

    WITH moved AS (DELETE FROM item WHERE old RETURNING *) INSERT INTO archive SELECT * FROM moved

    1. the DELETE runs, and its rows are kept
    2. the INSERT runs with these rows as VALUES in place of `moved`

As in PostgreSQL, all steps see the tables as they were before the first one, so a table that one step changes and a
later one reads is read in advance. The caller ends all changes together (execution.py).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from phantomdb.core.errors.statements import CardinalityViolation
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import transform, walk
from phantomdb.core.query.result import TO_STORE, Result

Row = tuple[Any, ...]
Execute = Callable[[plan.Statement, Sequence[Any], str], Result]  # (statement, parameters, tag)
T = TypeVar("T")


def run(execute: Execute, steps: plan.Steps, parameters: Sequence[Any], tag: str) -> Result:
    """Calls `execute` for each statement. CardinalityViolation: a subquery gives more than one row."""
    values = list(parameters)
    statements: list[plan.Query | plan.Change] = [*(step.statement for step in steps.before), steps.last]
    _read_ahead(execute, statements, parameters)
    for index, step in enumerate(steps.before):
        result = execute(statements[index], values, "")
        step_rows = result.fetchall() if result.has_rows else []
        if step.parameter is None:
            statements[index + 1 :] = [
                _with_rows(statement, step.table, step_rows) for statement in statements[index + 1 :]
            ]
            continue
        if not step.is_array and len(step_rows) > 1:
            raise CardinalityViolation("more than one row returned by a subquery used as an expression")
        values += [None] * (step.parameter + 1 - len(values))
        column = [row[0] for row in step_rows]
        values[step.parameter] = column if step.is_array else column[0] if column else None
    return execute(statements[-1], values, tag)


def _with_rows(statement: T, table: int, rows: Sequence[Row]) -> T:
    """The statement with the rows of a step as VALUES where it reads them."""
    return transform(
        statement,
        lambda part: _values(part.columns, rows) if isinstance(part, plan.CommonScan) and part.table == table else part,
    )


def _values(columns: Sequence[plan.Column], rows: Sequence[Row]) -> plan.Values:
    types = [column.type for column in columns]
    return plan.Values(tuple(columns), tuple([tuple(map(plan.Literal, types, row)) for row in rows]))


def _read_ahead(execute: Execute, statements: list[Any], parameters: Sequence[Any]) -> None:
    """Replaces scans of tables that an earlier statement changes by their present rows."""
    changed: set[int] = set()
    for index, statement in enumerate(statements):
        if changed and any(isinstance(part, plan.Scan) and part.table in changed for part in walk(statement)):

            def read(part: Any) -> Any:
                if not isinstance(part, plan.Scan) or part.table not in changed or part.as_of is not None:
                    return part
                columns = tuple(item.column for item in part.columns)
                query = plan.Query(part, ("",) * len(columns), columns)
                return _values(columns, execute(query, parameters, TO_STORE).fetchall())

            statements[index] = transform(statement, read)
        if not isinstance(statement, plan.Query):
            changed.add(statement.table)
