"""Arrow on its way out and in. A result's schema is announced before its rows are read, and is the same in all
partitions, so it must follow from the SQL types alone."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

import pyarrow as pa

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.arrow.columns import arrow_type, is_open, user_type
from phantomdb.query.errors import NumericTooWide
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    from phantomdb.query.result import RowStream

BATCH_BYTES = 2 << 20  # gRPC's clients take 4 MiB by default
OPEN_NUMERIC = pa.decimal128(38, 18)  # for a numeric without a precision, as in Spark's JDBC source


def schema_of(names: Sequence[str], types: Sequence[Type]) -> pa.Schema:
    return pa.schema(
        [
            pa.field(name, _arrow_type(type_), metadata={"ARROW:FLIGHT:SQL:TYPE_NAME": str(type_)})
            for name, type_ in zip(names, types, strict=True)
        ]
    )


def _arrow_type(type_: Type) -> pa.DataType:
    if not is_open(type_):
        return user_type(type_)
    if type_.element is not None:
        return pa.list_(_arrow_type(type_.element))
    return OPEN_NUMERIC if type_.kind is Kind.DECIMAL else arrow_type(type_)


def batches_of(rows: RowStream, schema: pa.Schema) -> Iterator[pa.RecordBatch]:
    """Raises the errors of the statement, and NumericTooWide."""
    # A C stream would pass on only the text of an error.
    for batch in _joined(rows.batches() if hasattr(rows, "batches") else pa.RecordBatchReader.from_stream(rows)):
        if len(schema):
            batch = pa.RecordBatch.from_arrays(list(map(_fitted, batch.columns, schema)), schema=schema)
        yield from pieces_of(batch)


def _joined(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """The executor streams small batches, and a message costs more than a copy."""
    waiting: list[pa.RecordBatch] = []
    size = 0
    for batch in batches:
        if waiting and size + batch.nbytes > BATCH_BYTES:
            yield waiting[0] if len(waiting) == 1 else pa.concat_batches(waiting)
            waiting, size = [], 0
        waiting.append(batch)
        size += max(batch.nbytes, batch.num_rows)  # a batch of NULLs may have no bytes
    if waiting:
        yield waiting[0] if len(waiting) == 1 else pa.concat_batches(waiting)


def _fitted(column: pa.Array, field: pa.Field) -> pa.Array:
    if column.type == field.type:
        return column
    try:
        return column.cast(field.type)  # which drops no digit but zeros
    except pa.ArrowInvalid:
        raise NumericTooWide(
            f'a value of "{field.name}" does not fit {field.type}: round it, or cast the column to a numeric with '
            "a precision, to double precision or to text"
        ) from None


def pieces_of(batch: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
    """Slices that fit a message, unless a single row does not."""
    if batch.num_rows > 1 and batch.nbytes > BATCH_BYTES:
        yield from pieces_of(batch.slice(0, batch.num_rows // 2))
        yield from pieces_of(batch.slice(batch.num_rows // 2))
    elif batch.num_rows:
        yield batch


def checked(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """A client's batches, whose offsets Arrow would follow blindly. Raises InvalidArgument."""
    try:
        for batch in batches:
            batch.validate(full=True)
            yield batch
    except (pa.ArrowException, OSError) as error:
        raise InvalidArgument(f"the Arrow data cannot be read: {error}") from None
