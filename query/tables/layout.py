"""The layout of a table's rows as bytes; reader.py reads them, and query/indexes/keys.py has their keys.

A row is a tuple of values in the order of `table.columns`. Its *row key* is the key tuple of its primary key, behind
the table's shard prefix if it has one (query/catalog/sharding.py), and without the table's id. A column of that prefix,
and one that stands in the key as its sort key (query/indexes/keys.py), is stored in the record as well.

All threads share one TableLayout for each definition of a table. Its constructor computes everything that does not
depend on the row.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from typing import TYPE_CHECKING, Any, cast

from msgspec.structs import replace

from phantomdb.core._ext.codec import KeyCodec, RecordCodec
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.query._ext.rows import (
    FROM_KEY,
    FROM_NOTHING,
    FROM_RECORD,
    FROM_ROW_KEY,
    FROM_WHOLE_RECORD,
    UNDECODED,
    RowFormat,
    RowReader,
)
from phantomdb.query._ext.values import EvaluationContext, FieldPath, RowExpression
from phantomdb.query.catalog.objects import (
    FLEXIBLE_FIELDS,
    FLEXIBLE_KEY,
    ROW_ID,
    Column,
    Index,
    IndexState,
    StoredExpression,
    Table,
)
from phantomdb.query.indexes.keys import ID_BYTES, ByteRange, OrderedKeys, Row, picker
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.plan import ROW_KEY, ROW_RECORD, Expression, FieldSource, Source
from phantomdb.query.tables.expiry import Expiry
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.tables.row_triggers import triggers_of
from phantomdb.query.values import ANY, BIGINT, Kind, Value
from phantomdb.query.values.field_values import field_reader

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.documents import DocumentRows
    from phantomdb.query.tables.collections import CollectionRules

_NO_CONTEXT = EvaluationContext()  # expressions in a definition have no parameters or subqueries


class TableLayout:
    """The layout of the rows under one definition of a table. It shares what it can with `other`, the layout of another
    definition."""

    __slots__ = (
        "_pick_key",
        "_pick_prefix",
        "_pick_record",
        "_prefix_codec",
        "checks",
        "collection",
        "defaults",
        "dropped_fields",
        "expiry",
        "expiry_sources",
        "format",
        "generated",
        "has_hidden_key",
        "in_column_order",
        "indexes",
        "key_positions",
        "keys",
        "missing",
        "not_null",
        "plain_indexes",
        "positions",
        "primary_index",
        "record_codec",
        "record_positions",
        "referable_indexes",
        "row_key_positions",
        "table",
        "triggers",
    )

    def __init__(self, table: Table, other: TableLayout | None = None) -> None:
        self.table = table
        self.has_hidden_key = table.has_hidden_key
        columns = table.columns
        self.positions = {column.id: position for position, column in enumerate(columns)}
        key_types = [
            BIGINT if place.column == ROW_ID else ANY if place.path else table.column_by_id(place.column).type
            for place in table.key_places
        ]
        flags = [False] * len(key_types)
        self.keys = OrderedKeys(table.id, key_types, flags, flags, table.key_formats)
        self.key_positions = () if self.has_hidden_key else tuple(self.positions[n] for n in table.primary_key)
        self._pick_key = picker(self.key_positions)
        # the columns that a row key is made of
        self.row_key_positions = tuple([self.positions[number] for number in table.key_columns if number != ROW_ID])
        self._pick_prefix = _prefix_picker(table, self.positions)
        self._prefix_codec = table.shard_prefix and KeyCodec(self.keys.codec.columns[: len(table.shard_prefix.places)])

        # A dropped column keeps its field in the record and is written as NULL: the item after the row's last.
        stored = [self.positions.get(number, len(columns)) for number in table.record_columns]
        self.dropped_fields = frozenset(at for at, position in enumerate(stored) if position == len(columns))
        self.record_codec = RecordCodec(
            [int(columns[position].type.kind if position < len(columns) else Kind.BOOL) for position in stored]
        )
        self.record_positions = tuple(-1 if position == len(columns) else position for position in stored)
        pick = picker(stored)
        self._pick_record = _with_null(pick) if self.dropped_fields else pick
        self.missing = tuple(columns[position].missing if position < len(columns) else None for position in stored)
        # from key values + record values to the order of columns
        stored_at, first = {number: at for at, number in enumerate(table.key_columns)}, len(key_types)
        stored_at |= {number: first + at for at, number in enumerate(table.record_columns) if number != ROW_ID}
        self.in_column_order = picker([stored_at[column.id] for column in columns])

        shared = {} if other is None else other._indexes_for(table)
        self.indexes: tuple[IndexLayout, ...] = tuple(
            shared.get(id(index)) or self._index_layout(index)
            for index in table.stored_indexes
            if index.state is not IndexState.DROPPING
        )
        self.primary_index = None if table.primary_index is None else self.indexes[0]
        for index in self.indexes:
            if index.reads_own_entries:
                index.fetch_rows = lambda space, row_keys: StoredRows(space).fetch(self, row_keys)
        # those that a foreign key can use
        self.referable_indexes = tuple([index for index in self.indexes if index.index.is_unique and index.plain])
        self.plain_indexes = tuple([index for index in self.indexes if is_plain_index(index.index)])
        self.expiry = Expiry.of(self.indexes)
        # for reader(): a row with the values that decide whether it has expired; empty if rows do not expire
        self.expiry_sources = () if self.expiry is None else self.expiry.sources(self.positions)
        self.not_null = tuple(
            position
            for position, column in enumerate(columns)
            if not column.is_nullable or column.id in table.primary_key
        )
        self.checks = tuple(
            (check.name, self._compiled(self.check_condition(check.condition.bound)))
            for check in sorted(table.checks, key=lambda check: check.name)
        )
        self.generated = tuple(
            (position, self._generated(column.generated))
            for position, column in enumerate(columns)
            if column.generated is not None
        )
        self.triggers = triggers_of(table, self.positions)
        self.defaults = tuple(self._default(column) for column in columns)
        self.collection: CollectionRules | None = None
        if table.is_flexible:
            from phantomdb.query.tables.collections import CollectionRules

            self.collection = CollectionRules(table)
        self.format = RowFormat(
            len(columns),
            self.keys.prefix,
            self.keys.codec,
            self.row_key_positions,
            self.record_codec,
            self.record_positions,
            self.missing,
            [
                self.keys.restore(self.row_key_positions.index(at)) if table.is_read_from_key(column.id) else None
                for at, column in enumerate(columns)
            ],
        )

    def _index_layout(self, index: Index) -> IndexLayout:
        from phantomdb.query.indexes.registry import method_of

        method = method_of(index, self.table)
        if not index.has_expressions:
            return method.layout(index, self.table, self.positions)
        from phantomdb.query.indexes.quoted_texts import index_as_written

        layout = method.layout(index_as_written(index, self.table), self.table, self.positions)
        layout.index = index
        return layout

    def _generated(self, expression: StoredExpression) -> RowExpression:
        from phantomdb.query.indexes.quoted_texts import as_written

        return self._compiled(as_written(expression, self.table).bound)

    def _indexes_for(self, table: Table) -> dict[int, IndexLayout]:
        """The layouts of indexes that also hold in another definition, by the identity of the index. A partitioned
        table has the indexes of all its partitions, and a new definition whenever one of these changes."""
        own = self.table
        rest = replace(table, indexes=own.indexes, checks=own.checks, foreign_keys=own.foreign_keys)
        is_alike = table.columns is own.columns and rest == own  # equal types may still have different names
        return {id(layout.index): layout for layout in self.indexes} if is_alike else {}

    def reader(self, engine: Engine, sources: Sequence[Source | None], undecoded: Iterable[int] = ()) -> RowReader:
        """Reads, for each row, the stored columns with these ids, and fields; ROW_KEY and ROW_RECORD stand for the
        row's key and record, None for no value. `undecoded`: the positions of the values that may stay bytes."""
        outputs = [self._output(source) for source in sources]
        for position in undecoded:
            origin, place, missing, restore = outputs[position]
            if origin == FROM_RECORD and restore is None:
                outputs[position] = origin, place, missing, UNDECODED
        return RowReader(engine, self.keys.prefix, self.keys.codec, self.record_codec, outputs)

    def document_rows(self, engine: Engine) -> DocumentRows | None:
        """Reads the rows of a collection as documents. None: the table is not a collection, or has a feature
        that this path does not support."""
        table = self.table
        names = [column.name for column in table.columns]
        if not table.is_flexible or names != [FLEXIBLE_KEY, FLEXIBLE_FIELDS] or table.checks or table.foreign_keys:
            return None
        if table.cap is not None:
            return None
        indexes = []
        for index in self.indexes:
            converted = index.document_index()
            is_searched = not (index.index.is_ordered or index.index.collation or index.index.is_exclusion)
            if (converted is None and not is_searched) or index.owns_by_value:  # a search gives row keys
                return None
            indexes.append(converted)
        from phantomdb.query._ext.rows.documents import DocumentRows

        id_prefix = None if self.primary_index is None else self.primary_index.keys.prefix
        return DocumentRows(engine, self.keys.prefix, self.keys.codec, indexes, id_prefix)

    def _output(self, source: Source | None) -> tuple[int, int, Any, Callable[[Any], Any] | FieldPath | None]:
        if source is None:
            return FROM_NOTHING, 0, None, None
        if isinstance(source, FieldSource):
            origin, position, missing, _ = self._output(source.stored)
            return (
                origin,
                position,
                field_reader(source.path, source.type, source.reading)(missing),
                FieldPath(source.path, source.type.kind, source.path, source.reading),
            )
        if source == ROW_KEY:
            return FROM_ROW_KEY, 0, None, None
        if source == ROW_RECORD:
            return FROM_WHOLE_RECORD, 0, None, None
        if self.table.is_read_from_key(source):
            position = self.table.key_columns.index(source)
            return FROM_KEY, position, None, self.keys.restore(position)
        position = self.table.record_columns.index(source)
        return FROM_RECORD, position, self.missing[position], None

    def check_condition(self, condition: Expression) -> Expression:
        """A check constraint as it is tested: a field whose value cannot be compared must not pass as NULL."""
        if not self.table.is_flexible:
            return condition
        from phantomdb.query.plans.dynamic_comparisons import rewrite_all

        return rewrite_all(condition, is_check=True)

    def _compiled(self, expression: Expression) -> RowExpression:
        return compile_expression(expression, self.positions, _NO_CONTEXT)

    def _default(self, column: Column) -> RowExpression | None:
        return None if column.default is None else self._compiled(column.default.bound)

    # ---- rows and bytes

    def row_key(self, row: Sequence[Value], row_id: int | None = None) -> bytes:
        """The row's key tuple; `row_id` is for tables with a hidden key."""
        own = self._pick_key(row) if row_id is None else (row_id,)
        return self.keys.encode(own if self._pick_prefix is None else self._pick_prefix(row) + own)

    def row_id(self, row_key: bytes) -> int:
        """The number in a hidden key."""
        return cast("int", self.keys.codec.decode(row_key)[-1])

    def record(self, row: Sequence[Value]) -> bytes:
        return self.record_codec.encode(self._pick_record(row))

    def encode(self, row: Sequence[Value], row_id: int | None = None) -> tuple[bytes, bytes]:
        """(whole key, record); `row_id` is for tables with a hidden key."""
        return self.keys.prefix + self.row_key(row, row_id), self.record(row)

    def fields_of(self, columns: Container[int]) -> list[int]:
        """The places in a record of the columns with these ids."""
        return [at for at, number in enumerate(self.table.record_columns) if number in columns]

    def kept_fields(self, record: bytes) -> Row:
        """The record's values without those of dropped columns, whose types are no longer known."""
        field, dropped = self.record_codec.field, self.dropped_fields
        values: list[Any] = [
            None if at in dropped else field(record, at, missing) for at, missing in enumerate(self.missing)
        ]
        return tuple(values)

    def key_values(self, key: bytes, row: Sequence[Value] | None) -> Row:
        """The values of the primary key in a whole key. Those in `row`, if there is one, are as they were written."""
        if row is None or self.has_hidden_key:
            return self.keys.decode(key)[-len(self.table.primary_key) :]
        return self._pick_key(row)

    def without_shard_prefix(self, key: bytes) -> bytes:
        """The whole key that the row at a whole key would have if the table had no shard prefix."""
        return key[:ID_BYTES] + key[self._prefix_codec.skip(key, ID_BYTES) :] if self._prefix_codec else key

    def entry_keys(self, index: IndexLayout) -> OrderedKeys:
        """The keys of an ordered index that is not unique, with the row key as further parts."""
        own, row = index.keys, self.keys
        return OrderedKeys(
            index.index.id,
            own.types + row.types,
            own.reversed + row.reversed,
            own.nulls_first + row.nulls_first,
            own.formats + row.formats,
        )

    def key_of(self, row_key: bytes) -> bytes:
        """The whole key of the row."""
        return self.keys.prefix + row_key

    def range(self) -> ByteRange:
        return self.keys.start, self.keys.stop

    def index(self, number: int) -> IndexLayout:
        """The layout of index `number`. Raises KeyError if there is none."""
        for layout in self.indexes:
            if layout.index.id == number:
                return layout
        raise KeyError(number)


def is_plain_index(index: Index) -> bool:
    """Whether the index has one entry for each row, made of stored columns only, and reads may use it."""
    return (
        index.state is IndexState.PUBLIC
        and index.predicate is None
        and index.is_ordered
        and not index.is_multi_key
        and all(part.column is not None and not part.path for part in index.columns)
    )


def _prefix_picker(table: Table, positions: dict[int, int]) -> Callable[[Sequence[Value]], Row] | None:
    """The function from a row to the values of its shard prefix; None if the table has none."""
    if table.shard_prefix is None:
        return None
    if table.is_flexible:
        from phantomdb.query.tables.collections import shard_value

        paths = [place.path for place in table.shard_prefix.places]
        return lambda row: tuple([shard_value(table, row[1], path) for path in paths])
    return picker([positions[place.column] for place in table.shard_prefix.places])


def _with_null(pick: Callable[[Sequence[Any]], Row]) -> Callable[[Sequence[Any]], Row]:
    return lambda row: pick((*row, None))
