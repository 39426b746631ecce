"""Output conversion: stored values as JSON, for HTTP, webhooks and exports. Each data type declares its `to_json`.

Numbers have all their digits, times are ISO 8601, and what else JSON lacks is a text that SQL reads back. msgspec
writes a whole answer in one call; only the columns that it would write differently are converted value by value.

`for_javascript` is the profile I-JSON (RFC 7493), for receivers that cannot ask for `x::text`: a number that a double
would change is a string, and bytes are base64.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from typing import Any

import msgspec

from phantomdb.query.support.budgets import require_room_to_encode
from phantomdb.query.values import JSON_NULL, Composite, Kind, Type
from phantomdb.query.values.casts import fields_reader
from phantomdb.query.values.json import text_of_json_string, write_in_order, write_json
from phantomdb.query.values.numbers import write_float
from phantomdb.query.values.outputs import Converter, RowConverter, row_converter

# msgspec writes the values of these kinds rightly by itself.
_NATIVE = {Kind.NULL, Kind.BOOL, Kind.INT, Kind.TEXT, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID}
_SAFE_INTEGER = 2**53 - 1


def _foreign(value: object) -> object:
    """JSON for the classes that msgspec does not know: infinite dates, intervals, and BSON's own."""
    if value is JSON_NULL:
        return None
    if isinstance(value, int):  # a long
        return int(value)
    return bytes(value) if isinstance(value, bytes) else text_of_json_string(value)


_ENCODER = msgspec.json.Encoder(decimal_format="number", enc_hook=_foreign)


def encode(value: object) -> bytes:
    """The JSON text of converted values, and of any containers around them."""
    require_room_to_encode(value)
    return _ENCODER.encode(value)


def encode_document(document: object) -> bytes:
    """encode() for a document that nothing has converted. NaN and infinity are strings, as in SQL's JSON."""
    with suppress(ValueError):  # for a decimal that is not finite
        if b"null" not in (text := encode(document)):  # which msgspec writes for such a float
            return text
    return encode(_spelled_out(document))


def _spelled_out(value: Any) -> object:
    if (class_ := type(value)) is dict:
        return {name: _spelled_out(item) for name, item in value.items()}
    if class_ is list or class_ is tuple:
        return list(map(_spelled_out, value))
    if class_ is float and not math.isfinite(value):
        return write_float(value)
    return str(value) if class_ is Decimal and not value.is_finite() else value


def json_converter(type_: Type, *, for_javascript: bool = False) -> Converter | None:
    """The conversion of a stored value to what encode() takes; None if it takes the stored value."""
    if type_.element is not None:
        convert = json_converter(type_.element, for_javascript=for_javascript)
        return None if convert is None else partial(_list, convert)
    if type_.composite is not None:
        return _object_converter(type_.composite, for_javascript)
    if type_.is_primitive and type_.kind in _NATIVE:
        return interoperable if for_javascript and type_.kind is Kind.INT and type_.bits == 64 else None
    if type_.is_primitive and type_.kind is Kind.BYTES and for_javascript:
        return None
    is_document = type_.kind in (Kind.JSON, Kind.ANY)
    declared = type_.data_type.to_json
    if for_javascript:
        return interoperable if is_document else lambda value: interoperable(declared(value))
    if is_document:
        return lambda value: msgspec.Raw(write_json(value).encode())
    if type_.is_json:  # written anew, since JSON lines cannot take its line feeds
        return lambda value: msgspec.Raw(write_in_order(declared(value)).encode())
    return declared


def _list(convert: Converter, items: list[object]) -> list[object]:
    return [None if item is None else convert(item) for item in items]


def _object_converter(row: Composite, for_javascript: bool) -> Converter:
    read, convert = fields_reader(row), json_rows(row.types, for_javascript=for_javascript) or tuple
    return lambda text: dict(zip(row.names, convert(read(text)), strict=True))


def json_rows(types: Sequence[Type], *, for_javascript: bool = False) -> RowConverter | None:
    """A form, as in outputs.py."""
    return row_converter([json_converter(type_, for_javascript=for_javascript) for type_ in types])


def json_lines(names: Sequence[str], types: Sequence[Type], rows: Sequence[Sequence[object]]) -> bytes:
    """Each row as an object on one line. If two columns have the same name, the last one wins."""
    convert = json_rows(types)
    objects = [dict(zip(names, row, strict=True)) for row in (rows if convert is None else convert.rows(rows))]
    require_room_to_encode(objects)
    return _ENCODER.encode_lines(objects)


def interoperable(value: Any) -> object:
    """A document with strings in place of the numbers that JavaScript would read as others, or not at all."""
    if isinstance(value, dict):
        return {name: interoperable(item) for name, item in value.items()}
    if type(value) in (list, tuple):
        return list(map(interoperable, value))
    if isinstance(value, float):
        return value if math.isfinite(value) else write_float(value)
    if isinstance(value, int):
        return value if abs(value) <= _SAFE_INTEGER else f"{Decimal(value):f}"
    if isinstance(value, Decimal):
        is_kept = value.is_finite() and abs(near := float(value)) <= _SAFE_INTEGER and Decimal(repr(near)) == value
        return value if is_kept else f"{value:f}"
    return value


def document_text(value: object) -> str:
    """encode_document() as a text, also for numbers of any size."""
    try:
        return encode_document(value).decode()
    except OverflowError:  # an integer of more than 64 bits
        return write_json(value)
