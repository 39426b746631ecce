"""The ranges of keys for a comparison of documents, which matches only values of the same class as its bound."""

from __future__ import annotations

import math
from collections.abc import Sequence
from decimal import Decimal
from typing import TYPE_CHECKING

from phantomdb.query.indexes.keys import ByteRange, OrderedKeys, after

if TYPE_CHECKING:
    from phantomdb.query.values import Value


def class_range(keys: OrderedKeys, equal: Sequence[Value], low: Value, high: Value) -> ByteRange:
    """The keys whose next value has the class of the bounds and lies between them, as filters compare. Works for values
    of any class. Bounds that are numbers are inclusive, since keys store numbers with another precision."""
    at, prefix = len(equal), keys.prefix_of(equal)
    bound = low if low is not None else high
    first = keys.codec.encode((*equal, bound), at + 1)[len(prefix) - len(keys.prefix)]
    mask = 0xFF if keys.reversed[at] else 0
    class_ = first ^ mask
    begin, end = (
        (0x20, 0x25) if 0x20 <= class_ <= 0x25 else (0x70, 0x71) if 0x70 <= class_ <= 0x71 else (class_, class_)
    )
    start, stop = (
        (prefix + bytes((begin,)), prefix + bytes((end + 1,)))
        if not mask
        else (prefix + bytes((end ^ mask,)), prefix + bytes(((begin ^ mask) + 1,)))
    )
    low, high = _widened(low, -math.inf), _widened(high, math.inf)
    if mask:
        low, high = high, low
    if low is not None:
        start = keys.prefix_of((*equal, low))
    if high is not None:
        stop = after(keys.prefix_of((*equal, high)))
    return start, max(start, stop)


def _widened(bound: Value, direction: float) -> Value:
    """A float has the key of its shortest digits, so an integer or decimal may lie between that key and its value. The
    next float is beyond both."""
    if isinstance(bound, int) and abs(bound) <= 2**53:
        return bound
    if not isinstance(bound, int | float | Decimal) or (isinstance(bound, Decimal) and bound.is_nan()):
        return bound
    near = float(bound)
    return bound if math.isnan(near) or Decimal(repr(near)) == bound == near else math.nextafter(near, direction)


def denied_ranges(keys: OrderedKeys, equal: Sequence[Value], operator: str, bound: Value) -> list[ByteRange]:
    """The keys for which a comparison is false, as in {"$not": {"$lt": bound}}; the value may be missing."""
    is_below = operator in ("lt", "lte")
    start, stop = class_range(keys, equal, None if is_below else bound, bound if is_below else None)
    edge = keys.prefix_of((*equal, _widened(bound, -math.inf if is_below else math.inf)))
    if is_below != keys.reversed[len(equal)]:  # the range ends at the bound, or just after it
        stop = edge
    else:
        start = after(edge)
    first, last = keys.range(equal) if equal else keys.all_values()
    ranges = [(first, start), (stop, max(stop, last))]
    if not is_below and isinstance(bound, int | float | Decimal) and not isinstance(bound, bool):
        ranges.append(keys.range((*equal, math.nan)))  # its key is after all numbers, but NaN is not greater
    return ranges
