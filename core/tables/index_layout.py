"""Keys in order: of a table's rows, and of its index entries.

    row      t | table id | primary key                      -> record of the other columns
    index    t | index id | indexed values | row key         -> (empty)
    unique   t | index id | indexed values                   -> row key

A transaction's keyspace already adds the prefix `t`, so the keys here begin with the id.

An entry of a unique index has the non-unique form if one of its values is NULL (NULLs are distinct), and while a
deferred constraint is violated. The value tells the two forms apart, because a row key is never empty.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator, Sequence
from decimal import Context, Decimal
from functools import partial
from operator import itemgetter
from typing import Any

from phantomdb.core._ext.rows.row_expressions import EvaluationContext, RowExpression, only_item
from phantomdb.core._ext.rows.row_format import ColumnIndex
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.values.key_tuple import KeyCodec
from phantomdb.core.catalog.keys import ROWS_PREFIX, id_prefix, id_range
from phantomdb.core.catalog.objects import Index, IndexColumn, IndexState, Table
from phantomdb.core.errors.statements import ProgramLimitExceeded
from phantomdb.core.plans.evaluate import compile_expression
from phantomdb.core.plans.rewrite import columns_of
from phantomdb.core.values import JSON_NULL, MAX_DECIMAL_PRECISION, Kind, Type, Value

ID_BYTES = 4
MAX_ENTRIES_PER_ROW = 10_000  # in one multi-key index

Row = tuple[Value, ...]
ByteRange = tuple[bytes, bytes]  # start <= key < stop

_NO_CONTEXT = EvaluationContext()  # expressions in a definition have no parameters or subqueries
_DIGITS = Context(prec=MAX_DECIMAL_PRECISION + 1)


def after(prefix: bytes) -> bytes:
    """The first key after all keys that begin with `prefix`. It always exists, because keys begin with an id."""
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes((head[-1] + 1,))


def picker(positions: Sequence[int]) -> Callable[[Sequence[Any]], tuple[Any, ...]]:
    """A function from a sequence to the tuple of its items at `positions`."""
    if len(positions) == 1:
        return partial(only_item, positions[0])
    if not positions:
        return lambda values: ()
    return itemgetter(*positions)


class OrderedKeys:
    """Keys of one table or index, ordered by values: encoding, decoding, ranges."""

    __slots__ = (
        "_changes",
        "_restores",
        "codec",
        "encode",
        "first_interval",
        "is_plain",
        "nulls_first",
        "prefix",
        "reversed",
        "start",
        "stop",
        "types",
    )

    def __init__(
        self, number: int, types: Sequence[Type], descending: Sequence[bool], nulls_first: Sequence[bool]
    ) -> None:
        self.prefix = id_prefix(number)
        self.start, self.stop = id_range(number)
        self.types = tuple(types)
        self.reversed, self.nulls_first = tuple(descending), tuple(nulls_first)
        self.codec = KeyCodec(
            [(int(type_.kind), down, first) for type_, down, first in zip(types, descending, nulls_first, strict=True)]
        )
        # trailing blanks of character(n) are not significant
        self._changes = [position for position, type_ in enumerate(types) if type_.is_padded]
        self._restores = [
            (position, restore) for position, type_ in enumerate(types) if (restore := _restoring(type_)) is not None
        ]
        self.is_plain = not self._changes  # the codec takes the values unchanged
        # Equal intervals may have several adjacent keys: see holder().
        self.first_interval = next((at for at, type_ in enumerate(types) if type_.kind is Kind.INTERVAL), None)
        # values[, count] -> the key tuple without the prefix; `count` limits it to the first values
        self.encode: Callable[..., bytes] = self._encode_changed if self._changes else self.codec.encode

    def decode(self, key: bytes) -> tuple[Value, ...]:
        """The values in a whole key, which includes the prefix."""
        values: Row = self.codec.decode(key, ID_BYTES)  # type: ignore[assignment]
        if not self._restores:
            return values
        restored: list[Any] = list(values)
        for position, restore in self._restores:
            if restored[position] is not None:
                restored[position] = restore(restored[position])
        return tuple(restored)

    def restore(self, position: int) -> Callable[[Any], Any] | None:
        """The function that turns the codec's value at a position into the original; None if they are the same."""
        return next((restore for at, restore in self._restores if at == position), None)

    def _encode_changed(self, values: tuple[Value, ...], count: int | None = None) -> bytes:
        changed = list(values)
        for position in self._changes:
            if position < len(changed) and isinstance(text := changed[position], str):
                changed[position] = text.rstrip(" ")
        return self.codec.encode(changed, count)

    def prefix_of(self, values: Sequence[Value]) -> bytes:
        """The common prefix of all keys whose first values are `values`."""
        return self.prefix + self.encode(tuple(values), len(values)) if values else self.prefix

    def all_values(self) -> ByteRange:
        """The range of all entries, without those that mark arrays (IndexLayout.array_mark)."""
        return (self.prefix, self.prefix + b"\xff") if self.nulls_first[0] else (self.prefix + b"\x01", self.stop)

    def range(
        self,
        equal: Sequence[Value] = (),
        low: Value = None,
        high: Value = None,
        *,
        low_inclusive: bool = True,
        high_inclusive: bool = True,
        is_bounded: bool | None = None,
    ) -> ByteRange:
        """The range of keys whose first values are `equal` (None means NULL) and whose next value lies between `low`
        and `high` (None means no bound). If there is a bound, or `is_bounded`, a NULL in that column is excluded.
        Callers need not consider the column's sort direction."""
        if low is None and high is None and not is_bounded:
            prefix = self.prefix_of(equal)
            return prefix, after(prefix)
        at = len(equal)
        prefix, null = self.prefix_of(equal), self.prefix_of((*equal, None))
        start, stop = (after(null), prefix + b"\xff") if self.nulls_first[at] else (prefix + b"\x01", null)
        if self.reversed[at]:
            low, high, low_inclusive, high_inclusive = high, low, high_inclusive, low_inclusive
        if low is not None:
            edge = self.prefix_of((*equal, low))
            start = edge if low_inclusive else after(edge)
        if high is not None:
            edge = self.prefix_of((*equal, high))
            stop = after(edge) if high_inclusive else edge
        return start, max(start, stop)


def _restoring(type_: Type) -> Callable[[Any], Any] | None:
    """Restores what a key does not preserve: declared digits, and trailing blanks."""
    if type_.kind is Kind.DECIMAL and type_.precision is not None:
        unit = Decimal((0, (1,), -(type_.scale or 0)))
        return lambda value: value.quantize(unit, context=_DIGITS) if value.is_finite() else value
    if type_.is_padded:
        return lambda value: value.ljust(type_.length or 1)
    return None


class IndexLayout:
    """The entries of one index. `inputs`: positions of the columns that they depend on.

    If a collection's document has an array at an indexed path, it has one more entry: `array_mark` followed by its row
    key, before or after all others. So a single read tells whether an index contains arrays. If it contains none, a
    range may have two bounds, and the entries are in the order of the documents.
    """

    __slots__ = (
        "_entry_values",
        "_marks_stop",
        "_whole_values",
        "array_mark",
        "columns",
        "entries",
        "first_value",
        "index",
        "inputs",
        "keys",
        "owns_by_value",
        "plain",
        "predicate",
    )

    def __init__(self, index: Index, table: Table, positions: dict[int, int]) -> None:
        self.index = index
        parts = [_IndexPart(part, table, positions, index.is_multi_key) for part in index.columns]
        self.keys = OrderedKeys(
            index.id,
            [part.type for part in parts],
            [part.is_descending for part in index.columns],
            [part.nulls_first for part in index.columns],
        )
        self.predicate: RowExpression | None = None
        used = {position for part in parts for position in part.inputs}
        if index.predicate is not None:
            self.predicate = compile_expression(index.predicate.bound, positions, _NO_CONTEXT)
            used |= {positions[column] for column in columns_of(index.predicate.bound)}
        self.array_mark = self.keys.prefix + (b"\xff" if self.keys.nulls_first[0] else b"\0")
        self._marks_stop = after(self.array_mark)
        self._whole_values = [
            part.evaluate
            for part, column in zip(parts, index.columns, strict=True)
            if table.is_flexible and part.is_array and column.path
        ]
        self.inputs = frozenset(used)
        self.first_value = parts[0].evaluate
        self._entry_values = _entry_values(parts, index.is_multi_key)
        # (row, row key) -> {whole key: value} with every entry of the row
        self.entries: Callable[[Sequence[Value], bytes], dict[bytes, bytes]] = self._all_entries
        positions_of_parts = [part.position for part in parts if part.position is not None]
        has_columns_only = len(positions_of_parts) == len(parts)
        if not index.is_unique and not index.predicate and has_columns_only:
            self.entries = self._plain_entries(positions_of_parts)
        # Two rows may share a unique key for a while; then only the owner may remove the entry.
        self.owns_by_value = index.is_unique and (index.is_deferrable or index.state is IndexState.WRITE_ONLY)
        # Creates the entry of a row that it covers directly from bytes, if it consists of columns only.
        self.columns = (
            ColumnIndex(
                self.keys.prefix,
                self.keys.codec,
                positions_of_parts,
                len(positions),
                index.is_unique,
                index.nulls_distinct,
            )
            if (has_columns_only and self.keys.is_plain)
            else None
        )
        # The same if each row has one, and equal bytes are all that a unique index refuses.
        self.plain = (
            None
            if index.predicate or index.is_deferrable or (index.is_unique and self.keys.first_interval is not None)
            else self.columns
        )

    def covers(self, row: Sequence[Value]) -> bool:
        """Whether the index contains the row: always, unless it is partial."""
        return self.predicate is None or self.predicate(row) is True

    def values(self, row: Sequence[Value]) -> list[tuple[Value, ...]]:
        """The tuples of indexed values for which the row has entries."""
        return self._entry_values(row) if self.covers(row) else []

    def _plain_entries(self, positions: list[int]) -> Callable[[Sequence[Value], bytes], dict[bytes, bytes]]:
        """`entries` for an index with exactly one entry, in the non-unique form, for each row."""
        pick, encode, prefix = picker(positions), self.keys.encode, self.keys.prefix
        return lambda row, row_key: {prefix + encode(pick(row)) + row_key: b""}

    def _all_entries(self, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        encode, prefix = self.keys.encode, self.keys.prefix
        entries: dict[bytes, bytes] = {}
        for values in self.values(row):
            key = prefix + encode(values)
            if self.is_distinct(values):
                entries[key] = row_key
            else:
                entries[key + row_key] = b""
        if entries and any(isinstance(evaluate(row), list) for evaluate in self._whole_values):
            entries[self.array_mark + row_key] = b""
        return entries

    def is_distinct(self, values: tuple[Value, ...]) -> bool:
        """Whether these values must be unique."""
        return self.index.is_unique and (None not in values or not self.index.nulls_distinct)

    def row_key(self, key: bytes, value: bytes) -> bytes:
        """The row key that an entry leads to."""
        return value or key[self.keys.codec.skip(key, ID_BYTES) :]

    def has_arrays(self, core: TransactionCore) -> bool:
        """Whether the transaction sees a document with an array at an indexed path."""
        marks = TransactionKeySpace(core, ROWS_PREFIX).scan(self.array_mark, self._marks_stop, False, 1)
        return next(iter(marks), None) is not None

    def first_values(
        self, core: TransactionCore, within: ByteRange, is_reverse: bool, count: int, limit: int
    ) -> list[tuple[Any, ...]]:
        """The first `count` values, as keys store them, of up to `limit` entries of a range."""
        return [
            self.keys.codec.decode(key, ID_BYTES)[:count]
            for key, _ in TransactionKeySpace(core, ROWS_PREFIX).scan(*within, is_reverse, limit)
        ]

    def skip_scan(
        self, core: TransactionCore, within: ByteRange, is_reverse: bool, count: int
    ) -> Iterator[tuple[tuple[Any, ...], ByteRange]]:
        """The distinct first `count` values in a range, as keys store them, each with the range of its entries. It
        reads one entry for each, however many there are."""
        space, keys, (start, stop) = TransactionKeySpace(core, ROWS_PREFIX), self.keys, within
        while (entry := next(iter(space.scan(start, stop, is_reverse, 1)), None)) is not None:
            values: tuple[Any, ...] = keys.codec.decode(entry[0], ID_BYTES)[:count]
            prefix = keys.prefix_of(values)
            behind = min(after(prefix), stop)
            if is_reverse:
                yield values, (max(prefix, start), behind)
                stop = prefix
            else:
                yield values, (entry[0], behind)
                start = behind


class _IndexPart:
    """One column of an index: the expression it is computed from, and the type of its values in the key."""

    __slots__ = ("evaluate", "inputs", "is_array", "position", "type")

    def __init__(self, part: IndexColumn, table: Table, positions: dict[int, int], is_multi_key: bool) -> None:
        self.position: int | None = None
        self.is_array = False
        self.evaluate: Callable[[Any], Any]
        if part.expression is not None:
            bound = part.expression.bound
            self.type = bound.type
            self.inputs = {positions[column] for column in columns_of(bound)}
            self.evaluate = compile_expression(bound, positions, _NO_CONTEXT)
        elif part.path:
            assert part.column is not None
            path, position = part.path, positions[part.column]
            self.type, self.inputs = Type(Kind.ANY), {position}
            self.evaluate = lambda row: value_at(row[position], path)
        else:
            assert part.column is not None
            self.position = positions[part.column]
            self.inputs = {self.position}
            self.type = table.columns[self.position].type
            self.evaluate = itemgetter(self.position)
        if is_multi_key and self.type.kind is Kind.ARRAY:
            assert self.type.element is not None
            self.type, self.is_array, self.position = self.type.element, True, None
        elif is_multi_key and self.type.kind in (Kind.JSON, Kind.ANY):
            self.is_array, self.position = True, None
        if self.type.kind is Kind.JSON:
            self.type = Type(Kind.ANY)


def _entry_values(parts: Sequence[_IndexPart], is_multi_key: bool) -> Callable[[Sequence[Any]], list[tuple[Any, ...]]]:
    positions = [part.position for part in parts if part.position is not None]
    if len(positions) == len(parts):
        pick = picker(positions)
        return lambda row: [pick(row)]
    evaluators = [part.evaluate for part in parts]
    if not is_multi_key:
        return lambda row: [tuple([evaluate(row) for evaluate in evaluators])]
    arrays = [part.is_array for part in parts]

    def product(row: Sequence[Any]) -> list[tuple[Any, ...]]:
        choices = [
            _elements(evaluate(row)) if is_array else [evaluate(row)]
            for evaluate, is_array in zip(evaluators, arrays, strict=True)
        ]
        count = 1
        for choice in choices:
            count *= len(choice)
        if count > MAX_ENTRIES_PER_ROW:
            raise ProgramLimitExceeded(
                f"a row would have {count} entries in one index; {MAX_ENTRIES_PER_ROW} is the limit"
            )
        return list(itertools.product(*choices))

    return product


def _elements(value: Any) -> list[Any]:
    """The values that a multi-key index stores for one value: the elements of an array; an empty array counts as
    NULL."""
    if not isinstance(value, list):
        return [value]
    return [None if item is JSON_NULL else item for item in value] or [None]


def value_at(document: Any, path: Sequence[str | int]) -> Any:
    """The value at `path`; None if it is missing or null. A name applied to an array selects from each object in it,
    and the result is an array."""
    for depth, step in enumerate(path):
        if isinstance(document, dict):
            document = document.get(step)
        elif isinstance(document, list) and isinstance(step, int):
            document = document[step] if -len(document) <= step < len(document) else None
        elif isinstance(document, list):
            rest = path[depth:]
            values = [value_at(item, rest) for item in document if isinstance(item, dict)]
            return list(itertools.chain.from_iterable(item if isinstance(item, list) else [item] for item in values))
        else:
            return None
    return None if document is JSON_NULL else document
