"""Fields of documents that are Python values already; query/_ext/values/field_path reads the same out of their
bytes."""

from __future__ import annotations

import datetime
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import Any

from phantomdb.query._ext.values import EQUAL, EXACT, LONG, NUMBER, FieldMismatch
from phantomdb.query.values import JSON_NULL, Kind, Type, class_of
from phantomdb.query.values.dynamic_types import is_small_long

MAX_FLOAT_INT = 1 << 53
FLOAT_DIGITS = 15
FLOAT_POWER = 22


def field_reader(path: Sequence[str], type_: Type, reading: int = EQUAL) -> Callable[[object], Any]:
    """A function from a document to the value at `path`. Raises FieldMismatch if the value has another type."""
    label, kind, class_ = tuple(path), type_.kind, class_of(type_.kind)

    def read(document: object) -> object:
        for name in label:
            if not isinstance(document, dict):
                if reading != EQUAL and isinstance(document, list):
                    raise FieldMismatch(label)
                return None
            document = document.get(name)
        if document is None or document is JSON_NULL:
            return None
        return document if kind in (Kind.ANY, Kind.JSON) else _typed(document, kind, class_, label, reading)

    return read


def _typed(value: Any, kind: Kind, class_: type | None, label: tuple[str, ...], reading: int) -> object:
    if reading == LONG and kind is Kind.BOOL:
        if type(value) is not int and not is_small_long(value):
            raise FieldMismatch(label)
        return type(value) is not int or not -1 << 31 <= value < 1 << 31
    if reading in (EQUAL, LONG):
        value = int(value) if is_small_long(value) else value
    elif isinstance(value, list) and any(map(is_small_long, value)):
        raise FieldMismatch(label)
    if reading == NUMBER and kind is Kind.BOOL:
        if type(value) not in (int, float):
            raise FieldMismatch(label)
        return type(value) is int
    if type(value) is class_:
        is_other = isinstance(value, datetime.datetime) and (value.tzinfo is None) is (kind is Kind.TIMESTAMPTZ)
        if not is_other:
            return value
    elif type(value) is int and reading != EXACT:
        if kind is Kind.DECIMAL:
            return Decimal(value)
        if kind is Kind.FLOAT and abs(value) <= MAX_FLOAT_INT:
            return float(value)
    elif (
        type(value) is Decimal
        and kind is Kind.FLOAT
        and reading == EQUAL
        and (number := short_float(value)) is not None
    ):
        return number
    raise FieldMismatch(label)


def short_float(value: Decimal) -> float | None:
    """The float with the same digits; None: a float cannot keep that many."""
    _, digits, exponent = value.as_tuple()
    is_short = isinstance(exponent, int) and len(digits) <= FLOAT_DIGITS and abs(exponent) <= FLOAT_POWER
    return float(value) if is_short else None
