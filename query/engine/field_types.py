"""Stable types for the fields of collections, for a frontend with a schema, such as GraphQL. They must not change with
every document that somebody stores: a valid request would then be refused for everybody.

    30 documents with a whole number at age         age: BigInt
    one more with "forty" there                     age: BigInt, and for this one null with an error; `_doc` has it
    all of them deleted                             age: BigInt

So a type found in many documents is kept, also in the store, as long as the collection exists. A type declared by the
validator takes precedence.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.objects import FLEXIBLE_KEY, Table
from phantomdb.query.planning.known_fields import (
    MAX_FIELDS,
    Field,
    KnownFields,
    fields_of_collection,
    known_fields,
)
from phantomdb.query.values import ANY, Type

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.tables.rows import RowTransaction

MANY_DOCUMENTS = 20  # in a sample with the field: fewer may be exceptions

KeptTypes = dict[str, tuple[Type, dict[str, Any]]]  # by name: the field's type, and the same for its members


class _Entry(Struct):
    table: Table
    sampled: KnownFields
    inferred: KnownFields
    kept: KeptTypes


class FieldTypes:
    """The types of one database. The caller holds a lock."""

    def __init__(self, engine: QueryEngine) -> None:
        self._fields, self._catalogs, self._store = engine.fields, engine.tables.catalogs, engine.store
        self._entries: dict[int, _Entry] = engine.tables.layouts.by_table()
        self._term = self._store.term  # of the entries: another leader may have kept other types
        self._version: tuple[Catalog, int, Hashable] | None = None  # (catalog, timestamp, version)
        self._collections: tuple[Catalog, list[Table]] | None = None  # of the last catalog

    def version(self, catalog: Catalog) -> Hashable:
        """A value that stays equal as long as the schema stays the same."""
        now = self._store.now()
        if self._version is None or self._version[0] is not catalog or self._version[1] != now:
            versions = [self.of(table).version for table in self.collections(catalog)]
            self._version = catalog, now, (catalog.version, *versions)
        return self._version[2]

    def collections(self, catalog: Catalog) -> list[Table]:
        if self._collections is None or self._collections[0] is not catalog:
            tables = [table for table in catalog.objects.values() if isinstance(table, Table) and table.is_flexible]
            self._collections = catalog, tables
        return self._collections[1]

    def of(self, table: Table, rows: RowTransaction | None = None) -> KnownFields:
        """The fields of a table, including those that the transaction of `rows` has written."""
        sampled = self._fields.of(table, rows)
        if not table.is_flexible:
            return sampled
        if self._term is not self._store.term:
            self._term = self._store.term
            self._entries.clear()
        entry = self._entries.get(table.id)
        if entry is not None and entry.table is table and entry.sampled is sampled:
            return entry.inferred
        kept = self._catalogs.shown_fields(table.id) if entry is None else entry.kept
        declared = fields_of_collection(table.enforced_validator, ())
        if rows is not None and rows.transaction.core.write_count:  # it may never be committed
            return known_fields(_merge(sampled, declared, kept))
        more = _learn(sampled, kept)
        if more != kept:
            with suppress(PhantomError):  # a read-only store still has types
                self._catalogs.save_shown_fields(table.id, more)
        inferred = known_fields(_merge(sampled, declared, more))
        self._entries[table.id] = _Entry(table, sampled, inferred, more)
        return inferred


def _learn(sampled: Iterable[Field], kept: KeptTypes) -> KeptTypes:
    """`kept`, and the types of further fields that many documents have."""
    more = dict(kept)
    for field in sampled:
        type_, inner = more.get(field.name, (field.type, {}))
        if field.name in more or (field.type != ANY and field.count >= MANY_DOCUMENTS and len(more) < MAX_FIELDS):
            more[field.name] = type_, _learn(field.fields, inner)
    return more


def _merge(sampled: Iterable[Field], declared: Sequence[Field], kept: KeptTypes) -> list[Field]:
    """The fields of all three. Kept ones come first, so that they also keep their names in GraphQL."""
    now, by_validator = {field.name: field for field in sampled}, {field.name: field for field in declared}
    fields = []
    for name in dict.fromkeys((*((FLEXIBLE_KEY,) if FLEXIBLE_KEY in now else ()), *kept, *now)):
        type_, inner = kept.get(name, (ANY, {}))
        field, own = now.get(name) or Field(name, type_), by_validator.get(name)
        if own is not None and own.type != ANY:
            type_ = own.type
        fields.append(
            replace(
                field,
                type=field.type if type_ == ANY else type_,
                fields=tuple(_merge(field.fields, () if own is None else own.fields, inner)),
            )
        )
    return fields
