"""ORDER BY a distance or a score with a LIMIT, by an index that gives its rows best first.

    Limit 10                                Limit 10
      Sort by d                               Sort by d
        Project d = embedding <=> ?             Project d = sort key
          Filter, Join, ...                       Best Rows: 10 by embedding <=> ?  -----.
            Scan                                    Filter, Join, ...                    | the tenth best value
                                                      Scan, ranked by the index  <-------'

The scan gives rows by a lower bound of their value, and ends when that bound is worse than the tenth best value so far.
Only rows that have passed all conditions, policies and joins count towards the ten, so none of these leaves the LIMIT
unfilled. The true value is computed above them, and so never for a row that a policy hides.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query._ext.rows import BestRows, Operator, RankedRounds
from phantomdb.query.catalog.objects import Table
from phantomdb.query.executors.rows.parts import (
    Assembly,
    Best,
    NotForRows,
    PhysicalNode,
    Preference,
    Preparer,
    RankedBy,
)
from phantomdb.query.functions.properties import RANKINGS
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.planning.hints import KEEPS_LEFT, KEEPS_RIGHT, in_input
from phantomdb.query.planning.optimizer.pushdown import push_into
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.facts import EFFECTS, LOCKS, MODIFIES, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, substitute
from phantomdb.query.values import BIGINT, DOUBLE, Kind

Parts = TypeVar("Parts", tuple[plan.Item, ...], tuple[plan.SortKey, ...])
_ONE_ROW = plan.Values((), ((),))
_MOST_FIRST_ROWS = 1 << 30  # of a first round; a LIMIT may be too large for the integers of an operator
_NOT_INLINED = VOLATILE | ROUTINE | SUBQUERY  # these must be computed once


def cheapest(
    preparer: Preparer,
    limit: plan.Limit,
    row_count: float,
    sort: Callable[[plan.Sort], PhysicalNode],
) -> PhysicalNode:
    """The sort below `limit`, over a ranked scan if there is one and that is cheaper. `sort` plans a sort."""
    assert isinstance(limit.input, plan.Sort)
    plain = sort(limit.input)
    return _if_cheaper(preparer, _Rewriter(preparer, limit, row_count), limit.input, sort, plain) or plain


def in_rounds(
    preparer: Preparer,
    limit: plan.Limit,
    row_count: float,
    sort: Callable[[plan.Sort], PhysicalNode],
    keys: Sequence[plan.Column],
) -> PhysicalNode:
    """cheapest() for SKIP LOCKED, which may need any number of rows: the ranking is repeated for more whenever its rows
    are used up. `row_count`: of the first round. `keys`: of the rows that are to be locked."""
    assert isinstance(limit.input, plan.Sort)
    plain = sort(limit.input)
    if facts(limit.input).traits & VOLATILE:  # each round must see the same rows
        return plain
    count, first_count = plan.extra_column(BIGINT, "count"), int(min(row_count, _MOST_FIRST_ROWS))
    rewriter = _Rewriter(preparer, replace(limit, count=count, offset=None), first_count, needs_key=True)
    if (ranked := _if_cheaper(preparer, rewriter, limit.input, sort, plain)) is None:
        return plain

    def make(assembly: Assembly) -> Operator:
        slot = assembly.block([count])
        return RankedRounds(assembly.operator(ranked), slot, first_count, assembly.slots_of(keys))

    return PhysicalNode(
        "Rounds",
        make,
        ranked.columns,
        ranked.rows,
        ranked.cost,
        [ranked],
        lambda: {"First Round": f"{first_count} rows"},
        ranked.order,
        ranked.fixed,
    )


def _if_cheaper(
    preparer: Preparer,
    rewriter: _Rewriter,
    node: plan.Sort,
    sort: Callable[[plan.Sort], PhysicalNode],
    plain: PhysicalNode,
) -> PhysicalNode | None:
    """The sort over a ranked scan; None: there is none, or `plain` is cheaper."""
    if (ranked := rewriter.sort(node)) is None:
        return None
    preparer.has_ranking = True
    try:
        other = preparer.undivided(lambda: sort(ranked))
    except NotForRows:
        return None
    return other if other.cost < plain.cost + plain.rows * rewriter.value_cost else None


def best(preparer: Preparer, node: Best, number: Callable[[int | None, bool], int | None]) -> PhysicalNode:
    """Plans a node Best. `number` checks the value of a LIMIT or an OFFSET."""
    wanted = Preference(((node.sort_key.id, False, False),), node.row_count, may_sort=False)
    below = preparer.node(node.input, wanted)
    if not below.has_order(wanted.order):
        raise NotForRows
    bounds = [part for part in (node.count, node.offset) if part is not None]

    def make(assembly: Assembly) -> Operator:
        worst = assembly.block([node.worst])
        source, key_slot = assembly.operator(below), assembly.slots[node.sort_key.id]
        value = assembly.expression(node.value)
        return BestRows(source, value, key_slot, worst, assembly.expressions(bounds), number, node.keeps_ties)

    rows = min(below.rows, node.row_count)
    cost = below.cost_of(node.row_count) + rows * ROW_COST
    subplans = preparer.subplans([node.value])
    return PhysicalNode("Best Rows", make, below.columns, rows, cost, [below, *subplans], lambda: {"By": [node.value]})


class _Rewriter:
    """Follows the first key of a sort down to a scan, and rebuilds the plan on its way back. Each method takes a node
    and that key in terms of the node's outputs, and returns None if no index can rank the rows. `needs_key`: only a
    scan that gives the keys of its rows will do."""

    def __init__(self, preparer: Preparer, limit: plan.Limit, row_count: float, *, needs_key: bool = False) -> None:
        self._preparer, self._limit, self._row_count, self._needs_key = preparer, limit, row_count, needs_key
        self._sort_key, self._worst = plan.extra_column(DOUBLE, "rank"), plan.extra_column(DOUBLE, "worst")
        self._own = facts(limit.input).created
        self._keeps_ties = limit.with_ties
        self.value_cost = 0.0  # of computing the key for a row

    def sort(self, node: plan.Sort) -> plan.Sort | None:
        bounds = [part for part in (self._limit.count, self._limit.offset) if part is not None]
        if facts(node).traits & (EFFECTS | LOCKS | MODIFIES) or any(facts(part).traits & VOLATILE for part in bounds):
            return None
        self._keeps_ties |= len(node.keys) > 1
        value = _ascending(node.keys[0])
        source = self._above_best(node.input, value)
        return None if source is None else plan.Sort(source, self._with_sort_key(node.keys, value))

    def _above_best(self, node: plan.Node, value: plan.Expression) -> plan.Node | None:
        """Follows the key through the nodes that pass on each of their rows, and which therefore run for the best rows
        only."""
        if isinstance(node, plan.Project):
            value = in_input(node, value)
            source = self._above_best(node.input, value)
            return None if source is None else self._project(source, self._with_sort_key(node.items, value))
        if isinstance(node, plan.Window):
            if not all(self._is_rank_by(item.expression, node.input, value) for item in node.items):
                return None
            source = self._above_best(node.input, value)
            return None if source is None else replace(node, input=source)
        if (source := self._below_best(node, value)) is None:
            return None
        count, offset = self._limit.count, self._limit.offset
        return Best(source, value, self._sort_key, self._worst, count, offset, self._keeps_ties, self._row_count)

    def _below_best(self, node: plan.Node, value: plan.Expression) -> plan.Node | None:
        match node:
            case plan.Scan():
                return self._scan(node, value)
            case plan.Project():
                source = self._below_best(node.input, in_input(node, value))
                return None if source is None else self._project(source, node.items)
            case plan.Filter() | plan.Limit(is_barrier=True):
                source = self._below_best(node.input, value)
                return None if source is None else replace(node, input=source)
            case plan.Join():
                if (inlined := _without_constants(node)) is not None:
                    return self._below_best(inlined, value)
                for side, kinds in (("left", KEEPS_LEFT), ("right", () if node.is_lateral else KEEPS_RIGHT)):
                    if node.kind in kinds and (source := self._below_best(getattr(node, side), value)) is not None:
                        return replace(node, **{side: source})
        return None

    def _scan(self, node: plan.Scan, value: plan.Expression) -> plan.Node | None:
        table = self._preparer.catalog.get(node.table)
        if not isinstance(table, Table) or not facts(value).columns & self._own <= facts(node).created:
            return None
        sources = {item.column.id: item.source for item in node.columns}
        if self._needs_key and plan.ROW_KEY not in sources.values():
            return None
        orders = []
        for index in table.indexes:
            if index.serves_reads and not index.is_ordered:
                method = method_of(index, table)
                if (order := method.ordering(index, table, value, sources)) is not None:
                    orders.append((index, order))
                    self.value_cost = method.value_cost
        if not orders:
            return None
        self._preparer.rankings[self._sort_key.id] = RankedBy(orders, self._worst)
        return replace(node, columns=(*node.columns, plan.ScanColumn(self._sort_key, plan.ROW_RANK)))

    def _is_rank_by(self, call: plan.Expression, source: plan.Node, value: plan.Expression) -> bool:
        """Whether the window function numbers all rows in the order of the value, as hybrid searches do."""
        if not isinstance(call, plan.WindowCall) or call.call.operation not in RANKINGS or call.partition_by:
            return False
        if not call.order_by or (call.order_by[0].nulls_first and not call.order_by[0].is_descending):
            return False
        self._keeps_ties |= len(call.order_by) > 1
        key = _ascending(call.order_by[0])
        while isinstance(source, plan.Project | plan.Window):
            if isinstance(source, plan.Project):
                key, value = in_input(source, key), in_input(source, value)
            source = source.input
        return key == value

    def _project(self, source: plan.Node, items: tuple[plan.Item, ...]) -> plan.Project:
        return plan.Project(source, (*items, plan.Item(self._sort_key, self._sort_key)))

    def _with_sort_key(self, parts: Parts, value: plan.Expression) -> Parts:
        """Items or sort keys that take the value from the node Best, and do not compute it again."""
        if isinstance(value, plan.Column):
            return parts
        return substitute(parts, lambda part, is_inside: self._sort_key if not is_inside and part == value else None)


def _without_constants(node: plan.Join) -> plan.Project | None:
    """A projection in place of a join with one row of constants, as in `FROM doc, to_tsquery(?) AS query`."""
    if node.kind not in (plan.JoinKind.INNER, plan.JoinKind.CROSS) or node.is_lateral:
        return None
    for row, other in ((node.right, node.left), (node.left, node.right)):
        if isinstance(row, plan.Project) and row.input == _ONE_ROW and not facts(row).traits & _NOT_INLINED:
            conditions = [] if node.condition is None else conjuncts(in_input(row, node.condition))
            kept = [plan.Item(column, column) for column in outputs(other)]
            return plan.Project(push_into(other, conditions), (*kept, *row.items))
    return None


def _ascending(key: plan.SortKey) -> plan.Expression:
    """A value that ascends in the order of a key of floats."""
    if key.is_descending and key.expression.type.kind is Kind.FLOAT:
        return plan.Call(key.expression.type, "negate", (key.expression,))
    return key.expression
