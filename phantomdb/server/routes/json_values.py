"""Rows as JSON: numbers with all their digits, times as ISO 8601, and other values as text that SQL can read back.

msgspec writes a whole answer in one call; only the columns that it would write differently are converted value by
value. A client that keeps numbers as doubles, as JavaScript does, loses digits beyond 2**53; it can select `x::text`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from phantomdb.core.functions.json.conversion import exported
from phantomdb.core.support.budgets import require_room_to_encode
from phantomdb.core.values import JSON_TEXT, REAL, Kind, Type
from phantomdb.core.values.casts import to_text
from phantomdb.core.values.infinite import Infinite
from phantomdb.core.values.json import write_in_order, write_json

Row = Sequence[Any]


def _infinite(value: object) -> str:
    """msgspec knows dates and timestamps only by their exact classes."""
    if not isinstance(value, Infinite):
        raise TypeError(f"JSON has no form for {type(value).__name__}")
    return str(value)


_encoder = msgspec.json.Encoder(decimal_format="number", enc_hook=_infinite)

_PLAIN = {Kind.NULL, Kind.BOOL, Kind.INT, Kind.TEXT, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID}


def encode(value: object) -> bytes:
    require_room_to_encode(value)
    return _encoder.encode(value)


def _finite(value: Any) -> object:
    """JSON has no NaN and no infinity."""
    return value if math.isfinite(value) else "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"


def _document(value: object) -> object:
    return msgspec.Raw(write_json(value).encode())


def _converter(type_: Type, as_json_text: bool) -> Callable[[object], object] | None:
    if as_json_text and (type_.kind is Kind.JSON or type_ == JSON_TEXT):
        return lambda value: to_text(value, type_)
    if type_ == REAL:  # with the digits of a real, not of its double
        return lambda value: _finite(float(to_text(value, type_)))
    if type_.innermost == JSON_TEXT:  # written anew, since an answer in lines cannot take its line feeds
        return lambda value: msgspec.Raw(write_in_order(exported(value, type_)).encode())
    if type_.innermost.list_type is not None:
        return type_.data_type.to_python
    if type_.needs_format:
        return lambda value: exported(value, type_)
    if type_.kind in _PLAIN:
        return None
    if type_.kind in (Kind.FLOAT, Kind.DECIMAL):
        return _finite
    if type_.kind in (Kind.JSON, Kind.ANY, Kind.ARRAY):
        return _document
    return lambda value: to_text(value, type_)


def converted(types: Sequence[Type], rows: Sequence[Row], *, as_json_text: bool = False) -> Sequence[Row]:
    """The rows with their values converted for `encode`. `as_json_text`: json and jsonb become their texts."""
    converters = [(at, convert) for at, type_ in enumerate(types) if (convert := _converter(type_, as_json_text))]
    if not converters or not rows:
        return rows
    columns = list(zip(*rows, strict=True))
    for index, convert in converters:
        columns[index] = tuple([None if value is None else convert(value) for value in columns[index]])
    return list(zip(*columns, strict=True))


def lines(names: Sequence[str], types: Sequence[Type], rows: Sequence[Row]) -> bytes:
    """Each row as an object on one line. If two columns have the same name, the last one wins."""
    objects = [dict(zip(names, row, strict=True)) for row in converted(types, rows)]
    require_room_to_encode(objects)
    return _encoder.encode_lines(objects)
