"""The ordered and the multi-key method: entries in the order of the indexed values.

An ordered index has one entry for each row. A multi-key index has one for each element of an array, as the indexes of
MongoDB do. Both serve ranges of their keys (key_ranges.py), which the executor reads like those of a primary key.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Sequence
from functools import partial
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.rows import ColumnIndex
from phantomdb.query.catalog.objects import Index, IndexColumn, Table
from phantomdb.query.errors import ProgramLimitExceeded
from phantomdb.query.indexes.access import Access, Request
from phantomdb.query.indexes.key_ranges import key_type, range_access
from phantomdb.query.indexes.keys import OrderedKeys, picker
from phantomdb.query.indexes.layout import IndexLayout, compiled
from phantomdb.query.indexes.method import IndexMethod
from phantomdb.query.indexes.terms import is_for_patterns
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.values import JSON_NULL, JSON_TEXT, Kind, Value
from phantomdb.query.values.keys import key_format

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.documents import DocumentIndex

MAX_ENTRIES_PER_ROW = 10_000  # in one multi-key index


class Ordered(IndexMethod):
    name = "ordered"

    def key_formats(self, index: Index, table: Table) -> tuple[str, ...] | None:
        formats = tuple(
            [
                "" if is_for_patterns(part, table) else key_format(key_type(part, table, index.is_multi_key))
                for part in index.columns
            ]
        )
        return formats if any(formats) else ()

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        return OrderedLayout(index, table, positions)

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> Access | None:
        first, table = index.columns[0], request.table
        may_serve = (
            request.is_ordered
            or index.predicate is not None
            or any(term.is_about(first, index.is_multi_key, table) for term in request.terms)
        )
        if not may_serve:
            return None
        left = [condition for condition in request.conditions if condition not in covered]
        return range_access(request, index, index.columns, left)


class MultiKey(Ordered):
    name = "multi-key"

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> Access | None:
        """The whole index is of use only for its order, since it may have a row many times."""
        access = super().match(index, request, covered)
        if access is None or (access.is_everything and not (request.is_ordered and access.may_have_arrays)):
            return None
        return access


class OrderedLayout(IndexLayout):
    def __init__(self, index: Index, table: Table, positions: dict[int, int]) -> None:
        self._table = table
        self._parts = parts = [_IndexPart(part, table, positions, index.is_multi_key) for part in index.columns]
        keys = OrderedKeys(
            index.id,
            [part.type for part in parts],
            [part.is_descending for part in index.columns],
            [part.nulls_first for part in index.columns],
            index.key_formats,
        )
        inputs = [position for part in parts for position in part.inputs]
        super().__init__(index, keys, positions, inputs, _entry_values(parts, index.is_multi_key))
        self._whole_values = [
            part.evaluate
            for part, column in zip(parts, index.columns, strict=True)
            if table.is_flexible and part.is_array and column.path
        ]
        if self._whole_values:
            self.entries = self._entries_with_array_mark
        stored = [part.position for part in parts if part.position is not None]
        if len(stored) < len(parts):
            return
        if not index.is_unique and not index.predicate:
            self.entries = self._plain_entries(stored)
        if keys.is_plain:
            self.columns = ColumnIndex(
                keys.prefix, keys.codec, stored, len(positions), index.is_unique, index.nulls_distinct
            )
        has_equal_keys = index.is_unique and keys.first_interval is not None
        if not (index.predicate or index.is_deferrable or has_equal_keys):
            self.plain = self.columns

    def document_index(self) -> DocumentIndex | None:
        if not self._table.is_flexible:
            return None
        from phantomdb.query.indexes.documents import document_index

        return document_index(self, self._table)

    def first_value(self, row: Sequence[Value]) -> Value:
        value: Value = self._parts[0].evaluate(row)
        return value

    def _plain_entries(self, positions: list[int]) -> Callable[[Sequence[Value], bytes], dict[bytes, bytes]]:
        """Returns the function `entries` for an index with exactly one entry, in the non-unique format, for each
        row."""
        pick, encode, prefix = picker(positions), self.keys.encode, self.keys.prefix
        return lambda row, row_key: {prefix + encode(pick(row)) + row_key: b""}

    def _entries_with_array_mark(self, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        entries = self._all_entries(row, row_key)
        if entries and any(isinstance(evaluate(row), list) for evaluate in self._whole_values):
            entries[self.array_mark + row_key] = b""
        return entries


class _IndexPart:
    """One column of an index: the expression it is computed from, and the type of its values in the key."""

    __slots__ = ("evaluate", "inputs", "is_array", "position", "type")

    def __init__(self, part: IndexColumn, table: Table, positions: dict[int, int], is_multi_key: bool) -> None:
        self.position: int | None = None
        self.evaluate: Callable[[Sequence[Value]], Any]
        self.type = key_type(part, table, is_multi_key)
        source, path = part.type_in(table), part.path
        self.is_array = is_multi_key and (source.is_json or source.kind in (Kind.ARRAY, Kind.ANY))
        whole: Callable[[Sequence[Value]], Any]
        if part.expression is not None:
            self.inputs = {positions[column] for column in columns_of(part.expression.bound)}
            whole = compiled(part.expression.bound, positions)
        else:
            assert part.column is not None
            position = positions[part.column]
            self.inputs, whole = {position}, itemgetter(position)
            if not path and not self.is_array:
                self.position = position
        if source == JSON_TEXT and (path or self.is_array):
            whole = partial(_document, whole)
        self.evaluate = (lambda row: value_at(whole(row), path)) if path else whole


def _document(json_of: Callable[[Sequence[Value]], str | None], row: Sequence[Value]) -> object:
    """The document that a json value of the row means."""
    text = json_of(row)
    return None if text is None else JSON_TEXT.data_type.to_python(text)


def _entry_values(
    parts: Sequence[_IndexPart], is_multi_key: bool
) -> Callable[[Sequence[Value]], list[tuple[Value, ...]]]:
    positions = [part.position for part in parts if part.position is not None]
    if len(positions) == len(parts):
        pick = picker(positions)
        return lambda row: [pick(row)]
    evaluators = [part.evaluate for part in parts]
    if not is_multi_key:
        return lambda row: [tuple([evaluate(row) for evaluate in evaluators])]
    arrays = [part.is_array for part in parts]

    def product(row: Sequence[Value]) -> list[tuple[Value, ...]]:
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


def _elements(value: Value) -> list[Any]:
    """The values that a multi-key index stores for one value: the elements of an array; an empty array counts as
    NULL."""
    if not isinstance(value, list):
        return [value]
    return [None if item is JSON_NULL else item for item in value] or [None]


def value_at(document: object, path: Sequence[str | int]) -> Any:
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
