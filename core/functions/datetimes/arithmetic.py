"""Arithmetic of intervals and periods, as PostgreSQL does it. That of timestamps is in _ext/kernels/dates.pyx.

    1 month * 1.5 = 1 month 15 days     a fraction of a month goes to days, a fraction of a day to the clock

Timestamps are Python's, years 1 to 9999; a result outside of them raises DatetimeOutOfRange.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import UTC, datetime, time, timedelta
from operator import mul, truediv
from typing import TypeVar

from phantomdb.core._ext.values.timestamps import is_infinite, microseconds_between, moved
from phantomdb.core.errors.statements import DatetimeOutOfRange, DivisionByZero, FeatureNotSupported
from phantomdb.core.values import Interval
from phantomdb.core.values.datetimes import MICROSECONDS_PER_DAY

MICROSECONDS_PER_SECOND = 1_000_000
MICROSECONDS_PER_HOUR = 3600 * MICROSECONDS_PER_SECOND
MICROSECOND = timedelta(microseconds=1)
EPOCH = datetime(1970, 1, 1)
EPOCH_UTC = EPOCH.replace(tzinfo=UTC)
DAYS_PER_MONTH = 30  # for results that need an interval's months as days
SECONDS_PER_DAY = 86_400
_MAX_INT32, _MAX_INT64 = (1 << 31) - 1, (1 << 63) - 1


def interval(months: int, days: int, microseconds: int) -> Interval:
    """Makes an interval. Raises DatetimeOutOfRange for more than 32 bits of months or days, or 64 of microseconds."""
    if abs(months) > _MAX_INT32 or abs(days) > _MAX_INT32 or abs(microseconds) > _MAX_INT64:
        raise DatetimeOutOfRange("interval out of range")
    return Interval(months, days, microseconds)


# ---- timestamps and intervals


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


# ---- intervals


def negate(span: Interval) -> Interval:
    return interval(-span.months, -span.days, -span.microseconds)


def sum_of(a: Interval, b: Interval) -> Interval:
    return interval(a.months + b.months, a.days + b.days, a.microseconds + b.microseconds)


def multiply(span: Interval, factor: float) -> Interval:
    return _scaled(span, mul, factor)


def divide(span: Interval, divisor: float) -> Interval:
    if divisor == 0:
        raise DivisionByZero
    return _scaled(span, truediv, divisor)


def _to_microsecond(number: float) -> float:
    return round(number * 1e6) / 1e6


def _scaled(span: Interval, scale: Callable[[float, float], float], number: float) -> Interval:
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


def _carried(large: int, small: int, per_large: int) -> tuple[int, int]:
    """Converts as many `small` units into large ones as possible; both results have one sign."""
    whole = int(math.copysign(abs(small) // per_large, small))
    large, small = large + whole, small - whole * per_large
    if large > 0 > small:
        return large - 1, small + per_large
    if large < 0 < small:
        return large + 1, small - per_large
    return large, small


def justify_hours(span: Interval) -> Interval:
    days, microseconds = _carried(span.days, span.microseconds, MICROSECONDS_PER_DAY)
    return interval(span.months, days, microseconds)


def justify_days(span: Interval) -> Interval:
    months, days = _carried(span.months, span.days, DAYS_PER_MONTH)
    return interval(months, days, span.microseconds)


def justify_interval(span: Interval) -> Interval:
    """justify_hours() and justify_days() together; all parts of the result have one sign."""
    months, days, microseconds = span
    whole = abs(microseconds) // MICROSECONDS_PER_DAY * (-1 if microseconds < 0 else 1)
    days, microseconds = days + whole, microseconds - whole * MICROSECONDS_PER_DAY
    whole = abs(days) // DAYS_PER_MONTH * (-1 if days < 0 else 1)
    months, days = months + whole, days - whole * DAYS_PER_MONTH
    if months > 0 and (days < 0 or (days == 0 and microseconds < 0)):
        months, days = months - 1, days + DAYS_PER_MONTH
    elif months < 0 and (days > 0 or (days == 0 and microseconds > 0)):
        months, days = months + 1, days - DAYS_PER_MONTH
    if days > 0 > microseconds:
        days, microseconds = days - 1, microseconds + MICROSECONDS_PER_DAY
    elif days < 0 < microseconds:
        days, microseconds = days + 1, microseconds - MICROSECONDS_PER_DAY
    return interval(months, days, microseconds)


# ---- periods

Instant = TypeVar("Instant", datetime, time)


def overlaps(
    start: Instant | None, stop: Instant | None, other_start: Instant | None, other_stop: Instant | None
) -> bool | None:
    """Whether two periods have an instant in common. A period includes its start but not its end, unless both are the
    same. Its ends may come in either order. An unknown end gives NULL if the answer depends on it."""
    first, second = _period(start, stop), _period(other_start, other_stop)
    if first is None or second is None:
        return None
    (a, a_end), (b, b_end) = first, second
    if a == b:  # both periods include their start
        return None if a_end is None or b_end is None else True
    if a > b:
        (a, a_end), (b, b_end) = second, first
    if a_end is None:
        return None
    if b < a_end:
        return True
    # the first period ends before the second begins; if the second has an unknown end, the answer is unknown
    return None if b_end is None else False


def _period(start: Instant | None, stop: Instant | None) -> tuple[Instant, Instant | None] | None:
    """(earlier end, later end); an end that is NULL comes last."""
    if start is None:
        return None if stop is None else (stop, None)
    if stop is None or start <= stop:
        return start, stop
    return stop, start
