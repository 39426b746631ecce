"""Converts between Arrow columns and our Python values, for the functions of ours that DuckDB calls.

In Arrow a uuid is text, a document is encoded by _ext/values/document, an interval is months, days and nanoseconds, and
a timestamp is microseconds of UTC. pyarrow is imported on first use.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Sequence
from decimal import Decimal
from itertools import chain
from typing import TYPE_CHECKING, Any
from uuid import UUID

from phantomdb.core._ext import codec as document
from phantomdb.query._ext.rows.arrow import python_values
from phantomdb.query._ext.values import round_half_away
from phantomdb.query.errors import DatetimeOutOfRange, NumericTooWide
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE
from phantomdb.query.values import JSON_NULL, Interval, JsonNull, Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

Convert = Callable[[Any], Any]
_NANOSECONDS_MAX = 2**63 - 1
_TOO_LONG = "an interval of more than 292 years in hours is not supported by this query"
# pyarrow takes microseconds for each value of these kinds.
_SLOW_IN_PYARROW = frozenset(
    {Kind.DECIMAL, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID, Kind.JSON}
)


def arrow_type(type_: Type) -> pa.DataType:
    """The pyarrow type of a column."""
    import pyarrow as pa

    match type_.kind:
        case Kind.INT:
            return {16: pa.int16(), 32: pa.int32(), 64: pa.int64()}[type_.bits]
        case Kind.FLOAT:
            return {32: pa.float32(), 64: pa.float64()}[type_.bits]
        case Kind.DECIMAL:
            if type_.precision is None:
                return pa.decimal128(DECIMAL_DIGITS_MAX, FREE_SCALE)
            scale = type_.scale or 0
            return pa.decimal128(min(max(type_.precision, scale), DECIMAL_DIGITS_MAX), scale)
        case Kind.ARRAY:
            assert type_.element is not None
            return pa.list_(arrow_type(type_.element))
        case Kind.ROW:
            return pa.struct([(f"f{position}", arrow_type(part)) for position, part in enumerate(type_.parts)])
        case Kind.BOOL:
            return pa.bool_()
        case Kind.BYTES | Kind.JSON | Kind.ANY | Kind.OBJECT_ID:
            return pa.binary()
        case Kind.DATE:
            return pa.date32()
        case Kind.TIME:
            return pa.time64("us")
        case Kind.TIMESTAMP:
            return pa.timestamp("us")
        case Kind.TIMESTAMPTZ:
            return pa.timestamp("us", "UTC")
        case Kind.INTERVAL:
            return pa.month_day_nano_interval()
    return pa.string()


_FINITE = frozenset({datetime.date, datetime.datetime, None.__class__})


def have_infinite(values: Sequence[Any]) -> bool:
    """Whether one of the dates or timestamps, or of those in lists, is infinite."""
    classes = set(map(type, values)) - _FINITE
    if classes == {list}:
        return any(have_infinite(items) for items in values if items)
    return any(hasattr(class_, "infinity") for class_ in classes)


def _to_utc(value: datetime.datetime) -> datetime.datetime:
    return value.astimezone(datetime.UTC)


def _to_interval(value: pa.MonthDayNano) -> Interval:
    return Interval(value.months, value.days, value.nanoseconds // 1000)


def _from_interval(value: Interval) -> tuple[int, int, int]:
    nanoseconds = value.microseconds * 1000
    if abs(nanoseconds) > _NANOSECONDS_MAX:
        raise NumericTooWide(_TOO_LONG)
    return value.months, value.days, nanoseconds


def require_short_intervals(column: pa.Array | pa.ChunkedArray) -> None:
    """Raises NumericTooWide if DuckDB has let the nanoseconds of an interval wrap around. It has whole microseconds,
    so a fraction shows that, for every time below 72,000 years."""
    import pyarrow as pa

    if not column.type.num_fields and not pa.types.is_interval(column.type):
        return
    if isinstance(column, pa.ChunkedArray):
        parts = column.chunks
    elif column.type.num_fields:
        parts = column.flatten() if pa.types.is_struct(column.type) else [column.flatten()]
    else:
        parts, spans = [], column.drop_null()
        data = memoryview(spans.buffers()[1] or b"")[16 * spans.offset : 16 * (spans.offset + len(spans))]
        if any(nanoseconds % 1000 for nanoseconds in data.cast("q")[1::2]):
            raise NumericTooWide(_TOO_LONG)
    for part in parts:
        require_short_intervals(part)


def item_decoder(type_: Type, numerics_are_texts: bool) -> Convert | None:
    """Returns the function from pyarrow's value to ours, or None if the value needs no conversion."""
    if type_.kind is Kind.ARRAY:
        assert type_.element is not None
        inner = item_decoder(type_.element, numerics_are_texts)
        return None if inner is None else lambda items: [None if item is None else inner(item) for item in items]
    if type_.kind is Kind.DECIMAL and type_.precision is None and numerics_are_texts:
        return read_numeric
    return _DECODERS.get(type_.kind)


def read_numeric(text: str) -> Decimal:
    """Reads DuckDB's text of a numeric. Its own scale may follow after a blank."""
    number, _, scale = text.partition(" ")
    if not scale:
        return Decimal(number)
    whole, _, fraction = number.partition(".")
    return Decimal(f"{whole or 0}.{fraction.rstrip('0').ljust(int(scale), '0')}")


def read_document(data: bytes, names: tuple[str, ...] | None = None) -> object:
    """Decodes a document; of an object at least the members with these `names`. A top-level None becomes JSON's
    null."""
    value = document.decode_members(data, names)
    return JSON_NULL if value is None else value


def write_document(value: object) -> bytes:
    return document.encode(None if isinstance(value, JsonNull) else value)


def read_object_id(data: bytes) -> object:
    return document.decode(bytes((Kind.OBJECT_ID,)) + data)


def write_object_id(value: object) -> bytes:
    return document.encode(value)[1:]


_DECODERS: dict[Kind, Convert] = {
    Kind.UUID: UUID,
    Kind.JSON: read_document,
    Kind.ANY: read_document,
    Kind.INTERVAL: _to_interval,
    Kind.TIMESTAMPTZ: _to_utc,
    Kind.OBJECT_ID: read_object_id,
}
_ENCODERS: dict[Kind, Convert] = {
    Kind.UUID: str,
    Kind.JSON: write_document,
    Kind.ANY: write_document,
    Kind.INTERVAL: _from_interval,
    Kind.OBJECT_ID: write_object_id,
}


def decoder(type_: Type, *, numerics_are_texts: bool = False) -> Callable[[pa.Array | pa.ChunkedArray], list[object]]:
    """A function from a column to its values. `numerics_are_texts`: numerics without a precision arrive as text."""
    convert = item_decoder(type_, numerics_are_texts)

    def decode(column: pa.Array | pa.ChunkedArray) -> list[object]:
        try:
            if type_.kind in _SLOW_IN_PYARROW and _is_as_stored(column.type, type_):
                chunks = getattr(column, "chunks", (column,))
                return list(chain.from_iterable(python_values(type_.kind, chunk) for chunk in chunks))
            values: list[object] = column.to_pylist()
        except (ValueError, OverflowError):  # a year that Python's datetime does not have
            raise DatetimeOutOfRange("timestamp out of range") from None
        return values if convert is None else [None if value is None else convert(value) for value in values]

    return decode


def _is_as_stored(arrow: pa.DataType, type_: Type) -> bool:
    """Whether a column of that Arrow type holds the values in the units in which rows store them."""
    import pyarrow as pa

    if type_.kind is Kind.DECIMAL:
        return bool(pa.types.is_decimal128(arrow))
    return bool(arrow.unit == "us" if pa.types.is_timestamp(arrow) else arrow == arrow_type(type_))


def encoder(type_: Type) -> Convert | None:
    """From a value that is not None to what pyarrow takes; None: the value itself."""
    if type_.kind is Kind.ARRAY:
        assert type_.element is not None
        inner = encoder(type_.element)
        return None if inner is None else lambda items: [None if item is None else inner(item) for item in items]
    return _rescaled(type_) if type_.kind is Kind.DECIMAL else _ENCODERS.get(type_.kind)


def _rescaled(type_: Type) -> Convert:
    """Rounds to the column's scale. pyarrow turns a decimal with many more digits than its type into 0, and inside
    lists accepts only the exact scale."""
    if type_.precision is None:
        return exact_decimal(FREE_SCALE)
    scale = arrow_type(type_).scale

    def rescale(value: Decimal) -> Decimal:
        if not value.is_finite():
            raise NumericTooWide("NaN is not supported by this query; numeric values must be finite")
        return round_half_away(value, scale)

    return rescale


def digits_of(value: Decimal) -> tuple[int, int]:
    """(precision, scale) that hold a decimal without loss. Raises NumericTooWide if none does."""
    _, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):
        raise NumericTooWide(f"{value} is not supported by this query; numeric values must be finite")
    scale = max(-exponent, 0)
    precision = max(len(digits) + max(exponent, 0), scale, 1)
    if precision > DECIMAL_DIGITS_MAX:
        raise NumericTooWide(f"a numeric value of {precision} digits; this query takes {DECIMAL_DIGITS_MAX}")
    return precision, scale


def exact_decimal(scale: int) -> Convert:
    """Rescales to `scale` digits after the point, of 38 in all. Raises NumericTooWide if the value needs more."""
    whole = DECIMAL_DIGITS_MAX - scale
    limit = Decimal(10) ** whole

    def exact(value: Decimal) -> Decimal:
        rounded = round_half_away(value, scale)
        if rounded != value or abs(rounded) >= limit:
            raise NumericTooWide(
                f"a numeric has more than the {scale} digits after the point, or than the {whole} "
                "before it, that this query has room for"
            )
        return rounded

    return exact
