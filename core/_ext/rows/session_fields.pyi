"""The state that each statement reads, as fields that statement_runs.pyx reaches without a lookup."""

import datetime
from collections.abc import Callable
from typing import Any

from phantomdb.core._ext.rows.writes import LoneChanges
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core.activity.backends import Backend
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.sequences import SequenceStore
from phantomdb.core.catalog.work import BuildIndex
from phantomdb.core.context import Configuration
from phantomdb.core.query.engine import QueryEngine
from phantomdb.core.query.sessions.state import Commits, Cursor, ExecutorName, Savepoint, SessionSettings, SessionState
from phantomdb.core.roles import AnyRole
from phantomdb.core.storage.locks.advisory import AdvisoryHolder
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.tables.layout_cache import LayoutCache
from phantomdb.core.tables.row_triggers import Routines
from phantomdb.core.tables.rows import ConstraintModes, PendingChecks, RowTransaction
from phantomdb.core.tables.temporary import TemporaryObjects
from phantomdb.core.values.styles import Styles

class RowsFields:
    """The base of RowTransaction."""

    transaction: KeyTransaction
    catalog: Catalog
    layouts: LayoutCache
    sequences: SequenceStore
    fenced: set[int]  # the relations whose fences were read
    awaits_snapshot: bool  # no query has run since BEGIN, and the first will move the snapshot
    trusts_locks: bool  # its locks on tables keep all that it relies on, so its fences need not be claimed
    keeps_snapshot: bool  # its statements are settled, but all read one snapshot
    constraint_modes: ConstraintModes | None  # None: as they are declared
    make_routines: Callable[[Any], Routines] | None  # of the session that writes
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
    def now(self, moment: datetime.datetime) -> None: ...
    def fence_at(self, relations: frozenset[int], keys: tuple[bytes, ...], writes: bool) -> int:
        """RowTransaction.fence_all() for a caller that has the internal keys of the fences."""
    def skips_last_statement(self) -> bool:
        """Whether the commit may follow at once: no check is deferred, and no write is left to settle. If so, what a
        last query has read at "read committed" is forgotten."""

class SessionFields:
    """The base of SessionState."""

    engine: QueryEngine
    backend: Backend
    all_rows: RowTransaction | None
    scope: tuple[tuple[str, ...], str, AnyRole, bool, Styles | None, int, int]
    configuration: Configuration | None
    only_executor: ExecutorName | None
    statement_timeout_s: float | None
    commits: Commits | None
    lone_changes: LoneChanges | None
    may_write: bool
    is_read_only: bool
    is_failed: bool
    is_enclosed: bool
    settings: dict[str, str]
    default_isolation: Isolation
    advisory_holder: AdvisoryHolder
    cursors: dict[str, Cursor]
    depth: int
    _transaction: KeyTransaction | None
    _owns_transaction: bool
    _stored_version: int
    _temporary: TemporaryObjects
    _make_routines: Callable[[RowTransaction], Routines] | None
    _settings_before: SessionSettings | None
    _savepoints: list[Savepoint]
    _later: list[BuildIndex]
    def _all_rows_of(self, transaction: KeyTransaction) -> RowTransaction:
        """All rows as the transaction sees them, with the temporary tables of this session. Raises NotLeader if the
        session has lost advisory locks."""
    def _start(self, transaction: KeyTransaction) -> None:
        """Makes it the open transaction of a Session."""
    def _end(self, is_committed: bool = False) -> None:
        """Called by a Session after the commit or rollback: ends what lasts as long as a transaction."""

class AttemptFields:
    """The base of Attempt."""

    caller: SessionState
    open_rows: RowTransaction | None
    catalog: Catalog
    core: TransactionCore
    scope: tuple[tuple[str, ...], str, AnyRole, bool, Styles | None, int, int]
    trigger_depth: int
    def __init__(
        self, caller: SessionState, catalog: Catalog, core: TransactionCore, open_rows: RowTransaction | None
    ) -> None: ...
    def use(self, relations: frozenset[int], fences: tuple[bytes, ...], written: int | None = None) -> None:
        """Locks the relations, and makes the commit fail if the definition of one has changed by then. `written`: the
        one that is changed. LookupError: a lock is not to be had at once."""
    @property
    def timezone(self) -> str: ...
    @property
    def now(self) -> datetime.datetime: ...
