"""The type that PostgreSQL gives an output of a query. Plans also know the digits of computed numerics; it does not."""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.builder import Builder
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.values import Kind, Type
from phantomdb.core.values.coercion import without_parameters


def declared_type(node: plan.Node, column: plan.Column, *, must_be_certain: bool = False) -> Type:
    """Returns the type of an output of `node`. A numeric keeps its digits if they are a stored column's or a cast's.

    A plan does not show whether a NULL had a cast, nor usually a cast that only lifts the digits. Values that a UNION
    or an expression chooses from often have these, so with `must_be_certain` such a choice has no digits."""
    if column.type.kind is not Kind.DECIMAL or column.type.precision is None:
        return column.type
    origins, waiting = _origins(node), list[plan.Expression]([column])
    while waiting:
        value = waiting.pop()
        sources = origins.pop(value.id, ()) if isinstance(value, plan.Column) else _sources(value)
        is_choice = sources and (len(sources) > 1 or not isinstance(value, plan.Column))
        if sources is None or value.type != column.type or (must_be_certain and is_choice):
            return without_parameters(column.type)
        waiting += sources
    return column.type


def with_lifting_shown(converted: plan.Expression, target: Type) -> plan.Expression:
    """Returns the result of a cast to `target`. If the cast only lifts the digits of a numeric, it is given a step that
    changes no value, by which declared_type() knows."""
    is_lifted = target.kind is Kind.DECIMAL and target.precision is None and converted.type.precision is not None
    is_constant = isinstance(converted, plan.Literal)
    return plan.Cast(converted.type, converted, False) if is_lifted and not is_constant else converted


def with_lifting_hidden(part: object) -> object:
    """Takes the step of with_lifting_shown() away, which would keep an index of the value from serving."""
    match part:
        case plan.Cast(is_explicit=False) if part.type.kind is Kind.DECIMAL and part.type == part.argument.type:
            return part.argument
    return part


def _origins(node: plan.Node) -> dict[int, Sequence[plan.Expression]]:
    """Returns the expressions from which each column that is not stored takes its values."""
    parts, origins, items = list(walk(node)), dict[int, Sequence[plan.Expression]](), list[plan.Item]()
    common = {table.id: table.outputs for part in parts if isinstance(part, plan.With) for table in part.tables}

    def add(columns: Sequence[plan.Column], *rows: Sequence[plan.Expression]) -> None:
        origins.update({column.id: values for column, *values in zip(columns, *rows, strict=True)})

    for part in parts:
        match part:
            case plan.Project():
                items += part.items
            case plan.Aggregate():
                items += (*part.keys, *part.aggregates)
            case plan.Window():
                items += part.items
            case plan.Values():
                add(part.columns, *part.rows)
            case plan.SetOperation():
                add(part.columns, part.left_columns, part.right_columns)
            case plan.CommonScan() if part.table in common:
                add(part.columns, common[part.table])
    return origins | {item.column.id: [item.expression] for item in items if item.column != item.expression}


def _sources(value: plan.Expression) -> Sequence[plan.Expression] | None:
    """Returns the expressions that this one chooses from, none if it declares its digits, or None if it computes."""
    match value:
        case plan.Cast(is_explicit=True):
            return ()
        case plan.Literal():  # a quoted one takes the type of its cast
            return () if value.type != Builder().literal(value.value).type else None
        case plan.Call(operation=Operation.COALESCE | Operation.EXTREME):
            return value.arguments
        case plan.Call(operation=Operation.NULL_IF):
            return value.arguments[:1]
        case plan.Case() if value.default != plan.Literal(value.type, None):
            return (*[result for _, result in value.branches], value.default)
        case plan.Subquery():
            return value.outputs
    return None
