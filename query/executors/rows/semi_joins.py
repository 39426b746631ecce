"""Conditions with [NOT] EXISTS, or IN with a subquery, as joins.

each row looks for one partner in the subquery           a semi-join, or for NOT EXISTS an anti-join
each value of the subquery looks for its rows            if it has few, and an index finds their rows
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from phantomdb.query._ext.rows import ANTI, INNER, SEMI
from phantomdb.query.executors.rows.joins import cheaper, joined
from phantomdb.query.executors.rows.parts import NotForRows, PhysicalNode, Preference, Preparer
from phantomdb.query.planning.memberships import membership
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts, filtered
from phantomdb.query.plans.facts import SUBQUERY, facts
from phantomdb.query.values import BOOL


def semi_joins(
    preparer: Preparer,
    node: plan.Filter,
    below: PhysicalNode,
    conditions: Sequence[plan.Expression],
    wanted: Preference | None,
) -> PhysicalNode:
    """Plans a filter that has such `conditions`. `below` is the plan of its input under all its other conditions."""
    physical = _all_joined(preparer, below, conditions, wanted)
    others = [condition for condition in conjuncts(node.condition) if condition not in conditions]
    for condition in conditions:
        rest = [other for other in conditions if other is not condition]
        parts = membership(condition, facts(node.input).created)
        # The subquery runs once either way, so its own locks, as in a queue, allow another order.
        if parts is None or not preparer.tries_another(filtered(node.input, [*others, *rest]), physical):
            continue
        rows, pairs = parts
        equal: list[plan.Expression] = [plan.Call(BOOL, "=", pair) for pair in pairs]
        with suppress(NotForRows):
            values = preparer.node(plan.Distinct(rows, tuple(dict.fromkeys([value for _, value in pairs]))))
            found = joined(preparer, values, filtered(node.input, others), equal, INNER, wanted)
            physical = cheaper(physical, _all_joined(preparer, found, rest, wanted), wanted)
    return physical


def _all_joined(
    preparer: Preparer, left: PhysicalNode, conditions: Sequence[plan.Expression], wanted: Preference | None
) -> PhysicalNode:
    for condition in conditions:
        is_anti = isinstance(condition, plan.Call)
        subquery = condition.arguments[0] if isinstance(condition, plan.Call) else condition
        assert isinstance(subquery, plan.Subquery)
        if any(facts(expression).traits & SUBQUERY for expression in subquery.left):
            left = preparer.filtered(left, [condition])
        elif subquery.kind is plan.SubqueryKind.EXISTS:
            left = joined(preparer, left, subquery.plan, [], ANTI if is_anti else SEMI, wanted, may_hash=False)
        else:
            equal: list[plan.Expression] = [
                plan.Call(BOOL, "=", pair) for pair in zip(subquery.left, subquery.outputs, strict=True)
            ]
            left = joined(preparer, left, subquery.plan, equal, SEMI, wanted)
    return left
