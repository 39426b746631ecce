"""Conversion of values from one type to another, with PostgreSQL's results and errors.

    cast(value, source, target, is_explicit)    one value
    caster(source, target, is_explicit)         the function for a pair of types, chosen once
    to_text(value, type)                        as PostgreSQL prints it

`caster` has the conversions between the kinds of storage, and asks the data types (query/types) for text forms and all
other casts. coercion.py decides whether a cast is allowed in its context. functions/duckdb_casts.py has DuckDB's SQL.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import lru_cache, partial
from operator import call, methodcaller
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.text import write_record
from phantomdb.query._ext.values import (
    KERNELS,
    NumericSource,
    Strict,
    cast_to_integer,
    cast_to_numeric,
    int_in_range,
    is_infinite,
    number_in_float,
)
from phantomdb.query._ext.values.kernels import in_utc, local_date, midnight, midnight_in_utc, to_local
from phantomdb.query.errors import (
    CannotCoerce,
    InvalidParameterValue,
)
from phantomdb.query.values import (
    DOUBLE,
    NUMERIC,
    TEXT,
    Composite,
    Interval,
    Kind,
    Type,
    datetimes,
    numbers,
)
from phantomdb.query.values.dynamic_types import type_of
from phantomdb.query.values.records import malformed, read_record

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles

_KINDS_WITH_SECONDS = (Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL)
Caster = Callable[[Any], Any]  # None stays None
_Factory = Callable[[Type, Type, bool], Caster]


def cast(value: object, source: Type, target: Type, is_explicit: bool = False) -> Any:
    """Converts a value to another type. Raises CannotCoerce if there is no such cast. A value that does not fit raises
    PostgreSQL's error: InvalidTextRepresentation, NumericValueOutOfRange, StringTooLong, InvalidDatetime,
    DatetimeOutOfRange, ..."""
    return caster(source, target, is_explicit)(value)


@lru_cache(maxsize=4096)
def caster(source: Type, target: Type, is_explicit: bool = False) -> Caster:
    """The function that converts a value; None stays None."""
    if source == target or source.kind is Kind.NULL or target.kind in (Kind.ANY, Kind.NULL):
        return unchanged
    if source.kind is not Kind.ANY and not (source.is_primitive and target.is_primitive):
        return _optional(_declared_caster(source, target, is_explicit))
    if target.precision is not None and target.kind is not Kind.DECIMAL and target.is_primitive:
        convert = target.data_type.parse if source.is_text else caster(source, Type(target.kind), is_explicit)
        return _optional(_fitted(convert, target, is_explicit))
    if source.kind is target.kind and source.kind in _KINDS_WITH_SECONDS:  # timestamp(3) is a timestamp
        return unchanged
    if source.kind is Kind.ARRAY and target.kind is Kind.JSON:  # a list as parameter, see Builder.cast
        return unchanged
    if source.kind is Kind.ANY:
        return lambda value: None if value is None else cast(value, type_of(value), target, is_explicit)
    if source.kind is Kind.TEXT and target.kind is Kind.TEXT:
        return _optional(_text_caster(source, target, is_explicit))
    if target.kind is Kind.TEXT:
        # the cache does not tell the members of a family apart
        write, fit = writer(replace(source, name=source.family)), _text_caster(TEXT, target, is_explicit)
        return _optional(write if fit is unchanged else lambda value: fit(write(value)))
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


def _declared_caster(source: Type, target: Type, is_explicit: bool) -> Caster:
    """The cast that one of the data types declares, followed by the modifiers of the target."""
    found = target.data_type.find_cast(source)
    if found is None:
        raise CannotCoerce(f"cannot cast type {source} to {target}")
    convert = found.explicitly if is_explicit and found.explicitly is not None else found.convert
    if not target.has_modifiers:
        return convert
    if not target.is_primitive:
        return _fitted(convert, target, is_explicit)
    limit = caster(Type(target.kind, target.bits), target, is_explicit)
    return lambda value: limit(convert(value))


def _fitted(convert: Caster, target: Type, is_explicit: bool) -> Caster:
    """`convert`, and then the modifiers of the target. A value may become NULL, as infinity does as a time."""
    fit = target.data_type.fit
    return lambda value: None if (converted := convert(value)) is None else fit(converted, is_explicit)


def keeps_values(function: Caster) -> bool:
    """Whether a function from caster() returns every value as it is."""
    return function is unchanged


def _optional(convert: Caster) -> Caster:
    return convert if convert is unchanged else Strict(convert)


# -------------------------------------------------------------------- text


def _text_caster(source: Type, target: Type, is_explicit: bool) -> Caster:
    length = target.length
    if source.is_padded and not target.is_padded:  # the value of a character(n) excludes trailing blanks
        strip = lambda text: text.rstrip(" ")
        if length is None:
            return strip
        fit = _text_caster(TEXT, target, is_explicit)
        return lambda text: fit(text.rstrip(" "))
    if length is None or (source.length is not None and source.length <= length and not target.is_padded):
        return unchanged
    limit = target.data_type.fit
    return lambda text: limit(text, is_explicit)


def reader(target: Type) -> Caster:
    """The function that reads a value from its text form."""
    data_type = target.data_type
    if target.is_text:
        return _text_caster(TEXT, target, False)
    if target.has_modifiers and target.kind is not Kind.DECIMAL:
        return lambda text: data_type.fit(data_type.parse(text), False)
    return data_type.parse


def writer(source: Type, styles: Styles | None = None) -> Callable[[object], str]:
    """The function that writes a value in its text form."""
    if styles is not None and (styled := source.data_type.styled_format(styles)) is not None:
        return styled
    return unchanged if source.is_text else source.data_type.format


def to_text(value: object, type_: Type) -> str:
    """The text that PostgreSQL casts `value` to; a boolean is true or false. `value` is not None."""
    return writer(type_)(value)


def output_text(value: object, type_: Type, styles: Styles | None = None) -> str:
    """The text that clients and concat() get: like to_text(), but a boolean is t or f."""
    return output_writer(type_, styles)(value)


def output_writer(type_: Type, styles: Styles | None = None) -> Callable[[object], str]:
    """The function behind output_text()."""
    return _letter if type_.name == "bool" else writer(type_, styles)


def _letter(value: object) -> str:
    return "t" if value else "f"


# -------------------------------------------------------------------- records


def fields_of(text: str, composite: Composite) -> tuple[Any, ...]:
    """The values in a value of a composite type. May raise InvalidTextRepresentation, and the errors of the fields'
    types."""
    return fields_reader(composite)(text)


def fields_reader(composite: Composite) -> Callable[[str], tuple[object, ...]]:
    """The function behind fields_of()."""
    return _fields_reader(composite.types)


@lru_cache(maxsize=1024)
def _fields_reader(types: tuple[Type, ...]) -> Callable[[str], tuple[object, ...]]:
    readers = [caster(TEXT, type_) for type_ in types]

    def read(text: str) -> tuple[object, ...]:
        fields = read_record(text) if readers else ()
        if len(fields) != len(readers):
            raise malformed(text)
        return tuple(map(call, readers, fields))

    return read


def record_of(values: Sequence[object], composite: Composite, styles: Styles | None = None) -> str:
    """The inverse of fields_of()."""
    return write_record(
        [
            None if value is None else output_text(value, type_, styles)
            for value, type_ in zip(values, composite.types, strict=True)
        ]
    )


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
    return unchanged if target.bits >= source.bits else lambda value: int_in_range(value, target.bits)


def _int_to_float(_source: Type, target: Type, _is_explicit: bool) -> Caster:
    return float if target.bits == 64 else lambda value: numbers.float_from_numeric(value, target.bits)


def _float_to_float(source: Type, target: Type, _is_explicit: bool) -> Caster:
    return unchanged if target.bits >= source.bits else lambda value: numbers.float_from_float(value, target.bits)


def _to_numeric(source: Type, target: Type, _is_explicit: bool) -> Caster:
    match source.kind:
        case Kind.INT:
            if target.precision is None or (not target.scale and 10**target.precision > 2 ** (source.bits - 1)):
                return KERNELS["numeric"]  # every value fits
            return cast_to_numeric(target)
        case Kind.FLOAT:
            return NumericSource(partial(number_in_float, source.bits), cast_to_numeric(target))
    return unchanged if target.precision is None else cast_to_numeric(target)


def _numeric_to_float(_source: Type, target: Type, _is_explicit: bool) -> Caster:
    return KERNELS["float8"] if target.bits == 64 else lambda value: numbers.float_from_numeric(value, target.bits)


def _interval_to_time(value: Interval) -> datetime.time:
    return datetimes.time_of(value.microseconds % datetimes.MICROSECONDS_PER_DAY)


def _from_json(_source: Type, target: Type, is_explicit: bool) -> Caster:
    from phantomdb.query._ext.values.kernels import kind_of

    wanted = "number" if target.is_number else "boolean"
    of_float, of_others = (
        caster(source, target, is_explicit) if target.is_number else unchanged for source in (DOUBLE, NUMERIC)
    )

    def convert(value: object) -> object:
        if (kind := kind_of(value)) != wanted:
            raise InvalidParameterValue(f"cannot cast jsonb {kind.replace('number', 'numeric')} to type {target}")
        return (
            of_float(value) if isinstance(value, float) else of_others(Decimal(value) if type(value) is int else value)
        )

    return convert


def _plain(convert: Caster) -> _Factory:
    return lambda _source, _target, _is_explicit: convert


_FACTORIES: dict[tuple[Kind, Kind], _Factory] = {
    (Kind.BOOL, Kind.INT): _from_bool,
    (Kind.INT, Kind.BOOL): _to_bool,
    (Kind.INT, Kind.INT): _int_to_int,
    (Kind.INT, Kind.FLOAT): _int_to_float,
    (Kind.INT, Kind.DECIMAL): _to_numeric,
    (Kind.FLOAT, Kind.FLOAT): _float_to_float,
    (Kind.FLOAT, Kind.INT): lambda _s, target, _e: lambda value: numbers.int_from_float(value, target.bits),
    (Kind.FLOAT, Kind.DECIMAL): _to_numeric,
    (Kind.DECIMAL, Kind.DECIMAL): _to_numeric,
    (Kind.DECIMAL, Kind.INT): lambda _s, target, _e: cast_to_integer(target.bits),
    (Kind.DECIMAL, Kind.FLOAT): _numeric_to_float,
    (Kind.DATE, Kind.TIMESTAMP): _plain(midnight),
    (Kind.DATE, Kind.TIMESTAMPTZ): _plain(midnight_in_utc),
    (Kind.TIMESTAMP, Kind.DATE): _plain(methodcaller("date")),
    (Kind.TIMESTAMP, Kind.TIME): _plain(lambda value: None if is_infinite(value) else value.time()),
    (Kind.TIMESTAMP, Kind.TIMESTAMPTZ): _plain(in_utc),
    (Kind.TIMESTAMPTZ, Kind.TIMESTAMP): _plain(to_local),
    (Kind.TIMESTAMPTZ, Kind.DATE): _plain(local_date),
    (Kind.TIMESTAMPTZ, Kind.TIME): _plain(lambda value: None if is_infinite(value) else to_local(value).time()),
    (Kind.TIME, Kind.INTERVAL): _plain(lambda value: Interval(0, 0, datetimes.clock_of(value))),
    (Kind.INTERVAL, Kind.TIME): _plain(_interval_to_time),
    (Kind.JSON, Kind.BOOL): _from_json,
    (Kind.JSON, Kind.INT): _from_json,
    (Kind.JSON, Kind.DECIMAL): _from_json,
    (Kind.JSON, Kind.FLOAT): _from_json,
}
