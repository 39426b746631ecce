"""The number of digits after the point that PostgreSQL gives quotients, roots, powers and logarithms of numerics.

    10.00 / 4   16     1.0 / 3   20     100000 / 7.0   12

A result has at least 16 significant digits, at least as many after the point as its arguments, and at most 1000.
PostgreSQL stores numbers in groups of four digits and estimates by the first group, so this module does, too. A
*weight* is the power of 10,000 of the first group. The rule for quotients is in _ext/values/numerics.pyx.
"""

from __future__ import annotations

import math
from decimal import Decimal

from phantomdb.query._ext.values import GROUP, SCALE_MAX, SIGNIFICANT_DIGITS, first_group, scale_of

_LOG10_OF_E = 0.434294481903252


def _within(scale: int, *arguments: Decimal) -> int:
    return min(max(scale, 0, *map(scale_of, arguments)), SCALE_MAX)


def of_root(value: Decimal) -> int:
    weight, _ = first_group(value)
    return _within(SIGNIFICANT_DIGITS - ((weight + 1) * GROUP // 2 - 1), value)


def of_exponential(magnitude: float, *arguments: Decimal) -> int:
    """The scale of an exponential or power. `magnitude` is the natural logarithm of the result."""
    return _within(SIGNIFICANT_DIGITS - int(max(-2000.0, min(2000.0, magnitude * _LOG10_OF_E))), *arguments)


def logarithm_digits(value: Decimal) -> int:
    """An estimate of the decimal exponent of a positive value's natural logarithm."""
    if Decimal("0.9") <= value <= Decimal("1.1"):
        rest = value - 1
        weight, first = first_group(rest)
        return weight * GROUP + int(math.log10(first)) if rest else 0
    digits = value.as_tuple().digits[: 2 * GROUP]
    logarithm = abs(math.log(int("".join(map(str, digits)))) + (value.adjusted() - len(digits) + 1) * math.log(10))
    return int(math.log10(logarithm)) if logarithm else 0


def of_logarithm(value: Decimal, base: Decimal | None = None) -> int:
    """The scale of a logarithm; without a base it is the natural one."""
    if base is None:
        return _within(SIGNIFICANT_DIGITS - logarithm_digits(value), value)
    return _within(SIGNIFICANT_DIGITS - logarithm_digits(value) + logarithm_digits(base), value, base)
