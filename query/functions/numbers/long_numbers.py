"""Steps of arithmetic for numerics of many thousand digits, on which those of Python hold the GIL for seconds or
hours."""

from __future__ import annotations

from decimal import ROUND_DOWN, Context, Decimal

from phantomdb.query.values.numbers import EXACT

_PLAIN_DIGITS = 2000  # Python converts between int and Decimal in quadratic time, so longer numbers are halved
PLAIN_PRECISION = 300  # the time of the decimal module's exp() and ln() grows as its cube
_SQUARES = 128  # they lose 39 digits
_NEAR_DIGITS = 40  # a number that differs from 1 only behind these is near it


def to_int(value: Decimal) -> int:
    """Returns int(value)."""
    if not value or value.adjusted() < _PLAIN_DIGITS:
        return int(value)
    half = value.adjusted() // 2
    high = EXACT.scaleb(value, -half).to_integral_value(ROUND_DOWN)
    unit: int = 10**half
    return to_int(high) * unit + to_int(EXACT.subtract(value, EXACT.scaleb(high, half)))


def to_decimal(value: int) -> Decimal:
    """Returns Decimal(value)."""
    half = value.bit_length() // 2
    if half < 2 * _PLAIN_DIGITS:
        return Decimal(value)
    return EXACT.fma(to_decimal(value >> half), EXACT.power(2, half), to_decimal(value & ((1 << half) - 1)))


def shortened(value: Decimal, context: Context) -> Decimal:
    """Drops the digits that cannot change a logarithm or power at this precision, unless the value is near 1. The
    decimal module would compute with all of them."""
    return _wider(context).plus(value)


def _wider(context: Context) -> Context:
    wider = context.copy()
    wider.prec += 2 * _NEAR_DIGITS
    return wider


def exponential(value: Decimal, context: Context) -> Decimal:
    """exp(value). For many digits it squares that of a tiny fraction of the value, whose series is short."""
    if context.prec <= PLAIN_PRECISION:
        return context.exp(shortened(value, context))
    wider = _wider(context)
    result = wider.exp(wider.divide(value, 1 << _SQUARES))
    for _ in range(_SQUARES):
        result = wider.multiply(result, result)
    return context.plus(result)


def is_near_one(value: Decimal) -> bool:
    rest = EXACT.subtract(value, 1)
    return not rest or rest.adjusted() < -_NEAR_DIGITS


def logarithm(value: Decimal, context: Context) -> Decimal:
    """The natural logarithm of a positive value. Near 1 it sums the series x - x^2/2 + x^3/3 - ..."""
    if not is_near_one(value):
        if context.prec <= PLAIN_PRECISION:
            return context.ln(shortened(value, context))
        wider, estimate = _wider(context), logarithm(value, Context(prec=2 * _NEAR_DIGITS))
        return context.add(estimate, logarithm(wider.divide(value, exponential(estimate, wider)), wider))
    total = power = rest = context.subtract(value, 1)
    for count in range(2, context.prec // _NEAR_DIGITS + 3):
        power = context.multiply(power, rest).copy_negate()
        total = context.add(total, context.divide(power, count))
    return total
