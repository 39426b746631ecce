"""Joins of the row executor: chooses the order of tables and how to find the rows of each.

Inner joins are split into their tables and conditions. The first table is the one with the fewest remaining rows; then
the cheapest is added, until all are joined. Its rows are found for each earlier row by key or index (NestedLoop), or in
a hash table of all its rows (HashJoin). If that is dear, as after a tenant's one row that all others refer to, another
table with few rows is tried as the first. Outer joins keep their order. So n tables take at most n² / 2
trial joins for each first table, and no width needs a limit.

Both ways keep the order of the earlier rows. So if only the first rows in some order are wanted, the table that has
that order is tried as the first one, too.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial

from phantomdb.query._ext.rows import ANTI, INNER, LEFT, SEMI, AppendRows, HashJoin, NestedLoop, Operator
from phantomdb.query.executors.rows.ahead import ahead, first_rows, without_effects
from phantomdb.query.executors.rows.common import once_for_a_run
from phantomdb.query.executors.rows.estimates import distinct_count
from phantomdb.query.executors.rows.parts import (
    GOOD_COST,
    Assembly,
    Detail,
    NotForRows,
    PhysicalNode,
    Preference,
    Preparer,
)
from phantomdb.query.executors.rows.sorts import sorted_by
from phantomdb.query.functions.properties import RANGE_COMPARISONS, Operation
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.indexes.implication import is_told_by_equality
from phantomdb.query.indexes.terms import widened
from phantomdb.query.planning.access import is_any_keyed
from phantomdb.query.planning.barriers import is_leakproof
from phantomdb.query.planning.optimizer.pushdown import push_into
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.facts import ELSEWHERE, LOCKS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import substitute
from phantomdb.query.values.ordering import equated_by

OTHER_STARTS = 2  # tables that are tried as the first one, if the whole join costs START_FACTOR times as much as they
START_FACTOR = 20.0
START_WEIGHT = 3.0  # what each row of the first table is expected to cost in the joins that follow
LEAST_COST = 4.0  # a nested loop that costs no more is not compared with a hash join
FEW_LOOPS = 4.0  # up to which a loop that no index serves is compared with a hash join
RISK_FACTOR = 10.0  # a loop that is chosen for its first rows may cost this many times a hash join if all are read
IMPLIED_COST = 4000.0  # of the side of a hash join, from which it is planned again with implied conditions
MOST_ROWS = 1e100  # of an estimate, as in PostgreSQL: the product of a hundred tables would overflow
_KINDS = {INNER: "inner", LEFT: "left", SEMI: "semi", ANTI: "anti"}
_CARRIED = RANGE_COMPARISONS | {Operation.IN, Operation.EQUAL_ANY}
Conditions = list[plan.Expression]


def join(preparer: Preparer, node: plan.Join, wanted: Preference | None = None) -> PhysicalNode:
    """Plans a join. Raises NotForRows if this executor cannot run one of its sides."""
    if node.kind is plan.JoinKind.FULL:
        return _full(preparer, node)
    if node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS) and not node.is_lateral:
        return _inner(preparer, node, wanted)
    sides = (node.right, node.left) if node.kind is plan.JoinKind.RIGHT else (node.left, node.right)
    mode = INNER if node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS) else LEFT
    left = preparer.node(sides[0], wanted)
    if wanted is not None and wanted.order and wanted.row_count is not None and not facts(node).traits & VOLATILE:
        left = sorted_by(preparer, sides[0], left, wanted.order, wanted.row_count) or left
    return joined(preparer, left, sides[1], conjuncts(node.condition), mode, wanted, may_hash=not node.is_lateral)


def _full(preparer: Preparer, node: plan.Join) -> PhysicalNode:
    """The rows of a left join, and then those of the right side that have no partner. Both sides are read twice."""
    if (facts(node.left).traits | facts(node.right).traits) & VOLATILE:
        raise NotForRows
    conditions = conjuncts(node.condition)
    pairs = joined(preparer, preparer.node(node.left), node.right, conditions, LEFT)
    alone = joined(preparer, preparer.node(node.right), node.left, conditions, ANTI)
    theirs = {column.id for column in alone.columns}

    def make(assembly: Assembly) -> Operator:
        inputs, sources = [assembly.operator(pairs)], [assembly.slots_of(pairs.columns)]
        inputs.append(assembly.operator(alone))
        null = assembly.new_slot()  # nobody writes there
        sources.append([assembly.slots[column.id] if column.id in theirs else null for column in pairs.columns])
        base = assembly.block(pairs.columns)
        return AppendRows(inputs, sources, range(base, base + len(pairs.columns)))

    rows = pairs.rows + alone.rows
    return PhysicalNode(
        "Full Join",
        make,
        pairs.columns,
        rows,
        pairs.cost + alone.cost + rows * ROW_COST,
        [pairs, alone],
        lambda: {"Condition": conditions} if conditions else {},
    )


# -------------------------------------------------------------------- inner joins


def _flat(node: plan.Node) -> tuple[list[plan.Node], Conditions]:
    """(the inputs of a chain of inner joins, all their conditions)"""
    if isinstance(node, plan.Join) and node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS) and not node.is_lateral:
        left, first = _flat(node.left)
        right, second = _flat(node.right)
        return left + right, first + second + conjuncts(node.condition)
    return [node], []


def _inner(preparer: Preparer, node: plan.Join, wanted: Preference | None) -> PhysicalNode:
    relations, conditions = _flat(node)
    chain = _Chain(preparer, relations, conditions, wanted)
    physical = chain.after(first := chain.best_start(), chain.starts([first])[first])
    if physical.cost <= GOOD_COST:
        return physical
    starts = chain.starts(range(len(relations)))
    others = sorted(sorted(starts.keys() - {first}), key=lambda number: _weight(starts[number]))
    for number in others[:OTHER_STARTS]:
        if starts[number].cost * START_FACTOR < physical.cost and preparer.tries_another(node, physical):
            with suppress(NotForRows):
                physical = cheaper(physical, chain.after(number, starts[number]), wanted)
    if wanted is None or wanted.row_count is None or not wanted.order or physical.has_order(wanted.order):
        return physical
    for number, start in starts.items():
        if (ordered := sorted_by(preparer, chain.alone(number), start, wanted.order, wanted.row_count)) is not None:
            if not preparer.tries_another(node, physical, wanted.row_count):
                break
            with suppress(NotForRows):
                return cheaper(physical, chain.after(number, ordered), wanted)
    return physical


def _weight(start: PhysicalNode) -> float:
    return START_WEIGHT * start.rows + start.cost


def _least_rows(preparer: Preparer, node: plan.Node, conditions: Conditions) -> float:
    """The number of a node's rows if it is known without planning, as for a whole table; else 0."""
    if conditions or preparer.hints or not isinstance(node, plan.Scan) or node.as_of is not None:
        return 0.0
    return preparer.statistics(node.table).row_count


def cheaper(one: PhysicalNode, other: PhysicalNode, wanted: Preference | None) -> PhysicalNode:
    """Returns the cheaper of two ways to the same rows. The lower estimate of their number counts for both: a loop
    seldom knows how few of its rows find a partner, and would promise the first ones too early."""
    one.rows = other.rows = min(one.rows, other.rows)
    return min(one, other, key=lambda physical: physical.cost_for(wanted) + physical.once)


class _Chain:
    """A chain of inner joins. Sets refer to its conditions and relations by their indexes."""

    def __init__(
        self, preparer: Preparer, relations: Sequence[plan.Node], conditions: Conditions, wanted: Preference | None
    ) -> None:
        self._preparer, self._relations, self._conditions, self._wanted = preparer, relations, conditions, wanted
        own = [facts(relation).created for relation in relations]
        # the relations that each condition reads; any other column belongs to outer rows
        self._named = [
            frozenset([number for number, columns in enumerate(own) if not columns.isdisjoint(facts(part).columns)])
            for part in conditions
        ]
        self._own = [self._about({number}, range(len(conditions))) for number in range(len(relations))]
        self._least_rows = list(map(partial(_least_rows, preparer), relations, self._own))

    def starts(self, among: Iterable[int]) -> dict[int, PhysicalNode]:
        """Those of the relations that can be the first, each under its own conditions."""
        starts = {}
        for number in among:
            try:
                starts[number] = self._preparer.under(self._relations[number], self._own[number], self._wanted)
            except NotForRows:
                continue
        return starts

    def best_start(self) -> int:
        """The relation with the fewest and cheapest rows. Whole tables that cannot be it are not planned."""
        best: tuple[float, int] | None = None
        for number in sorted(range(len(self._relations)), key=self._least_rows.__getitem__):
            if best is not None and best[0] < START_WEIGHT * self._least_rows[number]:
                break
            for start in self.starts([number]).values():
                best = min(best or (math.inf, number), (_weight(start), number))
        if best is None:
            raise NotForRows
        return best[1]

    def _has_one_row(self, number: int) -> bool:
        return self._least_rows[number] <= 1 and any(start.rows <= 1 for start in self.starts([number]).values())

    def alone(self, number: int) -> plan.Node:
        """A relation under its own conditions."""
        return push_into(self._relations[number], self._own[number])

    def _about(self, relations: set[int], among: Iterable[int]) -> Conditions:
        """Returns the conditions, among those of the given indexes, that read only these relations."""
        return [self._conditions[index] for index in among if self._named[index] <= relations]

    def after(self, first: int, current: PhysicalNode) -> PhysicalNode:
        """Joins all other relations to the rows of the first."""
        named, wanted = self._named, self._wanted
        done = {first}
        while waiting := [number for number in range(len(self._relations)) if number not in done]:
            left_over = [index for index, relations in enumerate(named) if not relations <= done]
            linked = {number for index in left_over if named[index] & done for number in named[index] - done}
            best: tuple[float, int, PhysicalNode] | None = None
            for number in waiting:
                # a relation without a linking condition multiplies the rows, which pays only for a single row
                if linked and number not in linked and not self._has_one_row(number):
                    continue
                conditions = self._about({*done, number}, left_over)
                try:
                    candidate = joined(self._preparer, current, self._relations[number], conditions, INNER, wanted)
                except NotForRows:
                    continue
                if best is None or candidate.cost + candidate.rows < best[0]:
                    best = candidate.cost + candidate.rows, number, candidate
            if best is None:
                raise NotForRows
            _, added, current = best
            done.add(added)
        return current


# -------------------------------------------------------------------- one join


def joined(
    preparer: Preparer,
    left: PhysicalNode,
    right: plan.Node,
    conditions: Conditions,
    mode: int,
    wanted: Preference | None = None,
    *,
    may_hash: bool = True,
) -> PhysicalNode:
    """The cheaper of a nested loop and a hash join."""
    needs_all = mode in (INNER, LEFT) and (wanted is None or wanted.row_count is None)
    only_hashes = may_hash and needs_all and _is_loop_hopeless(preparer, left, right, conditions)
    if only_hashes and (hashed := _hashed(preparer, left, right, conditions, mode)) is not None:
        return hashed
    try:
        nested = _nested(preparer, left, right, conditions, mode, first_rows(wanted))
    except NotForRows:
        if not may_hash or (hashed := _hashed(preparer, left, right, conditions, mode)) is None:
            raise
        return hashed
    if not may_hash or nested.cost - left.cost <= LEAST_COST or _is_hash_hopeless(preparer, left, right, nested):
        return nested
    try:
        hashed = _hashed(preparer, left, right, conditions, mode)
    except NotForRows:
        return nested
    if hashed is None:
        return nested
    return cheaper(nested, hashed, wanted if _is_worth_the_risk(nested, hashed, wanted) else None)


def _is_loop_hopeless(preparer: Preparer, left: PhysicalNode, right: plan.Node, conditions: Conditions) -> bool:
    """Whether a loop would read the same rows of a table for each of many left rows, since no index has the one column
    that links them. It is not planned then, unless the column has NULLs: only its estimate of the rows knows those."""
    scan = right.input if isinstance(right, plan.Filter) else right
    if left.rows <= FEW_LOOPS or len(conditions) != 1 or preparer.is_repeated or not isinstance(scan, plan.Scan):
        return False
    pair = _pair(conditions[0], {column.id for column in left.columns}, facts(scan).created)
    if pair is None or facts(right).traits & (ELSEWHERE | SUBQUERY | VOLATILE):
        return False
    linked, table = widened(pair[1]), preparer.catalog.table(scan.table)
    sources = [item.source for item in scan.columns if item.column == linked]
    if not sources or is_any_keyed(table, sources) or any(index.predicate for index in table.indexes):
        return False
    statistics = preparer.statistics(table.id).column(sources[0]) if isinstance(sources[0], int) else None
    return statistics is not None and not statistics.null_fraction and not table.spread_by


def _is_hash_hopeless(preparer: Preparer, left: PhysicalNode, right: plan.Node, nested: PhysicalNode) -> bool:
    """Whether a cheap loop costs less than reading the table that a hash join would need. That is not planned then."""
    cost = nested.cost + nested.once - left.cost - left.once
    return cost <= GOOD_COST and cost < _least_rows(preparer, right, [])


def _is_worth_the_risk(nested: PhysicalNode, hashed: PhysicalNode, wanted: Preference | None) -> bool:
    """Whether the loop may be chosen for its first rows, although more may be needed. One that asks all groups for each
    row never passes the first test, however large the tables, so it needs a wide lead instead."""
    inner = nested.inputs[1]
    return nested.cost <= RISK_FACTOR * hashed.cost or (
        inner.asks_all_groups and RISK_FACTOR * max(inner.cost, nested.cost_for(wanted)) <= hashed.start_cost
    )


def _nested(
    preparer: Preparer, left: PhysicalNode, right: plan.Node, conditions: Conditions, mode: int, batch_rows: int
) -> PhysicalNode:
    one = Preference((), 1.0) if mode in (SEMI, ANTI) else None
    before, preparer.is_repeated = preparer.is_repeated, preparer.is_repeated or one is not None
    try:
        if one is None and _must_run_once(right):
            inner = preparer.filtered(once_for_a_run(right, preparer.node(right)), conditions)
        else:
            inner = preparer.under(right, conditions, one)
    finally:
        preparer.is_repeated = before

    def make(assembly: Assembly) -> Operator:
        before, after = assembly.lazy_operator(left), assembly.lazy_operator(inner)
        if not facts(right).traits & (VOLATILE | ROUTINE | LOCKS):
            before = ahead(assembly, left, before, without_effects([inner], conditions), batch_rows)
        return NestedLoop(before, after, mode, (), assembly.unique_slots(inner.columns) if mode == LEFT else ())

    costs = left.cost + left.rows * (inner.cost if one is None else inner.cost_of(1.0)), left.start_cost
    physical = _physical(left, inner, make, mode, costs, left.rows * inner.rows, f"Nested Loop ({_KINDS[mode]})", ())
    physical.pair_cost = left.pair_cost + left.rows * inner.pair_cost
    return physical


def _must_run_once(inner: plan.Node) -> bool:
    """Whether the inner side is a subquery or function that could give other rows for each outer row, although it names
    none of its columns."""
    is_table = isinstance(inner, plan.Filter) and isinstance(inner.input, plan.Scan)
    return bool(facts(inner).traits & VOLATILE) and not facts(inner).columns and not is_table


def _hashed(
    preparer: Preparer, left: PhysicalNode, right: plan.Node, conditions: Conditions, mode: int
) -> PhysicalNode | None:
    theirs = facts(right).created
    ours = {column.id for column in left.columns}
    if not facts(right).columns.isdisjoint(ours):
        return None
    pairs, tested, pushed = [], [], []
    for condition in conditions:
        if (pair := _pair(condition, ours, theirs)) is not None:
            pairs.append(pair)
        elif facts(condition).columns.isdisjoint(ours) and not facts(condition).traits & VOLATILE:
            pushed.append(condition)
        else:
            tested.append(condition)
    if not pairs:
        return None
    inner = whole = preparer.under(right, pushed)
    implied = implied_conditions(left.conditions, pairs) if whole.cost > IMPLIED_COST else []
    if implied and preparer.tries_another(right, whole):
        inner = min(whole, preparer.under(right, [*pushed, *implied]), key=lambda one: one.cost + one.once)

    def make(assembly: Assembly) -> Operator:
        before, after = assembly.lazy_operator(left), assembly.lazy_operator(inner)
        ones, others = zip(*pairs, strict=True)
        return HashJoin(
            before,
            after,
            assembly.expressions(ones),
            assembly.expressions(others),
            [equated_by(one.type) for one in ones],
            mode,
            assembly.expressions(tested),
            assembly.unique_slots(inner.columns),
        )

    building = inner.cost + 2 * inner.rows * ROW_COST
    costs = left.cost + building + left.rows * ROW_COST, left.start_cost + building
    counts = [count for _, other in pairs if (count := distinct_count(preparer, right, other)) is not None]
    rows = max(1.0, left.rows * whole.rows / max(counts or (1.0, left.rows, whole.rows)))
    return _physical(left, inner, make, mode, costs, rows, f"Hash Join ({_KINDS[mode]})", conditions)


def implied_conditions(
    met: Iterable[plan.Expression], pairs: Iterable[tuple[plan.Expression, plan.Expression]]
) -> Conditions:
    """The comparisons for the partners of rows that have `met` some: `a.id < 50 AND b.a = a.id` implies `b.a < 50`."""
    partners = {
        one.id: other
        for one, other in pairs
        if isinstance(one, plan.Column) and isinstance(other, plan.Column) and one.type == other.type
        if is_told_by_equality(one.type)
    }
    return [
        substitute(condition, lambda part, _: partners[part.id] if isinstance(part, plan.Column) else None)
        for condition in met
        if isinstance(condition, plan.Call) and condition.operation in _CARRIED and is_leakproof(condition)
        if facts(condition).columns and facts(condition).columns <= partners.keys()
    ]


def _pair(
    condition: plan.Expression, ours: set[int], theirs: frozenset[int]
) -> tuple[plan.Expression, plan.Expression] | None:
    """(left side, right side) of an equality of the same type between the two inputs."""
    if (
        not isinstance(condition, plan.Call)
        or condition.operation is not Operation.EQUAL
        or facts(condition).traits & SUBQUERY
    ):
        return None
    for one, other in (condition.arguments, condition.arguments[::-1]):
        mine, its = facts(one).columns, facts(other).columns
        if (
            mine & ours
            and not mine & theirs
            and its & theirs
            and not its & ours
            and one.type.kind is other.type.kind
            and one.type.is_padded == other.type.is_padded
        ):
            return one, other
    return None


def _physical(
    left: PhysicalNode,
    inner: PhysicalNode,
    make: Callable[[Assembly], Operator],
    mode: int,
    costs: tuple[float, float],
    rows: float,
    name: str,
    conditions: Sequence[plan.Expression],
) -> PhysicalNode:
    """Returns the node of a join. `costs` are that of all rows, and the part before the first row. What is fixed in
    `inner` is so only for one left row, and no estimate can promise that there is no second."""

    def details() -> dict[str, Detail]:
        return {"Condition": conditions} if conditions else {}

    (cost, start_cost), columns = costs, left.columns
    if mode in (SEMI, ANTI):
        rows = max(1.0, left.rows * 0.5)
    else:
        rows = min(max(rows, left.rows) if mode == LEFT else rows, MOST_ROWS)
        columns, cost = (*columns, *inner.columns), cost + rows * ROW_COST
    physical = PhysicalNode(
        name, make, columns, rows, cost, [left, inner], details, left.order, left.fixed, start_cost=start_cost
    )
    physical.conditions = left.conditions
    return physical
