"""Parquet and Arrow files as batches of rows."""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from typing import IO, TYPE_CHECKING

from phantomdb.files.files import BATCH_ROWS, Report, location_of, opened
from phantomdb.query.errors import BadFileFormat, UndefinedColumn
from phantomdb.query.loading.frames import columns_of, refuse_periods
from phantomdb.query.loading.values import Batch

if TYPE_CHECKING:
    import pyarrow as pa

    Read = Callable[[Sequence[str]], Iterator[pa.RecordBatch]]

COLUMN_BUFFER_BYTES = 64 << 10  # of Parquet; by default Arrow reads the whole file into memory first
BATCH_BYTES = 16 << 20  # of Parquet's pages without compression, in the row group that has the widest rows


def batches(
    path: str,
    kind: str,
    names: Sequence[str],
    is_named: bool,
    report: Report | None = None,
    unused: Collection[str] = (),
) -> tuple[Sequence[str], Iterator[Batch]]:
    """Returns the column names and the batches of a Parquet or Arrow file. `unused`: columns that the caller will drop,
    so their types do not matter."""
    file = opened(path, report=report)
    try:
        schema, read = _opened(file, kind)
        fields = columns_of(schema)
        if not is_named:  # names match exactly or in lower case
            field_by_column = {name if name in names else name.lower(): name for name in fields}
        else:
            field_by_column = {name: name for name in names}
        for name, field in field_by_column.items():
            if field not in fields or name not in names:
                where = "the file has no column" if field not in fields else "the file has another column,"
                raise UndefinedColumn(f'{where} "{field}"', column=field)
        refuse_periods(schema, {*field_by_column.values()} - {*unused})
    except BaseException:
        file.close()
        raise

    def read_batches() -> Iterator[Batch]:
        done = 0
        with file:
            pending = iter(read(list(field_by_column.values())))
            while (batch := _next(pending, done)) is not None:
                columns = [batch.column(field) for field in field_by_column.values()]
                yield Batch(list(field_by_column), columns, batch.num_rows, partial(location_of, "row", done + 1))
                done += batch.num_rows

    return list(field_by_column), read_batches()


def _next(batches: Iterator[pa.RecordBatch], done: int) -> pa.RecordBatch | None:
    """None at the end of the file. May raise BadFileFormat."""
    import pyarrow as pa

    try:
        return next(batches, None)
    except (pa.ArrowException, OSError) as error:
        raise BadFileFormat(f"after row {done}: the file is damaged: {error}") from None


def schema_of(path: str, kind: str) -> pa.Schema:
    """The schema of a Parquet or Arrow file. May raise BadFileFormat."""
    with opened(path) as file:
        return _opened(file, kind)[0]


def _with_range(schema: pa.Schema, read: Read) -> tuple[pa.Schema, Read]:
    """Adds a named RangeIndex as a column: pandas stores only its start and step."""
    import pyarrow as pa

    metadata = json.loads((schema.metadata or {}).get(b"pandas", b"{}")).get("index_columns", ())
    index = next((one for one in metadata if isinstance(one, dict) and one.get("name")), None)
    if index is None or index["name"] in schema.names:
        return schema, read
    name, start, step = index["name"], index["start"], index["step"]

    def read_with_range(names: Sequence[str]) -> Iterator[pa.RecordBatch]:
        at = start
        for batch in read([other for other in names if other != name]):
            end = at + step * batch.num_rows
            yield batch.append_column(name, pa.array(range(at, end, step), pa.int64()))
            at = end

    return schema.insert(0, pa.field(name, pa.int64())), read_with_range


def _opened(file: IO[bytes], kind: str) -> tuple[pa.Schema, Read]:
    """(schema, function from names of columns to batches with at least these columns)"""
    import pyarrow as pa
    from pyarrow import parquet

    try:
        if kind == "parquet":
            source = parquet.ParquetFile(file, pre_buffer=False, buffer_size=COLUMN_BUFFER_BYTES)
            groups = map(source.metadata.row_group, range(source.num_row_groups))
            row_bytes = max([1, *(group.total_byte_size // group.num_rows for group in groups if group.num_rows)])
            count = min(BATCH_ROWS, 1 + BATCH_BYTES // row_bytes)
            return _with_range(source.schema_arrow, lambda names: source.iter_batches(count, columns=list(names)))
        if file.read(6) == b"ARROW1":  # with an index at its end
            whole = pa.ipc.open_file(file)
            return whole.schema, lambda _names: map(whole.get_batch, range(whole.num_record_batches))
        file.seek(0)
        stream = pa.ipc.open_stream(file)
        return stream.schema, lambda _names: iter(stream)
    except (pa.ArrowInvalid, OSError) as error:
        raise BadFileFormat(f"this is not a valid {kind.capitalize()} file: {error}") from None
