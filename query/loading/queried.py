"""Data frames and files that a statement reads like tables, without storing them (plan.FrameScan).

They get the types that load() would give a new table, and their values pass the same conversions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from phantomdb.core.support.stopping import check
from phantomdb.query.arrow.columns import arrow_type, is_open, to_arrow
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE
from phantomdb.query.loading.frames import columns_of, reader_of, refuse_periods
from phantomdb.query.loading.values import Batch, column_type, plain_array
from phantomdb.query.values import NUMERIC, Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.loading.values import ColumnData

BATCH_ROWS = 65_536
_PLAIN_NUMBER = r"^-?\d+(\.\d+)?$"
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

    def schema(self, positions: Sequence[int], scaled: Sequence[int] = ()) -> pa.Schema | None:
        """The schema of batches(); None: only rows() can give these columns."""
        import pyarrow as pa

        types = [self._arrow_type(position) for position in positions]
        if any(type_ is None for type_ in types):
            return None
        fields = [(str(number), type_) for number, type_ in enumerate([*types, *[pa.int32()] * len(scaled)])]
        return pa.schema(fields or [("nothing", pa.bool_())])

    def _arrow_type(self, position: int) -> pa.DataType | None:
        """That of a numeric without a precision depends on all its values, which takes a pass."""
        import pyarrow as pa
        import pyarrow.compute as pc

        if self.types[position] != NUMERIC:
            return None if is_open(self.types[position]) else arrow_type(self.types[position])
        whole = scale = 0
        for batch in self._read([position]):
            check()
            texts = _number_texts(batch.columns[0])
            if not pc.all(pc.match_substring_regex(texts, _PLAIN_NUMBER), min_count=0).as_py():
                return None
            scales = _scales(texts)
            scale = max(scale, pc.max(scales).as_py() or 0)
            whole = max(whole, pc.max(pc.subtract(pc.binary_length(texts), scales)).as_py() or 0)
        if whole + scale > DECIMAL_DIGITS_MAX:
            return None
        return pa.decimal128(DECIMAL_DIGITS_MAX, max(scale, min(FREE_SCALE, DECIMAL_DIGITS_MAX - whole)))

    def batches(self, positions: Sequence[int], scaled: Sequence[int], schema: pa.Schema) -> Iterator[pa.RecordBatch]:
        """Some columns for the vector executor, and then the scales of the numerics among them at `scaled`."""
        import pyarrow as pa

        for batch in self._read(positions):
            texts = {
                number: _number_texts(batch.columns[number])
                for number, position in enumerate(positions)
                if self.types[position] == NUMERIC
            }
            arrays = [
                texts[number].cast(schema.types[number]) if number in texts else _array(batch, number, self.types[at])
                for number, at in enumerate(positions)
            ]
            arrays += [_scales(texts[number]) for number in scaled]
            yield pa.RecordBatch.from_arrays(arrays or [pa.nulls(batch.row_count, pa.bool_())], schema=schema)


def _number_texts(column: ColumnData) -> pa.Array:
    import pyarrow as pa

    if isinstance(column, list):
        return pa.array([None if value is None else str(value) for value in column], pa.string())
    return plain_array(column).cast(pa.string())


def _scales(texts: pa.Array) -> pa.Array:
    """The number of digits after each point."""
    import pyarrow as pa
    import pyarrow.compute as pc

    points = pc.find_substring(texts, ".")
    digits = pc.subtract(pc.subtract(pc.binary_length(texts), points), 1)
    return pc.if_else(pc.less(points, 0), 0, digits).cast(pa.int32())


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
    names = columns_of(table.schema)
    refuse_periods(table.schema, names)
    return table.select(names)


def frame_of(data: object) -> Frame:
    """A data frame or Arrow data. Raises DatatypeMismatch or FeatureNotSupported."""
    table = arrow_table(data)

    def read(positions: Sequence[int]) -> Iterator[Batch]:
        first = 1
        for batch in table.to_batches(BATCH_ROWS):
            yield projected(
                Batch(table.column_names, batch.columns, batch.num_rows, partial(_locate, first)), positions
            )
            first += batch.num_rows

    return Frame(table.column_names, [column_type(field.type) for field in table.schema], table.num_rows, read)


def projected(batch: Batch, positions: Sequence[int]) -> Batch:
    """The columns of a batch at these positions."""
    names, columns = [batch.names[at] for at in positions], [batch.columns[at] for at in positions]
    return Batch(names, columns, batch.row_count, batch.locate, batch.is_converted)


def _locate(first: int, row: int) -> str:
    return f"row {first + row}"


def repeatable(data: object) -> object:
    """Returns data that queries can read repeatedly: `data` itself if it is a data frame, whose later changes queries
    then see; else a table, since a stream can be read only once. Raises DatatypeMismatch."""
    table = arrow_table(data)
    return data if type(data).__name__ == "DataFrame" else table
