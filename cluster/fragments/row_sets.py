"""The rows that travel between a statement's node and a group.

Those of the vector executor stay Arrow. Those of the row executor go as records, the form in which tables store them,
which keeps every value as it is: each numeric with its own digits, and infinite dates.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from msgspec import msgpack

from phantomdb.core._ext.codec import RecordCodec
from phantomdb.query.arrow.results import ReceivedRows
from phantomdb.query.arrow.rows import scanned_table
from phantomdb.query.planning.digits import is_free
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

Row = Sequence[object]
_decode_records = msgpack.Decoder(list[bytes]).decode


class RowCodec:
    """Encodes rows of some types. A record has no rows inside it, so these become records of their own."""

    def __init__(self, types: Sequence[Type]) -> None:
        self._inner = {at: type_ for at, type_ in enumerate(types) if type_.innermost.kind is Kind.ROW}
        self._codecs = {at: RowCodec(type_.innermost.parts) for at, type_ in self._inner.items()}
        kinds = [Kind.BYTES if at in self._inner else type_.kind or Kind.BOOL for at, type_ in enumerate(types)]
        self._records = RecordCodec(list(map(int, kinds)))

    def encode(self, rows: Iterable[Row]) -> bytes:
        """Raises TypeError, ValueError or OverflowError if a value is not of its type."""
        if self._inner:
            rows = map(partial(self._with_inner, self._packed), rows)
        return msgpack.encode(list(map(self._records.encode, rows)))

    def decode(self, data: bytes) -> list[Row]:
        rows: Iterable[Row] = map(self._records.decode, _decode_records(data))
        return list(map(partial(self._with_inner, self._unpacked), rows) if self._inner else rows)

    def _with_inner(self, convert: Callable[[int, object], object], row: Row) -> Row:
        return tuple([convert(at, one) if one is not None and at in self._inner else one for at, one in enumerate(row)])

    def _packed(self, at: int, value: object) -> bytes:
        return self._codecs[at].encode(cast("list[Row]", value if self._inner[at].element else [value]))

    def _unpacked(self, at: int, data: object) -> object:
        rows = self._codecs[at].decode(cast("bytes", data))
        return rows if self._inner[at].element else rows[0]


class RowSet:
    """The rows of a plan.GivenRows, in the order in which their pieces were added."""

    def __init__(self, types: Sequence[Type]) -> None:
        self._types, self._codec = types, RowCodec(types)
        self._pieces: list[list[Row] | ReceivedRows] = []
        self.row_count = 0

    def add(self, encoded: Sequence[bytes], *, is_arrow: bool) -> None:
        if is_arrow and encoded:
            received = ReceivedRows([""] * len(self._types), self._types, encoded)
            self._pieces.append(received)
            self.row_count += sum(map(len, received.raw_batches))
        elif rows := [row for data in encoded for row in self._codec.decode(data)]:
            self._pieces.append(rows)
            self.row_count += len(rows)

    def rows(self, positions: Sequence[int]) -> Iterator[Row]:
        """Yields the columns at these positions, for the row executor."""
        has_all = list(positions) == list(range(len(self._types)))
        for piece in self._pieces:
            rows: Sequence[Row] = piece if isinstance(piece, list) else piece.fetchall()
            yield from rows if has_all else [tuple([row[at] for at in positions]) for row in rows]

    def table(self, positions: Sequence[int], scaled: Sequence[int] = ()) -> pa.Table:
        """Returns the columns at these positions, for the vector executor. For `scaled` see scanned_table()."""
        import pyarrow as pa

        if not positions:
            return scanned_table((), [()] * self.row_count)
        names, types = list(map(str, positions)), [self._types[at] for at in positions]
        arrow = [piece for piece in self._pieces if isinstance(piece, ReceivedRows)]
        batches = [batch.select(positions).rename_columns(names) for piece in arrow for batch in piece.raw_batches]
        # Each group has chosen its own scale for a numeric without a declared one.
        is_uniform = not any(map(is_free, types)) and all(batch.schema == batches[0].schema for batch in batches)
        if batches and is_uniform and len(arrow) == len(self._pieces):
            return pa.Table.from_batches(batches)
        return scanned_table(types, list(self.rows(positions)), scaled)
