"""How the values of each type are written and read, as text or in binary, in PostgreSQL's protocol and in COPY.

The commonest are converted in query/_ext/wire, by their code. All others have only a function.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext import wire as field_reader
from phantomdb.query._ext import wire as field_writer
from phantomdb.query._ext.wire import FieldReader, FieldWriter
from phantomdb.query.basic_types.containers import MOST_DIMENSIONS, Array, shown_oid
from phantomdb.query.support.encodings import decoded, encoded
from phantomdb.query.values import JSON, TEXT, VOID, Kind, Type, array
from phantomdb.query.values.casts import caster, writer
from phantomdb.query.wire.binary_values import binary_reader, binary_writer

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.types.styles import Styles

# The ids of types.
_INTEGERS, _FLOATS = {20: 8, 21: 2, 23: 4}, {700: 4, 701: 8}  # with their bytes
_TEXTS, _VARYING = (19, 25, 1042, 1043), (25, 1043)
_BOOL, _BYTEA, _DOUBLE, _DATE, _TIMESTAMP, _TIMESTAMPTZ = 16, 17, 701, 1082, 1114, 1184
_NUMERIC, _UUID, _JSONB = 1700, 2950, 3802

_ISO_WRITERS = {_DATE: field_writer.DATE, _TIMESTAMP: field_writer.TIMESTAMP, _TIMESTAMPTZ: field_writer.TIMESTAMPTZ}
_TEXT_WRITERS = {_NUMERIC: field_writer.NUMERIC, _UUID: field_writer.UUID, _JSONB: field_writer.JSONB}
_BINARY_WRITERS = {
    **dict.fromkeys(_INTEGERS, field_writer.BINARY_INTEGER),
    **dict.fromkeys(_FLOATS, field_writer.BINARY_FLOAT),
    **dict.fromkeys((_TIMESTAMP, _TIMESTAMPTZ), field_writer.BINARY_TIMESTAMP),
    _BOOL: field_writer.BINARY_BOOLEAN,
    _DATE: field_writer.BINARY_DATE,
    _NUMERIC: field_writer.BINARY_NUMERIC,
    _UUID: field_writer.BINARY_UUID,
}
_BINARY_READERS = {
    **dict.fromkeys(_INTEGERS, field_reader.READ_BINARY_INTEGER),
    **dict.fromkeys(_FLOATS, field_reader.READ_BINARY_FLOAT),
    **dict.fromkeys((_TIMESTAMP, _TIMESTAMPTZ), field_reader.READ_BINARY_TIMESTAMP),
    _BOOL: field_reader.READ_BINARY_BOOLEAN,
    _BYTEA: field_reader.READ_BINARY_BYTES,
    _DATE: field_reader.READ_BINARY_DATE,
    _NUMERIC: field_reader.READ_BINARY_NUMERIC,
    _UUID: field_reader.READ_BINARY_UUID,
}
_TEXT_READERS = {
    **dict.fromkeys(_INTEGERS, field_reader.READ_INTEGER),
    _NUMERIC: field_reader.READ_NUMERIC,
    _JSONB: field_reader.READ_JSONB,
}


def _size(type_: Type, oid: int) -> int:
    """The bytes of a number, or the scale of a numeric."""
    if oid == _NUMERIC:
        return -1 if type_.precision is None else type_.scale or 0
    return _INTEGERS.get(oid) or _FLOATS.get(oid, 0)


def _element(type_: Type) -> Type | None:
    """That of an ordinary array with one dimension."""
    is_flat = type_.element is not None and type_.element.element is None
    return type_.element if is_flat and type(type_.data_type) is Array else None


def writer_of(type_: Type, is_binary: bool, encoding: str = "utf-8", styles: Styles | None = None) -> FieldWriter:
    """Its function may raise UntranslatableCharacter."""
    oid, is_utf8 = shown_oid(type_), encoding == "utf-8"
    is_plain = type_.kind is Kind.TEXT and (oid in _TEXTS or type_.enumeration is not None) and is_utf8
    if is_binary:
        send = binary_writer(type_, encoding)
        if (element := _element(type_)) is not None:
            return FieldWriter(field_writer.BINARY_ARRAY, send, shown_oid(element), writer_of(element, True, encoding))
        if oid == _JSONB and is_utf8:
            return FieldWriter(field_writer.BINARY_JSONB, writer(type_))
        code = field_writer.UTF8 if is_plain else _BINARY_WRITERS.get(oid, field_writer.CALL)
        return FieldWriter(code, send, _size(type_, oid))
    text = writer(type_, styles)
    if is_plain or oid in _INTEGERS or type_.kind is Kind.BOOL or not is_utf8:
        code = field_writer.BOOLEAN if type_.kind is Kind.BOOL else field_writer.CALL
        code = field_writer.UTF8 if is_plain else field_writer.INTEGER if oid in _INTEGERS else code
        return FieldWriter(code, lambda value: encoded(text(value), encoding))
    if (element := _element(type_)) is not None and element.kind < Kind.ANY:
        return FieldWriter(field_writer.ARRAY, text, element=writer_of(element, False, styles=styles))
    if oid in _TEXT_WRITERS:
        return FieldWriter(_TEXT_WRITERS[oid], text, _size(type_, oid))
    if oid == _DOUBLE and not (styles and styles.float_digits):
        return FieldWriter(field_writer.DOUBLE, text)
    is_iso = styles is None or styles.date == "ISO"
    return FieldWriter(_ISO_WRITERS.get(oid, field_writer.FORMATTED) if is_iso else field_writer.FORMATTED, text)


def reader_of(type_: Type, is_binary: bool, encoding: str = "utf-8", oid: int | None = None) -> FieldReader:
    """`oid`: of the type that the client has named, if that is not the one which it sees for `type_`. An array is read
    with as many dimensions as it has."""
    own, kind, is_utf8 = shown_oid(type_), type_.kind, encoding == "utf-8"
    oid = oid or own
    if type_.is_text and oid in _TEXTS and type_.length is None:
        return FieldReader(
            field_reader.READ_UTF8 if is_utf8 else field_reader.READ_CALL, kind, lambda data: decoded(data, encoding)
        )
    if type_ == VOID:
        return FieldReader(field_reader.READ_CALL, kind, lambda _data: None)
    if is_binary:
        read = binary_reader(type_, encoding, oid)
    else:
        parse = caster(TEXT, type_) if type_.element is None else lambda text: _array(text, type_)
        read = lambda data: parse(decoded(data, encoding))
    if type_.is_text and oid == own and oid in _VARYING and is_utf8:
        return FieldReader(field_reader.READ_UTF8, kind, read, limit=type_.length or -1)
    if not (is_binary or is_utf8):
        return FieldReader(field_reader.READ_CALL, kind, read)
    function, other = (read, field_reader.READ_CALL) if is_binary else (parse, field_reader.READ_PARSED)
    if oid != own:
        return FieldReader(other, kind, function)
    if (element := _element(type_)) is not None:
        inner = reader_of(element, is_binary, encoding)
        if inner.code in (other, field_reader.READ_CALL) or element.kind > Kind.UUID:
            return FieldReader(other, kind, function)
        code = field_reader.READ_BINARY_ARRAY if is_binary else field_reader.READ_ARRAY
        return FieldReader(code, kind, function, shown_oid(element), element=inner)
    if is_binary and oid == _JSONB and is_utf8:
        return FieldReader(field_reader.READ_BINARY_JSONB, kind, function)
    whole_digits = -1 if type_.precision is None else type_.precision - (type_.scale or 0)
    if type_.precision is not None and (oid != _NUMERIC or whole_digits < 0):  # every value has to be fitted
        return FieldReader(other, kind, function)
    code = (_BINARY_READERS if is_binary else _TEXT_READERS).get(oid, other)
    return FieldReader(code, kind, function, _size(type_, oid), whole_digits)


def _array(text: str, type_: Type) -> object:
    """Parses an array with as many dimensions as its text has."""
    opening = text[: len(text) - len(text.lstrip("{ \t\n"))]
    return caster(
        TEXT, with_dimensions(type_, min(opening.count("{"), MOST_DIMENSIONS)) if text.strip("{} \t\n") else type_
    )(text)


def with_dimensions(type_: Type, count: int) -> Type:
    """Returns the type of arrays with the same elements. To PostgreSQL's clients all of them are one type."""
    while type_.element is not None:
        type_ = type_.element
    for _ in range(max(count, 1)):
        type_ = array(type_)
    return type_


def type_for(value: object, type_: Type) -> Type:
    """Returns the type of a parameter with the dimensions of its value."""
    if type_.kind is not Kind.ARRAY or not value or with_dimensions(type_, 1) == array(JSON):
        return type_
    count = 0
    while isinstance(value, list) and value:
        value, count = value[0], count + 1
    return with_dimensions(type_, count)


def column_of(buffers: Sequence[bytes], count: int, *, is_text: bool = False) -> pa.Array:
    """The Arrow column of bytes, or of texts, that a reader has given as its buffers."""
    import pyarrow as pa

    return pa.Array.from_buffers(pa.string() if is_text else pa.binary(), count, list(map(pa.py_buffer, buffers)))
