"""Inlining as a service: for the plans of other frontends, and to tell what a stored expression has inlined."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.routines.inlining import inlined
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, Function, StoredExpression
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.rights import Rights


def with_bodies(
    node: plan.Node, builder: Builder, catalog: Catalog, database: str, search_path: Sequence[str], rights: Rights
) -> tuple[plan.Node, set[int]]:
    """Returns the new plan, and the ids of the objects that the bodies use."""
    names, builder.is_kept = Names(catalog, database, search_path), True
    if rights.is_limited:
        names.rights, names.keeps_views = rights, True
    return inlined(QueryBinder(builder, names), node), names.used


def functions_inlined(catalog: Catalog, stored: StoredExpression) -> list[Function]:
    """Returns the functions that an expression calls, and those that their inlined bodies call. These have left no
    trace, so it is inlined again, under the search path that gives the stored plan, or else under the likeliest."""
    called = [catalog.get(plan.called_routine(part) or 0) for part in walk(stored.with_calls)]
    homes = [catalog.schema_by_id(function.schema) for function in called if isinstance(function, Function)]
    if not homes:
        return []
    database = catalog.objects[homes[0].database]
    path = [*(one.name for one in homes), DEFAULT_SCHEMA, *(one.name for one in catalog.schemas(database.id))]
    likeliest: list[Function] = []
    for first in dict.fromkeys(path):
        queries = QueryBinder(Builder(), Names(catalog, database.name, [first, *path]))
        if inlined(queries, stored.with_calls, only_values=True) == stored.bound:
            return queries.inlined_functions
        likeliest = likeliest or queries.inlined_functions
    return likeliest
