"""Reads and writes JSON text as jsonb: each key once, ordered by length, then by bytes; numbers are exact.

Equal documents have equal texts except for zeros at the end of a number. Inside a document null is None; a whole
document that is null is JSON_NULL, since None stands for the absence of a value.
"""

from __future__ import annotations

import datetime
import json
import math
from collections.abc import Callable
from decimal import Decimal
from itertools import accumulate
from typing import Any

from phantomdb.core._ext.codec import encode, to_json_text
from phantomdb.query._ext.text import is_usual, read_usual, write
from phantomdb.query._ext.values import cast_to_text, is_infinite, write_timestamp
from phantomdb.query.errors import (
    InvalidTextRepresentation,
    NumericValueOutOfRange,
    StatementTooComplex,
    UntranslatableCharacter,
)
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import JSON_NULL, NUMERIC, Interval, JsonNull, is_uuid
from phantomdb.query.values.numbers import EXACT, read_digits, write_float

_ENCODE = json.JSONEncoder(ensure_ascii=False).encode
_write_numeric: Callable[[Decimal], str] = cast_to_text(NUMERIC)
_LONGEST_INT = 131_072
_SHORT_NUMBER = 4000  # characters; Python reads whole numbers of up to 4300 digits
DEPTH_MAX = 400  # whatever is stored must reach its readers: a message has 500 levels, and Python 3.11 1,000 frames
_ALL_BUT_BRACKETS = pattern(r'(?s)"(?:[^"\\]++|\\.)*+"?|[^"\[\]{}]++')


def read_number(text: str) -> Decimal:
    """A JSON number, exactly. Raises NumericValueOutOfRange."""
    if len(text) < _SHORT_NUMBER and text[0] != "-" and "e" not in text and "E" not in text:
        return Decimal(text)
    value = read_digits(text)
    if value and not -16_383 <= value.adjusted() < _LONGEST_INT:
        raise NumericValueOutOfRange("value overflows numeric format")
    exponent = value.as_tuple().exponent
    assert isinstance(exponent, int)
    value = EXACT.quantize(value, Decimal(1)) if exponent > 0 else value
    return value if value else value.copy_abs()


def read_fraction(text: str) -> float | Decimal:
    """A JSON number with a point or an exponent: a double, unless the shortest text of that double is another number.
    Raises ValueError beyond the range of doubles."""
    number = float(text)
    if math.isinf(number) or (not number and text.lower().partition("e")[0].strip("-0.")):
        raise ValueError("a number is out of range")
    return number if not number or Decimal(text) == Decimal(repr(number)) else read_number(text)


def read_int(text: str) -> int | Decimal:
    return int(text) if len(text) < _SHORT_NUMBER else read_number(text)


def _refuse(_name: str) -> object:
    raise ValueError("not a JSON number")


_DECODER = json.JSONDecoder(parse_float=read_number, parse_int=read_int, parse_constant=_refuse)


def read_json(text: str) -> object:
    """The document that `text` holds; JSON_NULL for null."""
    usual = read_usual(text)
    return _read_any(text, takes_zero=False) if usual is None else usual


def read_exported(text: str) -> object:
    """Like read_json(), but takes the character U+0000, which a program's document may have."""
    usual = read_usual(text)
    return _read_any(text, takes_zero=True) if usual is None else usual


def require_json(text: str) -> None:
    """Raises the errors of read_json(), but takes the character U+0000."""
    if not is_usual(text):
        _read_any(text, takes_zero=True)


def _is_too_deep(text: str) -> bool:
    if text.count("[") + text.count("{") <= DEPTH_MAX:
        return False
    steps = (1 if bracket in "[{" else -1 for bracket in _ALL_BUT_BRACKETS.sub("", text))
    return max(accumulate(steps, initial=0)) > DEPTH_MAX


def _too_deep() -> StatementTooComplex:
    return StatementTooComplex(
        f"the JSON document is nested more than {DEPTH_MAX} deep: flatten it, or keep it as text"
    )


def _read_any(text: str, *, takes_zero: bool) -> object:
    if _is_too_deep(text):
        raise _too_deep()
    try:
        value = _DECODER.decode(text.strip(" \t\r\n"))
    except ValueError:
        shown = text if len(text) <= 100 else text[:100] + "..."
        raise InvalidTextRepresentation(f'invalid input syntax for type json: "{shown}"') from None
    if not takes_zero and "\\u0000" in text and any("\0" in string for string in _strings(value)):
        raise UntranslatableCharacter("unsupported Unicode escape sequence: \\u0000 cannot be converted to text")
    if "\\u" in text and _has_surrogate(value):
        raise InvalidTextRepresentation("invalid input syntax for type json: unpaired Unicode surrogate")
    return JSON_NULL if value is None else value


def _strings(value: object) -> list[str]:
    if isinstance(value, str):
        return [value]
    if isinstance(value, dict):
        return [text for key, item in value.items() for text in (key, *_strings(item))]
    return [text for item in value for text in _strings(item)] if isinstance(value, list) else []


def _has_surrogate(value: object) -> bool:
    return any("\ud800" <= letter <= "\udfff" for text in _strings(value) for letter in text)


def write_json(value: object) -> str:
    """Values that JSON lacks, such as datetimes, decimals and bytes, become JSON strings or numbers."""
    return written(value, scalar_text, sorts_keys=True)


def write_in_order(value: object) -> str:
    """write_json(), but the keys keep their order."""
    return written(value, scalar_text, sorts_keys=False)


def written(value: object, other: Callable[[Any], str], *, sorts_keys: bool, depth_max: int = -1) -> str:
    """write() of _ext/text/json_text. Raises StatementTooComplex."""
    try:
        return write(value, sorts_keys, other, depth_max)
    except RecursionError:
        raise _too_deep() from None


def scalar_text(value: object) -> str:
    """The JSON text of a value that is no container."""
    if isinstance(value, Decimal):
        return _write_numeric(value) if value.is_finite() else f'"{value}"'
    if isinstance(value, float):  # JSON has no NaN; as to_jsonb does
        return f"{Decimal(repr(value)):f}" if math.isfinite(value) else f'"{write_float(value)}"'
    if isinstance(value, JsonNull):
        return "null"
    return _ENCODE(value if isinstance(value, str | int) else text_of_json_string(value))


def text_of_json_string(value: object) -> str:
    """The text of the JSON string that stands for a value JSON lacks."""
    if isinstance(value, datetime.date) and is_infinite(value):
        return str(value)
    if isinstance(value, datetime.datetime):
        return write_timestamp(value).replace(" ", "T") + ("+00:00" if value.tzinfo else "")
    if isinstance(value, bytes):
        return "\\x" + value.hex()
    if isinstance(value, datetime.date | datetime.time | Interval) or is_uuid(value):
        return str(value)
    return str(json.loads(to_json_text(encode(value))))  # an object id and the like
