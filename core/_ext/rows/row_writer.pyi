"""Rows written one at a time: a tuple of values becomes key, record and index entries in a transaction's write set."""
from collections.abc import Iterable, Sequence
from typing import Any, Self

from phantomdb.core._ext.rows.document_index import DocumentIndex
from phantomdb.core._ext.rows.row_expressions import RowExpression
from phantomdb.core._ext.rows.row_format import ColumnIndex, RowFormat
from phantomdb.core._ext.storage.transaction import TransactionCore

class RowWriter:
    """Writes rows of one definition of a table. `columns`: (class, limit, is_nullable) says what each accepts
    without a conversion: values of exactly this class (None: no value). `limit` is the largest int or the maximum
    length of a str (None: no limit). `documents`: indexes over the documents of a collection.

    A call that raises may leave some of its writes: roll back to a mark. Errors as KeyCodec.encode and
    RecordCodec.encode; LimitExceeded; TransactionClosed."""

    def __new__(cls, row_format: RowFormat, columns: Iterable[tuple[type | None, int | None, bool]],
                indexes: Iterable[ColumnIndex], documents: Iterable[DocumentIndex] = ()) -> Self: ...
    def takes(self, row: Sequence[object]) -> bool:
        """Whether each value of the row can be stored as it is: it has exactly its column's class, is within its
        bounds, and is None only in a nullable column."""
    def accepts(self, row: tuple[Any, ...], tests: tuple[RowExpression, ...], is_raw: bool) -> bool:
        """Whether insert_many() would accept the row, provided its keys are free."""
    def encoded(self, rows: Iterable[tuple[Any, ...]], first_id: int | None = None) -> list[tuple[bytes, bytes]]:
        """(key, record) of each complete, checked row, for callers that store them elsewhere. Keys are those of the
        keyspace of all tables. Hidden keys count up from `first_id`."""
    def insert(self, core: TransactionCore, row: tuple[Any, ...], row_id: int | None = None) -> bool:
        """Adds a row; `row_id` is its hidden key. False: a unique key is taken, and nothing was written."""
    def insert_many(self, core: TransactionCore, rows: Iterable[Any], first_id: int | None = None,
                    tests: tuple[RowExpression, ...] = (), is_raw: bool = True, parents: tuple[ColumnIndex, ...] = ()
                    ) -> int:
        """Adds rows up to the first that is refused, and returns how many. A row is a tuple or list that begins with
        the values of the columns; it is refused if one of the `tests` is False. Hidden keys count up from `first_id`.
        `is_raw`: also apply the checks of takes(). `parents`: the indexes in which foreign keys are looked up."""
    def update(self, core: TransactionCore, row_key: bytes, old: tuple[Any, ...], new: tuple[Any, ...]) -> bool:
        """Replaces the row `old` at `row_key` by `new`. False: the primary key changes or a unique key is taken, and
        nothing was written."""
    def delete(self, core: TransactionCore, row_key: bytes, old: tuple[Any, ...]) -> bool:
        """Removes the row `old` at `row_key`. False: a document has too many entries, and nothing was written."""

class RowInsert:
    """Calls insert_many() and reports a failure unless all rows are inserted."""

    def __init__(self, writer: RowWriter, tests: tuple[RowExpression, ...], parents: tuple[ColumnIndex, ...]
                 ) -> None: ...
    def __call__(self, core: TransactionCore, rows: list[tuple[Any, ...]], is_raw: bool) -> int | None:
        """The number of rows. None: one was refused; others may have been written."""

class RowUpdate:
    """Changes stored rows. Each is a tuple that begins with the new values for `positions`, followed by the row
    key, and the record or None."""

    def __new__(cls, writer: RowWriter, positions: Sequence[int], tests: tuple[RowExpression, ...],
                parents: tuple[ColumnIndex, ...]) -> Self: ...
    def __call__(self, core: TransactionCore, rows: list[tuple[Any, ...]], is_raw: bool) -> int | None:
        """The number of rows. None: a primary key changes, a unique key is taken, a required value or a parent is
        missing, or a test is False; other rows may have been written."""

class RowDelete:
    """Removes stored rows. Each is a tuple that begins with the row key and the record or None."""

    def __init__(self, writer: RowWriter) -> None: ...
    def __call__(self, core: TransactionCore, rows: list[tuple[Any, ...]], is_raw: bool) -> int | None:
        """The number of rows. None: one is missing or has too many entries; others may have been removed."""
