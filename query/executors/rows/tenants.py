"""Reads that stay in a tenant's group, although their index does not have the tenant's column.

WHERE task = ? AND tenant = ?          index on (task)     its entries go on with the row key, and so with the tenant
WHERE r.tenant = ? AND t.id = r.task   primary key (id)    t is looked for in that tenant, and only then by its index
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query._ext.rows import AppendRows, LimitRows, Operator
from phantomdb.query._ext.values import RowExpression
from phantomdb.query.catalog.objects import IndexColumn, Table
from phantomdb.query.catalog.sharding import shard_places
from phantomdb.query.executors.rows.parts import Assembly
from phantomdb.query.indexes.access import Access, Request, Statistics
from phantomdb.query.indexes.key_ranges import range_access
from phantomdb.query.indexes.terms import Choice, terms
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.values import INT


def narrowed(
    table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression], statistics: Statistics, accesses: list[Access]
) -> list[Access]:
    """For each access that gives all parts of an index, the same within the tenant that the conditions name."""
    hashed, leading = set(shard_places(table)), table.key_parts[: len(table.spread_by)]
    if hashed != set(table.key_places[: len(hashed)]) or table.is_flexible:
        return []
    sources = {item.column.id: item.source for item in scan.columns}
    request = Request(table, conditions, terms(conditions, sources), sources, statistics, True)
    found = []
    for access in accesses:
        index = access.index
        if index is None or not index.is_ordered or index.is_unique or index.is_multi_key or index.predicate:
            continue
        is_whole = len(access.equal) == len(index.columns) and access.skipped is None
        if is_whole and {part.column for part in index.columns}.isdisjoint(table.spread_by):
            found.append(range_access(request, index, (*index.columns, *leading), conditions))
    return [access for access in found if access.index and len(access.equal) == len(access.index.columns + leading)]


def named_tenant(table: Table, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> list[plan.Expression]:
    """The values of the hashed columns, if the conditions give each of them one for the whole run; otherwise none."""
    known = [
        term
        for term in terms(conditions, {item.column.id: item.source for item in scan.columns})
        if term.operator == "=" and not isinstance(term.value, Choice)
        if not (facts(term.value).columns or facts(term.value).traits & (ROUTINE | SUBQUERY | VOLATILE))
    ]
    values = [
        next((term.value for term in known if term.is_about(IndexColumn(column), False, table)), None)
        for column in table.spread_by
    ]
    return [] if None in values else list(filter(None, values))


def searched_tenant(layout: TableLayout, scan: plan.Scan, access: Access) -> list[plan.Expression]:
    """named_tenant() of the conditions that a search leaves to be tested, if the keys of the rows begin with it."""
    table, keys = layout.table, layout.keys
    tenant = [] if table.spread_paths else named_tenant(table, scan, access.rest)
    is_prefix = tuple(table.key_places[: len(tenant)]) == tuple(shard_places(table))
    has_kinds = all(value.type.kind is type_.kind for value, type_ in zip(tenant, keys.types, strict=False))
    return tenant if is_prefix and has_kinds and not any(keys.conversions[: len(tenant)]) else []


def may_have_tenant(layout: TableLayout, tenant: Sequence[plan.Expression]) -> bool:
    """Whether these values can be the shard prefix of the table's rows."""
    table, keys = layout.table, layout.keys
    width = len(keys.types) - len(table.primary_key)
    return (
        0 < len(tenant) == len(table.spread_by) == width
        and not any(keys.conversions[:width])
        and all(value.type.kind is type_.kind for value, type_ in zip(tenant, keys.types, strict=False))
    )


def in_tenant_first(
    assembly: Assembly,
    layout: TableLayout,
    tenant: Sequence[plan.Expression],
    by_row_key: Callable[[list[RowExpression]], Operator],
    by_index: Operator,
) -> Operator:
    """Reads the row with a primary key. `by_row_key` makes the read that has these values as its shard prefix; if that
    finds nothing, the row may still be that of another tenant."""
    if not may_have_tenant(layout, tenant):
        return by_index
    both = AppendRows([by_row_key(list(assembly.expressions(tenant))), by_index], [(), ()], ())
    return LimitRows(both, assembly.expression(plan.Literal(INT, 1)), None, lambda number, _is_count: number)
