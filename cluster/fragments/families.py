"""Rows that lie together by a foreign key: a parent and its children, while no tenant of its table is shared.

    task t JOIN remark r ON r.task = t.id         each group joins its own rows, though the tenant is not named
    ... GROUP BY t.id                             each group has all rows of its tasks

query/tables/tenants/shared.py knows the shared tenants. Each run asks it at its own snapshot.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from phantomdb.cluster.planning.confinement import has_marks
from phantomdb.query.catalog.objects import Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.tables.sharding_rules import shard_columns
from phantomdb.query.tables.tenants.references import tenant_columns

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.layout_cache import LayoutCache

Key = tuple[int, plan.Expression]  # a table of parents, and an expression whose values are primary keys of it


def keys_of(scan: plan.Scan, catalog: Catalog) -> Iterator[tuple[int, plan.ScanColumn]]:
    """Yields the columns of the scan that name a parent, which may be the row itself, each after that one's table."""
    table = catalog.get(scan.table)
    if not isinstance(table, Table) or not table.spread_by or shard_columns(table) != table.spread_by:
        return
    for item in scan.columns:
        if (item.source,) == table.primary_key:
            yield table.id, item
        for key in table.foreign_keys:
            if key.columns == (item.source,) and key.is_valid and tenant_columns(table, key, catalog.table(key.target)):
                yield key.target, item


def parents_in(node: plan.Node, catalog: Catalog, layouts: LayoutCache) -> frozenset[int]:
    """Returns the tables whose keys the node reads, and whose shared tenants are marked."""
    named = {table for part in walk(node) if isinstance(part, plan.Scan) for table, _ in keys_of(part, catalog)}
    return frozenset([table for table in named if has_marks(catalog.table(table), layouts)])
