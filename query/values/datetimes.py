"""Reads dates and times as PostgreSQL does, and writes them in its ISO form; styles.py has the others.

A text is cut into fields. Each field tells by its form what it is (a clock, a date in one of several orders, a month's
name, a zone, BC, am); the values of all fields are combined at the end. Timestamps are those of Python's datetime,
years 1 to 9999, and infinity (query/values/infinite.py); PostgreSQL's other years raise DatetimeOutOfRange.
"""

from __future__ import annotations

import datetime
import re
from decimal import Decimal
from typing import Any

from msgspec import Struct

from phantomdb.query import context
from phantomdb.query._ext.values import is_infinite
from phantomdb.query._ext.values.kernels import in_utc, to_local
from phantomdb.query.errors import (
    DatetimeOutOfRange,
    InvalidDatetime,
    InvalidParameterValue,
    InvalidZoneDisplacement,
    QueryError,
)
from phantomdb.query.support.pattern import pattern
from phantomdb.query.support.time_zones import abbreviated, abbreviations, zone_named
from phantomdb.query.values import Kind, Type

MONTHS = {
    name: number
    for number, names in enumerate(
        (
            ("jan", "january"),
            ("feb", "february"),
            ("mar", "march"),
            ("apr", "april"),
            ("may",),
            ("jun", "june"),
            ("jul", "july"),
            ("aug", "august"),
            ("sep", "sept", "september"),
            ("oct", "october"),
            ("nov", "november"),
            ("dec", "december"),
        ),
        1,
    )
    for name in names
}
_DAYS = {
    "sun",
    "sunday",
    "mon",
    "monday",
    "tue",
    "tues",
    "tuesday",
    "wed",
    "weds",
    "wednesday",
    "thu",
    "thur",
    "thurs",
    "thursday",
    "fri",
    "friday",
    "sat",
    "saturday",
}
_CLOCKS = ("time", "time with time zone")
_IGNORED = {"at", "on", "t"}
_RELATIVE = pattern(r"(?i)\b(now|today|tomorrow|yesterday)\b")
_DATETIME_KINDS = {Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ}
MICROSECONDS_PER_DAY = 86_400_000_000

_LENGTH_MAX = 4000  # of a text, without its blanks; PostgreSQL takes some 150, and int() refuses more digits
_FIELD = pattern(
    r"""
      (?P<clock>\d{1,2}:\d{1,2}(?::\d{1,2}(?:[.]\d*)?)?)
    | (?P<julian>j\d{1,8}(?:[.]\d+)?(?!\d))
    | (?P<joined>\d+[-/. ]?[a-z]{3,9}[-/. ]?\d+|[a-z]{3,9}-\d+-\d+)
    | (?P<dashed>\d+-\d+-\d+|\d+/\d+/\d+|\d+[.]\d+[.]\d+)
    | (?P<offset>[+-]\d{1,2}:\d{2}(?::\d{2})?|[+-]\d{1,4}(?!\d))
    | (?P<number>\d+(?:[.]\d+)?)
    | (?P<word>[a-z][a-z_]*(?:/[a-z_+-]+\d*)*)
    | (?P<blank>[\s,]+)
    """,
    re.VERBOSE | re.ASCII,
)


class _Parts(Struct):
    year: int | None = None
    month: int | None = None
    day: int | None = None
    day_of_year: int | None = None
    is_year_first: bool = False
    is_julian: bool = False
    clock: int | None = None  # microseconds since midnight
    is_afternoon: bool | None = None
    is_before_christ: bool = False
    offset: int | None = None  # seconds east of Greenwich
    zone: datetime.tzinfo | None = None
    special: str | None = None


def invalid_text(text: str, kind: str) -> InvalidDatetime:
    return InvalidDatetime(f'invalid input syntax for type {kind}: "{text}"')


def _out_of_range(text: str) -> DatetimeOutOfRange:
    return DatetimeOutOfRange(f'date/time field value out of range: "{text}"')


def _clock(hours: str, minutes: str, seconds: str, text: str) -> int:
    whole, _, fraction = seconds.partition(".")
    hour, minute, second = int(hours), int(minutes), int(whole or 0)
    microsecond = int((Decimal("0." + fraction) * 1_000_000).quantize(Decimal(1))) if fraction else 0
    clock = ((hour * 60 + minute) * 60 + second) * 1_000_000 + microsecond
    if minute > 59 or second > 60 or hour > 24 or clock > MICROSECONDS_PER_DAY:
        raise _out_of_range(text)
    return clock


def _offset(field: str, text: str) -> int:
    digits = field[1:].split(":")
    if len(digits) == 1 and len(field) > 3:
        digits = [field[1:-2], field[-2:]]
    hours, minutes, seconds = (int(part) for part in (*digits, "0", "0")[:3])
    if hours > 15 or minutes > 59 or seconds > 59:
        raise InvalidZoneDisplacement(f'time zone displacement out of range: "{text}"')
    return (-1 if field[0] == "-" else 1) * (hours * 3600 + minutes * 60 + seconds)


def _year(digits: str) -> int:
    value = int(digits[:9])
    if len(digits) <= 2:
        return value + (2000 if value < 70 else 1900)
    return value


def _parse(text: str, kind: str) -> _Parts:
    parts, position = _Parts(), 0
    loose: list[str] = []
    lowered = text.strip().lower()
    if not lowered or (len(lowered) > _LENGTH_MAX and len("".join(lowered.split())) > _LENGTH_MAX):
        raise invalid_text(text, kind)
    if lowered in ("infinity", "-infinity") and kind not in _CLOCKS:
        raise _IsInfinite(-1 if lowered[0] == "-" else 1)
    lowered = re.sub(r"(?<=\d)t(?=\d)", " ", lowered)  # 2004-10-19T10:23
    while position < len(lowered):
        match = _FIELD.match(lowered, position)
        if match is None:
            raise invalid_text(text, kind)
        position, field = match.end(), match.group()
        match match.lastgroup:
            case "clock" if parts.clock is None:
                hours, minutes, *seconds = field.split(":")
                parts.clock = _clock(hours, minutes, seconds[0] if seconds else "", text)
            case "julian" if parts.day is None and parts.year is None:
                _julian(parts, field[1:], text)
            case "dashed" if parts.day is None and parts.year is None:
                _dashed(parts, re.split(r"[-/.]", field), text, kind)
            case "joined" if parts.day is None and parts.month is None:
                _joined(parts, field, text, kind)
            case "offset" if parts.offset is None and (
                parts.clock is not None or field[0] == "+" or parts.is_julian or lowered[match.start() - 1] == " "
            ):
                is_posix = parts.zone is not None and lowered[match.start() - 1].isalpha()  # GMT+4 is behind UTC
                parts.offset = -_offset(field, text) if is_posix else _offset(field, text)
            case "number":
                _number(parts, loose, field, text, kind)
            case "word":
                _word(parts, field, text, kind)
            case "blank":
                pass
            case _:
                raise invalid_text(text, kind)
    if loose:
        _fill_in(parts, loose, text, kind)
    return parts


_ORDERS = {"MDY": ("month", "day", "year"), "DMY": ("day", "month", "year"), "YMD": ("year", "month", "day")}


def _order() -> str:
    """The order of the fields in a date that does not tell it, by the setting DateStyle."""
    styles = context.styles()
    return "MDY" if styles is None else styles.order


def _fill_in(parts: _Parts, numbers: list[str], text: str, kind: str) -> None:
    """Gives the numbers to the fields of the date that have no value yet."""
    order = "YMD" if parts.is_year_first else _order()
    missing = [name for name in _ORDERS[order] if getattr(parts, name) is None]
    if len(numbers) > len(missing):
        raise invalid_text(text, kind)
    for name, digits in zip(missing, numbers, strict=False):
        setattr(parts, name, _year(digits) if name == "year" else int(digits))


def _dashed(parts: _Parts, numbers: list[str], text: str, kind: str) -> None:
    first, second, third = numbers
    if len(first) >= 3:
        parts.year, parts.month, parts.day = _year(first), int(second), int(third)
    elif len(second) <= 2:
        _fill_in(parts, numbers, text, kind)
    else:
        raise invalid_text(text, kind)


def _joined(parts: _Parts, field: str, text: str, kind: str) -> None:
    """1999-Jan-08, 08-Jan-1999, Jan-08-1999."""
    pieces = re.findall(r"\d+|[a-z]+", field)
    name = next(piece for piece in pieces if piece.isalpha())
    numbers = [piece for piece in pieces if not piece.isalpha()]
    if name not in MONTHS or len(numbers) != 2:
        raise invalid_text(text, kind)
    parts.month = MONTHS[name]
    day, year = reversed(numbers) if len(numbers[0]) > 2 or (_order() == "YMD" and len(numbers[1]) <= 2) else numbers
    parts.day, parts.year = int(day), _year(year)


def _number(parts: _Parts, loose: list[str], field: str, text: str, kind: str) -> None:
    whole, point, fraction = field.partition(".")
    is_free = parts.day is None and parts.year is None
    if point and len(whole) == 4 and len(fraction) == 3 and is_free:
        parts.year, parts.day_of_year = int(whole), int(fraction)  # 1999.008
    elif len(whole) == 8 and not point and is_free:
        parts.year, parts.month, parts.day = int(whole[:4]), int(whole[4:6]), int(whole[6:])
    elif len(whole) == 6 and not point and is_free and kind != "time":
        parts.year, parts.month, parts.day = _year(whole[:2]), int(whole[2:4]), int(whole[4:])
    elif len(whole) == 6 and parts.clock is None:
        parts.clock = _clock(whole[:2], whole[2:4], whole[4:] + point + fraction, text)
    elif len(whole) == 4 and not point and parts.clock is None and (kind == "time" or parts.year is not None):
        parts.clock = _clock(whole[:2], whole[2:], "", text)
    elif point:
        raise invalid_text(text, kind)
    elif len(whole) >= 3 and parts.year is None:
        parts.year, parts.is_year_first = _year(whole), not loose
    elif len(whole) >= 3:
        raise invalid_text(text, kind)
    else:
        loose.append(whole)


def _word(parts: _Parts, word: str, text: str, kind: str) -> None:
    if word in MONTHS:
        if parts.month is not None:
            # _prepare() has put the month of "8 January" first, so this is a second month
            raise invalid_text(text, kind)
        parts.month = MONTHS[word]
    elif word in ("am", "pm"):
        parts.is_afternoon = word == "pm"
    elif word in ("bc", "ad"):
        parts.is_before_christ = word == "bc"
    elif word in ("now", "today", "tomorrow", "yesterday", "epoch"):
        parts.special = word
    elif word == "allballs":
        parts.clock, parts.offset = 0, 0
    elif word.upper() in abbreviations():
        parts.zone = abbreviated(word.upper())
    elif word in _DAYS or word in _IGNORED:
        pass
    else:
        try:
            parts.zone = zone_named(word)
        except InvalidParameterValue:
            if "/" in word:
                raise InvalidParameterValue(f'time zone "{word}" not recognized') from None
            raise invalid_text(text, kind) from None


def _julian(parts: _Parts, number: str, text: str) -> None:
    """J2451187 is a Julian day, and J2451187.5 its noon."""
    whole, point, fraction = number.partition(".")
    try:
        date = datetime.date.fromordinal(int(whole) - 1_721_425)
    except (ValueError, OverflowError):
        raise _out_of_range(text) from None
    parts.year, parts.month, parts.day, parts.is_julian = date.year, date.month, date.day, True
    if point:
        parts.clock = round(Decimal(f"0.{fraction}") * MICROSECONDS_PER_DAY)


def _date(parts: _Parts, text: str, kind: str) -> datetime.date:
    if parts.special is not None:
        if parts.special == "epoch":
            return datetime.date(1970, 1, 1)
        here = context.current().now.astimezone(context.current().zone).date()
        return here + datetime.timedelta({"tomorrow": 1, "yesterday": -1}.get(parts.special, 0))
    if parts.day_of_year is not None and parts.year is not None:
        try:
            day = datetime.date(parts.year, 1, 1) + datetime.timedelta(parts.day_of_year - 1)
        except (ValueError, OverflowError):
            raise _out_of_range(text) from None
        if parts.day_of_year < 1 or day.year != parts.year:
            raise _out_of_range(text)
        return day
    if parts.year is None or parts.month is None or parts.day is None:
        raise invalid_text(text, kind)
    if parts.is_before_christ:
        raise DatetimeOutOfRange(f'years before 1 are not supported: "{text}"')
    try:
        return datetime.date(parts.year, parts.month, parts.day)
    except (ValueError, OverflowError):
        raise _out_of_range(text) from None


def _clock_of(parts: _Parts, text: str) -> int:
    clock = parts.clock or 0
    if parts.is_afternoon is not None:
        if clock >= 13 * 3_600_000_000:
            raise _out_of_range(text)
        clock = clock % (12 * 3_600_000_000) + (12 * 3_600_000_000 if parts.is_afternoon else 0)
    return clock


def _prepare(text: str, kind: str) -> _Parts:
    """Parses a text. A number before a month's name is the day: 8 Jan 1999."""
    swapped = re.sub(
        r"^(\s*(?:[A-Za-z]+,?\s+)?)(\d{1,2})\s+([A-Za-z]{3,9})\b(?!/)",
        lambda m: f"{m[1]}{m[3]} {m[2]}" if m[3].lower() in MONTHS else m[0],
        text,
    )
    try:
        return _parse(swapped, kind)
    except QueryError as error:
        if swapped != text:
            raise type(error)(str(error).replace(swapped, text)) from None
        raise


def is_relative(text: str, type_: Type) -> bool:
    """Whether the text of a date or time, or of an array or range of them, has another value each day, as "today"
    has."""
    inner = type_.innermost
    cast = None if inner.is_primitive else inner.data_type.cast_from(Type(Kind.TEXT))
    has_datetimes = inner.kind in _DATETIME_KINDS or (cast is not None and not cast.is_immutable)
    return has_datetimes and _RELATIVE.search(text) is not None


class _IsInfinite(Exception):
    """The text says infinity. The argument is its sign."""


def _infinite(infinity: _IsInfinite, *, has_clock: bool = False, has_zone: bool = False) -> Any:
    from phantomdb.query.values.infinite import infinite

    return infinite(has_clock, has_zone, infinity.args[0])


def read_date(text: str) -> datetime.date:
    if (plain := _of_iso(text)) is not None:
        return plain.date()
    try:
        return _date(_prepare(text, "date"), text, "date")
    except _IsInfinite as infinity:
        day: datetime.date = _infinite(infinity)
        return day


def read_clock(text: str, kind: str = "time with time zone") -> tuple[int, int | None] | None:
    """(microseconds of the day, seconds east of Greenwich or None); None: the text is "now"."""
    parts = _prepare(text, kind)
    if parts.special == "now":
        return None
    if parts.clock is None:
        raise invalid_text(text, kind)
    offset = parts.offset
    if offset is None and parts.zone is not None:
        if None in (parts.year, parts.month, parts.day):
            timestamp = context.current().now
        else:  # the day decides about summer time
            timestamp = in_utc(_local(text, kind)[0], parts.zone)
        local = timestamp.astimezone(parts.zone)
        offset = round((local.utcoffset() or datetime.timedelta()).total_seconds())
    return _clock_of(parts, text), offset


def read_time(text: str) -> datetime.time:
    reading = read_clock(text, "time")
    if reading is None:
        return context.current().now.astimezone(context.current().zone).time()
    clock, _ = reading
    if clock == MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange(f'the time 24:00:00 is not supported: "{text}"')
    return time_of(clock)


def _local(text: str, kind: str) -> tuple[datetime.datetime, _Parts]:
    parts = _prepare(text, kind)
    if parts.special == "now":
        return context.current().now.astimezone(context.current().zone).replace(tzinfo=None), parts
    date = _date(parts, text, kind)
    try:
        return datetime.datetime.combine(date, datetime.time()) + datetime.timedelta(
            microseconds=_clock_of(parts, text)
        ), parts
    except OverflowError:
        raise DatetimeOutOfRange(f'timestamp out of range: "{text}"') from None


def _of_iso(text: str) -> datetime.datetime | None:
    """A date or timestamp as drivers write it, with its offset if it has one. None: the text needs _parse()."""
    try:
        if not _ISO_TIMESTAMP.fullmatch(text):
            return None
        return _from_iso(text.replace(" +", "+").replace(" -", "-"))
    except ValueError:
        return None


_from_iso = datetime.datetime.fromisoformat
_ISO_TIMESTAMP = pattern(
    r"[12]\d{3}-\d\d-\d\d(?:[ T]\d\d:\d\d:\d\d(?:\.\d{1,6})?(?:Z| ?[+-](?:0\d|1[0-4])(?::[0-5]\d)?)?)?", re.ASCII
)


def read_timestamp(text: str) -> datetime.datetime:
    if (plain := _of_iso(text)) is not None:
        return plain.replace(tzinfo=None) if plain.tzinfo else plain
    try:
        local, parts = _local(text, "timestamp")
    except _IsInfinite as infinity:
        local = _infinite(infinity, has_clock=True)
    return local


def read_timestamptz(text: str) -> datetime.datetime:
    if (plain := _of_iso(text)) is not None:
        return plain if plain.tzinfo is datetime.UTC else in_utc(plain, plain.tzinfo or context.current().zone)
    try:
        local, parts = _local(text, "timestamp with time zone")
    except _IsInfinite as infinity:
        timestamp: datetime.datetime = _infinite(infinity, has_clock=True, has_zone=True)
        return timestamp
    try:
        if parts.special == "epoch":
            return local.replace(tzinfo=datetime.UTC)
        if parts.offset is not None:
            return (local - datetime.timedelta(seconds=parts.offset)).replace(tzinfo=datetime.UTC)
        zone = parts.zone or context.current().zone
        return in_utc(local, zone)
    except OverflowError:
        raise DatetimeOutOfRange(f'timestamp out of range: "{text}"') from None


def local_bound(timestamp: datetime.datetime, sign: int) -> datetime.datetime:
    """The latest (`sign` 1) or earliest (-1) of the local times that `timestamp` has under the offsets of the days
    around it. No local time beyond that is converted to a timestamp on this side of `timestamp`."""
    if is_infinite(timestamp):
        return to_local(timestamp)
    try:
        shifts = [datetime.timedelta(days) for days in range(-2, 3)]
        return (max if sign > 0 else min)([to_local(timestamp + shift) - shift for shift in shifts])
    except (OverflowError, DatetimeOutOfRange):
        from phantomdb.query.values.infinite import infinite

        unbounded: datetime.datetime = infinite(True, False, sign)
        return unbounded


def time_of(clock: int) -> datetime.time:
    """The time at `clock` microseconds since midnight, which are less than a day."""
    seconds, microsecond = divmod(clock, 1_000_000)
    return datetime.time(seconds // 3600, seconds // 60 % 60, seconds % 60, microsecond)


def clock_of(time: datetime.time) -> int:
    return ((time.hour * 60 + time.minute) * 60 + time.second) * 1_000_000 + time.microsecond


# -------------------------------------------------------------------- as text
