"""The order of values, which <, =, ORDER BY, min() and GROUP BY share.

    float       by number; -0.0 equals 0.0, NaN equals NaN and comes after all others; decimal alike
    text        by code point; character(n) without the blanks at its end
    interval    by its length, a month as 30 days, a day as 24 hours
    array       element by element, NULL after all values; then the shorter first
    jsonb       null, text, numbers, booleans, arrays, objects; arrays and objects with fewer members first; a
                document that is an empty array comes before all others
    any         null, numbers, text, objects, arrays, bytes, uuid, object ids, booleans, datetimes, as keys are:
                core/_ext/codec/key_tuple.pyx
    others      as Python compares them

A data type whose stored values do not compare like that has a key of its own (query/types), which both executors take
from here. So plans compare, sort and group the values themselves, and no frontend needs to know about keys.

`sort_key(type)` maps a value to an object that Python compares in this order. Callers handle NULL.
"""

from __future__ import annotations

import datetime
import math
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from operator import attrgetter
from typing import Any

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.query._ext.values import array_key, float_key, interval_key, same
from phantomdb.query.values import Interval, JsonNull, Kind, Type, is_uuid
from phantomdb.query.values.order_bytes import json_bytes

MICROSECONDS_PER_DAY = 86_400_000_000
Key = Callable[[Any], Any]
_NUMBER_OF_UUID: Key = attrgetter("int")  # a UUID is hashed and compared in Python


def equal_intervals(value: Interval) -> tuple[Interval, Interval]:
    """The first and the last interval that equal `value`, in the order of keys. Keys order by length, then by months
    and days, so that a key can give back the interval as it was written."""
    length = interval_key(value)
    return _spelled(length, 1), _spelled(length, -1)


def _spelled(length: int, sign: int) -> Interval:
    """The interval of `length` with the fewest months, then the fewest days; sign -1: with the most. Months and days
    have 32 bits, microseconds 64."""
    least, most_days = (-1 << 31, (1 << 31) - 1) if sign == 1 else (1 - (1 << 31), 1 << 31)
    most, left = (1 << 63) - 1, sign * length
    months = max(least, -((most_days * MICROSECONDS_PER_DAY + most - left) // (30 * MICROSECONDS_PER_DAY)))
    left -= months * 30 * MICROSECONDS_PER_DAY
    days = max(least, -((most - left) // MICROSECONDS_PER_DAY))
    return Interval(sign * months, sign * days, sign * (left - days * MICROSECONDS_PER_DAY))


def _char_key(value: str) -> str:
    return value.rstrip(" ")


# The ranks, beside those in any_key(), of the document frontend's classes, which core knows by name alone. Values of
# one class compare by their encoded keys.
_CLASS_ORDER = {
    "MinKey": -1.0,
    "Binary": 5.5,
    "ObjectId": 6.5,
    "Timestamp": 13.0,
    "Regex": 14.0,
    "Code": 15.0,
    "MaxKey": 16.0,
}
_KEY = KeyCodec([(int(Kind.ANY), False, True)])


def any_key(value: Any) -> tuple[Any, ...]:
    """The sort key of a field of a flexible table."""
    if value is None or isinstance(value, JsonNull):
        return (0,)
    if isinstance(value, bool):
        return 7, value
    if isinstance(value, int | float | Decimal):
        # a float compares as the decimal that repr() writes
        is_exact = isinstance(value, int | Decimal) or not math.isfinite(value)
        return 1, float_key(value if is_exact else Decimal(repr(value)))
    if isinstance(value, str):
        return 2, value
    if isinstance(value, dict):
        return 3, [(name, any_key(value[name])) for name in sorted(value)]
    if isinstance(value, list):
        return 4, [any_key(item) for item in value]
    if isinstance(value, bytes):
        return 5, value
    if isinstance(value, datetime.datetime):
        return (9, value) if value.tzinfo is None else (10, value)
    if isinstance(value, datetime.date):
        return 8, value
    if isinstance(value, datetime.time):
        return 11, value
    if is_uuid(value):
        return 6, value
    place = _CLASS_ORDER.get(type(value).__name__)
    return (12, interval_key(value)) if place is None else (place, _KEY.encode((value,)))


_KEYS: dict[Kind, Key] = {
    Kind.FLOAT: float_key,
    Kind.DECIMAL: float_key,
    Kind.INTERVAL: interval_key,
    Kind.JSON: json_bytes,
    Kind.ANY: any_key,
}


def sort_key(type_: Type) -> Key:
    """The key function for values of `type_` that are not NULL."""
    if type_.has_key:
        return type_.data_type.key
    if type_.kind is Kind.ARRAY:
        assert type_.element is not None
        return partial(array_key, sort_key(type_.element))
    if type_.is_padded:
        return _char_key
    return _KEYS.get(type_.kind, same)


def is_plain(type_: Type) -> bool:
    """Whether Python compares two values of the type in our order."""
    return sort_key(type_) is same


def compared_by(type_: Type) -> Key | None:
    """sort_key(), but None where values compare as they are: this saves a call per value."""
    key = sort_key(type_)
    return None if key is same else key


def equated_by(type_: Type) -> Key | None:
    """compared_by() for grouping and joining, where the order does not matter."""
    key = compared_by(type_.for_equality)
    if key is None and type_.kind is Kind.TIMESTAMPTZ:
        from phantomdb.query._ext.values import instant_key

        return instant_key
    return _NUMBER_OF_UUID if key is None and type_.kind is Kind.UUID else key


def row_key(types: Sequence[Type]) -> Callable[[Sequence[object]], tuple[object, ...]]:
    """A function from a row to a hashable key of its first values, for which NULLs are equal."""
    functions, count = [_hashing(equated_by(type_)) for type_ in types], len(types)
    if not any(functions):
        return lambda row: tuple(row[:count])

    def key(row: Sequence[object]) -> tuple[object, ...]:
        return tuple(
            [
                value if value is None or function is None else function(value)
                for value, function in zip(row, functions, strict=False)
            ]
        )

    return key


def _hashing(key: Key | None) -> Key | None:
    return key if key is None or key is json_bytes else lambda value: _hashable(key(value))


def _hashable(value: object) -> object:
    return tuple(map(_hashable, value)) if isinstance(value, list | tuple) else value
