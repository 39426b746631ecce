"""References between tables: foreign keys, which are enforced, and declared ones, which only say how rows are related.

    FOREIGN KEY (town) REFERENCES town                                  the row of town always exists
    FOREIGN KEY (address.zip) REFERENCES town (zip) NOT ENFORCED        it usually does; also for collections

`relations` returns both kinds in both directions: all that a frontend needs to navigate from row to row.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS, FLEXIBLE_KEY, Place, Table
from phantomdb.query.errors import UndefinedColumn
from phantomdb.query.values import Kind

Path = tuple[str, ...]


class Relation(Struct, frozen=True):
    """The values at `places` of a row of `table` equal those at `target_places` of rows of `target`. `is_unique`: at
    most one row of `target` has them."""

    name: str
    table: Table
    places: tuple[Place, ...]
    target: Table
    target_places: tuple[Place, ...]
    is_enforced: bool
    is_unique: bool


def relations(catalog: Catalog, table: Table) -> list[Relation]:
    """The relations from the table, then those to it; a table's references to itself are in both groups."""
    return [
        *relations_from(catalog, table),
        *(relation for relation in all_relations(catalog) if relation.target.id == table.id),
    ]


def all_relations(catalog: Catalog) -> list[Relation]:
    """The relations of all tables, each once, from the table that declares it."""
    return [relation for table in _all_tables(catalog) for relation in relations_from(catalog, table)]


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


def _all_tables(catalog: Catalog) -> Iterator[Table]:
    for number in sorted(catalog.objects):
        if isinstance(item := catalog.objects[number], Table):
            yield item


def relations_from(catalog: Catalog, table: Table) -> Iterator[Relation]:
    """The relations that the table itself declares."""
    for key in table.foreign_keys:
        yield Relation(
            key.name,
            table,
            tuple(map(Place, key.columns)),
            catalog.table(key.target),
            tuple(map(Place, key.target_columns)),
            True,
            True,
        )
    for reference in table.references:
        target = catalog.get(reference.target)
        # a reference whose table or column was dropped does not count
        if (
            isinstance(target, Table)
            and _are_there(table, reference.places)
            and _are_there(target, reference.target_places)
        ):
            yield Relation(
                reference.name,
                table,
                reference.places,
                target,
                reference.target_places,
                False,
                target.is_unique_in(reference.target_places),
            )


def _are_there(table: Table, places: Sequence[Place]) -> bool:
    return {place.column for place in places} <= {column.id for column in table.columns}
