"""Expressions: types and conversions, sizes in bytes, timestamps."""

from __future__ import annotations

import datetime
import math
import re
from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import Any, TypeVar
from uuid import UUID

import bson
from bson import Binary, Decimal128, ObjectId, Timestamp

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import BadValue, ConversionFailure, DocumentError
from phantomdb.frontends.document.expressions.base import (
    Compile,
    Evaluate,
    Variables,
    compile_named,
    fail,
    is_null,
    nullable,
    plain,
    special,
)
from phantomdb.frontends.document.operands import TYPE_NUMBERS, whole
from phantomdb.frontends.document.values import DECIMAL_CONTEXT, Document
from phantomdb.query.support.budgets import require_room_to_encode

Number = TypeVar("Number", float, Decimal)
_NUMBER = re.compile(r"[+-]?(?:(?P<digits>\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf|infinity|nan)", re.IGNORECASE)


@plain("$type", 1)
def type_(value: object) -> str:
    return values.type_name(value)


@plain("$isNumber", 1)
def is_number(value: object) -> bool:
    return values.is_number(value)


@nullable("$binarySize", 1)
def binary_size(value: object) -> int:
    if isinstance(value, str):
        return len(value.encode())
    if isinstance(value, UUID):
        return 16
    if not isinstance(value, bytes):
        raise fail(51276, f"$binarySize requires a string or BinData argument, found: {values.type_name(value)}")
    return len(value)


@nullable("$bsonSize", 1)
def bson_size(value: Any) -> int:
    if not isinstance(value, dict):
        raise fail(31393, f"$bsonSize requires a document input, found: {values.type_name(value)}")
    options: Any = bson.codec_options.CodecOptions(uuid_representation=bson.binary.UuidRepresentation.STANDARD)
    require_room_to_encode(value)
    return len(bson.encode(value, codec_options=options))


@nullable("$tsSecond", 1)
def ts_second(value: object) -> int:
    if not isinstance(value, Timestamp):
        raise fail(5687301, f"$tsSecond requires a timestamp, found: {values.type_name(value)}")
    return values.long(value.time)


@nullable("$tsIncrement", 1)
def ts_increment(value: object) -> int:
    if not isinstance(value, Timestamp):
        raise fail(5687302, f"$tsIncrement requires a timestamp, found: {values.type_name(value)}")
    return values.long(value.inc)


# -------------------------------------------------------------------- conversions


def number_text(value: object) -> str:
    """A number as MongoDB writes it."""
    if isinstance(value, float):
        if not math.isfinite(value):
            return "NaN" if value != value else "Infinity" if value > 0 else "-Infinity"
        return repr(value).removesuffix(".0")
    return str(int(value) if isinstance(value, int) else value)


def _cannot(value: object, to: str, why: str = "") -> DocumentError:
    return ConversionFailure(
        f"Unsupported conversion from {values.type_name(value)} to {to} in $convert"
        if not why
        else f"Failed to convert {value!r:.60} to {to} in $convert: {why}"
    )


def _to_bool(value: object) -> bool:
    return bool(values.number_of(value) != 0) if values.is_number(value) else value is not False


def _to_integer(to: str, bits: int) -> Callable[[object], int]:
    def convert(value: object) -> int:
        if isinstance(value, bool):
            number: Any = int(value)
        elif isinstance(value, str):
            digits = value[1:] if value[:1] in ("+", "-") else value
            if not digits.isascii() or not digits.isdigit():
                raise _cannot(value, to, "it is not an integer")
            beyond = Decimal(1 << bits)
            number = int(max(min(Decimal(value), beyond), -beyond))  # int() refuses thousands of digits
        elif values.is_number(value):
            plain_number = values.number_of(value)
            if plain_number != plain_number or plain_number in (math.inf, -math.inf):
                raise _cannot(value, to, "it is not finite")
            number = int(plain_number)
        elif isinstance(value, datetime.datetime) and to == "long":
            number = milliseconds_of(value)
        else:
            raise _cannot(value, to)
        if not -1 << (bits - 1) <= number < 1 << (bits - 1):
            raise _cannot(value, to, "it would overflow")
        return values.long(number) if to == "long" else int(number)

    return convert


def milliseconds_of(when: datetime.datetime) -> int:
    """Milliseconds since 1970, in UTC."""
    if when.tzinfo is not None:
        when = when.astimezone(datetime.UTC).replace(tzinfo=None)
    return (when - datetime.datetime(1970, 1, 1)) // datetime.timedelta(milliseconds=1)


def _parse_number(text: str, to: str, parse: Callable[[str], Number]) -> Number:
    """Raises ConversionFailure where `parse` alone would make up a NaN or an infinity."""
    if (match := _NUMBER.fullmatch(text)) is None:
        raise _cannot(text, to, "it is not a number")
    number = parse(text)
    if match["digits"] and not Decimal(number).is_finite():
        raise _cannot(text, to, "it would overflow")
    return number


def _to_double(value: Any) -> float:
    if isinstance(value, bool):
        return float(value)
    if isinstance(value, str):
        return _parse_number(value, "double", float)
    if isinstance(value, datetime.datetime):
        return float(milliseconds_of(value))
    if values.is_number(value):
        number = float(values.number_of(value))
        if math.isinf(number) and values.number_of(value) not in (math.inf, -math.inf):
            raise _cannot(value, "double", "it would overflow")
        return number
    raise _cannot(value, "double")


def _to_decimal(value: object) -> Decimal128:
    if isinstance(value, bool):
        return Decimal128(str(int(value)))
    if isinstance(value, str):
        return Decimal128(_parse_number(value, "decimal", DECIMAL_CONTEXT.create_decimal))
    if isinstance(value, datetime.datetime):
        return Decimal128(Decimal(milliseconds_of(value)))
    if values.is_number(value):
        return Decimal128(values.to_decimal(value))
    raise _cannot(value, "decimal")


def _to_date(value: Any) -> datetime.datetime:
    from phantomdb.frontends.document.expressions.dates import parse_date

    if isinstance(value, datetime.datetime):
        return value
    if isinstance(value, ObjectId):
        return value.generation_time.replace(tzinfo=None)
    if isinstance(value, Timestamp):
        return value.as_datetime().replace(tzinfo=None)
    if isinstance(value, str):
        return parse_date(value)
    if values.is_number(value):  # also ints: older documents have their longs as ints
        try:
            return datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=int(values.number_of(value)))
        except (OverflowError, ValueError):
            raise _cannot(value, "date", "it is out of range") from None
    raise _cannot(value, "date")


def _to_object_id(value: object) -> ObjectId:
    if isinstance(value, ObjectId):
        return value
    if isinstance(value, str) and ObjectId.is_valid(value) and len(value) == 24:
        return ObjectId(value)
    raise _cannot(value, "objectId", "it is not a text of 24 hexadecimal digits" if isinstance(value, str) else "")


def _to_string(value: object) -> str:
    from phantomdb.frontends.document.expressions.dates import iso_text

    if isinstance(value, bool):
        return "true" if value else "false"
    if values.is_number(value):
        return number_text(value)
    if isinstance(value, datetime.datetime):
        return iso_text(value)
    if isinstance(value, str | ObjectId | UUID | datetime.date | datetime.time):
        return str(value)
    raise _cannot(value, "string")


def _to_uuid(value: object) -> UUID:
    if isinstance(value, UUID):
        return value
    if isinstance(value, str):
        try:
            return UUID(value)
        except ValueError:
            raise _cannot(value, "binData", "it is not a UUID") from None
    raise _cannot(value, "binData")


def _to_binary(value: object) -> object:
    if isinstance(value, bytes | UUID | Binary):
        return value
    return _to_uuid(value)


CONVERSIONS: dict[str, Callable[[object], object]] = {
    "double": _to_double,
    "string": _to_string,
    "binData": _to_binary,
    "objectId": _to_object_id,
    "bool": _to_bool,
    "date": _to_date,
    "int": _to_integer("int", 32),
    "long": _to_integer("long", 64),
    "decimal": _to_decimal,
}
for _name, _conversion in {
    "$toBool": _to_bool,
    "$toDate": _to_date,
    "$toDecimal": _to_decimal,
    "$toDouble": _to_double,
    "$toInt": CONVERSIONS["int"],
    "$toLong": CONVERSIONS["long"],
    "$toObjectId": _to_object_id,
    "$toString": _to_string,
    "$toUUID": _to_uuid,
}.items():
    nullable(_name, 1)(_conversion)


def _target(value: object) -> str:
    if isinstance(value, Mapping):
        value = value.get("type")
    if isinstance(value, str):
        if value not in TYPE_NUMBERS:
            raise BadValue(f"Unknown type name: {value} ($convert)")
        return value
    number = whole(value)
    name = next((name for name, type_number in TYPE_NUMBERS.items() if type_number == number), None)
    if number is None or name is None:
        raise fail(9, f"$convert's 'to' argument must be a type, found {value!r:.60}")
    return name


@special("$convert")
def convert(argument: object, compile_: Compile) -> Evaluate:
    parts = compile_named("$convert", argument, ("input", "to"), ("onError", "onNull", "format", "byteOrder"), compile_)
    for key in ("format", "byteOrder"):
        if key in parts:
            raise fail(115, f"$convert: {key} is not supported")

    def evaluate(document: Document, variables: Variables) -> object:
        value, to = parts["input"](document, variables), parts["to"](document, variables)
        if is_null(value) or is_null(to):
            return parts["onNull"](document, variables) if "onNull" in parts and not is_null(to) else None
        name = _target(to)
        try:
            conversion = CONVERSIONS.get(name)
            if conversion is None:
                raise _cannot(value, name)
            return conversion(value)
        except ConversionFailure:
            if "onError" not in parts:
                raise
            return parts["onError"](document, variables)

    return evaluate
