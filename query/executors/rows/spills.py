"""What the vector executor spends on long rows that exceed its memory.

DuckDB compresses the blocks that it spills, and writes those of a sort, a window or array_agg several times. For short
rows that still takes less time than the row executor needs, but for long ones up to four times as much.
"""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.query.executors.rows.parts import PhysicalNode, Preparer
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import parts_among

SHORT_BYTES = 400  # of a row that both executors spill in about the same time
BYTE_COST = 0.05  # for each further byte


def spill_cost(preparer: Preparer, root: PhysicalNode) -> float:
    """How much longer the vector executor would take to spill the rows that the nodes of `root` keep."""
    keeping = [node for node in _nodes(root) if node.kept]
    if not keeping:
        return 0.0
    cost, sources = 0.0, _sources(preparer.query)
    for node in keeping:
        stored = [sources[column.id] for column in node.kept if column.id in sources]
        found = [preparer.statistics(table).column(number) for table, number in stored]
        row_bytes, rows = sum(column.average_bytes for column in found if column is not None), node.inputs[0].rows
        if row_bytes > SHORT_BYTES and rows * row_bytes > preparer.engine.store.options.query_memory_bytes:
            cost += rows * (row_bytes - SHORT_BYTES) * BYTE_COST
    return cost


def _nodes(root: PhysicalNode) -> Iterator[PhysicalNode]:
    waiting, seen = [root], set()
    while waiting:
        if id(node := waiting.pop()) not in seen:
            seen.add(id(node))
            waiting += node.inputs
            yield node


def _sources(query: plan.Query) -> dict[int, tuple[int, int]]:
    """(table, stored column) for the id of each column that has the values of one."""
    sources = {
        item.column.id: (scan.table, item.source)
        for scan in parts_among(query.plan, {plan.Scan})
        for item in scan.columns
        if isinstance(item.source, int) and item.source >= 0
    }
    for project in reversed(list(parts_among(query.plan, {plan.Project}))):
        for item in project.items:
            if isinstance(item.expression, plan.Column) and item.expression.id in sources:
                sources[item.column.id] = sources[item.expression.id]
    return sources
