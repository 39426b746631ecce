"""The bounds of a window's RANGE frame: a row's value plus or minus an offset, as PostgreSQL compares them.

The sum is never a value of the column's type. So it cannot overflow, is not rounded, and a time does not wrap around
at midnight.
"""

from __future__ import annotations

import datetime
import math
from collections.abc import Callable
from decimal import Decimal
from typing import Any, NamedTuple

from phantomdb.query._ext.values import interval_key
from phantomdb.query.errors import InvalidPrecedingOrFollowingSize, NullValueNotAllowed
from phantomdb.query.functions.registry import resolve
from phantomdb.query.values import DOUBLE, INTERVAL, NUMERIC, Interval, Kind, Type
from phantomdb.query.values.casts import caster
from phantomdb.query.values.numbers import EXACT
from phantomdb.query.values.ordering import Key, sort_key


class Shift(NamedTuple):
    """How the bounds of a RANGE frame are computed for one type. `key`: what a value is compared by. `limit(value,
    offset, 1 or -1, is the upper end)`: the key of a bound."""

    key: Key
    limit: Callable[[Any, Any, int, bool], Any]


def require_offset(offset: Any) -> Any:
    """Returns the offset of a frame's bound. May raise NullValueNotAllowed or InvalidPrecedingOrFollowingSize."""
    if offset is None:
        raise NullValueNotAllowed("frame offset must not be null")
    if offset != offset or (interval_key(offset) if isinstance(offset, Interval) else offset) < 0:
        raise InvalidPrecedingOrFollowingSize("invalid preceding or following size in window function")
    return offset


def shift_of(type_: Type) -> Shift:
    """Returns the Shift for the type of a window's sort key."""
    if type_.kind is Kind.FLOAT:
        return _of_numbers(float, float.__add__, sort_key(DOUBLE))
    if type_.kind in (Kind.INT, Kind.DECIMAL):
        return _of_numbers(_decimal, EXACT.add, sort_key(NUMERIC))
    if type_.kind is Kind.TIME:
        return Shift(_microseconds, lambda value, offset, sign, _: _microseconds(value) + sign * offset.microseconds)
    later, earlier = resolve("+", (type_, INTERVAL)), resolve("-", (type_, INTERVAL))
    as_argument, as_result, key = caster(type_, later.arguments[0]), caster(type_, later.result), sort_key(later.result)
    return Shift(
        lambda value: key(as_result(value)),
        lambda value, offset, sign, _: key(
            (later if sign > 0 else earlier).overload.python(as_argument(value), offset)
        ),
    )


def _of_numbers(number: Callable[[Any], float | Decimal], add: Callable[[Any, Any], object], key: Key) -> Shift:
    def limit(value: object, offset: Any, sign: int, is_upper: bool) -> object:
        if offset == math.inf and value == -sign * math.inf:  # infinitely far from infinity is any number
            return key(number(math.inf if is_upper else -math.inf))
        offset = number(offset)
        negated = offset.copy_negate() if isinstance(offset, Decimal) else -offset
        return key(add(number(value), offset if sign > 0 else negated))

    return Shift(lambda value: key(number(value)), limit)


def _decimal(value: int | float | Decimal) -> Decimal:
    return Decimal(str(value) if isinstance(value, float) else value)


def _microseconds(time: datetime.time) -> int:
    return ((time.hour * 60 + time.minute) * 60 + time.second) * 1_000_000 + time.microsecond
