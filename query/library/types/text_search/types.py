"""The types of text search. Vectors and queries are stored in binary, and programs get their texts."""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING, Any, ClassVar

from phantomdb.query import context
from phantomdb.query.catalog.search_configurations import (
    BEFORE_MAPPINGS,
    CONFIGURATION_OIDS,
    DICTIONARY_OIDS,
    UNACCENT,
    UNACCENT_OID,
    bare_name,
)
from phantomdb.query.errors import UndefinedObject
from phantomdb.query.library.text_search import configurations, queries, query_syntax, vectors
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import TEXT

if TYPE_CHECKING:
    import pyarrow as pa

_OID = struct.Struct(">I")


class _ShownAsText(DataType):
    storage = Kind.BYTES
    document_type = TEXT

    def to_python(self, value: bytes) -> str:
        return self.format(value)

    def to_arrow(self, column: pa.Array) -> pa.Array:
        import pyarrow as pa

        return pa.array([None if value is None else self.format(value) for value in column.to_pylist()], pa.string())


@register
class Tsvector(_ShownAsText):
    name, oid, array_oid = "tsvector", 3614, 3643

    def parse(self, text: str) -> bytes:
        return vectors.parse(text)

    def format(self, value: bytes) -> str:
        return vectors.text_of(value)

    def send(self, value: bytes, encoding: str) -> bytes:
        return vectors.sent(value, encoding)

    def receive(self, data: bytes, encoding: str) -> bytes:
        return vectors.received(data, encoding)

    def key(self, value: bytes) -> bytes:
        return vectors.key(value)


@register
class Tsquery(_ShownAsText):
    name, oid, array_oid = "tsquery", 3615, 3645
    is_canonical = False  # as in PostgreSQL, queries that differ only in weights and prefix marks are equal

    def parse(self, text: str) -> bytes:
        return query_syntax.parse(text)

    def format(self, value: bytes) -> str:
        return queries.text_of(queries.items(value))

    def send(self, value: bytes, encoding: str) -> bytes:
        return queries.sent(value, encoding)

    def receive(self, data: bytes, encoding: str) -> bytes:
        return queries.received(data, encoding)

    def key(self, value: bytes) -> bytes:
        return queries.key(value)


class _BuiltInName(DataType):
    """The name of a built-in object, which converts to and from its oid. Unlike a regclass it can be stored, and used
    in an index, since such objects are never renamed."""

    category, size = "N", 4
    oid_by_name: ClassVar[dict[str, int]]

    def name_of(self, number: int) -> str:
        for name, oid in self.oid_by_name.items():
            if oid == number:
                return name
        raise UndefinedObject(f"there is no {self.name} with the oid {number}")

    def oid_of(self, value: str) -> int:
        return self.oid_by_name[value]

    def send(self, value: str, encoding: str) -> bytes:
        return _OID.pack(self.oid_of(value))

    def receive(self, data: bytes, encoding: str) -> str:
        return self.name_of(*_OID.unpack(data))

    def key(self, value: str) -> bytes:
        return _OID.pack(self.oid_by_name[value])

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, self.name_of) if source.kind is Kind.INT and source.is_primitive else None

    def cast_to(self, target: Type) -> Cast | None:
        if target.kind is not Kind.INT or not target.is_primitive or target.bits == 16:
            return None
        return Cast(Context.IMPLICIT if target.bits == 64 else Context.ASSIGNMENT, self.oid_of)


@register
class Regconfig(_BuiltInName):
    """Also a user's configuration, whose value has its mappings. Its name and oid come from the statement's catalog."""

    name, oid, array_oid = "regconfig", 3734, 3735
    oid_by_name = CONFIGURATION_OIDS
    document_type = TEXT

    def parse(self, text: str) -> str:
        if _is_oid(text):
            return self.name_of(int(text))
        found = None if bare_name(text) in CONFIGURATION_OIDS else _own_named(text)
        return configurations.configuration(text).name if found is None else found[1]

    def format(self, value: str) -> str:
        return value.rpartition(BEFORE_MAPPINGS)[0] or value

    def to_python(self, value: str) -> str:
        return self.format(value)

    def to_arrow(self, column: pa.Array) -> pa.Array:
        import pyarrow as pa

        return pa.array([value and self.format(value) for value in column.to_pylist()], pa.string())

    def key(self, value: str) -> bytes:
        return super().key(value) if value in CONFIGURATION_OIDS else b"\xff" + value.encode()

    def oid_of(self, value: str) -> int:
        if value in CONFIGURATION_OIDS:
            return CONFIGURATION_OIDS[value]
        if (found := _own_named(self.format(value))) is None:
            raise UndefinedObject(f'text search configuration "{self.format(value)}" does not exist')
        return found[0]

    def name_of(self, number: int) -> str:
        from phantomdb.query.types.user_oids import id_of

        now = context.current()
        catalog: Any = now.catalog
        own: str | None = catalog and catalog.regconfig(catalog.id_within(now.database, id_of(number)))
        return own or super().name_of(number)


def _own_named(text: str) -> tuple[int, str] | None:
    """Returns the oid and the value of the user's configuration with a name, as the running statement sees it."""
    from phantomdb.query.types.user_oids import oid

    now = context.current()
    catalog: Any = now.catalog
    database = None if catalog is None else catalog.database(now.database)
    item = None if database is None else catalog.find_configuration(database.id, now.search_path, text)
    return None if item is None else (oid(item.id), catalog.regconfig(item.id))


@register
class Regdictionary(_BuiltInName):
    name, oid, array_oid = "regdictionary", 3769, 3770
    oid_by_name: ClassVar = {**DICTIONARY_OIDS, UNACCENT: UNACCENT_OID}

    def parse(self, text: str) -> str:
        if bare_name(text).rpartition(".")[2] == UNACCENT:  # the extension may be in any schema
            return UNACCENT
        return self.name_of(int(text)) if _is_oid(text) else configurations.dictionary(text).name

    def format(self, value: str) -> str:
        """`unaccent` has its extension's schema unless that is in the search path. A dump depends on it."""
        now = context.current()
        catalog: Any = now.catalog if value == UNACCENT else None
        if catalog is None or (database := catalog.database(now.database)) is None:
            return value
        from phantomdb.query.functions.text.quoting import quote_ident

        extension = catalog.extensions(database.id).get(UNACCENT)
        schema = extension and catalog.get(extension.schema)  # pg_catalog is not stored
        return value if schema is None or schema.name in now.search_path else f"{quote_ident(schema.name)}.{value}"

    def cast_to(self, target: Type) -> Cast | None:
        """The cast to text gives the name alone, since an index may have it."""
        return Cast(Context.ASSIGNMENT, str) if target.is_text else super().cast_to(target)


def _is_oid(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 10


TSVECTOR, TSQUERY = Tsvector.declare(), Tsquery.declare()
REGCONFIG, REGDICTIONARY = Regconfig.declare(), Regdictionary.declare()
