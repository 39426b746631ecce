"""Converts numbers and dates from the spellings of people and spreadsheets to those that our casts read.

    1,234.50   1'234.50   -12        decimal point      1.234,50   1 234,50   0,5        decimal comma
    31.12.2024   31/12/24   1 Feb 2024 9:05 PM   2024/3/5      day first, and month first: 12/31/2024

Each function takes one text and returns None if it has another spelling. Callers pass only a column's distinct texts,
which are usually few.
"""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable, Sequence

from msgspec import Struct

from phantomdb.query.support.normal_forms import normalize

SPACES = " \u00a0\u202f\u2009"
_MINUS = str.maketrans({"\u2212": "-"})
_SEPARATORS = dict.fromkeys(map(ord, SPACES + "'’"))
_EXPONENT = r"(?:[eE][+-]?\d{1,3})?"
_CODE = re.compile(r"\d+[eE]\d+", re.ASCII)  # 20E3 is a code: programs write numbers with a point or a sign there


def _number(thousands: str, point: str) -> re.Pattern[str]:
    """A pattern for numbers whose digits may be grouped in threes (1,234,567), or in twos as in India (12,34,567)."""
    groups = [rf"[1-9]\d{{0,2}}(?:{re.escape(mark)}\d{{3}})+" for mark in (thousands, *SPACES, "'", "\u2019")]
    groups += [r"[1-9]\d?(?:,\d\d)+,\d{3}"] if thousands == "," else []
    return re.compile(rf"[-+\u2212]?(?:{'|'.join(groups)}|0|[1-9]\d*)?(?:{re.escape(point)}\d*)?{_EXPONENT}", re.ASCII)


_WITH_POINT, _WITH_COMMA = _number(",", "."), _number(".", ",")
_HAS_DIGIT = re.compile(r"\d", re.ASCII)


def _narrow(text: str) -> str:
    """Strips blanks, and replaces full-width digits with ASCII."""
    return text.strip() if text.isascii() else normalize("NFKC", text).strip()


def _signed(text: str) -> str:
    """(12) and 12- are -12."""
    text = _narrow(text)
    if text[:1] == "(" and text[-1:] == ")":
        return f"-{text[1:-1]}"
    return f"-{text[:-1]}" if text[-1:] in ("-", "\u2212") and text[:1].isdigit() else text


def has_odd_sign(text: str) -> bool:
    """Whether the number is negative only as accountants write; (1) may as well be a footnote."""
    return text.rstrip()[-1:] in ")-\u2212\uff09\uff0d" and _signed(text) != _narrow(text)


def with_point(text: str) -> str | None:
    """1,234.5 is 1234.5."""
    text = _signed(text)
    if not _WITH_POINT.fullmatch(text) or not _HAS_DIGIT.search(text) or _CODE.fullmatch(text):
        return None
    return text.translate(_MINUS).translate(_SEPARATORS).replace(",", "").removeprefix("+")


def with_comma(text: str) -> str | None:
    """1.234,5 is 1234.5."""
    text = _signed(text)
    if not _WITH_COMMA.fullmatch(text) or not _HAS_DIGIT.search(text) or _CODE.fullmatch(text):
        return None
    return text.translate(_MINUS).translate(_SEPARATORS).replace(".", "").replace(",", ".").removeprefix("+")


ADDRESS = "an address"
_ADDRESS = re.compile(r"(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.|$)){4}", re.ASCII)
_LIST = re.compile(r"[1-9]\d\d(?:[,. ][1-9]\d\d)*", re.ASCII)
_PHONE = re.compile(r"\+(?:\d[ .]?){7,}\d", re.ASCII)


def taken_for(texts: Sequence[str]) -> str | None:
    """What the texts of a column are more likely to be, though each can be read as a number; None: numbers."""
    texts = [text.strip() for text in texts]
    if any(map(_ADDRESS.fullmatch, texts)) and all(_ADDRESS.fullmatch(text) or text.isdecimal() for text in texts):
        return ADDRESS
    if all(map(_LIST.fullmatch, texts)) and any(len(text) > len("123,456") for text in texts):
        return "a list or a code"
    signed = [text for text in texts if text.startswith("+")]
    is_counted = any(text[:1] in "-\u2212" or text == "0" or "," in text or "." in text for text in texts)
    if signed and (
        not is_counted or all(_PHONE.fullmatch(text) and not re.search(r"\.\d\d?$", text) for text in signed)
    ):
        return "a phone number or another code with a sign"
    return None


def is_grouped(text: str, spelling: Spelling) -> bool:
    """Whether the spelling drops marks between the digits of a whole number."""
    read = spelling.read(text)
    return read is not None and "." not in read and not text.strip(SPACES + "()+-\u2212").isdecimal()


_MONTHS = {name: number for number, name in enumerate("jan feb mar apr may jun jul aug sep oct nov dec".split(), 1)}
_MONTH = (
    r"(?P<month>jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sept?(?:ember)?|"
    r"oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)\.?"
)
_CLOCK = (
    r"(?:(?:[T ]|, )\s*(?P<hour>\d{1,2}):(?P<minute>[0-5]\d)(?P<second>:[0-5]\d(?:[.,]\d{1,9})?)?"
    r"(?: ?(?P<half>[ap])\.?m\.?)?(?P<zone>\s?(?:Z|(?:UTC|GMT)(?:[+-]\d{1,2}(?::?\d\d)?)?|"
    r"[+-]\d\d(?::?\d\d)?))?)?"
)
_DATETIME_SPELLINGS = [
    re.compile(day + _CLOCK, re.ASCII | re.IGNORECASE)
    for day in (
        r"(?P<first>\d{1,4})(?P<mark>[-/.])(?P<second_part>\d{1,2})(?P=mark)(?P<last>\d{4}|\d{1,2})",
        rf"(?P<day>\d{{1,2}})(?:st|nd|rd|th)?[ -]{_MONTH}[ ,-]+(?P<year>\d{{4}})",
        rf"{_MONTH} (?P<day>\d{{1,2}})(?:st|nd|rd|th)?,? (?P<year>\d{{4}})",
    )
]
SHORT_YEAR = re.compile(r"(\s*\d{1,2}([-/. ])(?:\d{1,2}|[A-Za-z]{3,9})\2)(\d\d)(?![\d:])")


def with_century(text: str, first_year: int) -> str:
    """Completes a year of two digits to one of the hundred from `first_year` on: 31/12/65 is 31/12/1965 after 1930."""
    if (match := SHORT_YEAR.match(text)) is None:
        return text
    return f"{match[1]}{first_year + (int(match[3]) - first_year) % 100}{text[match.end() :]}"


def _day(match: re.Match[str], day_first: bool) -> tuple[int, int, int] | None:
    """(year, month, day) as the text has them"""
    parts = match.groupdict()
    if "mark" not in parts:
        return int(parts["year"]), _MONTHS[parts["month"][:3].lower()], int(parts["day"])
    first, second, last, mark = parts["first"], parts["second_part"], parts["last"], parts["mark"]
    if len(first) == 4:
        return (int(first), int(second), int(last)) if len(last) <= 2 else None
    if len(first) > 2 or (mark == "." and not day_first):  # nobody writes 12.31.2024
        return None
    if len(last) < 4 and (mark == "-" or len(last) < 2 or (mark == "." and len(first + second) < 4)):
        return None  # 24-03-15 may begin with the year, 10.4.12 may be a version
    year = int(last) if len(last) == 4 else 2000 + int(last)  # only to recognize a date: see with_century()
    return (year, int(second), int(first)) if day_first else (year, int(first), int(second))


_UTC = re.compile("UTC|GMT", re.IGNORECASE)


def _iso_datetime(text: str, day_first: bool) -> str | None:
    text = _narrow(text)
    match = next(filter(None, (spelling.fullmatch(text) for spelling in _DATETIME_SPELLINGS)), None)
    day = None if match is None else _day(match, day_first)
    if match is None or day is None:
        return None
    hour = match["hour"]
    if match["half"]:
        if not 1 <= int(hour) <= 12:
            return None
        hour = str(int(hour) % 12 + (12 if match["half"] in "pP" else 0))
    try:
        date = datetime.date(*day).isoformat()
    except ValueError:
        return None
    if hour is None:
        return date
    if int(hour) > 23:
        return None
    zone = _UTC.sub("", (match["zone"] or "").strip()) or ("Z" if match["zone"] else "")
    zone = re.sub(r"^([+-])(\d)(?!\d)", r"\g<1>0\2", zone)
    second = (match["second"] or ":00").replace(",", ".")
    return f"{date} {int(hour):02}:{match['minute']}{second[:10]}{second[10:].rstrip('0')}{zone}"


_UNIT = re.compile(
    r"(?:[$\u20ac\u00a3\u00a5]|[A-Z]{3} )\s*([-0-9.,]+)|"
    r"([-0-9.,]+)(?:\s*[%$\u20ac\u00a3\u00a5]|\s[^\W\d_]{1,4}[23]?)"
)


def has_unit(text: str) -> bool:
    """12.5 kg, $12.50, 5%"""
    match = _UNIT.fullmatch(text.strip())
    number = match and (match[1] or match[2])
    return bool(number) and (with_point(str(number)) or with_comma(str(number))) is not None


_DAY_LIKE = re.compile(
    r"(?:\d{4}|\d{1,2})([-/.])\d{1,2}\1(?:\d{4}|\d{1,2})(?!\d)"
    r"|\d{1,2}\.? (?:de )?[^\W\d_]{3,10}\.? (?:de )?\d{4}|\d\d:[0-5]\d\.\d$"
)


def looks_like_day(text: str) -> bool:
    """Whether the text may be meant as a date that we cannot parse: 15 mars 2024, 2024-03-15 10:00 CET, or 30:00.1,
    which is what spreadsheets write to CSV for a timestamp with fractional seconds."""
    return _DAY_LIKE.match(text.strip()) is not None


def day_first(text: str) -> str | None:
    """31/12/2024 is 2024-12-31."""
    return _iso_datetime(text, True)


def month_first(text: str) -> str | None:
    """12/31/2024 is 2024-12-31."""
    return _iso_datetime(text, False)


class Spelling(Struct, frozen=True):
    """One way to write numbers or dates. `option` and `value`: how a user selects it."""

    read: Callable[[str], str | None]
    option: str
    value: str
    words: str


POINT = Spelling(with_point, "decimal", ".", "a decimal point")
COMMA = Spelling(with_comma, "decimal", ",", "a decimal comma")
DAY_FIRST = Spelling(day_first, "dates", "dmy", "the day first")
MONTH_FIRST = Spelling(month_first, "dates", "mdy", "the month first")
NUMBERS, DATES = (POINT, COMMA), (DAY_FIRST, MONTH_FIRST)
