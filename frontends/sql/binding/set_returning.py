"""Set-returning functions in a SELECT list. Each call becomes a column, and queries.py joins the functions to FROM."""

from __future__ import annotations

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.syntax.parse import Node, kind_of, names_of
from phantomdb.plugin.errors import FeatureNotSupported
from phantomdb.plugin.plans import FunctionKind, plan, resolve
from phantomdb.plugin.values import array, record


def bind_set_call(
    binder: BaseExpressionBinder, name: str, arguments: list[plan.Expression], position: int | None
) -> plan.Expression:
    """SELECT unnest(a): a lateral join with the function. GROUP BY unnest(a) means the same call."""
    call = binder.builder.call(name, arguments, position)
    fields = resolve(name, [argument.type for argument in call.arguments]).overload.columns or ((name, call.type),)
    function = plan.TableFunction(
        name, call.arguments, tuple([binder.builder.column(type_, field) for field, type_ in fields])
    )
    columns = joined_call(binder, function, position).columns
    return columns[0] if len(columns) == 1 else binder.builder.row(record(*zip(*fields, strict=True)), columns)


def joined_call(binder: BaseExpressionBinder, function: plan.TableFunction, position: int | None) -> plan.TableFunction:
    """Joins a function to the rows of the SELECT list, unless the same call has been joined."""
    clause, set_calls = binder.clause, binder.queries.set_calls
    if (clause is not c.SELECT and clause is not c.GROUP_BY) or not set_calls:
        raise FeatureNotSupported(f"set-returning functions are not allowed in {clause.name}", position=position)
    if clause is c.GROUP_BY or len(function.columns) > 1:
        for earlier in set_calls[-1]:
            if (earlier.name, earlier.arguments) == (function.name, function.arguments):
                return earlier
    set_calls[-1].append(function)
    return function


def record_columns(binder: BaseExpressionBinder, node: Node) -> NamedColumns | None:
    """SELECT (jsonb_each(a)).*: the columns of a function whose rows have several. None: it is not such a call."""
    set_calls = binder.queries.set_calls
    if kind_of(node) != "FuncCall" or binder.clause is not c.SELECT or not set_calls:
        return None
    body = node["FuncCall"]
    name, nodes = names_of(body["funcname"])[-1], body.get("args", [])
    if binder.builder.kind_of(name, len(nodes)) is not FunctionKind.TABLE:
        return None
    call = binder.builder.call(name, binder.bind_all(nodes), body.get("location"))
    columns = resolve(name, [argument.type for argument in call.arguments]).overload.columns
    if not columns:
        return None
    for earlier in set_calls[-1]:  # (f(a)).x and (f(a)).y share their rows
        if (earlier.name, earlier.arguments) == (name, call.arguments):
            return [(column.name, column) for column in earlier.columns]
    results = tuple([binder.builder.column(type_, column) for column, type_ in columns])
    set_calls[-1].append(plan.TableFunction(name, call.arguments, results))
    return [(column.name, column) for column in results]


def in_step(functions: list[plan.TableFunction]) -> plan.TableFunction:
    """Set-returning functions of one SELECT list: their first rows together, then the second ones, NULL for those that
    have no more."""
    if len(functions) == 1:
        return functions[0]
    columns = tuple(column for function in functions for column in function.columns)
    arrays = tuple(
        plan.Subquery(array(column.type), plan.SubqueryKind.ARRAY, function, (column,))
        for function in functions
        for column in function.columns
    )
    # two functions give each column: the one in the subquery, and unnest
    return plan.TableFunction("unnest", arrays, columns)
