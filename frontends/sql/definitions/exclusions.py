"""Exclusion constraints in CREATE TABLE and ALTER TABLE. query/tables/exclusions.py enforces them.

[CONSTRAINT name] EXCLUDE [USING method] (part WITH operator, ...) [INCLUDE (column, ...)] [WITH (option, ...)]
    [WHERE (condition)] [DEFERRABLE [INITIALLY DEFERRED]]

A part is a column or an expression, as in an index (indexes.py).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.columns import bind_constraint, timing_of
from phantomdb.frontends.sql.definitions.nodes import Written, only, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.storage_parameters import bind_storage
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import ConstraintDefinition, IndexDefinition, columns_named
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_CLAUSES = ("access_method", "exclusions", "including", "options", "where_clause", "deferrable", "initdeferred")


def is_exclusion(node: pg.Constraint) -> bool:
    return node["contype"] == "CONSTR_EXCLUSION"


def bind_constraint_of(ddl: DdlContext, catalog: Catalog, table: int, node: pg.Constraint) -> ConstraintDefinition:
    """Binds any constraint of a table that exists in the catalog."""
    of = catalog.table(table)
    if is_exclusion(node):
        return _bind_exclusion(ddl, of, node)
    return bind_constraint(ddl, ddl.names_in(catalog), node, x.Columns.of(of))


def _bind_exclusion(ddl: DdlContext, table: Table, node: pg.Constraint) -> IndexDefinition:
    from phantomdb.frontends.sql.definitions.indexes import bind_part  # CREATE TABLE loads no index methods

    only(ddl, node, "contype", "conname", *_CLAUSES)
    if not ddl.statement.is_enforced(node.get("location", 0)):
        raise FeatureNotSupported("only a foreign key may be NOT ENFORCED", position=node.get("location"))
    storage = bind_storage(ddl, options(node.get("options", ())).values())
    columns, parts = x.Columns.of(table), []
    for position, item in enumerate(node["exclusions"]):
        element, operator = item["List"]["items"]
        part = bind_part(ddl, table, columns, element["IndexElem"], position == 0)
        parts.append(replace(part, exclusion=names_of(operator["List"]["items"])[-1]))
    predicate = None
    if "where_clause" in node:
        written = Written.enclosed(ddl.statement, node["where_clause"])
        predicate = x.condition(ddl.queries, written, columns, x.PREDICATE)
    included = columns_named(table, names_of(node["including"]), "index") if "including" in node else ()
    is_deferrable, is_deferred = timing_of(node)
    return IndexDefinition(
        tuple(parts),
        node.get("conname", ""),
        predicate=predicate,
        included=tuple([column.id for column in included]),
        method=node["access_method"],
        is_deferrable=is_deferrable,
        is_deferred=is_deferred,
        storage=storage,
    )
