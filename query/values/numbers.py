"""Reads, writes and converts numbers as PostgreSQL does.

Decimals are exact: all arithmetic on them goes through EXACT, which never rounds to a precision of its own, or through
WITH_NAN where both may be infinite, since their difference is NaN. A real is a Python float whose value fits a 32-bit
float. What statements do to each numeric is in _ext/values/numerics.pyx.
"""

from __future__ import annotations

import math
import re
import struct
from collections.abc import Callable
from decimal import ROUND_HALF_UP, Context, Decimal, DivisionByZero, InvalidOperation, Overflow

from phantomdb.query._ext.values import (
    DIGITS_AFTER_POINT_MAX,
    DIGITS_BEFORE_POINT_MAX,
    KERNELS,
    NumericSource,
    int_in_range,
    number_in_text,
)
from phantomdb.query.errors import InvalidTextRepresentation, NumericValueOutOfRange
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Kind, Type

# The precision exceeds that of any numeric, so sums and products are exact.
EXACT = Context(
    prec=2 * (DIGITS_BEFORE_POINT_MAX + DIGITS_AFTER_POINT_MAX),
    rounding=ROUND_HALF_UP,
    Emin=-(10**9),
    Emax=10**9,
    traps=[InvalidOperation, DivisionByZero, Overflow],
)
WITH_NAN = EXACT.copy()
WITH_NAN.traps[InvalidOperation] = False
NAN, INFINITY = Decimal("NaN"), Decimal("Infinity")

INT_LIMITS = {16: (-(2**15), 2**15 - 1), 32: (-(2**31), 2**31 - 1), 64: (-(2**63), 2**63 - 1)}
_NUMBER_TEXT = pattern(r"[ \t\n\r\f\v]*[+-]?([0-9]++\.?[0-9]*+|\.[0-9]+)([eE][+-]?[0-9]+)?[ \t\n\r\f\v]*", re.ASCII)
_SPECIAL_TEXT = pattern(r"\s*([+-]?inf(inity)?|nan)\s*", re.ASCII | re.IGNORECASE)


def float_in_range(value: float, bits: int, *, was_finite: bool = True) -> float:
    """The result of a calculation, rounded to a real for 32 bits. A result that is infinite although its arguments were
    finite raises NumericValueOutOfRange."""
    if bits == 32:
        value = to_real(value)
    if was_finite and math.isinf(value):
        raise NumericValueOutOfRange("value out of range: overflow")
    return value


def to_real(value: float) -> float:
    """The nearest 32-bit float; infinity for a value beyond its range."""
    try:
        return float(struct.unpack("f", struct.pack("f", value))[0])
    except OverflowError:
        return math.copysign(math.inf, value)


def _nearest_real(value: float, exact: str | int | Decimal) -> float:
    """The 32-bit float that is nearest to a number whose nearest 64-bit float is `value`. If that lies just between
    two, the number itself decides."""
    real = to_real(value)
    other = 2 * value - real
    if real == value or not math.isfinite(other) or to_real(other) != other:
        return real
    side = Decimal(exact).compare(Decimal(value))
    return max(real, other) if side > 0 else min(real, other) if side < 0 else real


def capped_int(text: str) -> int:
    """int() for a count or position that is known to be digits, perhaps with a sign. One beyond bigint becomes the
    nearest bigint, which the caller's own limit refuses; int() would raise ValueError for thousands of digits."""
    low, high = INT_LIMITS[64]
    return int(text) if len(text) < 19 else int(max(min(Decimal(text), Decimal(high)), Decimal(low)))


def read_float(text: str, bits: int) -> float:
    if not _NUMBER_TEXT.fullmatch(text):
        if _SPECIAL_TEXT.fullmatch(text):
            return float(text)
        raise InvalidTextRepresentation(f'invalid input syntax for type {Type(Kind.FLOAT, bits)}: "{text}"')
    value = float(text)
    if bits == 32:
        value = _nearest_real(value, text)
    if math.isinf(value) or (value == 0.0 and re.search("[1-9]", re.split("[eE]", text)[0])):
        raise NumericValueOutOfRange(f'"{text.strip()}" is out of range for type {Type(Kind.FLOAT, bits)}')
    return value


def read_digits(text: str) -> Decimal:
    """The number that `text` writes with digits, a point and an exponent. May raise NumericValueOutOfRange."""
    try:
        value = EXACT.create_decimal(text)
    except Overflow:
        raise NumericValueOutOfRange("value overflows numeric format") from None
    exponent = value.as_tuple().exponent
    if not value and isinstance(exponent, int) and exponent < -DIGITS_AFTER_POINT_MAX:
        return Decimal((0, (0,), -DIGITS_AFTER_POINT_MAX))  # zero, or too small for any digit to remain
    return value


def read_numeric(text: str) -> Decimal:
    return _numeric_of_text(text)


_numeric_of_text: Callable[[str], Decimal] = NumericSource(number_in_text, KERNELS["numeric"])


def int_from_float(value: float, bits: int) -> int:
    """Rounds half to even."""
    if not math.isfinite(value):
        raise NumericValueOutOfRange(f"{Type(Kind.INT, bits)} out of range")
    return int_in_range(round(value), bits)


def float_from_numeric(value: Decimal | int, bits: int) -> float:
    try:
        result = float(value)
    except OverflowError:
        result = math.inf
    if bits == 32:
        result = _nearest_real(result, value)
    if (math.isinf(result) and abs(value) != INFINITY) or (result == 0.0 and value):
        raise NumericValueOutOfRange(f'"{value}" is out of range for type {Type(Kind.FLOAT, bits)}')
    return result


def float_from_float(value: float, bits: int) -> float:
    if bits == 64:
        return value
    result = to_real(value)
    if math.isinf(result) and not math.isinf(value):
        raise NumericValueOutOfRange("value out of range: overflow")
    if result == 0.0 and value != 0.0:
        raise NumericValueOutOfRange("value out of range: underflow")
    return result


def write_float(value: float, bits: int = 64) -> str:
    """The shortest text that reads back as the same value; it has an exponent from 15 digits (real: 6) up."""
    if not math.isfinite(value):
        return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"
    if bits == 64 and abs(value) < 1e15:
        return repr(value).removesuffix(".0")
    shortest = _shortest(value, bits)
    if "e" in shortest or (bits == 32 and abs(value) < 1e6):
        return shortest
    digits, power = f"{EXACT.normalize(Decimal(shortest)):e}".split("e+")
    return f"{digits}e+{power.zfill(2)}"


def _shortest(value: float, bits: int) -> str:
    """The fewest digits that read back as the value, whichever way a reader rounds a tie."""
    least = 1 if abs(value) < 2**-126 else 6  # a real that is not subnormal keeps 6 digits, and %g drops zeros
    if bits == 64:
        shortest = repr(value)
        if abs(value) < 2**53 or not _is_tie(shortest, value, math.ulp(value)):
            return shortest  # a tie below 2**53 has more digits than repr() writes
        least = len(shortest.split("e")[0].strip("-0").replace(".", ""))
    for digits in range(least, 18):
        text = f"{value:.{digits}g}"
        if (
            bits == 32
            and to_real(float(text)) == value
            and not (abs(value) >= 2**24 and _is_tie(text, value, math.ulp(value) * 2**29))
        ):
            return text
        if bits == 64 and float(text) == value and not _is_tie(text, value, math.ulp(value)):
            return text
    return repr(value)


def _is_tie(text: str, value: float, unit: float) -> bool:
    """Whether `text` is halfway between `value`, a whole number, and its neighbour, which is `unit` away."""
    return abs(int(Decimal(text)) - int(value)) * 2 == unit
