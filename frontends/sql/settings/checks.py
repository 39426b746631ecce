"""What a setting is, and the checks of the kinds of values that several settings take."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.query.errors import InvalidParameterValue

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

Check = Callable[[str], str]
Effect = Callable[["Session", str], None]

_TRUE, _FALSE = {"on", "true", "yes", "1", "t", "y"}, {"off", "false", "no", "0", "f", "n"}
_MILLISECONDS = {"us": 0.001, "ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}


class Setting(Struct, frozen=True):
    default: str
    check: Check
    meaning: str
    effect: Effect | None = None
    is_fixed: bool = False  # SET is an error, whatever the value


def fixed(value: str, meaning: str) -> Setting:
    return Setting(value, anything, meaning, is_fixed=True)


def switch(name: str, default: str, meaning: str) -> Setting:
    return Setting(default, partial(boolean, name), meaning)


def only(name: str, value: str, meaning: str) -> Setting:
    return Setting(value, partial(one_of, name, (value,)), meaning)


def is_true(text: str, name: str) -> bool:
    """Reads a boolean setting as PostgreSQL does. May raise InvalidParameterValue."""
    word = text.strip().lower()
    if word in _TRUE:
        return True
    if word in _FALSE:
        return False
    raise InvalidParameterValue(f'parameter "{name}" requires a Boolean value')


def anything(text: str) -> str:
    return text


def boolean(name: str, text: str) -> str:
    return "on" if is_true(text, name) else "off"


def one_of(name: str, choices: Sequence[str], text: str) -> str:
    word = text.strip().lower()
    for choice in choices:
        if choice.lower() == word:
            return choice
    raise InvalidParameterValue(f'invalid value for parameter "{name}": "{text}"; allowed: {", ".join(choices)}')


def whole(name: str, low: int, high: int, text: str) -> str:
    try:
        number = int(text)
    except ValueError:
        raise InvalidParameterValue(f'invalid value for parameter "{name}": "{text}"') from None
    if not low <= number <= high:
        raise InvalidParameterValue(f'{number} is outside the valid range for parameter "{name}" ({low} .. {high})')
    return str(number)


def share(name: str, text: str) -> str:
    try:
        number = float(text)
    except ValueError:
        raise InvalidParameterValue(f'invalid value for parameter "{name}": "{text}"') from None
    if not 0 <= number <= 1:
        raise InvalidParameterValue(f'{text} is outside the valid range for parameter "{name}" (0 .. 1)')
    return f"{number:g}"


def milliseconds(text: str) -> int:
    """Reads a time such as '250', '5s' or '1min'. May raise InvalidParameterValue."""
    text = text.strip()
    digits = text.rstrip("abcdefghijklmnopqrstuvwxyz ")
    factor = _MILLISECONDS.get(text[len(digits) :].strip() or "ms")
    try:
        number = float(digits) * (factor or 0)
    except ValueError:
        number = -1.0
    if factor is None or not 0 <= number < 1 << 31:
        raise InvalidParameterValue(f'invalid value for a time: "{text}"; units are us, ms, s, min, h and d')
    return round(number)


def time_shown(text: str) -> str:
    """Returns a time as PostgreSQL shows it: in the largest unit that leaves it whole."""
    number = milliseconds(text)
    if number == 0:
        return "0"
    unit = next(unit for unit in ("d", "h", "min", "s", "ms") if number % _MILLISECONDS[unit] == 0)
    return f"{number // int(_MILLISECONDS[unit])}{unit}"


def amount(name: str, text: str) -> str:
    """Checks a number, which may have a unit of memory or of time."""
    found = re.fullmatch(r"\s*([+-]?(?:\d++\.?\d*+|\.\d+)(?:[eE][+-]?\d+)?)\s*+(|[kMGT]?B|[um]?s|min|h|d)\s*", text)
    if found is None:
        raise InvalidParameterValue(f'invalid value for parameter "{name}": "{text}"')
    return found[1] + found[2]
