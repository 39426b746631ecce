"""Numerics by the decimal module alone."""

from __future__ import annotations

import re
from decimal import ROUND_DOWN, Decimal
from functools import lru_cache

from phantomdb.query._ext.values import DIGITS_AFTER_POINT_MAX, DIGITS_BEFORE_POINT_MAX
from phantomdb.query.errors import (
    DivisionByZero,
    FeatureNotSupported,
    InvalidTextRepresentation,
    NumericValueOutOfRange,
)
from phantomdb.query.functions.numbers.arithmetic import numeric_root
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.numbers import (
    _NUMBER_TEXT,
    _SPECIAL_TEXT,
    EXACT,
    INT_LIMITS,
    NAN,
    WITH_NAN,
    read_digits,
)


def scale_of(value: Decimal) -> int:
    return max(0, -value.as_tuple().exponent)


def first_group(value: Decimal) -> tuple[int, int]:
    weight = value.adjusted() // 4 if value else 0
    return weight, int(EXACT.scaleb(value.copy_abs(), -4 * weight))


def scale_of_quotient(a: Decimal, b: Decimal) -> int:
    (above, first), (below, second) = first_group(a), first_group(b)
    return min(max(16 - 4 * (above - below - (first <= second)), scale_of(a), scale_of(b)), 1000)


def rounded_quotient(a: Decimal, b: Decimal, scale: int) -> Decimal:
    longer = EXACT.divide_int(EXACT.scaleb(a, scale + 1), b)
    return EXACT.scaleb(EXACT.to_integral_value(EXACT.scaleb(longer, -1)), -scale)


_INT_TEXT = pattern(r"[ \t\n\r\f\v]*[+-]?[0-9]+[ \t\n\r\f\v]*", re.ASCII)


def int_in_range(value: int, bits: int) -> int:
    low, high = INT_LIMITS[bits]
    if not low <= value <= high:
        raise NumericValueOutOfRange(f"{Type(Kind.INT, bits)} out of range")
    return value


def numeric_in_range(value: Decimal) -> Decimal:
    """`value` as storage keeps it: without negative zero, its digits within PostgreSQL's limits."""
    if not value:
        return value.copy_abs()
    if value.adjusted() >= DIGITS_BEFORE_POINT_MAX:
        raise NumericValueOutOfRange("value overflows numeric format")
    return value


def read_numeric(text: str) -> Decimal:
    if not _NUMBER_TEXT.fullmatch(text):
        if _SPECIAL_TEXT.fullmatch(text):
            return Decimal(text.strip())
        raise InvalidTextRepresentation(f'invalid input syntax for type numeric: "{text}"')
    if len(text) < DIGITS_AFTER_POINT_MAX and "e" not in text and "E" not in text:
        return numeric_in_range(Decimal(text))
    value = read_digits(text.strip())
    exponent = value.as_tuple().exponent
    if value and value.adjusted() >= DIGITS_BEFORE_POINT_MAX:
        raise NumericValueOutOfRange("value overflows numeric format")
    assert isinstance(exponent, int)
    if exponent < -DIGITS_AFTER_POINT_MAX:
        value = EXACT.quantize(value, Decimal((0, (1,), -DIGITS_AFTER_POINT_MAX)))
    elif exponent > 0:
        value = EXACT.quantize(value, Decimal(1)) if value else Decimal(0)
    return numeric_in_range(value)


def numeric_from_float(value: float, bits: int) -> Decimal:
    """Keeps the digits that a float certainly has: 15, or 6 for a real."""
    return read_numeric(f"{value:.{6 if bits == 32 else 15}g}")


def read_int(bits: int, text: str) -> int:
    if not _INT_TEXT.fullmatch(text):
        raise InvalidTextRepresentation(f'invalid input syntax for type {Type(Kind.INT, bits)}: "{text}"')
    low, high = INT_LIMITS[bits]
    # int() refuses texts of thousands of digits, and 19 digits fit already
    value = int(text) if len(text) < 1000 else high + 1
    if not low <= value <= high:
        raise NumericValueOutOfRange(f'value "{text}" is out of range for type {Type(Kind.INT, bits)}')
    return value


@lru_cache(maxsize=256)
def _last_place(digits: int) -> Decimal:
    return Decimal((0, (1,), -digits))


def round_half_away(value: Decimal, digits: int) -> Decimal:
    """Rounds to `digits` after the point; a negative number rounds before it. The result has no exponent above 0. NaN
    and infinity stay as they are."""
    if not value.is_finite():
        return value
    rounded = EXACT.quantize(value, _last_place(digits))
    if digits < 0:
        rounded = EXACT.quantize(rounded, Decimal(1))
    return rounded if rounded else rounded.copy_abs()


def fit_numeric(value: Decimal, target: Type) -> Decimal:
    """Rounds `value` to the scale of numeric(p,s). Raises NumericValueOutOfRange if it has too many digits before the
    point."""
    if target.precision is None or value.is_nan():
        return value
    if value.is_infinite():
        raise NumericValueOutOfRange(f"numeric field overflow: {target} cannot hold an infinite value")
    scale = target.scale or 0
    rounded = round_half_away(value, scale)
    if rounded and rounded.adjusted() >= target.precision - scale:
        raise NumericValueOutOfRange(
            f"numeric field overflow: {target} holds no value of 10^{target.precision - scale} and above"
        )
    return rounded


def int_from_numeric(value: Decimal, bits: int) -> int:
    """Rounds half away from zero."""
    if not value.is_finite():
        raise FeatureNotSupported(f"cannot convert {'NaN' if value.is_nan() else 'infinity'} to {Type(Kind.INT, bits)}")
    if value and value.adjusted() > 30:
        raise NumericValueOutOfRange(f"{Type(Kind.INT, bits)} out of range")
    return int_in_range(int(round_half_away(value, 0)), bits)


def write_numeric(value: Decimal, type_: Type) -> str:
    """numeric(p,s) has s digits after the point; without a declared scale the value keeps its own."""
    text = EXACT.to_sci_string(value)  # several times as fast as format()
    if "E" not in text and value and (type_.precision is None or len(text.partition(".")[2]) == type_.scale):
        return text
    return f"{value if type_.precision is None else round_half_away(value, max(type_.scale or 0, 0)):f}"


def special_quotient(a: Decimal, b: Decimal) -> Decimal:
    if not b and not a.is_nan():
        raise DivisionByZero
    return WITH_NAN.divide(a, b) or Decimal(0)


def special_remainder(a: Decimal, b: Decimal) -> Decimal:
    if not b and not a.is_nan():
        raise DivisionByZero
    return WITH_NAN.remainder(a, b)


def numeric_quotient(a: Decimal, b: Decimal) -> Decimal:
    if not (a.is_finite() and b.is_finite()):
        return special_quotient(a, b)
    return quotient(a, b, scale_of_quotient(a, b))


def quotient(a: Decimal, b: Decimal, digits: int) -> Decimal:
    """a / b, rounded half away from zero to `digits` after the point."""
    if not b:
        raise DivisionByZero
    return numeric_in_range(rounded_quotient(a, b, digits))


def sign(value: Decimal) -> Decimal:
    return value if value.is_nan() else Decimal((value > 0) - (value < 0))


def whole_quotient(a: Decimal, b: Decimal) -> Decimal:
    if not (a.is_finite() and b.is_finite()):
        return numeric_quotient(a, b)
    if not b:
        raise DivisionByZero
    return numeric_in_range(EXACT.divide_int(a, b))


def numeric_remainder(a: Decimal, b: Decimal) -> Decimal:
    """The remainder, with the sign of the dividend."""
    if not (a.is_finite() and b.is_finite()):
        return special_remainder(a, b)
    if not b:
        raise DivisionByZero
    shift = max(scale_of(a), scale_of(b))
    return round_half_away(EXACT.remainder(a, b), shift)


def to_whole(value: Decimal, rounding: str) -> Decimal:
    return numeric_in_range(value.to_integral_value(rounding))


def cut(value: Decimal, digits: int) -> Decimal:
    if not value.is_finite():
        return value
    kept = value.quantize(Decimal((0, (1,), -digits)), ROUND_DOWN, EXACT)
    return numeric_in_range(EXACT.quantize(kept, Decimal(1)) if digits < 0 else kept)


class ExactSum:
    """An exact sum of integers or numerics. It has as many digits after the point as its value with the most, so it
    cannot give up the last of those."""

    def __init__(self) -> None:
        self.count, self.total = 0, Decimal(0)
        self._widest = 0  # that value's number, counted from the oldest

    def add(self, value: int | Decimal | None) -> None:
        if value is not None:
            self.count += 1
            self.total = WITH_NAN.add(self.total, value)
            if isinstance(value, Decimal) and value.same_quantum(self.total):
                self._widest = self.count

    def remove(self, value: int | Decimal | None) -> bool:
        if value is not None:
            if self._widest == 1 or not EXACT.is_finite(value):
                return False
            self.count -= 1
            self._widest -= 1
            self.total = WITH_NAN.subtract(self.total, value)
        return True


class NumericSum(ExactSum):
    def result(self) -> Decimal | None:
        return numeric_in_range(self.total) if self.count else None

    @staticmethod
    def of_integers(count: int, total: int) -> Decimal | None:
        """The result for `count` integers that the caller has added up."""
        return Decimal(total) if count else None


class IntSum(ExactSum):
    """A sum of smallint or integer, which is a bigint."""

    def result(self) -> int | None:
        return self.of_integers(self.count, int(self.total))

    @staticmethod
    def of_integers(count: int, total: int) -> int | None:
        return int_in_range(total, 64) if count else None


class NumericAverage(ExactSum):
    def result(self) -> Decimal | None:
        return numeric_quotient(self.total, Decimal(self.count)) if self.count else None

    @staticmethod
    def of_integers(count: int, total: int) -> Decimal | None:
        return numeric_quotient(Decimal(total), Decimal(count)) if count else None


class NumericVariance(ExactSum):
    def __init__(self, is_sample: bool, is_deviation: bool) -> None:
        super().__init__()
        self.is_sample, self.is_deviation, self.squares = is_sample, is_deviation, Decimal(0)

    def add(self, value: Decimal | int | None) -> None:
        if value is not None:
            super().add(value)
            self.squares = WITH_NAN.add(self.squares, WITH_NAN.multiply(value, value))

    def remove(self, value: Decimal | int | None) -> bool:
        if value is not None:
            self.squares = WITH_NAN.subtract(self.squares, WITH_NAN.multiply(value, value))
        return super().remove(value)

    def result(self) -> Decimal | None:
        divisor = self.count * (self.count - 1 if self.is_sample else self.count)
        if divisor <= 0:
            return None
        if not self.total.is_finite():
            return NAN
        top = EXACT.subtract(EXACT.multiply(self.squares, Decimal(self.count)), EXACT.multiply(self.total, self.total))
        variance = numeric_quotient(top, Decimal(divisor)) if top else Decimal(0)
        if not self.is_deviation or not variance:
            return variance
        return numeric_root(variance, scale_of(variance))
