"""Fragments AS OF SYSTEM TIME: snapshot reads at an earlier timestamp.

All sharded scans of a fragment read one moment. They travel without their AS OF, and the moment's timestamp is the
snapshot of the request, so a group reads as it would for a transaction that began then. A plan is cut by today's
catalog and serves any moment; each run therefore sends the definitions that the tables had at its own.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.cluster.planning.trips import is_for_one_group
from phantomdb.query.catalog.objects import Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, ELSEWHERE, ROUTINE, SUBQUERY, facts
from phantomdb.query.plans.rewrite import transform, walk
from phantomdb.query.tables.as_of import has_columns
from phantomdb.query.tables.sharding_rules import shard_columns

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog


def scans_of(node: plan.Node) -> list[plan.Scan]:
    return [part for part in walk(node) if isinstance(part, plan.Scan)]


def is_known_before(moment: plan.Expression) -> bool:
    """Whether the statement's node can compute the value of an AS OF before the query runs."""
    return not facts(moment).columns and not facts(moment).traits & (EFFECTS | ROUTINE | SUBQUERY)


def fits_today(node: plan.Node, catalog: Catalog) -> bool:
    """Whether today's definitions have all that the node reads of the past, so that it can be planned by them."""
    return not facts(node).traits & ELSEWHERE or all(
        isinstance(table := catalog.get(scan.table), Table) and has_columns(table, scan)
        for scan in scans_of(node)
        if scan.as_of is not None
    )


def without_moments(node: plan.Node) -> plan.Node:
    """Returns the node without the AS OF of its scans."""
    if not facts(node).traits & ELSEWHERE:
        return node
    return transform(node, lambda part: replace(part, as_of=None) if isinstance(part, plan.Scan) else part)


def fitted_then(scan: plan.Scan, earlier: Catalog, today: Catalog) -> bool:
    """Whether a scan that was planned by today's catalog is right for the earlier one: the table had its columns, lay
    in the groups by the same values, and each group could tell which of its rows had expired."""
    then = earlier.get(scan.table)
    return (
        isinstance(then, Table)
        and has_columns(then, scan)
        and _sharding(then) == _sharding(today.table(scan.table))
        and all(is_for_one_group(then, index) for index in then.indexes if index.ttl_s is not None)
    )


def _sharding(table: Table) -> tuple[object, ...]:
    return table.spread_by, shard_columns(table), table.key_columns, table.key_formats
