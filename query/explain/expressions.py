"""Expressions of a plan as text for people: columns by their names, conversions as ::type."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import astuple

from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Overload
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind
from phantomdb.query.values.casts import to_text

_BARE = {Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DECIMAL}


def printed(expression: plan.Expression | plan.SortKey) -> str:
    """The expression on one line."""
    match expression:
        case plan.SortKey():
            last = (
                " NULLS FIRST"
                if expression.nulls_first and not expression.is_descending
                else (" NULLS LAST" if expression.is_descending and not expression.nulls_first else "")
            )
            return f"{printed(expression.expression)}{' DESC' if expression.is_descending else ''}{last}"
        case plan.Column():
            return expression.name or f"c{expression.id}"
        case plan.Literal():
            return _literal(expression)
        case plan.Parameter():
            return f"${expression.index + 1}"
        case plan.Cast():
            return f"{printed(expression.argument)}::{expression.type}"
        case plan.Field():
            return ".".join([printed(expression.document), *expression.path])
        case plan.Default():
            return "DEFAULT"
        case plan.Case():
            branches = " ".join(f"WHEN {printed(test)} THEN {printed(value)}" for test, value in expression.branches)
            return f"CASE {branches} ELSE {printed(expression.default)} END"
        case plan.Subquery():
            left = ", ".join(map(printed, expression.left))
            return f"{left}{' ' if left else ''}{expression.operator}{expression.kind.value} (SubPlan)"
        case plan.Call():
            return _call(expression)
        case plan.AggregateCall():
            return _aggregate(expression)
        case plan.WindowCall():
            parts = []
            if expression.partition_by:
                parts.append("PARTITION BY " + ", ".join(map(printed, expression.partition_by)))
            if expression.order_by:
                parts.append("ORDER BY " + ", ".join(map(printed, expression.order_by)))
            return f"{printed(expression.call)} OVER ({' '.join(parts)})"
    raise AssertionError(type(expression).__name__)


def _literal(expression: plan.Literal) -> str:
    value = expression.value
    if value is None:
        return "NULL"
    text = to_text(value, expression.type)
    return text if expression.type.kind in _BARE else "'" + text.replace("'", "''") + "'"


def _call(expression: plan.Call) -> str:
    name, arguments = plan.shown_name(expression), [printed(item) for item in expression.arguments]
    if expression.operation is Operation.ROUTINE:
        return f"{function_name(expression)}({', '.join(arguments[3:])})"
    if expression.overload.is_internal:
        return _internal(expression.overload, arguments)
    if name in ("and", "or"):
        return "(" + f" {name.upper()} ".join(arguments) + ")"
    if name == "not":
        return f"NOT {arguments[0]}"
    if len(arguments) == 1 and name.startswith("is "):
        return f"{arguments[0]} {name.upper()}"
    if expression.operation is Operation.IN:
        return f"{arguments[0]} IN ({', '.join(arguments[1:])})"
    if len(arguments) > 2 and " " in name:
        return f"({arguments[0]} {name} {', '.join(arguments[1:])})"
    if not name.replace("_", "").isalnum():
        return f"({f' {name} '.join(arguments)})" if len(arguments) == 2 else f"{name}{arguments[0]}"
    return f"{name}({', '.join(arguments)})"


def _internal(overload: Overload, arguments: list[str]) -> str:
    """Returns the text for a call of an internal function. Most only convert or check a value, which then stands for
    the call."""
    return overload.shown_as.format(*arguments, all=", ".join(arguments), rest=", ".join(arguments[1:]))


def function_name(call: plan.Call | plan.TableFunction | plan.AggregateCall) -> str:
    """The name by which the user knows the function; for a sequence that is read as a table, that of the sequence."""
    catalog, number = context.current().catalog, plan.called_object(call)
    called = catalog.get(number) if number is not None and isinstance(catalog, Catalog) else None
    return plan.shown_name(call) if called is None else called.name


def table_call(call: plan.TableFunction) -> str:
    hidden = 3 if call.overload.is_internal else 0  # the id, and what Function.leading_arguments() adds
    return f"{function_name(call)}({', '.join(map(printed, call.arguments[hidden:]))})"


def _aggregate(expression: plan.AggregateCall) -> str:
    is_users = expression.operation is Operation.ROUTINE
    arguments = ", ".join(map(printed, expression.arguments[3 * is_users :])) or (
        "*" if expression.operation is Operation.COUNT else ""
    )
    order = " ORDER BY " + ", ".join(map(printed, expression.order_by)) if expression.order_by else ""
    text = f"{function_name(expression)}({'DISTINCT ' if expression.is_distinct else ''}{arguments}{order})"
    text = (
        _internal(expression.overload, [arguments + order])
        if expression.overload.is_internal and not is_users
        else text
    )
    return text if expression.condition is None else f"{text} FILTER (WHERE {printed(expression.condition)})"


def subqueries_in(node: plan.Node) -> Iterator[plan.Subquery]:
    """Yields the subqueries in the node's own expressions, not those in its inputs."""
    for value in astuple(node):
        if not isinstance(value, plan.Node):
            yield from _subqueries(value)


def _subqueries(value: object) -> Iterator[plan.Subquery]:
    if isinstance(value, plan.Subquery):
        yield value
    elif isinstance(value, tuple):
        for part in value:
            yield from _subqueries(part)
    elif isinstance(value, (plan.Expression, plan.Item, plan.SortKey)):
        yield from _subqueries(astuple(value))
