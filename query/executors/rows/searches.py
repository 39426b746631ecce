"""The operators that read the rows which the method of an index finds or ranks (query/indexes/method.py)."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query._ext.rows import AdaptiveScan, RankedRead, Searcher, SearchRead
from phantomdb.query.executors.rows.parts import Detail, NotForRows, PhysicalNode, cost_of_all
from phantomdb.query.indexes.access import ROW_COST, START_COST
from phantomdb.query.indexes.keys import ID_BYTES
from phantomdb.query.indexes.method import IndexMethod, Search
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.planning.access import candidates, search_candidates
from phantomdb.query.planning.variants import deciding_parameters

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import Operator, RowReader
    from phantomdb.query._ext.values import RowExpression
    from phantomdb.query.executors.placement import Placement, Trips
    from phantomdb.query.executors.rows.parts import Assembly, Preparer
    from phantomdb.query.indexes.access import Access
    from phantomdb.query.plans import plan
    from phantomdb.query.tables.layout import TableLayout

    Read = Callable[[plan.Scan, Sequence[plan.Expression], Access], PhysicalNode]  # a scan by a given access


def search_read(
    assembly: Assembly,
    placement: Placement,
    layout: TableLayout,
    scan: plan.Scan,
    access: Access,
    rows: RowReader,
    tests: list[RowExpression],
    base: int,
) -> SearchRead:
    """Puts the rows of an access with searched conditions at `base` of the frame, if all `tests` are true."""
    return SearchRead(rows, _searcher(assembly, placement, layout, scan, access), tests, base)


def ranked_scan(
    preparer: Preparer,
    node: plan.Scan,
    conditions: Sequence[plan.Expression],
    hints: Sequence[plan.Expression],
    read: Read | None,
) -> PhysicalNode:
    """Plans a scan whose last column is the sort key that rankings.py has added. `read` is None for a scan of the past,
    when the table's other indexes may not have existed. Raises NotForRows if the ranking indexes lack some rows."""
    *stored, sort_key = node.columns
    by, engine = preparer.rankings[sort_key.column.id], preparer.engine.store.engine
    layout = preparer.engine.tables.layouts.of(preparer.catalog.table(node.table))
    table, statistics = layout.table, preparer.statistics(node.table)
    accesses = search_candidates(table, node, conditions, hints, statistics, by.orders)
    if not accesses:
        raise NotForRows
    access = min(accesses, key=lambda access: access.cost)
    details: dict[str, Detail] = {}
    placement = preparer.engine.placement
    if (trips := placement.trips(layout)) is not None:
        details["Groups"] = groups_searched(trips, layout, node, access)
    preparer.deciding |= deciding_parameters(table, node, conditions, statistics)
    method, columns = _method(layout, access), [item.column for item in stored]
    details["Access"] = access.describe(table) + (", approximate" if method.is_approximate else "")
    if access.rest:
        details["Filter"] = access.rest

    def make(assembly: Assembly) -> Operator:
        base, key_slot = assembly.block(columns, len(layout.expiry_sources)), assembly.block([sort_key.column])
        rows = layout.reader(engine, [*(item.source for item in stored), *layout.expiry_sources])
        tests = [*assembly.is_alive(layout, base + len(columns)), *assembly.expressions(access.rest)]
        search = _searcher(assembly, placement, layout, node, access)
        unranked = (
            _searcher(assembly, placement, layout, node, replace(access, ranked=None)) if access.searched else None
        )
        worst = assembly.slots[by.worst.id]
        return RankedRead(rows, search, unranked, tests, base, key_slot, worst, method.ranks_exactly)

    subplans, rows = preparer.subplans(conditions), access.estimated_rows
    start = START_COST + access.search_cost
    cost = access.cost + access.read_rows * ROW_COST * len(access.rest) + rows * cost_of_all(subplans)
    cost += 0.0 if method.ranks_exactly else rows * method.value_cost
    ranked = PhysicalNode(
        f"Scan on {table.name}",
        make,
        (*columns, sort_key.column),
        rows,
        cost,
        subplans,
        lambda: details,
        ((sort_key.column.id, False, False),),
        start_cost=start + (cost - start) * method.extra_rows / rows,
    )
    if read is None or not (method.extra_rows and conditions):
        return ranked
    plain = replace(node, columns=tuple(stored))
    ranges = [
        one for one in candidates(table, plain, conditions, statistics) if not (one.is_everything or one.searched)
    ]
    if not ranges:
        return ranked
    narrowest = min(ranges, key=lambda access: access.read_rows)
    counted = read(replace(node, columns=()), [], replace(narrowest, rest=[]))
    most = math.isqrt(int(method.extra_rows * statistics.row_count))
    narrow = read(plain, conditions, narrowest)
    adaptive = _adaptive(counted, most, narrow, ranked)
    if narrowest.is_guessed:  # so that the range alone never wins by a guess
        adaptive.cost, adaptive.start_cost = min(ranked.cost, narrow.cost), min(ranked.start_cost, narrow.cost)
    return adaptive


def _adaptive(counted: PhysicalNode, most: int, narrow: PhysicalNode, ranked: PhysicalNode) -> PhysicalNode:
    """Plans a scan that chooses between an index and a ranking at each run. If n of N rows meet a condition, its index
    reads n rows and a ranking extra_rows * N / n. No estimate knows n for a parameter or a small tenant, so the index's
    entries are counted, up to `most`."""

    def make(assembly: Assembly) -> Operator:
        counting = assembly.operator(counted)
        by_index, sources = assembly.operator(narrow), assembly.slots_of(narrow.columns)
        by_ranking, (*targets, sort_key) = assembly.operator(ranked), assembly.slots_of(ranked.columns)
        return AdaptiveScan(counting, most, by_index, sources, by_ranking, targets, sort_key)

    return PhysicalNode(
        "Adaptive Scan",
        make,
        ranked.columns,
        ranked.rows,
        ranked.cost,
        [narrow, ranked],
        lambda: {"Choice": f"the first, if its range has at most {most} rows"},
        ranked.order,
        start_cost=ranked.start_cost,
    )


def _method(layout: TableLayout, access: Access) -> IndexMethod:
    assert access.index is not None
    return method_of(access.index, layout.table)


def groups_searched(trips: Trips, layout: TableLayout, scan: plan.Scan, access: Access) -> str:
    """Returns the text for EXPLAIN."""
    assert access.index is not None
    method, one = _method(layout, access), f"1 of {trips.group_count}"
    if not method.searches_in_groups:
        return one if trips.is_in_front(access) else trips.describe()
    if not _tenant(layout, scan, access):
        return trips.describe()
    return one + (", and all for the counts" if access.ranked is not None and method.has_counts else "")


def _tenant(layout: TableLayout, scan: plan.Scan, access: Access) -> list[plan.Expression]:
    from phantomdb.query.executors.rows.tenants import searched_tenant

    return searched_tenant(layout, scan, access)


def _searcher(
    assembly: Assembly, placement: Placement, layout: TableLayout, scan: plan.Scan, access: Access
) -> Searcher:
    assert access.index is not None
    calls = access.searched if access.ranked is None else (access.ranked, *access.searched)
    method = _method(layout, access)
    arguments = [(call, assembly.expressions(call.arguments)) for call in calls]
    tenant = _tenant(layout, scan, access) if layout.table.spread_by and method.searches_in_groups else []
    in_groups = placement.search(method, access.index, layout.table, layout.keys if tenant else None)
    if in_groups is not None and tenant:
        arguments.append((calls[0], assembly.expressions(tenant)))
    searching = method if in_groups is None else in_groups
    return Searcher(
        searching.scan if access.ranked is None else searching.ranked,
        layout.index(access.index.id).keys,
        method.parts(access.index, layout.table),
        Search,
        arguments,
        (*layout.range(), ID_BYTES),
    )
