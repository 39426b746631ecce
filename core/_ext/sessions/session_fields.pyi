"""The state that each statement reads, as fields that compiled code reaches without a lookup."""

import datetime
from collections.abc import Callable, Iterable
from weakref import ref

from phantomdb.core._ext.rows.writes import LoneChanges
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.lock_owners import Owner
from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.activity.backends import Backend
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.sequences import SequenceStore
from phantomdb.core.catalog.storage import CatalogCache
from phantomdb.core.catalog.work import BuildIndex
from phantomdb.core.context import Configuration
from phantomdb.core.query.engine import QueryEngine
from phantomdb.core.query.sessions.call_stack import CallStack
from phantomdb.core.query.sessions.identity import Identity
from phantomdb.core.query.sessions.settings import ExecutorName, Scope, Settings, SettingsSnapshot
from phantomdb.core.query.sessions.state import Commits
from phantomdb.core.query.sessions.transaction_state import Cursor, Savepoint, TransactionState
from phantomdb.core.roles import AnyRole
from phantomdb.core.storage.locks.advisory import AdvisoryHolder
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.term import Term
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.tables.layout_cache import LayoutCache
from phantomdb.core.tables.row_triggers import Routines
from phantomdb.core.tables.rows import ConstraintModes, PendingChecks, RowTransaction, TableStore
from phantomdb.core.tables.temporary import TemporaryObjects

class RowsFields:
    """The base of RowTransaction, which has `fence()`, `_lock_for_reading()` and `_lock_for_writing()`."""

    transaction: KeyTransaction
    catalog: Catalog
    layouts: LayoutCache
    sequences: SequenceStore
    fenced: set[int]  # the relations whose fences were read
    awaits_snapshot: bool  # no query has run since BEGIN, and the first will move the snapshot
    trusts_locks: bool  # its locks on tables keep all that it relies on, so its fences need no intents
    keeps_snapshot: bool  # its statements are validated and locked, but all read one snapshot
    stays_here: bool  # its session will not move to another node before its end
    has_read: bool  # so that its snapshot stays
    constraint_modes: ConstraintModes | None  # None: as they are declared
    make_routines: Callable[[ref[RowTransaction]], Routines] | None  # of the session that writes
    _pending: PendingChecks | None
    def __init__(
        self,
        transaction: KeyTransaction,
        catalog: Catalog,
        layouts: LayoutCache,
        sequences: SequenceStore,
        clock: Callable[[], datetime.datetime],
    ) -> None: ...
    @property
    def space(self) -> TransactionKeySpace: ...
    @property
    def catalog_space(self) -> TransactionKeySpace: ...
    @property
    def routines(self) -> Routines | None:
        """None: triggers run no blocks."""
    @property
    def now(self) -> datetime.datetime:
        """The time that decides which rows have expired; it is the same for the whole transaction."""
    @now.setter
    def now(self, timestamp: datetime.datetime) -> None: ...
    def begin_locking_tables(self) -> None:
        """Makes the transaction of a statement in autocommit lock the tables that it uses, also in the fast statements
        of its routines."""
    def use_tables(self, relations: Iterable[int]) -> None:
        """Takes the locks of a statement that names the relations. Raises as RowTransaction.after_lock()."""
    def use_for_writing(self, relation: int) -> None:
        """Takes the lock of a statement that changes a table or sequence. Raises as use_tables()."""
    def write_to(self, table: int, relations: Iterable[int]) -> None:
        """use_for_writing(), and reads the fences of the relations on whose definitions the change relies."""
    def fence_all(self, relations: Iterable[int], *, writes: bool) -> None:
        """Reads the fences of the relations that a statement names. In a pessimistic transaction, one that only reads
        needs none: the commit does not depend on it."""
    def skips_last_statement(self) -> bool:
        """Whether the commit may follow at once: no check is deferred, and no write is left to validate and lock. If
        so, what a last query has read at "read committed" is forgotten."""

class NewestCatalog:
    """A version row and its catalog, which is valid from `since_ts` on, as long as the row does not change."""

    def __init__(self, row: bytes | None, catalog: Catalog, since_ts: int) -> None: ...
    @property
    def row(self) -> bytes | None: ...
    @property
    def catalog(self) -> Catalog: ...
    @property
    def since_ts(self) -> int: ...

class CatalogsFields:
    """The base of CatalogCache, which has `_other_than_newest(transaction)`."""

    _keys: KeySpace
    _newest: NewestCatalog
    def at(self, transaction: KeyTransaction) -> Catalog:
        """The catalog as the transaction sees it: as of its snapshot, with its own changes."""

class TablesFields:
    """The base of TableStore."""

    store: LocalStore
    clock: Callable[[], datetime.datetime]  # time with a zone, for the expiry of rows
    sequences: SequenceStore
    layouts: LayoutCache
    catalogs: CatalogCache
    _rows_class: type[RowTransaction]
    def rows(self, transaction: KeyTransaction) -> RowTransaction:
        """The rows and the catalog as the transaction sees them."""

class TemporaryFields:
    """The base of TemporaryObjects."""

    are_used: bool
    at_commit: dict[int, bool]

class AdvisoryFields:
    """The base of AdvisoryHolder."""

    owner: Owner
    term: Term | None

class SettingValues(dict[str, str]):
    def __call__(self) -> Iterable[str]: ...

class SettingsFields:
    """The base of Settings."""

    values: dict[str, str]  # the texts of the settings that have been set, by name
    default_isolation: Isolation
    only_executor: ExecutorName | None  # None: whichever fits
    statement_timeout_s: float | None
    after_rollback: SettingsSnapshot | None  # None: the open transaction has changed no setting
    def set_values(self, values: dict[str, str]) -> None:
        """Replaces `values` by a copy of these."""

class IdentityFields:
    """The base of Identity."""

    role: AnyRole
    may_write: bool  # False: a reader, even while a routine runs with other rights
    policy_values: dict[object, tuple[object, ...]]  # what core/access has computed from the settings and the role

class TransactionFields:
    """The base of TransactionState."""

    transaction: KeyTransaction | None
    rows: RowTransaction | None  # all rows, whatever the role may see
    stored_version: int  # of the catalog in the store that the transaction sees
    savepoints: list[Savepoint]
    pending_builds: list[BuildIndex]  # the indexes to be built after the commit
    is_owned: bool  # False: a program, or the statement around a routine, ends the transaction
    is_autocommit: bool  # a statement is running in a transaction of its own
    is_read_only: bool
    is_failed: bool  # a statement has failed: only a rollback is possible
    has_queried: bool  # since BEGIN, even if no table was read
    is_admins: bool  # the session has the admin's role, which need not follow changes of rights
    has_ended: bool  # the session was made for one transaction, which is over
    @property
    def takes_lasting_snapshot(self) -> bool:
        """Whether the next statement takes the snapshot that the rest of the transaction keeps."""

class CallStackFields:
    """The base of CallStack."""

    depth: int  # how many routines are running, one inside another
    trigger_depth: int  # how many of them are triggers
    is_enclosed: bool  # the snapshot of a running statement must not move

class SessionFields:
    """The base of SessionState."""

    settings: Settings
    identity: Identity
    transaction_state: TransactionState
    call_stack: CallStack
    engine: QueryEngine
    backend: Backend
    scope: Scope
    configuration: Configuration | None  # the frontend sets it
    commits: Commits | None
    lone_changes: LoneChanges | None  # created on first use (fast/statements.py)
    advisory_holder: AdvisoryHolder
    cursors: dict[str, Cursor]
    _temporary: TemporaryObjects
    _tables: TableStore  # the engine's
    _private: set[int]  # see DefiningSession._note_private()
    _make_routines: Callable[[ref[RowTransaction]], Routines] | None
    @property
    def in_transaction(self) -> bool:
        """Whether begin() was called and neither commit() nor rollback() yet."""
    @property
    def ends_at_once(self) -> bool:
        """Whether a transaction is open whose commit leaves the session as its rollback would."""
    def note_functions(self) -> None:
        """Updates `scope` after a change of the Python functions. Any thread may call this."""
    def _all_rows_of(self, transaction: KeyTransaction) -> RowTransaction:
        """All rows as the transaction sees them, with the temporary tables of this session. Raises NotLeader if the
        session has lost advisory locks."""
