"""The texts of values in the forms that a session's Styles ask for, other than the defaults."""

from __future__ import annotations

import datetime
import math
from typing import NamedTuple

from phantomdb.query import context
from phantomdb.query._ext.values import is_infinite, write_offset, write_time
from phantomdb.query.errors import DatetimeOutOfRange
from phantomdb.query.types.styles import Styles
from phantomdb.query.values import Interval
from phantomdb.query.values.datetimes import MONTHS
from phantomdb.query.values.numbers import write_float

# -------------------------------------------------------------------- dates and timestamps

_WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_MONTHS = {number: name.title() for name, number in MONTHS.items() if len(name) == 3}
_SEPARATORS = {"SQL": "/", "Postgres": "-", "German": "."}


def write_date(styles: Styles, value: datetime.date) -> str:
    """Writes a date in a style other than ISO: 12/17/1997, 17.12.1997."""
    if is_infinite(value):
        return str(value)
    is_day_first = styles.order == "DMY" or styles.date == "German"
    first, second = (value.day, value.month) if is_day_first else (value.month, value.day)
    return _SEPARATORS[styles.date].join((f"{first:02}", f"{second:02}", f"{value.year:04}"))


def write_timestamp(styles: Styles, value: datetime.datetime) -> str:
    """Writes a timestamp in a style other than ISO. A timestamp with a zone is written in the session's, with its
    abbreviation."""
    if is_infinite(value):
        return str(value)
    zone = ""
    if value.tzinfo is not None:
        try:
            value = value.astimezone(context.current().zone)
        except OverflowError:
            raise DatetimeOutOfRange("timestamp out of range") from None
        zone = f" {_abbreviation(value)}"
    clock = write_time(value.time())
    if styles.date != "Postgres":
        return f"{write_date(styles, value)} {clock}{zone}"
    month = _MONTHS[value.month]
    day = f"{value.day:02} {month}" if styles.order == "DMY" else f"{month} {value.day:02}"
    return f"{_WEEKDAYS[value.weekday()]} {day} {clock} {value.year:04}{zone}"


def _abbreviation(timestamp: datetime.datetime) -> str:
    name = timestamp.tzname() or ""
    return (
        name if name.isalpha() else write_offset(round((timestamp.utcoffset() or datetime.timedelta()).total_seconds()))
    )


# -------------------------------------------------------------------- intervals


class _Fields(NamedTuple):
    """The parts of an interval, each with its sign."""

    years: int
    months: int
    days: int
    hours: int
    minutes: int
    microseconds: int

    @classmethod
    def of(cls, value: Interval) -> _Fields:
        years, months = _divided(value.months, 12)
        minutes, microseconds = _divided(value.microseconds, 60_000_000)
        return cls(years, months, value.days, *_divided(minutes, 60), microseconds)


def _divided(number: int, by: int) -> tuple[int, int]:
    """The quotient and the remainder, both with the sign of the number."""
    quotient, remainder = divmod(abs(number), by)
    return (quotient, remainder) if number >= 0 else (-quotient, -remainder)


def _seconds(microseconds: int) -> str:
    whole, fraction = divmod(abs(microseconds), 1_000_000)
    return "-" * (microseconds < 0) + str(whole) + (f".{fraction:06}".rstrip("0") if fraction else "")


def _iso_8601(fields: _Fields) -> str:
    """P1Y2M3DT4H5M6S"""
    date = "".join(f"{count}{unit}" for count, unit in zip(fields[:3], "YMD", strict=True) if count)
    time = "".join(f"{count}{unit}" for count, unit in zip(fields[3:5], "HM", strict=True) if count)
    if fields.microseconds or not (date or time):
        time += f"{_seconds(fields.microseconds)}S"
    return f"P{date}T{time}" if time else f"P{date}"


def _verbose(fields: _Fields) -> str:
    """@ 1 year 2 mons -3 days 4 hours 5 mins 6 secs ago"""
    is_ago = next((count < 0 for count in fields if count), False)
    *counts, microseconds = (-count if is_ago else count for count in fields)
    units = ("year", "mon", "day", "hour", "min")
    parts = [f"{count} {unit}{'s' * (count != 1)}" for count, unit in zip(counts, units, strict=True) if count]
    if microseconds:
        parts.append(f"{_seconds(microseconds)} sec{'s' * (abs(microseconds) != 1_000_000)}")
    return f"@ {' '.join(parts) or 0}{' ago' * is_ago}"


def write_interval(styles: Styles, value: Interval) -> str:
    """Writes an interval in a style other than postgres."""
    write = _iso_8601 if styles.interval == "iso_8601" else _verbose
    return write(_Fields.of(value))


# -------------------------------------------------------------------- floats


def write_rounded(styles: Styles, bits: int, value: float) -> str:
    """Writes a float with the digits that its size guarantees, or fewer."""
    digits = max(1, (6 if bits == 32 else 15) + int(styles.float_digits))
    return f"{value:.{digits}g}" if math.isfinite(value) else write_float(value, bits)


# -------------------------------------------------------------------- bytes

_ESCAPES = {byte: f"\\{byte:03o}" for byte in range(256) if not 32 <= byte < 127} | {ord("\\"): "\\\\"}


def write_escaped(value: bytes) -> str:
    """Printable ASCII stands for itself, and any other byte is a backslash with three octal digits."""
    return bytes(value).decode("latin-1").translate(_ESCAPES)
