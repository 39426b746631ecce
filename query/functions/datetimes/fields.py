"""The digits of extract(), and date_trunc() of intervals and in a named zone.

_ext/values/kernels/dates.pyx has the units, extract(), and date_trunc() of timestamps.
"""

from __future__ import annotations

from datetime import datetime

from phantomdb.query._ext.values.kernels import UNITS, interval, missing_unit, truncate
from phantomdb.query.functions.datetimes import zones
from phantomdb.query.functions.datetimes.arithmetic import MICROSECONDS_PER_HOUR, MICROSECONDS_PER_SECOND
from phantomdb.query.values import DATE, INTERVAL, Interval, Type

JULIAN_DAY_OF_ORDINAL_0 = 1_721_425


# ---- extract


def _toward_zero(number: int, divisor: int) -> int:
    return number // divisor if number >= 0 else -(-number // divisor)


def _remainder(number: int, divisor: int) -> int:
    return number - _toward_zero(number, divisor) * divisor


_MINUTE = 60 * MICROSECONDS_PER_SECOND


def digits_of_field(field: str, type_: Type) -> int | None:
    """The digits after the point that extract() gives each value of the type; None if they vary."""
    digits = {"epoch": 6, "second": 6, "millisecond": 3, "julian": None}
    return 0 if type_ == DATE else digits.get(UNITS.get(field.lower(), ""), 0)


# ---- date_trunc


def truncate_in_zone(field: str, timestamp: datetime, zone_name: str) -> datetime:
    return truncate(field, timestamp, zones.zone_of(zone_name))


_MONTHS = {"month": 1, "quarter": 3, "year": 12, "decade": 120, "century": 1200, "millennium": 12_000}
_MICROSECONDS = {
    "microsecond": 1,
    "millisecond": 1000,
    "second": MICROSECONDS_PER_SECOND,
    "minute": _MINUTE,
    "hour": MICROSECONDS_PER_HOUR,
}


def truncate_interval(field: str, span: Interval) -> Interval:
    unit = UNITS.get(field.lower(), "")
    if step := _MONTHS.get(unit):
        return interval(span.months - _remainder(span.months, step), 0, 0)
    if unit == "day":
        return Interval(span.months, span.days, 0)
    if step := _MICROSECONDS.get(unit):
        return Interval(span.months, span.days, span.microseconds - _remainder(span.microseconds, step))
    raise missing_unit(field, INTERVAL, is_span=True)
