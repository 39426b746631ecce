"""The tables of information_schema and pg_catalog, computed from the catalog when they are read.

    find("pg_catalog", "pg_class").rows(VirtualContext(catalog, "main"))      tuples

psql, pg_dump, drivers and frameworks query them. To add a table, define it with `table.table` in a module that
`_MODULES` names.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module

from phantomdb.frontends.sql.system.table import TABLES, VirtualContext, VirtualTable

__all__ = ["VirtualContext", "VirtualTable", "all_tables", "find"]

SCHEMAS = ("pg_catalog", "information_schema")
_MODULES = (
    "pg.database",
    "pg.relations",
    "pg.types",
    "pg.ranges",
    "pg.operators",
    "pg.text_search",
    "pg.routines",
    "pg.dependencies",
    "pg.empty",
    "pg.views",
    "pg.statistics",
    "pg.column_statistics",
    "information.tables",
    "information.constraints",
    "information.routines",
    "information.features",
    "information.empty",
    "access",
)


@cache
def all_tables() -> dict[str, VirtualTable]:
    """The tables by their names with schema."""
    for name in _MODULES:
        import_module(f"{__name__}.{name}")
    return TABLES


def find(schema: str, name: str) -> VirtualTable | None:
    """A virtual table; without a schema, one of pg_catalog."""
    return all_tables().get(f"{schema or 'pg_catalog'}.{name}")
