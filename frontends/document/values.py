"""Values of documents: PyMongo's classes and Python's own, their kinds on disk, their types, and their order.

    stored                  as documents have it                     MongoDB's type
    int                     int                                      int if it fits 32 bits, else long
    int, padded             bson.Int64 that would fit 32 bits        long
    decimal                 bson.Decimal128; SQL: decimal.Decimal    decimal
    timestamptz             datetime without a zone, in UTC,         date
                            whole milliseconds when written here
    bytes, uuid, binary     bytes, uuid.UUID, bson.Binary            binData, subtype 0, 4, any other
    object id, regex ...    bson.ObjectId, bson.Regex ...

A Decimal is stored like a Decimal128: the reader decides about the class. Numbers of all kinds compare by value.
"""

from __future__ import annotations

import datetime
import re
from decimal import Decimal
from typing import Any, TypeGuard
from uuid import UUID

from bson import Binary, Code, Decimal128, Int64, MaxKey, MinKey, ObjectId, Regex, Timestamp

from phantomdb.frontends.document.collation import current as current_collation
from phantomdb.frontends.document.datetimes import in_utc
from phantomdb.frontends.document.errors import invalid_text
from phantomdb.plugin import CorruptionError, Interval, decode_document, encode_document, own_value
from phantomdb.query.values.bson_classes import DECIMAL_CONTEXT, InvalidDocument, write_regex

__all__ = [
    "DECIMAL_CONTEXT",
    "MISSING",
    "SCALARS",
    "Binary",
    "Code",
    "Decimal128",
    "Document",
    "Int64",
    "InvalidDocument",
    "MaxKey",
    "MinKey",
    "Missing",
    "Number",
    "ObjectId",
    "OrderKey",
    "PlainNumber",
    "Regex",
    "Timestamp",
    "decode",
    "decode_value",
    "encode",
    "equal",
    "is_long",
    "is_number",
    "long",
    "number_of",
    "order_key",
    "pack",
    "stored",
    "to_decimal",
    "type_name",
    "widened",
]

Document = dict[str, Any]
PlainNumber = int | float | Decimal  # a number of one of Python's own classes
Number = PlainNumber | Decimal128
OrderKey = tuple[object, ...]  # what order_key() gives


class Missing:
    """The class of MISSING, the value of a missing field, which is not null."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "MISSING"

    def __bool__(self) -> bool:
        return False


MISSING = Missing()
# The usual classes of values without parts. A look-up here spares them the slow tests for Mapping and the like.
SCALARS = frozenset({type(None), bool, int, float, str, ObjectId, datetime.datetime})
_NUMBERS = (int, float, Decimal128, Decimal)
_UNCHANGED = frozenset({type(None), bool, float, str, bytes})


def encode(value: object) -> bytes:
    """Encodes a value as the core stores it. Raises InvalidDocument if a document cannot hold its class, OverflowError
    for an int over 64 bits, and BadValue for a text that is not valid Unicode."""
    try:
        return encode_document(value, True)
    except UnicodeEncodeError as error:
        raise invalid_text(error) from None


def pack(document: object) -> bytes:
    """Encodes a document for decode() without any loss: timestamps of SQL tables have microseconds."""
    try:
        return encode_document(document)
    except UnicodeEncodeError as error:
        raise invalid_text(error) from None


def decode_value(data: bytes) -> Any:
    return decode_document(data, True)


def stored(value: object) -> Any:
    """Returns a value as reading it back will give it. Raises InvalidDocument or OverflowError if it cannot be
    stored."""
    is_unchanged = -1 << 31 <= value < 1 << 31 if type(value) is int else type(value) in _UNCHANGED
    return value if is_unchanged else decode_value(encode(value))


def decode(data: bytes) -> Document:
    """Decodes a document."""
    value = decode_document(data, True)
    if not isinstance(value, dict):
        raise CorruptionError("a document is not an object")
    return value


# -------------------------------------------------------------------- types

_TYPE_NAMES: dict[type, str] = {
    Missing: "missing",
    type(None): "null",
    bool: "bool",
    float: "double",
    str: "string",
    dict: "object",
    list: "array",
    tuple: "array",
    bytes: "binData",
    UUID: "binData",
    Binary: "binData",
    ObjectId: "objectId",
    datetime.datetime: "date",
    Regex: "regex",
    re.Pattern: "regex",
    Code: "javascript",
    Timestamp: "timestamp",
    Decimal128: "decimal",
    Decimal: "decimal",
    MinKey: "minKey",
    MaxKey: "maxKey",
    Int64: "long",
    datetime.date: "date",
    datetime.time: "string",
    Interval: "string",
}


def type_name(value: object) -> str:
    """The name that $type gives."""
    if type(value) is int:
        return "int" if -1 << 31 <= value < 1 << 31 else "long"
    name = _TYPE_NAMES.get(type(value))
    if name is None:
        for class_, name_ in _TYPE_NAMES.items():
            if isinstance(value, class_):
                return name_
        raise InvalidDocument(f"a document cannot hold {type(value).__name__}")
    return name


def is_number(value: object) -> TypeGuard[Number]:
    return isinstance(value, _NUMBERS) and not isinstance(value, bool)


def is_long(value: object) -> bool:
    return isinstance(value, Int64) or (type(value) is int and not -1 << 31 <= value < 1 << 31)


def long(number: int) -> int:
    """A number of at most 64 bits as a long."""
    return Int64(number) if -1 << 31 <= number < 1 << 31 else number


def widened(result: Number, *operands: object) -> Number:
    """The result of arithmetic: a whole number is a long if an operand is one."""
    return long(result) if type(result) is int and any(map(is_long, operands)) else result


def number_of(value: Number) -> Any:
    """A number as one of Python's own classes: int, float or Decimal."""
    return value.to_decimal() if isinstance(value, Decimal128) else value


def to_decimal(value: Number) -> Decimal:
    """A number as a Decimal with as many digits as in MongoDB: 15 for a float."""
    number = number_of(value)
    if isinstance(number, float):
        return DECIMAL_CONTEXT.create_decimal(f"{number:.14e}" if number else f"{number:.0f}")
    return DECIMAL_CONTEXT.create_decimal(number)


# -------------------------------------------------------------------- order

# The classes of BSON's order: those of key tuples (docs/formats.md).
_MISSING, _MIN_KEY, _NULL, _NUMBER, _TEXT, _OBJECT, _ARRAY, _BYTES, _BINARY, _UUID, _OBJECT_ID, _BOOL = (
    0x0C,
    0x08,
    0x10,
    0x20,
    0x30,
    0x40,
    0x50,
    0x60,
    0x64,
    0x68,
    0x6C,
    0x70,
)
_DATETIME, _TIME, _INTERVAL, _TIMESTAMP, _REGEX, _CODE, _MAX_KEY = 0x7A, 0x7B, 0x7C, 0x80, 0x88, 0x90, 0xF0


def order_key(value: Any) -> OrderKey:
    """A key for sorted() and dict: equal for equal values. Numbers by value, NaN before all others; objects member by
    member in their own order: class, name, value. Texts by code point, or by the current collation."""
    class_ = type(value)
    if class_ is str:
        collator = current_collation()
        return (_TEXT, value if collator is None else collator.key(value))
    if class_ is int or class_ is Int64:
        return (_NUMBER, 1, value)
    if class_ is float:
        return (_NUMBER, 1, value) if value == value else (_NUMBER, 0)
    if value is None:
        return (_NULL,)
    return _other_key(value)


def _regex_key(value: Regex[str] | re.Pattern[str]) -> OrderKey:
    return (_REGEX, *write_regex(value)[1].split(b"\0"))


def _other_key(value: Any) -> OrderKey:
    match value:
        case dict():
            members = []
            for name, item in value.items():
                key = order_key(item)
                members.append((key[0], name, key))
            return (_OBJECT, tuple(members))
        case list() | tuple() if not isinstance(value, Interval):
            return (_ARRAY, tuple(map(order_key, value)))
        case bool():
            return (_BOOL, value)
        case int():
            return (_NUMBER, 1, int(value))
        case float():
            return (_NUMBER, 1, value) if value == value else (_NUMBER, 0)
        case Decimal128() | Decimal():
            number = number_of(value)
            return (_NUMBER, 0) if number.is_nan() else (_NUMBER, 1, number)
        case ObjectId():
            return (_OBJECT_ID, value.binary)
        case datetime.date():
            return (_DATETIME, in_utc(value))
        case Code():
            return (_CODE, str(value))
        case str():
            return order_key(str.__str__(value))
        case Binary() if value.subtype not in (0, 4):
            return (_BINARY, value.subtype, bytes(value))
        case Binary() if value.subtype == 4:
            return (_UUID, bytes(value))
        case bytes():
            return (_BYTES, bytes(value))
        case UUID():
            return (_UUID, value.bytes)
        case Timestamp():
            return (_TIMESTAMP, value.time, value.inc)
        case Regex() | re.Pattern():
            return _regex_key(value)
        case MinKey():
            return (_MIN_KEY,)
        case MaxKey():
            return (_MAX_KEY,)
        case Missing():
            return (_MISSING,)
        case datetime.time():
            return (_TIME, value)
        case Interval():
            days = (value.months * 30 + value.days) * 86_400_000_000 + value.microseconds
            return (_INTERVAL, days, value.months, value.days)
    if type(converted := own_value(value)) is not type(value):
        return order_key(converted)
    raise InvalidDocument(f"a document cannot hold {type(value).__name__} ({value!r:.80})")


def equal(a: object, b: object) -> bool:
    """Whether two values are equal for MongoDB: 1 equals 1.0, and the order of an object's members counts."""
    return order_key(a) == order_key(b)
