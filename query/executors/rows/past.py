"""Scans AS OF SYSTEM TIME in the row executor, so that a join finds past rows by key or index.

A scan is planned with today's definition of its table. If a run finds that the table had another one at the timestamp,
the vector executor takes over; so it does for rows that expire, which it judges by the time of that timestamp. That
executor cannot rank, so a ranked scan stays here as long as what it reads is the same.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query._ext.rows import Operator, PastRows, TooManyRows
from phantomdb.query.catalog.objects import Table
from phantomdb.query.executors.rows.parts import Assembly, NotForRows, PhysicalNode, Preparer, RankedBy
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, facts
from phantomdb.query.tables.as_of import begin_at, has_columns, past_timestamp

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore


def scan(
    preparer: Preparer,
    node: plan.Scan,
    conditions: Sequence[plan.Expression],
    present: Callable[[plan.Scan, Sequence[plan.Expression]], PhysicalNode],
) -> PhysicalNode:
    """Plans a scan with AS OF. `present` plans the same scan without that clause. May raise NotForRows."""
    table, as_of, engine = preparer.catalog.get(node.table), node.as_of, preparer.engine
    assert as_of is not None
    if not preparer.may_give_up or not isinstance(table, Table) or not has_columns(table, node):
        raise NotForRows
    is_computed_from_rows = facts(as_of).columns or facts(as_of).traits & SUBQUERY
    if is_computed_from_rows or engine.tables.layouts.of(table).expiry is not None:
        raise NotForRows
    # subqueries and functions read the present, so they must run above the past
    above = [condition for condition in conditions if facts(condition).traits & (SUBQUERY | ROUTINE)]
    below = present(replace(node, as_of=None), [condition for condition in conditions if condition not in above])
    ranking = preparer.rankings.get(node.columns[-1].column.id) if node.columns else None

    def make(assembly: Assembly) -> Operator:
        assembly.needs_rows = True
        value, context = assembly.expression(as_of), assembly.context

        def begin() -> TransactionCore:
            timestamp = past_timestamp(value(()), context.rows.now, engine.store)
            core = begin_at(engine.store, timestamp)
            then = engine.tables.catalogs.as_of(timestamp).get(table.id)
            if then != table and not (ranking and isinstance(then, Table) and _ranks_alike(then, table, node, ranking)):
                raise TooManyRows
            return core

        return PastRows(assembly.operator(below), begin)

    return preparer.filtered(
        PhysicalNode(
            "As Of",
            make,
            below.columns,
            below.rows,
            below.cost,
            [below],
            lambda: {"Moment": [as_of]},
            below.order,
            below.fixed,
            start_cost=below.start_cost,
        ),
        above,
    )


def _ranks_alike(then: Table, now: Table, node: plan.Scan, ranking: RankedBy) -> bool:
    """Whether today's definition finds the key, the scan's columns and the ranking's entries of the earlier one."""
    read = {*now.key_columns, *[item.stored for item in node.columns]}

    def stored(table: Table) -> tuple[object, ...]:
        columns = [(column.id, column.type, column.missing) for column in table.columns if column.id in read]
        places = [(place, number) for place, number in enumerate(table.record_columns) if number in read]
        kind = table.is_flexible, table.is_populated, table.has_row_security
        return table.key_places, table.key_formats, kind, columns, places

    return (
        stored(then) == stored(now)
        and all(index in then.indexes for index, _ in ranking.orders)
        and all(index.ttl_s is None for index in then.indexes)
    )
