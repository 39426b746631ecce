"""ORDER BY, LIMIT and DISTINCT in the row executor.

A LIMIT tells the nodes below how many rows it needs, and a sort tells them its order. If they can give their rows so,
nothing is sorted, and the limit costs only as much as those first rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from operator import attrgetter

from msgspec.structs import replace

from phantomdb.query._ext.rows import DistinctRows, LimitRows, Operator, SortRows
from phantomdb.query._ext.values import Constant, RowFunction
from phantomdb.query.errors import InvalidLimit, InvalidOffset
from phantomdb.query.executors.rows.common import once_for_a_run
from phantomdb.query.executors.rows.groups import Collect, by_groups
from phantomdb.query.executors.rows.parts import (
    SKIP_COST,
    Assembly,
    Detail,
    OrderKey,
    PhysicalNode,
    Preference,
    Preparer,
    cost_of_all,
)
from phantomdb.query.indexes.access import SORT_COST
from phantomdb.query.planning.optimizer.constants import fold_case
from phantomdb.query.planning.optimizer.effects import after_sort
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import LOCKS, PARAMETER, ROUTINE, SUBQUERY, VOLATILE, facts, traits_of
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.ordering import Key, compared_by, row_key

ASSUMED_COUNT = 50.0  # of a LIMIT or OFFSET that is a parameter or a column
SPARE_ROWS = 8  # that a ranking for SKIP LOCKED takes beyond its LIMIT at first, for those that others have locked


def sort(preparer: Preparer, node: plan.Sort, row_count: float | None) -> PhysicalNode:
    """Plans a sort, of which `row_count` rows are needed; None: all."""
    if row_count is not None and (late := _calls_last(node)) is not None:
        return preparer.node(late, Preference((), row_count))
    return _sort(preparer, node, row_count)


def needed_rows(keys: Sequence[plan.SortKey], wanted: Preference | None) -> float | None:
    """How many rows of a sort by these keys the nodes above read; None: all, as when they want another order."""
    return wanted.row_count if wanted is not None and order_of(keys)[: len(wanted.order)] == wanted.order else None


def _calls_last(node: plan.Node) -> plan.Project | None:
    """Moves the calls of users' functions above a sort, and above its locks and LIMIT: a call costs more than any row
    that is carried along. None: there are none to move."""
    if isinstance(node, plan.Sort):
        late = after_sort(node, ROUTINE) if facts(node.input).traits & ROUTINE else node
        return late if isinstance(late, plan.Project) else None
    if isinstance(node, (plan.Lock, plan.Limit)) and isinstance(node.input, (plan.Lock, plan.Sort)):
        below = _calls_last(node.input)
        return None if below is None else replace(below, input=replace(node, input=below.input))
    return None


def _sort(preparer: Preparer, node: plan.Sort, row_count: float | None) -> PhysicalNode:
    if row_count is not None:
        node = _without_constants(preparer, node)
    order = order_of(node.keys)
    is_by_columns = len(order) == len(node.keys)
    below = preparer.node(node.input, Preference(order, row_count) if is_by_columns else None)
    if is_by_columns and below.has_order(order):
        return below
    over = partial(_sorting, preparer, node.keys)
    physical, _ = over(below)
    physical.kept = below.columns if row_count is None else ()
    if row_count is None or not preparer.tries_another(node, physical, row_count):
        return physical
    others = [physical]
    if facts(node.input).traits & SUBQUERY and (late := after_sort(node, SUBQUERY)) is not node:
        others.append(preparer.node(late, Preference((), row_count)))
    elif order and len(node.keys) > 1:
        others.append(by_groups(preparer, node.input, order[0], row_count, over) or physical)
    return min(others, key=lambda other: other.cost_of(row_count))


def _without_constants(preparer: Preparer, node: plan.Sort) -> plan.Sort:
    """The sort without the keys that are the same for all rows, so that an index may have the order of the others.
    Programs with fixed texts choose an order so: `ORDER BY CASE WHEN $1 THEN name END, CASE WHEN $2 THEN day END`."""
    if not isinstance(source := node.input, plan.Project):
        return node
    items = {item.column.id: item for item in source.items}
    keys: list[plan.SortKey] = []
    for key in node.keys:
        item = items.get(key.expression.id) if isinstance(key.expression, plan.Column) else None
        meaning = key.expression if item is None else item.expression
        if item is not None and isinstance(meaning, plan.Case):
            from phantomdb.query.planning.guards import guards_of

            preparer.deciding.update(guards_of(meaning))
            if (meaning := fold_case(meaning)) is not item.expression:
                items[item.column.id] = plan.Item(item.column, meaning)
                source = plan.Project(source.input, tuple(items.values()))
        if facts(meaning).columns or facts(meaning).traits & (VOLATILE | SUBQUERY):
            keys.append(key)
    return node if source is node.input and len(keys) == len(node.keys) else plan.Sort(source, tuple(keys))


def sorted_by(
    preparer: Preparer, source: plan.Node, below: PhysicalNode, order: Sequence[OrderKey], row_count: float
) -> PhysicalNode | None:
    """The rows of `source`, which `below` gives, in that order; None: it lacks one of the columns. `row_count`: how
    many of them are needed."""
    columns = {column.id: column for column in below.columns}
    if any(number not in columns for number, _, _ in order):
        return None
    if below.has_order(order):
        return below
    over = partial(_sorting, preparer, [plan.SortKey(columns[number], down, first) for number, down, first in order])
    physical, _ = over(below)
    if len(order) == 1 or not preparer.tries_another(source, physical, row_count):
        return physical
    other = by_groups(preparer, source, order[0], row_count, over) or physical
    return min(physical, other, key=lambda one: one.cost_of(row_count))


def order_of(keys: Sequence[plan.SortKey]) -> tuple[OrderKey, ...]:
    """The keys up to the first that is no column."""
    order: list[OrderKey] = []
    for key in keys:
        if not isinstance(key.expression, plan.Column):
            break
        order.append((key.expression.id, key.is_descending, key.nulls_first))
    return tuple(order)


def _sort_key(type_: Type) -> Key | None:
    """compared_by(), but UUIDs sort by their numbers: their own comparison is a call of Python code."""
    return compared_by(type_) or (attrgetter("int") if type_.kind is Kind.UUID else None)


def _sorting(preparer: Preparer, keys: Sequence[plan.SortKey], below: PhysicalNode) -> tuple[PhysicalNode, Collect]:
    def collect(assembly: Assembly, source: Operator) -> Operator:
        compiled = [
            (assembly.expression(key.expression), _sort_key(key.expression.type), key.is_descending, key.nulls_first)
            for key in keys
        ]
        return SortRows(source, compiled, assembly.unique_slots(below.columns))

    subplans = preparer.subplans([key.expression for key in keys])
    physical = PhysicalNode(
        "Sort",
        lambda assembly: collect(assembly, assembly.lazy_operator(below)),
        below.columns,
        below.rows,
        below.cost + below.rows * (SORT_COST + cost_of_all(subplans)),
        [below, *subplans],
        lambda: {"Sort Key": keys},
        order_of(keys),
        below.fixed,
    )
    return physical, collect


def limit(preparer: Preparer, node: plan.Limit) -> PhysicalNode:
    if (late := _calls_last(node)) is not None:
        return preparer.node(late)
    wanted_count = estimated_count(node.count)
    skipped = 0.0 if node.offset is None else estimated_count(node.offset)
    most = None if wanted_count is None or skipped is None else wanted_count + skipped
    if most is not None and _may_be_ranked(node.input):
        below = _ranked(preparer, node, most)
    elif isinstance(node.input, plan.Sort):
        below = _sort(preparer, node.input, most)
    else:
        below = preparer.node(node.input, Preference((), most))
    if node.offset is None and _is_zero(node.count):
        return no_rows(below)
    details: dict[str, Detail] = {
        name: [expression]
        for name, expression in (("Count", node.count), ("Offset", node.offset))
        if expression is not None
    }

    def make(assembly: Assembly) -> Operator:
        operator = assembly.lazy_operator(below)
        count = None if node.count is None else assembly.expression(node.count)
        offset = None if node.offset is None else assembly.expression(node.offset)
        if isinstance(operator, SortRows) and count is not None and _has_fixed_length(node):
            operator.keep_first(count, offset)
        return LimitRows(operator, count, offset, checked_number, _ties(assembly, node))

    rows = below.rows if most is None else min(below.rows, most)
    subplans = preparer.subplans([expression for expression in (node.count, node.offset) if expression is not None])
    saved = min(skipped, below.rows) * (1 - SKIP_COST) if skipped and below.skips else 0.0
    cost, start_cost = (below.cost_of(count) + cost_of_all(subplans) - saved for count in (most, skipped))
    physical = PhysicalNode(
        "Limit With Ties" if node.with_ties else "Limit",
        make,
        below.columns,
        rows,
        cost,
        [below, *subplans],
        lambda: details,
        below.order,
        below.fixed,
        start_cost=start_cost,
    )
    return once_for_a_run(node, physical) if facts(node.input).traits & LOCKS and not facts(node).columns else physical


def _has_fixed_length(node: plan.Limit) -> bool:
    """Whether the number of rows that it reads can be computed twice, with one result and no effect."""
    return not (node.with_ties or traits_of((node.count, node.offset)) & ~PARAMETER)


def _ties(assembly: Assembly, node: plan.Limit) -> RowFunction | None:
    """What FETCH FIRST WITH TIES compares."""
    if not node.with_ties:
        return None
    assert isinstance(node.input, plan.Sort)
    values = assembly.expressions([key.expression for key in node.input.keys])
    compared = row_key([key.expression.type for key in node.input.keys])
    return RowFunction(lambda frame: compared([value(frame) for value in values]))


def _is_zero(count: plan.Expression | None) -> bool:
    number = count.argument if isinstance(count, plan.Cast) else count
    return isinstance(number, plan.Literal) and number.value == 0


def no_rows(below: PhysicalNode) -> PhysicalNode:
    """The columns of `below`, which never runs. Programs ask for `WHERE 1 = 0` or `LIMIT 0` to learn of those."""

    def make(assembly: Assembly) -> Operator:
        return LimitRows(assembly.operator(below), Constant(0), None, checked_number)

    fixed = frozenset([column.id for column in below.columns])
    return PhysicalNode("No Rows", make, below.columns, 1.0, 0.0, fixed=fixed)


def _ranked(preparer: Preparer, node: plan.Limit, row_count: float) -> PhysicalNode:
    from phantomdb.query.executors.rows import rankings

    if not isinstance(lock := node.input, plan.Lock):
        return rankings.cheapest(preparer, node, row_count, partial(_sort, preparer, row_count=row_count))
    from phantomdb.query.executors.rows.locks import locked

    below = replace(node, input=lock.input)
    if all(row.wait is not plan.LockWait.SKIP for row in lock.rows):
        return locked(preparer, lock, _ranked(preparer, below, row_count))
    row_count += SPARE_ROWS
    sorting, keys = partial(_sort, preparer, row_count=row_count), [row.key for row in lock.rows]
    return locked(preparer, lock, rankings.in_rounds(preparer, below, row_count, sorting, keys))


def _may_be_ranked(node: plan.Node) -> bool:
    """Whether the node sorts as ORDER BY a distance or a score does."""
    if isinstance(node, plan.Lock):
        node = node.input
    if not isinstance(node, plan.Sort) or not node.keys:
        return False
    first = node.keys[0]
    return first.expression.type.kind is Kind.FLOAT and (first.is_descending or not first.nulls_first)


def estimated_count(expression: plan.Expression | None) -> float | None:
    """The value of LIMIT or OFFSET; one that only a run knows is assumed to be small."""
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    if isinstance(expression, plan.Literal):
        return max(0.0, float(expression.value)) if isinstance(expression.value, int) else None
    return None if expression is None else ASSUMED_COUNT


def checked_number(value: int | None, is_count: bool) -> int | None:
    if value is None:
        return None
    if value < 0:
        raise InvalidLimit if is_count else InvalidOffset
    return min(int(value), 1 << 62)


def distinct(preparer: Preparer, node: plan.Distinct, wanted: Preference | None) -> PhysicalNode:
    """Plans DISTINCT, which gives each row as soon as it has seen that no earlier one equals it."""
    if wanted is not None and wanted.row_count is None:
        wanted = None
    if node.order_by:
        below = sort(preparer, plan.Sort(node.input, node.order_by), needed_rows(node.order_by, wanted))
    else:
        below = preparer.node(node.input, wanted)
    on: Sequence[plan.Expression] = node.columns if node.on is None else node.on
    subplans = preparer.subplans(on)

    def make(assembly: Assembly) -> Operator:
        return DistinctRows(assembly.lazy_operator(below), assembly.keys(on))

    return PhysicalNode(
        "Distinct",
        make,
        node.columns if node.on is None else below.columns,
        below.rows,
        below.cost + below.rows * (SORT_COST + cost_of_all(subplans)),
        [below, *subplans],
        lambda: {} if node.on is None else {"On": on},
        below.order,
        below.fixed,
        start_cost=below.start_cost,
    )
