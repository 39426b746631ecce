"""REINDEX."""

from __future__ import annotations

from functools import partial

from phantomdb.frontends.sql.definitions.alterations import find, find_index
from phantomdb.frontends.sql.definitions.nodes import QualifiedName
from phantomdb.frontends.sql.definitions.steps import Work
from phantomdb.frontends.sql.routines.replacing import reindexed
from phantomdb.frontends.sql.syntax.parse import Node
from phantomdb.plugin.catalog import parts_of
from phantomdb.plugin.errors import UndefinedObject, UndefinedTable
from phantomdb.plugin.plans import plan


def bind_reindex(work: Work, node: Node) -> None:
    """Only an index over a Python function can be out of step with its table, so only such indexes are built again."""
    work.definition.tag, catalog, number = "REINDEX", work.names.catalog, None
    if node["kind"] == "REINDEX_OBJECT_INDEX":
        name = QualifiedName.of(node["relation"])
        try:
            find_index(work, name, False)
        except UndefinedObject:
            raise UndefinedTable(f'relation "{name}" does not exist', position=name.position) from None
        table, index = catalog.find_index(work.names.path(name.schema), name.name) or (None, None)
        relations, number = ([], None) if table is None or index is None else ([table.id], index.id)
    elif node["kind"] == "REINDEX_OBJECT_TABLE":
        relation = find(work, QualifiedName.of(node["relation"]), False)
        relations = [] if relation is None else [relation.id]
    else:
        is_schema = node["kind"] == "REINDEX_OBJECT_SCHEMA"
        schemas = [work.names.schema(node["name"])] if is_schema else catalog.schemas(work.names.database.id)
        relations = [table.id for schema in schemas for table in catalog.tables(schema.id)]
    tables = [
        table
        for relation_id in relations
        for table in catalog.tables_below(relation_id)
        if any(map(plan.calls_python, parts_of(catalog.table(table).indexes)))
    ]
    for table_id in tables:
        work.add(partial(reindexed, table=table_id, number=number))
    if not tables:
        work.notice("REINDEX has nothing to do: an index is never out of step with its table")
