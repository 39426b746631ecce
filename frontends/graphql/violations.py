"""What an error of a mutation is about, so that a form can show it beside its field.

{"code": "unique_violation", "constraint": "person_e_mail_key", "table": "person", "column": "e_mail",
 "fields": ["eMail"]}

The names are those of SQL, except `fields`. Values are left out: they may be those of rows that the role cannot see.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from phantomdb.plugin import Place, QueryError, Table

from .schema.model import DOCUMENT, Entity


def subject_of(error: QueryError, entities: Iterable[Entity]) -> dict[str, object]:
    """The extensions of an error. They name only the tables and columns that are in the role's schema."""
    subject: dict[str, object] = {} if error.constraint is None else {"constraint": error.constraint}
    for entity in entities:
        table = entity.relation
        if isinstance(table, Table) and table.name == error.table and (places := list(_places(table, error))):
            known = {**entity.updated, **entity.inserted, **entity.shown}.values()
            items = [
                item for place in dict.fromkeys(places) for item in known if Place(item.column, item.path) == place
            ]
            items = [item for item in items if item.name != DOCUMENT or not entity.is_collection]
            subject |= {"table": table.name, "fields": [item.name for item in items]}
            if items and len(set(places)) == 1:
                subject["column"] = ".".join(items[0].path) or table.column_by_id(items[0].column).name
            break
    return subject


def _places(table: Table, error: QueryError) -> Iterator[Place]:
    """The columns and fields that the error names, or that its constraint has."""
    if error.column is not None and (column := table.column(error.column)) is not None:
        yield Place(column.id)
        return
    if error.constraint == table.primary_key_name:
        yield from (Place(number) for number in table.primary_key if number)
    for index in table.indexes:
        for part in index.columns if index.name == error.constraint else ():
            if part.expression is None:
                yield Place(part.column or 0, part.path)
            else:
                yield from _columns(part.expression.places())
    for key in table.foreign_keys:
        yield from map(Place, key.columns if key.name == error.constraint else ())
    for check in table.checks:
        yield from _columns(check.condition.places()) if check.name == error.constraint else ()


def _columns(places: Iterable[Place]) -> Iterator[Place]:
    return (place for place in places if not place.path)
