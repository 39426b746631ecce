"""Intervals read from text as PostgreSQL reads them: '1 year 2 days', '3 04:05:06', 'P1Y2M'. Interval writes itself."""

from __future__ import annotations

import math
import re
from decimal import Decimal
from typing import NamedTuple

from phantomdb.query.errors import DatetimeOutOfRange, IntervalFieldOverflow
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Interval
from phantomdb.query.values.datetimes import MICROSECONDS_PER_DAY, invalid_text

_INT32 = range(-(2**31), 2**31)
_YEARS_PER = {"year": 1, "decade": 10, "century": 100, "millennium": 1000}
_DAYS_PER = {"week": 7, "day": 1}
_MICROSECONDS_PER = {
    "hour": 3_600_000_000,
    "minute": 60_000_000,
    "second": 1_000_000,
    "millisecond": 1000,
    "microsecond": 1,
}
_UNITS = {
    name: unit
    for unit, names in {
        "millennium": "millennia mil mils millenium millennium millenniums",
        "century": "c cent century centuries",
        "decade": "dec decs decade decades",
        "year": "y yr yrs year years",
        "month": "mon mons month months",
        "week": "w week weeks",
        "day": "d day days",
        "hour": "h hr hrs hour hours",
        "minute": "m min mins minute minutes",
        "second": "s sec secs second seconds",
        "millisecond": "ms msec msecs msecond mseconds millisecond milliseconds",
        "microsecond": "us usec usecs usecond useconds microsecond microseconds",
    }.items()
    for name in names.split()
}
_SPAN_FIELD = pattern(
    r"""
      (?P<clock>(?P<sign>[+-]?)(?P<hours>\d+):(?P<minutes>\d{1,2})(?::(?P<seconds>\d{1,2}(?:[.]\d*)?))?)
    | (?P<years>[+-]?\d+-\d{1,2})(?![\d-])
    | (?P<count>[+-]?(?:\d+[.]?\d*|[.]\d+))
    | (?P<unit>[a-z]+)
    | (?P<blank>[\s,]+)
    """,
    re.VERBOSE | re.ASCII,
)
_SIGN_APART = pattern(r"([+-])\s+(?=[\d.])", re.ASCII)  # 1 month - 1 day
_WITHOUT_HOURS = pattern(r"(?<![\d:])\d+:\d+[.]", re.ASCII)  # 2:03.5 has minutes and seconds


class _IsoPart(NamedTuple):
    """How ISO 8601 writes the part of an interval before or after the T."""

    letters: dict[str, str]  # the units by the letters behind their numbers
    units: tuple[str, str, str]  # of numbers without letters
    separator: str
    packed: str  # the pattern of these numbers without separators


_FLOAT_DIGITS = 17  # PostgreSQL reads these numbers as floats, which matters only for longer ones
_ISO_NUMBER = r"[+-]?(?:\d+(?:[.]\d*)?|[.]\d+)(?:e[+-]?\d{1,3})?"
_ISO_DATE = _IsoPart(
    {"y": "year", "m": "month", "w": "week", "d": "day"},
    ("year", "month", "day"),
    "-",
    r"(\d{4})(\d\d)(\d\d(?:[.]\d*)?)",
)
_ISO_CLOCK = _IsoPart(
    {"h": "hour", "m": "minute", "s": "second"}, ("hour", "minute", "second"), ":", r"(\d\d)(\d\d)(\d\d(?:[.]\d*)?)"
)


def _field_overflow(text: str) -> IntervalFieldOverflow:
    return IntervalFieldOverflow(f'interval field value out of range: "{text}"')


class _Span:
    """The sum of an interval's fields; a fraction of a unit spills into the smaller ones."""

    def __init__(self) -> None:
        self.years = self.months = self.days = 0
        self.microseconds = Decimal(0)

    def add(self, digits: str | Decimal, unit: str) -> None:
        count = Decimal(digits)
        if unit in _YEARS_PER:
            self.years += int(count) * _YEARS_PER[unit]
            self.months += round((count - int(count)) * _YEARS_PER[unit] * 12)  # no days come of a fraction of years
        elif unit == "month":
            self.months += int(count)
            self._add_days((count - int(count)) * 30)
        elif unit in _DAYS_PER:
            self._add_days(count * _DAYS_PER[unit])
        else:
            self.microseconds += count * _MICROSECONDS_PER[unit]

    def _add_days(self, days: Decimal) -> None:
        self.days += int(days)
        self.microseconds += (days - int(days)) * MICROSECONDS_PER_DAY

    def result(self, text: str, sign: int = 1) -> Interval:
        years, months, days = sign * self.years, sign * self.months, sign * self.days
        microseconds = sign * round(self.microseconds)
        if not (all(count in _INT32 for count in (years, months, days)) and -(2**63) <= microseconds < 2**63):
            raise _field_overflow(text)
        if 12 * years + months not in _INT32:
            raise DatetimeOutOfRange("interval out of range")
        return Interval(12 * years + months, days, microseconds)


# The forms that programs make, with numbers too small to overflow: 30 seconds, 01:30:00, 2 days 01:30:00.5
_USUAL = pattern(r"(?:(-?\d{1,9}) ([a-z]+))?(?:(?:^| )(\d{1,6}):([0-5]\d):([0-5]\d)(?:\.(\d{1,6}))?)?", re.ASCII)


def read_interval(text: str) -> Interval:
    return _read_usual(text) or _read_fields(text)


def _read_usual(text: str) -> Interval | None:
    """Reads the commonest forms in integers. None: the text has another one."""
    if not text or (match := _USUAL.fullmatch(text)) is None:
        return None
    count, word, hours, minutes, seconds, fraction = match.groups("")
    unit, clock = _UNITS.get(word) if word else "day", 0
    if hours:
        clock = ((int(hours) * 60 + int(minutes)) * 60 + int(seconds)) * 1_000_000 + int(fraction.ljust(6, "0"))
    elif unit in _MICROSECONDS_PER:
        return Interval(0, 0, int(count) * _MICROSECONDS_PER[unit])
    if unit == "month":
        return Interval(int(count), 0, clock)
    return Interval(0, int(count or 0), clock) if unit == "day" else None


def _read_fields(text: str) -> Interval:
    lowered = text.strip().lower()
    if len(text) > 1000:  # no interval is that long, and Decimal keeps 28 digits
        raise invalid_text(text[:100], "interval")
    if lowered.startswith("p"):
        return _read_iso_interval(lowered[1:], text)
    if lowered.lstrip("+-") == "infinity":
        raise DatetimeOutOfRange(f'infinite intervals are not supported: "{text}"')
    lowered = lowered.replace("@", " ").strip()
    is_ago = lowered.endswith("ago")
    body = _SIGN_APART.sub(r"\1", lowered.removesuffix("ago") if is_ago else lowered)
    body = _WITHOUT_HOURS.sub(r"0:\g<0>", body)
    span, position, pending, last = _Span(), 0, None, None
    seen: set[str] = set()

    def take(count: Decimal, unit: str) -> None:
        if unit in seen:
            raise invalid_text(text, "interval")
        seen.add(unit)
        span.add(count, unit)

    if not body.strip():
        raise invalid_text(text, "interval")
    while position < len(body):
        match = _SPAN_FIELD.match(body, position)
        if match is None:
            raise invalid_text(text, "interval")
        position = match.end()
        if match["clock"]:
            if pending is not None:
                take(pending, "day")  # 3 04:05:06
                pending = None
            minus = -1 if match["sign"] == "-" else 1
            if int(match["minutes"]) > 59 or Decimal(match["seconds"] or 0) >= 60:
                raise _field_overflow(text)
            for count, unit in ((match["hours"], "hour"), (match["minutes"], "minute"), (match["seconds"], "second")):
                if count is not None:
                    take(minus * Decimal(count), unit)
        elif match["years"]:
            years, months = match["years"].lstrip("+-").split("-")
            if int(months) > 11:
                raise _field_overflow(text)
            minus = -1 if match["years"].startswith("-") else 1
            take(Decimal(minus * int(years)), "year")
            take(Decimal(minus * int(months)), "month")
        elif match["count"]:
            if pending is not None:
                raise invalid_text(text, "interval")
            pending = Decimal(match["count"])
        elif match["unit"]:
            unit_name = _UNITS.get(match["unit"])
            if unit_name is None or (pending is None and last != "clock"):  # PostgreSQL takes '02:00 hours'
                raise invalid_text(text, "interval")
            if pending is not None:
                take(pending, unit_name)
            pending = None
        last = last if match["blank"] else match.lastgroup
    if pending is not None:
        if "second" in seen:
            raise invalid_text(text, "interval")
        take(pending, "second")  # a number alone is seconds
    return span.result(text, -1 if is_ago else 1)


def _read_iso_interval(body: str, text: str) -> Interval:
    """Reads P1Y2M3DT4H5M6S, P0001-02-03T04:05:06 and P00010203T040506, without the P."""
    if not body:
        raise invalid_text(text, "interval")
    span = _Span()
    dates, _, clock = body.partition("t")
    for part, syntax in ((dates, _ISO_DATE), (clock, _ISO_CLOCK)):
        fields = _iso_fields(part, syntax)
        if fields is None:
            raise invalid_text(text, "interval")
        for digits, unit in fields:
            if math.isinf(float(digits)):
                raise _field_overflow(text)
            span.add(Decimal(float(digits)) if len(digits) > _FLOAT_DIGITS else digits, unit)
    return span.result(text)


def _iso_fields(part: str, syntax: _IsoPart) -> list[tuple[str, str]] | None:
    """The numbers of one part of an interval with their units; None if it is malformed."""
    if re.fullmatch(f"(?:{_ISO_NUMBER}[{''.join(syntax.letters)}])*", part, re.ASCII):
        return [(digits, syntax.letters[letter]) for digits, letter in re.findall(f"({_ISO_NUMBER})([a-z])", part)]
    number, mark = f"({_ISO_NUMBER})", syntax.separator
    match = re.fullmatch(syntax.packed, part, re.ASCII) or re.fullmatch(
        f"{number}(?:{mark}{number}(?:{mark}{number})?)?", part, re.ASCII
    )
    return None if match is None else list(zip(match.groups("0"), syntax.units, strict=True))
