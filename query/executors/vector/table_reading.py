"""Columns of a table as Arrow, read from its rows.

    a table                what fits into two batches is read at once
    a stream               all else is read while its reader asks for it, a batch at a time

query/_ext/rows/arrow/reader decodes rows without the GIL.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from threading import get_ident
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.support import traffic
from phantomdb.query._ext.rows.arrow import FROM_KEY, FROM_RECORD, FROM_ROW_KEY, ArrowColumn, ArrowReader
from phantomdb.query._ext.values import FieldPath
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX
from phantomdb.query.errors import NumericTooWide
from phantomdb.query.executors.vector.connections import SCAN_BYTES, Stream
from phantomdb.query.functions.duckdb_casts import FREE_SCALE
from phantomdb.query.indexes.keys import ByteRange
from phantomdb.query.planning.digits import Scales, Source
from phantomdb.query.plans import plan
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.values import BYTES, Kind, Type
from phantomdb.query.values.field_values import field_reader

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core._ext.storage.engine import Scan
    from phantomdb.core._ext.storage.transactions import TransactionScan

DECIMAL_DIGITS = 38
EAGER_BYTES = 2 * SCAN_BYTES  # of a table, or a part of it; less if batches are smaller

Projection = Sequence[tuple[Source, Type]]  # stored columns and their types
Digits = tuple[int, int]  # the precision and the scale of an ArrowColumn
_OF_SCALES = 0, 0


def sources_of(scan: plan.Scan, scaled: Sequence[int]) -> list[Source]:
    """What the columns of a scan come from, and then the scales of those at the positions `scaled`."""
    sources = [item.source for item in scan.columns]
    return [*sources, *[Scales(sources[position]) for position in scaled]]


def projection_of(layout: TableLayout, scan: plan.Scan, scaled: Sequence[int] = ()) -> Projection:
    if types := [item.column.type for item in scan.columns]:
        return list(zip(sources_of(scan, scaled), [*types, *[types[position] for position in scaled]], strict=True))
    source = layout.table.primary_key[0] if not layout.has_hidden_key else plan.ROW_KEY  # for the row count
    return [(source, BYTES if source == plan.ROW_KEY else layout.table.column_by_id(source).type)]


class TableReading:
    """Columns of a table between two keys. They can be read any number of times. `check` is called for each batch;
    `seen` with the number of rows, once they are all read. With `in_any_order`, which is for the store of a group, its
    partitions are read one after the other, which spares merging them by key."""

    def __init__(
        self,
        layout: TableLayout,
        rows: RowTransaction,
        projection: Projection,
        range_: ByteRange,
        check: Callable[[], None],
        row_count: int,
        seen: Callable[[int], None] | None = None,
        *,
        in_any_order: bool = False,
        batch_bytes: int = SCAN_BYTES,
    ) -> None:
        self.layout, self.rows, self.projection, self.range = layout, rows, projection, range_
        self._check, self._row_count, self._seen, self._batch_bytes = check, row_count, seen, batch_bytes
        self._in_any_order = in_any_order and not rows.transaction.core.write_count
        # of numerics without a declared scale: DuckDB rounds to the smaller scale when it combines two
        self._scales: dict[Source, int] = {}
        self._least_scale = FREE_SCALE

    def table(self) -> pa.Table | None:
        """Returns all rows as one table, or None if they take more than EAGER_BYTES. For a whole table the first batch
        tells that, so little is read twice."""
        import pyarrow as pa

        expected = self._row_count if self.range == self.layout.range() else 0
        most_bytes = EAGER_BYTES * self._batch_bytes // SCAN_BYTES
        while True:
            batches, size, count = [], 0, 0
            try:
                for batch in self._batches():
                    size, count = size + batch.nbytes, count + len(batch)
                    if size > most_bytes or size * expected > most_bytes * count:
                        return None
                    batches.append(batch)
                return pa.Table.from_batches(batches, self._schema())
            except _OtherScale:
                continue

    def stream(self) -> Stream:
        """A stream that decodes one batch at a time, on demand."""
        free = [
            (source, type_)
            for source, type_ in self.projection
            if (_is_free(type_) and not isinstance(source, Scales))
            or (isinstance(source, plan.FieldSource) and type_.kind not in (Kind.ANY, Kind.JSON))
        ]
        if free:  # the scan cannot restart once DuckDB has begun
            first = TableReading(
                self.layout, self.rows, free, self.range, self._check, self._row_count, batch_bytes=self._batch_bytes
            )
            first.measure()
            self._scales, self._least_scale = first._scales, first._least_scale
        thread = get_ident()
        return Stream(self._schema(), self._row_count, lambda: traffic.for_thread(thread, self._batches()))

    def measure(self) -> None:
        """Reads everything, to find the scales of numerics and to check the types of fields."""
        while True:
            try:
                for _ in self._batches():
                    pass
                return
            except _OtherScale:
                continue

    def _schema(self) -> pa.Schema:
        import pyarrow as pa

        reader = self._reader(self.rows.space.scan(*self.range), self._columns())
        reader.close()
        return pa.schema(reader)

    def _columns(self) -> list[ArrowColumn]:
        return [
            arrow_column(self.layout, str(source), source, type_, self._scales.get(source, self._least_scale))
            for source, type_ in self.projection
        ]

    def _reader(self, scan: Scan | TransactionScan, columns: Sequence[ArrowColumn]) -> ArrowReader:
        keys, records = self.layout.keys.codec, self.layout.record_codec
        return ArrowReader(scan, ID_BYTES, keys, records, columns, most_bytes=self._batch_bytes)

    def _scans(self) -> Iterable[Scan | TransactionScan]:
        if not self._in_any_order:
            return [self.rows.space.scan(*self.range)]
        from phantomdb.core._ext.storage.sharding import rows_by_partition

        core = self.rows.transaction.core
        self.rows.space.cover(*self.range)
        return rows_by_partition(core.engine, ROWS_PREFIX, *self.range, core.snapshot_timestamp)

    def _batches(self) -> Iterator[pa.RecordBatch]:
        """Yields the rows in batches. Raises _OtherScale if they must be read again with other scales."""
        import pyarrow as pa

        expired = self.rows.expired_keys(self.layout)
        columns = self._columns()
        row_key = [ArrowColumn("row key", FROM_ROW_KEY, 0, int(Kind.BYTES))] if expired else []
        count = 0
        try:
            for batch in chain.from_iterable(self._reader(scan, [*columns, *row_key]) for scan in self._scans()):
                self._check()
                count += len(batch)
                record_batch = pa.record_batch(batch)
                yield _without(record_batch, expired) if expired else record_batch
        except InvalidArgument:
            needed = {
                source: column.needed_scale
                for (source, _), column in zip(self.projection, columns, strict=True)
                if column.needed_scale > self._scales.get(source, self._least_scale)
            }
            if not needed and self._least_scale:  # a value has many digits before the point
                self._least_scale = 0
                raise _OtherScale from None
            if not needed or max(needed.values()) > DECIMAL_DIGITS:
                raise NumericTooWide(
                    "a column has values that are infinite or NaN, or numerics of more than 38 "
                    "digits, which this query does not support"
                ) from None
            self._scales |= needed
            raise _OtherScale from None
        if self._seen is not None:
            self._seen(count)


def _without(batch: pa.RecordBatch, row_keys: Sequence[bytes]) -> pa.RecordBatch:
    """The rows whose key (the last column) is not in `row_keys`, without that column."""
    import pyarrow as pa
    import pyarrow.compute

    *others, last = range(batch.num_columns)
    gone = pyarrow.compute.is_in(batch.column(last), value_set=pa.array(row_keys, pa.binary()))
    return batch.select(others).filter(pyarrow.compute.invert(gone))


class _OtherScale(Exception):
    """A numeric column without a declared scale has a value that needs more digits: read again."""


def _width(type_: Type) -> int:
    """The digits of a numeric in Arrow, which counts the zeros behind the point of numeric(2,5), too."""
    return max(type_.precision or 0, type_.scale or 0)


def _is_free(type_: Type) -> bool:
    while type_.element is not None:
        type_ = type_.element
    return type_.kind is Kind.DECIMAL and (type_.precision is None or _width(type_) > DECIMAL_DIGITS)


def arrow_column(layout: TableLayout, name: str, source: Source, type_: Type, scale: int) -> ArrowColumn:
    """Returns how the reader decodes a column. `scale` applies to a numeric without a declared one."""
    digits = DECIMAL_DIGITS, scale
    if isinstance(source, Scales):
        source, digits = source.of, _OF_SCALES
    if isinstance(source, plan.FieldSource):
        return _field_column(layout, name, source, digits)
    if source == plan.ROW_KEY:
        return ArrowColumn(name, FROM_ROW_KEY, 0, int(Kind.BYTES))
    table = layout.table
    if table.is_read_from_key(source) and not layout.has_hidden_key:
        return _typed(name, FROM_KEY, table.key_columns.index(source), type_, digits)
    return _typed(
        name, FROM_RECORD, table.record_columns.index(source), type_, digits, table.column_by_id(source).missing
    )


def _field_column(layout: TableLayout, name: str, source: plan.FieldSource, digits: Digits) -> ArrowColumn:
    table, type_ = layout.table, source.type
    is_key = table.is_read_from_key(source.stored)
    position = (table.key_columns if is_key else table.record_columns).index(source.stored)
    default = field_reader(source.path, type_, source.reading)(table.column_by_id(source.stored).missing)
    element = None if type_.element is None else _typed("item", FROM_RECORD, position, type_.element, digits)
    return ArrowColumn(
        name,
        FROM_KEY if is_key else FROM_RECORD,
        position,
        int(type_.kind),
        type_.bits or 64,
        *digits,
        element,
        default,
        FieldPath(source.path, type_.kind, source.path, source.reading),
    )


def _typed(name: str, source: int, position: int, type_: Type, digits: Digits, default: object = None) -> ArrowColumn:
    element = None
    if type_.kind is Kind.ARRAY and type_.element is not None:
        element = _typed("item", source, position, type_.element, digits)
    if type_.kind is Kind.DECIMAL and type_.precision is not None and _width(type_) <= DECIMAL_DIGITS:
        digits = _width(type_), type_.scale or 0
    return ArrowColumn(name, source, position, int(type_.kind), type_.bits or 64, *digits, element, default)
