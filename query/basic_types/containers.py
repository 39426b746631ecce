"""Arrays and composite types, which get their behaviour from the types of their parts.

An array is stored as a list. A value of a composite type is stored as the text that PostgreSQL writes for it.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from itertools import repeat
from typing import TYPE_CHECKING, Any, Protocol, cast

from phantomdb.query import context
from phantomdb.query._ext.text import binary_fields
from phantomdb.query.errors import ArraySubscriptError, DatatypeMismatch, FeatureNotSupported
from phantomdb.query.types import Cast, Composite, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register, with_oid
from phantomdb.query.types.user_oids import ARRAY, TYPE, oid
from phantomdb.query.values import TEXT, array, casts, dimensions_of
from phantomdb.query.values.arrays import array_writer, read_array
from phantomdb.query.values.keys import Key, joined, key_format, key_of, part_key

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles

NULL_LENGTH = b"\xff\xff\xff\xff"
MOST_DIMENSIONS = 6
_INT32, _UINT32, _ARRAY = struct.Struct(">i"), struct.Struct(">I"), struct.Struct(">iiI")
# The kinds that have several texts for one value: 1.0 and 1.00.
_SPELLED = frozenset({Kind.DECIMAL, Kind.FLOAT, Kind.INTERVAL, Kind.TIMESTAMPTZ, Kind.JSON, Kind.ANY})
# The types that a client may name for each other in binary data: texts, JSON, and integers as the ids of objects.
_TEXTS, _JSONS = (19, 25, 1042, 1043), (114, 3802)
_FIRST_UNFIXED_OID = 10_000  # from here on oids differ between servers, so data from another may have any
_IDS = frozenset({24, 26, 28, 29, 2202, 2203, 2204, 2205, 2206, 4089, 4096})
_OID = 26


class Array(DataType):
    """All dimensions of an array are one type to clients, which is named after the type of its elements."""

    name = "array"
    category = "A"

    def __init__(self, type_: Type) -> None:
        super().__init__(type_)
        assert type_.element is not None
        self.element = type_.element

    @property
    def oids(self) -> tuple[int, int]:
        number = self.type.innermost.data_type.oids[1]
        return number, number

    @property
    def typmod(self) -> int:
        return self.element.data_type.typmod

    def parse(self, text: str) -> list[object]:
        return read_array(text, self.type, casts.reader)

    def format(self, value: list[object]) -> str:
        return self._write(value)

    @cached_property
    def _write(self) -> Callable[[list[object]], str]:
        return array_writer(self.type, casts.writer)

    def styled_format(self, styles: Styles) -> Callable[[list[Any]], str] | None:
        if self.element.data_type.styled_format(styles) is None:
            return None
        return array_writer(self.type, partial(casts.writer, styles=styles))

    def send(self, value: list[Any], encoding: str) -> bytes:
        sizes, items, inner = [len(value)], value, self.element
        while items and inner.element is not None:
            if any(item is None or len(item) != len(items[0]) for item in items):
                raise ArraySubscriptError("the sub-arrays of an array must have matching dimensions to be sent")
            sizes.append(len(items[0]))
            items, inner = [one for item in items for one in item], inner.element
        element = self.type.innermost
        if not items:
            return _ARRAY.pack(0, 0, shown_oid(element))
        send = element.data_type.send
        return b"".join(
            [
                _ARRAY.pack(len(sizes), any(item is None for item in items), shown_oid(element)),
                *[_INT32.pack(size) + b"\0\0\0\1" for size in sizes],
                *[_sized(None if item is None else send(item, encoding)) for item in items],
            ]
        )

    def receive(self, data: bytes, encoding: str) -> list[object]:
        """The result has as many dimensions as the data."""
        depth, _, named = _ARRAY.unpack_from(data)
        if not 0 <= depth <= MOST_DIMENSIONS:
            raise ValueError
        bounds = struct.unpack_from(f">{2 * depth}i", data, _ARRAY.size)
        sizes, count = bounds[::2], int(depth > 0)
        for size in sizes:
            count *= size
        if min(sizes, default=0) < 0:
            raise ValueError
        if count and set(bounds[1::2]) != {1}:
            raise FeatureNotSupported("arrays whose subscripts do not begin at 1 are not supported")
        receive = _named_by_client(self.type.innermost, named).receive if count else self.receive
        fields = binary_fields(bytes(data), _ARRAY.size + 8 * depth, count)
        items = [None if item is None else receive(item, encoding) for item in fields]
        return _nested(items, sizes) if items else items

    @property
    def has_key(self) -> bool:
        return key_of(self.element) is not None

    @property
    def is_comparable(self) -> bool:  # type: ignore[override]
        return self.element.data_type.is_comparable

    @property
    def is_canonical(self) -> bool:  # type: ignore[override]
        return self.element.data_type.is_canonical

    @property
    def key_version(self) -> str:  # type: ignore[override]
        return f"1({key_format(self.element)})"

    def key(self, value: list[object]) -> bytes:
        return joined(value, repeat(part_key(self.element)))

    @property
    def has_python_class(self) -> bool:
        return self.element.data_type.has_python_class

    def to_python(self, value: list[object]) -> list[object]:
        convert = self.element.data_type.to_python
        return [None if item is None else convert(item) for item in value]


class ArrayFromZero(Array):
    """What a cast makes of a vector: it is written like any array, but still counts from 0."""

    name = "from zero"
    first_subscript = 0


class _Vector(ArrayFromZero):
    """An array of the system catalog that counts from 0, and whose text is "1 2 3"."""

    is_declarable = False

    @property
    def oids(self) -> tuple[int, int]:
        return self.oid, self.array_oid

    def format(self, value: list[object]) -> str:
        return " ".join(map(str, value))


@register
class Int2Vector(_Vector):
    name, oid, array_oid = "int2vector", 22, 1006


@register
class OidVector(_Vector):
    name, oid, array_oid = "oidvector", 30, 1013


@register
class Record(DataType):
    """Every composite type: those of the catalog, the rows of tables, and rows that have no name."""

    name, oid, array_oid = "record", 2249, 2287
    category, typtype = "P", "p"
    is_declarable = False
    graphql_form = "record"

    @property
    def graphql_scalar(self) -> str:  # type: ignore[override]
        return "JSON" if self.type.kind is Kind.ROW else "String"

    @property
    def composite(self) -> Composite:
        assert self.type.composite is not None
        return self.type.composite

    @property
    def oids(self) -> tuple[int, int]:
        number = 0 if self.type.composite is None else self.composite.id
        return (oid(number, TYPE), oid(number, ARRAY)) if number else super().oids

    def __str__(self) -> str:
        return self.name if self.type.composite is None else self.composite.name

    def parse(self, text: str) -> str:
        if self.type.composite is None:  # as a client knows the type
            return text
        return casts.record_of(casts.fields_of(text, self.composite), self.composite)

    def styled_format(self, styles: Styles) -> Callable[[str], str] | None:
        composite = self.type.composite
        if composite is None or not any(type_.data_type.styled_format(styles) for type_ in composite.types):
            return None
        return lambda text: casts.record_of(casts.fields_of(text, composite), composite, styles)

    def send(self, value: str, encoding: str) -> bytes:
        if self.type.composite is None:
            raise self._unknown_fields("sent in binary")
        row, catalog = self.composite, cast("_Catalog | None", context.current().catalog)
        domains = {} if catalog is None else catalog.field_domains(row.id)
        fields = [
            _field(type_, domains.get(name), None if field is None else type_.data_type.send(field, encoding))
            for name, type_, field in zip(row.names, row.types, casts.fields_of(value, row), strict=True)
        ]
        return _INT32.pack(len(fields)) + b"".join(fields)

    def receive(self, data: bytes, encoding: str) -> str:
        (count,), types = _INT32.unpack_from(data), self.composite.types
        if count != len(types):
            raise DatatypeMismatch(f"wrong number of columns: {count}, expected {len(types)}")
        parts = binary_fields(bytes(data), 4, count, 4)
        values = [
            None if field is None else _named_by_client(type_, int.from_bytes(named or b"")).receive(field, encoding)
            for named, field, type_ in zip(parts[::2], parts[1::2], types, strict=True)
        ]
        return casts.record_of(values, self.composite)

    def to_json(self, value: str) -> object:
        if self.type.composite is None:
            raise self._unknown_fields("converted to JSON")
        return value

    @staticmethod
    def _unknown_fields(action: str) -> FeatureNotSupported:
        return FeatureNotSupported(
            f"a record whose fields are not known cannot be {action}; call its function in FROM, with a list of "
            "column definitions"
        )

    @property
    def has_key(self) -> bool:
        return self.type.kind is not Kind.ROW

    @cached_property
    def is_comparable(self) -> bool:  # type: ignore[override]
        return self.type.composite is None or all(field.data_type.is_comparable for field in self.composite.types)

    @cached_property
    def is_canonical(self) -> bool:  # type: ignore[override]
        if self.type.composite is None:
            return not self.has_key
        return all(map(_has_one_text, self.composite.types))

    @property
    def key_version(self) -> str:  # type: ignore[override]
        return f"1({','.join(map(key_format, self.composite.types))})"

    @cached_property
    def _keys(self) -> list[Key]:
        return list(map(part_key, self.composite.types))

    def key(self, value: str) -> bytes:
        if self.type.composite is None:
            raise self._unknown_fields("compared")
        return joined(casts.fields_of(value, self.composite), self._keys)

    def find_cast(self, source: Type) -> Cast | None:
        own, target = source.composite, self.type.composite
        if own is None or target is None:
            return super().find_cast(source)
        is_same_table = own.id == target.id > 0
        if not is_same_table and not (0 in (own.id, target.id) and len(own.types) == len(target.types)):
            return None
        # a view keeps the rows of a table as they were before columns were added
        places = (
            [own.names.index(name) if name in own.names else None for name in target.names]
            if is_same_table
            else list(range(len(target.types)))
        )
        convert = partial(_field_by_field, own, target, places)
        return Cast(Context.IMPLICIT, convert, explicitly=partial(convert, is_explicit=True))


def _field_by_field(
    source: Composite, target: Composite, places: Sequence[int | None], text: str, is_explicit: bool = False
) -> str:
    """Converts a row to another composite type. `places`: where in the row each new field is."""
    values = casts.fields_of(text, source)
    converted = [
        None if place is None else casts.cast(values[place], source.types[place], type_, is_explicit)
        for place, type_ in zip(places, target.types, strict=True)
    ]
    return casts.record_of(converted, target)


def _has_one_text(field: Type) -> bool:
    """Whether equal values of a field are written alike."""
    inner = field.innermost
    is_written_as_stored = inner.is_primitive or inner.data_type.stores_text
    return inner.data_type.is_canonical and is_written_as_stored and not inner.is_padded and inner.kind not in _SPELLED


# -------------------------------------------------------------------- parts in the binary format


class _Domain(Protocol):
    @property
    def id(self) -> int: ...
    @property
    def type(self) -> Type: ...


class _Catalog(Protocol):
    """What is needed here of the catalog, which stands on the types."""

    def field_domains(self, number: int) -> Mapping[str, _Domain]: ...


def _field(type_: Type, domain: _Domain | None, data: bytes | None) -> bytes:
    """A field of a row with the id of its declared type, which drivers compare with pg_attribute."""
    number = shown_oid(type_)
    if domain is not None and dimensions_of(type_) == dimensions_of(domain.type):
        number = oid(domain.id, TYPE)
    elif domain is not None and domain.type.element is None:  # an array of the domain
        number = oid(domain.id, ARRAY)
        data = data and _ARRAY.pack(*_ARRAY.unpack_from(data)[:2], oid(domain.id, TYPE)) + data[_ARRAY.size :]
    return _UINT32.pack(number) + _sized(data)


def shown_oid(type_: Type) -> int:
    """The id under which values of a type travel."""
    return shown_type(type_).data_type.oids[0] or TEXT.data_type.array_oid


def shown_type(type_: Type) -> Type:
    """The type as which values travel. Those of `any` and of no type travel as text."""
    if type_.element is not None:
        element = shown_type(type_.element)
        return type_ if element is type_.element else array(element)
    return TEXT if type_.kind is Kind.NULL or type_.kind >= Kind.ANY else type_


def as_named(type_: Type, named: int) -> DataType:
    """The data type that reads binary values of `type_` if a client gives them the id `named`."""
    if named in _IDS and type_.kind is Kind.INT:
        named = _OID
    definition = with_oid(named) if named == _OID or (named in _JSONS and type_.kind is Kind.JSON) else None
    return shown_type(type_).data_type if definition is None else definition(type_)


def _named_by_client(type_: Type, named: int) -> DataType:
    """as_named() for a part of a value. Raises DatatypeMismatch if the id is that of another type."""
    is_alike = (
        named == shown_oid(type_)
        or named >= _FIRST_UNFIXED_OID  # also a domain over a built-in type
        or (type_.kind is Kind.JSON and named in _JSONS)
        or (shown_type(type_).kind is Kind.TEXT and named in _TEXTS)
        or (type_.kind is Kind.INT and named in _IDS)
    )
    if not is_alike:
        raise DatatypeMismatch(f"binary data has the type with the id {named} instead of {type_}")
    return _AsText(type_) if named in _TEXTS and not type_.is_primitive else as_named(type_, named)


class _AsText(DataType):
    """Reads a value that a client has sent as a text."""

    def parse(self, text: str) -> object:
        return casts.cast(text, TEXT, self.type)


def _sized(data: bytes | None) -> bytes:
    return NULL_LENGTH if data is None else _INT32.pack(len(data)) + data


def _nested(items: list[object], sizes: Sequence[int]) -> list[object]:
    for size in reversed(sizes[1:]):
        items = [items[at : at + size] for at in range(0, len(items), size)]
    return items
