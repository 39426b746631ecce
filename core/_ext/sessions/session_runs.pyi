"""How a session runs the work of a statement: in which transaction, with which context, and how often."""

from collections.abc import Callable
from types import ModuleType
from typing import TypeVar

from phantomdb.core._ext.sessions.session_transactions import SessionTransactions
from phantomdb.core.context import StatementContext
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.errors.statements import IntegrityViolation, QueryError, ReadOnlyTransaction
from phantomdb.core.query.repetition import Repetition, StaleRows
from phantomdb.core.query.sessions.routines import SessionRoutines
from phantomdb.core.query.sessions.services import SessionLocks, SessionSequences
from phantomdb.core.storage.locks.holder import LockAwaited
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.core.support.cancellation import Cancellation
from phantomdb.core.tables.rows import RowTransaction

_T = TypeVar("_T")

def set_classes(
    *,
    parts: tuple[type[Cancellation], type[Repetition]],
    services: tuple[type[SessionSequences], type[SessionLocks], type[SessionRoutines]],
    errors: tuple[
        type[IntegrityViolation],
        type[LockAwaited],
        type[QueryError],
        type[ReadOnlyTransaction],
        type[RetryableConflict],
        type[StaleRows],
    ],
    rebinding: tuple[type[Exception], ...],
    context: ModuleType,
    hooks: object,
    explain: Callable[[BaseException], BaseException],
) -> None:
    """Tells the module what it may not import. `rebinding`: the errors after which a statement is bound again, and its
    transaction goes on. `hooks`: the `thread` of core/support/stopping.py."""

class SessionRuns(SessionTransactions):
    """A base of Session."""

    is_repeated: bool  # `commits` makes the call again, after a conflict
    has_row_work: bool  # the last attempt had a definition that works on rows
    def _run(self, function: Callable[[RowTransaction], _T], writes: bool, uses_rows: bool, is_query: bool) -> _T:
        """Session.run() with all rows, whatever the role."""
    def _run_pessimistic(
        self, function: Callable[[RowTransaction], _T], transaction: KeyTransaction, rows: RowTransaction
    ) -> _T:
        """Runs a statement, and then validates its reads and locks its writes. At "read committed" the statement is
        repeated on a newer snapshot until nothing that it read has changed."""
    def _context(self, rows: RowTransaction) -> StatementContext: ...
