"""Dates, times and timestamps. query/values/datetimes.py reads and writes their texts.

In the binary format timestamps count from 2000-01-01, and the largest and the smallest number stand for infinity.
"""

from __future__ import annotations

import datetime
import struct
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.values import moved, write_date, write_time, write_timestamp
from phantomdb.query._ext.values.kernels import write_timestamptz
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.types import Primitive, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import (
    DATE,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    datetimes,
)
from phantomdb.query.values.digits import DIGITS_OF_SECONDS, rounded
from phantomdb.query.values.infinite import Infinite, infinite

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles

_INT32, _INT64 = struct.Struct(">i"), struct.Struct(">q")
_DAY = datetime.date(2000, 1, 1).toordinal()
_EPOCH, _EPOCH_UTC = datetime.datetime(2000, 1, 1), datetime.datetime(2000, 1, 1, tzinfo=datetime.UTC)
_MICROSECOND = datetime.timedelta(microseconds=1)


def _edge(layout: struct.Struct, sign: int) -> int:
    """The largest or the smallest number of a format, which stands for infinity."""
    return (1 << 8 * layout.size - 1) * sign - (sign > 0)


@register
class Date(Primitive):
    name, oid, array_oid = "date", 1082, 1182
    category, size = "D", 4
    plain = DATE
    graphql_scalar = "Date"

    def parse(self, text: str) -> datetime.date:
        return datetimes.read_date(text)

    format = staticmethod(write_date)

    def styled_format(self, styles: Styles) -> Callable[[datetime.date], str] | None:
        from phantomdb.query.values import styled_texts

        return None if styles.date == "ISO" else partial(styled_texts.write_date, styles)

    def send(self, value: datetime.date, encoding: str) -> bytes:
        return _INT32.pack(_edge(_INT32, value.infinity) if isinstance(value, Infinite) else value.toordinal() - _DAY)

    def receive(self, data: bytes, encoding: str) -> datetime.date:
        (days,) = _INT32.unpack(data)
        sign = 1 if days > 0 else -1
        if days == _edge(_INT32, sign):
            return infinite(False, False, sign)
        if not 0 < days + _DAY <= datetime.date.max.toordinal():
            raise DatetimeOutOfRange("date out of range: the years are 1 to 9999")
        return datetime.date.fromordinal(days + _DAY)


class _WithSeconds(Primitive):
    """A type whose modifier is the number of digits of seconds."""

    category, size = "D", 8

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        if modifiers and modifiers[-1] < DIGITS_OF_SECONDS:
            return Type(cls.plain.kind, precision=modifiers[-1])
        return cls.plain

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        return cls.sql_name if typmod is None or typmod < 0 else str(Type(cls.plain.kind, precision=typmod))

    def fit(self, value: Any, is_explicit: bool) -> Any:
        return rounded(value, self.type.precision or 0)


@register
class Time(_WithSeconds):
    name, sql_name, oid, array_oid = "time", "time without time zone", 1083, 1183
    plain = TIME
    graphql_scalar = "LocalTime"

    def parse(self, text: str) -> datetime.time:
        return datetimes.read_time(text)

    format = staticmethod(write_time)

    def send(self, value: datetime.time, encoding: str) -> bytes:
        return _INT64.pack(datetimes.clock_of(value))

    def receive(self, data: bytes, encoding: str) -> datetime.time:
        (clock,) = _INT64.unpack(data)
        if not 0 <= clock < datetimes.MICROSECONDS_PER_DAY:
            raise DatetimeOutOfRange("time out of range")
        return datetimes.time_of(clock)


@register
class Timestamp(_WithSeconds):
    name, sql_name, oid, array_oid = "timestamp", "timestamp without time zone", 1114, 1115
    plain = TIMESTAMP
    graphql_scalar = "LocalDateTime"
    epoch = _EPOCH

    def parse(self, text: str) -> datetime.datetime:
        return datetimes.read_timestamp(text)

    format = staticmethod(write_timestamp)

    def styled_format(self, styles: Styles) -> Callable[[datetime.datetime], str] | None:
        from phantomdb.query.values import styled_texts

        return None if styles.date == "ISO" else partial(styled_texts.write_timestamp, styles)

    def send(self, value: datetime.datetime, encoding: str) -> bytes:
        if isinstance(value, Infinite):
            return _INT64.pack(_edge(_INT64, value.infinity))
        return _INT64.pack((value - (_EPOCH if value.tzinfo is None else _EPOCH_UTC)) // _MICROSECOND)

    def receive(self, data: bytes, encoding: str) -> datetime.datetime:
        (count,) = _INT64.unpack(data)
        try:
            return moved(self.epoch, count)
        except OverflowError:
            sign = 1 if count > 0 else -1
            if count == _edge(_INT64, sign):
                return infinite(True, self.epoch.tzinfo is not None, sign)
            raise DatetimeOutOfRange("timestamp out of range: the years are 1 to 9999") from None


@register
class Timestamptz(Timestamp):
    name, sql_name, oid, array_oid = "timestamptz", "timestamp with time zone", 1184, 1185
    is_preferred = True
    plain = TIMESTAMPTZ
    graphql_scalar = "DateTime"
    epoch = _EPOCH_UTC

    def parse(self, text: str) -> datetime.datetime:
        return datetimes.read_timestamptz(text)

    format = staticmethod(write_timestamptz)  # type: ignore[assignment]
