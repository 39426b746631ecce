"""View expansion for a frontend: the plan that reads a view with the rights of one role."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.enforcement.guard import guard_for_views, is_of_roles
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import renumbered, transform

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import View
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.plans.builder import Builder


def view_rows(
    builder: Builder,
    catalog: Catalog,
    rights: Rights,
    view: View,
    columns: Mapping[int, plan.Column],
    as_of: plan.Expression | None,
    new_table: Callable[[], int],
) -> plan.Node:
    """`columns`: the outputs, by their positions in the view from 0. `new_table` numbers its common tables."""
    if rights.is_limited:  # the guard decides with whose rights the view reads
        shown = [plan.ScanColumn(column, position + 1) for position, column in columns.items()]
        return plan.ViewScan(view.id, tuple(shown), as_of)
    is_guarded = catalog.has_roles and is_of_roles(view)
    query = guard_for_views(catalog, rights.role).query_of(view) if is_guarded else view.query_to_run()
    query = renumbered(query, builder.column, new_table)

    def in_past(part: plan.Part) -> plan.Part:
        return replace(part, as_of=as_of) if isinstance(part, plan.Scan) and part.as_of is None else part

    items = [plan.Item(column, query.columns[position]) for position, column in columns.items()]
    return plan.Project(query.plan if as_of is None else transform(query.plan, in_past), tuple(items))
