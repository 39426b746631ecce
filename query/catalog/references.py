"""References between tables: foreign keys, which are enforced, and declared ones, which only say how rows are related.

    FOREIGN KEY (town) REFERENCES town                                  the row of town always exists
    FOREIGN KEY (address.zip) REFERENCES town (zip) NOT ENFORCED        it usually does; also for collections

`relations` returns both kinds in both directions: all that a frontend needs to navigate from row to row.
"""

from __future__ import annotations

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS, FLEXIBLE_KEY, Place, Relationship, Table
from phantomdb.query.errors import UndefinedColumn
from phantomdb.query.values import Kind

Path = tuple[str, ...]


def relations(catalog: Catalog, table: Table) -> list[Relationship]:
    """The relations from the table, then those to it; a table's references to itself are in both groups."""
    return [
        *catalog.relations_from(table),
        *(relation for relation in catalog.all_relations() if relation.target.id == table.id),
    ]


def place_at(table: Table, path: Path) -> Place:
    """The column, or the field in a document, that a path names. May raise UndefinedColumn."""
    column = table.column(path[0])
    if table.is_flexible and path != (FLEXIBLE_KEY,):
        fields = table.column(FLEXIBLE_FIELDS)
        assert fields is not None
        return Place(fields.id, path)
    if column is None or (len(path) > 1 and column.type.kind is not Kind.JSON):
        raise UndefinedColumn(
            f'column "{".".join(path)}" of relation "{table.name}" does not exist', table=table.name, column=path[0]
        )
    return Place(column.id, path[1:])


def path_of(table: Table, place: Place) -> tuple[str | int, ...]:
    """The path of names that leads to the column or field."""
    return place.path if table.is_flexible and place.path else (table.column_by_id(place.column).name, *place.path)
