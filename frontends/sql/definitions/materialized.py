"""CREATE MATERIALIZED VIEW and REFRESH: a table that keeps the query it is filled with."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, only
from phantomdb.frontends.sql.definitions.steps import Clear, DdlContext, Fill
from phantomdb.frontends.sql.definitions.tables import bind_create_as
from phantomdb.frontends.sql.definitions.views import view_definition, with_query_anew
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import tables_of
from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.catalog.work import Change
from phantomdb.query.enforcement.guard import guard_for_views
from phantomdb.query.errors import DependentObjects, FeatureNotSupported
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.rewrite import renumbered
from phantomdb.query.roles import Role

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_create_materialized(ddl: DdlContext, node: pg.CreateTableAsStmt) -> None:
    """Binds CREATE MATERIALIZED VIEW."""
    into = node["into"]
    name = QualifiedName.of(ddl.names, into["rel"])
    start = next(
        stop for text, begin, stop in ddl.statement.tokens if text.upper() == "AS" and begin > (name.position or 0)
    )
    last = [(text.upper(), begin) for text, begin, _ in ddl.statement.tokens[-3:]]
    stop = next((begin for word, begin in last if word == "WITH"), None) if last[-1][0] == "DATA" else None
    definition = view_definition(
        ddl.queries,
        name.name,
        names_of(into.get("colNames", [])),
        Written(node["query"], ddl.statement, start, stop),
        is_roles=ddl.rights is not None,
    )
    depends_on = tuple(sorted(tables_of(definition.query) | set(definition.views)))
    bind_create_as(ddl, {**node, "objtype": "OBJECT_TABLE"})
    ddl.definition.tag = "SELECT" if "skipData" not in into else "CREATE MATERIALIZED VIEW"
    if not ddl.definition.steps:  # it is there already
        return

    def keep(catalog: Catalog) -> Change:
        table = catalog.find((ddl.names_in(catalog).creation_schema(name.schema).id,), name.name)
        assert isinstance(table, Table)
        return Change(
            catalog.with_object(
                replace(
                    table,
                    materialized=View(
                        table.id,
                        table.schema,
                        table.name,
                        definition.column_names,
                        definition.column_types,
                        definition.text,
                        definition.query,
                        depends_on,
                        reads=definition.reads,
                        resolved=definition.resolved,
                    ),
                    is_populated="skipData" not in into,
                )
            ),
            created=table.id,
        )

    ddl.add(keep)


def bind_refresh(ddl: DdlContext, node: pg.RefreshMatViewStmt) -> None:
    """Binds REFRESH MATERIALIZED VIEW."""
    only(ddl, node, "relation", "concurrent", "skipData")
    ddl.definition.tag = "REFRESH MATERIALIZED VIEW"
    name = QualifiedName.of(ddl.names, node["relation"])
    table = ddl.names.table(name.name, name.schema, name.position)
    view = table.materialized
    if view is None:
        raise FeatureNotSupported(f'"{name.name}" is not a materialized view', position=name.position, table=name.name)
    ddl.require_owner(table)
    catalog = ddl.names.catalog
    if views := {number for number in view.depends_on if isinstance(catalog.get(number), View)}:
        # release 799e944 did not bind it again when one of these was replaced
        with suppress(DependentObjects):
            again = with_query_anew(ddl.names, catalog, table).table(table.id).materialized
            is_same = (
                again is not None
                and set(again.depends_on) >= views
                and set(again.depends_on)
                <= {*view.depends_on, *[below for number in views for below in catalog.tables_below(number)]}
            )
            view = again if again is not None and is_same else view
    builder = Builder()
    source = view.query_to_run()
    if "skipData" not in node and catalog.has_roles:
        guard = guard_for_views(catalog, table.owned_by or Role.ADMIN)
        source = guard.query_of(replace(view, owned_by=table.owned_by))
    query = renumbered(source, builder.column, ddl.queries.new_table)
    assignments = tuple(
        [
            plan.Assignment(column.id, builder.assign(value, column.type, column.name))
            for column, value in zip(table.columns, query.columns, strict=True)
        ]
    )
    if "concurrent" in node and not table.is_populated:
        raise FeatureNotSupported("CONCURRENTLY cannot be used when the materialized view is not populated")

    def without_query(catalog: Catalog) -> Change:
        return Change(catalog.with_object(replace(catalog.table(table.id), materialized=None)))

    ddl.add(without_query)  # so that it takes rows
    ddl.definition.steps.append(Clear((table.id,), has_readers="concurrent" in node))
    if "skipData" not in node:
        ddl.definition.steps.append(
            Fill(lambda _catalog, _created: plan.Insert(table.id, query.plan, assignments), table)
        )
    ddl.add(
        lambda catalog: Change(
            catalog.with_object(
                replace(catalog.table(table.id), materialized=view, is_populated="skipData" not in node)
            )
        )
    )
