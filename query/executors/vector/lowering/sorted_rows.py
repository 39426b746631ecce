"""Sorted rows keep their order for the nodes above the sort.

    Aggregate(array_agg(id))          Aggregate(array_agg(id ORDER BY position))
      Sort(at)                          Sort(position)
                                          Window(position: row_number() OVER (ORDER BY at))

DuckDB's threads each take a part of the sorted rows, and it computes a correlated subquery for all rows at once, by a
join that shuffles them. SQL does not promise the order, but PostgreSQL and the row executor keep it, and programs rely
on that: for the newest row of each group, or to build nested JSON from a page. So the rows get their positions as a
column, by which the nodes that depend on the order sort them again.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import parts_among, transform, walk
from phantomdb.query.values import BIGINT

_ROW_NUMBER = plan.AggregateCall(BIGINT, "row_number", ())
_ORDERLESS = (Operation.COUNT, Operation.SUM, Operation.AVERAGE, Operation.MINIMUM, Operation.MAXIMUM)
_LISTING = (plan.SubqueryKind.ARRAY, plan.SubqueryKind.ROWS)
_WITHOUT_PEERS = (Operation.ROW_NUMBER, Operation.NEIGHBOUR, Operation.NTILE)
_ALL_ROWS = plan.Frame(
    plan.FrameUnit.ROWS, plan.BoundKind.UNBOUNDED_PRECEDING, None, plan.BoundKind.UNBOUNDED_FOLLOWING, None
)

Order = tuple[plan.SortKey, ...]


def with_sorted_rows(tree: plan.Node, ids: Iterator[int]) -> plan.Node:
    """`ids` gives those of the new columns."""
    if not any(True for _ in parts_among(tree, {plan.Sort})):
        return tree
    return transform(tree, _Numbering(tree, ids).changed)


class _Numbering:
    def __init__(self, tree: plan.Node, ids: Iterator[int]) -> None:
        common = [table for part in parts_among(tree, {plan.With}) for table in part.tables]
        self._tables, self._ids = {table.id: table.plan for table in common if table.recursive is None}, ids

    def changed(self, part: plan.Part) -> plan.Part:
        below = _ordered_input(part)
        if below is None or not self._is_sorted(below):
            return part
        position = plan.Column(BIGINT, next(self._ids))
        numbered, order = self._numbered(below, position), (plan.SortKey(position),)
        match part:
            case plan.Project():
                return plan.Sort(plan.Project(numbered, (*part.items, plan.Item(position, position))), order)
            case plan.Filter():
                return plan.Sort(replace(part, input=numbered), order)
            case plan.Join():
                return plan.Sort(replace(part, left=numbered), order)
            case plan.Limit():
                return replace(part, input=plan.Sort(numbered, order))
            case plan.Subquery():
                return replace(part, plan=plan.Sort(numbered, order))
            case plan.Distinct():
                return replace(part, input=numbered, order_by=(*part.order_by, *order))
            case plan.Window():
                window = plan.Window(numbered, tuple([_in_order(item, order) for item in part.items]))
                return window if _sorts(part) else plan.Sort(window, order)
        assert isinstance(part, plan.Aggregate)
        return replace(part, input=numbered, aggregates=tuple([_in_order(item, order) for item in part.aggregates]))

    def _is_sorted(self, node: plan.Node) -> bool:
        match node:
            case plan.Project() | plan.Filter() | plan.Limit() | plan.With() | plan.ProjectSet():
                return self._is_sorted(node.input)
            case plan.Window() if not _sorts(node):
                return self._is_sorted(node.input)
            case plan.Join(is_lateral=True, right=plan.TableFunction()):
                return self._is_sorted(node.left)
            case plan.CommonScan() if node.table in self._tables:
                return self._is_sorted(self._tables[node.table])
            case plan.Sort():
                return bool(node.keys)
        return False

    def _numbered(self, node: plan.Node, position: plan.Column) -> plan.Node:
        """The rows with their positions. These come from the keys of the sort if it is at hand, since inside a
        correlated subquery rows do not arrive in their order."""
        keys: Order = ()
        match node:
            case plan.Project():
                items = (*node.items, plan.Item(position, position))
                return plan.Project(self._numbered(node.input, position), items)
            case plan.Sort():
                keys, node = node.keys, node.input
            case plan.Limit(input=plan.Sort() as sort):
                keys = sort.keys
            case plan.Limit() if not node.is_barrier:
                return replace(node, input=plan.Sort(self._numbered(node.input, position), (plan.SortKey(position),)))
            case plan.Filter() | plan.Limit() | plan.With() | plan.Window():
                return replace(node, input=self._numbered(node.input, position))
        return plan.Window(node, (plan.Item(position, plan.WindowCall(BIGINT, _ROW_NUMBER, (), keys)),))


def _ordered_input(part: plan.Part) -> plan.Node | None:
    """The node whose order `part` depends on, or hands on, although DuckDB would lose it."""
    match part:
        case plan.Project() if _has_correlated(part.items):
            return part.input
        case plan.Filter() if _has_correlated(part.condition):
            return part.input
        case plan.Join(is_lateral=True) if _is_one_row(part.right):  # a sort by position would mix several partners
            return part.left
        case plan.Limit(is_barrier=False) if facts(part).columns and not isinstance(part.input, plan.Sort):
            return part.input
        case plan.Subquery() if part.kind in _LISTING and not _ends_with_sort(part.plan):
            return part.plan
        case plan.Distinct() if part.on is not None:
            return part.input
        case plan.Window() if any(map(_shows_order, part.items)):
            return part.input
        case plan.Aggregate() if any(map(_shows_order, part.aggregates)):
            return part.input
    return None


def _has_correlated(tree: object) -> bool:
    """Whether it has a subquery that depends on an outer row."""
    return any(isinstance(part, plan.Subquery) and facts(part).columns for part in walk(tree))


def _is_one_row(node: plan.Node) -> bool:
    match node:
        case plan.Limit(count=plan.Literal(value=1) | plan.Cast(argument=plan.Literal(value=1))):
            return True
        case plan.Project() | plan.Filter() | plan.Limit():
            return _is_one_row(node.input)
        case plan.Values():
            return len(node.rows) == 1
    return isinstance(node, plan.Aggregate) and not node.keys


def _ends_with_sort(node: plan.Node) -> bool:
    """Whether the node's own SELECT has the ORDER BY."""
    node = node.input if isinstance(node, plan.Project) else node
    return isinstance(node.input if isinstance(node, plan.Limit) else node, plan.Sort)


def _sorts(node: plan.Window) -> bool:
    windows = [item.expression for item in node.items if isinstance(item.expression, plan.WindowCall)]
    return any(window.partition_by or window.order_by for window in windows)


def _shows_order(item: plan.Item) -> bool:
    """Whether the value of an aggregate or window function depends on the order in which its rows come."""
    value = item.expression
    if not isinstance(value, plan.WindowCall):
        assert isinstance(value, plan.AggregateCall)
        return not (value.order_by or value.is_distinct or value.operation in _ORDERLESS)
    if value.call.operation in _WITHOUT_PEERS:
        return True
    if value.call.overload.kind is FunctionKind.WINDOW and value.call.operation is not Operation.FRAME_VALUE:
        return False  # a rank, which a further key would change
    if value.frame is not None:
        return value.frame.unit is plan.FrameUnit.ROWS and value.frame.exclude in ("", "current row")
    return not value.order_by and value.call.operation not in _ORDERLESS


def _in_order(item: plan.Item, order: Order) -> plan.Item:
    if not _shows_order(item):
        return item
    value = item.expression
    assert isinstance(value, plan.WindowCall | plan.AggregateCall)
    if isinstance(value, plan.WindowCall) and value.frame is None and not value.order_by:
        value = replace(value, frame=_ALL_ROWS)  # ORDER BY would end the frame at the current row
    return replace(item, expression=replace(value, order_by=(*value.order_by, *order)))
