"""FOR UPDATE and the like in the row executor: a filter that locks each row when the node above asks for it.

In a cluster each lock may take a trip. So rows are locked in batches if the plan tells how many will be asked for.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import partial

from phantomdb.query._ext.rows import FilterRows, Operator, UntrackedRows
from phantomdb.query._ext.values import RowExpression, RowFunction
from phantomdb.query.changes.locking import RowLocker
from phantomdb.query.executors.rows.parts import Assembly, Detail, PhysicalNode, Preference, Preparer
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import BIGINT

_NULL = plan.Literal(BIGINT, None)
_UNREPEATABLE = ROUTINE | SUBQUERY | VOLATILE


def lock(preparer: Preparer, node: plan.Lock, wanted: Preference | None) -> PhysicalNode:
    return locked(preparer, node, preparer.node(node.input, wanted))


def locked(preparer: Preparer, node: plan.Lock, below: PhysicalNode) -> PhysicalNode:
    """Puts the locks of `node` above `below`, the plan of its input."""
    tables = [preparer.catalog.table(row.table) for row in node.rows]
    demand = None if preparer.engine.store.engine.routing is None else _demand(preparer.query.plan, node)

    def make(assembly: Assembly) -> Operator:
        operator = assembly.lazy_operator(below)
        if _is_queue(node):
            operator = UntrackedRows(operator)
        layouts = map(preparer.engine.tables.layouts.of, tables)
        locks = list(zip(node.rows, layouts, assembly.slots_of(row.key for row in node.rows), strict=True))
        if demand is None:
            return FilterRows(operator, [RowFunction(RowLocker(locks).lock)])
        from phantomdb.query._ext.rows import FilterBatches
        from phantomdb.query.changes.lock_batches import BatchLocker

        slots = assembly.unique_slots(below.columns)
        locker = BatchLocker([(row, layout, slots.index(slot)) for row, layout, slot in locks])
        count, offset = assembly.expressions(demand)
        return FilterBatches(operator, slots, locker.lock_all, partial(_row_count, count, offset))

    def details() -> dict[str, Detail]:
        return {"Locks": ", ".join(f"{table.name} {row.clause}" for table, row in zip(tables, node.rows, strict=True))}

    cost = below.cost + below.rows * ROW_COST
    physical = PhysicalNode(
        "Lock Rows", make, below.columns, below.rows, cost, [below], details, below.order, below.fixed
    )
    physical.locks_lazily, physical.start_cost = demand is None or below.locks_lazily, below.start_cost
    return physical


def _demand(root: plan.Node, node: plan.Lock) -> tuple[plan.Expression, plan.Expression] | None:
    """Returns the LIMIT and the OFFSET up to which a statement reads the rows of its Lock. Returns None if it may stop
    sooner, or if computing a row has effects, which must follow the lock of the row before."""
    parts = [part for part in walk(root) if isinstance(part, plan.Node | plan.Subquery) and facts(part).traits & LOCKS]
    if facts(node).traits & EFFECTS or any(map(_may_stop_early, parts)):
        return None
    for part in parts:
        if isinstance(part, plan.Limit) and isinstance(part.input, plan.Lock) and part.input.rows == node.rows:
            bounds = part.count or _NULL, part.offset or _NULL
            return None if any(facts(one).columns or facts(one).traits & _UNREPEATABLE for one in bounds) else bounds
    is_known = any(isinstance(part, plan.Lock) and part.rows == node.rows for part in parts)
    return (_NULL, _NULL) if is_known else None


def _may_stop_early(part: plan.Part) -> bool:
    """Whether a part with a Lock inside may leave some of that Lock's rows unread, other than as its own LIMIT."""
    match part:
        case plan.Limit(input=plan.Lock() as own):
            return bool(facts(own.input).traits & LOCKS)
        case plan.Limit():
            return not part.is_barrier
        case plan.Subquery():
            return part.kind is plan.SubqueryKind.EXISTS
    return isinstance(part, plan.Window)


def _row_count(count: RowExpression, offset: RowExpression, frame: Sequence[object]) -> int:
    limit, skipped = count(frame), offset(frame)
    return sys.maxsize if limit is None else min(int(limit) + int(skipped or 0), sys.maxsize)


def _is_queue(node: plan.Lock) -> bool:
    """Whether the node skips locked rows and reads no other tables. Its result then promises nothing about the rows
    that it leaves out, so these may change before the commit."""
    skipped = {row.table for row in node.rows if row.wait is plan.LockWait.SKIP}
    return bool(skipped) and not any(
        isinstance(part, plan.CommonScan) or (isinstance(part, plan.Scan) and part.table not in skipped)
        for part in walk(node.input)
    )
