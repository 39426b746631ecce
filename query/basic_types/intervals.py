"""Intervals, which may declare their fields and the digits of their seconds: interval day to second(3).

The last field names what a number without a unit means, and cuts off what is smaller. A Type with either modifier has
the digits as its `precision`, and the fields, as the sum of PostgreSQL's bits for them, as its `scale`.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.query._ext.values.kernels import write_interval
from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.types import Kind, Primitive, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import INTERVAL, Interval
from phantomdb.query.values.digits import DIGITS_OF_SECONDS, to_step
from phantomdb.query.values.intervals import read_interval

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles

_FIELDS = {"year": 1 << 2, "month": 1 << 1, "day": 1 << 3, "hour": 1 << 10, "minute": 1 << 11, "second": 1 << 12}
_ALL_FIELDS, _ANY_DIGITS = 0x7FFF, 0xFFFF  # in a typmod
_MICROSECONDS = {"hour": 3_600_000_000, "minute": 60_000_000}
_BINARY = struct.Struct(">qii")


def _names(fields: int) -> list[str]:
    """The names of the fields, the largest first; none if all are there."""
    return [] if fields == _ALL_FIELDS else [name for name, bit in _FIELDS.items() if fields & bit]


def _cut(number: int, step: int) -> int:
    """The multiple of `step` next to the number, toward zero."""
    return abs(number) // step * (step if number >= 0 else -step)


@register
class IntervalType(Primitive):
    name, oid, array_oid = "interval", 1186, 1187
    category, is_preferred, size = "T", True, 16
    plain = INTERVAL
    graphql_scalar = "Duration"

    def __init__(self, type_: Type) -> None:
        super().__init__(type_)
        self.fields = _names(type_.scale or _ALL_FIELDS)

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        """The modifiers are the sum of the fields, then the digits."""
        fields = modifiers[0] if modifiers else _ALL_FIELDS
        digits = min(modifiers[1], DIGITS_OF_SECONDS) if len(modifiers) > 1 else DIGITS_OF_SECONDS
        if digits < 0 or not (fields == _ALL_FIELDS or (0 < fields < _ALL_FIELDS and _names(fields))):
            raise InvalidParameterValue("invalid INTERVAL type modifier")
        if (fields, digits) == (_ALL_FIELDS, DIGITS_OF_SECONDS):
            return INTERVAL
        return Type(Kind.INTERVAL, precision=digits, scale=fields)

    @property
    def typmod(self) -> int:
        digits = self.type.precision
        if digits is None:
            return -1
        return (self.type.scale or _ALL_FIELDS) << 16 | (_ANY_DIGITS if digits == DIGITS_OF_SECONDS else digits)

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        if typmod is None or typmod < 0:
            return cls.name
        fields, digits = divmod(typmod, 1 << 16)
        names = _names(fields)
        span = " to ".join(dict.fromkeys(names[:1] + names[-1:]))
        return f"{cls.name} {span}".rstrip() + ("" if digits == _ANY_DIGITS else f"({digits})")

    def fit(self, value: Interval, is_explicit: bool) -> Interval:
        months, days, microseconds = value
        last = self.fields[-1] if self.fields else "second"
        if last in ("year", "month"):
            return Interval(_cut(months, 12) if last == "year" else months)
        if last == "second":
            step = 10 ** (DIGITS_OF_SECONDS - (self.type.precision or 0))
            return Interval(months, days, to_step(microseconds, step))
        return Interval(months, days, 0 if last == "day" else _cut(microseconds, _MICROSECONDS[last]))

    def parse(self, text: str) -> Interval:
        return read_interval(self._with_units(text) if self.fields else text)

    def _with_units(self, text: str) -> str:
        """'1 12' DAY TO HOUR is 1 day 12 hours; '2:30' MINUTE TO SECOND has no hours."""
        if self.fields == ["minute", "second"]:
            text = re.sub(r"(?<![\d:])(\d+:\d+)(?![\d:])", r"0:\1", text, count=1)
        *earlier, number = text.split() or [""]
        if not re.fullmatch(r"[+-]?(?:\d++\.?\d*+|\.\d+)", number) or (earlier and earlier[-1][-1] in ":-PT"):
            return text
        last = self.fields[-1]
        if earlier and last in ("hour", "minute", "second") and re.fullmatch(r"[+-]?\d+", earlier[-1]):
            earlier.append("day")
        return " ".join([*earlier, number, last])

    format = staticmethod(write_interval)  # type: ignore[assignment]

    def styled_format(self, styles: Styles) -> Callable[[Interval], str] | None:
        from phantomdb.query.values.styled_texts import write_interval

        return None if styles.interval == "postgres" else partial(write_interval, styles)

    def send(self, value: Interval, encoding: str) -> bytes:
        return _BINARY.pack(value.microseconds, value.days, value.months)

    def receive(self, data: bytes, encoding: str) -> Interval:
        microseconds, days, months = _BINARY.unpack(data)
        return Interval(months, days, microseconds)
