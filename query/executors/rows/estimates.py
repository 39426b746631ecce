"""Finds the statistics of a stored column for the nodes above its scan."""

from __future__ import annotations

from phantomdb.query.executors.rows.parts import Preparer
from phantomdb.query.indexes.terms import widened
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts


def distinct_count(preparer: Preparer, node: plan.Node, value: plan.Expression) -> float | None:
    """The number of different values in the table that a column of the node comes from, before any condition. None: it
    is computed, or has no statistics."""
    if not isinstance(value := widened(value), plan.Column):
        return None
    match node:
        case plan.Scan():
            source = next((item.source for item in node.columns if item.column.id == value.id), None)
            statistics = preparer.statistics(node.table).column(source) if isinstance(source, int) else None
            return None if statistics is None else max(1.0, statistics.distinct_count)
        case plan.Project():
            meaning = next((item.expression for item in node.items if item.column.id == value.id), value)
            return distinct_count(preparer, node.input, meaning)
        case plan.Join():
            return distinct_count(preparer, node.left if value.id in facts(node.left).created else node.right, value)
        case plan.Filter() | plan.Sort() | plan.Lock() | plan.Limit(is_barrier=True):
            return distinct_count(preparer, node.input, value)
    return None
