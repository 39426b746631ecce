"""Sorts and aggregates that give their first rows early, because their input is in the order of their first key.

    ORDER BY day, name LIMIT 20     an index on day: only the rows of the first days are sorted (incremental sort)
    GROUP BY id ... LIMIT 20        rows in the order of id: each group is complete when the next id comes

The operator that would collect all rows runs once for each group of rows with the same value.
"""

from __future__ import annotations

from collections.abc import Callable

from phantomdb.query._ext.rows import EachGroup, GroupRows, Operator
from phantomdb.query.executors.rows.estimates import distinct_count
from phantomdb.query.executors.rows.parts import Assembly, NotForRows, OrderKey, PhysicalNode, Preference, Preparer
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan

ASSUMED_GROUPS = 200.0  # of a column without statistics

Collect = Callable[[Assembly, Operator], Operator]  # makes the operator that collects the rows of another


def by_groups(
    preparer: Preparer,
    source: plan.Node,
    key: OrderKey,
    row_count: float,
    over: Callable[[PhysicalNode], tuple[PhysicalNode, Collect]],
) -> PhysicalNode | None:
    """The node that `over` makes of `source`, run for each value of `key`; None: there is no way to get the rows in
    that order. `row_count`: how many of them are needed."""
    wanted = Preference((key,), row_count)
    try:
        below = preparer.node(source, wanted)
    except NotForRows:
        return None
    column = next((column for column in below.columns if column.id == key[0]), None)
    if column is None or key[0] in below.fixed or not below.has_order(wanted.order):
        return None
    physical, collect = over(below)

    def make(assembly: Assembly) -> Operator:
        rows = GroupRows(
            assembly.lazy_operator(below), *assembly.keys([column])[0], assembly.unique_slots(below.columns)
        )
        return EachGroup(collect(assembly, rows), rows)

    physical.name, physical.make, physical.order = f"Incremental {physical.name}", make, physical.order or (key,)
    physical.cost += below.rows * ROW_COST
    start = below.cost_of(0)
    physical.start_cost = start + (physical.cost - start) / (distinct_count(preparer, source, column) or ASSUMED_GROUPS)
    return physical
