"""justify_*() of intervals and OVERLAPS of periods, as PostgreSQL has them. Arithmetic is in
_ext/values/kernels/dates.pyx."""

from __future__ import annotations

import math
from datetime import UTC, datetime, time, timedelta
from typing import TypeVar

from phantomdb.query._ext.values.kernels import interval
from phantomdb.query.values import Interval
from phantomdb.query.values.datetimes import MICROSECONDS_PER_DAY

MICROSECONDS_PER_SECOND = 1_000_000
MICROSECONDS_PER_HOUR = 3600 * MICROSECONDS_PER_SECOND
MICROSECOND = timedelta(microseconds=1)
EPOCH = datetime(1970, 1, 1)
EPOCH_UTC = EPOCH.replace(tzinfo=UTC)
DAYS_PER_MONTH = 30  # for results that need an interval's months as days


# ---- intervals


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
