"""The hash slot that a call for documents names, by which a server finds the node that should run it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, Table
from phantomdb.query.catalog.sharding import shard_names
from phantomdb.query.planning.routes import hash_slot_function
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine


def shard_fields(table: object) -> list[str]:
    """Returns the paths of a collection's shard key; none for anything but a sharded collection."""
    return shard_names(table) if isinstance(table, Table) and table.is_flexible and table.spread_by else []


def hash_slot_in(document: Mapping[str, object], fields: Sequence[str]) -> int | None:
    """Returns the hash slot that a document or a filter names by these fields of a shard key, or None if it names none.
    Stored receipts are found by the result, so it must stay the same in later releases."""
    values = []
    for field in fields:
        value: object = document
        for step in [field] if field in document else field.split("."):
            value = value.get(step) if isinstance(value, dict) else None
        if isinstance(value, dict):
            value = value.get("$eq")
        if value is None or isinstance(value, dict | list):
            return None
        values.append(value)
    try:
        return hash_slot_function([int(Kind.ANY)] * len(values))(values)
    except (TypeError, ValueError, OverflowError):
        return None


def hash_slot_of(engine: QueryEngine, database: str, collection: str, document: Mapping[str, object]) -> int | None:
    """Returns hash_slot_in() for a collection of the default schema. It is a hint: this node's catalog may be behind.
    It never waits."""
    catalog = engine.tables.catalogs.local()
    found = catalog.database(database)
    schema = found and catalog.schema(found.id, DEFAULT_SCHEMA)
    fields = schema and shard_fields(catalog.find([schema.id], collection))
    return hash_slot_in(document, fields) if fields else None
