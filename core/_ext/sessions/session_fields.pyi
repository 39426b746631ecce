"""The layout of the fields that each direct run and each call of a routine reads. The subclasses say what they mean."""

from collections.abc import Callable
from typing import TypeVar

from phantomdb.core.activity.backends import Backend
from phantomdb.core.query.sessions.call_stack import CallStack
from phantomdb.core.query.sessions.earlier_view import StatementStart
from phantomdb.core.query.sessions.identity import Identity
from phantomdb.core.query.sessions.settings import ExecutorName, Scope, Settings
from phantomdb.core.query.sessions.transaction_state import TransactionState
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.tables.rows import RowTransaction

_T = TypeVar("_T")

class SettingsFields:
    values: dict[str, str]
    default_isolation: Isolation
    only_executor: ExecutorName | None
    statement_timeout_s: float | None

class TransactionFields:
    transaction: KeyTransaction | None
    rows: RowTransaction | None
    stored_version: int
    is_owned: bool
    is_read_only: bool
    is_failed: bool
    has_queried: bool
    is_admins: bool

class CallStackFields:
    statement_start: StatementStart | None
    depth: int
    writing_depth: int
    is_enclosed: bool
    is_call_read_only: bool

class SessionFields:
    _settings: Settings
    transaction_state: TransactionState
    call_stack: CallStack
    backend: Backend
    identity: Identity
    scope: Scope
    def nested(
        self,
        rows: RowTransaction,
        function: Callable[..., _T],
        is_enclosed: bool,
        may_write: bool = True,
        arguments: tuple[object, ...] = (),
    ) -> _T:
        """Calls `function`, whose statements run inside the running one, in the transaction of the unguarded `rows`.
        They end it only by outside_routines(), and their errors do not fail it. Raises StatementTooComplex if routines
        are nested too deeply."""
