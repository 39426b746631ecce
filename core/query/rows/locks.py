"""FOR UPDATE and the like in the row executor: a filter that locks each row when the node above asks for it."""

from __future__ import annotations

from phantomdb.core._ext.rows.row_expressions import RowFunction
from phantomdb.core._ext.rows.row_operators import FilterRows, Operator
from phantomdb.core._ext.rows.statement_reads import UntrackedRows
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.changes.locking import RowLocker
from phantomdb.core.query.rows.parts import ROW_COST, Assembly, Detail, PhysicalNode, Preference, Preparer


def lock(preparer: Preparer, node: plan.Lock, wanted: Preference | None) -> PhysicalNode:
    return locked(preparer, node, preparer.node(node.input, wanted))


def locked(preparer: Preparer, node: plan.Lock, below: PhysicalNode) -> PhysicalNode:
    """Puts the locks of `node` above `below`, the plan of its input."""
    tables = [preparer.catalog.table(row.table) for row in node.rows]

    def make(assembly: Assembly) -> Operator:
        operator = assembly.operator(below)
        if _is_queue(node):
            operator = UntrackedRows(operator)
        layouts = map(preparer.engine.tables.layouts.of, tables)
        locker = RowLocker(list(zip(node.rows, layouts, assembly.slots_of(row.key for row in node.rows), strict=True)))
        return FilterRows(operator, [RowFunction(locker.lock)])

    def details() -> dict[str, Detail]:
        return {"Locks": ", ".join(f"{table.name} {row.clause}" for table, row in zip(tables, node.rows, strict=True))}

    cost = below.cost + below.rows * ROW_COST
    physical = PhysicalNode(
        "Lock Rows", make, below.columns, below.rows, cost, [below], details, below.order, below.fixed
    )
    physical.has_locks, physical.start_cost = True, below.start_cost
    return physical


def _is_queue(node: plan.Lock) -> bool:
    """Whether the node skips locked rows and reads no other tables. Its result then promises nothing about the rows
    that it leaves out, so these may change before the commit."""
    skipped = {row.table for row in node.rows if row.wait is plan.LockWait.SKIP}
    return bool(skipped) and not any(
        isinstance(part, plan.CommonScan) or (isinstance(part, plan.Scan) and part.table not in skipped)
        for part in walk(node.input)
    )
