"""The layout of the fields that each direct run reads. The subclasses say what they mean."""

from phantomdb.core.activity.backends import Backend
from phantomdb.core.query.live.reads import Reads
from phantomdb.core.query.sessions.call_stack import CallStack
from phantomdb.core.query.sessions.identity import Identity
from phantomdb.core.query.sessions.settings import ExecutorName, Scope, Settings
from phantomdb.core.query.sessions.transaction_state import TransactionState
from phantomdb.core.storage.transactions import Isolation
from phantomdb.core.tables.rows import RowTransaction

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
