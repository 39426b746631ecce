"""Whether a query depends on the order of a function's rows inside a correlated subquery.

    (SELECT part FROM unnest(parts) part LIMIT 1)

DuckDB computes such a subquery for all outer rows at once, and loses that order. The row executor keeps it.
"""

from __future__ import annotations

from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import walk


def needs_own_order(query: plan.Query) -> bool:
    return any(
        facts(part).columns and _takes_rows_as_they_come(part) and _is_in_order_of_function(part.input)
        for part in walk(query.plan)
        if isinstance(part, plan.Limit | plan.Window)
    )


def _takes_rows_as_they_come(node: plan.Limit | plan.Window) -> bool:
    if isinstance(node, plan.Limit):
        return not node.is_barrier
    return any(isinstance(item.expression, plan.WindowCall) and not item.expression.order_by for item in node.items)


def _is_in_order_of_function(node: plan.Node) -> bool:
    match node:
        case plan.Filter() | plan.Project() | plan.Limit() | plan.Window():
            return _is_in_order_of_function(node.input)
        case plan.Join():
            return _is_in_order_of_function(node.left) or _is_in_order_of_function(node.right)
    return isinstance(node, plan.TableFunction | plan.ProjectSet)
