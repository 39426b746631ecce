"""Converts the values of a filter to the types of a table's columns, as SQL does before it compares.

numeric             19.99 becomes Decimal("19.99"), which as a float it only comes near
double precision    Decimal("19.99") becomes 19.99
real                0.1 becomes the nearest float of 32 bits
char(4)             "ab" becomes "ab  "
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from decimal import Decimal
from operator import is_
from typing import TypeVar

from bson import Decimal128

from phantomdb.core.values import Kind, Type
from phantomdb.core.values.numbers import to_real
from phantomdb.frontends.document import values
from phantomdb.frontends.document.filters.conjuncts import has_operators

_Parts = TypeVar("_Parts", bound=Iterable[object])
_COMPARING = frozenset("$eq $ne $lt $lte $gt $gte $in $nin $all $not $elemMatch".split())


class ColumnOperands:
    """The conversions for one table. `types`: of its columns, by their paths in a document."""

    def __init__(self, types: Mapping[str, Type]) -> None:
        self.types = {
            path: inner
            for path, type_ in types.items()
            if (inner := type_.innermost).kind in (Kind.DECIMAL, Kind.FLOAT) or inner.is_padded
        }

    def filter(self, filter_: Mapping[str, object]) -> Mapping[str, object]:
        """A valid filter with its values converted; the same object if none needs that."""
        converted: dict[str, object] = {}
        for name, value in filter_.items():
            if name in ("$and", "$or", "$nor") and isinstance(value, list | tuple):
                converted[name] = _same_or(value, [self.filter(part) for part in value])
            else:
                converted[name] = value if name.startswith("$") else self.operand(name, value)
        return _same_or(filter_, converted)

    def operand(self, path: str, value: object) -> object:
        """A value, a list of them or an object of operators, converted for the column at the path."""
        if isinstance(value, list | tuple):
            return _same_or(value, [self.operand(path, item) for item in value])
        if isinstance(value, Mapping):
            if has_operators(value):
                parts = {name: self.operand(path, one) if name in _COMPARING else one for name, one in value.items()}
            else:  # an _id of several columns
                parts = {name: self.operand(f"{path}.{name}", one) for name, one in value.items()}
            return _same_or(value, parts)
        type_ = self.types.get(path) or self.types.get(path.partition(".")[0])
        return value if type_ is None else _converted(value, type_)


def _same_or(old: _Parts, new: _Parts) -> _Parts:
    """`old` if `new` has the very same items."""
    items = [one.values() if isinstance(one, Mapping) else one for one in (old, new)]
    return old if all(map(is_, *items)) else new


def _converted(value: object, type_: Type) -> object:
    if type_.is_padded and type_.length is not None and type(value) is str:
        return value if len(value) == type_.length else value.rstrip(" ").ljust(type_.length)
    if type_.kind is Kind.DECIMAL and isinstance(value, float) and math.isfinite(value):
        return Decimal128(repr(float(value)))
    if type_.kind is Kind.FLOAT and isinstance(value, Decimal | Decimal128):
        number = Decimal(values.number_of(value))
        value = float(number) if number.is_finite() and math.isfinite(number) else value
    if type_.kind is Kind.FLOAT and type_.bits == 32 and isinstance(value, float):
        return real if math.isfinite(real := to_real(value)) and real else value  # beyond its range, nothing is equal
    return value
