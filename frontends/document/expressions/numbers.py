"""Expressions: arithmetic, bits, trigonometry.

A result is a decimal if an operand is one, else a double, else a long, else an int. One over 64 bits becomes a double.
"""

from __future__ import annotations

import datetime
import decimal
import math
import operator
import random
from collections.abc import Callable
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_EVEN, ROUND_HALF_UP, Decimal
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.document import values
from phantomdb.frontends.document.expressions.base import (
    Compile,
    Evaluate,
    fail,
    need_whole,
    nullable,
    special,
)
from phantomdb.frontends.document.values import DECIMAL_CONTEXT, Decimal128, Number, PlainNumber, long, widened

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

_DECIMALS = Decimal128, Decimal
_PI = Decimal("3.141592653589793238462643383279502884197")


def to_number(value: object, name: str, number: int = 28765) -> Any:
    """An int, float or Decimal."""
    if not values.is_number(value):
        raise fail(number, f"{name} only supports numeric types, not {values.type_name(value)}")
    return values.number_of(value)


def result(value: Number) -> Number:
    """A number as a document holds it."""
    if isinstance(value, Decimal):
        return Decimal128("NaN" if value.is_nan() else value)
    if isinstance(value, int) and not -1 << 63 <= value < 1 << 63:
        return float(value)
    return value


def is_decimal(value: object) -> bool:
    return isinstance(value, _DECIMALS)


def combine(function: Callable[[Any, Any], Any], a: Number, b: Number) -> Number:
    """A function of two numbers in their common class."""
    if isinstance(a, _DECIMALS) or isinstance(b, _DECIMALS):
        with _local():
            return result(function(values.to_decimal(a), values.to_decimal(b)))
    try:
        value: Number = function(a, b)
        return value if type(value) is float else widened(result(value), a, b)
    except OverflowError:
        return math.inf


def _local() -> AbstractContextManager[decimal.Context]:
    return decimal.localcontext(DECIMAL_CONTEXT)


def add_numbers(a: Number, b: Number) -> Number:
    return combine(operator.add, a, b)


def milliseconds(value: Number) -> datetime.timedelta:
    number = values.number_of(value)
    if isinstance(number, float):  # halves are rounded away from zero; of decimals to even
        number = Decimal(number).to_integral_value(ROUND_HALF_UP)
    return datetime.timedelta(milliseconds=round(number))


def shift_date(when: datetime.datetime, delta: datetime.timedelta, name: str) -> datetime.datetime:
    try:
        return when + delta
    except OverflowError:
        raise fail(5166405, f"{name}: the date is out of range") from None


@nullable("$add", 0, None, in_order=True)
def add(*items: object) -> Number | datetime.datetime:
    when: datetime.datetime | None = None
    total: Number = 0
    for item in items:
        if isinstance(item, datetime.datetime):
            if when is not None:
                raise fail(16612, "only one date allowed in an $add expression")
            when = item
        elif values.is_number(item):
            total = add_numbers(total, item)
        else:
            raise fail(14, f"$add only supports numeric or date types, not {values.type_name(item)}")
    return total if when is None else shift_date(when, milliseconds(total), "$add")


@nullable("$subtract", 2)
def subtract(a: object, b: object) -> Number | datetime.datetime:
    if isinstance(a, datetime.datetime):
        if isinstance(b, datetime.datetime):
            return long((a - b) // datetime.timedelta(milliseconds=1))
        if values.is_number(b):
            return shift_date(a, -milliseconds(b), "$subtract")
    if values.is_number(a) and values.is_number(b):
        return combine(operator.sub, a, b)
    raise fail(14, f"can't $subtract {values.type_name(b)} from {values.type_name(a)}")


@nullable("$multiply", 0, None, in_order=True)
def multiply(*items: Any) -> Number:
    product: Number = 1
    for item in items:
        if type(item) is not int and type(item) is not float:
            to_number(item, "$multiply", 14)
        product = combine(operator.mul, product, item)
    return product


@nullable("$divide", 2)
def divide(a: object, b: object) -> Number:
    if not values.is_number(a) or not values.is_number(b):
        raise fail(14, f"$divide only supports numeric types, not {values.type_name(a)} and {values.type_name(b)}")
    if values.number_of(b) == 0:
        raise fail(2, "can't $divide by zero")
    return combine(operator.truediv, a, b)


@nullable("$mod", 2)
def mod(a: Any, b: Any) -> Number:
    x, y = to_number(a, "$mod", 16611), to_number(b, "$mod", 16611)
    if y == 0:
        raise fail(16610, "can't $mod by zero")
    if isinstance(x, int) and isinstance(y, int):
        return widened(abs(x) % abs(y) * (-1 if x < 0 else 1), x, y)
    return combine(
        lambda p, q: p % q if isinstance(p, Decimal) else math.fmod(p, q) if math.isfinite(p) else math.nan, a, b
    )


def _one(
    name: str,
    of_float: Callable[[float], float],
    of_decimal: Callable[[Decimal], Decimal] | None = None,
    check: Callable[[PlainNumber], bool] | None = None,
    error: tuple[int, str] = (0, ""),
) -> None:
    """A function of one number that gives a double, or a decimal of a decimal. `check`: what it is defined for."""

    @nullable(name, 1)
    def function(value: Any) -> object:
        number = to_number(value, name)
        if number != number:
            return value
        if check is not None and not check(number):
            raise fail(error[0], f"{name}{error[1]}, found {value}")
        if isinstance(number, Decimal):
            if of_decimal is not None:
                with _local():
                    return result(of_decimal(number))
            return result(DECIMAL_CONTEXT.create_decimal(repr(of_float(float(number)))))
        try:
            return of_float(float(number))
        except OverflowError:
            return math.inf


def _positive(number: PlainNumber) -> bool:
    return bool(number > 0)


_one("$exp", math.exp, Decimal.exp)
_one("$ln", math.log, Decimal.ln, _positive, (28766, "'s argument must be a positive number"))
_one("$log10", math.log10, Decimal.log10, _positive, (28761, "'s argument must be a positive number"))
_one(
    "$sqrt",
    math.sqrt,
    Decimal.sqrt,
    lambda number: bool(number >= 0),
    (28714, "'s argument must be greater than or equal to 0"),
)
_FINITE = (50989, " cannot be applied to an infinite number")
for _name, _function in (("$sin", math.sin), ("$cos", math.cos), ("$tan", math.tan)):
    _one(_name, _function, None, math.isfinite, _FINITE)
for _name, _function in (("$asin", math.asin), ("$acos", math.acos)):
    _one(_name, _function, None, lambda number: bool(-1 <= number <= 1), (50989, " takes numbers from -1 to 1"))
for _name, _function in (
    ("$atan", math.atan),
    ("$sinh", math.sinh),
    ("$cosh", math.cosh),
    ("$tanh", math.tanh),
    ("$asinh", math.asinh),
):
    _one(_name, _function)
_one("$acosh", math.acosh, None, lambda number: bool(number >= 1), (50989, " takes numbers from 1 on"))
_one(
    "$atanh",
    lambda number: math.copysign(math.inf, number) if abs(number) == 1 else math.atanh(number),
    None,
    lambda number: bool(-1 <= number <= 1),
    (50989, " takes numbers from -1 to 1"),
)
_one("$degreesToRadians", math.radians, lambda number: number * _PI / 180)
_one("$radiansToDegrees", math.degrees, lambda number: number * 180 / _PI)


@nullable("$atan2", 2)
def atan2(a: Any, b: Any) -> Number:
    x, y = to_number(a, "$atan2", 51044), to_number(b, "$atan2", 51044)
    angle = math.atan2(float(x), float(y))
    return result(DECIMAL_CONTEXT.create_decimal(repr(angle))) if is_decimal(a) or is_decimal(b) else angle


@nullable("$abs", 1)
def absolute(value: Any) -> Number:
    number = to_number(value, "$abs")
    if number == -1 << 63 and isinstance(number, int):
        raise fail(28680, "can't take $abs of long long min")
    return result(number.copy_abs() if isinstance(number, Decimal) else widened(abs(number), number))


@nullable("$log", 2)
def log(a: Any, b: Any) -> Number:
    number, base = to_number(a, "$log", 28756), to_number(b, "$log", 28757)
    if not number > 0 and number == number:
        raise fail(28758, f"$log's argument must be a positive number, but is {a}")
    if base == base and (not base > 0 or base == 1):
        raise fail(28759, f"$log's base must be a positive number not equal to 1, but is {b}")
    if is_decimal(a) or is_decimal(b):
        return combine(lambda x, y: x.ln() / y.ln(), a, b)
    return math.log(number) / math.log(base) if number == number and base == base else math.nan


@nullable("$pow", 2)
def power(a: Any, b: Any) -> Number:
    base, exponent = to_number(a, "$pow", 28762), to_number(b, "$pow", 28763)
    if base == 0 and exponent == exponent and exponent < 0:
        raise fail(28764, "$pow cannot take a base of 0 and a negative exponent")
    if is_decimal(a) or is_decimal(b):
        return combine(lambda x, y: x**y if y else Decimal(1), a, b)
    if isinstance(base, int) and isinstance(exponent, int) and (exponent >= 0 or abs(base) == 1):
        if abs(base) <= 1:
            return widened(base ** (exponent % 2 + 2 if exponent else 0), base, exponent)
        if exponent <= 63:
            return widened(result(base**exponent), base, exponent)
    try:
        return math.pow(base, exponent)
    except OverflowError:
        return math.inf if base > 0 or exponent % 2 == 0 else -math.inf
    except ValueError:
        return math.nan


def _towards(name: str, mode: str) -> None:
    @nullable(name, 1)
    def function(value: Any) -> Number:
        return _rounded(to_number(value, name), 0, mode)


def _rounded(number: PlainNumber, digits: int, mode: str) -> Number:
    """Rounds to so many digits after the point."""
    if isinstance(number, int):
        if digits >= 0:
            return number
        unit = 10**-digits
        exact = Decimal(number).scaleb(digits).quantize(Decimal(1), rounding=mode)
        return widened(result(int(exact) * unit), number)
    if isinstance(number, float):
        if not math.isfinite(number):
            return number
        exact = _quantized(
            Decimal(number) if mode in (ROUND_CEILING, ROUND_FLOOR) and digits == 0 else Decimal(repr(number)),
            digits,
            mode,
        )
        return math.copysign(float(exact), number)
    if not number.is_finite() or number.adjusted() + digits >= DECIMAL_CONTEXT.prec:
        return result(number)
    return result(number.quantize(Decimal(1).scaleb(-digits), mode, DECIMAL_CONTEXT))


def _quantized(number: Decimal, digits: int, mode: str) -> Decimal:
    if -number.as_tuple().exponent <= digits:  # type: ignore[operator]
        return number
    with decimal.localcontext() as context:
        context.prec = 1200
        return number.quantize(Decimal(1).scaleb(-digits), rounding=mode)


_towards("$ceil", ROUND_CEILING)
_towards("$floor", ROUND_FLOOR)


def _to_place(name: str, mode: str) -> None:
    @nullable(name, 1, 2, in_order=True)
    def function(value: Any, precision: object = 0) -> Number:
        digits = need_whole(precision, name, 51082)
        if not -20 <= digits <= 100:
            raise fail(51083, f"cannot apply {name} with precision value {digits}: it must be in [-20, 100]")
        return _rounded(to_number(value, name, 51081), digits, mode)


_to_place("$round", ROUND_HALF_EVEN)
_to_place("$trunc", ROUND_DOWN)


@special("$rand")
def rand(argument: object, _compile: Compile) -> Evaluate:
    if argument not in ({}, []):
        raise fail(3040501, "$rand does not currently accept arguments")
    return lambda _document, _variables: random.random()


def _bits(name: str, function: Callable[[int, int], int], start: int) -> None:
    @nullable(name, 0, None, in_order=True)
    def combined(*items: object) -> Number:
        total = start
        for item in items:
            if not isinstance(item, int) or isinstance(item, bool):
                raise fail(14, f"{name} only supports int and long operands, not {values.type_name(item)}")
            total = function(total, item)
        return widened(total, *items)


_bits("$bitAnd", operator.and_, -1)
_bits("$bitOr", operator.or_, 0)
_bits("$bitXor", operator.xor, 0)


@nullable("$bitNot", 1)
def bit_not(value: object) -> Number:
    if not isinstance(value, int) or isinstance(value, bool):
        raise fail(14, f"$bitNot only supports int and long operands, not {values.type_name(value)}")
    return widened(~value, value)
