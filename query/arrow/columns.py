"""Converts whole columns between Python values and Arrow: arrow/values.py, plus fast paths.

    numeric(10,2)  decimal128(10, 2)                json, any     binary: a document as it is stored
    numeric        decimal128 of any scale          uuid          string
    interval       month_day_nano                   timestamptz   timestamp[us, UTC]

Users get JSON text in place of documents: user_type() and for_users().
"""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.rows.arrow import ArrowInput, python_values
from phantomdb.query.arrow import values as arrow_values
from phantomdb.query.arrow.values import digits_of, read_document
from phantomdb.query.errors import NumericTooWide
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE
from phantomdb.query.values import JSON_TEXT, Kind, Type
from phantomdb.query.values.json import write_json

if TYPE_CHECKING:
    import pyarrow as pa


def arrow_type(type_: Type) -> pa.DataType:
    """The type of a column. Of a numeric without precision any decimal is right."""
    return arrow_values.arrow_type(type_)


_DATETIMES = (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)


def may_be_infinite(type_: Type) -> bool:
    """Whether the type has infinite moments, which Arrow lacks."""
    return type_.innermost.kind in _DATETIMES


def to_arrow(values: Sequence[Any], type_: Type) -> pa.Array:
    """Python values of one type as a column. Raises NumericTooWide for decimals of more than 38 digits, or infinite
    timestamps."""
    import pyarrow as pa

    if may_be_infinite(type_) and arrow_values.have_infinite(values):
        raise NumericTooWide("infinity is not supported by this query: dates and timestamps must be finite")
    if type_.kind is Kind.DECIMAL and type_.precision is None:
        return pa.array(values, _decimal_type([value for value in values if value is not None]))
    encode = arrow_values.encoder(type_)
    if encode is not None:
        values = [None if value is None else encode(value) for value in values]
    return pa.array(values, arrow_type(type_))


def _decimal_type(values: Sequence[Decimal]) -> pa.DataType:
    """A type that holds all values without loss, with at least the usual scale where possible: DuckDB rounds to the
    smaller of two scales."""
    import pyarrow as pa

    sizes = [digits_of(value) for value in values]
    scale = max((scale for _, scale in sizes), default=0)
    whole = max((precision - scale for precision, scale in sizes), default=0)
    if whole + scale > DECIMAL_DIGITS_MAX:
        raise NumericTooWide(f"numeric values that need more than {DECIMAL_DIGITS_MAX} digits in one column")
    return pa.decimal128(DECIMAL_DIGITS_MAX, max(scale, min(FREE_SCALE, DECIMAL_DIGITS_MAX - whole)))


def as_stored(column: pa.Array, type_: Type, scales: pa.Array | None = None) -> ArrowInput | None:
    """The column with the values of to_python(), if it gives them as the bytes that records hold."""
    import pyarrow as pa

    if type_.element is not None:
        elements = as_stored(column.values, type_.element) if pa.types.is_list(column.type) else None
        return None if elements is None else ArrowInput(type_.kind, column, elements)
    if type_.kind is Kind.DECIMAL:
        return ArrowInput(type_.kind, column, None, scales) if pa.types.is_decimal128(column.type) else None
    return ArrowInput(type_.kind, column) if type_.kind in _AS_STORED and column.type == arrow_type(type_) else None


def to_python(column: pa.ChunkedArray | pa.Array, type_: Type, scales: pa.Array | None = None) -> list[object]:
    """The values of a column as the API gives them; NULL is None. With `scales` each numeric has its own, or a larger
    one if its value needs that."""
    if scales is not None:
        import pyarrow as pa

        decimals = column if pa.types.is_decimal128(column.type) else column.cast(pa.decimal128(DECIMAL_DIGITS_MAX))
        return python_values(type_.kind, decimals, scales)
    if type_.element is not None and type_.element.kind is Kind.ROW:
        return [rows for chunk in getattr(column, "chunks", (column,)) for rows in _lists_of_rows(chunk, type_.element)]
    code = _CODES.get((type_.kind, type_.bits))
    if code is None or column.null_count:
        return arrow_values.decoder(type_)(column)
    # several times as fast as to_pylist(); and to_numpy() would load pandas, where it is installed
    values: list[object] = []
    for chunk in getattr(column, "chunks", (column,)):
        if len(chunk):
            numbers: Any = memoryview(chunk.buffers()[1])
            values += numbers.cast(code)[chunk.offset : chunk.offset + len(chunk)].tolist()
    return values


def with_scale(type_: pa.DataType, scale: int) -> pa.DataType:
    """The type of numerics, or of arrays of them, with that scale. Raises NumericTooWide if Arrow has none."""
    import pyarrow as pa

    if pa.types.is_list(type_):
        return pa.list_(with_scale(type_.value_type, scale))
    if scale > DECIMAL_DIGITS_MAX:
        raise NumericTooWide(f"a numeric has more than {DECIMAL_DIGITS_MAX} digits after the point")
    return type_ if getattr(type_, "scale", None) == scale else pa.decimal128(DECIMAL_DIGITS_MAX, scale)


def _lists_of_rows(column: pa.ListArray, type_: Type) -> list[Any]:
    """Lists of structs as lists of tuples, column by column."""
    parts = column.flatten().flatten()
    rows = list(
        zip(
            *[_part_to_python(part, part_type) for part, part_type in zip(parts, type_.parts, strict=True)],
            strict=True,
        )
    )
    start, lists = 0, []
    for size in column.value_lengths().to_pylist():
        lists.append(None if size is None else rows[start : start + size])
        start += size or 0
    return lists


def _part_to_python(column: pa.Array, type_: Type) -> list[object]:
    if type_.kind is Kind.DECIMAL and not hasattr(column.type, "scale"):  # texts, each with its scale
        return arrow_values.decoder(type_, numerics_are_texts=True)(column)
    is_right = is_open(type_) or column.type == arrow_type(type_)
    return to_python(column if is_right else column.cast(arrow_type(type_)), type_)


def has_any_length(type_: Type) -> bool:
    return type_.kind in (Kind.TEXT, Kind.BYTES, Kind.JSON, Kind.ANY, Kind.ARRAY, Kind.ROW)


def is_open(type_: Type) -> bool:
    """Whether the data decides the Arrow type: a row, a numeric without a precision, or an array of those."""
    if type_.kind is Kind.ROW:
        return True
    if type_.element is not None:
        return is_open(type_.element)
    return type_.kind is Kind.DECIMAL and type_.precision is None


_AS_STORED = frozenset({Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.TEXT, Kind.UUID, Kind.JSON, *_DATETIMES})
# the type codes of the array module, for reading numbers straight from a buffer
_CODES = {(Kind.INT, 16): "h", (Kind.INT, 32): "i", (Kind.INT, 64): "q", (Kind.FLOAT, 32): "f", (Kind.FLOAT, 64): "d"}


def is_document(type_: Type) -> bool:
    return type_.kind in (Kind.JSON, Kind.ANY) if type_.element is None else is_document(type_.element)


def _has_arrow_type(type_: Type) -> bool:
    return not type_.is_primitive and type_.data_type.has_arrow_type


def user_type(type_: Type) -> pa.DataType:
    """The type of a column that users get."""
    import pyarrow as pa

    if _has_arrow_type(type_):
        return type_.data_type.to_arrow(pa.array([], arrow_type(type_))).type
    if not is_document(type_) and not _has_arrow_type(type_.innermost):
        return arrow_type(type_)
    return pa.string() if type_.element is None else pa.list_(user_type(type_.element))


def for_users(column: pa.Array, type_: Type) -> pa.Array:
    """A column with documents as JSON text, and other values as their type's `to_arrow` makes them."""
    import pyarrow as pa

    if _has_arrow_type(type_):
        return type_.data_type.to_arrow(column)
    if not is_document(type_) and type_.innermost != JSON_TEXT and not _has_arrow_type(type_.innermost):
        return column
    if type_.element is not None:
        return pa.ListArray.from_arrays(
            column.offsets,
            for_users(column.values, type_.element),
            mask=column.is_null() if column.null_count else None,
        )
    write = type_.data_type.format if type_ == JSON_TEXT else lambda data: write_json(read_document(data))
    return pa.array([None if value is None else write(value) for value in column.to_pylist()], pa.string())
