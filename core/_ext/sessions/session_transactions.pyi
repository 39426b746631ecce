"""BEGIN, COMMIT and ROLLBACK of a session: what every transaction passes."""

from collections.abc import Callable

from phantomdb.core._ext.sessions.session_fields import SessionFields
from phantomdb.core.errors.statements import InvalidTransactionState
from phantomdb.core.roles import Role
from phantomdb.core.storage.transactions import Isolation, KeyTransaction

def set_classes(
    invalid_state: type[InvalidTransactionState], admin: Role, code: Callable[[BaseException], str]
) -> None:
    """Tells the module what it may not import. `code` gives the code of an error."""

class SessionTransactions(SessionFields):
    """A base of Session, which has `_prepare_commit(rows)` for a transaction with more to do than its commit."""

    def begin(
        self, isolation: Isolation | None = None, *, read_only: bool | None = None, is_optimistic: bool = False
    ) -> None:
        """Begins a transaction as SQL's BEGIN does, by default at the session's level. `is_optimistic`: as
        Database.transaction() does instead, with a snapshot of now and no locks on tables. Raises
        InvalidTransactionState if a transaction is open."""
    def commit(self) -> None:
        """Commits; a failed transaction is rolled back instead, as in PostgreSQL. Raises InvalidTransactionState if
        none is open."""
    def rollback(self) -> None:
        """Undoes everything since begin(); without a transaction it does nothing."""
    def _open(self, isolation: Isolation, is_optimistic: bool) -> None:
        """Makes a new transaction the open one."""
    def _start(self, transaction: KeyTransaction) -> None:
        """Makes this transaction the open one."""
    def _end(self, is_committed: bool = False) -> None:
        """Called after the commit or rollback: ends what lasts as long as a transaction."""
