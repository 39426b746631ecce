"""Splits an aggregation in two: each group aggregates its own rows, and the statement's node combines the results.

                      in a group                             at the statement's node
count(x)              n = count(x)                           coalesce(sum(n), 0)
sum(x), min(x), ...   s = sum(x)                             sum(s)
avg(x)                s = sum(x), n = count(x)               sum(s) / sum(n)
stddev(x), corr(y, x) p = its sums and squares               combine('stddev', p)
f(DISTINCT x)         x is one more key                      f(DISTINCT x)
count(DISTINCT x)     that count, if equal x lie together    coalesce(sum(n), 0)
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from phantomdb.query.functions import registry
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import outputs
from phantomdb.query.values import BIGINT, DOUBLE, INTERVAL, NUMERIC, TEXT, Kind, Type

_OF_THEMSELVES = (Operation.SUM, Operation.MINIMUM, Operation.MAXIMUM)


def split(
    node: plan.Aggregate, lie_together: Callable[[tuple[plan.Expression, ...]], bool]
) -> tuple[plan.Aggregate, Callable[[plan.Node], plan.Node]] | None:
    """Returns the partial aggregation, and a function that puts the final one on the rows of all groups. Returns None
    if an aggregate needs all its values in one place. `lie_together`: whether the rows with equal values do."""
    calls = [item.expression for item in node.aggregates if isinstance(item.expression, plan.AggregateCall)]
    # A value must be counted in only one partial row of each final one, so there must be no further keys.
    parts = _Parts(
        counts_distinct=node.sets is None
        and all(
            call.operation is Operation.COUNT and lie_together(call.arguments) for call in calls if call.is_distinct
        )
    )
    keys = tuple([plan.Item(item.column, parts.key(item.expression)) for item in node.keys])
    results: dict[plan.Column, plan.Expression] = {}
    for item in node.aggregates:
        assert isinstance(item.expression, plan.AggregateCall)
        if (result := parts.result(item.expression)) is None:
            return None
        results[item.column] = result
    if not parts.keys and not parts.partial:
        return None

    def final(gathered: plan.Node) -> plan.Node:
        combined = replace(node, input=gathered, keys=keys, aggregates=tuple(parts.final))
        return plan.Project(combined, tuple([plan.Item(one, results.get(one, one)) for one in outputs(node)]))

    return plan.Aggregate(node.input, tuple(parts.keys), tuple(parts.partial)), final


class _Parts:
    """The items of the two aggregations."""

    def __init__(self, *, counts_distinct: bool) -> None:
        self._counts_distinct = counts_distinct
        self.keys: list[plan.Item] = []
        self.partial: list[plan.Item] = []
        self.final: list[plan.Item] = []

    def key(self, expression: plan.Expression) -> plan.Column:
        return _column_of(self.keys, expression)

    def result(self, call: plan.AggregateCall) -> plan.Expression | None:
        """Returns the value of the call in terms of the final aggregation's columns."""
        if call.order_by:
            return None
        if call.is_distinct and not self._counts_distinct:
            arguments = [one if isinstance(one, plan.Literal) else self.key(one) for one in call.arguments]
            condition = None if call.condition is None else self.key(call.condition)
            return _column_of(self.final, replace(call, arguments=tuple(arguments), condition=condition))
        if call.operation is Operation.COUNT:
            return plan.Call(BIGINT, "coalesce", (_as(BIGINT, self._combined(call, "sum")), plan.Literal(BIGINT, 0)))
        if call.operation is Operation.AVERAGE and call.type in (NUMERIC, DOUBLE, INTERVAL):
            count = self._combined(replace(call, type=BIGINT, name="count"), "sum")
            divisor = _as(NUMERIC if call.type == NUMERIC else DOUBLE, count)
            name = "sum by count" if call.type == DOUBLE else "/"
            return plan.Call(call.type, name, (_as(call.type, self._sum(call)), divisor))
        if call.operation is Operation.SUM and call.type.kind is Kind.FLOAT:
            return _as(call.type, self._sum(call))
        if call.operation in _OF_THEMSELVES or call.overload.is_decomposable:
            return _as(call.type, self._combined(call, call.name))
        if name := call.overload.partial:
            type_ = registry.resolve(name, [one.type for one in call.arguments]).result
            named = plan.Literal(TEXT, call.name), _column_of(self.partial, replace(call, type=type_, name=name))
            return _column_of(self.final, plan.AggregateCall(call.type, "combined parts", named))
        return None

    def _sum(self, call: plan.AggregateCall) -> plan.Column:
        """The sum of the call's argument. That of reals has double precision, so it is rounded only once."""
        (value,) = call.arguments
        value = _as(DOUBLE, value) if value.type.kind is Kind.FLOAT else value
        type_ = registry.resolve("sum", [value.type]).result
        return self._combined(replace(call, type=type_, name="sum", arguments=(value,)), "sum")

    def _combined(self, call: plan.AggregateCall, name: str) -> plan.Column:
        partial = _column_of(self.partial, call)
        return _column_of(self.final, plan.AggregateCall(registry.resolve(name, [call.type]).result, name, (partial,)))


def _column_of(items: list[plan.Item], expression: plan.Expression) -> plan.Column:
    """Returns the column of the item with this expression, which it adds if there is none."""
    for item in items:
        if item.expression == expression:
            return item.column
    name = expression.name if isinstance(expression, plan.Column | plan.Call | plan.AggregateCall) else "key"
    items.append(plan.Item(plan.extra_column(expression.type, name if name.isidentifier() else "key"), expression))
    return items[-1].column


def _as(type_: Type, value: plan.Expression) -> plan.Expression:
    return value if value.type == type_ else plan.Cast(type_, value)
