"""Takes exact averages apart, so that one executor can add the values up and the other divide.

    avg(x)      ->      sum(x) / count(x)

DuckDB has one scale for a column, and ours for averages holds 14 digits before the point. Those of 64-bit ids or of
nanoseconds have more. The sums still fit, and the row executor divides them with all of PostgreSQL's digits.

It also spares a query for the top groups the divisions of all others.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from phantomdb.query.functions import registry
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, references, transform, walk
from phantomdb.query.values import BIGINT, NUMERIC, Type, decimal

TOP_GROUPS_MAX = 100  # for more, dividing all at once may cost less


def with_divisions(query: plan.Query) -> plan.Query | None:
    """Returns the query with each exact average as a sum divided by a count, or None if it has no such average."""
    if not any(
        isinstance(part, plan.Aggregate) and any(map(_is_average, part.aggregates)) for part in walk(query.plan)
    ):
        return None
    return replace(query, plan=transform(query.plan, _divided))


def with_late_divisions(node: plan.Node, parameters: Sequence[object]) -> plan.Node:
    """Returns a query's plan, which divides after its ORDER BY and LIMIT if these need no exact average."""
    match node:
        case plan.Project(input=plan.Limit()):
            return replace(node, input=with_late_divisions(node.input, parameters))
        case plan.Limit(input=plan.Sort(input=plan.Project(input=plan.Aggregate() as groups) as listed) as sort):
            count = _constant(node.count, parameters)
        case _:
            return node
    if not isinstance(count, int) or count > TOP_GROUPS_MAX or facts(node).traits & (SUBQUERY | VOLATILE):
        return node
    if not isinstance(divided := _divided(groups), plan.Project):
        return node
    averages = {item.column.id for item in groups.aggregates if _is_average(item)}
    late = [item for item in listed.items if references(item.expression) & averages]
    if references(sort.keys) & {item.column.id for item in late}:
        return node
    sums = outputs(divided.input)
    early = [item for item in listed.items if item not in late and item.column not in sums]
    top = replace(node, input=replace(sort, input=plan.Project(divided.input, (*passed(sums), *early))))
    # Without a projection of its own, the LIMIT would be printed into the SELECT that divides.
    quotients = plan.Project(
        plan.Project(top, passed(outputs(top))), (*divided.items, *passed([item.column for item in early]))
    )
    return plan.Project(quotients, (*passed([item.column for item in listed.items if item not in late]), *late))


def _constant(value: plan.Expression | None, parameters: Sequence[object]) -> object:
    match value:
        case plan.Cast():
            return _constant(value.argument, parameters)
        case plan.Parameter():
            return parameters[value.index]
    return value.value if isinstance(value, plan.Literal) else None


def passed(columns: Sequence[plan.Column]) -> tuple[plan.Item, ...]:
    return tuple([plan.Item(column, column) for column in columns])


def is_average(call: plan.Expression) -> bool:
    return isinstance(call, plan.AggregateCall) and call.operation is Operation.AVERAGE and call.type == NUMERIC


def _is_average(item: plan.Item) -> bool:
    return is_average(item.expression)


def quotient_of(
    average: plan.AggregateCall, new_column: Callable[[Type], plan.Column]
) -> tuple[list[plan.Item], plan.Expression]:
    """Returns the sum and the count of an average's values, and their quotient."""
    sum_type = registry.resolve("sum", [average.arguments[0].type]).result
    parts = [
        plan.Item(new_column(type_), replace(average, type=type_, name=name))
        for name, type_ in (("sum", sum_type), ("count", BIGINT))
    ]
    total, count = plan.Cast(NUMERIC, parts[0].column), plan.Cast(decimal(DECIMAL_DIGITS_MAX), parts[1].column)
    return parts, plan.Call(NUMERIC, "/", (total, count))


def _divided(node: object) -> object:
    if not isinstance(node, plan.Aggregate) or not any(map(_is_average, node.aggregates)):
        return node
    aggregates: list[plan.Item] = []
    quotients: dict[plan.Column, plan.Expression] = {}
    for item in node.aggregates:
        if not _is_average(item):
            aggregates.append(item)
            continue
        call = item.expression
        assert isinstance(call, plan.AggregateCall)
        parts, quotients[item.column] = quotient_of(call, plan.extra_column)
        aggregates += parts
    items = [plan.Item(column, quotients.get(column, column)) for column in outputs(node)]
    return plan.Project(replace(node, aggregates=tuple(aggregates)), tuple(items))
