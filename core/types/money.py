"""Amounts of money, written as in PostgreSQL under the locale C: -$1,234.50.

An amount is stored as a numeric with two decimals, and converts to numeric implicitly. Sums, differences and whole
multiples are money again. Other results are numerics, so that nothing is rounded unasked.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence
from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from phantomdb.core.errors.statements import InvalidTextRepresentation, NumericValueOutOfRange
from phantomdb.core.functions.aggregates import Fold, aggregate
from phantomdb.core.functions.registry import scalar
from phantomdb.core.support.pattern import pattern
from phantomdb.core.types import Cast, Context, DataType, Kind, Type
from phantomdb.core.types.registry import register
from phantomdb.core.values import BIGINT, INT, NUMERIC, SMALLINT, decimal
from phantomdb.core.values.casts import caster
from phantomdb.core.values.numbers import EXACT

MONEY = Type(Kind.DECIMAL, precision=19, scale=2, name="money")
_DIGITS = decimal(19, 2)
_CENT = Decimal("0.01")
_LIMIT = Decimal(1 << 63).scaleb(-2)  # the cents have 64 bits
_CENTS = struct.Struct(">q")
_AMOUNT = pattern(r"\s*\$?\s*([-+(]?)\s*\$?\s*([\d,]*(?:\.\d*)?)([\s)$+-]*)", re.ASCII)


def amount_of(number: Decimal) -> Decimal:
    """Returns the number rounded to cents. Raises NumericValueOutOfRange if it is too large."""
    if number.is_finite() and number.copy_abs() <= _LIMIT + 1:
        amount = number.quantize(_CENT, ROUND_HALF_UP, EXACT)
        if -_LIMIT <= amount < _LIMIT:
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


def _product(a: Any, b: Any) -> Decimal:
    return amount_of(EXACT.multiply(a, b))


scalar("+", (MONEY, MONEY), MONEY, _sum, None, "sum")
scalar("-", (MONEY, MONEY), MONEY, lambda a, b: amount_of(EXACT.subtract(a, b)), None, "difference")
for _whole in (SMALLINT, INT, BIGINT):
    scalar("*", (MONEY, _whole), MONEY, _product, None, "product")
    scalar("*", (_whole, MONEY), MONEY, _product, None, "product")
aggregate("sum", (MONEY,), MONEY, lambda: Fold(_sum), "CAST(sum({distinct}{0}){tail} AS DECIMAL(19,2))", "sum")
