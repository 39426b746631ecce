"""A query of WITH that is NOT MATERIALIZED is copied for each further scan, so that each gets its own conditions.

The table stays for its first scan, which the executors inline, and for those in changes, which no rule sees.
"""

from __future__ import annotations

from itertools import count

from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, LOCKS, SCANS, VOLATILE, facts
from phantomdb.query.plans.rewrite import transform, walk

MOST_PARTS = 20_000  # of a WITH and its copies, which double with each table that reads the one before twice


def copy_common_tables(query: plan.Query) -> plan.Query:
    return with_plan(query, transform_where(COMMON, query.plan, _with_copies))


def _with_copies(part: plan.Part) -> plan.Part:
    if isinstance(part, plan.With):
        for table in filter(_may_copy, reversed(part.tables)):  # a copy may scan the tables before it
            part = _copied(part, table)
    return part


def _may_copy(table: plan.CommonTable) -> bool:
    if table.is_materialized is not False or table.recursive is not None:
        return False
    own = facts(table.plan)
    if own.columns or own.traits & (VOLATILE | LOCKS) or not own.traits & (SCANS | COMMON):
        return False
    return not any(isinstance(part, plan.With) for part in walk(table.plan))  # whose tables have unique numbers


def _copied(tree: plan.Part, table: plan.CommonTable) -> plan.Part:
    parts, earlier = list(walk(tree)), count()
    scan_count = sum(isinstance(part, plan.CommonScan) and part.table == table.id for part in parts)
    own = list(walk(table))
    if len(parts) + (scan_count - 1) * len(own) > MOST_PARTS:
        return tree

    def copy(scan: plan.Part) -> plan.Part:
        if not isinstance(scan, plan.CommonScan) or scan.table != table.id or next(earlier) == 0:
            return scan
        numbers = {part.id: plan.extra_column(part.type).id for part in own if isinstance(part, plan.Column)}
        fresh = transform(
            table, lambda one: plan.Column(one.type, numbers[one.id], one.name) if isinstance(one, plan.Column) else one
        )
        return plan.Project(fresh.plan, tuple(map(plan.Item, scan.columns, fresh.outputs)))

    return transform(tree, copy)
