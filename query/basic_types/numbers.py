"""Integers, floats and exact decimals. query/values/numbers.py has their arithmetic limits and their texts."""

from __future__ import annotations

import math
import struct
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, ClassVar

from phantomdb.query._ext.values import (
    DIGITS_AFTER_POINT_MAX,
    NumericSource,
    cast_to_numeric,
    cast_to_text,
    number_in_text,
    read_int,
)
from phantomdb.query.errors import FeatureNotSupported, InvalidParameterValue, NumericValueOutOfRange
from phantomdb.query.types import TYPMOD_HEADER, Primitive, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import (
    BIGINT,
    DOUBLE,
    INT,
    MAX_DECIMAL_PRECISION,
    NUMERIC,
    OID,
    REAL,
    SMALLINT,
    decimal,
    numbers,
)

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles

_NUMERIC = struct.Struct(">HhHH")
_NEGATIVE, _SPECIAL = 0x4000, {0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"}
_SIGNS = {text: sign for sign, text in _SPECIAL.items()}


class _Fixed(Primitive):
    category = "N"
    binary: ClassVar[struct.Struct]

    def send(self, value: float, encoding: str) -> bytes:
        return self.binary.pack(value)

    def receive(self, data: bytes, encoding: str) -> object:
        return self.binary.unpack(data)[0]


class _Integer(_Fixed):
    graphql_scalar = "Int"

    @cached_property
    def parse(self) -> Callable[[str], int]:
        return partial(read_int, self.type.bits)

    format = staticmethod(str)  # type: ignore[assignment]


@register
class Smallint(_Integer):
    name, sql_name, oid, array_oid = "int2", "smallint", 21, 1005
    plain, size, binary = SMALLINT, 2, struct.Struct(">h")


@register
class Integer(_Integer):
    name, sql_name, oid, array_oid = "int4", "integer", 23, 1007
    plain, size, binary = INT, 4, struct.Struct(">i")


@register
class Bigint(_Integer):
    name, sql_name, oid, array_oid = "int8", "bigint", 20, 1016
    plain, size, binary = BIGINT, 8, struct.Struct(">q")
    graphql_scalar = "BigInt"


@register
class Oid(_Integer):
    """A bigint that travels as 32 bits without a sign."""

    name, oid, array_oid = "oid", 26, 1028
    plain, size, binary = OID, 4, struct.Struct(">I")
    is_preferred = True
    graphql_scalar = "BigInt"

    def narrow(self, value: int | str, source: Type) -> int:
        """A negative integer stands for its 32 bits; a negative bigint does not."""
        number = self.parse(value) if isinstance(value, str) else value
        if not (0 if source.bits == 64 else -1 << 31) <= number < 1 << 32:
            raise NumericValueOutOfRange(f"{number} is out of range for type oid; use bigint")
        return number & 0xFFFFFFFF

    def send(self, value: Any, encoding: str) -> bytes:
        return self.binary.pack(value & 0xFFFFFFFF)


class _Float(_Fixed):
    graphql_scalar = "Float"

    def parse(self, text: str) -> float:
        return numbers.read_float(text, self.type.bits)

    def format(self, value: float) -> str:
        return numbers.write_float(value, self.type.bits)

    def to_json(self, value: float) -> float | str:
        """JSON has no NaN and no infinity."""
        return value if math.isfinite(value) else self.format(value)

    def styled_format(self, styles: Styles) -> Callable[[float], str] | None:
        from phantomdb.query.values.styled_texts import write_rounded

        return partial(write_rounded, styles, self.type.bits) if styles.float_digits else None


@register
class Real(_Float):
    name, sql_name, oid, array_oid = "float4", "real", 700, 1021
    plain, size, binary = REAL, 4, struct.Struct(">f")

    def to_json(self, value: float) -> float | str:
        """With the digits of a real, not of its double."""
        return super().to_json(float(self.format(value)))


@register
class Double(_Float):
    name, sql_name, oid, array_oid = "float8", "double precision", 701, 1022
    plain, size, binary = DOUBLE, 8, struct.Struct(">d")
    is_preferred = True


@register
class Numeric(Primitive):
    name, oid, array_oid = "numeric", 1700, 1231
    category = "N"
    plain = NUMERIC
    graphql_scalar = "Decimal"

    def to_json(self, value: Decimal) -> Decimal | str:
        return value if value.is_finite() else str(value)

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        if not modifiers:
            return NUMERIC
        precision, scale = modifiers[0], modifiers[1] if len(modifiers) > 1 else 0
        if not 1 <= precision <= MAX_DECIMAL_PRECISION or abs(scale) > MAX_DECIMAL_PRECISION:
            raise InvalidParameterValue(
                f"numeric({precision},{scale}): precision must be from 1 to "
                f"{MAX_DECIMAL_PRECISION}, scale from 0 to {MAX_DECIMAL_PRECISION}"
            )
        if scale < 0:
            raise FeatureNotSupported(f"numeric({precision},{scale}): a negative scale is not supported; use round()")
        return decimal(precision, scale)

    @property
    def typmod(self) -> int:
        precision = self.type.precision
        return -1 if precision is None else (precision << 16 | (self.type.scale or 0)) + TYPMOD_HEADER

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        if typmod is None or typmod < TYPMOD_HEADER:
            return cls.name
        return str(decimal(*divmod(typmod - TYPMOD_HEADER, 1 << 16)))

    @cached_property
    def parse(self) -> Callable[[str], Decimal]:
        return NumericSource(number_in_text, cast_to_numeric(self.type))

    @cached_property
    def format(self) -> Callable[[Decimal], str]:
        return cast_to_text(self.type)

    def send(self, value: Decimal, encoding: str) -> bytes:
        return _numeric_bytes(self.format(value))

    def receive(self, data: bytes, encoding: str) -> Decimal:
        return self.parse(_numeric_text(data))


def _numeric_bytes(text: str) -> bytes:
    """Digits to the base 10,000, with the weight of the first, the sign, and the number of decimals."""
    if text in _SIGNS:
        return _NUMERIC.pack(0, 0, _SIGNS[text], 0)
    whole, _, fraction = text.lstrip("-").partition(".")
    whole = "0" * (-len(whole) % 4) + whole
    padded = whole + fraction + "0" * (-len(fraction) % 4)
    digits = [int(padded[at : at + 4]) for at in range(0, len(padded), 4)]
    while digits and not digits[-1]:
        digits.pop()
    first = next((at for at, digit in enumerate(digits) if digit), 0)
    weight = len(whole) // 4 - 1 - first if digits else 0
    sign = _NEGATIVE if digits and text.startswith("-") else 0
    count = len(digits) - first
    return _NUMERIC.pack(count, weight, sign, len(fraction)) + struct.pack(f">{count}H", *digits[first:])


def _numeric_text(data: bytes) -> str:
    count, weight, sign, scale = _NUMERIC.unpack_from(data)
    digits = struct.unpack_from(f">{count}H", data, _NUMERIC.size)
    if len(data) > _NUMERIC.size + 2 * count:
        raise ValueError
    if sign in _SPECIAL:
        return _SPECIAL[sign]
    if sign not in (0, _NEGATIVE) or max(digits, default=0) > 9999 or scale > DIGITS_AFTER_POINT_MAX:
        raise ValueError
    value = Decimal(f"{'-' * bool(sign)}0{''.join([f'{digit:04}' for digit in digits])}E{4 * (weight + 1 - count)}")
    return f"{value.quantize(Decimal(f'1E-{scale}'), 'ROUND_DOWN', numbers.EXACT):f}"
