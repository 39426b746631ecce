"""Takes exact averages apart, so that one executor can add the values up and the other divide.

    avg(x)      ->      sum(x) / count(x)

DuckDB has one scale for a column, and ours for averages holds 14 digits before the point. Those of 64-bit ids or of
nanoseconds have more. The sums still fit, and the row executor divides them with all of PostgreSQL's digits.
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.functions import registry
from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import outputs, transform, walk
from phantomdb.core.values import BIGINT, NUMERIC


def with_divisions(query: plan.Query) -> plan.Query | None:
    """Returns the query with each exact average as a sum divided by a count, or None if it has no such average."""
    if not any(
        isinstance(part, plan.Aggregate) and any(map(_is_average, part.aggregates)) for part in walk(query.plan)
    ):
        return None
    return replace(query, plan=transform(query.plan, _divided))


def _is_average(item: plan.Item) -> bool:
    call = item.expression
    return isinstance(call, plan.AggregateCall) and call.operation is Operation.AVERAGE and call.type == NUMERIC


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
        sum_type = registry.resolve("sum", [call.arguments[0].type]).result
        parts = [
            plan.Item(plan.extra_column(type_), replace(call, type=type_, name=name))
            for name, type_ in (("sum", sum_type), ("count", BIGINT))
        ]
        aggregates += parts
        quotients[item.column] = plan.Call(NUMERIC, "/", tuple([plan.Cast(NUMERIC, part.column) for part in parts]))
    items = [plan.Item(column, quotients.get(column, column)) for column in outputs(node)]
    return plan.Project(replace(node, aggregates=tuple(aggregates)), tuple(items))
