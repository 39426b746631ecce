"""The state of a session that statements use. It has four parts, each in a file of query/state/:

    session.settings             what SET changes                              settings.py
    session.identity             the user, the role and their rights           identity.py
    session.transaction_state    the open transaction and its snapshot         transaction_state.py
    session.call_stack           the functions and triggers that are running   call_stack.py

SessionState keeps what spans several of them, or outlasts a transaction without being a setting: the scope of plans,
temporary objects, cursors and advisory locks.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Protocol, TypeVar

from msgspec.structs import replace

from phantomdb.core._ext.support import require_thread
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.advisory import AdvisoryHolder
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.support.stopping import step_aside
from phantomdb.query._ext.state import SessionFields
from phantomdb.query.activity.backends import Backend, Backends
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA
from phantomdb.query.context import WITHOUT_TRANSACTION, Configuration, Sequences, StatementContext
from phantomdb.query.errors import ReadOnlyTransaction
from phantomdb.query.roles import OWNER, AnyRole, Role
from phantomdb.query.state.call_stack import CallStack
from phantomdb.query.state.identity import Identity
from phantomdb.query.state.settings import (
    IN_MIGRATION,
    Notices,
    Scope,
    Settings,
    SettingsSnapshot,
    plpgsql_options,
)
from phantomdb.query.state.transaction_state import TransactionState
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.temporary import TemporaryObjects

if TYPE_CHECKING:
    from weakref import ref

    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.store import Store
    from phantomdb.query._ext.rows import LoneChanges
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Sequence as SequenceObject
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.catalog.work import PutOff
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.planning.known_fields import KnownFields
    from phantomdb.query.plans import plan
    from phantomdb.query.result import Row
    from phantomdb.query.state.pipelining import Pipeline
    from phantomdb.query.state.repetition import Repetition
    from phantomdb.query.state.transaction_state import Cursor
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.row_triggers import Routines

T = TypeVar("T")
NAMED_SEQUENCES = 64  # that a session finds again without the catalog


class Commits(Protocol):
    """Commit hooks for a server, which stores its answer to a call in that call's transaction."""

    def begin(self) -> None:
        """Called when a transaction begins; commits one that was deferred. May raise RetryableConflict."""

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> bool:
        """Called before a commit. True: the commit is deferred, and the caller continues as if it were done. `is_all`:
        no later work depends on the commit."""


class OpenDatabase(Protocol):
    """The database of a session. It stays open as long as the session lives."""

    @property
    def queries(self) -> QueryEngine: ...
    @property
    def store(self) -> Store: ...


class SessionState(SessionFields):
    """What a statement may ask of its session, and change in it. Session (query/sessions/) adds running statements."""

    # The client expects conflicts where PostgreSQL reports them: a statement fails if the commit is sure to, and one
    # that calls functions with effects fails instead of running again.
    reports_conflicts_early = False
    is_borrowed = False  # a client runs single statements of other sessions in it, and keeps their `sequence_values`
    defines_concurrently = False  # the running definition says CONCURRENTLY
    is_repeated = False  # `commits` makes the call again, after a conflict
    known_answer: bytes | None = None  # of a call whose commit cannot be deferred, for `commits` to store with it
    needs_receipt = False  # `commits` adds a row to each change, so no load may pass it by
    explaining_depth = 0  # of the call stack, at which an EXPLAIN is the client's own
    # Under @explain it gets the plans of the statements that an App's functions send, by line and text.
    program_plans: dict[tuple[str, str], dict[str, object]] | None = None
    has_row_work = False  # the last attempt has worked on so many rows, or so long, that the next keeps writers out
    has_run_set = False  # since a server has last told its client the settings; the values may be the same
    settings: Settings

    def __init__(
        self, database: OpenDatabase, name: str = "main", user: str = OWNER, role: AnyRole = Role.ADMIN
    ) -> None:
        self._database = database  # keeps it open
        self.engine = engine = database.queries
        self._tables = engine.tables
        self.name: str = name
        self.cancellation: Cancellation | None = None  # of the statement that runs
        self.within: Cancellation | None = None  # of the request that the statements belong to
        self.repetition: Repetition | None = None  # of the innermost statement that may run again
        self.sequence_values: dict[int, int] = {}  # last taken, by sequence; 0: of any
        # With the version of the catalog and the scope in which each was found.
        self.sequences_by_name: Bounded[str, tuple[int, object, SequenceObject]] = Bounded(NAMED_SEQUENCES)
        self.running_changes = 0  # whose rows may have taken later ones
        self.cursors: dict[str, Cursor] = {}
        self.configuration: Configuration | None = None  # the frontend sets it
        self.commits: Commits | None = None
        self.pipeline: Pipeline | None = None
        self.lone_changes: LoneChanges | None = None  # made by the first direct change outside a transaction
        self.private_objects: set[int] = set()  # those of the open transaction that no other session has seen
        self._make_routines: Callable[[ref[RowTransaction]], Routines] | None = None
        self.temporary = temporary = TemporaryObjects(name)
        self.advisory_holder = holder = AdvisoryHolder()
        self.settings = settings = Settings(holder.owner, self._follow_settings)
        self.notices: list[str] = Notices(settings)  # since the frontend has last cleared them
        self.call_stack = call_stack = CallStack()
        self.transaction_state = TransactionState(engine.tables, temporary, settings, call_stack)
        self.identity = Identity(self, engine.tables, user, role)
        self.note_scope()
        self.backend = Backend(self, engine.shared(Backends))  # last: other threads find the session through it
        if isinstance(role, str):
            self.identity.resolve_role()

    def database_id(self) -> int:
        """The id of its database; 0 if this process has seen none of that name. It reads nothing, so it cannot fail."""
        database = self._tables.catalogs.last_seen.database(self.name)
        return 0 if database is None else database.id

    # ---------------------------------------------------------- what Session provides, for the queries of policies

    @abstractmethod
    def run_statement(self, function: Callable[[RowTransaction], T], *, writes: bool = True) -> T: ...

    @abstractmethod
    def context(self, rows: RowTransaction) -> AbstractContextManager[None]: ...

    @abstractmethod
    def query_unguarded(self, rows: RowTransaction, query: plan.Query, parameters: Sequence[object]) -> list[Row]: ...

    # ---------------------------------------------------------------- settings and identity

    @property
    def search_path(self) -> tuple[str, ...]:
        """Where names are looked up. A session with temporary tables finds these first, unless its path names them."""
        return self.settings.search_path

    @search_path.setter
    def search_path(self, path: tuple[str, ...]) -> None:
        is_implied = self.temporary.are_used and TEMPORARY_SCHEMA not in path
        self.settings.search_path = (TEMPORARY_SCHEMA, *path) if is_implied else path
        self.note_scope()

    def usable_path(self, catalog: Catalog) -> Sequence[str]:
        """The search path without the schemas on which the role has no USAGE."""
        if not isinstance(role := self.identity.role, str):
            return self.search_path
        from phantomdb.query.catalog.rights import usable_schemas

        return usable_schemas(catalog, role, self.name, self.search_path)

    def note_scope(self) -> None:
        """Makes a new `scope`, after a change of anything that a Scope has."""
        settings, identity, functions = self.settings, self.identity, self.engine.functions
        values, role = settings.values, identity.role
        self.scope = Scope(
            settings.search_path,
            values.get("timezone", "UTC"),
            role,
            role is Role.ADMIN or values.get("row_security") != "off",
            settings.styles() if values else None,
            identity.role_ids.get(str(role), 0) if identity.role_ids else 0,
            0 if functions is None else functions.generation,
            plpgsql_options(values),
        )
        if self.engine.functions is not functions:  # another thread has changed them meanwhile
            self.note_functions()

    def note_functions(self) -> None:
        """Updates `scope` after a change of the Python functions. Any thread may call this."""
        from phantomdb.query._ext.rows import note_functions

        note_functions(self)

    def note_role(self) -> None:
        """Called by `identity` when the role may have changed."""

    @property
    def restricts_keys(self) -> bool:
        """Whether its role or READ ONLY may forbid some use of keys and values."""
        state = self.transaction_state
        is_read_only = state.is_read_only or self.settings.values.get("default_transaction_read_only") == "on"
        return is_read_only or not (state.is_admins and self.identity.may_write)

    def note_use_of_keys(self) -> None:
        """Called when `restricts_keys` may have changed."""

    def require_keys(self, least: Role) -> None:
        """Checks a read of keys and values, or with Role.WRITER a change. Raises InsufficientPrivilege and
        ReadOnlyTransaction."""
        self.identity.require(Role.READER, "use keys and values")
        if least is not Role.READER:
            self.identity.require(least, "change keys")
            if self.transaction_state.is_declared_read_only:
                raise ReadOnlyTransaction("cannot change keys in a read-only transaction")

    def _follow_settings(self) -> None:
        """Updates what follows from the settings, after earlier ones were restored."""
        self.search_path = self.settings.search_path
        self.identity.update()

    def configure(self, change: Callable[[], None], *, is_local: bool = False) -> None:
        """Calls `change`, which changes settings of this session. A rollback undoes it. A local change is undone by a
        commit, too, and has no effect outside a transaction."""
        self.identity.policy_values = {}
        self.has_run_set |= not is_local
        state = self.transaction_state
        if state.transaction is not None or state.is_autocommit:
            self.settings.change_in_transaction(change, is_local=is_local)
        elif not is_local:
            change()
        self.note_use_of_keys()

    def take_identity(self, other: SessionState, settings: SettingsSnapshot | None = None) -> None:
        """Makes a new session see what `other` sees. With a snapshot of the other's `settings` it gets these instead,
        with their timeouts."""
        self.settings.set_values(other.settings.values)
        self.settings.search_path = other.settings.search_path
        self.backend.is_user = other.backend.is_user
        self.backend.protocol, self.backend.address = other.backend.protocol, other.backend.address
        self.identity.copy_from(other.identity)
        if settings is not None:
            self.settings.restore(replace(settings, channels=self.settings.channels))

    @property
    def sees_plans(self) -> bool:
        """Whether the client is the admin, from whom nothing is hidden, whatever role it has taken for now. A routine
        does not count as the client: a role may have written it, and could store the plan."""
        identity = self.identity
        is_admin = identity.is_impersonated or identity.login[1] is Role.ADMIN
        return is_admin and identity.definer is None and self.call_stack.depth == self.explaining_depth

    @property
    def visibility(self) -> Hashable:
        """A value that is equal for two sessions if a query gives the same result in their copies from another()."""
        identity, settings = self.identity, self.settings
        values = tuple(sorted(settings.values.items()))
        return self.name, identity.login, identity.definer, self.scope.role_id, settings.search_path, values

    def context_without_rows(self) -> StatementContext:
        """Returns the context for what is computed from the user, the settings and the time alone."""
        identity, scope, rows = self.identity, self.scope, self.transaction_state.rows
        return StatementContext(
            now=self.engine.tables.clock() if rows is None else rows.now,
            timezone=scope.timezone,
            styles=scope.styles,
            user=identity.user,
            session_user=identity.session_user,
            role=identity.role,
            database=self.name,
            search_path=scope.search_path,
            configuration=self._configuration(),
            functions=self.engine.functions,
        )

    def direct_context(self, catalog: Catalog, sequences: Sequences = WITHOUT_TRANSACTION) -> StatementContext:
        """Returns the context of a direct run (prepared/statements.py), which has no Transaction."""
        identity, scope, rows, engine = self.identity, self.scope, self.transaction_state.rows, self.engine
        return StatementContext(  # by position: twenty names would take three times as long
            self._tables.clock() if rows is None else rows.now, None, scope.timezone, identity.user,
            identity.session_user, identity.role, self.name, scope.search_path, self.backend.number,
            self.configuration or self._configuration(), sequences, WITHOUT_TRANSACTION, WITHOUT_TRANSACTION,
            catalog, engine.statistics.size_of, self.cancellation, None, engine.functions, 0, scope.styles,
        )  # fmt: skip

    def statement_time(self, transaction_time: datetime) -> datetime:
        """Returns when the client's statement has begun, for statement_timestamp()."""
        require_thread()  # an inline run is not shown as a statement
        if self.transaction_state.is_autocommit or (statement := self.backend.statement) is None:
            return transaction_time
        return max(transaction_time, datetime.fromtimestamp(statement.started_s, UTC))

    def _configuration(self) -> Configuration | None:
        return self.configuration

    # ---------------------------------------------------------------- the transaction

    @property
    def defines_exclusively(self) -> bool:
        """Whether the running definition is a migration's: it stops optimistic writers too, and builds its indexes
        before the commit."""
        return self.settings.values.get(IN_MIGRATION) == "on" and not self.defines_concurrently

    @property
    def in_transaction(self) -> bool:
        """Whether begin() was called and neither commit() nor rollback() yet."""
        return self.transaction_state.transaction is not None

    @property
    def has_changed_locks(self) -> bool:
        """Whether its last transaction has taken or released an advisory lock. That may guard work outside of the
        database, so the transaction must not be replayed."""
        return self.advisory_holder.has_changed

    @property
    def ends_at_once(self) -> bool:
        """Whether a transaction is open whose commit leaves the session as its rollback would."""
        state, backend = self.transaction_state, self.backend
        if (rows := state.rows) is None or rows._pending is not None or state.is_failed or self.commit_leaves_state:
            return False
        has_definitions = rows.transaction._changes_catalog or rows.transaction.holder.for_commit
        if self.private_objects:  # of an earlier transaction; the commit may have to delete their counters
            return False
        return not (self.commits or backend.listener or backend.is_terminated or has_definitions)

    @property
    def holds_state(self) -> bool:
        """Whether the session has temporary objects, advisory locks or cursors, so that a new one cannot replace it."""
        return bool(self.cursors or self.temporary.are_used or self.advisory_holder.holds_any)

    @property
    def commit_leaves_state(self) -> bool:
        """Whether the open transaction may leave temporary objects, cursors or changed settings when it commits."""
        return bool(self.cursors or self.temporary.are_used or self.settings.has_changes_to_commit)

    @property
    def isolation(self) -> Isolation:
        """The level of the open transaction, or else the default."""
        transaction = self.transaction_state.transaction
        return self.settings.default_isolation if transaction is None else transaction.isolation

    def complete_commit(self) -> None:
        """Called before a transaction begins: it must see the session's last commit, which a server may have deferred.
        May raise RetryableConflict."""
        if self.commits is not None:
            self.commits.begin()
        if self.pipeline is not None and self.pipeline.has_commit:
            self.pipeline.wait()

    def commit_now(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> None:
        """Commits its own transaction, through the `pipeline` if there is one. `is_all`: no work follows that needs the
        commit to be durable."""
        if (pipeline := self.pipeline) is None:
            core = transaction.core if isinstance(transaction, KeyTransaction) else transaction
            if core.write_count and self.within is not None:
                step_aside()
            transaction.commit()
            return
        pipeline.commit(transaction)
        # An advisory lock may guard the commit, and temporary objects are dropped by a further transaction.
        if not is_all or self.advisory_holder.holds_any or self.temporary.are_used:
            self.pipeline = None  # the work that follows takes its own commits for durable, too
            pipeline.wait()

    def commit_direct(self, core: TransactionCore) -> bool:
        """commit_now() for the change of a direct run in a request. False: it has met a conflict."""
        try:
            self.commit_now(core, is_all=True)
        except RetryableConflict:
            return False
        return True

    def end_transaction(self, is_committed: bool) -> None:
        """Ends the settings and the cursors that last as long as a transaction."""
        if self.settings.after_rollback is not None:
            self.settings.end_transaction(is_committed)
        if self.cursors:
            self.cursors = {name: cursor for name, cursor in self.cursors.items() if cursor.outlives(is_committed)}

    def build(self, builds: Sequence[PutOff]) -> None:
        """Completes the indexes, and the moves of tables, whose definition is committed."""
        from phantomdb.query.catalog.work import MoveRows

        for item in builds:
            if isinstance(item, MoveRows):
                from phantomdb.query.tables.sharding import await_move

                await_move(self.engine.tables, item.table)
            else:
                self.engine.maintenance.build(item)

    def probe(self) -> KeyTransaction:
        """Begins a separate transaction that sees what is committed by now. The caller must roll it back."""
        self.complete_commit()
        return KeyTransaction(self._database.store, None, "snapshot")

    def release_locks(self, *, are_local: bool | None = None) -> None:
        """Releases the advisory locks taken for the transaction, or those for the session; None: both."""
        if not are_local:
            self.advisory_holder.release_all()
        if are_local is not False and (transaction := self.transaction_state.transaction) is not None:
            holder = transaction.holder
            holder.table.release(holder, [lock for lock in holder.held.copy() if lock[0][0] == "advisory"])

    def abandon(self) -> None:
        """Undoes the open transaction and releases all locks. Whoever began the transaction learns of it from the next
        statement or the commit, so that nothing meant for it runs outside."""
        if (transaction := self.transaction_state.transaction) is not None:
            transaction.rollback()
        self.release_locks()

    @contextmanager
    def failing(self) -> Iterator[None]:
        """Wraps the work before a statement runs, so that an error in it fails the open transaction as well."""
        state = self.transaction_state
        if state.is_failed:
            state.refuse()
        try:
            yield
        except BaseException:
            self.fail()
            raise

    def fail(self) -> None:
        """Fails the open transaction, if it is the session's own. A running statement releases its locks itself."""
        require_thread()
        state = self.transaction_state
        state.is_failed = state.transaction is not None and state.is_owned
        if state.is_failed and self.cancellation is None:
            state.release_failed()

    # ---------------------------------------------------------------- what the session sees

    @property
    def catalog(self) -> Catalog:
        """The catalog that the next statement sees."""
        state = self.transaction_state
        if (rows := state.rows) is not None:
            if self.cancellation is None and rows.transaction.is_open:  # no statement is running
                state.renew(rows)
            return rows.catalog
        catalog = self.permanent_catalog()
        return self.temporary.seen_with(catalog) if self.temporary.are_used else catalog

    def permanent_catalog(self, rows: RowTransaction | None = None) -> Catalog:
        """The catalog of `rows` or of the next statement, without temporary objects, for caches that sessions share."""
        rows = rows or self.transaction_state.rows
        if rows is not None:
            return self.engine.tables.catalogs.at(rows.transaction) if self.temporary.are_used else rows.catalog
        if self.commits is not None:
            self.commits.begin()
        if (catalog := self.engine.tables.catalogs.unchanged()) is not None:
            return catalog
        transaction = self.probe()
        try:
            return self.engine.tables.catalogs.at(transaction)
        finally:
            transaction.rollback()

    def rows_of(self, transaction: KeyTransaction) -> RowTransaction:
        """The rows as the transaction sees them. A Session gives those that its role may use."""
        return self.all_rows_of(transaction)

    def all_rows_of(self, transaction: KeyTransaction, *, is_own: bool = False) -> RowTransaction:
        """All rows as the transaction sees them, with the temporary tables of this session. `is_own`: the session is
        going to run its statements in it. Raises NotLeader if the session has lost advisory locks."""
        tables, advisory = self._tables, self.advisory_holder
        if advisory.term is not None:
            advisory.require_locks()
        catalog = tables.catalogs.at(transaction)
        if self.temporary.are_used:
            catalog = self.temporary.seen_with(catalog)
        rows = RowTransaction(transaction, catalog, tables.layouts, tables.sequences, tables.clock)
        rows.make_routines = self._make_routines
        if is_own:
            holder, self.transaction_state.stored_version = transaction.holder, catalog.stored_version
            holder.pid, holder.session = self.backend.number, advisory.owner
        return rows

    def known_fields(self, table: Table) -> KnownFields:
        """The fields of a table. Inferred fields reveal something about the documents, so a role gets them only if it
        may read all documents."""
        identity = self.identity
        if table.is_flexible and identity.role is not Role.ADMIN and not identity.rights.sees_all(table):
            return self.engine.fields.declared(table)
        return self.engine.fields.of(table, self.transaction_state.rows)
