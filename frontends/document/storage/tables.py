"""Tables as collections: turns documents into rows of a table, and back.

    collection     _id                 the key; one column stores all other fields as they are
    SQL table      its columns         are the fields, with types and constraints; any other field is an error
                   _id                 is the primary key, if no column has that name: its value, or an object for
                                       several columns; without a primary key the number of the row

All threads share one object for each definition of a table.
"""

from __future__ import annotations

import copy
import datetime
import itertools
import math
import re
from collections.abc import Hashable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, NamedTuple, cast

from bson import MinKey, ObjectId, Regex
from bson.json_util import loads
from msgspec.structs import replace

from phantomdb.frontends.document import datetimes, values
from phantomdb.frontends.document.collation import collated
from phantomdb.frontends.document.column_order import TypedText, has_own_order
from phantomdb.frontends.document.errors import ImmutableField, InvalidIdField, TypeMismatch, UnknownField
from phantomdb.frontends.document.filters.columns import ColumnOperands
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.filters.validators import Validator
from phantomdb.frontends.document.indexes.labels import label_of
from phantomdb.frontends.document.indexes.names import ID_INDEX, shown_name
from phantomdb.frontends.document.indexes.partial import has_all
from phantomdb.frontends.document.storage.sizes import bson_size
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.plugin import (
    DEFAULT,
    FLEXIBLE_KEY,
    HIDDEN,
    JSON_NULL,
    Bounded,
    ByteRange,
    Conjunct,
    DatatypeMismatch,
    Index,
    IndexState,
    Kind,
    OrderedKeys,
    QueryEngine,
    QueryError,
    Row,
    Table,
    Type,
    Value,
    assigned,
    decode_document,
    encode_document,
    is_outdated,
)
from phantomdb.query.catalog.references import path_of
from phantomdb.query.tables.collections import is_exact_in_keys, with_old_times
from phantomdb.query.values.outputs import document_rows

CACHED_SHAPES = 200  # of filters, with the access paths that were chosen for them
DECIMAL_DIGITS = 34  # of a Decimal128
ID = FLEXIBLE_KEY


class FieldColumn(NamedTuple):
    """The stored column of a field that an index can have, and the path of the field in it."""

    column: int
    type: Type
    path: tuple[str, ...] = ()


def is_of_id(index: Index, table: Table) -> bool:
    """Whether it is the index that keeps _id unique under a collation, and so gives a collection its default one."""
    return (
        bool(index.collation) and index.is_unique and [part.column for part in index.columns] == [table.columns[0].id]
    )


def default_locale(table: Table) -> str:
    """The collation of the calls and indexes of a collection that name none."""
    for index in table.indexes:
        if index.collation and is_of_id(index, table):
            return index.collation
    return ""


class DocumentTable:
    """Base of collections and SQL tables."""

    def __init__(self, engine: QueryEngine, table: Table) -> None:
        layout = engine.tables.layouts.of(table)
        self.layout, self.table = layout, layout.table
        self.plain = layout.document_rows(engine.store.engine)  # None: only rows can be used
        self.validator = Validator(loads(self.table.validator)) if self.table.validator else None
        self.has_partial_indexes = any(index.predicate is not None for index in self.table.indexes)
        self.keys = engine.tables.committed_keys()
        self.shapes: Bounded[Hashable, Any] = Bounded(CACHED_SHAPES)
        self.locale = default_locale(self.table)
        self.operands = ColumnOperands({})
        self._unordered: dict[bytes, list[ByteRange]] = {}  # of whole indexes, by their prefixes

    def converted(self, filter_: Filter) -> Filter:
        """The filter with its values in the types of the columns."""
        source = filter_.source
        if source is None or not self.operands.types:
            return filter_
        with collated(filter_.locale):
            typed = self.operands.filter(source)
            return filter_ if typed is source else compile_filter(typed, filter_.variables, allows_text=True)

    # ---- indexes, for cheapest_path()

    def field_column(self, path: str) -> FieldColumn | None:
        """The column of a path; None: no index can have it."""
        raise NotImplementedError

    def index_keys(self, index: Index | None) -> list[tuple[str, int]]:
        """Paths with 1 or -1, as in PyMongo; `index` None: the table's own key."""
        raise NotImplementedError

    def stored_keys(self, index: Index | None) -> list[tuple[str, int]]:
        """index_keys(), but the table's own key has its shard prefix too."""
        prefix = self.table.shard_prefix.places if index is None and self.table.shard_prefix else ()
        return [(".".join(map(str, path_of(self.table, place))), 1) for place in prefix] + self.index_keys(index)

    def index_name(self, index: Index | None) -> str:
        """The name that users see."""
        if index is None or index == self.table.primary_index or is_of_id(index, self.table):
            return ID_INDEX
        if (label := label_of(index)) is not None:
            return label.name
        return shown_name(self.table, index.name, self.index_keys(index))

    def covers(self, index: Index, conjuncts: Sequence[Conjunct]) -> bool:
        """Whether the index has all matching documents."""
        return index.is_ordered and has_all(index, [path for path, _ in self.index_keys(index)], conjuncts)

    def collated_indexes(self, locale: str) -> Iterator[tuple[Index, DocumentTable]]:
        """Each usable index with this collation, and a view of the table that has it as its only index, a plain one.
        A filter whose texts are sort keys can be planned over that view as any filter is."""
        for index in self.table.indexes:
            if index.collation == locale and index.serves_reads and not is_outdated(index, self.table):
                view = copy.copy(self)
                view.table = replace(
                    self.table, indexes=(replace(index, structure="", key_formats=(), is_multi_key=True),)
                )
                yield index, view

    def has_unique_index(self, paths: Sequence[str]) -> bool:
        return any(
            index.is_unique
            and index.predicate is None
            and index.state is IndexState.PUBLIC
            and ({path for path, _ in self.index_keys(index)} == set(paths))
            for index in self.table.indexes
        )

    def is_ordered(self, index: Index | None, path: str) -> bool:
        """Whether its entries have the order in which documents are sorted by the path."""
        raise NotImplementedError

    def ranges(
        self, keys: OrderedKeys, equal: Sequence[Sequence[object]], low: object, high: object
    ) -> list[ByteRange] | None:
        """The ranges of keys whose first values are each one of `equal`, and whose next one is between the bounds.
        None: a value does not have the column's type."""
        raise NotImplementedError

    def datetime_ranges(
        self, keys: OrderedKeys, equal: Sequence[Sequence[object]], low: object, high: object
    ) -> list[ByteRange]:
        """What ranges() leaves out, since only SQL writes it: the times within the millisecond of one of `equal`, and
        in a collection SQL's other kinds of dates."""
        given = itertools.chain((low, high), *equal)
        if not any(map(isinstance, given, itertools.repeat(datetime.date))):
            return []
        found: set[ByteRange] = set()
        for position, alternatives in enumerate(equal):
            own = keys.types[position].kind
            times = [value for value in alternatives if isinstance(value, datetime.date)]
            for chosen in self._combinations(keys, equal[:position]) if times and own is not Kind.DATE else ():
                found.update(
                    [keys.range(chosen, *ends) for value in times for ends in datetimes.near_times(value, own)]
                )
        bounds = [bound for bound in (low, high) if bound is not None]
        if self.table.is_flexible and bounds and all(isinstance(bound, datetime.date) for bound in bounds):
            for chosen, kind in itertools.product(self._combinations(keys, equal), datetimes.KINDS[1:]):
                found.add(keys.class_range(chosen, _lower(low, kind), _upper(high, kind)))
        return sorted(found)

    def unordered_ranges(self, keys: OrderedKeys, equal: Sequence[Sequence[object]]) -> list[ByteRange]:
        """The ranges of keys whose next value has another place in an index than in a sort."""
        return []

    def _combinations(self, keys: OrderedKeys, equal: Sequence[Sequence[object]]) -> Iterator[tuple[Value, ...]]:
        """Each choice of one value for each of the first parts of a key, as keys hold them."""
        raise NotImplementedError

    def ranges_without(self, keys: OrderedKeys, equal: Sequence[Sequence[object]], denied: Conjunct) -> list[ByteRange]:
        """The ranges of keys for whose next value the condition `denied` is false."""
        raise NotImplementedError

    # ---- rows

    def check_id(self, identity: object) -> None:
        """Raises InvalidIdField if an _id cannot have the class of this value."""
        if isinstance(identity, list | tuple | Regex | re.Pattern):
            raise InvalidIdField(f"The '_id' value cannot be of type {values.type_name(identity)}")

    def encoded(self, row_key: bytes, row: Row) -> bytes:
        """The document of a row, as core stores documents."""
        raise NotImplementedError

    def size_of(self, row_key: bytes, row: Row) -> int:
        """The bytes of the document of a row as BSON."""
        return bson_size(values.decode(self.encoded(row_key, row)))

    def row(self, document: Document, old: Row | None) -> Sequence[Any]:
        """The values of a new row, or of one that replaces `old`."""
        raise NotImplementedError

    def with_id(self, document: Mapping[str, object]) -> Document:
        """A new document that has no _id yet."""
        raise NotImplementedError

    def with_key_of(self, old: Document, new: Document) -> Document:
        """`new`, which replaces `old`, with the columns of the old key that it leaves out."""
        return new

    def identity(self, document: Document, row: Row) -> Any:
        """The _id of a document that was added as `row`; None: it is the number of the row, which is not known here."""
        raise NotImplementedError


class CollectionTable(DocumentTable):
    """A flexible table."""

    def covers(self, index: Index, conjuncts: Sequence[Conjunct]) -> bool:
        # in an index from SQL an array may be one value, so that its elements cannot be found
        return index.is_primary or (index.is_multi_key and super().covers(index, conjuncts))

    def encoded(self, row_key: bytes, row: Row) -> bytes:
        identity, stored = row
        shown: object = stored
        fields = {} if shown is HIDDEN else shown
        assert isinstance(fields, dict)
        return encode_document({ID: None if identity is JSON_NULL else identity, **fields})

    def row(self, document: Document, old: Row | None) -> Sequence[Any]:
        identity = document[ID]
        self.check_id(identity)
        stored: Any = decode_document(values.encode(document))
        if old is not None and isinstance(old[1], dict):
            stored = with_old_times(stored, {ID: old[0], **old[1]})
        key = stored[ID]
        if is_exact_in_keys(key):
            del stored[ID]
        return (JSON_NULL if key is None else key), stored

    def field_column(self, path: str) -> FieldColumn | None:
        steps = tuple(path.split("."))
        if steps[0] == ID:
            return FieldColumn(self.table.columns[0].id, self.table.columns[0].type) if len(steps) == 1 else None
        fields = self.table.columns[1]
        return None if any(step.isdigit() for step in steps) else FieldColumn(fields.id, fields.type, steps)

    def index_keys(self, index: Index | None) -> list[tuple[str, int]]:
        if index is None:
            return [(ID, 1)]
        if (label := label_of(index)) is not None:
            return list(label.shown.get("key", {}).items())
        return [(".".join(map(str, part.path)) or ID, -1 if part.is_descending else 1) for part in index.columns]

    def is_ordered(self, index: Index | None, path: str) -> bool:
        if index is None or index.is_primary:
            return path == ID  # in a shard prefix, missing fields come last
        return all(part.nulls_first != part.is_descending for part in index.columns)

    def unordered_ranges(self, keys: OrderedKeys, equal: Sequence[Sequence[object]]) -> list[ByteRange]:
        """An index has NaN after all numbers, MinKey after null, and the members of an object by name."""
        if not equal and (known := self._unordered.get(keys.prefix)) is not None:
            return known
        ranges = [
            part
            for chosen in self._combinations(keys, equal)
            for part in (
                keys.range((*chosen, math.nan)),
                keys.range((*chosen, cast("Value", MinKey()))),
                keys.class_range(chosen, {}, None),
            )
        ]
        if not equal:
            self._unordered[keys.prefix] = ranges
        return ranges

    def _null_at(self, keys: OrderedKeys, position: int) -> Value:
        """What stands for null in a part of a key. As the _id of a row key or of the primary index, it is a value."""
        ends_with_id = keys is self.layout.keys or keys is (self.layout.primary_index or self.layout).keys
        return JSON_NULL if ends_with_id and position == len(keys.types) - 1 else None

    def _combinations(self, keys: OrderedKeys, equal: Sequence[Sequence[object]]) -> Iterator[tuple[Value, ...]]:
        parts = []
        for position, alternatives in enumerate(equal):
            part: list[Value] = []
            for value in alternatives:
                part += (self._null_at(keys, position),) if value is None else map(_lower, _equal_numbers(value))
            parts.append(part)
        return itertools.product(*parts)

    def ranges(
        self, keys: OrderedKeys, equal: Sequence[Sequence[Any]], low: object, high: object
    ) -> list[ByteRange] | None:
        combinations = self._combinations(keys, equal)
        if low is None and high is None:
            return sorted(set(map(keys.range, combinations)))
        first, last = _lower(low), _upper(high)
        return sorted({keys.class_range(chosen, first, last) for chosen in combinations})

    def ranges_without(self, keys: OrderedKeys, equal: Sequence[Sequence[object]], denied: Conjunct) -> list[ByteRange]:
        bound = (_lower if denied.operator in ("lt", "lte") else _upper)(denied.value)
        bound = self._null_at(keys, len(equal)) if bound is None else bound
        return sorted(
            {
                part
                for values_ in self._combinations(keys, equal)
                for part in keys.denied_ranges(values_, denied.operator, bound)
            }
        )

    def with_id(self, document: Mapping[str, object]) -> Document:
        return {ID: ObjectId(), **document}

    def identity(self, document: Document, row: Row) -> Any:
        return document[ID]


class SqlTable(DocumentTable):
    """A strict table."""

    def __init__(self, engine: QueryEngine, table: Table) -> None:
        super().__init__(engine, table)
        self.names = [column.name for column in self.table.columns]
        self.has_own_id = ID in self.names
        self._key_positions = self.layout.key_positions
        self._in_documents = document_rows([column.type for column in self.table.columns])
        self._shown = [_dated_all if _needs_dating(column.type) else _dated for column in self.table.columns]
        types = {column.name: column.type for column in self.table.columns}
        key = [] if self.has_own_id else [self.names[position] for position in self._key_positions]
        self.operands = ColumnOperands(types | {f"{ID}.{name}" if len(key) > 1 else ID: types[name] for name in key})

    def encoded(self, row_key: bytes, row: Row) -> bytes:
        if self._in_documents is not None:
            row = self._in_documents(row, HIDDEN)
        fields: Document = {}
        cells: Sequence[object] = row
        if not self.has_own_id and all(cells[position] is not HIDDEN for position in self._key_positions):
            fields[ID] = self._identity(row_key, row)
        for name, show, value in zip(self.names, self._shown, cells, strict=True):
            if value is not HIDDEN:
                fields[name] = show(value)
        return encode_document(fields)

    def _identity(self, row_key: bytes, row: Row) -> object:
        if self.layout.has_hidden_key:
            return self.layout.row_id(row_key) if row_key else None
        if len(self._key_positions) == 1:
            return _dated(row[self._key_positions[0]])
        return {self.names[position]: _dated(row[position]) for position in self._key_positions}

    def with_id(self, document: Mapping[str, object]) -> Document:
        return dict(document)

    def with_key_of(self, old: Document, new: Document) -> Document:
        names = [self.names[position] for position in self._key_positions]
        return {**{name: old[name] for name in names if name in old}, **new}

    def identity(self, document: Document, row: Row) -> Any:
        return values.decode(self.encoded(b"", row)).get(ID)

    def row(self, document: Document, old: Row | None) -> Sequence[Any]:
        stored: Any = decode_document(values.encode(document))
        identity = MISSING if self.has_own_id else stored.pop(ID, MISSING)
        for name in stored:
            if name not in self.names:
                raise UnknownField(
                    f'table "{self.table.name}" has no column "{name}"; its fields are {", ".join(self.names)}'
                )
        if identity is not MISSING and old is None:
            self._take_identity(identity, stored)
        # Documents show some values with less precision than the column has: unchanged ones keep the old row's value.
        before = {} if old is None else values.decode(self.encoded(b"", old))
        row: list[object] = []
        for position, column in enumerate(self.table.columns):
            value = stored.get(column.name, MISSING)
            is_hidden = column.name not in before  # from the session's role
            if old is not None and (
                value is MISSING
                if is_hidden
                else value is not MISSING
                and (values.encode(document[column.name]) == values.encode(before[column.name]))
            ):
                row.append(DEFAULT if column.generated is not None else old[position])
            elif column.generated is not None or (value is MISSING and old is None):
                row.append(DEFAULT)
            elif value is MISSING or value is None:
                row.append(None)
            else:
                row.append(_assigned(column.name, value, column.type))
        if old is not None and any(row[position] != old[position] for position in self._key_positions):
            raise ImmutableField(
                "Performing an update on the path '_id' would modify the immutable field '_id', the "
                f'primary key of table "{self.table.name}"'
            )
        return row

    def _take_identity(self, identity: object, stored: Document) -> None:
        """A new document may also name its key as _id."""
        if self.layout.has_hidden_key:
            raise InvalidIdField(f'the _id of table "{self.table.name}", which has no primary key, is given by it')
        names = [self.names[position] for position in self._key_positions]
        key = identity if len(names) > 1 else {names[0]: identity}
        if (
            not isinstance(key, dict)
            or key.keys() != set(names)
            or any(stored.setdefault(name, value) != value for name, value in key.items())
        ):
            raise InvalidIdField(f'the _id of table "{self.table.name}" is its primary key: {", ".join(names)}')
        target = self.table.columns[self._key_positions[0]].type
        if isinstance(identity, ObjectId):
            try:
                _assigned(names[0], key[names[0]], target)
            except TypeMismatch:  # by this error a client knows to leave its own _id out
                raise InvalidIdField(
                    f'the _id of table "{self.table.name}" is its column "{names[0]}" of type '
                    f"{target}, and cannot be an ObjectId"
                ) from None

    # ---- indexes

    def field_column(self, path: str) -> FieldColumn | None:
        if path == ID and not self.has_own_id and len(self._key_positions) == 1:
            path = self.names[self._key_positions[0]]
        column = self.table.column(path)
        return (
            None
            if column is None or column.type.is_json or column.type.kind in (Kind.ARRAY, Kind.ANY)
            else FieldColumn(column.id, column.type)
        )

    def index_keys(self, index: Index | None) -> list[tuple[str, int]]:
        if index is None:
            return [(self.names[position], 1) for position in self._key_positions]
        return [
            (
                self.table.column_by_id(part.column).name if part.column and not part.path else "",
                -1 if part.is_descending else 1,
            )
            for part in index.columns
        ]

    def is_ordered(self, index: Index | None, path: str) -> bool:
        if (column := self.table.column(path)) is not None and column.type.has_key and not has_own_order(column.type):
            return False  # documents have their own order for arrays and objects
        if index is None:
            column = self.table.column(path)
            return column is None or column.id in self.table.primary_key or not column.is_nullable
        part = next(part for part in index.columns if part.column and self.table.column_by_id(part.column).name == path)
        column = self.table.column_by_id(part.column or 0)
        is_plain = not part.path and not index.is_multi_key and column.type.kind not in (Kind.FLOAT, Kind.DECIMAL)
        return is_plain and (not column.is_nullable or part.nulls_first != part.is_descending)

    def ranges(self, keys: OrderedKeys, equal: Sequence[Sequence[Any]], low: Any, high: Any) -> list[ByteRange] | None:
        last = keys.types[min(len(equal), len(keys.types) - 1)]
        if last.has_key and not all(bound is None or isinstance(bound, TypedText) for bound in (low, high)):
            return None  # such as the prefix of a pattern, which bounds the texts and not the keys
        exact = list(self._combinations(keys, equal))
        is_time = isinstance(high, datetime.date) and last.kind in datetimes.KINDS
        low, high = _exactly(low, last), _upper(high, last.kind) if is_time else _exactly(high, last)
        if MISSING in (low, high) or any(MISSING in chosen for chosen in exact):
            return None
        return sorted({keys.range(chosen, low, high) for chosen in exact})

    def _combinations(self, keys: OrderedKeys, equal: Sequence[Sequence[object]]) -> Iterator[tuple[Any, ...]]:
        return itertools.product(
            *[
                [_exactly(value, type_) for value in alternatives if not isinstance(value, Regex)]  # no row has one
                for alternatives, type_ in zip(equal, keys.types, strict=False)
            ]
        )


def _dated(value: object) -> object:
    """A value of a column as one of a document: dates and timestamps become BSON's dates, in UTC."""
    if value is JSON_NULL:
        return None
    if isinstance(value, datetime.datetime):
        return value if value.tzinfo is not None else value.replace(tzinfo=datetime.UTC)
    if isinstance(value, datetime.date):
        return datetime.datetime(value.year, value.month, value.day, tzinfo=datetime.UTC)
    return value


def _needs_dating(type_: Type) -> bool:
    """Whether _dated() changes the elements of such an array."""
    return type_.element is not None and (type_.innermost.is_json or type_.innermost.is_datetime)


def _dated_all(value: object) -> object:
    return list(map(_dated_all, value)) if isinstance(value, list) else _dated(value)


def _equal_numbers(value: object) -> tuple[object, ...]:
    """The value, and its equal in the other class of numbers if that has another key: a float has the key of its
    shortest digits."""
    if (isinstance(value, int) and abs(value) <= 2**53) or not values.is_number(value):
        return (value,)
    number = values.number_of(value)
    if (isinstance(number, Decimal) and not number.is_finite()) or (near := float(number)) != number:
        return (value,)
    exact = Decimal(near)
    is_alone = exact == Decimal(repr(near)) or len(exact.as_tuple().digits) > DECIMAL_DIGITS
    return (value,) if is_alone else (exact, near)


def _native(value: object) -> Value:
    """A value in core's classes."""
    if value is None or (type(value) is int and -1 << 63 <= value < 1 << 63):
        return value
    return cast("Value", decode_document(values.encode(value)))


def _lower(value: object, kind: Kind = Kind.TIMESTAMPTZ) -> Value:
    """_native() for the start of a range of keys: a time is the first of its millisecond, as a value of `kind`."""
    return datetimes.as_kind(datetimes.first_of(value), kind) if isinstance(value, datetime.date) else _native(value)


def _upper(value: object, kind: Kind = Kind.TIMESTAMPTZ) -> Value:
    """_native() for the end of a range of keys: a time is the last of its millisecond, as a value of `kind`."""
    return datetimes.as_kind(datetimes.last_of(value), kind) if isinstance(value, datetime.date) else _native(value)


def _assigned(name: str, value: object, target: Type) -> Any:
    """A value of a document converted for a column. TypeMismatch, and the errors of casts."""
    if isinstance(value, list) and target.element is not None:
        element = target.element
        return [None if item is None else _assigned(name, item, element) for item in value]
    if isinstance(value, datetime.date) and target.kind in datetimes.KINDS:  # in UTC, as it is read
        value = datetimes.as_kind(datetimes.in_utc(value), target.kind)
    try:
        return assigned(value, target)
    except DatatypeMismatch as error:
        raise TypeMismatch(f'column "{name}" is of type {target}, {error}') from None


def _exactly(value: object, target: Type) -> Any:
    """The value of a column that equals a value of a document; MISSING: there is none."""
    if value is None:
        return None
    if isinstance(value, datetime.date):
        return _lower(value, target.kind) if target.kind in datetimes.KINDS else MISSING
    native = _native(value)
    try:
        converted = _assigned("", native, target)
        same = values.equal(values.decode_value(encode_document(_dated(converted))), value)
    except (TypeMismatch, QueryError, TypeError):
        return MISSING
    return converted if same else MISSING


# -------------------------------------------------------------------- cache


class _Tables:
    def __init__(self, engine: QueryEngine) -> None:
        self.by_id: dict[int, DocumentTable] = engine.tables.layouts.by_table()


def document_table(engine: QueryEngine, table: Table) -> DocumentTable:
    """The shared object for a definition of a table."""
    cache = engine.shared(_Tables, engine).by_id
    documents = cache.get(table.id)
    if documents is None or documents.table is not table:
        documents = cache[table.id] = (CollectionTable if table.is_flexible else SqlTable)(engine, table)
    return documents
