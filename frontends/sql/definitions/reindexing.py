"""REINDEX."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.definitions.alterations import find, find_index
from phantomdb.frontends.sql.definitions.nodes import QualifiedName
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.partitions.statements import find_shown_index
from phantomdb.frontends.sql.routines.replacing import reindexed
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import parts as parts_of
from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.catalog.partitions.tree import root_of
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import UndefinedObject, UndefinedTable
from phantomdb.query.indexes import stems
from phantomdb.query.indexes.formats import outdated, rebuilt
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.plans import plan
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_reindex(ddl: DdlContext, node: pg.ReindexStmt) -> None:
    """Binds REINDEX. Only an index over a Python function, or a key of an outdated format, can be out of step with its
    table. These are built again, and approximate indexes, which then fit the rows of today. So are the unique indexes
    of partitions, from which 0.2.0 could lose entries. Any other would come out the same."""
    ddl.definition.tag, catalog, number = "REINDEX", ddl.names.catalog, None
    if node["kind"] == "REINDEX_OBJECT_INDEX":
        owner, number = _stored_index(ddl, QualifiedName.of(ddl.names, node["relation"]))
        relations = [owner]
    elif node["kind"] == "REINDEX_OBJECT_TABLE":
        relation = find(ddl, QualifiedName.of(ddl.names, node["relation"]), False)
        relations = [] if relation is None else [relation.id]
    else:
        is_schema = node["kind"] == "REINDEX_OBJECT_SCHEMA"
        schemas = [ddl.names.schema(node["name"])] if is_schema else catalog.schemas(ddl.names.database.id)
        relations = [table.id for schema in schemas for table in catalog.tables(schema.id)]
    tables = [catalog.table(table) for relation_id in relations for table in catalog.tables_below(relation_id)]
    if node["kind"] in ("REINDEX_OBJECT_INDEX", "REINDEX_OBJECT_TABLE"):
        for table in tables:
            ddl.require_owner(table)
    elif ddl.rights is not None:
        ddl.require_owner(ddl.names.schema(node["name"]) if is_schema else ddl.names.database)
        tables = list(filter(ddl.rights.owns, tables))
    steps = [
        partial(rebuilt, table_id=table.id, number=key)
        for table in tables
        for key in outdated(table)
        if number in (None, key)
    ]
    steps += [
        partial(reindexed, table=table.id, numbers=numbers)
        for table in tables
        if (numbers := {index.id for index in table.indexes if number in (None, index.id) and _may_gain(index, table)})
    ]
    for table in tables if number is None else ():
        written = stems.written_columns(table)
        if written and stems.has_outdated_stems(table):
            ddl.notice(warning(stems.other_stems(table.name, [column.name for column in written])))
        elif node["kind"] == "REINDEX_OBJECT_TABLE" and any(column.has_other_stems for column in written):
            ddl.notice(f'the lexemes in table "{table.name}" now count as those of the current stemmer')
            steps.append(partial(_unmarked, table=table.id))
    for step in steps:
        ddl.add(step)
    if not steps:
        ddl.notice("REINDEX has nothing to do: an index is never out of step with its table")


def _unmarked(catalog: Catalog, table: int) -> Change:
    return Change(catalog.with_object(stems.with_marks(catalog.table(table), ())))


def _stored_index(ddl: DdlContext, name: QualifiedName) -> tuple[int, int]:
    """Returns the ids of an index's table and of its entries. A partition shares those of an inherited index."""
    if (shown := find_shown_index(ddl.names, name)) is not None:
        root = root_of(ddl.names.catalog, shown.table.id)
        return root.id, shown.index.id or root.id
    try:
        table = find_index(ddl, name, False)
    except UndefinedObject:
        raise UndefinedTable(f'relation "{name}" does not exist', position=name.position) from None
    assert table is not None
    return table.id, (table.index(name.name) or table).id


def _may_gain(index: Index, table: Table) -> bool:
    if index.is_unique and index.partition is not None:
        return True
    return any(map(plan.calls_python, parts_of(index))) or method_of(index, table).is_approximate
