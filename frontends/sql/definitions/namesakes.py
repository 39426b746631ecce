"""A new column takes no name from a field that GraphQL's clients already use.

    issue(author_id -> person)            Issue.author is the person
    ALTER TABLE issue ADD author text     Issue.author still is, and the column is Issue.author2

The catalog does not tell whether a column is older than a foreign key, so the column records that it has come second.
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Table, View
from phantomdb.query.catalog.references import relations
from phantomdb.query.plugins import frontend


def with_fields_kept(ddl: DdlContext, catalog: Catalog, table: int, name: str) -> Catalog:
    """Marks the column that has just got `name` if another field had that name when the statement began."""
    before, of = ddl.names.catalog, catalog.table(table)
    column = of.column(name)
    assert column is not None
    is_referring = any(column.id in key.columns for key in of.foreign_keys)  # its relation is named after it
    is_second = not is_referring and _may_be_taken(before, of, name) and frontend("graphql").derives(before, of, name)
    if is_second == column.has_namesake:
        return catalog
    if is_second:
        ddl.notice(
            f'GraphQL has a field named like column "{name}", which therefore gets the number 2 there; '
            "name it by a comment with @name, which dumps keep too"
        )
    columns = [replace(one, has_namesake=is_second) if one is column else one for one in of.columns]
    return catalog.with_object(replace(of, columns=tuple(columns)))


def _may_be_taken(catalog: Catalog, table: Table, name: str) -> bool:
    """A cheap filter, since GraphQL takes long to load and to name all fields. Derived names are made of those of
    columns, tables, views and functions, or stand in comments."""
    wanted, references = _letters(name), relations(catalog, table)
    stems = f"{wanted}id", wanted.removesuffix("object")
    if any(_letters(column.name) in stems for column in table.columns if column.name != name):
        return True
    for item in catalog.objects.values():
        if isinstance(item, Function) or (references and isinstance(item, Table | View)):
            keys = item.foreign_keys if isinstance(item, Table) else ()
            own = item.name.removeprefix(f"{table.name}_") if isinstance(item, Function) else item.name
            if _letters(own) in wanted or any("@" in one.comment for one in (item, *keys)):
                return True
    return False


def _letters(name: str) -> str:
    return re.sub(r"[\W_]", "", name.lower())
