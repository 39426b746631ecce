"""Reads the operands that filters, schemas, expressions and stages share: whole numbers, patterns and types."""

from __future__ import annotations

import math
import re
from typing import Any

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import BadValue, InvalidRegex
from phantomdb.plugin import InvalidRegularExpression
from phantomdb.query.functions.text.expressions import Expression as RegularExpression


def truncated(value: object) -> int | None:
    """A number without its fraction; None: the value is not a finite number, or needs more than 64 bits."""
    if not values.is_number(value):
        return None
    number = values.number_of(value)
    if isinstance(number, float) and not math.isfinite(number):
        return None
    if not isinstance(number, int | float) and not number.is_finite():
        return None
    integer = int(number)
    return integer if -1 << 63 <= integer < 1 << 63 else None


def whole(value: Any) -> int | None:
    """A whole number within 64 bits as an int; None: the value is something else."""
    if type(value) is int and -1 << 63 <= value < 1 << 63:
        return value
    integer = truncated(value)
    return integer if integer is not None and integer == values.number_of(value) else None


# -------------------------------------------------------------------- regular expressions


def compile_pattern(pattern: str, flags: int) -> RegularExpression:
    """A regular expression of PCRE, whose search has a time limit. Raises InvalidRegex if the pattern cannot be
    read."""
    translated = re.sub(r"\(\?<(?![=!])", "(?P<", pattern)  # a named group
    translated = re.sub(r"(?<!\\)((?:\\\\)*)\\z", r"\1\\Z", translated)
    leading = re.match(r"\(\*[A-Z_]+\)", translated)  # (*UCP) and the like: always so for str
    try:
        return RegularExpression(translated[leading.end() :] if leading else translated, flags, pattern)
    except InvalidRegularExpression as error:
        raise InvalidRegex(f"Regular expression is invalid: {error}") from None


# -------------------------------------------------------------------- types by name and number

TYPE_NUMBERS: dict[str, int] = {
    "double": 1,
    "string": 2,
    "object": 3,
    "array": 4,
    "binData": 5,
    "undefined": 6,
    "objectId": 7,
    "bool": 8,
    "date": 9,
    "null": 10,
    "regex": 11,
    "dbPointer": 12,
    "javascript": 13,
    "symbol": 14,
    "javascriptWithScope": 15,
    "int": 16,
    "timestamp": 17,
    "long": 18,
    "decimal": 19,
    "minKey": -1,
    "maxKey": 127,
}


def type_mask(value: object, operator: str) -> int:
    """The bits of types, given as a name, a number or a list: 1 << MongoDB's number; 20 and 21 for minKey and
    maxKey."""
    if isinstance(value, list | tuple):
        if not value:
            raise BadValue(f"{operator} must match at least one type")
        mask = 0
        for item in value:
            mask |= type_mask(item, operator)
        return mask
    if isinstance(value, str):
        if value == "number":
            return 1 << 1 | 1 << 16 | 1 << 18 | 1 << 19
        if value not in TYPE_NUMBERS:
            raise BadValue(f"Unknown type name alias: {value} ({operator})")
        number = TYPE_NUMBERS[value]
    else:
        code = whole(value)
        if code is None or code not in TYPE_NUMBERS.values():
            raise BadValue(f"Invalid numerical type code: {value} ({operator})")
        number = code
    return 1 << {-1: 20, 127: 21}.get(number, number)
