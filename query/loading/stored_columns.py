"""Converts incoming columns to the Arrow data that query/_ext/rows/arrow/writer encodes as rows.

    Arrow has the type, and its conversion has our rules    no Python object at all
    texts of jsonb, arrays and numerics                     compiled, if they are usual ones
    few distinct values                                     each is converted once, in Python
    anything else                                           value by value, in Python

The values and the errors are those of values.py, which decides whatever is in doubt.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query._ext import wire as field_reader
from phantomdb.query._ext.rows.arrow import value_bytes
from phantomdb.query.arrow.columns import arrow_type
from phantomdb.query.errors import QueryError
from phantomdb.query.loading.exact_casts import may_change
from phantomdb.query.loading.values import SAMPLE_ROWS, Batch, fits, has_own_input, plain_array, typed_by_arrow
from phantomdb.query.values import TEXT, Kind, Type
from phantomdb.query.values.casts import caster
from phantomdb.query.wire.fields import column_of, reader_of

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.loading.values import ColumnData

_DAY_MICROSECONDS = 86_400_000_000
_DAYS = (-719_162, 2_932_897)  # of the years 1 to 9999
_TIMESTAMPS = (_DAYS[0] * _DAY_MICROSECONDS, _DAYS[1] * _DAY_MICROSECONDS)
_RANGES = {
    Kind.DATE: _DAYS,
    Kind.TIME: (0, _DAY_MICROSECONDS),
    Kind.TIMESTAMP: _TIMESTAMPS,
    Kind.TIMESTAMPTZ: _TIMESTAMPS,
}
_AS_THEY_ARE = frozenset({Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.BYTES})
_PARSED = (Kind.DECIMAL, Kind.JSON, Kind.ARRAY)
_CODES = (field_reader.READ_NUMERIC, field_reader.READ_JSONB, field_reader.READ_ARRAY)
_UUID = "^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$"


def by_arrow(column: ColumnData, target: Type, *, may_round: bool) -> pa.Array | None:
    """A column of a batch for a stored column of this type; None: by_python() must convert it. Any thread may call
    it."""
    import pyarrow as pa

    if isinstance(column, list) or has_own_input(target):
        return None
    try:
        return _uuids(column) if target.kind is Kind.UUID else _of_type(plain_array(column), target, may_round)
    except (pa.ArrowException, QueryError):
        return None


def _of_type(column: pa.Array, target: Type, may_round: bool) -> pa.Array | None:
    import pyarrow as pa
    import pyarrow.compute as pc

    column, source = typed_by_arrow(column, target)
    if target.kind is Kind.TEXT and fits(column, source, target):
        column.validate(full=True)  # that it is UTF-8
        return column
    if target.kind is Kind.DECIMAL and source.kind in (Kind.DECIMAL, Kind.INT) and target.precision is not None:
        if source.kind is Kind.INT:
            column = column.cast(pa.decimal128(19, 0))
        return (
            column.cast(arrow_type(target))
            if target.precision <= 38 and (0 <= (target.scale or 0) <= target.precision)
            else None
        )  # a cast that would round is refused
    if source != target:
        return _parsed(column, target) if source == TEXT and (may_round or not may_change(source, target)) else None
    if target.kind in _RANGES:
        low, high = _RANGES[target.kind]
        edges = pc.min_max(column.view(pa.int32() if target.kind is Kind.DATE else pa.int64())).as_py()
        return column if edges["min"] is None or low <= edges["min"] <= edges["max"] < high else None
    return column if target.kind in _AS_THEY_ARE else None


def _parsed(column: pa.Array, target: Type) -> pa.Array | None:
    """Reads texts of the types that have a code. None of these depends on the session."""
    import pyarrow as pa

    if target.kind not in _PARSED or not len(column) or (reader := reader_of(target, False)).code not in _CODES:
        return None
    _, offsets, texts = column.buffers()
    ends = memoryview(offsets).cast("B")[4 * column.offset : 4 * (column.offset + len(column) + 1)].cast("i")
    present = column.is_valid().cast(pa.uint8()).buffers()[1].to_pybytes()[: len(column)]
    reader = reader.with_function(lambda _: caster(TEXT, target))  # which takes only the column's dimensions
    return column_of(reader.stored(ends, texts.to_pybytes() if texts else b"", present), len(column))


def _uuids(column: pa.Array) -> pa.Array | None:
    import pyarrow as pa
    import pyarrow.compute as pc

    if isinstance(column, pa.ExtensionArray) and column.type.extension_name == "arrow.uuid":
        return column.storage.cast(pa.binary())
    if column.type == pa.binary(16):
        return plain_array(column)
    column = plain_array(column)
    return column if column.type == pa.string() and pc.all(pc.match_substring_regex(column, _UUID)).as_py() else None


def by_python(batch: Batch, column: ColumnData, target: Type) -> pa.Array:
    """Converts any column of a batch for a stored column, also one that by_arrow() cannot. Raises as values_of()."""
    import pyarrow as pa

    if (
        isinstance(column, pa.Array)
        and column.type == pa.string()
        and (len(column.slice(0, SAMPLE_ROWS).unique()) <= SAMPLE_ROWS // 2)
    ):
        encoded = column.dictionary_encode()
        try:
            return of_values(batch.values_of(encoded.dictionary, target), target).take(encoded.indices)
        except QueryError:  # the whole column names the row
            pass
    return of_values(batch.values_of(column, target), target)


def of_values(values: list[object], type_: Type) -> pa.Array:
    """Values of a stored column's type."""
    import pyarrow as pa

    return pa.array(value_bytes(int(type_.kind), values), pa.binary())
