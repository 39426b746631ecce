"""How values travel: as text or in binary, as the client asks for each parameter and column.

query/wire/fields.py has the conversion of each type.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.core._ext.support import WrongValue
from phantomdb.frontends.postgres.messages import NO_DATA, UINT16, ProtocolViolation, message
from phantomdb.frontends.postgres.nul_characters import is_dump, warning_for
from phantomdb.frontends.sql.statements import Columns
from phantomdb.frontends.sql.system.types import type_modifier
from phantomdb.query._ext.values.kernels import session_zone
from phantomdb.query._ext.wire import WATCH_BYTE, WATCH_ESCAPES, FieldReader, FieldWriter, RowWriter, ValueReader
from phantomdb.query.basic_types.containers import shown_oid, shown_type
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.plans.builder import type_of_value
from phantomdb.query.support.encodings import encoded
from phantomdb.query.values import Kind, Type
from phantomdb.query.wire.fields import reader_of, type_for, writer_of
from phantomdb.query.wire.nul_characters import may_hold_nul

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.types.styles import Styles

TEXT_FORMAT, BINARY_FORMAT = b"", b"\0\1"  # as Bind says it for all values
_ORIGIN, _TYPE = struct.Struct(">xIh"), struct.Struct(">Ihih")  # of a column; the first byte ends its name
_BY_SETTINGS = (Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.ARRAY, Kind.ANY)


def binary_flags(formats: bytes, count: int, what: str) -> list[bool]:
    """Returns whether each of `count` values is binary. `formats`: the codes of Bind; none, one for all, or one for
    each."""
    codes = [code for (code,) in UINT16.iter_unpack(formats)]
    if len(codes) > 1 and len(codes) != count:
        raise ProtocolViolation(f"bind message has {len(codes)} {what} formats but there are {count}")
    if max(codes, default=0) > 1:
        raise InvalidParameterValue(f"unsupported format code: {max(codes)}")
    return [bool(code) for code in codes] if len(codes) > 1 else [any(codes)] * count


def depends_on_settings(types: Iterable[Type]) -> bool:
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
        watch = WATCH_ESCAPES if is_dump(session) else WATCH_BYTE
        keys = list(zip(map(id, types), flags, strict=True))  # the columns of a wide row repeat a few types
        distinct = dict(zip(keys, types, strict=True))
        made = {key: _field(type_, key[1], encoding, styles) for key, type_ in distinct.items()}
        fields = [made[key] for key in keys]
        self.oids = tuple([field.oid for field in fields])
        self.writer = RowWriter(
            [field.writer for field in fields],
            session_zone,
            bytes([watch * field.may_hold_nul for field in fields]),
            partial(warning_for, session, (names, types), encoding),
        )
        self.needs_context = depends_on_settings(distinct.values())
        described = [
            encoded(name.replace("\0", ""), encoding) + _ORIGIN.pack(*origin) + field.description
            for name, origin, field in zip(names, origins or [(0, 0)] * len(names), fields, strict=True)
        ]
        self.head = NO_DATA if columns is None else message(b"T", UINT16.pack(len(names)) + b"".join(described))


class _Field(Struct):
    """How the values of a type travel. `description`: the part of RowDescription that tells the type."""

    oid: int
    description: bytes
    writer: FieldWriter
    may_hold_nul: bool


def _field(type_: Type, is_binary: bool, encoding: str, styles: Styles | None) -> _Field:
    oid, shown = shown_oid(type_), shown_type(type_)
    description = _TYPE.pack(oid, shown.data_type.size, type_modifier(shown), is_binary)
    return _Field(
        oid, description, writer_of(type_, is_binary, encoding, styles), not is_binary and may_hold_nul(type_)
    )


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
    made: dict[tuple[int, int, bool], FieldReader] = {}  # the rows of a long INSERT repeat a few types

    def field(type_: Type, oid: int, is_binary: bool) -> FieldReader:
        if (reader := made.get(key := (id(type_), oid, is_binary))) is None:
            reader = reader_of(type_, is_binary, encoding, oid)
            if keeps_types and type_.element:
                reader = reader.with_function(lambda read: partial(_of_type, type_, read))
            made[key] = reader
        return reader

    return ValueReader([field(*parameter) for parameter in zip(types, oids, flags, strict=True)])


def _of_type(type_: Type, read: Callable[[object], object], data: object) -> object:
    if type_for(value := read(data), type_) != type_:
        raise WrongValue("the array has other dimensions")
    return value
