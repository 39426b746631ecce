"""Reads the usual arguments of to_date() and to_timestamp() by one regular expression for each template.

    'DD Mon YYYY HH24:MI'    '29 Feb 2024 08:05'

A usual template has a whole date, and perhaps the leading fields of a time, in any order. A usual text has the very
separators of its template. All others, and all errors, are left to parsing.py, which takes many times as long.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import datetime
from functools import lru_cache
from operator import call
from typing import Any

from phantomdb.query._ext.values.kernels import MONTHS
from phantomdb.query.library.functions.templates.formatting import parts_of

_FIELDS = ("year", "month", "day", "hour", "minute", "second", "microsecond")  # as datetime() takes them
_MONTHS = {name[:3].lower(): number for number, name in enumerate(MONTHS, 1)}
_TWO_DIGITS = "[0-9]{1,2}+"


def _month(name: str) -> int:
    return _MONTHS[name[:3].lower()]


def _microseconds(digits: str) -> int:
    return int(digits.ljust(6, "0"))


# Pattern -> (its field, the expression for its text, what makes a number of that)
_PATTERNS: dict[str, tuple[str, str, Callable[[str], Any]]] = {
    "YYYY": ("year", "[0-9]{4}", int),
    "MM": ("month", _TWO_DIGITS, int),
    "MON": ("month", "|".join(_MONTHS), _month),
    "MONTH": ("month", "|".join(MONTHS), _month),
    "DD": ("day", _TWO_DIGITS, int),
    "HH24": ("hour", _TWO_DIGITS, int),
    "MI": ("minute", _TWO_DIGITS, int),
    "SS": ("second", _TWO_DIGITS, int),
    "MS": ("microsecond", "[0-9]{3}", _microseconds),
    "US": ("microsecond", "[0-9]{6}", _microseconds),
}


@lru_cache(maxsize=512)
def usual_reader(template: str) -> Callable[[str], datetime | None]:
    """Returns the function that reads a local time by the template. It gives None for what is not usual."""
    expression, conversions = "", dict[str, Callable[[str], Any]]()
    for part in parts_of(template):
        if part.is_space or part.is_separator or (not part.is_pattern and part.text.isalpha()):
            expression += re.escape(part.text)
            continue
        known = _PATTERNS.get(part.text.upper())
        if known is None or known[0] in conversions or part.fills or part.ordinal:
            return lambda _text: None
        field, written, conversions[field] = known
        expression += f"(?P<{field}>{written})"
    fields = _FIELDS[: len(conversions)]
    if "day" not in fields or conversions.keys() != set(fields):
        return lambda _text: None
    match, in_order = re.compile(expression, re.ASCII | re.IGNORECASE).fullmatch, [conversions[name] for name in fields]

    def read(text: str) -> datetime | None:
        if (found := match(text)) is None:
            return None
        try:
            return datetime(*map(call, in_order, found.group(*fields)))
        except ValueError:
            return None

    return read
