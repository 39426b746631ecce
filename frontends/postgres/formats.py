"""How values travel: as text or in binary, as the client asks for each parameter and column.

The commonest are converted in _ext/fields.pyx, by their code. All others have the code CALL, and a function.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.kernels.dates import session_zone
from phantomdb.core._ext.values.giving_up import WrongValue
from phantomdb.core.catalog.system.binary_values import binary_reader, binary_writer
from phantomdb.core.catalog.system.types import type_modifier
from phantomdb.core.errors.statements import InvalidParameterValue
from phantomdb.core.files.nul_characters import may_hold_nul
from phantomdb.core.plans.builder import type_of_value
from phantomdb.core.support.encodings import decoded, encoded
from phantomdb.core.types.containers import shown_oid, shown_type
from phantomdb.core.values import JSON, TEXT, VOID, Kind, Type, array
from phantomdb.core.values.casts import caster
from phantomdb.core.values.casts import writer as text_writer
from phantomdb.frontends.postgres._ext.fields import (
    BINARY_BOOLEAN,
    BINARY_INTEGER,
    BINARY_NUMERIC,
    BINARY_TIMESTAMP,
    BOOLEAN,
    CALL,
    DATE,
    DOUBLE,
    FORMATTED,
    FREE_SCALE,
    INTEGER,
    INTEGERS,
    NUMERIC,
    PARSED,
    TEXTS,
    TIMESTAMP,
    TIMESTAMPTZ,
    UTF8,
    WATCH_BYTE,
    WATCH_ESCAPES,
    RowWriter,
    ValueReader,
)
from phantomdb.frontends.postgres.messages import NO_DATA, UINT16, ProtocolViolation, message
from phantomdb.frontends.postgres.nul_characters import is_dump, warning_for
from phantomdb.frontends.sql.statements import Columns

if TYPE_CHECKING:
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.values.styles import Styles

TEXT_FORMAT, BINARY_FORMAT = b"", b"\0\1"  # as Bind says it for all values
_COLUMN = struct.Struct(">IhIhih")
_INTEGERS = {20: 8, 21: 2, 23: 4}  # bytes, by the id of the type
_TEXTS = (19, 25, 1042, 1043)
_DOUBLE = 701
_DATETIMES = {1082: DATE, 1114: TIMESTAMP, 1184: TIMESTAMPTZ}
_NUMERIC = 1700
_BINARY = {16: BINARY_BOOLEAN, 1114: BINARY_TIMESTAMP, 1184: BINARY_TIMESTAMP}
_MOST_DIMENSIONS = 6
_BY_SETTINGS = (Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.ARRAY, Kind.ANY)

Converter = tuple[int, int, Callable[[Any], object]]  # code, bytes of an integer, function


def binary_flags(formats: bytes, count: int, what: str) -> list[bool]:
    """Returns whether each of `count` values is binary. `formats`: the codes of Bind; none, one for all, or one for
    each."""
    codes = [code for (code,) in UINT16.iter_unpack(formats)]
    if len(codes) > 1 and len(codes) != count:
        raise ProtocolViolation(f"bind message has {len(codes)} {what} formats but there are {count}")
    if max(codes, default=0) > 1:
        raise InvalidParameterValue(f"unsupported format code: {max(codes)}")
    return [bool(code) for code in codes] if len(codes) > 1 else [any(codes)] * count


def depends_on_settings(types: Sequence[Type]) -> bool:
    """Returns whether the text of one of the types may depend on the time zone, the current time or the catalog."""
    return any(type_.kind in _BY_SETTINGS or not type_.is_primitive for type_ in types)


class RowFormat:
    """The rows of a statement as a client gets them. `head` is RowDescription, or NoData. May raise
    UntranslatableCharacter."""

    def __init__(
        self,
        session: Session,
        columns: Columns | None,
        formats: bytes,
        encoding: str,
        origins: Sequence[tuple[int, int]] | None = None,
        *,
        styles: Styles | None = None,
    ) -> None:
        self.columns, self.styles = columns, styles
        names, types = columns or ((), ())
        flags = binary_flags(formats if columns else TEXT_FORMAT, len(types), "result")
        self.oids = tuple(map(shown_oid, types))
        watch = WATCH_ESCAPES if is_dump(session) else WATCH_BYTE
        self.writer = RowWriter(
            [_output(*column, encoding, styles) for column in zip(types, self.oids, flags, strict=True)],
            session_zone,
            bytes(
                [watch * (not is_binary and may_hold_nul(type_)) for type_, is_binary in zip(types, flags, strict=True)]
            ),
            partial(warning_for, session, (names, types), encoding),
        )
        self.needs_context = depends_on_settings(types)
        self.head = (
            NO_DATA
            if columns is None
            else message(
                b"T",
                UINT16.pack(len(names))
                + b"".join(
                    [
                        encoded(name.replace("\0", ""), encoding)
                        + b"\0"
                        + _COLUMN.pack(*origin, oid, _length(type_), type_modifier(shown_type(type_)), is_binary)
                        for name, type_, oid, is_binary, origin in zip(
                            names, types, self.oids, flags, origins or [(0, 0)] * len(names), strict=True
                        )
                    ]
                ),
            )
        )


def _length(type_: Type) -> int:
    return shown_type(type_).data_type.size


def _output(type_: Type, oid: int, is_binary: bool, encoding: str, styles: Styles | None) -> Converter:
    is_plain = type_.kind is Kind.TEXT and (oid in _TEXTS or type_.enumeration is not None) and encoding == "utf-8"
    has_scale = oid == _NUMERIC and 0 <= (type_.scale or 0) < FREE_SCALE
    scale = FREE_SCALE if type_.precision is None else type_.scale or 0
    if is_binary and has_scale:
        return BINARY_NUMERIC, scale, binary_writer(type_, encoding)
    if is_binary:
        code = UTF8 if is_plain else BINARY_INTEGER if oid in _INTEGERS else _BINARY.get(oid, CALL)
        return code, _INTEGERS.get(oid, 0), binary_writer(type_, encoding)
    text = text_writer(type_, styles)
    code = UTF8 if is_plain else INTEGER if oid in _INTEGERS else BOOLEAN if type_.kind is Kind.BOOL else CALL
    if code != CALL or encoding != "utf-8":
        return code, 0, lambda value: encoded(text(value), encoding)
    if has_scale:
        return NUMERIC, scale, text
    if oid == _DOUBLE and not (styles and styles.float_digits):
        return DOUBLE, 0, text
    return _DATETIMES.get(oid, FORMATTED) if styles is None or styles.date == "ISO" else FORMATTED, 0, text


def oid_of_constant(value: object, *, is_text: bool) -> int:
    """Returns the id of the type that a number has in a text; 0 for a quoted constant, whose type the statement
    tells, unless it `is_text`."""
    return 0 if isinstance(value, str) and not is_text else shown_oid(type_of_value(value))


def value_reader(
    types: Sequence[Type], oids: Sequence[int], formats: bytes, encoding: str, *, keeps_types: bool = False
) -> ValueReader:
    """Reads the parameters of a statement. `oids`: of their types, as the client knows them. `keeps_types`: an array
    with other dimensions than its type is a WrongValue."""
    flags = binary_flags(formats, len(types), "parameter")
    made: dict[tuple[int, int, bool], Converter] = {}  # the rows of a long INSERT repeat a few types
    converters = [
        made.get(key := (id(type_), oid, is_binary)) or made.setdefault(key, _input(type_, oid, is_binary, encoding))
        for type_, oid, is_binary in zip(types, oids, flags, strict=True)
    ]
    return ValueReader(
        [
            (code, size, partial(_of_type, type_, read) if keeps_types and type_.element else read)
            for type_, (code, size, read) in zip(types, converters, strict=True)
        ],
        decoded,
    )


def _of_type(type_: Type, read: Callable[[bytes], object], data: bytes) -> object:
    if type_for(value := read(data), type_) != type_:
        raise WrongValue("the array has other dimensions")
    return value


def _input(type_: Type, oid: int, is_binary: bool, encoding: str) -> Converter:
    if type_.is_text and oid in _TEXTS and type_.length is None:
        return UTF8 if encoding == "utf-8" else CALL, 0, lambda data: decoded(data, encoding)
    if type_ == VOID:
        return CALL, 0, lambda _data: None
    size = _INTEGERS.get(oid, 0)
    if is_binary:
        return BINARY_INTEGER if size else CALL, size, binary_reader(type_, encoding, oid)
    if type_.element is not None:
        size = _INTEGERS.get(shown_oid(type_.element), 0)
        are_texts = shown_oid(type_.element) in _TEXTS and type_.element == TEXT and encoding == "utf-8"
        return (
            INTEGERS if size else TEXTS if are_texts else CALL,
            size,
            lambda data: _array(decoded(data, encoding), type_),
        )
    read = caster(TEXT, type_)
    if encoding == "utf-8" and not size:
        return PARSED, 0, read
    return INTEGER if size else CALL, size, lambda data: read(decoded(data, encoding))


def _array(text: str, type_: Type) -> object:
    """Parses an array with as many dimensions as its text has."""
    opening = text[: len(text) - len(text.lstrip("{ \t\n"))]
    return caster(
        TEXT, with_dimensions(type_, min(opening.count("{"), _MOST_DIMENSIONS)) if text.strip("{} \t\n") else type_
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
