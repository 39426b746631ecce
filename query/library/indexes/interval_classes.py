"""The operator classes of ranges and networks for the method for overlaps. They turn values into intervals of integers.

The conversion keeps the order, so values that overlap have intervals that overlap. For integers, dates, timestamps and
numbers of up to 15 digits the converse holds too; for the rest the recheck of each row sorts out the near misses.
"""

from __future__ import annotations

import datetime
import struct
from collections.abc import Callable
from decimal import Decimal
from functools import cache, partial
from typing import Any

from phantomdb.query._ext.values import interval_key
from phantomdb.query.indexes.intervals.classes import EMPTY_EXTENT, FIRST_POINT, ONE_SIDED, Extent, IntervalClass, Line
from phantomdb.query.indexes.operator_classes import register_operator_class
from phantomdb.query.library.types.ranges.algebra import FINITE, Bound, Spans, hull, point
from phantomdb.query.library.types.ranges.data_types import SpanType, span_type
from phantomdb.query.values import CIDR, INET, Kind, Type
from phantomdb.query.values.datetimes import clock_of
from phantomdb.query.values.infinite import Infinite
from phantomdb.query.values.keys import part_key

MAX_EXTENTS = 1000  # of one multirange; with more, the index has only its first and last point


class RangeClass(IntervalClass):
    name = "range_ops"
    operators = frozenset({"&&", "@>", "<@", "=", "-|-", "<<", ">>", "&<", "&>"})
    wide_operators = ONE_SIDED

    def takes(self, type_: Type) -> bool:
        return isinstance(type_.data_type, SpanType)

    def line(self, type_: Type) -> Line:
        return _RangeLine(span_type(type_))


class NetworkClass(IntervalClass):
    name = "inet_ops"
    operators = frozenset({"&&", "<<", "<<=", ">>", ">>=", "="})

    def takes(self, type_: Type) -> bool:
        return type_ in (INET, CIDR)

    def line(self, type_: Type) -> Line:
        return _NetworkLine()


class _NetworkLine(Line):
    """All addresses of IPv4, then those of IPv6, of which 256 share a point."""

    bits = 121

    def extents(self, value: str) -> list[Extent]:
        from ipaddress import ip_network

        network = ip_network(value, strict=False)
        offset, shift = (FIRST_POINT, 0) if network.version == 4 else (FIRST_POINT + (1 << 32), 8)
        return [(offset + (int(network[0]) >> shift), offset + (int(network[-1]) >> shift))]

    def probes(self, operator: str, type_: Type, value: str) -> list[Extent]:
        [(first, last)] = self.extents(value)
        return [(first, first if operator in (">>", ">>=", "=") else last)]


class _RangeLine(Line):
    """A value that has a number of its own lies at an even point. The odd points are for the places just before and
    after it, and for the values in between."""

    def __init__(self, data_type: SpanType) -> None:
        self._data_type, self._subtype = data_type, data_type.subtype
        place, self.bits = _places(data_type.element_type)
        self._place = place if self._subtype.is_plain else lambda element: place(self._subtype.value_of(element))
        self._middle = 1 << self.bits - 1

    def _point(self, bound: Bound) -> int:
        finiteness, element, side = bound
        if finiteness != FINITE:
            return FIRST_POINT if finiteness < FINITE else self.last_point
        place = self._place(element)
        return self._middle + (place if place & 1 else place + side)

    def _of_spans(self, spans: Spans) -> list[Extent]:
        kept = spans if len(spans) <= MAX_EXTENTS else hull(spans)
        return [(self._point(lower), self._point(upper)) for lower, upper in kept]

    def _of_value(self, data_type: SpanType, value: str) -> list[Extent]:
        if data_type.usual is not None and (places := data_type.usual.places(value)) is not None:
            return [(self._middle + places[0], self._middle + places[1])]
        return self._of_spans(data_type.spans(value))

    def extents(self, value: str) -> list[Extent]:
        return self._of_value(self._data_type, value) or [EMPTY_EXTENT]

    def probes(self, operator: str, type_: Type, value: Any) -> list[Extent]:
        of_value = type_.data_type
        if isinstance(of_value, SpanType) and (
            of_value.subtype is self._subtype or of_value.element_type == self._subtype.type
        ):
            extents = self._of_value(of_value, value)
        else:
            extents = self._of_spans(point(self._subtype.element(value)))
        if operator == "&&":
            return extents
        if operator == "<@":
            return [EMPTY_EXTENT, *extents]
        if not extents:
            return {"@>": [(EMPTY_EXTENT[0], self.last_point)], "=": [EMPTY_EXTENT]}.get(operator, [])
        first, last = extents[0][0], extents[-1][1]
        match operator:
            case "@>" | "=":
                return [(first, first)]
            case "-|-":
                return [(first - 1, first), (last, min(last + 1, self.last_point))]
            case "<<" | "&<":
                return [(FIRST_POINT, first if operator == "<<" else last)]
        return [(last if operator == ">>" else first, self.last_point)]


# -------------------------------------------------------------------- the places of values

_MICROSECOND = datetime.timedelta(microseconds=1)
_EPOCH = datetime.datetime(2000, 1, 1)
_FOR_EVER_US = 1 << 58  # further from the epoch than any timestamp
_DOUBLE, _SIGNED = struct.Struct(">d"), struct.Struct(">q")
_NAN_NUMBER = 0x7FF8 << 48  # after that of infinity


@cache
def _places(type_: Type) -> tuple[Callable[[Any], int], int]:
    """The function from a value to its place, which may be negative, and a number of bits that holds every place with
    room to spare at both ends."""
    match None if type_.data_type.has_key else type_.kind:
        case Kind.INT:
            return lambda value: 2 * value, type_.bits + 2
        case Kind.DATE:
            return lambda value: 2 * (value.toordinal() + getattr(value, "infinity", 0)), 24
        case Kind.TIME:
            return lambda value: 2 * clock_of(value), 39
        case Kind.TIMESTAMP | Kind.TIMESTAMPTZ:
            epoch = _EPOCH.replace(tzinfo=datetime.UTC if type_.kind is Kind.TIMESTAMPTZ else None)
            return partial(_timestamp_place, epoch), 61
        case Kind.FLOAT:
            return lambda value: 2 * _float_number(value), 66
        case Kind.DECIMAL:
            return _decimal_place, 66
        case Kind.INTERVAL:
            return lambda value: _decimal_place(Decimal(interval_key(value))), 66
    key = part_key(type_)
    return lambda value: 2 * int.from_bytes(key(value)[:15].ljust(15, b"\0")) + 1, 123


def _timestamp_place(epoch: datetime.datetime, timestamp: datetime.datetime) -> int:
    return 2 * (
        _FOR_EVER_US * timestamp.infinity if isinstance(timestamp, Infinite) else (timestamp - epoch) // _MICROSECOND
    )


def _float_number(value: float) -> int:
    """Numbers all floats in their order."""
    if value != value:
        return _NAN_NUMBER
    number: int = _SIGNED.unpack(_DOUBLE.pack(abs(value)))[0]
    return -number if value < 0 else number


def _decimal_place(value: Decimal) -> int:
    """A decimal has a number of its own if it is the shortest spelling of a float."""
    nearest = float(value)
    side = 0 if value.is_nan() else int(value.compare(Decimal(repr(nearest))))
    return 2 * _float_number(nearest) + side


register_operator_class(RangeClass())
register_operator_class(NetworkClass())
