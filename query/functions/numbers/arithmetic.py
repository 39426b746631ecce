"""Arithmetic and mathematical functions.

Integers that leave their width, floats that become infinite and decimals beyond PostgreSQL's limits raise
NumericValueOutOfRange. Decimals are exact under + - * %; quotients, roots, powers and logarithms are rounded half away
from zero to the digits that scales.py gives. special.py has the results for NaN and infinity that
differ from the decimal module's.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from decimal import ROUND_HALF_UP, Context, Decimal

from phantomdb.query._ext.values import (
    DIGITS_BEFORE_POINT_MAX,
    KERNELS,
    SCALE_MAX,
    SIGNIFICANT_DIGITS,
    int_in_range,
    numeric_in_range,
    round_half_away,
    scale_of,
)
from phantomdb.query.errors import (
    DivisionByZero,
    InvalidLogarithmArgument,
    InvalidPowerArgument,
    NumericValueOutOfRange,
)
from phantomdb.query.functions.duckdb_casts import (
    DECIMAL_DIGITS_MAX,
    FREE_SCALE,
    duckdb_type,
)
from phantomdb.query.functions.duckdb_sql import FINITE, PYTHON, fast, int_of
from phantomdb.query.functions.numbers import scales, special
from phantomdb.query.functions.numbers.long_numbers import (
    PLAIN_PRECISION,
    exponential,
    is_near_one,
    logarithm,
    shortened,
    to_decimal,
    to_int,
)
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import DuckDBSql, scalar
from phantomdb.query.values import BIGINT, DOUBLE, INT, NUMERIC, REAL, SMALLINT, Type, coercion, decimal
from phantomdb.query.values.numbers import EXACT, INFINITY, float_in_range

INTEGERS = (SMALLINT, INT, BIGINT)


# -------------------------------------------------------------------- integers


def _int_operator(compute: Callable[[int, int], int], bits: int) -> Callable[[int, int], int]:
    return lambda a, b: int_in_range(compute(a, b), bits)


def int_quotient(a: int, b: int) -> int:
    """The quotient, rounded toward zero."""
    if b == 0:
        raise DivisionByZero
    quotient = abs(a) // abs(b)
    return quotient if (a < 0) == (b < 0) else -quotient


def int_remainder(a: int, b: int) -> int:
    """The remainder, with the sign of the dividend."""
    if b == 0:
        raise DivisionByZero
    remainder = abs(a) % abs(b)
    return -remainder if a < 0 else remainder


_NOT_MINUS_ONE = "{1} <> -1"
for _type in INTEGERS:
    _pair, _bits = (_type, _type), _type.bits
    scalar("+", _pair, _type, _int_operator(lambda a, b: a + b, _bits), "({0} + {1})", "sum", operation=Operation.ADD)
    scalar(
        "-",
        _pair,
        _type,
        _int_operator(lambda a, b: a - b, _bits),
        "({0} - {1})",
        "difference",
        operation=Operation.SUBTRACT,
    )
    scalar(
        "*",
        _pair,
        _type,
        _int_operator(lambda a, b: a * b, _bits),
        "({0} * {1})",
        "product",
        operation=Operation.MULTIPLY,
    )
    scalar(
        "/",
        _pair,
        _type,
        _int_operator(int_quotient, _bits),
        "({0} // {1})",
        "the quotient; integers round toward zero",
        operation=Operation.DIVIDE,
    )
    for _name in ("%", "mod"):
        # DuckDB cannot compute the remainder of the least integer by -1
        scalar(
            _name,
            _pair,
            _type,
            int_remainder,
            fast(_NOT_MINUS_ONE, "({0} % {1})"),
            "remainder",
            operation=Operation.REMAINDER,
        )


# -------------------------------------------------------------------- decimals


def _sum_type(types: Sequence[Type]) -> Type:
    return coercion.sum_of_digits(types[0], types[1])


def _product_type(types: Sequence[Type]) -> Type:
    return coercion.product_of_digits(types[0], types[1])


_SMALL_DIGITS = 18  # DuckDB computes decimals of up to this many digits in 64 bits, and raises on overflow


def _exact_sql(symbol: str) -> DuckDBSql:
    """DuckDB is exact up to 38 digits, but uses 128 bits only if an argument has them already."""

    def to_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
        left, right = arguments
        if result.precision is None:
            # a product needs a known number of digits after the point
            return None if symbol == "*" else f"({left} {symbol} {right})"
        if not 0 <= (result.scale or 0) <= 38 or any((type_.scale or 0) < 0 for type_ in types):
            return None
        widths = [max(type_.precision or 0, type_.scale or 0) for type_ in types]
        if max(widths) <= _SMALL_DIGITS < result.precision:
            # the comment is for vector/narrowing.py
            left = f"CAST({left} AS DECIMAL({_SMALL_DIGITS + 1}/*for {widths[0]}*/,{types[0].scale or 0}))"
        return f"({left} {symbol} {right})"

    return to_sql


numeric_quotient: Callable[[Decimal, Decimal], Decimal] = KERNELS["/"]
_numerics = (NUMERIC, NUMERIC)
for _symbol, _exact_type, _summary in (
    ("+", _sum_type, "sum"),
    ("-", _sum_type, "difference"),
    ("*", _product_type, "product"),
):
    scalar(
        _symbol,
        _numerics,
        _exact_type,
        KERNELS[_symbol],
        _exact_sql(_symbol),
        _summary,
        operation=Operation(_symbol),
    )


def are_in_columns(types: Sequence[Type]) -> bool:
    """Whether they are numerics that DuckDB holds with their own digits, so that a kernel divides whole columns."""
    return all(0 <= (type_.scale or 0) <= (type_.precision or -1) <= DECIMAL_DIGITS_MAX for type_ in types)


def _quotient_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    return f"{PYTHON}({', '.join(arguments)})" if are_in_columns(types) else None


scalar(
    "/",
    _numerics,
    NUMERIC,
    numeric_quotient,
    _quotient_sql,
    "the quotient; numerics have at least 16 significant digits",
    operation=Operation.DIVIDE,
    digits=Digits.ROUNDED,
)
for _name in ("%", "mod"):
    scalar(
        _name,
        _numerics,
        lambda types: coercion.union_of_digits(types[0], types[1]),
        KERNELS["%"],
        None,
        "remainder",
        operation=Operation.REMAINDER,
    )


# -------------------------------------------------------------------- floats


def _float_sum(a: float, b: float, bits: int) -> float:
    if bits == 64 and math.isfinite(result := a + b):  # no further checks needed
        return result
    return float_in_range(a + b, bits, was_finite=not (math.isinf(a) or math.isinf(b)))


def _float_difference(a: float, b: float, bits: int) -> float:
    if bits == 64 and math.isfinite(result := a - b):
        return result
    return float_in_range(a - b, bits, was_finite=not (math.isinf(a) or math.isinf(b)))


def _underflow(result: float) -> float:
    if result == 0.0:
        raise NumericValueOutOfRange("value out of range: underflow")
    return result


def _float_product(a: float, b: float, bits: int) -> float:
    result = float_in_range(a * b, bits, was_finite=not (math.isinf(a) or math.isinf(b)))
    return _underflow(result) if a != 0.0 and b != 0.0 else result


def _float_quotient(a: float, b: float, bits: int) -> float:
    if b == 0.0:
        if math.isnan(a):
            return a
        raise DivisionByZero
    result = float_in_range(a / b, bits, was_finite=not math.isinf(a))
    return _underflow(result) if a != 0.0 and not math.isinf(b) else result


for _types, _result_type, _duckdb in (
    ((REAL, REAL), REAL, "FLOAT"),
    ((DOUBLE, DOUBLE), DOUBLE, "DOUBLE"),
    ((DOUBLE, REAL), DOUBLE, "DOUBLE"),
    ((REAL, DOUBLE), DOUBLE, "DOUBLE"),
):
    for _symbol, _compute, _test, _summary in (
        ("+", _float_sum, FINITE, "sum"),
        ("-", _float_difference, FINITE, "difference"),
        ("*", _float_product, FINITE + " AND ({value} <> 0 OR {0} = 0 OR {1} = 0)", "product"),
        ("/", _float_quotient, FINITE + " AND ({value} <> 0 OR ({0} = 0 AND {1} <> 0))", "quotient"),
    ):
        scalar(
            _symbol,
            _types,
            _result_type,
            lambda a, b, _compute=_compute, _bits=_result_type.bits: _compute(a, b, _bits),
            fast(_test, f"({{0}} {_symbol} {{1}})"),
            _summary,
            operation=Operation(_symbol),
        )
scalar(
    "sum by count",
    (DOUBLE, DOUBLE),
    DOUBLE,
    lambda total, count: total / count if count else None,
    "({0} / nullif({1}, 0))",
    "the average, which unlike a quotient may be rounded to zero",
    is_internal=True,
    shown_as="({0} / {1})",
)


def float_arithmetic(steps: str, operands: Sequence[float]) -> float:
    """Sums, differences and products of doubles. `steps` has indexes of operands, and operators after their two, in
    reverse Polish notation."""
    compute = {"+": _float_sum, "-": _float_difference, "*": _float_product}
    values: list[float] = []
    for step in steps.split():
        if step in compute:
            right = values.pop()
            values.append(compute[step](values.pop(), right, 64))
        else:
            values.append(operands[int(step)])
    return values[0]


# -------------------------------------------------------------------- one number


def _float_sign(value: float) -> float:
    return float((value > 0) - (value < 0))


def _whole_type(types: Sequence[Type]) -> Type:
    """The type of a whole number, with one more digit for the carry of rounding up."""
    type_ = types[0]
    return NUMERIC if type_.precision is None else decimal(max(type_.precision - (type_.scale or 0), 0) + 1)


def _same_type(types: Sequence[Type]) -> Type:
    return types[0]


for _type in INTEGERS:
    _bits = _type.bits
    _least = f"{{0}} <> CAST({-(2 ** (_bits - 1))} AS {('SMALLINT', 'INTEGER', 'BIGINT')[INTEGERS.index(_type)]})"
    scalar(
        "negate",
        (_type,),
        _type,
        lambda a, _bits=_bits: int_in_range(-a, _bits),
        fast(_least, "(-{0})"),
        "minus",
        is_internal=True,
        shown_as="(-{0})",
    )
    for _name in ("abs", "@"):
        scalar(_name, (_type,), _type, lambda a, _bits=_bits: int_in_range(abs(a), _bits), "abs({0})", "absolute value")
    scalar("plus", (_type,), _type, lambda a: a, "{0}", "the number itself", is_internal=True, shown_as="(+{0})")
scalar(
    "negate",
    (NUMERIC,),
    _same_type,
    KERNELS["negate"],
    "(-{0})",
    "minus",
    digits=Digits.OF_FIRST,
    is_internal=True,
    shown_as="(-{0})",
    is_linear=True,
)
scalar(
    "plus",
    (NUMERIC,),
    _same_type,
    lambda a: a,
    "{0}",
    "the number itself",
    digits=Digits.OF_FIRST,
    is_internal=True,
    shown_as="(+{0})",
)
for _name in ("abs", "@"):
    scalar(
        _name,
        (NUMERIC,),
        _same_type,
        KERNELS["abs"],
        "abs({0})",
        "absolute value",
        digits=Digits.OF_FIRST,
        is_linear=True,
    )
for _type in (REAL, DOUBLE):
    scalar(
        "negate",
        (_type,),
        _type,
        lambda a: -a,
        "(-{0})",
        "minus",
        is_internal=True,
        shown_as="(-{0})",
        operation=Operation.NEGATE,
    )
    scalar("plus", (_type,), _type, lambda a: a, "{0}", "the number itself", is_internal=True, shown_as="(+{0})")
    for _name in ("abs", "@"):
        scalar(_name, (_type,), _type, abs, "abs({0})", "absolute value")

scalar("sign", (DOUBLE,), DOUBLE, _float_sign, fast("NOT isnan({0})", "CAST(sign({0}) AS DOUBLE)"), "-1, 0 or 1")
scalar("sign", (NUMERIC,), NUMERIC, KERNELS["sign"], "CAST(sign({0}) AS DECIMAL(38,16))", "-1, 0 or 1", is_linear=True)


def _whole_sql(template: str) -> DuckDBSql:
    """SQL for a whole number from a decimal. DuckDB's result is cast to our result type, if that has a precision."""

    def filled(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
        if types[0].precision is None:
            return template.format(*arguments)
        if types[0].precision > DECIMAL_DIGITS_MAX or (types[0].scale or 0) > 38:
            return None
        if result.precision is None or result.precision > 38:
            return None
        return f"CAST({template.format(*arguments)} AS DECIMAL({result.precision},{result.scale or 0}))"

    return filled


for _names, _whole_float, _duckdb_sql, _summary in (
    (("ceil", "ceiling"), math.ceil, "ceil({0})", "the nearest whole number above"),
    (("floor",), math.floor, "floor({0})", "the nearest whole number below"),
    (("trunc",), math.trunc, "trunc({0})", "the whole number toward zero"),
    (("round",), round, "round({0})", "the nearest whole number"),
):
    for _name in _names:
        scalar(
            _name,
            (NUMERIC,),
            _whole_type,
            KERNELS[_names[0]],
            _whole_sql(_duckdb_sql),
            _summary,
            digits=Digits.NONE,
            is_linear=True,
        )
        # floats round half to even
        scalar(
            _name,
            (DOUBLE,),
            DOUBLE,
            lambda a, _whole=_whole_float: math.copysign(float(_whole(a)), a) if math.isfinite(a) else a,
            "round_even({0}, 0)" if _name == "round" else _duckdb_sql,
            _summary,
        )


def _digits_sql(name: str) -> DuckDBSql:
    """DuckDB's round() and trunc() agree with ours for decimals and a literal number of digits. The result is cast,
    since its scale would be that number, and neighbouring values would be rounded to it."""

    def to_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
        digits = int_of(arguments[1])
        if digits is None or not 0 < digits <= FREE_SCALE or not 0 <= (types[0].scale or 0) <= 38:
            return None
        return f"CAST({name}({arguments[0]}, {digits}) AS {duckdb_type(result)})"

    return to_sql


scalar(
    "round",
    (NUMERIC, INT),
    NUMERIC,
    KERNELS["round"],
    _digits_sql("round"),
    "the number rounded to n digits after the point",
    operation=Operation.ROUND,
)
scalar(
    "trunc",
    (NUMERIC, INT),
    NUMERIC,
    KERNELS["trunc"],
    _digits_sql("trunc"),
    "the number cut to n digits after the point",
    operation=Operation.ROUND,
)


# -------------------------------------------------------------------- roots, powers, logarithms


def to_digits(digits: int, compute: Callable[[Context], Decimal], whole_digits: int) -> Decimal:
    """The result of `compute`, rounded to `digits` after the point. `whole_digits` estimates the digits before the
    point, so that the calculation has enough precision."""
    if whole_digits > DIGITS_BEFORE_POINT_MAX:
        raise NumericValueOutOfRange("value overflows numeric format")
    context = Context(prec=max(whole_digits, 1) + digits + 10, Emin=-(10**8), Emax=10**8, rounding=ROUND_HALF_UP)
    return numeric_in_range(round_half_away(compute(context), digits))


def _is_endless(value: Decimal) -> bool:
    """Whether `value` is NaN or positive infinity, whose roots, exponentials and logarithms equal it."""
    return value.is_nan() or value == INFINITY


def _numeric_sqrt(value: Decimal) -> Decimal:
    if _is_endless(value):
        return value
    if value < 0:
        raise InvalidPowerArgument("cannot take square root of a negative number")
    return numeric_root(value, scales.of_root(value))


def numeric_root(value: Decimal, digits: int) -> Decimal:
    """The square root of a value that is not negative, with `digits` after the point."""
    twice = math.isqrt(to_int(EXACT.scaleb(EXACT.multiply(value, 4), 2 * digits)))  # in integers, to round only once
    return EXACT.scaleb(to_decimal((twice + 1) // 2), -digits)


_ROUGH = Context(prec=28)  # for estimates
_LARGEST_EXPONENT = 6000  # PostgreSQL's limit for exp() of numerics


def _numeric_exp(value: Decimal) -> Decimal:
    if not value.is_finite():
        return Decimal(0) if value == -INFINITY else value
    if value >= _LARGEST_EXPONENT:
        raise NumericValueOutOfRange("value overflows numeric format")
    if value <= -_LARGEST_EXPONENT:
        return round_half_away(Decimal(0), scales.of_exponential(-math.inf))
    return to_digits(
        scales.of_exponential(float(value), value),
        lambda context: exponential(value, context),
        int(value / Decimal("2.3025")) + 1,
    )


def _check_logarithm(value: float | Decimal) -> None:
    if value != value:
        return
    if value == 0:
        raise InvalidLogarithmArgument("cannot take logarithm of zero")
    if value < 0:
        raise InvalidLogarithmArgument("cannot take logarithm of a negative number")


def _numeric_ln(value: Decimal) -> Decimal:
    if _is_endless(value):
        return value
    _check_logarithm(value)
    return to_digits(scales.of_logarithm(value), lambda context: logarithm(value, context), 7)


def _numeric_log10(value: Decimal) -> Decimal:
    if _is_endless(value):
        return value
    _check_logarithm(value)
    if is_near_one(value):
        return _numeric_log(Decimal(10), value)
    return to_digits(
        scales.of_logarithm(value, Decimal(10)), lambda context: context.log10(shortened(value, context)), 7
    )


def _numeric_log(base: Decimal, value: Decimal) -> Decimal:
    _check_logarithm(base)
    _check_logarithm(value)
    if not (base.is_finite() and value.is_finite()):
        return special.logarithm(base, value)
    if base == 1:
        raise DivisionByZero
    return to_digits(
        scales.of_logarithm(value, base),
        lambda context: context.divide(logarithm(value, context), logarithm(base, context)),
        30,
    )


def _numeric_power(base: Decimal, exponent: Decimal) -> Decimal:
    if not (base.is_finite() and exponent.is_finite()):
        return special.power(base, exponent)
    is_whole = exponent == exponent.to_integral_value()
    if not base and exponent < 0:
        raise InvalidPowerArgument("zero raised to a negative power is undefined")
    if base < 0 and not is_whole:
        raise InvalidPowerArgument("a negative number raised to a non-integer power yields a complex result")
    magnitude = 0.0  # about the number of digits before the point; negative for small results
    is_integer = is_whole and abs(exponent) < 2**31
    if is_integer and 0 < (size := abs(float(base))) < math.inf:  # the exact logarithm costs more than such a power
        magnitude = math.log10(size) * float(exponent)
    elif base and exponent:
        magnitude = float(_ROUGH.multiply(logarithm(base.copy_abs(), _ROUGH), exponent)) / math.log(10)
    if is_integer:
        digits = min(max(SIGNIFICANT_DIGITS, scale_of(base)), SCALE_MAX)
    else:
        digits = scales.of_exponential(magnitude * math.log(10), base, exponent)
    if not exponent or not base:
        return round_half_away(Decimal(not exponent), digits)
    is_product = is_whole and abs(exponent) < 10**12  # of few squares
    if magnitude > (DIGITS_BEFORE_POINT_MAX if is_product else _LARGEST_EXPONENT / math.log(10)):
        raise NumericValueOutOfRange("value overflows numeric format")
    if magnitude < -DIGITS_BEFORE_POINT_MAX:
        return round_half_away(Decimal(0), digits)

    def power(context: Context) -> Decimal:
        if is_product or not (is_whole or is_near_one(base) or context.prec > PLAIN_PRECISION):
            return context.power(shortened(base, context), shortened(exponent, context))
        result = exponential(context.multiply(logarithm(base.copy_abs(), context), exponent), context)
        return result.copy_negate() if base < 0 and EXACT.remainder(exponent, 2) else result

    return to_digits(digits, power, int(max(magnitude, 0)) + 30)


def _float_power(base: float, exponent: float) -> float:
    if base == 0.0 and exponent < 0:
        raise InvalidPowerArgument("zero raised to a negative power is undefined")
    if math.isfinite(base) and base < 0 and math.isfinite(exponent) and exponent != math.floor(exponent):
        raise InvalidPowerArgument("a negative number raised to a non-integer power yields a complex result")
    try:
        result = math.pow(base, exponent)
    except OverflowError:
        raise NumericValueOutOfRange("value out of range: overflow") from None
    if result == 0.0 and base != 0.0 and math.isfinite(base) and math.isfinite(exponent):
        raise NumericValueOutOfRange("value out of range: underflow")
    return result


def _float_exp(value: float) -> float:
    try:
        result = math.exp(value)
    except OverflowError:
        raise NumericValueOutOfRange("value out of range: overflow") from None
    return _underflow(result) if math.isfinite(value) else result


def _float_sqrt(value: float) -> float:
    if value < 0:
        raise InvalidPowerArgument("cannot take square root of a negative number")
    return math.sqrt(value)


def _float_log(function: Callable[[float], float]) -> Callable[[float], float]:
    def compute(value: float) -> float:
        _check_logarithm(value)
        return function(value)

    return compute


_POSITIVE = "{0} > 0 AND isfinite({0})"
for _name in ("sqrt", "|/"):
    scalar(_name, (DOUBLE,), DOUBLE, _float_sqrt, fast("{0} >= 0 AND isfinite({0})", "sqrt({0})"), "square root")
scalar("sqrt", (NUMERIC,), NUMERIC, _numeric_sqrt, None, "square root", digits=Digits.ROUNDED)
for _name in ("cbrt", "||/"):
    scalar(_name, (DOUBLE,), DOUBLE, math.cbrt, "cbrt({0})", "cube root")
scalar(
    "exp", (DOUBLE,), DOUBLE, _float_exp, fast("{value} > 0 AND isfinite({value})", "exp({0})"), "e raised to the power"
)
scalar("exp", (NUMERIC,), NUMERIC, _numeric_exp, None, "e raised to the power", digits=Digits.ROUNDED)
scalar("ln", (DOUBLE,), DOUBLE, _float_log(math.log), fast(_POSITIVE, "ln({0})"), "natural logarithm")
scalar("ln", (NUMERIC,), NUMERIC, _numeric_ln, None, "natural logarithm", digits=Digits.ROUNDED)
for _name in ("log", "log10"):
    scalar(_name, (DOUBLE,), DOUBLE, _float_log(math.log10), fast(_POSITIVE, "log10({0})"), "logarithm to base 10")
    scalar(_name, (NUMERIC,), NUMERIC, _numeric_log10, None, "logarithm to base 10", digits=Digits.ROUNDED)
scalar(
    "log", (NUMERIC, NUMERIC), NUMERIC, _numeric_log, None, "logarithm to the base given first", digits=Digits.ROUNDED
)
for _name in ("power", "pow", "^"):
    scalar(
        _name,
        (DOUBLE, DOUBLE),
        DOUBLE,
        _float_power,
        fast("isfinite({0}) AND isfinite({1}) AND isfinite({value}) AND {value} <> 0 AND {0} <> 0", "power({0}, {1})"),
        "power",
    )
    scalar(_name, (NUMERIC, NUMERIC), NUMERIC, _numeric_power, None, "power", digits=Digits.ROUNDED)
scalar("next double", (DOUBLE, DOUBLE), DOUBLE, math.nextafter, None, "the neighbour of x towards y", is_internal=True)
