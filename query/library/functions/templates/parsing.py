"""to_date() and to_timestamp(), which read text by PostgreSQL's patterns.

    to_timestamp('29 Feb 2024 08:05', 'DD Mon YYYY HH24:MI')   ->   2024-02-29 08:05

A field takes as many digits as its pattern has letters, or all digits if the next part cannot begin with one. The text
may have more or fewer blanks and separators than the pattern, unless the pattern begins with FX. The fields are
combined at the end; a day of the year, a week or a Julian day can replace month and day.
"""

from __future__ import annotations

import calendar
import re
from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta

from msgspec import Struct, field

from phantomdb.query import context
from phantomdb.query._ext.values.kernels import DAYS, MONTHS, ROMAN_MONTHS, in_utc
from phantomdb.query.errors import DatetimeOutOfRange, FeatureNotSupported, InvalidDatetime
from phantomdb.query.functions.datetimes.fields import JULIAN_DAY_OF_ORDINAL_0
from phantomdb.query.library.functions.templates.format_patterns import Part
from phantomdb.query.library.functions.templates.formatting import parts_of
from phantomdb.query.library.functions.templates.usual_templates import usual_reader
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values.lengths import admit_template
from phantomdb.query.values.numbers import capped_int

_MAX_OFFSET_HOURS = 15
_INT = pattern(r"[ \t\n\v\f\r]*[+-]?[0-9]+")
_NAMED = {
    "A.D.": ("a.d.", "b.c."),
    "B.C.": ("a.d.", "b.c."),
    "AD": ("ad", "bc"),
    "BC": ("ad", "bc"),
    "A.M.": ("a.m.", "p.m."),
    "P.M.": ("a.m.", "p.m."),
    "AM": ("am", "pm"),
    "PM": ("am", "pm"),
    "MONTH": tuple(name.lower() for name in MONTHS),
    "MON": tuple(name[:3].lower() for name in MONTHS),
    "DAY": tuple(name.lower() for name in DAYS),
    "DY": tuple(name[:3].lower() for name in DAYS),
    # a longer pattern stands before a shorter one that begins it
    "RM": tuple(name.lower() for name in reversed(ROMAN_MONTHS)),
}
_NO_DIGITS = {*_NAMED, "FX", "OF", "TZH", "TZ"}
_ISO_WEEK = {"IYYY", "IYY", "IY", "I", "IDDD", "ID", "IW"}
_GREGORIAN = {"D", "DDD", "DD", "MONTH", "MON", "MM", "RM", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y"}
# Pattern -> (the field that it sets, characters)
_NUMBERS = {
    "HH": ("hour", 2),
    "HH12": ("hour", 2),
    "HH24": ("hour", 2),
    "MI": ("minute", 2),
    "SS": ("second", 2),
    "SSSS": ("second_of_day", 4),
    "SSSSS": ("second_of_day", 5),
    "MM": ("month", 2),
    "DD": ("day", 2),
    "DDD": ("day_of_year", 3),
    "IDDD": ("day_of_year", 3),
    "D": ("weekday", 1),
    "ID": ("weekday", 1),
    "WW": ("week", 2),
    "IW": ("week", 2),
    "W": ("week_of_month", 1),
    "CC": ("century", 2),
    "J": ("julian", 1),
    "YYYY": ("year", 4),
    "YYY": ("year", 3),
    "YY": ("year", 2),
    "Y": ("year", 1),
    "IYYY": ("year", 4),
    "IYY": ("year", 3),
    "IY": ("year", 2),
    "I": ("year", 1),
    "TZM": ("offset_minutes", 2),
    "Q": ("", 1),
}
_FRACTIONS = {
    "MS": ("millisecond", 3),
    "US": ("microsecond", 6),
    **{f"FF{digits}": ("microsecond", digits) for digits in range(1, 7)},
}


class _Fields(Struct):
    """The values of the fields. As in PostgreSQL, 0 means that the field is missing."""

    values: dict[str, int] = field(default_factory=dict)
    convention: str = ""  # "ISO week", "Gregorian"
    year_digits: int = 0
    has_12_hours: bool = False
    offset_sign: int = 0
    fraction_digits: int = 6  # FF1 to FF6: the digits to which the timestamp is rounded

    def get(self, name: str) -> int:
        return self.values.get(name, 0)

    def put(self, name: str, written: int, part: Part, meant: int | None = None) -> None:
        """Stores `meant` (None: `written`). A field that has a value already must have the same one."""
        if name and self.values.get(name, 0) not in (0, written):
            raise InvalidDatetime(f'conflicting values for "{part.text}" field in formatting string')
        if name:
            self.values[name] = written if meant is None else meant


class _Reader:
    def __init__(self, text: str, parts: Sequence[Part]) -> None:
        self.text, self.parts, self.at, self.fields = text, parts, 0, _Fields()

    def skip_blanks(self) -> int:
        start = self.at
        while self.at < len(self.text) and self.text[self.at].isspace():
            self.at += 1
        return self.at - start

    def read(self) -> _Fields:
        is_fixed, skipped = False, 0  # skipped: characters of the text beyond those of the pattern
        for index, part in enumerate(self.parts):
            if self.at >= len(self.text):
                break
            if not is_fixed and part.text.upper() != "FX" and (part.is_pattern or index == 0):
                skipped += self.skip_blanks()
            if part.is_space or part.is_separator:
                if is_fixed:
                    self.at += 1
                else:
                    skipped -= 1
                    if self.at < len(self.text) and _is_filler(self.text[self.at]):
                        self.at, skipped = self.at + 1, skipped + 1
            elif not part.is_pattern:
                if not is_fixed and skipped > 0:
                    skipped -= 1
                else:
                    self.at += 1
            else:
                if part.text.upper() == "FX":
                    is_fixed = True
                else:
                    self.field(index, part, skipped)
                skipped = 0 if is_fixed else self.skip_blanks()
        return self.fields

    def field(self, index: int, part: Part, skipped: int) -> None:
        name, fields = part.text.upper(), self.fields
        convention = "ISO week" if name in _ISO_WEEK else "Gregorian" if name in _GREGORIAN else ""
        if convention and fields.convention not in ("", convention):
            raise InvalidDatetime("invalid combination of date conventions")
        fields.convention = convention or fields.convention
        if name in _NAMED:
            self.named(name, part)
        elif name in _FRACTIONS:
            target, digits = _FRACTIONS[name]
            value, length = self.number(index, part, digits)
            # .25 and .250 are the same
            fields.put(target, value, part, value * 10 ** max((3 if name == "MS" else 6) - length, 0))
            fields.fraction_digits = digits if name.startswith("FF") else fields.fraction_digits
            self.ordinal(part)
        elif name == "TZH":
            if self.text[self.at] in "+- ":
                fields.offset_sign = -1 if self.text[self.at] == "-" else 1
                self.at += 1
            else:
                fields.offset_sign = -1 if skipped > 0 and self.text[self.at - 1] == "-" else 1
            fields.put("offset_hours", self.number(index, part, 2)[0], part)
        elif name == "Y,YYY":
            match = re.compile(r"\s*([+-]?\d+),\s*([+-]?\d{1,3})").match(self.text, self.at)
            if match is None:
                raise InvalidDatetime('invalid input string for "Y,YYY"')
            fields.put("year", capped_int(match[1]) * 1000 + int(match[2]), part)
            fields.year_digits, self.at = 4, match.end()
            self.ordinal(part)
        elif name in _NUMBERS:
            self.counted(name, index, part)
        else:
            raise FeatureNotSupported(f'formatting field "{part.text}" is only supported in to_char')

    def counted(self, name: str, index: int, part: Part) -> None:
        target, digits = _NUMBERS[name]
        value, length = self.number(index, part, digits)
        fields, meant = self.fields, value
        if target == "hour":
            fields.has_12_hours |= name != "HH24"
        elif target == "offset_minutes":
            fields.offset_sign = fields.offset_sign or 1
        elif name == "ID":
            meant = value + 1 if value < 7 else 1
        elif target == "year":
            if digits < 4 and length < 4:
                meant = _year_near_2020(value)
            fields.year_digits = digits
        fields.put(target, value, part, meant)
        self.ordinal(part)

    def ordinal(self, part: Part) -> None:
        self.at += 2 if part.ordinal else 0

    def named(self, name: str, part: Part) -> None:
        rest = self.text[self.at : self.at + 12].lower()
        choices = _NAMED[name]
        index = next((index for index, choice in enumerate(choices) if rest.startswith(choice)), None)
        if index is None:
            raise self.refused(part)
        self.at += len(choices[index])
        if name in ("A.M.", "P.M.", "AM", "PM"):
            self.fields.put("is_afternoon", index, part)
            self.fields.has_12_hours = True
        elif name in ("A.D.", "B.C.", "AD", "BC"):
            self.fields.put("is_before_christ", index, part)
        elif name in ("DAY", "DY"):
            self.fields.put("weekday", index, part, index + 1)
        else:
            self.fields.put("month", 12 - index if name == "RM" else index + 1, part)

    def refused(self, part: Part) -> InvalidDatetime:
        word = self.text[self.at :].split(" ")[0]
        return InvalidDatetime(f'invalid value "{word}" for "{part.text}"')

    def number(self, index: int, part: Part, digits: int) -> tuple[int, int]:
        """(value, number of characters read)"""
        start = self.at
        if part.fills or self.is_followed_by_no_digit(index):
            match = _INT.match(self.text, start)
        else:
            self.skip_blanks()
            window = self.text[self.at : self.at + digits]
            if len(window) < digits:
                raise InvalidDatetime(f'source string too short for "{part.text}" formatting field')
            match = _INT.match(window)
            if match is not None and match.end() < digits:
                raise InvalidDatetime(f'invalid value "{window}" for "{part.text}"')
        if match is None:
            raise InvalidDatetime(f'invalid value "{self.text[self.at : self.at + digits]}" for "{part.text}"')
        self.at = match.end() if match.string is self.text else self.at + match.end()
        value = int(match.group()) if len(match.group()) < 20 else 1 << 40
        if not -(1 << 31) <= value < 1 << 31:
            raise DatetimeOutOfRange(f'value for "{part.text}" in source string is out of range')
        return value, self.at - start

    def is_followed_by_no_digit(self, index: int) -> bool:
        if self.parts[index].ordinal or index + 1 == len(self.parts):
            return True
        after = self.parts[index + 1]
        return after.text.upper() in _NO_DIGITS if after.is_pattern else not after.text.isdigit()


def _is_filler(letter: str) -> bool:
    return letter.isspace() or ("!" <= letter <= "~" and not letter.isalnum())


def _year_near_2020(year: int) -> int:
    """The full year that two or three digits stand for: the one nearest to 2020."""
    for limit, base in ((70, 2000), (100, 1900), (520, 2000), (1000, 1000)):
        if year < limit:
            return year + base
    return year


def _out_of_range(text: str) -> DatetimeOutOfRange:
    return DatetimeOutOfRange(f'date/time field value out of range: "{text}"')


def _year(fields: _Fields) -> int:
    """The year; 0 if it is missing. Years before 1 count down from 0."""
    century, year = fields.get("century"), fields.get("year")
    is_before = bool(fields.get("is_before_christ"))
    if year and not (century and fields.year_digits <= 2):
        year = -year if is_before else year
        return year + 1 if year < 0 else year
    if is_before:
        century = -century
    if not century:
        return 0
    if year:
        low = year % 100
        if low:
            return low + (century - 1) * 100 if century >= 0 else (century + 1) * 100 - low + 1
        return century * 100 + (0 if century >= 0 else 1)
    return (century - 1) * 100 + 1 if century >= 0 else century * 100 + 1


def _iso_week_start(year: int, week: int) -> int:
    """The ordinal of the week's Monday."""
    new_year = date(year, 1, 4).toordinal()
    return new_year - (new_year - 1) % 7 + (week - 1) * 7


def _day(fields: _Fields, text: str) -> date:
    year, month, day = _year(fields), 1, 1
    day_of_year, weekday, week = fields.get("day_of_year"), fields.get("weekday"), fields.get("week")
    is_iso = fields.convention == "ISO week"
    ordinal = fields.get("julian") - JULIAN_DAY_OF_ORDINAL_0 if fields.get("julian") else None
    if week and is_iso:
        if not 1 <= year <= 9999:
            raise _out_of_range(text)
        # weekday 1 is Sunday, which ends the week
        ordinal = _iso_week_start(year, week) + ((weekday + 5) % 7 if weekday else 0)
    elif week:
        day_of_year = (week - 1) * 7 + 1
    if ordinal is not None:
        if not 1 <= ordinal <= date.max.toordinal():
            raise _out_of_range(text)
        told = date.fromordinal(ordinal)
        year, month, day = told.year, told.month, told.day
    if fields.get("week_of_month"):
        fields.values["day"] = (fields.get("week_of_month") - 1) * 7 + 1
    month, day = fields.get("month") or month, fields.get("day") or day
    if day_of_year and (month <= 1 or day <= 1):
        if not year:
            raise InvalidDatetime("cannot calculate day of year without year information")
        if not 1 <= year <= 9999:
            raise _out_of_range(text)
        if is_iso:
            told = _ordinal(_iso_week_start(year, 1) + day_of_year - 1, text)
            year, month, day = told.year, told.month, told.day
        elif not 1 <= day_of_year <= 365 + calendar.isleap(year):
            raise _out_of_range(text)
        else:
            told = date(year, 1, 1) + timedelta(days=day_of_year - 1)
            month, day = (told.month if month <= 1 else month), (told.day if day <= 1 else day)
    if not year and fields.values.keys().isdisjoint(("year", "century")):
        year = 1  # for PostgreSQL's 1 BC, since those who give no year ask for the month or the time of day
        if fields.get("month") or fields.get("day"):
            context.warn("a date without a year gets the year 1, where PostgreSQL takes 1 BC; give the year")
    try:
        return date(year, month, day)
    except (ValueError, OverflowError):
        raise _out_of_range(text) from None


def _ordinal(ordinal: int, text: str) -> date:
    try:
        return date.fromordinal(ordinal)
    except (ValueError, OverflowError):
        raise _out_of_range(text) from None


def _microseconds(fields: _Fields, text: str) -> int:
    minutes, second = divmod(fields.get("second_of_day"), 60)
    hour, minute = divmod(minutes, 60)
    hour, minute = fields.get("hour") or hour, fields.get("minute") or minute
    second = fields.get("second") or second
    if fields.has_12_hours:
        if not 1 <= hour <= 12:
            raise InvalidDatetime(f'hour "{hour}" is invalid for the 12-hour clock')
        hour = hour % 12 + (12 if fields.get("is_afternoon") else 0)
    fraction = fields.get("millisecond") * 1000 + fields.get("microsecond")
    if not (0 <= hour < 24 and 0 <= minute < 60 and 0 <= second < 60 and 0 <= fraction < 1_000_000):
        raise _out_of_range(text)
    return ((hour * 60 + minute) * 60 + second) * 1_000_000 + fraction


def _read(text: str, template: str) -> _Fields:
    admit_template(len(template))
    return _Reader(text, parts_of(template)).read()


def parse_date(text: str, template: str) -> date:
    """Reads a date by a template, for to_date(). Raises InvalidDatetime if the text does not follow the template, or
    its fields conflict. Raises DatetimeOutOfRange if the date does not exist, or is outside the years 1 to 9999."""
    if (local := usual_reader(template)(text)) is not None:
        return local.date()
    fields = _read(text, template)
    _microseconds(fields, text)
    return _day(fields, text)


def parse_timestamp(text: str, template: str) -> datetime:
    """Reads a timestamp in the session's zone, or at the offset that TZH reads. Errors as of parse_date()."""
    if (local := usual_reader(template)(text)) is not None:
        return in_utc(local)
    fields = _read(text, template)
    day = _day(fields, text)
    step = 10 ** (6 - fields.fraction_digits)
    microseconds = (_microseconds(fields, text) + step // 2) // step * step
    try:
        local = datetime(day.year, day.month, day.day) + timedelta(microseconds=microseconds)
    except OverflowError:
        raise _out_of_range(text) from None
    if not fields.offset_sign:
        return in_utc(local)
    hours, minutes = fields.get("offset_hours"), fields.get("offset_minutes")
    if not (0 <= hours <= _MAX_OFFSET_HOURS and 0 <= minutes < 60):
        raise _out_of_range(text)
    try:
        return (local - fields.offset_sign * timedelta(hours=hours, minutes=minutes)).replace(tzinfo=UTC)
    except OverflowError:
        raise _out_of_range(text) from None
