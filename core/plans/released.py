"""Turns the forms in which frontends written for earlier releases lock and change rows into the nodes of one plan."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.plans import plan
from phantomdb.core.plans.locks import locked
from phantomdb.core.plans.rewrite import transform

_FIRST_TABLE = 1 << 31  # above the numbers that a frontend gives its common tables


def as_one_plan(statement: plan.Statement | plan.Steps) -> plan.Statement:
    """The statement without Steps and without `Query.locks`."""
    if isinstance(statement, plan.Steps):
        return _without_steps(statement)
    if isinstance(statement, plan.Query) and (clause := statement.locks) is not None:
        locks = [replace(lock, wait=clause.wait) for lock in clause.rows]
        return replace(statement, plan=locked(statement.plan, locks), locks=None)
    return statement


def _without_steps(steps: plan.Steps) -> plan.Statement:
    tables: list[plan.CommonTable] = []
    values: dict[int, plan.Subquery] = {}  # by the index of the parameter

    def with_value(part: plan.Part) -> plan.Part:
        if not isinstance(part, plan.Parameter) or part.index not in values:
            return part
        return replace(values[part.index], type=part.type)

    for step in steps.before:
        statement = transform(as_one_plan(step.statement), with_value)
        node = statement.plan if isinstance(statement, plan.Query) else plan.Modify(statement)
        number = step.table if step.parameter is None else _FIRST_TABLE + step.parameter
        tables.append(plan.CommonTable(number, node, step.columns))
        if step.parameter is not None:
            columns = (plan.extra_column(step.columns[0].type),)
            kind = plan.SubqueryKind.ARRAY if step.is_array else plan.SubqueryKind.SCALAR
            values[step.parameter] = plan.Subquery(columns[0].type, kind, plan.CommonScan(number, columns), columns)
    last = transform(as_one_plan(steps.last), with_value)
    if isinstance(last, plan.Query):
        return replace(last, plan=plan.With(tuple(tables), last.plan))
    return replace(last, source=plan.With(tuple(tables), last.source))
