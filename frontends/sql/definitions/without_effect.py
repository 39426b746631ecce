"""Statements that change no answer, and have nothing to act on here. They pass with a notice, so an install goes on.

They tune PostgreSQL's planner or files, or prepare its replication. Nothing of them is stored, so they also pass when
they alter or drop what was never created.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.definitions.alterations import find_index
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, column_of
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_create_statistics(ddl: DdlContext, node: pg.CreateStatsStmt) -> None:
    """Binds CREATE STATISTICS. Its table and columns must exist."""
    for relation in node["relations"]:
        if "RangeVar" in relation:
            name = QualifiedName.of(ddl.names, relation["RangeVar"])
            table = ddl.names.table(name.name, name.schema, name.position)
            ddl.require_owner(table)
            for element in () if table.is_flexible else node["exprs"]:
                if "name" in element["StatsElem"]:
                    column_of(table, element["StatsElem"]["name"])
    bind_statistics(ddl, node)


def bind_statistics(ddl: DdlContext, _node: object) -> None:
    ddl.notice(f"{ddl.definition.tag} has no effect here: the planner has statistics of single columns only")


def bind_tablespace(ddl: DdlContext, _node: object) -> None:
    ddl.notice(f"{ddl.definition.tag} has no effect here: there are no tablespaces")


def bind_publication(ddl: DdlContext, _node: object) -> None:
    ddl.notice(warning(f"{ddl.definition.tag} has no effect here: nobody can subscribe; use the change feed"))


def bind_collation_version(ddl: DdlContext, _node: object) -> None:
    """Binds ALTER DATABASE ... REFRESH COLLATION VERSION. Each index records the version of its keys."""
    ddl.notice("version has not changed")


def bind_cluster(ddl: DdlContext, node: pg.ClusterStmt) -> None:
    """Binds CLUSTER. Its table and index must exist."""
    ddl.definition.tag = "CLUSTER"
    if "relation" in node:
        name = QualifiedName.of(ddl.names, node["relation"])
        table = ddl.names.table(name.name, name.schema, name.position)
        ddl.require_owner(table)
        if "indexname" in node and not table.partitioning:
            find_index(ddl, QualifiedName(ddl.names.catalog.schema_by_id(table.schema).name, node["indexname"]), False)
    ddl.notice("CLUSTER has no effect here: rows are always stored in the order of their primary key")
