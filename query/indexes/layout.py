"""The entries of one index, as keys and values of the store (keys.py).

The index's method says which tuples of values a row has. An entry is such a tuple followed by the row key. In a unique
index the row key is the entry's value instead, unless one of the values is NULL (NULLs are distinct) or a deferred
constraint is violated. The value tells the two formats apart, because a row key is never empty.

In an index that is not unique the value is the method's own, such as the positions of a word. Such a method makes a
subclass of IndexLayout that sets `entries`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.query._ext.values import EvaluationContext, RowExpression
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Index, IndexState
from phantomdb.query.indexes.keys import ID_BYTES, ByteRange, OrderedKeys, Row, after
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.values import Value

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import ColumnIndex
    from phantomdb.query._ext.rows.documents import DocumentIndex

_NO_CONTEXT = EvaluationContext()  # expressions in a definition have no parameters or subqueries


def compiled(expression: plan.Expression, positions: dict[int, int]) -> RowExpression:
    """An expression of an index as a function of a row. `positions`: of the columns in a row, by their ids."""
    return compile_expression(expression, positions, _NO_CONTEXT)


class IndexLayout:
    """The entries of one index. `inputs`: positions of the columns that they depend on. `entry_values`: from a row
    to the tuples of its entries.

    If a collection's document has an array at a path of a multi-key index, it has one more entry: `array_mark` followed
    by its row key, before or after all others. So a single read tells whether an index contains arrays. If it contains
    none, a range may have two bounds, and the entries are in the order of the documents.
    """

    reads_own_entries = False  # new_entries() must see what it has given for earlier rows of the transaction
    # StoredRows.fetch() for such an index; the table sets it
    fetch_rows: Callable[[TransactionKeySpace, Sequence[bytes]], Iterable[tuple[bytes, Row]]]

    def __init__(
        self,
        index: Index,
        keys: OrderedKeys,
        positions: dict[int, int],
        inputs: Iterable[int],
        entry_values: Callable[[Sequence[Value]], Iterable[Row]],
    ) -> None:
        self.index, self.keys = index, keys
        self._entry_values = entry_values
        self.predicate: RowExpression | None = None
        self.inputs = frozenset(inputs)
        if index.predicate is not None:
            self.predicate = compiled(index.predicate.bound, positions)
            self.inputs |= {positions[column] for column in columns_of(index.predicate.bound)}
        self.start_of_entries = keys.start  # a method may keep keys before it that belong to no row
        self.array_mark = keys.prefix + (b"\xff" if keys.nulls_first[0] else b"\0")
        # (row, row key) -> {whole key: value} with every entry of the row
        self.entries: Callable[[Sequence[Value], bytes], dict[bytes, bytes]] = self._all_entries
        # Two rows may share a unique key for a while; then only the owner may remove the entry.
        self.owns_by_value = index.is_unique and (index.is_deferrable or index.state is IndexState.WRITE_ONLY)
        # A method may let Cython create the entry of a row directly from bytes: `columns` does so for a row that the
        # index covers, and `plain` if each row has an entry and equal bytes are all that a unique index refuses.
        self.columns: ColumnIndex | None = None
        self.plain: ColumnIndex | None = None

    def new_entries(self, core: TransactionCore, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        """The entries to write for a row. A method overrides it, and stored_entries(), if they also depend on what else
        the index holds. Such an index cannot be unique."""
        return self.entries(row, row_key)

    def stored_entries(self, core: TransactionCore, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        """The entries that new_entries() has given for a stored row. While the index is being built they may be
        missing: a writer must then still be given a key that the build would write, so that the two conflict."""
        return self.entries(row, row_key)

    def document_index(self) -> DocumentIndex | None:
        """What creates the entries of a collection's document in Cython; None: `entries` must do so."""
        return None

    def first_value(self, row: Sequence[Value]) -> Value:
        """The value of the first part, by which the row may expire. Only ordered indexes have a time to live."""
        return None

    def covers(self, row: Sequence[Value]) -> bool:
        """Whether the index contains the row: always, unless it is partial."""
        return self.predicate is None or self.predicate(row) is True

    def values(self, row: Sequence[Value]) -> Iterable[Row]:
        """The tuples of indexed values for which the row has entries."""
        return self._entry_values(row) if self.covers(row) else []

    def _all_entries(self, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        encode, prefix = self.keys.encode, self.keys.prefix
        if not self.index.is_unique:
            return {prefix + encode(values) + row_key: b"" for values in self.values(row)}
        entries: dict[bytes, bytes] = {}
        for values in self.values(row):
            key = prefix + encode(values)
            if self.is_distinct(values):
                entries[key] = row_key
            else:
                entries[key + row_key] = b""
        return entries

    def is_distinct(self, values: tuple[Any, ...]) -> bool:
        """Whether these values must be unique."""
        return self.index.is_unique and (None not in values or not self.index.nulls_distinct)

    def row_key(self, key: bytes, value: bytes) -> bytes:
        """The row key that an entry leads to."""
        return (self.index.is_unique and value) or key[self.keys.codec.skip(key, ID_BYTES) :]

    def has_arrays(self, core: TransactionCore) -> bool:
        """Whether the transaction sees a document with an array at an indexed path."""
        marks = TransactionKeySpace(core, ROWS_PREFIX).scan(self.array_mark, after(self.array_mark), False, 1)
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
