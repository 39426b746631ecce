"""to_char() of timestamps and intervals, with a function for each pattern."""

from __future__ import annotations

import calendar
from collections.abc import Callable
from datetime import date, datetime, time
from functools import lru_cache

from msgspec import Struct

from phantomdb.query import context
from phantomdb.query._ext.values import is_infinite
from phantomdb.query.errors import (
    InvalidDatetime,
)
from phantomdb.query.functions.datetimes.arithmetic import (
    DAYS_PER_MONTH,
    MICROSECONDS_PER_SECOND,
)
from phantomdb.query.functions.datetimes.fields import JULIAN_DAY_OF_ORDINAL_0
from phantomdb.query.library.functions.templates.format_patterns import Part, ordinal_suffix
from phantomdb.query.library.functions.templates.formatting import parts_of
from phantomdb.query.values import Interval
from tests.support.oracles.dates import to_local, years_of

MONTHS = tuple(calendar.month_name)[1:]
DAYS = ("Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday")
ROMAN_MONTHS = ("I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII")
_NAME_COLUMNS = 9


class _Fields(Struct):
    year: int
    month: int
    day: int
    hour: int
    minute: int
    second: int
    microsecond: int
    day_of_calendar: date | None  # None: an interval
    timestamp: datetime | None = None  # if it has a time zone

    @property
    def day_of_year(self) -> int:
        if self.day_of_calendar is None:
            return (self.year * 12 + self.month) * DAYS_PER_MONTH + self.day
        return self.day_of_calendar.timetuple().tm_yday

    @property
    def offset_seconds(self) -> int:
        offset = self.timestamp and self.timestamp.astimezone(context.current().zone).utcoffset()
        return int(offset.total_seconds()) if offset else 0

    @property
    def zone_name(self) -> str:
        return (self.timestamp and self.timestamp.astimezone(context.current().zone).tzname()) or ""

    @property
    def calendar_day(self) -> date:
        if self.day_of_calendar is None:
            raise InvalidDatetime("invalid format specification for an interval value")
        return self.day_of_calendar

    @property
    def iso(self) -> tuple[int, int, int]:
        """ISO year, week and weekday. As in PostgreSQL, an interval counts as the day with the same numbers."""
        if self.day_of_calendar is None:
            return _iso_of_numbers(self.year, self.month, self.day)
        year, week, weekday = self.day_of_calendar.isocalendar()
        return year, week, weekday


_CYCLE_YEARS, _CYCLE_DAYS = 400, 146_097  # the calendar repeats after this cycle


def _iso_of_numbers(year: int, month: int, day: int) -> tuple[int, int, int]:
    """ISO year, week and weekday of a day whose year may be any number, even a negative one."""
    years, months = divmod(month - 1, 12)
    cycles, years = divmod(year + years, _CYCLE_YEARS)
    days = date(years + _CYCLE_YEARS, months + 1, 1).toordinal() + day - 1
    more, days = divmod(days, _CYCLE_DAYS)
    iso = date.fromordinal(days + _CYCLE_DAYS).isocalendar()
    return iso.year + (cycles + more - 2) * _CYCLE_YEARS, iso.week, iso.weekday


def format_timestamp(local: datetime, template: str) -> str | None:
    if is_infinite(local):
        return None
    return _format(_fields(local), template)


def format_timestamptz(timestamp: datetime, template: str) -> str | None:
    """Formats a timestamp in the session's time zone."""
    if is_infinite(timestamp):
        return None
    fields = _fields(to_local(timestamp))
    fields.timestamp = timestamp
    return _format(fields, template)


def format_time(clock: time, template: str) -> str | None:
    """Formats a time as the interval since midnight."""
    return format_interval(
        Interval(
            0, 0, ((clock.hour * 60 + clock.minute) * 60 + clock.second) * MICROSECONDS_PER_SECOND + clock.microsecond
        ),
        template,
    )


def format_interval(span: Interval, template: str) -> str | None:
    years = years_of(span)
    months = span.months - years * 12
    sign = -1 if span.microseconds < 0 else 1
    seconds, microsecond = divmod(abs(span.microseconds), MICROSECONDS_PER_SECOND)
    return _format(
        _Fields(
            years,
            months,
            span.days,
            sign * (seconds // 3600),
            sign * (seconds // 60 % 60),
            sign * (seconds % 60),
            sign * microsecond,
            None,
        ),
        template,
    )


def _fields(local: datetime) -> _Fields:
    return _Fields(
        local.year,
        local.month,
        local.day,
        local.hour,
        local.minute,
        local.second,
        local.microsecond,
        local.date(),
    )


def _format(fields: _Fields, template: str) -> str | None:
    if not template:
        return None
    return "".join([part.text if write is None else write(fields, part) for write, part in _steps(template)])


@lru_cache(maxsize=512)
def _steps(template: str) -> list[tuple[Callable[[_Fields, Part], str] | None, Part]]:
    """The parts of a template, each pattern with the function that writes it."""
    return [(_writer(part) if part.is_pattern else None, part) for part in parts_of(template)]


def _writer(part: Part) -> Callable[[_Fields, Part], str]:
    return _ordinal if part.ordinal and part.text.upper() in _COUNTED else _WRITERS[part.text.upper()]


def _ordinal(fields: _Fields, part: Part) -> str:
    text = _WRITERS[part.text.upper()](fields, part)
    suffix = ordinal_suffix(text)
    return text + (suffix.upper() if part.ordinal == "TH" else suffix)


def _number(value: int, columns: int, part: Part) -> str:
    """Pads with leading zeros; a minus takes one more column."""
    if part.fills:
        return str(value)
    return str(value).zfill(columns + (value < 0))


def _name(names: tuple[str, ...], index: int, part: Part, *, is_short: bool = False) -> str:
    name = names[index][:3] if is_short else names[index]
    if part.text.isupper():
        name = name.upper()
    elif part.text.islower():
        name = name.lower()
    return name if part.fills or part.translates or is_short else name.ljust(_NAME_COLUMNS)


def _month(fields: _Fields, part: Part, *, is_short: bool = False) -> str:
    return _name(MONTHS, fields.calendar_day.month - 1, part, is_short=is_short)


def _roman_month(fields: _Fields, part: Part) -> str:
    if not fields.month and not fields.year:
        return ""
    if fields.month:
        month = fields.month - 1 if fields.month > 0 else fields.month + 12
    else:
        month = 11 if fields.year >= 0 else 0  # whole years
    name = ROMAN_MONTHS[month] if part.text == "RM" else ROMAN_MONTHS[month].lower()
    return name if part.fills else name.ljust(4)


def _era(word: str) -> Callable[[_Fields, Part], str]:
    def write(fields: _Fields, part: Part) -> str:
        fields.calendar_day  # noqa: B018 (not of an interval)
        return word if part.text.isupper() else word.lower()

    return write


def _half_day(dots: bool) -> Callable[[_Fields, Part], str]:
    def write(fields: _Fields, part: Part) -> str:
        letter = "P" if fields.hour >= 0 and fields.hour % 24 >= 12 else "A"
        word = f"{letter}.M." if dots else f"{letter}M"
        return word if part.text.isupper() else word.lower()

    return write


def _fraction(digits: int) -> Callable[[_Fields, Part], str]:
    def write(fields: _Fields, _part: Part) -> str:
        shown = abs(fields.microsecond) // 10 ** (6 - digits)
        return f"{'-' if fields.microsecond < 0 and shown else ''}{shown:0{digits}}"

    return write


def _hour12(fields: _Fields, part: Part) -> str:
    hour = abs(fields.hour) % 12 * (-1 if fields.hour < 0 else 1)
    columns = 2 if fields.hour >= 0 else 3
    return _number_in(12 if hour == 0 else hour, columns, part)


def _number_in(value: int, columns: int, part: Part) -> str:
    return str(value) if part.fills else str(value).zfill(columns)


def _low_digits(digits: int, of_week: bool = False) -> Callable[[_Fields, Part], str]:
    def write(fields: _Fields, part: Part) -> str:
        year = fields.iso[0] if of_week else fields.year
        value = abs(year) % 10**digits * (-1 if year < 0 else 1)
        return _number_in(value, digits + (fields.year < 0), part)

    return write


def _century(fields: _Fields, part: Part) -> str:
    if fields.day_of_calendar is None:
        century = abs(fields.year) // 100 * (-1 if fields.year < 0 else 1)
    else:
        century = (fields.year + 99) // 100
    return _number(century, 2, part) if abs(century) <= 99 else str(century)


def _thousands(fields: _Fields, _part: Part) -> str:
    thousands = abs(fields.year) // 1000 * (-1 if fields.year < 0 else 1)
    return f"{thousands},{fields.year - thousands * 1000:03}"


def _quarter(fields: _Fields, _part: Part) -> str:
    if not fields.month:
        return ""
    return str(int((fields.month - 1) / 3) + 1)


def _offset(fields: _Fields, part: Part) -> str:
    fields.calendar_day  # noqa: B018 (not of an interval)
    sign, seconds = "-" if fields.offset_seconds < 0 else "+", abs(fields.offset_seconds)
    match part.text.upper():
        case "TZH":
            return f"{sign}{seconds // 3600:02}"
        case "TZM":
            return f"{seconds % 3600 // 60:02}"
    hours = sign + (str(seconds // 3600) if part.fills else f"{seconds // 3600:02}")
    return hours + (f":{seconds % 3600 // 60:02}" if seconds % 3600 else "")


def _zone(fields: _Fields, part: Part) -> str:
    fields.calendar_day  # noqa: B018 (not of an interval)
    return fields.zone_name if part.text == "TZ" else fields.zone_name.lower()


def _seconds_of_day(fields: _Fields, _part: Part) -> str:
    return str((fields.hour * 60 + fields.minute) * 60 + fields.second)


def _julian(fields: _Fields, _part: Part) -> str:
    return str(fields.calendar_day.toordinal() + JULIAN_DAY_OF_ORDINAL_0)


_WRITERS: dict[str, Callable[[_Fields, Part], str]] = {
    "A.D.": _era("A.D."),
    "B.C.": _era("A.D."),
    "AD": _era("AD"),
    "BC": _era("AD"),
    "A.M.": _half_day(True),
    "P.M.": _half_day(True),
    "AM": _half_day(False),
    "PM": _half_day(False),
    "CC": _century,
    "Q": _quarter,
    "RM": _roman_month,
    "OF": _offset,
    "TZH": _offset,
    "TZM": _offset,
    "TZ": _zone,
    "HH": _hour12,
    "HH12": _hour12,
    "HH24": lambda f, p: _number(f.hour, 2, p),
    "MI": lambda f, p: _number(f.minute, 2, p),
    "SS": lambda f, p: _number(f.second, 2, p),
    "SSSS": _seconds_of_day,
    "SSSSS": _seconds_of_day,
    "MS": _fraction(3),
    "US": _fraction(6),
    **{f"FF{digits}": _fraction(digits) for digits in range(1, 7)},
    "MONTH": _month,
    "MON": lambda f, p: _month(f, p, is_short=True),
    "MM": lambda f, p: _number(f.month, 2, p),
    "DAY": lambda f, p: _name(DAYS, f.calendar_day.isoweekday() % 7, p),
    "DY": lambda f, p: _name(DAYS, f.calendar_day.isoweekday() % 7, p, is_short=True),
    "DDD": lambda f, p: _number_in(f.day_of_year, 3, p),
    "DD": lambda f, p: _number_in(f.day, 2, p),
    "D": lambda f, p: str(f.calendar_day.isoweekday() % 7 + 1),
    "ID": lambda f, p: str(f.calendar_day.isoweekday()),
    "IDDD": lambda f, p: _number_in((f.iso[1] - 1) * 7 + f.iso[2], 3, p),
    "IW": lambda f, p: _number_in(f.iso[1], 2, p),
    "WW": lambda f, p: _number_in(int((f.day_of_year - 1) / 7) + 1, 2, p),
    "W": lambda f, p: str(int((f.day - 1) / 7) + 1),
    "J": _julian,
    "FX": lambda f, p: "",
    "Y,YYY": _thousands,
    "YYYY": lambda f, p: _number(f.year, 4, p),
    "YYY": _low_digits(3),
    "YY": _low_digits(2),
    "Y": _low_digits(1),
    "IYYY": lambda f, p: _number_in(f.iso[0], 4 + (f.year < 0), p),
    "IYY": _low_digits(3, True),
    "IY": _low_digits(2, True),
    "I": _low_digits(1, True),
}
# th and TH have an effect after these patterns only.
_COUNTED = set(_WRITERS) - {
    "A.D.",
    "B.C.",
    "AD",
    "BC",
    "A.M.",
    "P.M.",
    "AM",
    "PM",
    "OF",
    "TZH",
    "TZM",
    "TZ",
    "MONTH",
    "MON",
    "DAY",
    "DY",
    "RM",
    "FX",
}
