"""Known fields of a table: one answer for SQL, GraphQL and everything else that shows a table.

    strict table    its columns
    collection      _id  +  fields in the validator's $jsonSchema  +  fields discovered in a sample of its documents

    {"name": "Ada", "age": 36, "at": {"zip": "1"}}         name text, age double precision, at {zip text}, tags text[]
    {"name": "Bob", "age": 1.5, "tags": ["x"]}

Discovered fields are no guarantee: the next document may have other fields, or other types of values in these. So a
reader must accept any value in a field of a collection. Unknown fields can still be used by name.

The answer has a `version`, which is equal for equal fields in every process. Things derived from the fields, such as a
GraphQL schema or a bound statement, are rebuilt when it changes. A small collection is sampled again after every
change, a large one after a tenth of its rows have changed.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import GroupUnavailable
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_range
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS, FLEXIBLE_KEY, Column, Table
from phantomdb.query.memory_account import claim_for
from phantomdb.query.roles import Role
from phantomdb.query.support.structs import IgnoresLastField
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.values import (
    ANY,
    BIGINT,
    BOOL,
    BYTES,
    DOUBLE,
    JSON,
    JSON_NULL,
    NUMERIC,
    TEXT,
    TIMESTAMPTZ,
    Kind,
    Type,
    array,
)
from phantomdb.query.values.dynamic_types import type_of

if TYPE_CHECKING:
    from phantomdb.query.planning.statistics import StatisticsCache
    from phantomdb.query.tables.rows import RowTransaction, TableStore

MAX_DEPTH = 5  # levels of nested objects whose fields are listed
MAX_FIELDS = 200  # of one object; an object with more is a map, and its names are keys
MAX_NAMES = 10_000  # names counted in documents; the MAX_FIELDS most frequent are listed
MAX_ELEMENTS = 20  # elements inspected in an array
DOCUMENT_COLUMN = "_doc"  # the SQL column of a collection that holds the whole document
SAMPLE_BYTES = 64 << 20  # the same on every machine, or processes would discover different fields
SMALL_ROWS = 200  # a collection of at most this size is sampled after every change
OWN_ROWS = 100  # uncommitted rows of the transaction that are inspected


class Field(IgnoresLastField, Struct, frozen=True):
    """A column, or a field of documents.

    `type`: `any` if values have different types, which applies to a collection's _id, too; numbers of several kinds get
    the type that holds them all. An object is jsonb with `fields`; an array has the type of its elements, and `fields`
    are those of the objects in it. `is_declared`: a column, or named by the validator. `is_required`: never missing or
    null, as far as is known. `count`: the number of sampled documents that have the field."""

    name: str
    type: Type
    is_required: bool = False
    is_declared: bool = False
    fields: tuple[Field, ...] = ()
    count: int = 0


class KnownFields(Struct, frozen=True):
    """The fields of one table. `version`: see above."""

    fields: tuple[Field, ...]
    version: int

    @staticmethod
    def declared(table: Table) -> KnownFields:
        """The fields of a collection that its validator names. No document is read."""
        return known_fields(fields_of_collection(table.enforced_validator, ()))

    def __iter__(self) -> Iterator[Field]:
        return iter(self.fields)

    def find(self, *path: str) -> Field | None:
        """The field with this name, or the nested field at this path of names."""
        fields, current = self.fields, None
        for name in path:
            current = next((field for field in fields if field.name == name), None)
            if current is None:
                return None
            fields = current.fields
        return current


def known_fields(fields: Iterable[Field]) -> KnownFields:
    from hashlib import blake2b  # imports OpenSSL

    listed = tuple(fields)
    text = repr([_summary(field) for field in listed])
    return KnownFields(listed, int.from_bytes(blake2b(text.encode("utf-8", "surrogatepass"), digest_size=8).digest()))


def _summary(field: Field) -> tuple[object, ...]:
    return (
        field.name,
        _type_summary(field.type),
        field.is_required,
        field.is_declared,
        [_summary(inner) for inner in field.fields],
    )


def _type_summary(type_: Type) -> tuple[object, ...]:
    return (
        int(type_.kind),
        type_.bits,
        type_.precision,
        type_.scale,
        type_.length,
        type_.is_padded,
        type_.element and _type_summary(type_.element),
    )


def column_type(type_: Type) -> Type:
    """The SQL type of a field: arrays and objects are documents, and values without an SQL type are `any`."""
    if type_.kind in (Kind.ARRAY, Kind.JSON):
        return JSON
    return ANY if type_.kind > Kind.ANY else type_


# -------------------------------------------------------------------- from definitions and documents


def columns_of_table(table: Table) -> tuple[Field, ...]:
    """The fields of a strict table."""
    return tuple(
        Field(column.name, column.type, not column.is_nullable or column.id in table.primary_key, True)
        for column in table.columns
    )


def fields_of_collection(validator: str, documents: Iterable[tuple[object, Mapping[str, object]]]) -> tuple[Field, ...]:
    """The fields of a collection with this validator, from a sample of its documents: (_id, other fields) of each. The
    result is deterministic: the same documents in the same order give the same fields."""
    root = _PathSummary()
    if validator:
        root.declare(json.loads(validator).get("$jsonSchema", {}))
    key = root.members.pop(FLEXIBLE_KEY, None) or _PathSummary()
    for identity, document in documents:
        key.add(identity)
        root.add(document)
    root.keep_common()
    # an _id that a key does not preserve exactly is also stored among the fields
    others = (field for field in root.fields() if field.name != FLEXIBLE_KEY)
    return Field(FLEXIBLE_KEY, key.type() or ANY, True, True, (), key.present), *others


# Type names in a schema: those of `bsonType`, and those of JSON Schema's `type`.
_SCHEMA_TYPES = {
    "double": DOUBLE,
    "string": TEXT,
    "object": JSON,
    "binData": BYTES,
    "objectId": Type(Kind.OBJECT_ID),
    "bool": BOOL,
    "date": TIMESTAMPTZ,
    "regex": Type(Kind.REGEX),
    "javascript": Type(Kind.CODE),
    "int": BIGINT,
    "timestamp": Type(Kind.BSON_TIMESTAMP),
    "long": BIGINT,
    "decimal": NUMERIC,
    "minKey": Type(Kind.MIN_KEY),
    "maxKey": Type(Kind.MAX_KEY),
    "number": DOUBLE,
    "boolean": BOOL,
    "integer": BIGINT,
}
_NUMBERS = {
    frozenset((Kind.INT, Kind.FLOAT)): DOUBLE,
    frozenset((Kind.INT, Kind.DECIMAL)): NUMERIC,
    frozenset((Kind.FLOAT, Kind.DECIMAL)): NUMERIC,
}


def _common(types: Iterable[Type]) -> Type | None:
    """The type that holds the values of all types; None if there are none."""
    common: Type | None = None
    for type_ in types:
        if common is None:
            common = type_
        elif common != type_:
            common = _NUMBERS.get(frozenset((common.kind, type_.kind)), ANY)
    return common


class _PathSummary:
    """Summary of the values at one path, or of whole documents: what the validator declares and what the sample
    contains."""

    __slots__ = ("elements", "is_declared", "is_required", "members", "objects", "present", "types")

    def __init__(self) -> None:
        self.types: dict[Type, None] = {}  # of values other than null and arrays; an ordered set
        self.elements: _PathSummary | None = None  # summary of the elements of arrays
        self.members: dict[str, _PathSummary] = {}  # summaries of the fields of objects
        self.objects = 0  # number of objects
        self.present = 0  # number of values other than null
        self.is_declared = self.is_required = False

    # ---- declared by the validator

    def declare(self, schema: object, depth: int = 0) -> None:
        if not isinstance(schema, dict) or depth > MAX_DEPTH:
            return
        for name in _type_names(schema):
            if name == "array":
                self.elements = self.elements or _PathSummary()
                self.elements.declare(schema.get("items"), depth + 1)
            elif name in _SCHEMA_TYPES:
                self.types[_SCHEMA_TYPES[name]] = None
        required = schema.get("required", ())
        for name, inner in schema.get("properties", {}).items():
            member = self.members.setdefault(name, _PathSummary())
            member.declare(inner, depth + 1)
            member.is_declared, member.is_required = True, name in required and not _takes_null(inner)

    # ---- sampled from documents

    def add(self, value: object, depth: int = 0) -> None:
        if value is None or value is JSON_NULL:
            return
        self.present += 1
        if isinstance(value, list):
            if self.elements is None:
                self.elements = _PathSummary()
            for item in value[:MAX_ELEMENTS] if depth < MAX_DEPTH else ():
                self.elements.add(item, depth + 1)
        elif isinstance(value, dict):
            self.types[JSON] = None
            self.objects += 1
            members = self.members
            for name, item in value.items() if depth < MAX_DEPTH else ():
                member = members.get(name)
                if member is None:
                    if len(members) > (MAX_FIELDS if depth else MAX_NAMES):
                        continue
                    member = members[name] = _PathSummary()
                member.add(item, depth + 1)
        else:
            self.types[type_of(value)] = None

    def keep_common(self) -> None:
        """Keeps the most frequent names, so that one unusual document with many fields does not hide those of the
        others."""
        if len(self.members) > MAX_FIELDS:
            common = sorted(
                self.members, key=lambda name: (not self.members[name].is_declared, -self.members[name].present)
            )[:MAX_FIELDS]
            kept = frozenset(common)
            self.members = {name: member for name, member in self.members.items() if name in kept}

    # ---- result

    def type(self) -> Type | None:
        """None if all values are null."""
        if self.elements is None:
            return _common(self.types)
        return ANY if self.types else array(self.elements.type() or ANY)

    def fields(self) -> tuple[Field, ...]:
        """The fields of the objects, including those in arrays."""
        if self.elements is not None:
            return () if self.types else self.elements.fields()
        if len(self.members) > MAX_FIELDS or self.type() not in (JSON, None):
            return ()
        return tuple(
            Field(
                name,
                member.type() or ANY,
                member.is_required and member.present == self.objects,
                member.is_declared,
                member.fields(),
                member.present,
            )
            for name, member in self.members.items()
        )


def _type_names(schema: Mapping[str, Any]) -> list[str]:
    """The types that the schema allows; empty if it allows all."""
    names = schema.get("bsonType", schema.get("type", []))
    return names if isinstance(names, list) else [names]


def _takes_null(schema: object) -> bool:
    return not isinstance(schema, dict) or "null" in (_type_names(schema) or ["null"])


# -------------------------------------------------------------------- kept


class _Entry(Struct):
    table: Table
    inferred: KnownFields
    as_of: int  # no row has changed up to this timestamp
    changed_limit: float | None  # a large collection is sampled again when it has more changes than this


class FieldsCache:
    """The known fields of one database: `session.engine.fields`. All threads may share it; concurrent callers may
    sample the same collection twice. `statistics`: loaded when the first collection is looked at."""

    def __init__(self, tables: TableStore, statistics: Callable[[], StatisticsCache]) -> None:
        self._tables, self._statistics = tables, statistics
        self._entries: dict[int, _Entry] = tables.layouts.by_table()

    def of(self, table: Table, rows: RowTransaction | None = None) -> KnownFields:
        """The fields of a table, including those of documents that the transaction of `rows` has written. The commit
        does not validate these reads."""
        if rows is not None and table.is_flexible:
            if not rows.sees_all(table):
                return self.declared(table)
            rows = rows.unguarded
        inferred = self._committed(table)
        if not table.is_flexible or rows is None or not rows.transaction.core.write_count:
            return inferred
        layout, stored = self._tables.layouts.of(table), StoredRows(rows.space)  # as the committed sample is
        own: list[Any] = [stored.decode(layout, *row) for row in rows.space.own_writes(*layout.range(), OWN_ROWS)]
        if not own:
            return inferred
        if self._statistics().of(table).row_count == 0:  # without documents the type of _id would be "any"
            return known_fields(fields_of_collection(table.enforced_validator, own))
        return known_fields(_joined(inferred.fields, fields_of_collection("", own)))

    def are_current(self, table: Table, fields: KnownFields) -> bool:
        """Whether of() would return these fields again. It samples no documents."""
        entry = self._entries.get(table.id)
        return entry is not None and entry.inferred is fields and self._is_fresh(entry)

    def declared(self, table: Table) -> KnownFields:
        """The fields of a collection without those that only its documents tell."""
        return _declared(table.enforced_validator)

    def columns(self, table: Table, rows: RowTransaction | None = None) -> tuple[Column, ...]:
        """The columns that SQL shows for a table; for a collection, those that `SELECT *` returns."""
        if not table.is_flexible:
            return table.columns
        inferred, role = self.of(table, rows), context.current().role
        if role is not Role.ADMIN and rows is not None:  # the executors ask with all rows
            from phantomdb.query.catalog.rights import rights_of

            inferred = inferred if rights_of(rows.catalog, role).sees_all(table) else self.declared(table)
        fields = [field for field in inferred if field.name not in (FLEXIBLE_FIELDS, DOCUMENT_COLUMN)]
        return (
            *(
                Column(number, field.name, column_type(field.type), not field.is_required)
                for number, field in enumerate(fields, 1)
            ),
            Column(len(fields) + 1, DOCUMENT_COLUMN, JSON, False),
        )

    def version(self, catalog: Catalog) -> Hashable:
        """Stays equal until the catalog, or the known fields of one of its collections, change."""
        return (
            catalog.version,
            *(
                self.of(table).version
                for table in catalog.objects.values()
                if isinstance(table, Table) and table.is_flexible
            ),
        )

    def _committed(self, table: Table) -> KnownFields:
        try:
            return self._current(table)
        except GroupUnavailable:  # a schema covers all collections, and others must go on
            entry = self._entries.get(table.id)
            return self.declared(table) if entry is None else entry.inferred

    def _current(self, table: Table) -> KnownFields:
        entry = self._entries.get(table.id)
        if entry is not None and entry.table is table and self._is_fresh(entry):
            return entry.inferred
        if table.is_flexible:
            from phantomdb.query.planning.statistics import CHANGED_FRACTION, sample_of

            as_of, changed = self._tables.store.now(), self._statistics().changed[table.id]
            numbers, claim = [column.id for column in table.columns], claim_for("sample")
            count, sample = sample_of(self._tables, table, numbers, None, SAMPLE_BYTES, claim)
            inferred = known_fields(fields_of_collection(table.enforced_validator, sample))
            limit = changed + count * CHANGED_FRACTION if count > SMALL_ROWS else None
            self._entries[table.id] = _Entry(table, inferred, as_of, limit)
        else:
            inferred = known_fields(columns_of_table(table))
            self._entries[table.id] = _Entry(table, inferred, 0, float("inf"))
        return inferred

    def _is_fresh(self, entry: _Entry) -> bool:
        if entry.changed_limit is not None:
            return self._statistics().changed[entry.table.id] <= entry.changed_limit
        engine = self._tables.store.engine
        now = self._tables.store.now()
        if now != entry.as_of:
            if KeySpace(engine, ROWS_PREFIX).changed_since(entry.as_of, *id_range(entry.table.id)):
                return False
            entry.as_of = now  # the next comparison then covers a shorter range
        return True


@lru_cache(256)
def _declared(validator: str) -> KnownFields:
    return known_fields(fields_of_collection(validator, ()))


def _joined(fields: Sequence[Field], others: Sequence[Field]) -> tuple[Field, ...]:
    """The union of two lists of fields."""
    joined = {field.name: field for field in fields}
    for other in others:
        field = joined.get(other.name)
        joined[other.name] = (
            other
            if field is None
            else replace(
                field, type=_common((field.type, other.type)) or ANY, fields=_joined(field.fields, other.fields)
            )
        )
    return tuple(joined.values())
