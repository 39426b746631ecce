"""Data frames and files that a statement reads like tables, without storing them (plan.FrameScan).

They get the types that load() would give a new table, and their values pass the same conversions.
"""

from __future__ import annotations

import os
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from typing import IO, TYPE_CHECKING, Any

from phantomdb.core.errors.statements import BadFileFormat
from phantomdb.core.files.column_names import names_of_columns
from phantomdb.core.files.detection.source import Dialect, opened_source
from phantomdb.core.files.formats import columnar
from phantomdb.core.files.formats.frames import reader_of
from phantomdb.core.files.values import Batch, column_type, plain_array
from phantomdb.core.query.vector.values import arrow_type, is_open, to_arrow
from phantomdb.core.support.stopping import check
from phantomdb.core.values import Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

BATCH_ROWS = 65_536
FILE_ROW_BYTES = 20  # assumed, for an estimate of the rows of a file
_AS_THEY_ARE = frozenset({Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.TEXT, Kind.BYTES, Kind.DATE, Kind.TIMESTAMP})


class Frame:
    """Rows that can be read any number of times. `read` gives them in batches, with the columns at the positions
    that it gets. `notes`: what was guessed about a file."""

    def __init__(
        self,
        names: Sequence[str],
        types: Sequence[Type],
        estimated_rows: int,
        read: Callable[[Sequence[int]], Iterator[Batch]],
        notes: Sequence[str] = (),
    ) -> None:
        self.names, self.types, self.estimated_rows, self.notes = names, types, estimated_rows, notes
        self._read = read

    def rows(self, positions: Sequence[int]) -> Iterator[tuple[Any, ...]]:
        """The values of some columns, for the row executor."""
        types = [self.types[position] for position in positions]
        for batch in self._read(positions):
            check()
            columns = list(map(batch.values_of, batch.columns, types))
            yield from zip(*columns, strict=True) if columns else [()] * batch.row_count

    def schema(self, positions: Sequence[int]) -> pa.Schema | None:
        """The schema of batches(); None: a numeric's type in Arrow depends on all its values, so use rows()."""
        import pyarrow as pa

        if any(is_open(self.types[position]) for position in positions):
            return None
        fields = [(str(number), arrow_type(self.types[position])) for number, position in enumerate(positions)]
        return pa.schema(fields or [("nothing", pa.bool_())])

    def batches(self, positions: Sequence[int]) -> Iterator[pa.RecordBatch]:
        """Some columns, for the vector executor."""
        import pyarrow as pa

        schema = self.schema(positions)
        for batch in self._read(positions):
            arrays = [_array(batch, number, self.types[position]) for number, position in enumerate(positions)]
            yield pa.RecordBatch.from_arrays(arrays or [pa.nulls(batch.row_count, pa.bool_())], schema=schema)


def _array(batch: Batch, position: int, type_: Type) -> pa.Array:
    column = batch.columns[position]
    if not isinstance(column, list) and type_.kind in _AS_THEY_ARE:
        plain = plain_array(column)
        if plain.type == arrow_type(type_):
            return plain
    return to_arrow(batch.values_of(column, type_), type_)


def arrow_table(data: object) -> pa.Table:
    """The columns of anything that load() takes. Raises DatatypeMismatch."""
    table = reader_of(data).read_all()
    names = columnar.columns_of(table.schema)
    columnar.refuse_periods(table.schema, names)
    return table.select(names)


def frame_of(data: object) -> Frame:
    """A data frame or Arrow data. Raises DatatypeMismatch or FeatureNotSupported."""
    table = arrow_table(data)

    def read(positions: Sequence[int]) -> Iterator[Batch]:
        first = 1
        for batch in table.to_batches(BATCH_ROWS):
            yield _chosen(Batch(table.column_names, batch.columns, batch.num_rows, partial(_locate, first)), positions)
            first += batch.num_rows

    return Frame(table.column_names, [column_type(field.type) for field in table.schema], table.num_rows, read)


def _chosen(batch: Batch, positions: Sequence[int]) -> Batch:
    names, columns = [batch.names[at] for at in positions], [batch.columns[at] for at in positions]
    return Batch(names, columns, batch.row_count, batch.locate, batch.is_converted)


def _locate(first: int, row: int) -> str:
    return f"row {first + row}"


def file_frame(file: str | IO[bytes], name: str, dialect: Dialect, folder: str | None) -> Frame:
    """A file whose format is detected. It is read in full for its types, unless it states them, and then by each scan.
    `folder`: for temporary files, which last as long as the frame. Raises the errors of an import."""
    with ExitStack() as stack:
        source = stack.enter_context(opened_source(file, dialect, name=name, option=_option, folder=folder))
        if not source.names:
            raise BadFileFormat(f"{name} is empty: no columns can be found in it")
        types = source.look(lambda _bytes: check())

        def read(positions: Sequence[int]) -> Iterator[Batch]:
            if source.kind not in ("parquet", "arrow"):
                return (_chosen(batch, positions) for batch in source.batches())
            names = [source.names[position] for position in positions or (0,)]
            return columnar.batches(source.path, source.kind, names, is_named=True)[1]

        estimated_rows = 1 + os.path.getsize(source.path) // FILE_ROW_BYTES
        frame = Frame(names_of_columns(source.names), types, estimated_rows, read, source.notes)
        weakref.finalize(frame, stack.pop_all().close)
    return frame


def _option(name: str, value: str) -> str:
    """An option as read_file() takes it."""
    if name == "header":
        return f"header => {str(value == 'yes').lower()}"
    if name == "type":
        return f"a table with the column {value.replace('=', ' ')}, and COPY"
    label = {"null": '"null"', "format": "kind"}.get(name, name)
    return f"skip => {value}" if name == "skip" else f"{label} => '{value}'"


def repeatable(data: object) -> object:
    """Returns data that queries can read repeatedly: `data` itself if it is a data frame, whose later changes queries
    then see; else a table, since a stream can be read only once. Raises DatatypeMismatch."""
    table = arrow_table(data)
    return data if type(data).__name__ == "DataFrame" else table
