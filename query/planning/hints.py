"""Hints: conditions above a barrier by which a scan below it may search an index (access.search_candidates()).

Filter(words @@ 'tea')       is tested here, on the rows that the role may see
  barrier
    Project, Filter, Join    a view, a policy
      Scan                   reads only the rows that the index finds for 'tea'
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, MODIFIES, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import substitute

Hints = dict[int, list[plan.Expression]]  # by the id of a scan's first column
KEEPS_LEFT = (plan.JoinKind.INNER, plan.JoinKind.CROSS, plan.JoinKind.LEFT)
KEEPS_RIGHT = (plan.JoinKind.INNER, plan.JoinKind.CROSS, plan.JoinKind.RIGHT)


def with_hints(outer: Hints, barrier: plan.Limit, conditions: Sequence[plan.Expression], catalog: Catalog) -> Hints:
    """Returns the `outer` hints and those that these conditions give. No hint reads another table below the barrier,
    since its arguments would then be computed from hidden rows."""
    hints, below = dict(outer), facts(barrier)
    for scan, projections in () if below.traits & (EFFECTS | LOCKS | MODIFIES) else _scans(barrier, ()):
        table = catalog.get(scan.table)
        if not scan.columns or not isinstance(table, Table) or all(index.is_ordered for index in table.indexes):
            continue
        for condition in conditions:
            hint = condition
            for projection in projections:
                hint = in_input(projection, hint)
            about, number = facts(hint), scan.columns[0].column.id
            if (
                not about.traits & (SUBQUERY | ROUTINE | VOLATILE)
                and about.columns & below.created <= facts(scan).created
            ):
                hints[number] = [*hints.get(number, ()), hint]
    return hints


def _scans(node: plan.Node, above: tuple[plan.Project, ...]) -> Iterator[tuple[plan.Scan, tuple[plan.Project, ...]]]:
    """Yields the scans in which leaving out a row removes only that row's results from the node, each with the
    projections above it."""
    match node:
        case plan.Scan():
            yield node, above
        case plan.Project():
            yield from _scans(node.input, (*above, node))
        case plan.Filter() | plan.Sort() | plan.Limit(is_barrier=True):
            yield from _scans(node.input, above)
        case plan.Join():
            if node.kind in KEEPS_LEFT:
                yield from _scans(node.left, above)
            if node.kind in KEEPS_RIGHT:
                yield from _scans(node.right, above)


def in_input(node: plan.Project, value: plan.Expression) -> plan.Expression:
    """The value in terms of the projection's input."""
    meanings = {item.column.id: item.expression for item in node.items}
    return substitute(value, lambda part, _: meanings.get(part.id) if isinstance(part, plan.Column) else None)
