"""Whether a query depends on an order that the vector executor loses, and the row executor keeps.

    (SELECT part FROM unnest(parts) part LIMIT 1)                           that of a function of an outer row
    SELECT json_agg((SELECT ... page.id)) FROM (... ORDER BY ...) page      that of the outer rows of a subquery

DuckDB computes a correlated subquery for all outer rows at once, by a join. SQL promises neither order, but PostgreSQL
has both, and programs that build nested JSON rely on them.
"""

from __future__ import annotations

from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import facts
from phantomdb.core.plans.rewrite import walk

_ORDERLESS = (Operation.COUNT, Operation.SUM, Operation.AVERAGE, Operation.MINIMUM, Operation.MAXIMUM)


def needs_own_order(query: plan.Query) -> bool:
    return _needs_order_of_function(query) or _needs_order_of_outer_rows(query)


def _needs_order_of_outer_rows(query: plan.Query) -> bool:
    parts = list(walk(query.plan))
    tables = {table.id: table.plan for part in parts if isinstance(part, plan.With) for table in part.tables}

    def loses_sort(node: plan.Node, is_shuffled: bool) -> bool:
        """Whether its rows come from a sort, and a subquery shuffles them here or, with `is_shuffled`, later."""
        while True:
            match node:
                case plan.Project():
                    is_shuffled, node = is_shuffled or _has_correlated(node.items), node.input
                case plan.Filter():
                    is_shuffled, node = is_shuffled or _has_correlated(node.condition), node.input
                case plan.Join(is_lateral=True):
                    is_shuffled, node = is_shuffled or not isinstance(node.right, plan.TableFunction), node.left
                case plan.Limit() | plan.With():
                    node = node.input
                case plan.CommonScan() if node.table in tables:
                    node = tables[node.table]
                case _:
                    return is_shuffled and isinstance(node, plan.Sort)

    return loses_sort(query.plan, False) or any(
        loses_sort(part.input, _has_correlated(part.aggregates))
        for part in parts
        if isinstance(part, plan.Aggregate) and any(_shows_order(item.expression) for item in part.aggregates)
    )


def _has_correlated(tree: object) -> bool:
    return any(isinstance(part, plan.Subquery) and facts(part).columns for part in walk(tree))


def _shows_order(call: plan.Expression) -> bool:
    return isinstance(call, plan.AggregateCall) and not call.order_by and call.operation not in _ORDERLESS


def _needs_order_of_function(query: plan.Query) -> bool:
    return any(
        _takes_rows_as_they_come(part) and facts(part).columns and _is_in_order_of_function(part.input)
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
