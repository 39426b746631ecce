"""Results that consist of Arrow batches. Users get them as rows of Python values, or as Arrow with JSON as text.

ArrowRows       converts the batches of a statement
ReceivedRows    batches that another process has sent, as streams in Arrow's IPC format
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec import DecodeError, msgpack

from phantomdb.core.errors import CorruptionError
from phantomdb.query._ext.wire import Columns
from phantomdb.query.arrow.columns import as_stored, for_users, is_open, to_python, user_type
from phantomdb.query.memory.portions import PORTION_BYTES
from phantomdb.query.values import INT, Type

if TYPE_CHECKING:
    import pyarrow as pa

Row = tuple[object, ...]
# In the schema of a stream that is sent: the positions of the numerics whose scales vary, and those scales. They are no
# columns, so that any reader of Arrow sees only those of the result.
_VARYING, _SCALES = b"open scales", b"scales"
_decode_scales = msgpack.Decoder(list[list[int | None]]).decode


def _fitting(batch: pa.RecordBatch, size: int) -> int:
    """How many of its rows have about so many bytes."""
    return max(1, int(batch.num_rows * size // max(1, batch.nbytes)))


class ArrowRows:
    """Converts the batches of a result. After the query's columns, a batch has the scales of the numerics at the
    positions `varying`."""

    def __init__(self, names: Sequence[str], types: Sequence[Type]) -> None:
        self.names, self.types = tuple(names), tuple(types)
        self.varying: tuple[int, ...] = ()
        self._schema: pa.Schema | None = None

    def _for_users(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        import pyarrow as pa

        return pa.RecordBatch.from_arrays(
            [for_users(column, type_) for column, type_ in zip(batch.columns, self.types, strict=False)],
            schema=self._user_schema(),
        )

    def _user_schema(self) -> pa.Schema:
        import pyarrow as pa

        assert self._schema is not None
        return pa.schema(
            [
                field if is_open(type_) else field.with_type(user_type(type_))
                for field, type_ in zip(self._schema, self.types, strict=False)
            ]
        )

    def _rows_of(self, batch: pa.RecordBatch) -> list[Row]:
        if not self.types:
            return [()] * batch.num_rows
        columns = [to_python(*column) for column in self._typed(batch)]
        return list(zip(*columns, strict=True))

    def _typed(self, batch: pa.RecordBatch) -> list[tuple[pa.Array, Type, pa.Array | None]]:
        """Each column of the query with its type and its scales."""
        columns = batch.columns
        scales = dict(zip(self.varying, columns[len(self.types) :], strict=True))
        return [(columns[position], type_, scales.get(position)) for position, type_ in enumerate(self.types)]

    def _columns(self, batches: Iterable[pa.RecordBatch], most_rows: int, most_bytes: int) -> Iterator[Columns]:
        for batch in batches:
            count = min(most_rows, _fitting(batch, most_bytes))
            for start in range(0, batch.num_rows, count):
                part = batch.slice(start, count)
                typed = self._typed(part) if self.types else ()
                columns = [as_stored(*column) or to_python(*column) for column in typed]
                yield Columns(columns, part.num_rows)

    def _streams(self, batches: Iterable[pa.RecordBatch], size: int) -> Iterator[bytes]:
        """For ReceivedRows: self-contained streams of about `size` bytes each."""
        import pyarrow as pa

        for batch in batches:
            count = _fitting(batch, size)
            for start in range(0, batch.num_rows, count):
                part, sink = self._for_sending(batch.slice(start, count)), pa.BufferOutputStream()
                with pa.ipc.new_stream(sink, part.schema) as writer:
                    writer.write_batch(part)
                yield sink.getvalue().to_pybytes()

    def _for_sending(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        if not self.varying:
            return batch
        scales = msgpack.encode([to_python(column, INT) for column in batch.columns[len(self.types) :]])
        about = {_VARYING: ",".join(map(str, self.varying)), _SCALES: scales}
        return batch.select(range(len(self.types))).replace_schema_metadata(about)

    def _parts(self, batches: Iterable[pa.RecordBatch], size: int, start: int) -> Iterator[list[Row]]:
        """The rows from `start` on, at most `size` and about PORTION_BYTES at a time."""
        for batch in batches:
            count = min(size, _fitting(batch, PORTION_BYTES))
            for at in range(start, batch.num_rows, count):
                yield self._rows_of(batch.slice(at, count))
            start = max(0, start - batch.num_rows)


class ReceivedRows(ArrowRows):
    """The rows in streams that another process has sent. Raises CorruptionError if a stream is damaged."""

    def __init__(self, names: Sequence[str], types: Sequence[Type], streams: Sequence[bytes]) -> None:
        import pyarrow as pa

        super().__init__(names, types)
        self._batches: list[pa.RecordBatch] = []
        try:
            for data in streams:
                with pa.ipc.open_stream(data) as reader:
                    if len(reader.schema) != len(self.types):
                        raise ValueError("it has other columns")
                    self._batches += map(self._with_scales, reader)
                    self._schema = reader.schema.remove_metadata()
            assert self._schema is not None
        except (pa.ArrowException, OSError, ValueError, IndexError, DecodeError) as error:
            raise CorruptionError(f"a result cannot be read: {error}") from None

    def _with_scales(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        """Undoes _for_sending()."""
        import pyarrow as pa

        batch.validate()
        about = batch.schema.metadata or {}
        positions = [int(text) for text in about.get(_VARYING, b"").split(b",") if text]
        self.varying = tuple([position for position in positions if self.types[position].element is None])
        scales = _decode_scales(about[_SCALES]) if _SCALES in about else []
        for _, column in zip(self.varying, scales, strict=True):
            batch = batch.append_column("", pa.array(column, pa.int32()))
        return batch.replace_schema_metadata()

    @property
    def raw_batches(self) -> Sequence[pa.RecordBatch]:
        """The rows in the form in which the vector executor reads them."""
        return self._batches

    def fetchall(self) -> list[Row]:
        return [row for batch in self._batches for row in self._rows_of(batch)]

    def parts(self, size: int, start: int = 0) -> Iterator[list[Row]]:
        return self._parts(self._batches, size, start)

    def arrow(self) -> pa.Table:
        import pyarrow as pa

        return pa.Table.from_batches(map(self._for_users, self._batches), self._user_schema())
