"""Nodes of the row executor that combine several inputs or need all rows at once: UNION, INTERSECT and EXCEPT, and
grouping sets."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence

from phantomdb.query._ext.rows import AppendRows, ComputeRows, DistinctRows, Operator, WindowRows
from phantomdb.query._ext.rows.spilling import KeyCounts
from phantomdb.query._ext.values import ColumnValue, Constant
from phantomdb.query.executors.rows.merges import merged
from phantomdb.query.executors.rows.parts import Assembly, NotForRows, PhysicalNode, Preference, Preparer
from phantomdb.query.executors.rows.sorts import sorted_by
from phantomdb.query.indexes.access import ROW_COST, SORT_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, VOLATILE, facts
from phantomdb.query.values.ordering import row_key

Item = tuple[int, tuple[object, ...], tuple[object, ...], tuple[object, ...]]  # as WindowRows gives and takes them


def set_operation(preparer: Preparer, node: plan.SetOperation, wanted: Preference | None) -> PhysicalNode:
    """If the first rows of a UNION are wanted, each side is asked for its own first rows."""
    is_union = node.kind is plan.SetKind.UNION
    of_sides = _of_sides(node, wanted) if is_union else None
    sides = [
        preparer.node(side, own) for side, own in zip((node.left, node.right), of_sides or (None, None), strict=True)
    ]
    if of_sides and any(own.order and side.has_order(own.order) for side, own in zip(sides, of_sides, strict=True)):
        assert wanted is not None and wanted.row_count is not None
        left, right = (
            sorted_by(preparer, source, side, own.order, wanted.row_count)
            for source, side, own in zip((node.left, node.right), sides, of_sides, strict=True)
        )
        if left and right:
            inputs = (left, node.left_columns), (right, node.right_columns)
            return merged(inputs, node.columns, wanted.order, () if node.is_all else node.columns)

    def make(assembly: Assembly) -> Operator:
        inputs, sources = list[Operator](), list[list[int]]()
        for physical, columns in zip(sides, (node.left_columns, node.right_columns), strict=True):
            operator, slots = assembly.operator(physical), assembly.slots_of(columns)
            if not is_union:  # an additional slot marks the left side's rows
                mark = assembly.new_slot()
                operator = ComputeRows(operator, [(mark, Constant(physical is sides[0]))])
                slots.append(mark)
            inputs.append(operator)
            sources.append(slots)
        base = assembly.block(node.columns, 0 if is_union else 1)
        stop = base + len(sources[0])
        both = AppendRows(inputs, sources, range(base, stop))
        if is_union:
            return both if node.is_all else DistinctRows(both, assembly.keys(node.columns))
        values = [*assembly.expressions(node.columns), ColumnValue(stop - 1)]
        return WindowRows(both, values, _remaining(node), assembly.unique_slots(node.columns), (), 0, ())

    rows, cost = sum(side.rows for side in sides), sum(side.cost for side in sides)
    name = f"{node.kind.value.capitalize()}{' All' if node.is_all else ''}"
    return PhysicalNode(
        name,
        make,
        node.columns,
        rows if is_union else sides[0].rows,
        cost + rows * (ROW_COST if is_union and node.is_all else ROW_COST + SORT_COST),
        sides,
        start_cost=sum([side.start_cost for side in sides]) if is_union else math.inf,
    )


def _of_sides(node: plan.SetOperation, wanted: Preference | None) -> list[Preference] | None:
    """The wish for the first rows in terms of each side's columns. None: all are wanted, or the order in which the
    sides run could be told."""
    ids = [column.id for column in node.columns]
    if wanted is None or wanted.row_count is None or facts(node).traits & (VOLATILE | EFFECTS | LOCKS):
        return None
    if any(number not in ids for number, _, _ in wanted.order):
        return None
    return [
        Preference(
            tuple([(own[ids.index(number)].id, down, first) for number, down, first in wanted.order]), wanted.row_count
        )
        for own in (node.left_columns, node.right_columns)
    ]


def _remaining(node: plan.SetOperation) -> Callable[[Sequence[Item], bool], Iterator[Item]]:
    """A function that selects the rows of the left side that remain after INTERSECT or EXCEPT."""
    key = row_key([column.type for column in node.columns])
    is_except = node.kind is plan.SetKind.EXCEPT

    def select(rows: Sequence[Item], _is_all: bool) -> Iterator[Item]:
        others: KeyCounts[tuple[object, ...]] = KeyCounts("distinct")
        seen: KeyCounts[tuple[object, ...]] = KeyCounts("distinct")
        for _, row, _, _ in rows:
            if not row[-1]:
                others.add(key(row))
        for item in rows:
            if not (row := item[1])[-1]:  # the end of the left side
                break
            earlier = seen.add(this := key(row))
            if (node.is_all or not earlier) and (earlier < others.count(this)) is not is_except:
                yield item

    return select


# -------------------------------------------------------------------- GROUP BY ROLLUP, CUBE, GROUPING SETS


def grouping_sets(
    preparer: Preparer, node: plan.Aggregate, aggregate: Callable[[Preparer, plan.Aggregate], PhysicalNode]
) -> PhysicalNode:
    """The groups of each set, one set after another. The input is read for each. Raises NotForRows if the input is
    volatile."""
    if facts(node.input).traits & VOLATILE:
        raise NotForRows
    everything = tuple(range(len(node.keys)))
    sets = [tuple([position for position in everything if position in of]) for of in node.sets or (everything,)]
    nodes = [
        aggregate(
            preparer, plan.Aggregate(node.input, tuple([node.keys[position] for position in of]), node.aggregates)
        )
        for of in sets
    ]
    columns = (*[item.column for item in node.keys], *[item.column for item in node.aggregates])
    outputs = (*columns, *[column for column, _ in node.grouping])

    def make(assembly: Assembly) -> Operator:
        null = assembly.new_slot()  # a slot that stays NULL
        inputs, sources = list[Operator](), list[list[int]]()
        for physical, of in zip(nodes, sets, strict=True):
            operator = assembly.operator(physical)
            there = {column.id for column in physical.columns}
            slots = [assembly.slots[column.id] if column.id in there else null for column in columns]
            bits = [(assembly.new_slot(), Constant(_bits(positions, of))) for _, positions in node.grouping]
            inputs.append(ComputeRows(operator, bits) if bits else operator)
            sources.append([*slots, *[slot for slot, _ in bits]])
        base = assembly.block(outputs)
        return AppendRows(inputs, sources, range(base, base + len(outputs)))

    return PhysicalNode(
        "Grouping Sets",
        make,
        outputs,
        sum([physical.rows for physical in nodes]),
        sum([physical.cost for physical in nodes]),
        nodes,
    )


def _bits(positions: Sequence[int], of: Sequence[int]) -> int:
    """The value of grouping(): a bit for each argument, which is 1 if this set does not group by it."""
    bits = 0
    for position in positions:
        bits = bits << 1 | (position not in of)
    return bits
