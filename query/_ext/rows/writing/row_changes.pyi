"""The rows of one INSERT, UPDATE or DELETE, written in one call. row_changes.pyx describes the rows."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeAlias

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query._ext.values import RowExpression
from phantomdb.query.catalog.sequences import SequenceStore
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.values import Value

from .row_writer import RowWriter, Unfinished
from .write_rules import Operation

_Row: TypeAlias = tuple[Any, ...]

def require_unchanged(writer: RowWriter, row_key: bytes, mark: int) -> int:
    """Raises TriggeredDataChange if the row was written since the transaction's `mark`."""

def set_checks(writer: RowWriter, checks: tuple[tuple[str | None, Callable[..., object]], ...]) -> None:
    """Sets what new rows must pass: (view, test of a row) for each WITH CHECK OPTION. The first may be (None, the
    policies), which raises for (command, whether the row is the new one, row) before any constraint does."""

class RowChange:
    """Any thread may run one. `returned`: the positions of the stored columns that the expressions of `returning`
    read."""

    @property
    def operation(self) -> Operation: ...
    @property
    def takes_numbers(self) -> bool: ...
    require: Callable[..., None] | None
    def run(
        self,
        core: TransactionCore,
        rows: RowTransaction | None,
        source: Iterable[_Row],
        tail: _Row = (),
        view_checks: tuple[tuple[str | None, Callable[..., object]], ...] = (),
        unfinished: Unfinished | None = None,
        is_interleaved: bool = False,
    ) -> int | Sequence[_Row]:
        """The number of changed rows, or the rows of RETURNING. Errors as of RowWriter. `unfinished`: of a statement
        with several changes, which the caller finishes. `is_interleaved`: it takes no source row before the previous
        one is written."""
    def attempt(
        self,
        core: TransactionCore,
        rows: RowTransaction | None,
        source: Iterable[_Row],
        tail: Sequence[object],
        is_raw: bool,
    ) -> int | list[_Row]:
        """run() for a caller that repeats the statement after an error: it gives back the values of sequences then.
        `is_raw`: the values of an insert are not converted yet; raises TypeError if one needs that."""

class OnConflict:
    """What an insert does if a key of the index is taken. `index`: the table's own id stands for the primary key, None
    for any. Without `operation` it does nothing. `reads`: the positions of the existing row that the expressions
    read. `on_update` is called with these values of the new row and of the old one."""

    def __init__(
        self,
        index: int | None,
        operation: Operation | None = None,
        values: Iterable[RowExpression] = (),
        condition: RowExpression | None = None,
        reads: Iterable[int] = (),
        on_update: Callable[[list[Value], list[Value]], None] | None = None,
    ) -> None: ...

class RowInsert(RowChange):
    def __init__(
        self,
        operation: Operation,
        numbers: SequenceStore,
        returning: tuple[RowExpression, ...] | None = None,
        returned: tuple[int, ...] = (),
        conflict: OnConflict | None = None,
    ) -> None: ...

class RowUpdate(RowChange):
    def __init__(
        self,
        operation: Operation,
        numbers: SequenceStore,
        returning: tuple[RowExpression, ...] | None = None,
        returned: tuple[int, ...] = (),
    ) -> None: ...

class RowDelete(RowChange):
    def __init__(
        self,
        operation: Operation,
        numbers: SequenceStore,
        returning: tuple[RowExpression, ...] | None = None,
        returned: tuple[int, ...] = (),
    ) -> None: ...
