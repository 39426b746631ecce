"""Whether a query depends on an order of rows inside a correlated subquery.

    (SELECT part FROM unnest(parts) part LIMIT 1)                             that of a function of an outer row
    (SELECT json_agg((SELECT ... page.id)) FROM (... ORDER BY ...) page)      that of a sort, under a further subquery

DuckDB computes such a subquery for all outer rows at once, and loses that order. The row executor keeps it.
"""

from __future__ import annotations

from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import facts
from phantomdb.core.plans.rewrite import walk

_ORDERLESS = (Operation.COUNT, Operation.SUM, Operation.AVERAGE, Operation.MINIMUM, Operation.MAXIMUM)


def needs_own_order(query: plan.Query) -> bool:
    return any(map(_needs_order, walk(query.plan)))


def has_correlated(tree: object) -> bool:
    """Whether it has a subquery that depends on an outer row."""
    return any(isinstance(part, plan.Subquery) and facts(part).columns for part in walk(tree))


def shows_order(item: plan.Item) -> bool:
    """Whether the result of an aggregate may depend on the order in which its rows come."""
    call = item.expression
    return isinstance(call, plan.AggregateCall) and not (
        call.order_by or call.is_distinct or call.operation in _ORDERLESS
    )


def _needs_order(part: object) -> bool:
    match part:
        case plan.Limit() | plan.Window() if facts(part).columns:
            return _takes_rows_as_they_come(part) and _is_in_order_of_function(part.input)
        case plan.Aggregate() if facts(part).columns:
            return any(map(shows_order, part.aggregates)) and _loses_sort(part.input, has_correlated(part.aggregates))
    return False


def _loses_sort(node: plan.Node, is_shuffled: bool) -> bool:
    """Whether its rows come from a sort, and a subquery shuffles them here or, with `is_shuffled`, later."""
    match node:
        case plan.Project():
            return _loses_sort(node.input, is_shuffled or has_correlated(node.items))
        case plan.Filter():
            return _loses_sort(node.input, is_shuffled or has_correlated(node.condition))
        case plan.Limit():
            return _loses_sort(node.input, is_shuffled)
        case plan.Join(is_lateral=True):
            return _loses_sort(node.left, True)
    return is_shuffled and isinstance(node, plan.Sort)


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
