"""Columns of a table as Arrow: those in memory, or read from its rows.

    columns in memory      the table has not changed since they were read, and this transaction wrote nothing
    a table                what fits EAGER_BYTES is read at once
    a stream               all else is read while its reader asks for it, a batch at a time

core/_ext/rows/arrow_reader decodes rows without the GIL. A read counts for validation even when the cache answers it.
"""
from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.arrow_reader import FROM_KEY, FROM_RECORD, FROM_ROW_KEY, ArrowColumn, ArrowReader
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.values.field_path import FieldPath
from phantomdb.core.catalog.keys import ROWS_PREFIX
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.query import plan
from phantomdb.core.query.errors import NumericTooWide
from phantomdb.core.query.values.field_values import field_reader
from phantomdb.core.query.vector.casts import FREE_SCALE
from phantomdb.core.query.vector.column_cache import CachedColumn, Fits
from phantomdb.core.query.vector.connections import Stream
from phantomdb.core.tables.indexes import scan_index
from phantomdb.core.tables.index_layout import ByteRange
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.tables.rows import RowTransaction
from phantomdb.core.values import BYTES, Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core.query.engine import QueryEngine

DECIMAL_DIGITS = 38
ID_BYTES = 4
EAGER_BYTES = 8 << 20                # of a table, or a part of it, that is not kept

Projection = Sequence[tuple[plan.Source, Type]]  # stored columns and their types


def read_scan(engine: QueryEngine, rows: RowTransaction, scan: plan.Scan, check: Callable[[], None],
              key_range: ByteRange | None = None, *, is_past: bool = False) -> pa.Table | Stream:
    """The columns of a scan in their order, of all rows or those in a `key_range`. `check` is called for each batch;
    `is_past`: the rows are those of an earlier moment, and are not cached."""
    layout = rows.layout(scan.table)
    projection = [(item.source, item.column.type) for item in scan.columns]
    if not projection:                                       # one column is needed for the row count
        source = layout.table.primary_key[0] if not layout.has_hidden_key else plan.ROW_KEY
        projection = [(source, BYTES if source == plan.ROW_KEY else layout.table.column_by_id(source).type)]
    reading = TableReading(layout, rows, projection, key_range or layout.range(), check,
                           max(1, round(engine.figures.of(layout.table).row_count)))
    if is_past or rows.transaction.core.write_count or layout.expiry is not None:
        table = reading.table(_is_small)
        return reading.stream() if table is None else table
    return _cached_columns(engine, reading, key_range is not None)


def _cached_columns(engine: QueryEngine, reading: TableReading, is_part: bool) -> pa.Table | Stream:
    from phantomdb.core.query.vector.values import arrow_type
    cache, rows, layout = engine.columns, reading.rows, reading.layout
    rows.space.cover(*reading.range)
    keys = KeySpace(engine.store.engine, ROWS_PREFIX)
    start, stop = layout.range()
    types = dict(reading.projection)
    columns = [CachedColumn(source, arrow_type(type_)) for source, type_ in reading.projection]
    snapshot = rows.transaction.snapshot_timestamp

    def is_unchanged(older: int, newer: int) -> bool:
        return not keys.changed_since(older, start, stop)

    def read(missing: Sequence[CachedColumn], fits: Fits) -> pa.Table | None:
        return reading.of([(column.source, types[column.source]) for column in missing]).table(fits)

    if is_part:                                          # a small range is read alone, to avoid caching a large table
        table = cache.find(layout.table.id, columns, snapshot, is_unchanged)
        if table is None:
            table = reading.table(_is_small)
        if table is not None:
            return table
    table = cache.get(layout.table.id, columns, snapshot, is_unchanged, read)
    return reading.stream(lambda size: cache.measured(layout.table.id, size)) if table is None else table


class TableReading:
    """Columns of a table between two keys. They can be read any number of times."""

    def __init__(self, layout: TableLayout, rows: RowTransaction, projection: Projection, range_: ByteRange,
                 check: Callable[[], None], row_count: int) -> None:
        self.layout, self.rows, self.projection, self.range = layout, rows, projection, range_
        self._check, self._row_count = check, row_count
        # of numerics without a declared scale: DuckDB rounds to the smaller scale when it combines two
        self._scales: dict[plan.Source, int] = {}
        self._least_scale = FREE_SCALE

    def of(self, projection: Projection) -> TableReading:
        """Other columns of all rows."""
        return TableReading(self.layout, self.rows, projection, self.layout.range(), self._check, self._row_count)

    def table(self, fits: Fits) -> pa.Table | None:
        """All of it; None: it does not fit."""
        import pyarrow as pa
        while True:
            batches, size = [], 0
            try:
                for batch in self._batches():
                    size += batch.nbytes
                    if not fits(size):
                        return None
                    batches.append(batch)
                return pa.Table.from_batches(batches, self._schema())
            except _OtherScale:
                continue

    def stream(self, at_end: Callable[[int], None] | None = None) -> Stream:
        """A stream that decodes one batch at a time, on demand. `at_end` is called with the total bytes."""
        free = [(source, type_) for source, type_ in self.projection if _is_free(type_) or (
            isinstance(source, plan.FieldSource) and type_.kind not in (Kind.ANY, Kind.JSON))]
        if free:                                             # the scan cannot restart once DuckDB has begun
            first = TableReading(self.layout, self.rows, free, self.range, self._check, self._row_count)
            first.measure()
            self._scales, self._least_scale = first._scales, first._least_scale

        def batches() -> Iterator[pa.RecordBatch]:
            size = 0
            for batch in self._batches():
                size += batch.nbytes
                yield batch
            if at_end is not None:
                at_end(size)
        return Stream(self._schema(), self._row_count, batches)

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
        reader = self._reader(self._columns())
        reader.close()
        return pa.schema(reader)

    def _columns(self) -> list[ArrowColumn]:
        return [_arrow_column(self.layout, source, type_, self._scales.get(source, self._least_scale))
                for source, type_ in self.projection]

    def _reader(self, columns: Sequence[ArrowColumn]) -> ArrowReader:
        return ArrowReader(self.rows.space.scan(*self.range), ID_BYTES, self.layout.keys.codec,
                           self.layout.record_codec, columns)

    def _batches(self) -> Iterator[pa.RecordBatch]:
        """_OtherScale: read again."""
        import pyarrow as pa
        expired = self._expired()
        columns = self._columns()
        row_key = [ArrowColumn("row key", FROM_ROW_KEY, 0, int(Kind.BYTES))] if expired else []
        try:
            for batch in self._reader([*columns, *row_key]):
                self._check()
                record_batch = pa.record_batch(batch)
                yield _without(record_batch, expired) if expired else record_batch
        except InvalidArgument:
            needed = {source: column.needed_scale for (source, _), column in zip(self.projection, columns, strict=True)
                      if column.needed_scale > self._scales.get(source, self._least_scale)}
            if not needed and self._least_scale:             # a value has many digits before the point
                self._least_scale = 0
                raise _OtherScale from None
            if not needed or max(needed.values()) > DECIMAL_DIGITS:
                raise NumericTooWide("a column has values that are infinite or NaN, or numerics of more than 38 "
                                     "digits, which this query does not support") from None
            self._scales |= needed
            raise _OtherScale from None

    def _expired(self) -> list[bytes]:
        """The row keys of expired rows that have not been removed yet."""
        if self.layout.expiry is None:
            return []
        return [row_key for index, (start, stop) in self.layout.expiry.expired(self.rows.now)
                for row_key in scan_index(self.rows, index, start, stop)
                if self.rows.get(self.layout, row_key) is None]


def _is_small(size: int) -> bool:
    return size <= EAGER_BYTES


def _without(batch: pa.RecordBatch, row_keys: Sequence[bytes]) -> pa.RecordBatch:
    """The rows whose key (the last column) is not in `row_keys`, without that column."""
    import pyarrow as pa
    import pyarrow.compute
    *others, last = range(batch.num_columns)
    gone = pyarrow.compute.is_in(batch.column(last), value_set=pa.array(row_keys, pa.binary()))
    return batch.select(others).filter(pyarrow.compute.invert(gone))


class _OtherScale(Exception):
    """A numeric column without a declared scale has a value that needs more digits: read again."""


def _is_free(type_: Type) -> bool:
    while type_.element is not None:
        type_ = type_.element
    return type_.kind is Kind.DECIMAL and (type_.precision is None or type_.precision > DECIMAL_DIGITS)


def _arrow_column(layout: TableLayout, source: plan.Source, type_: Type, scale: int) -> ArrowColumn:
    name = str(source)
    if isinstance(source, plan.FieldSource):
        return _field_column(layout, source, scale)
    if source == plan.ROW_KEY:
        return ArrowColumn(name, FROM_ROW_KEY, 0, int(Kind.BYTES))
    table = layout.table
    if source in table.primary_key and not layout.has_hidden_key:
        return _typed(name, FROM_KEY, table.primary_key.index(source), type_, scale)
    return _typed(name, FROM_RECORD, table.record_columns.index(source), type_, scale,
                  table.column_by_id(source).missing)


def _field_column(layout: TableLayout, source: plan.FieldSource, scale: int) -> ArrowColumn:
    table, type_ = layout.table, source.type
    is_key = source.stored in table.primary_key
    position = (table.primary_key if is_key else table.record_columns).index(source.stored)
    default = field_reader(source.path, type_, source.reading)(table.column_by_id(source.stored).missing)
    element = None if type_.element is None else _typed("item", FROM_RECORD, position, type_.element, scale)
    return ArrowColumn(".".join(source.path), FROM_KEY if is_key else FROM_RECORD, position, int(type_.kind),
                       type_.bits or 64, DECIMAL_DIGITS, scale, element, default,
                       FieldPath(source.path, type_.kind, source.path, source.reading))


def _typed(name: str, source: int, position: int, type_: Type, scale: int, default: Any = None) -> ArrowColumn:
    element = None
    if type_.kind is Kind.ARRAY and type_.element is not None:
        element = _typed("item", source, position, type_.element, scale)
    precision = DECIMAL_DIGITS
    if type_.kind is Kind.DECIMAL and type_.precision is not None and type_.precision <= DECIMAL_DIGITS:
        precision, scale = type_.precision, type_.scale or 0
    return ArrowColumn(name, source, position, int(type_.kind), type_.bits or 64, precision, scale, element, default)
