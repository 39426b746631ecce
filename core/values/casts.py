"""Conversion of values from one type to another, with PostgreSQL's results and errors.

    cast(value, source, target, is_explicit)    one value
    caster(source, target, is_explicit)         the function for a pair of types, chosen once
    to_text(value, type)                        as PostgreSQL prints it

`caster` looks up the pair of kinds in a table of factories; _READERS read text and _WRITERS write it. coercion.py
decides whether a cast is allowed in its context. functions/cast_forms.py has DuckDB's form of each cast.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core import context
from phantomdb.core._ext.rows.row_expressions import Strict
from phantomdb.core.errors.statements import (
    CannotCoerce,
    InvalidParameterValue,
    InvalidTextRepresentation,
    StringTooLong,
)
from phantomdb.core.support.pattern import pattern
from phantomdb.core.types import unchanged
from phantomdb.core.values import (
    OBJECT_NAMES,
    TEXT,
    VECTORS,
    Composite,
    Enumeration,
    Interval,
    Kind,
    Type,
    intervals,
    moments,
    numbers,
)
from phantomdb.core.values.arrays import read_array, write_array
from phantomdb.core.values.dynamic_types import DOCUMENT_TYPES, type_of
from phantomdb.core.values.json import read_json, text_of_json_string, write_json
from phantomdb.core.values.records import malformed, read_record, write_record

if TYPE_CHECKING:
    from uuid import UUID

_MOMENTS = (Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
Caster = Callable[[Any], Any]  # None stays None
_Factory = Callable[[Type, Type, bool], Caster]


def cast(value: Any, source: Type, target: Type, is_explicit: bool = False) -> Any:
    """CannotCoerce: there is no such cast. A value that does not fit raises PostgreSQL's error:
    InvalidTextRepresentation, NumericValueOutOfRange, StringTooLong, InvalidDatetime, DatetimeOutOfRange, ..."""
    return caster(source, target, is_explicit)(value)


@lru_cache(maxsize=4096)
def caster(source: Type, target: Type, is_explicit: bool = False) -> Caster:
    """The function that converts a value; None stays None."""
    if source == target or source.kind is Kind.NULL or target.kind in (Kind.ANY, Kind.NULL):
        return unchanged
    if target.composite is not None and source.kind is Kind.TEXT:
        return _optional(_record_caster(source, target.composite, is_explicit))
    if source.kind is not Kind.ANY and (_is_registered(source) or _is_registered(target)):
        return _optional(_declared_caster(source, target, is_explicit))
    if (source.form or target.form) and source.kind is not Kind.ANY and target != TEXT:
        from phantomdb.core.values.forms import form_caster

        if target.kind is Kind.TEXT and not target.form:  # text with a length
            return _optional(_text_caster(TEXT, target, is_explicit))
        return _optional(form_caster(source, target, is_explicit))
    if target.precision is not None and target.kind is not Kind.DECIMAL:
        from phantomdb.core.values.digits import rounder

        convert, fit = caster(source, Type(target.kind), is_explicit), rounder(target)
        return _optional(lambda value: fit(convert(value)))
    if source.kind is target.kind and source.kind in _MOMENTS:  # timestamp(3) is a timestamp
        return unchanged
    if source.kind is Kind.ARRAY and target.kind is Kind.JSON:  # a list as parameter, see Builder.cast
        return unchanged
    if source.kind is Kind.ANY:
        return lambda value: None if value is None else cast(value, type_of(value), target, is_explicit)
    if source.kind is Kind.TEXT and target.kind is Kind.TEXT:
        return _optional(_text_caster(source, target, is_explicit))
    if target.kind is Kind.TEXT:
        # the cache does not tell aliases apart
        write, fit = writer(replace(source, alias="")), _text_caster(TEXT, target, is_explicit)
        return lambda value: None if value is None else fit(write(value))
    if source.kind is Kind.TEXT:
        return _optional(reader(target))
    if source.kind is Kind.ARRAY and target.kind is Kind.ARRAY:
        assert source.element is not None and target.element is not None
        convert = caster(source.element, target.element, is_explicit)
        return lambda value: None if value is None else [convert(item) for item in value]
    factory = _FACTORIES.get((source.kind, target.kind))
    if factory is None:
        raise CannotCoerce(f"cannot cast type {source} to {target}")
    return _optional(factory(source, target, is_explicit))


def _is_registered(type_: Type) -> bool:
    return bool(type_.form and type_.data_type.name)


def _declared_caster(source: Type, target: Type, is_explicit: bool) -> Caster:
    """The cast that one of the data types declares, followed by the modifiers of the target."""
    found = target.data_type.find_cast(source)
    if found is None:
        raise CannotCoerce(f"cannot cast type {source} to {target}")
    convert = found.convert
    if target.length is None and target.precision is None:
        return convert
    if target.form:
        fit = target.data_type.fit
        return lambda value: fit(convert(value), is_explicit)
    limit = caster(Type(target.kind, target.bits), target, is_explicit)
    return lambda value: limit(convert(value))


def keeps_values(function: Callable[[Any], Any]) -> bool:
    """Whether a function from caster() returns every value as it is."""
    return function is unchanged


def _optional(convert: Caster) -> Caster:
    return convert if convert is unchanged else Strict(convert)


# -------------------------------------------------------------------- text


def _text_caster(source: Type, target: Type, is_explicit: bool) -> Caster:
    length = target.length
    if target.enumeration is not None:
        return unchanged if source.enumeration == target.enumeration else _label_reader(target.enumeration)
    if source.is_padded and not target.is_padded:  # the value of a character(n) excludes trailing blanks
        strip = lambda text: text.rstrip(" ")
        if length is None:
            return strip
        fit = _text_caster(TEXT, target, is_explicit)
        return lambda text: fit(text.rstrip(" "))
    if length is None or (source.length is not None and source.length <= length and not target.is_padded):
        return unchanged
    pad = length if target.is_padded else 0

    def fit_length(text: str) -> str:
        if len(text) > length:
            if not is_explicit and text[length:].strip(" "):
                raise StringTooLong(f"value too long for type {target}")
            return text[:length]
        return text.ljust(pad)

    return fit_length


def _label_reader(enumeration: Enumeration) -> Caster:
    labels = frozenset(enumeration.labels)

    def read(text: str) -> str:
        if text not in labels:
            raise InvalidTextRepresentation(f'invalid input value for enum {enumeration.name}: "{text}"')
        return text

    return read


_TRUE = {"t", "tr", "tru", "true", "y", "ye", "yes", "on", "1"}
_FALSE = {"f", "fa", "fal", "fals", "false", "n", "no", "of", "off", "0"}
_BLANKS = " \t\n\r\f\v"


def read_bool(text: str) -> bool:
    word = text.strip(_BLANKS).lower()
    if word in _TRUE:
        return True
    if word in _FALSE:
        return False
    raise InvalidTextRepresentation(f'invalid input syntax for type boolean: "{text}"')


_UUID_TEXT = pattern(r"\{?(?:[0-9a-f]{4}-?){7}[0-9a-f]{4}\}?", re.ASCII | re.IGNORECASE)


def read_uuid(text: str) -> UUID:
    from uuid import UUID

    if not _UUID_TEXT.fullmatch(text) or text.startswith("{") != text.endswith("}"):
        raise InvalidTextRepresentation(f'invalid input syntax for type uuid: "{text}"')
    return UUID(text)


def read_bytes(text: str) -> bytes:
    """Text after \\x is hexadecimal; any other has the escapes \\\\ and \\ooo."""
    if text.startswith("\\x"):
        digits = "".join(text[2:].split())
        wrong = re.search(r"[^0-9a-fA-F]", digits)
        if wrong is not None:
            raise InvalidParameterValue(f'invalid hexadecimal digit: "{wrong.group()}"')
        if len(digits) % 2:
            raise InvalidParameterValue("invalid hexadecimal data: odd number of digits")
        return bytes.fromhex(digits)
    if re.fullmatch(r"(?:[^\\]|\\\\|\\[0-3][0-7]{2})*", text, re.DOTALL) is None:
        raise InvalidTextRepresentation("invalid input syntax for type bytea")
    pieces = re.split(r"(\\\\|\\[0-3][0-7]{2})", text)
    return b"".join(
        piece.encode() if not piece.startswith("\\") else b"\\" if piece == "\\\\" else bytes([int(piece[1:], 8)])
        for piece in pieces
    )


_READERS: dict[Kind, Callable[[Type], Caster]] = {
    Kind.BOOL: lambda _: read_bool,
    Kind.INT: lambda target: lambda text: numbers.read_int(text, target.bits),
    Kind.FLOAT: lambda target: lambda text: numbers.read_float(text, target.bits),
    Kind.DECIMAL: lambda target: lambda text: numbers.fit_numeric(numbers.read_numeric(text), target),
    Kind.BYTES: lambda _: read_bytes,
    Kind.DATE: lambda _: moments.read_date,
    Kind.TIME: lambda _: moments.read_time,
    Kind.TIMESTAMP: lambda _: moments.read_timestamp,
    Kind.TIMESTAMPTZ: lambda _: moments.read_timestamptz,
    Kind.INTERVAL: lambda _: intervals.read_interval,
    Kind.UUID: lambda _: read_uuid,
    Kind.JSON: lambda _: read_json,
    Kind.ARRAY: lambda target: lambda text: read_array(text, target, reader),
    Kind.TEXT: lambda target: (
        caster(TEXT, target) if target.form not in ("", *OBJECT_NAMES) else _text_caster(TEXT, target, False)
    ),
}


def reader(target: Type) -> Caster:
    """The function that reads a value from its text form."""
    return caster(TEXT, target) if _is_registered(target) else _READERS[target.kind](target)


_WRITERS: dict[Kind, Callable[[Type], Callable[[Any], str]]] = {
    Kind.BOOL: lambda _: lambda value: "true" if value else "false",
    Kind.INT: lambda _: str,
    Kind.FLOAT: lambda source: lambda value: numbers.write_float(value, source.bits),
    Kind.DECIMAL: lambda source: lambda value: numbers.write_numeric(value, source),
    Kind.TEXT: lambda _: unchanged,
    Kind.BYTES: lambda _: lambda value: "\\x" + value.hex(),
    Kind.DATE: lambda _: moments.write_date,
    Kind.TIME: lambda _: moments.write_time,
    Kind.TIMESTAMP: lambda _: moments.write_timestamp,
    Kind.TIMESTAMPTZ: lambda _: moments.write_timestamptz,
    Kind.INTERVAL: lambda _: str,
    Kind.UUID: lambda _: str,
    Kind.JSON: lambda _: write_json,
    Kind.ARRAY: lambda source: (
        (lambda value: " ".join(map(str, value)))
        if source.alias in VECTORS
        else (lambda value: write_array(value, source, writer))
    ),
    Kind.ANY: lambda _: lambda value: to_text(value, type_of(value)),
    Kind.NULL: lambda _: unchanged,
    **dict.fromkeys((type_.kind for type_ in DOCUMENT_TYPES.values()), lambda _: text_of_json_string),
}


def writer(source: Type) -> Callable[[Any], str]:
    """The function that writes a value in its text form."""
    return source.data_type.format if _is_registered(source) else _WRITERS[source.kind](source)


def to_text(value: Any, type_: Type) -> str:
    """The text that PostgreSQL casts `value` to; a boolean is true or false. `value` is not None."""
    return writer(type_)(value)


def output_text(value: Any, type_: Type) -> str:
    """The text that clients and concat() get: like to_text(), but a boolean is t or f."""
    return ("t" if value else "f") if type_.kind is Kind.BOOL else to_text(value, type_)


# -------------------------------------------------------------------- records


def fields_of(text: str, composite: Composite) -> tuple[Any, ...]:
    """The values in a value of a composite type. InvalidTextRepresentation, and the errors of the fields' types."""
    fields = read_record(text) if composite.types else ()
    if len(fields) != len(composite.types):
        raise malformed(text)
    return tuple([cast(field, TEXT, type_) for field, type_ in zip(fields, composite.types, strict=True)])


def record_of(values: Sequence[Any], composite: Composite) -> str:
    """The inverse of fields_of()."""
    return write_record(
        [
            None if value is None else output_text(value, type_)
            for value, type_ in zip(values, composite.types, strict=True)
        ]
    )


def _record_caster(source: Type, target: Composite, is_explicit: bool) -> Caster:
    own = source.composite
    if own is None:
        return lambda text: record_of(fields_of(text, target), target)
    # a view keeps the rows of a table as they were before columns were added
    places = (
        [own.names.index(name) if name in own.names else None for name in target.names]
        if own.id == target.id > 0
        else list(range(len(target.types)))
    )
    casters = [
        unchanged if place is None else caster(own.types[place], type_, is_explicit)
        for place, type_ in zip(places, target.types, strict=True)
    ]

    def convert(text: str) -> str:
        values = fields_of(text, own)
        return record_of(
            [None if place is None else fit(values[place]) for place, fit in zip(places, casters, strict=True)], target
        )

    return convert


# -------------------------------------------------------------------- between kinds


def _from_bool(_source: Type, target: Type, _is_explicit: bool) -> Caster:
    if target.bits != 32:
        raise CannotCoerce(f"cannot cast type boolean to {target}")
    return int


def _to_bool(source: Type, _target: Type, _is_explicit: bool) -> Caster:
    if source.bits != 32:
        raise CannotCoerce(f"cannot cast type {source} to boolean")
    return bool


def _int_to_int(source: Type, target: Type, _is_explicit: bool) -> Caster:
    return unchanged if target.bits >= source.bits else lambda value: numbers.int_in_range(value, target.bits)


def _float_to_float(source: Type, target: Type, _is_explicit: bool) -> Caster:
    return unchanged if target.bits >= source.bits else lambda value: numbers.float_from_float(value, target.bits)


def _to_numeric(source: Type, target: Type, _is_explicit: bool) -> Caster:
    match source.kind:
        case Kind.INT:
            return lambda value: numbers.fit_numeric(Decimal(value), target)
        case Kind.FLOAT:
            return lambda value: numbers.fit_numeric(numbers.numeric_from_float(value, source.bits), target)
    return unchanged if target.precision is None else lambda value: numbers.fit_numeric(value, target)


def _midnight(value: datetime.date) -> datetime.datetime:
    if moments.is_infinite(value):
        return moments.at_midnight(value)
    return datetime.datetime(value.year, value.month, value.day)


def _interval_to_time(value: Interval) -> datetime.time:
    return moments.time_of(value.microseconds % moments.MICROSECONDS_PER_DAY)


_JSON_NAMES: dict[str, type] = {"object": dict, "array": list, "string": str}


def _from_json(_source: Type, target: Type, is_explicit: bool) -> Caster:
    def convert(value: Any) -> Any:
        if isinstance(value, bool):
            kind = "boolean"
        elif isinstance(value, int | float | Decimal):
            kind = "numeric"
        else:
            kind = next((name for name, class_ in _JSON_NAMES.items() if isinstance(value, class_)), "null")
        if kind == "boolean" and target.kind is Kind.BOOL:
            return value
        if kind == "numeric" and target.is_number:
            if isinstance(value, int):
                value = Decimal(value)
            return cast(value, type_of(value), target, is_explicit)
        raise InvalidParameterValue(f"cannot cast jsonb {kind} to type {target}")

    return convert


def _plain(convert: Caster) -> _Factory:
    return lambda _source, _target, _is_explicit: convert


_FACTORIES: dict[tuple[Kind, Kind], _Factory] = {
    (Kind.BOOL, Kind.INT): _from_bool,
    (Kind.INT, Kind.BOOL): _to_bool,
    (Kind.INT, Kind.INT): _int_to_int,
    (Kind.INT, Kind.FLOAT): lambda _s, target, _e: lambda value: numbers.float_from_numeric(value, target.bits),
    (Kind.INT, Kind.DECIMAL): _to_numeric,
    (Kind.FLOAT, Kind.FLOAT): _float_to_float,
    (Kind.FLOAT, Kind.INT): lambda _s, target, _e: lambda value: numbers.int_from_float(value, target.bits),
    (Kind.FLOAT, Kind.DECIMAL): _to_numeric,
    (Kind.DECIMAL, Kind.DECIMAL): _to_numeric,
    (Kind.DECIMAL, Kind.INT): lambda _s, target, _e: lambda value: numbers.int_from_numeric(value, target.bits),
    (Kind.DECIMAL, Kind.FLOAT): lambda _s, target, _e: lambda value: numbers.float_from_numeric(value, target.bits),
    (Kind.DATE, Kind.TIMESTAMP): _plain(_midnight),
    (Kind.DATE, Kind.TIMESTAMPTZ): _plain(lambda value: moments.in_utc(_midnight(value), context.current().zone)),
    (Kind.TIMESTAMP, Kind.DATE): _plain(lambda value: value.date()),
    (Kind.TIMESTAMP, Kind.TIME): _plain(datetime.datetime.time),
    (Kind.TIMESTAMP, Kind.TIMESTAMPTZ): _plain(lambda value: moments.in_utc(value, context.current().zone)),
    (Kind.TIMESTAMPTZ, Kind.TIMESTAMP): _plain(moments.to_local),
    (Kind.TIMESTAMPTZ, Kind.DATE): _plain(lambda value: moments.to_local(value).date()),
    (Kind.TIMESTAMPTZ, Kind.TIME): _plain(lambda value: moments.to_local(value).time()),
    (Kind.TIME, Kind.INTERVAL): _plain(lambda value: Interval(0, 0, moments.clock_of(value))),
    (Kind.INTERVAL, Kind.TIME): _plain(_interval_to_time),
    (Kind.JSON, Kind.BOOL): _from_json,
    (Kind.JSON, Kind.INT): _from_json,
    (Kind.JSON, Kind.DECIMAL): _from_json,
    (Kind.JSON, Kind.FLOAT): _from_json,
}
