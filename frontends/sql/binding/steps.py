"""Steps that run before their statement: changes in WITH, and subqueries FOR UPDATE (changes/steps.py)."""

from __future__ import annotations

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder, CommonTable
from phantomdb.frontends.sql.syntax.parse import Node, location_of
from phantomdb.plugin.errors import FeatureNotSupported, SyntaxFailure
from phantomdb.plugin.plans import plan
from phantomdb.plugin.values import array


def is_step(query: Node) -> bool:
    """Whether a query in WITH or FROM changes or locks rows."""
    return "SelectStmt" not in query or "lockingClause" in query["SelectStmt"]


def step_table(queries: BaseQueryBinder, node: Node) -> CommonTable:
    """Adds a step in WITH or FROM, whose rows become a table."""
    _require_allowed(queries, node)
    statement: plan.Query | plan.Change
    names, columns = tuple[str, ...](), tuple[plan.Column, ...]()
    if "SelectStmt" in node:
        statement = queries.resolve_types(queries.bind(node, may_lock=True))
        names, columns = statement.names, statement.columns
    else:
        statement = queries.change(node)
        returning = None if isinstance(statement, plan.Merge) else statement.returning
        if returning is not None:
            names, columns = returning.names, tuple(item.column for item in returning.items)
    number = queries.new_table()
    queries.steps.append(plan.Step(statement, columns, number))
    return number, names, tuple(column.type for column in columns)


def step_value(queries: BaseQueryBinder, node: Node, *, is_array: bool) -> plan.Parameter:
    """Adds a step in an expression. Its value, or the array of its values, becomes one more parameter of the
    statement."""
    _require_allowed(queries, node)
    query = queries.resolve_types(queries.bind(node, may_lock=True))
    if len(query.columns) != 1:
        raise SyntaxFailure("subquery must return only one column", position=location_of(node))
    type_, types = query.columns[0].type, queries.builder.parameter_types
    types.append(array(type_) if is_array else type_)
    queries.steps.append(plan.Step(query, query.columns, parameter=len(types) - 1, is_array=is_array))
    return plan.Parameter(types[-1], len(types) - 1)


def _require_allowed(queries: BaseQueryBinder, node: Node) -> None:
    if not queries.may_have_steps:
        raise FeatureNotSupported("a change of rows or FOR UPDATE inside of a query here", position=location_of(node))
