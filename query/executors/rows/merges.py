"""Merges inputs that each come in the wanted order, so that a page reads only the first rows of each.

... UNION ALL ... ORDER BY id LIMIT 20                  each side by its own key
WHERE (day, id) > ($1, $2) ORDER BY day, id LIMIT 20    the range day = $1 AND id > $2, and the range day > $1
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query._ext.rows import DistinctRows, MergeRows, Operator
from phantomdb.query.executors.rows.parts import Assembly, OrderKey, PhysicalNode, cost_of_all
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.values.ordering import compared_by


def merged(
    inputs: Sequence[tuple[PhysicalNode, Sequence[plan.Column]]],
    columns: tuple[plan.Column, ...],
    order: tuple[OrderKey, ...],
    distinct_on: Sequence[plan.Column],
) -> PhysicalNode:
    """Each input comes with the columns that stand for `columns` in it. Of rows that are equal in `distinct_on`, if
    there are any such columns, the first is kept."""
    ids, parts = [column.id for column in columns], [part for part, _ in inputs]
    keys = [(ids.index(number), down, first) for number, down, first in order]

    def make(assembly: Assembly) -> Operator:
        operators, sources = list[Operator](), list[list[int]]()
        for part, own in inputs:
            operators.append(assembly.operator(part))
            sources.append(assembly.slots_of(own))
        base = assembly.block(columns)
        compared = [(at, compared_by(columns[at].type), down, first) for at, down, first in keys]
        rows = MergeRows(operators, sources, range(base, base + len(columns)), compared)
        return DistinctRows(rows, assembly.keys(distinct_on)) if distinct_on else rows

    row_count = sum([part.rows for part in parts])
    return PhysicalNode(
        "Merge Union" if distinct_on else "Merge Append",
        make,
        columns,
        row_count,
        cost_of_all(parts) + row_count * ROW_COST * len(parts),
        parts,
        lambda: {"Sort Key": [plan.SortKey(columns[at], down, first) for at, down, first in keys]},
        order,
        start_cost=sum([part.cost_of(1.0) for part in parts]),
    )
