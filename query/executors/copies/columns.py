"""What a copy holds of a table: its columns, and their values as Arrow.

high, low      the row's key as a number (query/_ext/rows/row_identity.pxd), by which a changed row is found
v0, v1, ...    stored columns and fields of documents, in the types that the lowering expects
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import InvalidArgument
from phantomdb.query._ext.rows.arrow import FROM_IDENTITY, ArrowColumn, ArrowReader
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.catalog.keys import ID_BYTES
from phantomdb.query.planning.digits import Scales, Source, is_free
from phantomdb.query.plans import plan
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.values import BYTES, Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core._ext.storage.engine import Scan, Snapshot
    from phantomdb.core._ext.storage.transactions import TransactionKeySpace
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.planning.statistics import PlannerStatistics
    from phantomdb.query.tables.layout import TableLayout

IDENTITY = ("high", "low")
ROW_GROUP = 122_880  # the most rows that DuckDB compresses together
NARROW_BYTES = 24  # a column whose values are larger on average is copied only when a query reads it
UNASKED_COLUMNS = 64  # at most so many are copied before a query reads them
_OF_ANY_SIZE = frozenset({Kind.TEXT, Kind.BYTES, Kind.JSON, Kind.ANY, Kind.ARRAY})


class ColumnKey(NamedTuple):
    """All that the values of a copied column depend on, besides the rows. A definition that changes one of these makes
    it another column."""

    source: plan.Source
    stored_type: Type
    missing: str  # the value of rows that were written before the column was added
    has_scales: bool = False  # it has the scales of the numerics in their place

    @property
    def type(self) -> Type:
        return self.source.type if isinstance(self.source, plan.FieldSource) else self.stored_type


class CopiedColumn(NamedTuple):
    name: str  # in DuckDB
    scale: int  # of a numeric without a declared one


Columns = Mapping[ColumnKey, CopiedColumn]


class Unfit(Exception):
    """A value does not fit its column: it is infinite, has too many digits, or is a field of another type. `scale`: the
    one that would help; 0 if none does."""

    def __init__(self, key: ColumnKey, scale: int) -> None:
        super().__init__(key, scale)
        self.key, self.scale = key, scale


def key_of(table: Table, source: Source) -> ColumnKey | None:
    """Returns the key of a column, or None if the table has no such column."""
    if isinstance(source, Scales):
        key = key_of(table, source.of)
        return None if key is None else key._replace(has_scales=True)
    if source == plan.ROW_KEY:
        return ColumnKey(source, BYTES, "")
    number = source.stored if isinstance(source, plan.FieldSource) else source
    for column in table.columns:
        if column.id == number:
            return ColumnKey(source, column.type, repr(column.missing))
    return None


def is_current(table: Table, key: ColumnKey) -> bool:
    return key_of(table, key.source) == key._replace(has_scales=False)


def with_scales(keys: Iterable[ColumnKey]) -> Iterator[ColumnKey]:
    """The columns, and the scales of those that need them."""
    for key in keys:
        yield key
        if is_free(key.type) and key.type.element is None:
            yield key._replace(has_scales=True)


def narrow_columns(table: Table, statistics: PlannerStatistics) -> list[ColumnKey]:
    """The columns that cost little to copy, so that the next query finds them."""

    def is_narrow(number: int, type_: Type) -> bool:
        if type_.kind not in _OF_ANY_SIZE:
            return True
        column_statistics = statistics.column(number)
        return column_statistics is not None and column_statistics.average_bytes <= NARROW_BYTES

    keys = [
        key_of(table, column.id)
        for column in table.columns[:UNASKED_COLUMNS]
        if not table.is_flexible and is_narrow(column.id, column.type)
    ]
    return [key for key in keys if key is not None]


def row_bytes(keys: Iterable[ColumnKey], statistics: PlannerStatistics, stored_bytes: float) -> float:
    """An estimate for one row of the copy, before compression. `stored_bytes`: of a row in the store."""
    fixed, texts = 16.0, 0.0
    for key in keys:
        fixed += 16 if key.type.kind in _OF_ANY_SIZE else 8
        if key.type.kind in _OF_ANY_SIZE:
            column_statistics = statistics.column(key.source) if isinstance(key.source, int) else None
            texts += stored_bytes if column_statistics is None else column_statistics.average_bytes
    return fixed + min(texts, stored_bytes)


class ColumnReader:
    """Reads rows as Arrow batches that have the rows' identity and the given columns. Its methods raise Unfit if a
    value does not fit its column."""

    def __init__(self, layout: TableLayout, columns: Columns, secret: bytes) -> None:
        from phantomdb.query.executors.vector.table_reading import arrow_column

        self._layout, self._keys, self._secret = layout, list(columns), secret
        self._columns = [ArrowColumn(name, FROM_IDENTITY, half, int(Kind.INT)) for half, name in enumerate(IDENTITY)]
        self._columns += [
            arrow_column(
                layout, column.name, Scales(key.source) if key.has_scales else key.source, key.type, column.scale
            )
            for key, column in columns.items()
        ]

    def schema(self) -> pa.Schema:
        import pyarrow as pa

        return pa.schema(self._reader([]))

    def batches(self, rows: Scan | list[tuple[bytes, bytes]]) -> Iterator[pa.RecordBatch]:
        import pyarrow as pa

        reader = self._reader(rows)
        try:
            yield from map(pa.record_batch, reader)
        except (InvalidArgument, FieldMismatch):
            position = reader.failed_column
            raise Unfit(self._keys[position - len(IDENTITY)], self._columns[position].needed_scale) from None

    def records(self, source: TransactionKeySpace | Snapshot, keys: Sequence[bytes]) -> list[bytes | None]:
        """The records at these whole keys, for table()."""
        sources = [key.source for key in self._keys]
        columns = {one.stored if isinstance(one, plan.FieldSource) else one for one in sources}
        return StoredRows(source).records(self._layout, keys, columns)

    def table(self, keys: Sequence[bytes], records: Sequence[bytes | None]) -> pa.Table:
        """The rows that have a record."""
        import pyarrow as pa

        rows = [(key, record) for key, record in zip(keys, records, strict=True) if record is not None]
        return pa.Table.from_batches(list(self.batches(rows)), None if rows else self.schema())

    def _reader(self, rows: Scan | list[tuple[bytes, bytes]]) -> ArrowReader:
        layout = self._layout
        size = min(len(rows) + 1, ROW_GROUP) if isinstance(rows, list) else ROW_GROUP  # a batch reserves its memory
        return ArrowReader(rows, ID_BYTES, layout.keys.codec, layout.record_codec, self._columns, size, self._secret)


def identities(layout: TableLayout, keys: Sequence[bytes], secret: bytes) -> pa.Table:
    """The identity of each of these keys."""
    return ColumnReader(layout, {}, secret).table(keys, [b""] * len(keys))
