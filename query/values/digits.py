"""Times and timestamps whose seconds have a declared number of digits: timestamp(3), time(0)."""

from __future__ import annotations

import datetime
from typing import Any

from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.values.datetimes import MICROSECONDS_PER_DAY, clock_of, time_of
from phantomdb.query.values.infinite import Infinite

DIGITS_OF_SECONDS = 6  # of a type that declares none
_FROM = datetime.datetime(2000, 1, 1)  # halves before this timestamp round down
_MICROSECOND = datetime.timedelta(microseconds=1)


def rounded(value: Any, digits: int) -> Any:
    """Rounds the seconds of a time or timestamp. Raises DatetimeOutOfRange if the rounded value would be 24:00:00 or
    after the last day."""
    step = 10 ** (DIGITS_OF_SECONDS - digits)
    if isinstance(value, datetime.time):
        clock = to_step(clock_of(value), step)
        if clock == MICROSECONDS_PER_DAY:
            raise DatetimeOutOfRange(f"{value} would be 24:00:00, and a time is before that")
        return time_of(clock)
    if isinstance(value, Infinite):
        return value
    passed = (value.replace(tzinfo=None) - _FROM) // _MICROSECOND
    try:
        return value + (to_step(passed, step) - passed) * _MICROSECOND
    except OverflowError:
        raise DatetimeOutOfRange("timestamp out of range") from None


def to_step(number: int, step: int) -> int:
    """The nearest multiple of `step`; a half rounds away from 0."""
    whole = (abs(number) + step // 2) // step * step
    return whole if number >= 0 else -whole
