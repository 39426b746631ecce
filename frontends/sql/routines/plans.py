"""The service "inliner": users' functions are inlined in the plans of other frontends as they are in SQL's."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.routines.inlining import inlined

if TYPE_CHECKING:
    from phantomdb.core.access.rights import Rights
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.plans import plan
    from phantomdb.core.plans.builder import Builder


def with_bodies(
    node: plan.Node, builder: Builder, catalog: Catalog, database: str, search_path: Sequence[str], rights: Rights
) -> tuple[plan.Node, set[int]]:
    """Returns the new plan, and the ids of the objects that the bodies use."""
    names, builder.is_kept = Names(catalog, database, search_path), True
    if rights.is_limited:
        names.rights, names.keeps_views = rights, True
    return inlined(QueryBinder(builder, names), node), names.used
