"""Mathematical functions beyond arithmetic: bits, divisors, digits, buckets, angles, random numbers."""

from __future__ import annotations

import bisect
import math
import random
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import TypeVar

from phantomdb.query._ext.values import KERNELS, Staged, int_in_range, numeric_in_range, scale_of
from phantomdb.query.context import current
from phantomdb.query.errors import (
    InvalidWidthBucketArgument,
    NullValueNotAllowed,
    NumericValueOutOfRange,
)
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX
from phantomdb.query.functions.duckdb_sql import FINITE, fast
from phantomdb.query.functions.numbers.arithmetic import INTEGERS
from phantomdb.query.functions.numbers.long_numbers import to_decimal, to_int
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import DuckDBSql, Like, Volatility, scalar
from phantomdb.query.values import BIGINT, DOUBLE, INT, NUMERIC, Type
from phantomdb.query.values.numbers import EXACT, INT_LIMITS, NAN
from phantomdb.query.values.ordering import sort_key

# -------------------------------------------------------------------- bits


def _shift_left(value: int, count: int, bits: int) -> int:
    """Bits shifted out are lost; the count is taken modulo the width, as processors do."""
    shifted = (value << (count & (bits - 1))) & ((1 << bits) - 1)
    return shifted - (1 << bits) if shifted > INT_LIMITS[bits][1] else shifted


for _type in INTEGERS:
    _bits = max(_type.bits, 32)
    scalar("&", (_type, _type), _type, lambda a, b: a & b, "({0} & {1})", "bits in both")
    scalar("|", (_type, _type), _type, lambda a, b: a | b, "({0} | {1})", "bits set in either")
    scalar("#", (_type, _type), _type, lambda a, b: a ^ b, "xor({0}, {1})", "bits set in exactly one")
    scalar("~", (_type,), _type, lambda a: ~a, "(~{0})", "all bits inverted")
    scalar(">>", (_type, INT), _type, lambda a, n, _bits=_bits: a >> (n & (_bits - 1)), None, "bits shifted right")
    if _type.bits == 16:
        scalar(
            "<<",
            (_type, INT),
            _type,
            lambda a, n: (_shift_left(a, n, 32) + 2**15) % 2**16 - 2**15,
            None,
            "bits shifted left",
        )
    else:
        scalar("<<", (_type, INT), _type, lambda a, n, _bits=_bits: _shift_left(a, n, _bits), None, "bits shifted left")


# -------------------------------------------------------------------- divisors, digits


def _numeric_gcd(a: Decimal, b: Decimal) -> Decimal:
    if not (a.is_finite() and b.is_finite()):
        return NAN
    scale = max(scale_of(a), scale_of(b))
    return EXACT.scaleb(to_decimal(math.gcd(to_int(EXACT.scaleb(a, scale)), to_int(EXACT.scaleb(b, scale)))), -scale)


def _numeric_lcm(a: Decimal, b: Decimal) -> Decimal:
    if not (a.is_finite() and b.is_finite()):
        return NAN
    scale = max(scale_of(a), scale_of(b))
    return numeric_in_range(
        EXACT.scaleb(to_decimal(math.lcm(to_int(EXACT.scaleb(a, scale)), to_int(EXACT.scaleb(b, scale)))), -scale)
    )


for _type in INTEGERS[1:]:
    scalar(
        "gcd",
        (_type, _type),
        _type,
        lambda a, b, _bits=_type.bits: int_in_range(math.gcd(a, b), _bits),
        None,
        "greatest common divisor",
    )
    scalar(
        "lcm",
        (_type, _type),
        _type,
        lambda a, b, _bits=_type.bits: int_in_range(math.lcm(a, b), _bits),
        None,
        "least common multiple",
    )
scalar("gcd", (NUMERIC, NUMERIC), NUMERIC, _numeric_gcd, None, "greatest common divisor")
scalar("lcm", (NUMERIC, NUMERIC), NUMERIC, _numeric_lcm, None, "least common multiple")


_LARGEST_FACTORIAL = 32_177  # the factorial of a larger number exceeds numeric


def _factorial(n: int) -> Decimal:
    if n < 0:
        raise NumericValueOutOfRange("factorial of a negative number is undefined")
    if n > _LARGEST_FACTORIAL:
        raise NumericValueOutOfRange("value overflows numeric format")
    return to_decimal(math.factorial(n))


def _trim_scale(value: Decimal) -> Decimal:
    if not value.is_finite():
        return value
    shown = value.normalize(EXACT)
    return EXACT.quantize(shown, Decimal(1)) if shown.as_tuple().exponent > 0 else shown  # type: ignore[operator]


def _div_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    """Divides 128-bit integers, after the point of both numbers has been moved alike."""
    shift = max(type_.scale or 0 for type_ in types)
    operands = []
    for position, type_ in enumerate(types):
        scale = type_.scale or 0
        if type_.precision is None or scale < 0 or type_.precision + shift > DECIMAL_DIGITS_MAX:
            return None
        operands.append(f"CAST(CAST({{{position}}} AS DECIMAL(38,{scale})) * {10**shift} AS HUGEINT)")
    return fast("{1} <> 0", f"CAST({' // '.join(operands)} AS DECIMAL(38,0))")(arguments, types, result)


scalar(
    "div",
    (NUMERIC, NUMERIC),
    NUMERIC,
    KERNELS["div"],
    _div_sql,
    "the quotient as a whole number, rounded toward zero",
    digits=Digits.NONE,
    is_linear=True,
)
scalar("factorial", (BIGINT,), NUMERIC, _factorial, None, "the product of the whole numbers from 1 to n")
scalar(
    "scale",
    (NUMERIC,),
    INT,
    lambda a: scale_of(a) if a.is_finite() else None,
    None,
    "the number of digits after the point",
    operation=Operation.SCALE,
)
scalar(
    "min_scale",
    (NUMERIC,),
    INT,
    lambda a: scale_of(_trim_scale(a)) if a.is_finite() else None,
    None,
    "the number of digits after the point without trailing zeros",
)
scalar("trim_scale", (NUMERIC,), NUMERIC, _trim_scale, None, "the number without trailing zeros")
scalar("pi", (), DOUBLE, lambda: math.pi, "pi()", "3.14159...")


def _chance() -> float:
    """The next number of the session's own series, once setseed() has started it."""
    configuration = current().configuration
    chance = None if configuration is None else configuration.chance
    return random.random() if chance is None else chance.random()


scalar(
    "random",
    (),
    DOUBLE,
    _chance,
    "random()",
    "a random number, 0 <= x < 1",
    volatility=Volatility.VOLATILE,
    is_traceless=True,
    is_linear=True,
)


# -------------------------------------------------------------------- buckets


Number = TypeVar("Number", float, Decimal)
_NAN_IN_BUCKET = "operand, lower bound, and upper bound cannot be NaN"


def _buckets(low: Number, high: Number, count: int) -> tuple[Number, Number, int, Number, bool]:
    """The arguments; the whole width, halved for floats; and whether the bounds rise."""
    if count <= 0:
        raise InvalidWidthBucketArgument("count must be greater than zero")
    if low != low or high != high:
        raise InvalidWidthBucketArgument(_NAN_IN_BUCKET)
    if math.inf in (abs(low), abs(high)):
        raise InvalidWidthBucketArgument("lower and upper bounds must be finite")
    if low == high:
        raise InvalidWidthBucketArgument("lower bound cannot equal upper bound")
    if isinstance(low, float):
        return low, high, count, high / 2 - low / 2, low < high
    return low, high, count, EXACT.subtract(high, low), low < high


def _bucket(value: Number, buckets: tuple[Number, Number, int, Number, bool]) -> int:
    low, high, count, whole, is_rising = buckets
    if value != value:
        raise InvalidWidthBucketArgument(_NAN_IN_BUCKET)
    if value < low if is_rising else value > low:
        return 0
    if value >= high if is_rising else value <= high:
        return int_in_range(count + 1, 32)
    if isinstance(value, float):
        return min(int((value / 2 - low / 2) / whole * count), count - 1) + 1
    return int(EXACT.divide_int(EXACT.multiply(EXACT.subtract(value, low), count), whole)) + 1


def _bucket_of(types: Sequence[Type], value: object, bounds: list[object]) -> int:
    """The number of sorted bounds that are not above the value."""
    if None in bounds:
        raise NullValueNotAllowed("thresholds array must not contain NULLs")
    key = sort_key(types[0])
    return bisect.bisect_right(bounds, key(value), key=key)


for _type in (DOUBLE, NUMERIC):
    scalar(
        "width_bucket",
        (_type, _type, _type, INT),
        INT,
        Staged(_bucket, _buckets),
        None,
        "the number of the bucket, of n equal ones between two bounds",
        is_linear=True,
    )
scalar(
    "width_bucket",
    (Like.ELEMENT, Like.ARRAY),
    INT,
    _bucket_of,
    None,
    "the number of the bucket between sorted bounds",
    takes_types=True,
)


# -------------------------------------------------------------------- angles


def _finite(function: Callable[[float], float]) -> Callable[[float], float]:
    """Wraps `function` so that it raises NumericValueOutOfRange for an infinite angle."""

    def compute(value: float) -> float:
        if math.isinf(value):
            raise NumericValueOutOfRange("input is out of range")
        return function(value)

    return compute


def _within_one(function: Callable[[float], float]) -> Callable[[float], float]:
    def compute(value: float) -> float:
        if value < -1 or value > 1:
            raise NumericValueOutOfRange("input is out of range")
        return function(value)

    return compute


def _cot(value: float) -> float:
    tangent = math.tan(value)
    return 1 / tangent if tangent else math.copysign(math.inf, tangent)


def _sinh(value: float) -> float:
    try:
        return math.sinh(value)
    except OverflowError:
        return math.copysign(math.inf, value)


def _cosh(value: float) -> float:
    try:
        return math.cosh(value)
    except OverflowError:
        return math.inf


def _acosh(value: float) -> float:
    if value < 1:
        raise NumericValueOutOfRange("input is out of range")
    return math.acosh(value)


def _atanh(value: float) -> float:
    return math.copysign(math.inf, value) if abs(value) == 1 else math.atanh(value)


def _radians(value: float) -> float:
    result = math.radians(value)
    if result == 0 and value != 0:
        raise NumericValueOutOfRange("value out of range: underflow")
    return result


def _degrees(value: float) -> float:
    result = value / 0.0174532925199432957692
    if math.isinf(result) and not math.isinf(value):
        raise NumericValueOutOfRange("value out of range: overflow")
    return result


_EXACT_SINES = {0.0: 0.0, 30.0: 0.5, 90.0: 1.0}


def _sind_quarter(degrees: float) -> float:
    """The sine of 0 to 90 degrees; exact where the sine is a simple fraction."""
    return _EXACT_SINES[degrees] if degrees in _EXACT_SINES else math.sin(math.radians(degrees))


def _cosd_quarter(degrees: float) -> float:
    return _sind_quarter(90.0 - degrees) if degrees in (0.0, 60.0, 90.0) else math.cos(math.radians(degrees))


def _sind(value: float) -> float:
    angle = math.fmod(value, 360.0)
    sign = 1.0
    if angle < 0:
        angle, sign = -angle, -sign
    if angle > 180:
        angle, sign = 360 - angle, -sign
    return sign * _sind_quarter(180 - angle if angle > 90 else angle)


def _cosd(value: float) -> float:
    angle, sign = abs(math.fmod(value, 360.0)), 1.0
    if angle > 180:
        angle = 360 - angle
    if angle > 90:
        angle, sign = 180 - angle, -1.0
    return sign * _cosd_quarter(angle)


def _tand(value: float) -> float:
    return _signed_ratio(value, lambda angle: (_sind_quarter(angle), _cosd_quarter(angle)))


def _cotd(value: float) -> float:
    return _signed_ratio(value, lambda angle: (_cosd_quarter(angle), _sind_quarter(angle)))


def _signed_ratio(degrees: float, sides: Callable[[float], tuple[float, float]]) -> float:
    """The tangent or cotangent, from its two `sides` at an angle of at most 90 degrees. Both change their sign after
    each quarter of the circle, and a pole has the sign of the quarter that leads to it from 0 or 360."""
    angle, sign = abs(math.fmod(degrees, 360.0)), math.copysign(1.0, degrees)
    for turn in (360, 180):
        if angle > turn / 2:
            angle, sign = turn - angle, -sign
    above, below = (1.0, 1.0) if angle == 45 else sides(angle)
    return (sign * above / below if below else sign * math.inf) + 0.0  # no negative zero


def _asind(value: float) -> float:
    return {0.5: 30.0, -0.5: -30.0}.get(value, math.degrees(math.asin(value)))


def _acosd(value: float) -> float:
    return {0.5: 60.0, -0.5: 120.0}.get(value, math.degrees(math.acos(value)))


def _atand(value: float) -> float:
    return math.copysign(45.0, value) if abs(value) == 1 else math.degrees(math.atan(value))


def _atan2d(y: float, x: float) -> float:
    return math.degrees(math.atan2(y, x))


_UNIT = "abs({0}) <= 1"
_ANGLES: list[tuple[str, Callable[..., float], DuckDBSql | None, str]] = [
    ("sin", _finite(math.sin), fast("isfinite({0})", "sin({0})"), "sine"),
    ("cos", _finite(math.cos), fast("isfinite({0})", "cos({0})"), "cosine"),
    ("tan", _finite(math.tan), fast("isfinite({0})", "tan({0})"), "tangent"),
    ("cot", _finite(_cot), None, "cotangent"),
    ("asin", _within_one(math.asin), fast(_UNIT, "asin({0})"), "inverse sine"),
    ("acos", _within_one(math.acos), fast(_UNIT, "acos({0})"), "inverse cosine"),
    ("atan", math.atan, "atan({0})", "inverse tangent"),
    ("sinh", _sinh, "sinh({0})", "hyperbolic sine"),
    ("cosh", _cosh, "cosh({0})", "hyperbolic cosine"),
    ("tanh", math.tanh, "tanh({0})", "hyperbolic tangent"),
    ("asinh", math.asinh, "asinh({0})", "inverse hyperbolic sine"),
    ("acosh", _acosh, fast("{0} >= 1", "acosh({0})"), "inverse hyperbolic cosine"),
    ("atanh", _within_one(_atanh), fast("abs({0}) < 1", "atanh({0})"), "inverse hyperbolic tangent"),
    ("degrees", _degrees, fast(FINITE, "degrees({0})"), "radians to degrees"),
    ("radians", _radians, fast("{value} <> 0", "radians({0})"), "degrees to radians"),
    ("sind", _finite(_sind), None, "sine of degrees"),
    ("cosd", _finite(_cosd), None, "cosine of degrees"),
    ("tand", _finite(_tand), None, "tangent of degrees"),
    ("cotd", _finite(_cotd), None, "cotangent of degrees"),
    ("asind", _within_one(_asind), None, "inverse sine in degrees"),
    ("acosd", _within_one(_acosd), None, "inverse cosine in degrees"),
    ("atand", _atand, None, "inverse tangent in degrees"),
]
for _name, _python, _duckdb_sql, _summary in _ANGLES:
    scalar(_name, (DOUBLE,), DOUBLE, _python, _duckdb_sql, _summary)
scalar("atan2", (DOUBLE, DOUBLE), DOUBLE, math.atan2, "atan2({0}, {1})", "inverse tangent of y/x")
scalar("atan2d", (DOUBLE, DOUBLE), DOUBLE, _atan2d, None, "inverse tangent of y/x in degrees")
