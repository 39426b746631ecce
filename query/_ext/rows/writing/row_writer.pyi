"""The one writer of rows: values become key, record and index entries in a transaction's write set."""

from collections.abc import Iterable
from typing import Any

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query.catalog.sequences import SequenceStore
from phantomdb.query.indexes.keys import Row
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.rules import TableRules

from .write_rules import IndexRule, Operation

class Unfinished:
    """What the writers of a statement leave for its end."""

class RowWriter:
    """Writes the rows of one table in one statement. `rows` may be None unless rows expire; then no check is
    deferred.

    A call that raises may leave some of its writes: roll back to a mark. It raises the errors of constraints, defaults
    and triggers, those of KeyCodec.encode and RecordCodec.encode, LimitExceeded and TransactionClosed."""

    validates: bool  # False: skip the validator of a collection

    def __init__(
        self,
        rules: TableRules,
        core: TransactionCore,
        rows: RowTransaction | None,
        numbers: SequenceStore,
        unfinished: Unfinished | None,
    ) -> None: ...
    @property
    def rules(self) -> TableRules: ...
    @property
    def core(self) -> TransactionCore: ...
    def announce_all(self, operations: list[Operation] | tuple[Operation, ...]) -> None:
        """announce() for several kinds of change. The triggers after the statement run in the reverse order."""
    def announce(self, operation: Operation) -> int:
        """Says that the statement makes this kind of change, so that its triggers FOR EACH STATEMENT run even if no row
        changes."""
    def insert_one(
        self, operation: Operation, values: tuple[object, ...], row_id: int | None = None, arbiter: int | None = None
    ) -> tuple[bytes, Row | None] | None:
        """(row key, row); None: a trigger suppresses it. `row_id`: for a hidden key, in place of a new number.
        (row key, None): that row has the same values in the unique index `arbiter`, so nothing was written."""
    def update_one(
        self, operation: Operation, row_key: bytes, values: tuple[object, ...], returned: tuple[int, ...] | None
    ) -> tuple[bytes, Row] | None:
        """(new row key, new row with the values at `returned`, or all); None: the row is gone, or a trigger keeps
        it."""
    def delete_one(self, operation: Operation, row_key: bytes) -> bool:
        """False: the row is gone, or a trigger keeps it."""
    def write_waiting(self, index: IndexRule | None, key: bytes, value: bytes, row_key: bytes, record: bytes) -> None:
        """Writes an entry, or with `index` None a row. Raises UniqueViolation if its key is taken, unless that check is
        deferred."""
    def default(self, position: int) -> Any:
        """Computes the default of a column."""
    def completed(self, operation: Operation, values: Iterable[object]) -> Row | None:
        """A whole row as an insert would store it, checked on its own."""
    def encoded(self, rows: Iterable[Row], first_id: int | None = None) -> list[tuple[bytes, bytes]]:
        """(key, record) of each complete, checked row, for callers that store them elsewhere. Keys are those of the
        keyspace of all tables. Hidden keys count up from `first_id`."""
