"""Logarithms and powers of numerics where one is NaN or infinite, with PostgreSQL's results.

    log(Infinity, Infinity)   NaN        NaN ^ 0   1

The operators + - * / % have their rules in _ext/values/numerics.pyx.
"""

from __future__ import annotations

from decimal import Decimal

from phantomdb.query._ext.values import KERNELS
from phantomdb.query.errors import InvalidPowerArgument
from phantomdb.query.values.numbers import EXACT, INFINITY, NAN


def logarithm(base: Decimal, value: Decimal) -> Decimal:
    """The logarithm of a positive value to a positive base."""
    if base.is_nan() or value.is_nan():
        return NAN
    result: Decimal = KERNELS["/"](value, base)
    return result


def power(base: Decimal, exponent: Decimal) -> Decimal:
    """`base` to the power of `exponent`, with the results of C's pow()."""
    if base == 1 or not exponent:
        return Decimal(1)
    if base.is_nan() or exponent.is_nan():
        return NAN
    if not base and exponent < 0:
        raise InvalidPowerArgument("zero raised to a negative power is undefined")
    if exponent.is_infinite():
        if base == -1:
            return Decimal(1)
        return INFINITY if (base.copy_abs() > 1) is (exponent > 0) else Decimal(0)
    if base < 0 and exponent != exponent.to_integral_value():
        raise InvalidPowerArgument("a negative number raised to a non-integer power yields a complex result")
    if exponent < 0:
        return Decimal(0)
    return INFINITY if base < 0 and EXACT.remainder(exponent, Decimal(2)) == 0 else base
