"""Sorted rows keep their order under correlated subqueries.

    Project(subquery)               Sort(position)
      Limit                           Project(subquery, position)
        Sort                            Window(position: row_number())
                                          Limit
                                            Sort

DuckDB computes such a subquery for all rows at once, by a join that shuffles them. SQL does not promise the order, but
PostgreSQL keeps it, and programs that build nested JSON from a page rely on that. Inside another correlated subquery
rows cannot be numbered so: see planning/orders.py.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import COMMON, JOINS, SUBQUERY, facts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.planning.optimizer.walks import transform_where
from phantomdb.core.query.planning.orders import has_correlated, shows_order
from phantomdb.core.values import BIGINT

_ROW_NUMBER = plan.WindowCall(BIGINT, plan.AggregateCall(BIGINT, "row_number", ()))


def with_outer_order(tree: plan.Node, ids: Iterator[int]) -> plan.Node:
    """`ids` gives those of the new columns."""
    parts = walk(tree) if facts(tree).traits & COMMON else ()
    common = [table for part in parts if isinstance(part, plan.With) for table in part.tables]
    tables = {table.id: table.plan for table in common if table.recursive is None}

    def changed(part: plan.Part) -> plan.Part:
        outer = _shuffled_input(part)
        if outer is None or facts(part).columns or not _is_sorted(outer, tables):
            return part
        position = plan.Column(BIGINT, next(ids))
        numbered, order = plan.Window(outer, (plan.Item(position, _ROW_NUMBER),)), (plan.SortKey(position),)
        match part:
            case plan.Project():
                return plan.Sort(plan.Project(numbered, (*part.items, plan.Item(position, position))), order)
            case plan.Filter():
                return plan.Sort(replace(part, input=numbered), order)
            case plan.Join():
                return plan.Sort(replace(part, left=numbered), order)
        assert isinstance(part, plan.Aggregate)
        return replace(part, input=numbered, aggregates=tuple([_in_order(item, order) for item in part.aggregates]))

    return transform_where(JOINS | SUBQUERY, tree, changed)


def _shuffled_input(part: plan.Part) -> plan.Node | None:
    """The node for each of whose rows `part` runs a subquery."""
    match part:
        case plan.Project() if has_correlated(part.items):
            return part.input
        case plan.Filter() if has_correlated(part.condition):
            return part.input
        case plan.Aggregate() if has_correlated(part.aggregates):
            return part.input
        case plan.Join(is_lateral=True) if _is_one_row(part.right):  # a sort by position would mix several partners
            return part.left
    return None


def _is_one_row(node: plan.Node) -> bool:
    match node:
        case plan.Limit(count=plan.Literal(value=1) | plan.Cast(argument=plan.Literal(value=1))):
            return True
        case plan.Project() | plan.Filter() | plan.Limit():
            return _is_one_row(node.input)
        case plan.Values():
            return len(node.rows) == 1
    return isinstance(node, plan.Aggregate) and not node.keys


def _is_sorted(node: plan.Node, tables: Mapping[int, plan.Node]) -> bool:
    match node:
        case plan.Project() | plan.Filter() | plan.Limit() | plan.With():
            return _is_sorted(node.input, tables)
        case plan.Window() if not any(map(_sorts, node.items)):
            return _is_sorted(node.input, tables)
        case plan.CommonScan() if node.table in tables:
            return _is_sorted(tables[node.table], tables)
    return isinstance(node, plan.Sort)


def _sorts(item: plan.Item) -> bool:
    window = item.expression
    return isinstance(window, plan.WindowCall) and bool(window.partition_by or window.order_by)


def _in_order(item: plan.Item, order: tuple[plan.SortKey, ...]) -> plan.Item:
    return replace(item, expression=replace(item.expression, order_by=order)) if shows_order(item) else item
