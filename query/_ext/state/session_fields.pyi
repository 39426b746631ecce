"""The layout of the fields that each direct run reads. The subclasses say what they mean."""

from phantomdb.core.storage.transactions import Isolation
from phantomdb.query.activity.backends import Backend
from phantomdb.query.live.reads import Reads
from phantomdb.query.state.call_stack import CallStack
from phantomdb.query.state.identity import Identity
from phantomdb.query.state.settings import ExecutorName, Scope, Settings
from phantomdb.query.state.transaction_state import TransactionState
from phantomdb.query.tables.rows import RowTransaction

class SettingsFields:
    values: dict[str, str]
    default_isolation: Isolation
    only_executor: ExecutorName | None
    statement_timeout_s: float | None

class TransactionFields:
    rows: RowTransaction | None
    stored_version: int
    is_read_only: bool
    is_failed: bool
    has_queried: bool
    is_admins: bool

class CallStackFields:
    depth: int
    is_enclosed: bool
    reads: Reads | None

class SessionFields:
    settings: Settings
    transaction_state: TransactionState
    call_stack: CallStack
    backend: Backend
    identity: Identity
    scope: Scope
