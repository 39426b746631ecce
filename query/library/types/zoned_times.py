"""Times with a zone, stored as the text that PostgreSQL writes: 08:30:00+02. They are ordered by the time in UTC, then
from east to west."""

from __future__ import annotations

import datetime
import struct
from collections.abc import Callable, Sequence
from decimal import Decimal

from phantomdb.query import context
from phantomdb.query._ext.values import is_infinite, write_offset, write_time
from phantomdb.query._ext.values.kernels import UNITS, missing_unit
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.functions.properties import Source
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.support.time_zones import zone_named
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import (
    BIGINT,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    NUMERIC,
    TEXT,
    TIMESTAMPTZ,
    TIMETZ,
    Interval,
    datetimes,
)
from phantomdb.query.values.digits import DIGITS_OF_SECONDS
from phantomdb.query.values.infinite import Infinite, infinite

STABLE = Volatility.STABLE
_BINARY = struct.Struct(">qi")
_EARLIEST = 1 << 37  # microseconds, more than the offset of any zone
_ZONE_BITS = 18
_EASTMOST = 1 << _ZONE_BITS - 1  # seconds


@register
class Timetz(DataType):
    name, sql_name, oid, array_oid = "timetz", "time with time zone", 1266, 1270
    category, size, is_guessed_like_text = "D", 12, True

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        if modifiers and modifiers[-1] < DIGITS_OF_SECONDS:
            return Type(Kind.TEXT, precision=modifiers[-1], name=cls.name)
        return TIMETZ

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        return cls.sql_name if typmod is None or typmod < 0 else f"time({typmod}) with time zone"

    def fit(self, value: str, is_explicit: bool) -> str:
        return _rounded(value, self.type.precision)

    def parse(self, text: str) -> str:
        reading = datetimes.read_clock(text)
        if reading is None:
            return _of_timestamptz(context.current().now)
        clock, offset = reading
        return write_clock(clock, _offset_now() if offset is None else offset)

    def send(self, value: str, encoding: str) -> bytes:
        clock, offset = split_clock(value)
        return _BINARY.pack(clock, -offset)

    def receive(self, data: bytes, encoding: str) -> str:
        clock, offset = _BINARY.unpack(data)
        if not 0 <= clock <= datetimes.MICROSECONDS_PER_DAY:
            raise DatetimeOutOfRange("time out of range")
        return self.parse(write_clock(clock, -offset))

    def key(self, value: str) -> bytes:
        return clock_key(value).to_bytes(8)

    def cast_from(self, source: Type) -> Cast | None:
        if source.is_text:
            return Cast(Context.EXPLICIT, self.parse, is_immutable=False)
        if source.kind is Kind.TIME:
            return Cast(Context.IMPLICIT, _in_session_zone, is_immutable=False)
        return Cast(Context.ASSIGNMENT, _of_finite, is_immutable=False) if source.kind is Kind.TIMESTAMPTZ else None

    def cast_to(self, target: Type) -> Cast | None:
        return Cast(Context.ASSIGNMENT, _without_zone) if target.kind is Kind.TIME else None


def _in_session_zone(time: datetime.time) -> str:
    return write_clock(datetimes.clock_of(time), _offset_now())


def _rounded(text: str, digits: int | None) -> str:
    if digits is None:
        return text
    clock, offset = split_clock(text)
    step: int = 10 ** (6 - max(min(digits, 6), 0))
    return write_clock((clock + step // 2) // step * step, offset)


def _offset_now() -> int:
    return _offset_of(context.current().now.astimezone(context.current().zone))


def _offset_of(local: datetime.datetime) -> int:
    return round((local.utcoffset() or datetime.timedelta()).total_seconds())


def _of_finite(timestamp: datetime.datetime) -> str | None:
    return None if is_infinite(timestamp) else _of_timestamptz(timestamp)


def _of_timestamptz(timestamp: datetime.datetime, zone: datetime.tzinfo | None = None) -> str:
    local = timestamp.astimezone(zone or context.current().zone)
    return write_clock(datetimes.clock_of(local.time()), _offset_of(local))


def write_clock(clock: int, offset: int) -> str:
    """Writes a time with a zone. `clock` in microseconds since midnight, `offset` in seconds east of Greenwich."""
    is_end = clock == datetimes.MICROSECONDS_PER_DAY
    return ("24:00:00" if is_end else write_time(datetimes.time_of(clock))) + write_offset(offset)


def split_clock(text: str) -> tuple[int, int]:
    """The arguments of write_clock() that gave `text`."""
    sign_at = max(text.find("+"), text.find("-"))
    hours, minutes, seconds = text[:sign_at].split(":")
    whole, _, fraction = seconds.partition(".")
    clock = (int(hours) * 3600 + int(minutes) * 60 + int(whole)) * 1_000_000 + int(fraction.ljust(6, "0"))
    offset = sum(int(part) * unit for part, unit in zip(text[sign_at + 1 :].split(":"), (3600, 60, 1), strict=False))
    return clock, -offset if text[sign_at] == "-" else offset


def _without_zone(text: str) -> datetime.time:
    clock, _ = split_clock(text)
    if clock == datetimes.MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange(f'the time 24:00:00 is not supported: "{text}"')
    return datetimes.time_of(clock)


def clock_key(text: str) -> int:
    """A number that orders times with a zone."""
    clock, offset = split_clock(text)
    return (clock - offset * 1_000_000 + _EARLIEST) << _ZONE_BITS | _EASTMOST - offset


def clock_of_key(key: int) -> str:
    offset = _EASTMOST - (key & (1 << _ZONE_BITS) - 1)
    return write_clock((key >> _ZONE_BITS) - _EARLIEST + offset * 1_000_000, offset)


def moved(text: str, microseconds: int) -> str:
    """The time `microseconds` later, in the same zone."""
    clock, offset = split_clock(text)
    return write_clock((clock + microseconds) % datetimes.MICROSECONDS_PER_DAY, offset)


def in_zone(text: str, offset: int) -> str:
    """Returns the same instant at another offset."""
    clock, old = split_clock(text)
    return write_clock((clock + (offset - old) * 1_000_000) % datetimes.MICROSECONDS_PER_DAY, offset)


def offset_in(zone: datetime.tzinfo) -> int:
    """The zone's offset at the start of the transaction, in seconds."""
    return _offset_of(context.current().now.astimezone(zone))


def timestamptz_on(day: datetime.date, text: str) -> datetime.datetime:
    """The timestamp at which a time with a zone comes on a day. May raise DatetimeOutOfRange."""
    if isinstance(day, Infinite):
        timestamp: datetime.datetime = infinite(True, True, day.infinity)
        return timestamp
    clock, offset = split_clock(text)
    try:
        return datetime.datetime(day.year, day.month, day.day, tzinfo=datetime.UTC) + datetime.timedelta(
            microseconds=clock - offset * 1_000_000
        )
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None


# -------------------------------------------------------------------- functions


def _field(name: str, text: str) -> Decimal:
    clock, offset = split_clock(text)
    readers: dict[str, Callable[[], int | Decimal]] = {
        "timezone": lambda: offset,
        "timezone_hour": lambda: int(offset / 3600),
        "timezone_minute": lambda: int(offset / 60) % 60 if offset >= 0 else -(-offset // 60 % 60),
        "epoch": lambda: Decimal(clock - offset * 1_000_000).scaleb(-6),
        "hour": lambda: clock // 3_600_000_000,
        "minute": lambda: clock // 60_000_000 % 60,
        "second": lambda: Decimal(clock % 60_000_000).scaleb(-6),
        "millisecond": lambda: Decimal(clock % 60_000_000).scaleb(-3),
        "microsecond": lambda: clock % 60_000_000,
    }
    unit = UNITS.get(name.lower(), "")
    if unit not in readers:
        raise missing_unit(name, TIMETZ)
    return Decimal(readers[unit]())


def _now(digits: int | None = None) -> str:
    return _rounded(_of_timestamptz(context.current().now), digits)


# Stored views and conditions of earlier releases call these two.
scalar("clock rank", (TIMETZ,), BIGINT, clock_key, None, "the sort key of a time with a zone", is_internal=True)
scalar("ranked clock", (BIGINT,), TIMETZ, clock_of_key, None, "the time of a sort key", is_internal=True)
scalar("extract", (TEXT, TIMETZ), NUMERIC, _field, None, "a field of a time with a zone")
scalar(
    "date_part",
    (TEXT, TIMETZ),
    DOUBLE,
    lambda name, text: float(_field(name, text)),
    None,
    "a field of a time with a zone",
)
scalar(
    "+",
    (TIMETZ, INTERVAL),
    TIMETZ,
    lambda text, span: moved(text, span.microseconds),
    None,
    "the time that much later",
)
scalar(
    "+",
    (INTERVAL, TIMETZ),
    TIMETZ,
    lambda span, text: moved(text, span.microseconds),
    None,
    "the time that much later",
)
scalar(
    "-",
    (TIMETZ, INTERVAL),
    TIMETZ,
    lambda text, span: moved(text, -span.microseconds),
    None,
    "the time that much earlier",
)
scalar("+", (DATE, TIMETZ), TIMESTAMPTZ, timestamptz_on, None, "the timestamp at that time on that day")
scalar(
    "+",
    (TIMETZ, DATE),
    TIMESTAMPTZ,
    lambda text, day: timestamptz_on(day, text),
    None,
    "the timestamp at that time on that day",
)
scalar(
    "at time zone",
    (TIMETZ, TEXT),
    TIMETZ,
    lambda text, name: in_zone(text, offset_in(zone_named(name))),
    None,
    "the time in another time zone",
    volatility=STABLE,
)


def _at_offset(text: str, span: Interval) -> str:
    return in_zone(text, span.microseconds // 1_000_000)


scalar("at time zone", (TIMETZ, INTERVAL), TIMETZ, _at_offset, None, "the time at another offset from UTC")
scalar(
    "current_time",
    (INT,),
    TIMETZ,
    _now,
    None,
    "the time of day in the session's zone",
    volatility=STABLE,
    optional=1,
    depends_on=Source.CLOCK,
)
