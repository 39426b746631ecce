"""Amounts of money, written as in PostgreSQL under the locale C: -$1,234.50.

An amount is stored as a numeric with two decimals, and converts to numeric implicitly. Sums, differences,
products and quotients are money again, as in PostgreSQL.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence
from decimal import ROUND_05UP, ROUND_DOWN, ROUND_HALF_EVEN, ROUND_HALF_UP, Decimal

from phantomdb.query.errors import DivisionByZero, InvalidTextRepresentation, NumericValueOutOfRange
from phantomdb.query.functions.aggregates import Fold, aggregate
from phantomdb.query.functions.registry import scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import BIGINT, DOUBLE, INT, NUMERIC, REAL, SMALLINT, TEXT, decimal
from phantomdb.query.values.casts import caster
from phantomdb.query.values.numbers import EXACT

MONEY = Type(Kind.DECIMAL, precision=19, scale=2, name="money")
_DIGITS = decimal(19, 2)
_CENT = Decimal("0.01")
_LEAST, _LIMIT = (Decimal(sign << 63).scaleb(-2, EXACT) for sign in (-1, 1))  # the cents have 64 bits
_WHOLE_DIGITS = 17
# It has more digits than any amount, and an inexact result never ends in 0 or 5. So rounding that to cents gives what
# rounding the exact quotient would.
_QUOTIENTS = EXACT.copy()
_QUOTIENTS.prec, _QUOTIENTS.rounding = 38, ROUND_05UP
_CENTS = struct.Struct(">q")
_AMOUNT = pattern(r"\s*+\$?\s*+([-+(]?)\s*+\$?\s*+([\d,]*+(?:\.\d*+)?)([\s)$+-]*+)", re.ASCII)


def amount_of(number: Decimal, rounding: str = ROUND_HALF_UP) -> Decimal:
    """Returns the number rounded to cents. Raises NumericValueOutOfRange if it is too large."""
    if number.is_finite() and (number.adjusted() < _WHOLE_DIGITS or not number):
        amount = number.quantize(_CENT, rounding, EXACT)
        if _LEAST <= amount < _LIMIT:
            return amount if amount else amount.copy_abs()
    raise NumericValueOutOfRange("money out of range")


@register
class Money(DataType):
    name, oid, array_oid = "money", 790, 791
    category, size = "N", 8
    storage = Kind.DECIMAL
    graphql_scalar = "Decimal"

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        return MONEY

    @property
    def typmod(self) -> int:
        return -1

    def parse(self, text: str) -> Decimal:
        match = _AMOUNT.fullmatch(text)
        if match is None:
            raise InvalidTextRepresentation(f'invalid input syntax for type money: "{text}"')
        is_negative = match[1] in ("-", "(") or "-" in match[3]
        return amount_of(Decimal(f"{'-' * is_negative}0{match[2].replace(',', '')}"))

    def format(self, value: Decimal) -> str:
        return f"{'-' * (value < 0)}${value.copy_abs():,.2f}"

    def send(self, value: Decimal, encoding: str) -> bytes:
        return _CENTS.pack(int(value.scaleb(2, EXACT)))

    def receive(self, data: bytes, encoding: str) -> Decimal:
        return Decimal(*_CENTS.unpack(data)).scaleb(-2, EXACT)

    def to_json(self, value: Decimal) -> Decimal:
        return value

    def cast_from(self, source: Type) -> Cast | None:
        if not (source.is_number and source.is_primitive):
            return None
        as_numeric = caster(source, NUMERIC)
        return Cast(Context.ASSIGNMENT, lambda value: amount_of(as_numeric(value)))

    def cast_to(self, target: Type) -> Cast | None:
        if not (target.is_number and target.is_primitive):
            return None
        convert = caster(_DIGITS, Type(target.kind, target.bits))
        return Cast(Context.ASSIGNMENT if target.kind is Kind.INT else Context.IMPLICIT, convert)


def _sum(a: Decimal, b: Decimal) -> Decimal:
    return amount_of(EXACT.add(a, b))


def _exact(number: int | float | Decimal) -> Decimal:
    if not (exact := number if isinstance(number, Decimal) else Decimal.from_float(number)).is_finite():
        raise NumericValueOutOfRange("money out of range")
    return exact


def _product(amount: Decimal, factor: int | float | Decimal) -> Decimal:
    """Half a cent is rounded to the even one."""
    return amount_of(EXACT.multiply(amount, _exact(factor)), ROUND_HALF_EVEN)


def _ratio(amount: Decimal, divisor: int | float | Decimal) -> Decimal:
    if not divisor:
        raise DivisionByZero("division by zero")
    return _QUOTIENTS.divide(amount, _exact(divisor))


def _quotient(amount: Decimal, divisor: int | float | Decimal) -> Decimal:
    """A division by an integer cuts the rest off, and any other rounds."""
    return amount_of(_ratio(amount, divisor), ROUND_DOWN if isinstance(divisor, int) else ROUND_HALF_EVEN)


_ONES = """zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen sixteen
seventeen eighteen nineteen""".split()
_TENS = "twenty thirty forty fifty sixty seventy eighty ninety".split()
_THOUSANDS = ("", " thousand", " million", " billion", " trillion", " quadrillion")


def _small_words(number: int) -> str:
    """A number below 1000."""
    hundreds, rest = divmod(number, 100)
    words = [_ONES[hundreds], "hundred"] if hundreds else []
    if rest >= 20:
        words += [_TENS[rest // 10 - 2], *[_ONES[rest % 10]] * bool(rest % 10)]
    elif rest or not hundreds:
        words += [*["and"] * bool(hundreds), _ONES[rest]]
    return " ".join(words)


def _words(amount: Decimal) -> str:
    dollars, cents = divmod(abs(int(amount.scaleb(2, EXACT))), 100)
    groups = [(dollars // 1000**power % 1000, name) for power, name in enumerate(_THOUSANDS)]
    whole = " ".join([_small_words(count) + name for count, name in reversed(groups) if count]) or "zero"
    text = f"{whole} dollar{'s' * (dollars != 1)} and {_small_words(cents)} cent{'s' * (cents != 1)}"
    return (f"minus {text}" if amount < 0 else text).capitalize()


scalar("+", (MONEY, MONEY), MONEY, _sum, None, "sum")
scalar("-", (MONEY, MONEY), MONEY, lambda a, b: amount_of(EXACT.subtract(a, b)), None, "difference")
for _number in (SMALLINT, INT, BIGINT, NUMERIC, REAL, DOUBLE):
    scalar("*", (MONEY, _number), MONEY, _product, None, "product")
    scalar("*", (_number, MONEY), MONEY, lambda factor, amount: _product(amount, factor), None, "product")
    scalar("/", (MONEY, _number), MONEY, _quotient, None, "quotient")
scalar("/", (MONEY, MONEY), DOUBLE, lambda a, b: float(_ratio(a, b) or 0), None, "quotient")
scalar("cashlarger", (MONEY, MONEY), MONEY, max, None, "the larger amount")
scalar("cashsmaller", (MONEY, MONEY), MONEY, min, None, "the smaller amount")
scalar("cash_words", (MONEY,), TEXT, _words, None, "the amount in English words")
_TOTAL = "sum({distinct}{0}){tail}"
aggregate(
    "sum",
    (MONEY,),
    MONEY,
    lambda: Fold(_sum),
    f"CASE WHEN {_TOTAL} < {_LEAST} OR {_TOTAL} >= {_LIMIT} "
    f"THEN error('phantomdb[numeric_value_out_of_range] money out of range') ELSE CAST({_TOTAL} AS DECIMAL(19,2)) END",
    "sum",
)
