"""Joins of the row executor: chooses the order of tables and how to find the rows of each.

Inner joins are split into their tables and conditions. The first table is the one with the fewest remaining rows; then
the cheapest is added, until all are joined. Its rows are found for each earlier row by key or index (NestedLoop), or in
a hash table of all its rows (HashJoin). Outer joins keep their order. EXISTS and IN in a condition are joins, too.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.core._ext.rows.row_collectors import AppendRows, HashJoin
from phantomdb.core._ext.rows.row_operators import ANTI, INNER, LEFT, SEMI, NestedLoop, Operator
from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.conditions import conjuncts
from phantomdb.core.plans.facts import LOCKS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.core.query.rows.ahead import MOST_ROWS, ahead, first_rows
from phantomdb.core.query.rows.common import once_for_a_run
from phantomdb.core.query.rows.parts import ROW_COST, Assembly, Detail, NotForRows, PhysicalNode, Preference, Preparer
from phantomdb.core.values import BOOL
from phantomdb.core.values.ordering import equated_by

MOST_TABLES = 8  # in a chain of inner joins
LEAST_COST = 4.0  # a nested loop that costs no more is not compared with a hash join
_KINDS = {INNER: "inner", LEFT: "left", SEMI: "semi", ANTI: "anti"}
Conditions = list[plan.Expression]


def join(preparer: Preparer, node: plan.Join, wanted: Preference | None = None) -> PhysicalNode:
    """NotForRows: too many tables."""
    if node.kind is plan.JoinKind.FULL:
        return _full(preparer, node)
    if node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS) and not node.is_lateral:
        relations, conditions = _flat(node)
        if len(relations) > MOST_TABLES and not preparer.is_forced:
            raise NotForRows
        return _inner(preparer, relations, conditions, wanted)
    sides = (node.right, node.left) if node.kind is plan.JoinKind.RIGHT else (node.left, node.right)
    mode = INNER if node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS) else LEFT
    left = preparer.node(sides[0], wanted)
    return _joined(
        preparer,
        left,
        sides[1],
        conjuncts(node.condition),
        mode,
        may_hash=not node.is_lateral,
        batch_rows=first_rows(wanted),
    )


def semi_join(preparer: Preparer, left: PhysicalNode, subquery: plan.Subquery, is_anti: bool) -> PhysicalNode | None:
    """The rows of `left` that meet [NOT] EXISTS, or x = ANY (subquery), which is IN. None: the condition is neither."""
    if any(facts(expression).traits & SUBQUERY for expression in subquery.left):
        return None
    if subquery.kind is plan.SubqueryKind.EXISTS:
        return _joined(preparer, left, subquery.plan, [], ANTI if is_anti else SEMI, may_hash=False)
    if subquery.kind is plan.SubqueryKind.ANY and subquery.operator == "=" and not is_anti:
        conditions: Conditions = [
            plan.Call(BOOL, "=", (value, column)) for value, column in zip(subquery.left, subquery.outputs, strict=True)
        ]
        return _joined(preparer, left, subquery.plan, conditions, SEMI, may_hash=True)
    return None


def _full(preparer: Preparer, node: plan.Join) -> PhysicalNode:
    """The rows of a left join, and then those of the right side that have no partner. Both sides are read twice."""
    if (facts(node.left).traits | facts(node.right).traits) & VOLATILE:
        raise NotForRows
    conditions = conjuncts(node.condition)
    joined = _joined(preparer, preparer.node(node.left), node.right, conditions, LEFT, may_hash=True)
    alone = _joined(preparer, preparer.node(node.right), node.left, conditions, ANTI, may_hash=True)
    theirs = {column.id for column in alone.columns}

    def make(assembly: Assembly) -> Operator:
        inputs, sources = [assembly.operator(joined)], [assembly.slots_of(joined.columns)]
        inputs.append(assembly.operator(alone))
        null = assembly.new_slot()  # nobody writes there
        sources.append([assembly.slots[column.id] if column.id in theirs else null for column in joined.columns])
        base = assembly.block(joined.columns)
        return AppendRows(inputs, sources, range(base, base + len(joined.columns)))

    rows = joined.rows + alone.rows
    return PhysicalNode(
        "Full Join",
        make,
        joined.columns,
        rows,
        joined.cost + alone.cost + rows * ROW_COST,
        [joined, alone],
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


def _inner(
    preparer: Preparer, relations: Sequence[plan.Node], conditions: Conditions, wanted: Preference | None
) -> PhysicalNode:
    """Joins `relations`. Sets refer to conditions and relations by their indexes."""
    own = [facts(relation).created for relation in relations]
    # the relations that each condition reads; any other column belongs to outer rows
    named = [
        frozenset([number for number, columns in enumerate(own) if not columns.isdisjoint(facts(part).columns)])
        for part in conditions
    ]
    waiting = set(range(len(relations)))
    left_over = set(range(len(conditions)))

    def about(joined: set[int]) -> Conditions:
        """The conditions that read only these relations."""
        return [conditions[index] for index in sorted(left_over) if named[index] <= joined]

    starts: dict[int, PhysicalNode] = {}
    for number in waiting:
        try:
            starts[number] = preparer.under(relations[number], about({number}), wanted)
        except NotForRows:
            continue
    if not starts:
        raise NotForRows
    first = min(starts, key=lambda number: starts[number].rows * 3 + starts[number].cost)
    current, joined = starts[first], {first}
    while True:
        waiting -= joined
        left_over = {index for index in left_over if not named[index] <= joined}
        if not waiting:
            return current
        linked = {number for index in left_over if named[index] & joined for number in named[index] - joined}
        best: tuple[float, int, PhysicalNode] | None = None
        for number in sorted(waiting):
            # a relation without a linking condition multiplies the rows, which pays only for a single row
            if linked and number not in linked and (number not in starts or starts[number].rows > 1):
                continue
            try:
                candidate = _joined(
                    preparer,
                    current,
                    relations[number],
                    about({*joined, number}),
                    INNER,
                    may_hash=True,
                    batch_rows=first_rows(wanted),
                )
            except NotForRows:
                continue
            if best is None or candidate.cost + candidate.rows < best[0]:
                best = candidate.cost + candidate.rows, number, candidate
        if best is None:
            raise NotForRows
        _, added, current = best
        joined.add(added)


def _joined(
    preparer: Preparer,
    left: PhysicalNode,
    right: plan.Node,
    conditions: Conditions,
    mode: int,
    *,
    may_hash: bool,
    batch_rows: int = MOST_ROWS,
) -> PhysicalNode:
    """The cheaper of a nested loop and a hash join."""
    nested = None
    try:
        nested = _nested(preparer, left, right, conditions, mode, batch_rows)
        if not may_hash or nested.cost - left.cost <= LEAST_COST:
            return nested
    except NotForRows:
        if not may_hash:
            raise
    try:
        hashed = _hashed(preparer, left, right, conditions, mode)
    except NotForRows:
        hashed = None
    if nested is None or (hashed is not None and hashed.cost < nested.cost):
        if hashed is None:
            raise NotForRows
        return hashed
    return nested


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
        before, after = assembly.operator(left), assembly.operator(inner)
        if not facts(right).traits & (VOLATILE | ROUTINE | LOCKS):
            before = ahead(assembly, left, before, [inner], batch_rows)
        return NestedLoop(before, after, mode, (), assembly.unique_slots(inner.columns) if mode == LEFT else ())

    cost = left.cost + left.rows * (
        inner.cost if one is None else min(inner.cost, inner.cost / max(1.0, inner.rows) + 2.0)
    )
    return _physical(left, inner, make, mode, cost, left.rows * inner.rows, f"Nested Loop ({_KINDS[mode]})", ())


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
        elif facts(condition).columns.isdisjoint(ours):
            pushed.append(condition)
        else:
            tested.append(condition)
    if not pairs:
        return None
    inner = preparer.under(right, pushed)

    def make(assembly: Assembly) -> Operator:
        before, after = assembly.operator(left), assembly.operator(inner)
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

    cost = left.cost + inner.cost + (left.rows + 2 * inner.rows) * ROW_COST
    rows = left.rows * inner.rows / max(1.0, left.rows, inner.rows)
    return _physical(left, inner, make, mode, cost, rows, f"Hash Join ({_KINDS[mode]})", conditions)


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
    cost: float,
    rows: float,
    name: str,
    conditions: Sequence[plan.Expression],
) -> PhysicalNode:
    def details() -> dict[str, Detail]:
        return {"Condition": conditions} if conditions else {}

    if mode in (SEMI, ANTI):
        return PhysicalNode(
            name, make, left.columns, max(1.0, left.rows * 0.5), cost, [left, inner], details, left.order, left.fixed
        )
    rows = max(rows, left.rows) if mode == LEFT else rows
    fixed = left.fixed | inner.fixed if mode == INNER and left.rows <= 1 else left.fixed
    return PhysicalNode(
        name,
        make,
        (*left.columns, *inner.columns),
        rows,
        cost + rows * ROW_COST,
        [left, inner],
        details,
        left.order,
        fixed,
    )
