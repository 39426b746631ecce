"""The arithmetic and the fields of timestamps, by the datetime module."""

from __future__ import annotations

import calendar
import math
from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from decimal import Decimal
from operator import mul, truediv
from typing import Any, TypeVar

from phantomdb.query import context
from phantomdb.query._ext.values import is_infinite, microseconds_between, moved
from phantomdb.query._ext.values.kernels import UNITS
from phantomdb.query.errors import (
    DatetimeOutOfRange,
    DivisionByZero,
    FeatureNotSupported,
    InvalidParameterValue,
    QueryError,
)
from phantomdb.query.functions.datetimes import zones
from phantomdb.query.functions.datetimes.arithmetic import (
    DAYS_PER_MONTH,
    EPOCH,
    EPOCH_UTC,
    MICROSECONDS_PER_HOUR,
    MICROSECONDS_PER_SECOND,
)
from phantomdb.query.functions.datetimes.fields import _MINUTE, JULIAN_DAY_OF_ORDINAL_0, _remainder, _toward_zero
from phantomdb.query.values import DATE, INTERVAL, TIME, TIMESTAMP, TIMESTAMPTZ, Interval, Type
from phantomdb.query.values.datetimes import MICROSECONDS_PER_DAY, clock_of, read_timestamptz

SECONDS_PER_DAY = 86_400


def interval(months: int, days: int, microseconds: int) -> Interval:
    """Makes an interval. Raises DatetimeOutOfRange for more than 32 bits of months or days, or 64 of microseconds."""
    if abs(months) > 2**31 - 1 or abs(days) > 2**31 - 1 or abs(microseconds) > 2**63 - 1:
        raise DatetimeOutOfRange("interval out of range")
    return Interval(months, days, microseconds)


def _add_clock(timestamp: datetime, microseconds: int) -> datetime:
    try:
        return moved(timestamp, microseconds)
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None


def date_bin(stride: Interval, timestamp: datetime, origin: datetime) -> datetime:
    """The start of the bin that `timestamp` is in; bins are `stride` long and one begins at `origin`."""
    if stride.months:
        raise FeatureNotSupported("timestamps cannot be binned into intervals containing months or years")
    step = stride.days * MICROSECONDS_PER_DAY + stride.microseconds
    if step <= 0:
        raise DatetimeOutOfRange("stride must be greater than zero")
    if is_infinite(timestamp):
        return timestamp
    distance = microseconds_between(origin, timestamp)
    return _add_clock(origin, distance - distance % step)


def negate(span: Interval) -> Interval:
    return interval(-span.months, -span.days, -span.microseconds)


def sum_of(a: Interval, b: Interval) -> Interval:
    return interval(a.months + b.months, a.days + b.days, a.microseconds + b.microseconds)


def multiply(span: Interval, factor: float) -> Interval:
    return _scaled_span(span, mul, factor)


def divide(span: Interval, divisor: float) -> Interval:
    if divisor == 0:
        raise DivisionByZero
    return _scaled_span(span, truediv, divisor)


def _to_microsecond(number: float) -> float:
    return round(number * 1e6) / 1e6


def _scaled_span(span: Interval, scale: Callable[[float, float], float], number: float) -> Interval:
    """Scales each part; a fraction of a month goes to the days, a fraction of a day to the clock. Like PostgreSQL, this
    computes with floats."""
    try:
        months_exact, days_exact = scale(float(span.months), number), scale(float(span.days), number)
        months, days, clock = int(months_exact), int(days_exact), scale(float(span.microseconds), number)
        if months == months_exact and days == days_exact:
            return interval(months, days, round(clock))
        rest_days = _to_microsecond((months_exact - months) * DAYS_PER_MONTH)
        rest_seconds = _to_microsecond((days_exact - days + rest_days - int(rest_days)) * SECONDS_PER_DAY)
        if abs(rest_seconds) >= SECONDS_PER_DAY:
            carried = int(rest_seconds / SECONDS_PER_DAY)
            days, rest_seconds = days + carried, rest_seconds - carried * SECONDS_PER_DAY
        return interval(months, days + int(rest_days), round(clock + rest_seconds * MICROSECONDS_PER_SECOND))
    except (OverflowError, ValueError):  # infinity, NaN
        raise DatetimeOutOfRange("interval out of range") from None


def from_epoch(seconds: float) -> datetime:
    if math.isnan(seconds):
        raise DatetimeOutOfRange("timestamp cannot be NaN")
    if math.isinf(seconds):
        return read_timestamptz("infinity" if seconds > 0 else "-infinity")
    try:
        # PostgreSQL counts from 2000, which decides how the last digit is rounded
        microseconds = round((seconds - 946_684_800) * 1e6)
        return moved(datetime(2000, 1, 1, tzinfo=UTC), microseconds)
    except OverflowError:
        raise DatetimeOutOfRange(f'timestamp out of range: "{seconds:g}"') from None


def in_utc(local: datetime, zone: tzinfo) -> datetime:
    if is_infinite(local):
        return local.replace(tzinfo=UTC)
    try:
        return local.replace(tzinfo=UTC) - min(zone.utcoffset(local.replace(tzinfo=zone, fold=n)) for n in (0, 1))
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None


def to_local(timestamp: datetime, zone: tzinfo | None = None) -> datetime:
    try:
        return timestamp.astimezone(zone or context.current().zone).replace(tzinfo=None, fold=0)
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None


_SHORTEST_MONTH = 28


def midnight(day: date) -> datetime:
    if is_infinite(day):
        return day.at_midnight()
    return datetime(day.year, day.month, day.day)


def add_days(day: date, days: int) -> date:
    try:
        return day + timedelta(days)
    except OverflowError:
        raise DatetimeOutOfRange("date out of range") from None


def _add_calendar(local: datetime, months: int, days: int) -> datetime:
    try:
        if months and not is_infinite(local):
            year, month = divmod(local.year * 12 + local.month - 1 + months, 12)
            day = local.day if local.day <= _SHORTEST_MONTH else min(local.day, calendar.monthrange(year, month + 1)[1])
            local = local.replace(year, month + 1, day)
        return local + timedelta(days) if days else local
    except (OverflowError, ValueError):
        raise DatetimeOutOfRange("timestamp out of range") from None


def add(local: datetime, span: Interval) -> datetime:
    return _add_clock(_add_calendar(local, span.months, span.days), span.microseconds)


def add_to_timestamptz(timestamp: datetime, span: Interval) -> datetime:
    """Adds to a timestamp with time zone."""
    months, days, microseconds = span
    if months or days:
        statement = context.current()
        if statement.timezone == "UTC" and timestamp.tzinfo is UTC:
            return add(timestamp, span)
        zone = statement.zone
        if months:  # a step of its own, since the zone's offset may change with it
            timestamp = in_utc(_add_calendar(to_local(timestamp, zone), months, 0), zone)
        if days:
            timestamp = in_utc(_add_calendar(to_local(timestamp, zone), 0, days), zone)
    return _add_clock(timestamp, microseconds) if microseconds else timestamp


def difference(a: datetime, b: datetime) -> Interval:
    """a - b, in days and microseconds."""
    microseconds = microseconds_between(b, a)
    days = abs(microseconds) // MICROSECONDS_PER_DAY * (-1 if microseconds < 0 else 1)
    return Interval(0, days, microseconds - days * MICROSECONDS_PER_DAY)


def age(a: datetime, b: datetime) -> Interval:
    """a - b in years, months and days of the calendar. Both are without zone."""
    if is_infinite(a) or is_infinite(b):
        raise DatetimeOutOfRange("timestamp out of range")
    if a < b:
        return negate(age(b, a))
    months = (a.year - b.year) * 12 + a.month - b.month
    days = a.day - b.day
    clock = clock_of(a.time()) - clock_of(b.time())
    if clock < 0:
        clock, days = clock + MICROSECONDS_PER_DAY, days - 1
    while days < 0:
        days, months = days + calendar.monthrange(b.year, b.month)[1], months - 1
    return Interval(months, days, clock)


MONTHS_PER_YEAR = 12


_JULIAN_STEP = Decimal("1e-20")


Argument = TypeVar("Argument", bound=Any)


Field = Callable[[Any], "int | Decimal"]


# Fields that are not a span of time, so date_trunc() does not take them.
_FIELDS_ONLY = {"dow", "doy", "isodow", "isoyear", "julian", "epoch"}


def missing_unit(word: str, type_: Type, *, is_span: bool = False) -> QueryError:
    lowered = word.lower()
    if lowered in UNITS and not (is_span and UNITS[lowered] in _FIELDS_ONLY):
        return FeatureNotSupported(f'unit "{lowered}" not supported for type {type_}')
    return InvalidParameterValue(f'unit "{lowered}" not recognized for type {type_}')


def _unit_in(word: str, units: Mapping[str, Argument], type_: Type) -> Argument:
    entry = units.get(UNITS.get(word.lower(), ""))
    if entry is None:
        raise missing_unit(word, type_, is_span=units is _TRUNCATE)
    return entry


def _scaled(number: int, digits: int) -> Decimal:
    return Decimal(number).scaleb(-digits)


def _clock(instant: time | datetime) -> int:
    """Microseconds since the start of the minute."""
    return instant.second * MICROSECONDS_PER_SECOND + instant.microsecond


_OF_DAY: dict[str, Field] = {
    "day": lambda d: d.day,
    "week": lambda d: d.isocalendar()[1],
    "month": lambda d: d.month,
    "quarter": lambda d: (d.month + 2) // 3,
    "year": lambda d: d.year,
    "decade": lambda d: d.year // 10,
    "century": lambda d: (d.year + 99) // 100,
    "millennium": lambda d: (d.year + 999) // 1000,
    "dow": lambda d: d.isoweekday() % 7,
    "doy": lambda d: d.timetuple().tm_yday,
    "isodow": lambda d: d.isoweekday(),
    "isoyear": lambda d: d.isocalendar()[0],
    "julian": lambda d: d.toordinal() + JULIAN_DAY_OF_ORDINAL_0,
}


_OF_CLOCK: dict[str, Field] = {
    "microsecond": _clock,
    "millisecond": lambda t: _scaled(_clock(t), 3),
    "second": lambda t: _scaled(_clock(t), 6),
    "minute": lambda t: t.minute,
    "hour": lambda t: t.hour,
}


def _julian(local: datetime) -> Decimal:
    fraction = Decimal(clock_of(local.time())) / MICROSECONDS_PER_DAY
    return local.toordinal() + JULIAN_DAY_OF_ORDINAL_0 + fraction.quantize(_JULIAN_STEP)


_OF_DATE: dict[str, Field] = _OF_DAY | {"epoch": lambda d: (d - EPOCH.date()).days * SECONDS_PER_DAY}


_OF_TIME: dict[str, Field] = _OF_CLOCK | {"epoch": lambda t: _scaled(clock_of(t), 6)}


_OF_TIMESTAMP: dict[str, Field] = (
    _OF_DAY | _OF_CLOCK | {"julian": _julian, "epoch": lambda t: _scaled(microseconds_between(EPOCH, t), 6)}
)


def _offset(timestamp: datetime) -> int:
    """The offset of the session's zone at `timestamp`, in seconds east of Greenwich."""
    return (to_local(timestamp) - timestamp.replace(tzinfo=None)) // timedelta(seconds=1)


_OF_TIMESTAMPTZ: dict[str, Field] = {
    "epoch": lambda m: _scaled(microseconds_between(EPOCH_UTC, m), 6),
    "timezone": _offset,
    "timezone_hour": lambda m: _toward_zero(_offset(m), 3600),
    "timezone_minute": lambda m: _remainder(_toward_zero(_offset(m), 60), 60),
}


def years_of(span: Interval) -> int:
    return _toward_zero(span.months, MONTHS_PER_YEAR)


def _interval_epoch(span: Interval) -> Decimal:
    years, months = years_of(span), _remainder(span.months, MONTHS_PER_YEAR)
    # a year has 365.25 days
    quarters_of_days = years * 1461 + (months * DAYS_PER_MONTH + span.days) * 4
    return _scaled(quarters_of_days * (MICROSECONDS_PER_DAY // 4) + span.microseconds, 6)


_OF_INTERVAL: dict[str, Field] = {
    "microsecond": lambda i: _remainder(i.microseconds, _MINUTE),
    "millisecond": lambda i: _scaled(_remainder(i.microseconds, _MINUTE), 3),
    "second": lambda i: _scaled(_remainder(i.microseconds, _MINUTE), 6),
    "minute": lambda i: _remainder(_toward_zero(i.microseconds, _MINUTE), 60),
    "hour": lambda i: _toward_zero(i.microseconds, MICROSECONDS_PER_HOUR),
    "day": lambda i: i.days,
    "month": lambda i: _remainder(i.months, MONTHS_PER_YEAR),
    "quarter": lambda i: _toward_zero(_remainder(i.months, MONTHS_PER_YEAR), 3) + 1,
    "year": years_of,
    "decade": lambda i: _toward_zero(years_of(i), 10),
    "century": lambda i: _toward_zero(years_of(i), 100),
    "millennium": lambda i: _toward_zero(years_of(i), 1000),
    "epoch": _interval_epoch,
}


_ENDLESS = {"epoch", "year", "isoyear", "decade", "century", "millennium", "julian"}


def _of_infinite(field: str, timestamp: date, type_: Type) -> Decimal | None:
    """A field of infinity. Fields that grow without end are infinite; the others are NULL."""
    unit = UNITS.get(field.lower(), "")
    if unit not in _OF_TIMESTAMP and unit not in _OF_TIMESTAMPTZ:
        raise missing_unit(field, type_)
    return Decimal("-Infinity" if str(timestamp)[0] == "-" else "Infinity") if unit in _ENDLESS else None


def extract_date(field: str, day: date) -> Decimal | None:
    if is_infinite(day):
        return _of_infinite(field, day, DATE)
    return Decimal(_unit_in(field, _OF_DATE, DATE)(day))


def extract_time(field: str, clock: time) -> Decimal:
    return Decimal(_unit_in(field, _OF_TIME, TIME)(clock))


def extract_timestamp(field: str, local: datetime) -> Decimal | None:
    if is_infinite(local):
        return _of_infinite(field, local, TIMESTAMP)
    return Decimal(_unit_in(field, _OF_TIMESTAMP, TIMESTAMP)(local))


def extract_timestamptz(field: str, timestamp: datetime) -> Decimal | None:
    if is_infinite(timestamp):
        return _of_infinite(field, timestamp, TIMESTAMPTZ)
    own = _OF_TIMESTAMPTZ.get(UNITS.get(field.lower(), ""))
    if own is not None:
        return Decimal(own(timestamp))
    return Decimal(_unit_in(field, _OF_TIMESTAMP, TIMESTAMPTZ)(to_local(timestamp)))


def extract_interval(field: str, span: Interval) -> Decimal:
    return Decimal(_unit_in(field, _OF_INTERVAL, INTERVAL)(span))


def _truncate_microseconds(unit: int) -> Callable[[datetime], datetime]:
    return lambda t: moved(t, -(t.microsecond % unit))


def _first_of_year(day: datetime, year: int) -> datetime:
    if year < 1:
        raise DatetimeOutOfRange("timestamp out of range")
    return datetime(year, 1, 1)


_TRUNCATE_CLOCK: dict[str, Callable[[datetime], datetime]] = {
    "microsecond": lambda t: t,
    "millisecond": _truncate_microseconds(1000),
    "second": _truncate_microseconds(10**6),
    "minute": lambda t: datetime(t.year, t.month, t.day, t.hour, t.minute),
    "hour": lambda t: datetime(t.year, t.month, t.day, t.hour),
}


_TRUNCATE_DAY: dict[str, Callable[[datetime], datetime]] = {
    "day": midnight,
    "week": lambda t: midnight(t) - timedelta(t.weekday()),
    "month": lambda t: datetime(t.year, t.month, 1),
    "quarter": lambda t: datetime(t.year, (t.month - 1) // 3 * 3 + 1, 1),
    "year": lambda t: datetime(t.year, 1, 1),
    "decade": lambda t: _first_of_year(t, t.year // 10 * 10),
    "century": lambda t: _first_of_year(t, (t.year + 99) // 100 * 100 - 99),
    "millennium": lambda t: _first_of_year(t, (t.year + 999) // 1000 * 1000 - 999),
}


_TRUNCATE = _TRUNCATE_CLOCK | _TRUNCATE_DAY


def truncate_timestamp(field: str, local: datetime) -> datetime:
    truncate = _unit_in(field, _TRUNCATE, TIMESTAMP)
    return local if is_infinite(local) else truncate(local)


def truncate_timestamptz(field: str, timestamp: datetime, zone_name: str | None = None) -> datetime:
    zone = context.current().zone if zone_name is None else zones.zone_of(zone_name)
    truncate, local = _unit_in(field, _TRUNCATE, TIMESTAMPTZ), to_local(timestamp, zone)
    if is_infinite(timestamp):
        return timestamp
    if UNITS[field.lower()] in _TRUNCATE_CLOCK:
        # Within a day the offset is kept: of the two hours that show 01:30, each has its own start.
        return _add_clock(timestamp, microseconds_between(local, truncate(local)))
    return in_utc(truncate(local), zone)
