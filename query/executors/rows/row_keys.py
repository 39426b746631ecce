"""Reads rows by their row keys: those that a frontend has kept, and those that a condition on `ctid` names."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query._ext.rows import KeyedRead, Operator
from phantomdb.query._ext.values import FunctionValue
from phantomdb.query.executors.rows.parts import Assembly, PhysicalNode, Preparer, cost_of_all
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.terms import is_fixed
from phantomdb.query.plans import plan
from phantomdb.query.values import BYTES


def by_key(preparer: Preparer, node: plan.RowsByKey, listed: Callable[..., list[bytes]] = list) -> PhysicalNode:
    """Reads rows by their keys, which `listed` takes from the value of `node.keys`."""
    layout = preparer.engine.tables.layouts.of(preparer.catalog.table(node.table))
    preparer.statistics(node.table)
    columns = tuple([item.column for item in node.columns])
    sources = [*[item.source for item in node.columns], *layout.expiry_sources]

    def make(assembly: Assembly) -> Operator:
        base = assembly.block(columns, len(layout.expiry_sources))
        reader = layout.reader(preparer.engine.store.engine, sources)
        tests = assembly.is_alive(layout, base + len(columns))
        return KeyedRead(reader, FunctionValue(listed, [assembly.expression(node.keys)], True), tests, base)

    subplans = preparer.subplans([node.keys])
    name, cost = f"Scan on {layout.table.name}", 1.0 + cost_of_all(subplans)
    return PhysicalNode(name, make, columns, 1.0, cost, subplans, lambda: {"Access": "by row keys"})


def by_ctid(preparer: Preparer, node: plan.Scan, conditions: Sequence[plan.Expression]) -> PhysicalNode | None:
    """The scan by `ctid = ...` or `ctid = ANY (...)`; None: there is no such condition. Nor is there such a scan of a
    sharded table, where bytes from a user could lead to no group."""
    sources = {item.column.id: item.source for item in node.columns}
    if plan.ROW_KEY not in sources.values() or preparer.catalog.table(node.table).spread_by:
        return None
    for condition in conditions:
        if not isinstance(condition, plan.Call) or condition.operation not in (Operation.EQUAL, Operation.EQUAL_ANY):
            continue
        for side, keys in (condition.arguments, condition.arguments[::-1]):
            is_ctid = isinstance(side, plan.Column) and sources.get(side.id) == plan.ROW_KEY
            if is_ctid and (keys.type.element or keys.type) == BYTES and is_fixed(keys, sources):
                physical = by_key(preparer, plan.RowsByKey(node.table, node.columns, keys), _each_once)
                return preparer.filtered(physical, [other for other in conditions if other is not condition])
    return None


def _each_once(keys: bytes | list[bytes | None]) -> list[bytes]:
    return [keys] if isinstance(keys, bytes) else list(filter(None, dict.fromkeys(keys)))
