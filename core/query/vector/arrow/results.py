"""Results that consist of Arrow batches. Users get them as rows of Python values, or as Arrow with JSON as text.

ArrowRows       converts the batches of a statement
ReceivedRows    batches that another process has sent, as streams in Arrow's IPC format
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError
from phantomdb.core.query.vector import values
from phantomdb.core.values import Type

if TYPE_CHECKING:
    import pyarrow as pa

Row = tuple[object, ...]
_OPEN_SCALES = b"open scales"  # in the schema that is sent


class ArrowRows:
    """Converts the batches of a result. `open_scales`: the numeric columns whose scale may be larger than their values
    need; see Lowered."""

    def __init__(self, names: Sequence[str], types: Sequence[Type]) -> None:
        self.names, self.types = tuple(names), tuple(types)
        self.open_scales: frozenset[int] = frozenset()
        self._schema: pa.Schema | None = None

    def _for_users(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        import pyarrow as pa

        return pa.RecordBatch.from_arrays(
            [
                values.for_users(column, type_)
                for column, type_ in zip(batch.columns, self.types, strict=bool(self.types))
            ],
            schema=self._user_schema(),
        )

    def _user_schema(self) -> pa.Schema:
        import pyarrow as pa

        assert self._schema is not None
        return pa.schema(
            [
                field if values.is_open(type_) else field.with_type(values.user_type(type_))
                for field, type_ in zip(self._schema, self.types, strict=True)
            ]
        )

    def _rows_of(self, batch: pa.RecordBatch) -> list[Row]:
        if not self.types:
            return [()] * batch.num_rows
        columns = [
            values.with_few_digits(column) if position in self.open_scales else column
            for position, column in enumerate(batch.columns)
        ]
        return list(
            zip(
                *[values.to_python(column, type_) for column, type_ in zip(columns, self.types, strict=True)],
                strict=True,
            )
        )

    def _streams(self, batches: Iterable[pa.RecordBatch], size: int) -> Iterator[bytes]:
        """For ReceivedRows: self-contained streams of about `size` bytes each."""
        import pyarrow as pa

        assert self._schema is not None
        schema = self._schema.with_metadata({_OPEN_SCALES: ",".join(map(str, self.open_scales))})
        for batch in batches:
            count = max(1, batch.num_rows * size // max(1, batch.nbytes))
            for start in range(0, batch.num_rows, count):
                sink = pa.BufferOutputStream()
                with pa.ipc.new_stream(sink, schema) as writer:
                    writer.write_batch(batch.slice(start, count))
                yield sink.getvalue().to_pybytes()

    def _parts(self, batches: Iterable[pa.RecordBatch], size: int, start: int) -> Iterator[list[Row]]:
        """The rows from `start` on, at most `size` at a time, so that fewer objects exist at once."""
        for batch in batches:
            for at in range(start, batch.num_rows, size):
                yield self._rows_of(batch.slice(at, size))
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
                    self._batches += reader
                    self._schema = reader.schema
            assert self._schema is not None
            if len(self._schema) != len(self.types):
                raise ValueError("it has other columns")
            for batch in self._batches:
                batch.validate()
            scales = (self._schema.metadata or {}).get(_OPEN_SCALES, b"").decode()
            self.open_scales = frozenset(map(int, scales.split(","))) if scales else frozenset()
        except (pa.ArrowException, OSError, ValueError) as error:
            raise CorruptionError(f"a result cannot be read: {error}") from None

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
