"""RENAME and SET SCHEMA of any object. Plans refer to objects by their ids, so they stay valid."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog, Relation
from phantomdb.query.catalog.dependencies import with_parts_replaced
from phantomdb.query.catalog.kinds import duplicate_error, kind_of
from phantomdb.query.catalog.kinds.dependencies import mentioning
from phantomdb.query.catalog.objects import CatalogObject, Schema
from phantomdb.query.catalog.work import Change
from phantomdb.query.types import UserRange


def rename_object(catalog: Catalog, number: int, name: str) -> Change:
    """Raises the kind's error for duplicates if the name is taken, and ReservedName for some names of schemas."""
    item = catalog.objects[number]
    if name == item.name and isinstance(item, Relation | Schema):
        raise duplicate_error(item, name)
    checked = names.for_schema(name) if isinstance(item, Schema) else names.checked(name)
    return replace_object(catalog, replace(item, name=checked))


def move_object(catalog: Catalog, number: int, schema: int) -> Change:
    """Moves an object into another schema, and a table's sequences or a range's multirange type with it. Raises
    UndefinedSchema, or the kind's error for duplicates."""
    catalog.schema_by_id(schema)
    moved = catalog.objects[number]
    partners = [catalog.objects[moved.partner]] if isinstance(moved, UserRange) else []
    for item in (moved, *partners, *catalog.owned_sequences(number)):
        catalog = replace_object(catalog, replace(item, schema=schema)).catalog
    return Change(catalog)


def replace_object(catalog: Catalog, named: CatalogObject) -> Change:
    """Replaces the object of this id, and each copy of it that another object contains."""
    if not kind_of(named).is_embedded:
        return Change(catalog.with_object(named))

    def replacement(part: Any) -> CatalogObject | None:
        return named if type(part) is type(named) and part.id == named.id else None

    users, catalog = mentioning(catalog, [named.id]), catalog.with_object(named)
    for item in users:
        if (after := with_parts_replaced(item, replacement)) is not item:
            catalog = catalog.with_object(after)
    return Change(catalog)
