"""The state of a session that statements use: its user, its settings, its open transaction."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Literal, NamedTuple, NoReturn, Protocol

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core import context
from phantomdb.core._ext.rows.session_fields import SessionFields
from phantomdb.core.activity.backends import Backend, Backends
from phantomdb.core.catalog.objects import DEFAULT_SCHEMA, TEMPORARY_SCHEMA, USER_SCHEMA
from phantomdb.core.catalog.objects import Sequence as SequenceObject
from phantomdb.core.context import Configuration, StatementContext
from phantomdb.core.errors import PhantomError, RetryableConflict, TransactionClosed
from phantomdb.core.errors.statements import (
    InsufficientPrivilege,
    InvalidParameterValue,
    InvalidTransactionState,
    ReadOnlyTransaction,
    TransactionAborted,
)
from phantomdb.core.roles import BUILT_IN, OWNER, AnyRole, Role
from phantomdb.core.storage.locks.advisory import AdvisoryHolder
from phantomdb.core.storage.transactions import Isolation, KeyTransaction
from phantomdb.core.tables.temporary import TemporaryObjects

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.access.rights import Rights
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.catalog.objects import Table
    from phantomdb.core.query.engine import QueryEngine
    from phantomdb.core.query.planning.known_fields import KnownFields
    from phantomdb.core.query.repetition import Repetition
    from phantomdb.core.query.sessions.earlier_view import EarlierView, StatementStart
    from phantomdb.core.storage.locks.holder import LockMark
    from phantomdb.core.storage.store import LocalStore
    from phantomdb.core.support.cancellation import Cancellation
    from phantomdb.core.tables.row_triggers import Changes
    from phantomdb.core.tables.rows import ConstraintModes, RowTransaction
    from phantomdb.core.values.styles import Styles

ExecutorName = Literal["row", "vector"]

_DEFAULT_STYLES = {"datestyle": "ISO, MDY", "intervalstyle": "postgres", "bytea_output": "hex"}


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
    def store(self) -> LocalStore: ...


class Cursor(Protocol):
    """Rows of a query that a frontend returns in batches."""

    position: int

    def outlives(self, is_committed: bool) -> bool:
        """Whether the cursor survives the end of the transaction."""


class SessionSettings(Struct, frozen=True):
    """A snapshot of the settings that SET changes."""

    values: dict[str, str]
    search_path: tuple[str, ...]
    statement_timeout_s: float | None
    default_isolation: Isolation
    lock_timeout_s: float
    only_executor: ExecutorName | None
    channels: frozenset[str]


class Definer(NamedTuple):
    """Whose rights a routine runs with, in place of the session's. `user` is what current_user returns.
    `is_restricted`: the session has not asked for the routine, which may therefore leave nothing in it."""

    user: str
    role: AnyRole
    is_restricted: bool = False


class EndedTransaction:
    """Stands in for the transactions of all sessions that have ended. Their own would keep the memory of its writes
    until the garbage collector finds the session."""

    def __init__(self, engine: QueryEngine) -> None:
        self.transaction = KeyTransaction(engine.store, None, "snapshot")
        try:
            self.rows = engine.tables.rows(self.transaction)
        finally:
            self.transaction.rollback()


def require(role: AnyRole, least: Role, what: str) -> None:
    """Raises InsufficientPrivilege if `role` is below `least`, the role needed to do `what`."""
    if isinstance(role, str):
        raise InsufficientPrivilege(f'permission denied: role "{role}" may not {what}')
    if role < least:
        raise InsufficientPrivilege(f"permission denied: a {role} may not {what}")


def _rights_of(catalog: Catalog, role: AnyRole) -> Rights:
    from phantomdb.core.access.rights import rights_of  # the admin's statements never need it

    return rights_of(catalog, role)


def _styles_in(settings: dict[str, str]) -> Styles | None:
    """None: the settings have their defaults."""
    if settings.keys().isdisjoint(_DEFAULT_STYLES):
        return None
    chosen = [settings.get(name, default) for name, default in _DEFAULT_STYLES.items()]
    if chosen == list(_DEFAULT_STYLES.values()):
        return None
    from phantomdb.core.values.styles import Styles

    return Styles(*chosen[0].split(", "), *chosen[1:])


@lru_cache(maxsize=64)
def _names_in(search_path: str) -> tuple[str, ...]:
    from phantomdb.core.catalog.names import split_names

    return tuple(filter(None, split_names(search_path)))


def _user_named(name: str) -> tuple[str, AnyRole]:
    return name, Role.ADMIN if name == OWNER else BUILT_IN.get(name, name)


class Savepoint(Struct, frozen=True):
    """What a transaction can return to."""

    name: str
    depth: int  # how many named ones there are, with this one
    mark: int  # in the transaction's writes
    locks: LockMark
    catalog: Catalog
    settings: tuple[SessionSettings, SessionSettings | None] | None
    cursors: dict[str, Cursor]
    constraint_modes: ConstraintModes | None
    is_read_only: bool


class SessionState(SessionFields):
    """What a statement may ask of its session, and change in it. Session (session.py) adds running statements."""

    # Its client expects conflicts where PostgreSQL reports them: a statement fails if the commit is sure to, and one
    # that calls functions with effects fails instead of running again.
    reports_conflicts_early = False
    defines_concurrently = False  # the running definition says CONCURRENTLY
    styles: Styles | None = None  # None: the default forms of dates, intervals and bytes
    has_ended = False  # with the transaction that it was made for
    # The only schemas whose objects GraphQL and documents offer by name; None: all. A server sets it for its users.
    exposed_schemas: frozenset[str] | None = None

    def __init__(
        self, database: OpenDatabase, name: str = "main", user: str = OWNER, role: AnyRole = Role.ADMIN
    ) -> None:
        self._database = database  # keeps it open
        self.engine = database.queries
        self.name, self.login = name, (user, role)
        self.session_user, self.user, self.role = user, user, role  # after SET ROLE and the like
        self.may_write = role is not Role.READER
        self.definer: Definer | None = None
        self._role_ids: dict[str, int] = {}  # by name: the roles that it has taken, as they were then
        self._user_schema = ""  # what "$user" stands for in the search path
        self.policy_values: dict[object, tuple[object, ...]] = {}  # computed from settings: core/access
        self.configuration = None  # the frontend sets it
        self.settings = {}
        self._temporary = TemporaryObjects(name)
        self._private: set[int] = set()  # see _note_private()
        self.search_path = ("public",)
        self.statement_timeout_s = None
        self.default_isolation = "serializable"
        self.only_executor = None  # None: whichever fits
        self.is_read_only = False
        self.channels: frozenset[str] = frozenset()  # of LISTEN
        self.backend = Backend(self, self.engine.shared(Backends))
        self.cancellation: Cancellation | None = None  # of the statement that runs
        self.within: Cancellation | None = None  # of the request that the statements belong to
        self.notices: list[str] = []  # since the frontend has last cleared them
        # Of routines (routines.py):
        self._make_routines = None
        self.depth = 0  # how many are running, one inside another
        self.trigger_depth: int = 0
        self.volatile_steps = 0  # see context.Routines
        self.is_call_read_only = False  # `is_read_only` is that of a function, not of the transaction
        self.statement_start: StatementStart | None = None  # None: STABLE functions see all that is written
        self.earlier_view: EarlierView | None = None  # of the running STABLE function
        self.transition: Changes = ()  # the rows of the transition tables of the innermost trigger that has some
        self.is_enclosed = False  # the snapshot of a running statement must not move
        self.read_inside: set[int] | None = None  # collects the relations that they name
        self._locks_inside: set[Hashable] = set()  # taken by enclosed ones in the tries of a statement
        self._is_behind_lock = False  # ... one of them after the snapshot of this try
        self.repetition: Repetition | None = None  # of the innermost statement that may run again
        self._transaction = None
        self.all_rows = None  # of the open transaction, whatever the role may see
        self._stored_version = 0  # of the catalog in the store that it sees
        self._is_alone = False  # a statement runs in a transaction of its own
        self.is_failed = False  # a statement failed: only a rollback is possible
        self.cursors = {}
        self._settings_before = None  # at BEGIN; None: they are unchanged
        self._settings_after: SessionSettings | None = None  # what a commit leaves, after SET LOCAL
        self.sequence_values: dict[int, int] = {}  # last taken, by sequence; 0: of any
        self.advisory_holder = AdvisoryHolder()
        self.commits = None
        self.lone_changes = None  # created on first use (fast/statements.py)
        if isinstance(role, str):
            self._note_identity()

    @property
    def search_path(self) -> tuple[str, ...]:
        """Where names are looked up. A session with temporary tables finds these first, unless its path names them."""
        return self._search_path

    @search_path.setter
    def search_path(self, path: tuple[str, ...]) -> None:
        is_implied = self._temporary.are_used and TEMPORARY_SCHEMA not in path
        self._search_path: tuple[str, ...] = (TEMPORARY_SCHEMA, *path) if is_implied else path
        self.note_scope()

    @property
    def lock_timeout_s(self) -> float:
        """How long a statement waits for one lock; it may be infinite."""
        return self.advisory_holder.owner.timeout_s

    @lock_timeout_s.setter
    def lock_timeout_s(self, timeout_s: float) -> None:
        self.advisory_holder.owner.timeout_s = timeout_s

    def note_scope(self) -> None:
        """Updates `scope`: the search path, the time zone, the role, whether policies are to be applied or refused,
        the styles, the id of the role, and the generation of the Python functions. The plan of a text depends on it and
        on the catalog."""
        settings = self.settings
        self.styles = _styles_in(settings) if settings else None
        self.scope = (
            self._search_path,
            settings.get("timezone", "UTC"),
            self.role,
            (self.role is Role.ADMIN or settings.get("row_security") != "off"),
            self.styles,
            self._role_ids.get(str(self.role), 0) if self._role_ids else 0,
            0 if self.engine.functions is None else self.engine.functions.generation,
        )

    def note_functions(self) -> None:
        """Called by any thread when the Python functions have changed. Python switches threads only at a call, so the
        session's own thread cannot change the scope in the middle of the last line."""
        generation = (0 if self.engine.functions is None else self.engine.functions.generation,)
        self.scope = self.scope[:-1] + generation

    @property
    def visibility(self) -> Hashable:
        """A value that is equal for two sessions if a query gives the same result in their copies from another()."""
        return (
            self.name,
            self.login,
            self.definer,
            self.scope[5],
            self.search_path,
            tuple(sorted(self.settings.items())),
        )

    def require(self, role: Role, what: str) -> None:
        """Raises InsufficientPrivilege unless the session has at least this role."""
        if not self.may_write:
            require(Role.READER, role, what)
        if self.role is not Role.ADMIN:
            level = self.rights.level if isinstance(self.role, str) else None
            require(level if level is not None and level >= role else self.role, role, what)

    def require_writing(self, what: str) -> None:
        """Refuses a reader. What a role of the catalog may write is for its grants to say."""
        if not self.may_write:
            require(Role.READER, Role.WRITER, what)

    def require_movable(self, what: str, sequence: int, catalog: Catalog) -> None:
        """Raises ReadOnlyTransaction if the transaction is read-only and the sequence is not temporary."""
        if self.is_transaction_read_only and all(item.id != sequence for item in self._temporary.inside(catalog)):
            raise ReadOnlyTransaction(f"cannot execute {what} in a read-only transaction")

    @property
    def is_transaction_read_only(self) -> bool:
        """Unlike `is_read_only`, it is not made true by a STABLE function, which may call nextval()."""
        if self._transaction is None:
            return self.settings.get("default_transaction_read_only") == "on"
        return self.is_read_only and not self.is_call_read_only

    # ---------------------------------------------------------------- the role

    @property
    def rights(self) -> Rights:
        """What the next statement may do. InsufficientPrivilege: the role does not exist."""
        catalog = self.catalog
        self._require_same_role(catalog, self.role)
        return _rights_of(catalog, self.role)

    def limits(self, catalog: Catalog) -> Rights | None:
        """The rights in a catalog; None: no rule can concern the session there."""
        if self.role is Role.ADMIN:
            return None
        rights: Rights = catalog.rights.get(self.role) or _rights_of(catalog, self.role)
        if rights.role_id != self.scope[5]:
            self._require_same_role(catalog, self.role)
        return rights if rights.is_limited else None

    def _require_same_role(self, catalog: Catalog, role: AnyRole) -> None:
        """Raises InsufficientPrivilege if the role that the session has taken is gone, and another has its name."""
        if not isinstance(role, str) or (definition := catalog.role(role)) is None:
            return
        if self.definer is not None and role == self.definer.role and role not in self._role_ids:
            return
        if role not in self._role_ids:  # the session is older than its role
            self._role_ids[role] = definition.id
            self.note_scope()
        if self._role_ids[role] != definition.id:
            raise InsufficientPrivilege(f'role "{role}" of this session has been dropped; connect again')

    def known_fields(self, table: Table) -> KnownFields:
        """The fields of a table. Those found in documents tell of these, so a role gets them only if it sees all."""
        if table.is_flexible and self.role is not Role.ADMIN and not self.rights.sees_all(table):
            return self.engine.fields.declared(table)
        return self.engine.fields.of(table, self.all_rows)

    def require_role(self, name: str | None, setting: str) -> None:
        """Checks a value for the setting "role" or "session_authorization"; None: its default. InvalidParameterValue:
        there is no such role. InsufficientPrivilege: the session may not take it."""
        if self.definer is not None:
            raise InsufficientPrivilege(f'cannot set parameter "{setting}" within security-definer function')
        user, role = self.login if setting != "role" else self._authorized()
        if name is None or name == ("none" if setting == "role" else user):
            return
        catalog = self.catalog
        if name not in BUILT_IN and name != OWNER and catalog.role(name) is None:
            raise InvalidParameterValue(f'role "{name}" does not exist')
        from phantomdb.core.access.rights import memberships

        self._require_same_role(catalog, role)
        if role is not Role.ADMIN and (
            setting != "role" or name not in memberships(catalog, str(role), only_inherited=False)
        ):
            raise InsufficientPrivilege(f'permission denied to set {setting.replace("_", " ")} "{name}"')
        if name != self.login[1] and (definition := catalog.role(name)) is not None:
            self._role_ids[name] = definition.id

    def log_in_as(self, role: AnyRole) -> None:
        """Takes a role for good, which no statement can undo. Errors as for SET ROLE."""
        if role != self.role:
            self.require_role(str(role), "role")
            self.require_writing("open sessions with another role")
            self.login = role if isinstance(role, str) else self.user, role
            self.note_role()

    def _authorized(self) -> tuple[str, AnyRole]:
        """The user and the role before SET ROLE."""
        name = self.settings.get("session_authorization")
        return self.login if name is None or name == self.login[0] else _user_named(name)

    def note_role(self) -> None:
        """Updates the user and the role from the settings."""
        self.session_user, role = user_and_role = self._authorized()
        if (name := self.settings.get("role", "none")) != "none":
            user_and_role = _user_named(name)
        self.may_write = role is not Role.READER and user_and_role[1] is not Role.READER
        self.user, self.role = user_and_role if self.definer is None else self.definer[:2]
        self.policy_values = {}
        if isinstance(self.role, str) or self._user_schema:
            self._note_identity()
        else:
            self.note_scope()
        self._follow_role()

    def _follow_role(self) -> None:
        """Called when the role may have changed."""

    def _note_identity(self) -> None:
        """Remembers which role has the name now, and follows it with the search path."""
        catalog = self.engine.tables.catalogs.as_of(0) if self.all_rows is None else self.all_rows.catalog
        if self.definer is None and isinstance(self.role, str) and (role := catalog.role(self.role)) is not None:
            self._role_ids.setdefault(role.name, role.id)
        self.follow_user_schema(catalog)
        self.note_scope()

    def follow_user_schema(self, catalog: Catalog) -> None:
        """Updates "$user" in the search path. The default path has it only if a role owns that schema, so that no name
        changes its meaning in a database whose objects are all the admin's."""
        if (written := self.settings.get("search_path")) is not None:
            if USER_SCHEMA in written:
                self.set_search_path(written)
            return
        path = [name for name in self._search_path if name != TEMPORARY_SCHEMA]
        if path in ([DEFAULT_SCHEMA], [self._user_schema, DEFAULT_SCHEMA]):  # or else a program has set it
            database = catalog.database(self.name) if isinstance(self.role, str) else None
            schema = database and catalog.schema(database.id, str(self.role))
            self._user_schema = schema.name if schema is not None and schema.owned_by else ""
            self.search_path = (*filter(None, [self._user_schema]), DEFAULT_SCHEMA)

    def set_search_path(self, written: str) -> None:
        """The effect of the setting."""
        self._user_schema = self.role if isinstance(self.role, str) else ""
        if USER_SCHEMA in (names := _names_in(written)):
            names = tuple(filter(None, [self._user_schema if name == USER_SCHEMA else name for name in names]))
        self.search_path = names
        if self._user_schema and "search_path" not in self.settings:
            self._note_identity()

    @property
    def is_restricted(self) -> bool:
        return self.definer is not None and self.definer.is_restricted

    def require_unrestricted(self, what: str) -> None:
        if self.is_restricted:
            raise InsufficientPrivilege(f"cannot {what} within security-restricted operation")

    @contextmanager
    def keeping_role(self) -> Iterator[None]:
        """Runs a routine that may not take another role."""
        before, self.definer = self.definer, self.definer or Definer(self.user, self.role)
        try:
            yield
        finally:
            self.definer = before

    def as_definer(
        self, owner: str = "", user: str | None = None, *, is_restricted: bool = False
    ) -> AbstractContextManager[None]:
        """Runs a routine with the rights of the role `owner`, by default of the admin, except that a reader still
        changes nothing. `user`: what current_user returns, if not the owner."""
        definer = Definer(user or owner or OWNER, owner or Role.ADMIN, is_restricted or self.is_restricted)
        if is_restricted:
            return self._restricted_to(definer)
        return self.changed_for_call(partial(self._set_definer, definer), partial(self._set_definer, self.definer))

    def _set_definer(self, definer: Definer | None) -> None:
        self.definer = definer
        self.note_role()

    @contextmanager
    def _restricted_to(self, definer: Definer) -> Iterator[None]:
        before, state = self.definer, self._state()
        running: object = context.current()  # a fast statement has an Attempt
        self._set_definer(definer)
        try:
            with (  # for the expressions of a table
                context.use(replace(running, user=self.user, role=self.role))
                if isinstance(running, StatementContext)
                else nullcontext()
            ):
                yield
        finally:
            self.definer = before
            self._set_state(state)  # undoes SET LOCAL

    def changed_for_call(self, change: Callable[[], None], undo: Callable[[], None]) -> AbstractContextManager[None]:
        """Calls `change`, which changes the role or settings, for the time of a routine. `undo` is called only if the
        routine has changed some of them, too, or the catalog."""
        return _ChangeForCall(self, change, undo)

    def as_owner(self, table: Table) -> AbstractContextManager[None]:
        """For what is done to a table on its own account, such as an index build or the action of a foreign key: it has
        the rights of the role that owns the table, and is restricted. In a table of the admin the session stays as it
        is."""
        if not table.owned_by or table.owned_by == self.role:
            return nullcontext()
        return self.as_definer(table.owned_by, is_restricted=True)

    def context_without_rows(self) -> StatementContext:
        """The context for what is computed from the user, the settings and the time alone."""
        return StatementContext(
            now=self.engine.tables.clock() if self.all_rows is None else self.all_rows.now,
            timezone=self.scope[1],
            styles=self.styles,
            user=self.user,
            session_user=self.session_user,
            role=self.role,
            database=self.name,
            search_path=self.search_path,
            configuration=self._configuration(),
            functions=self.engine.functions,
        )

    def _configuration(self) -> Configuration | None:
        return self.configuration

    def take_identity(self, other: SessionState) -> None:
        """Makes a new session see what `other` sees."""
        self.login, self.definer, self.settings = other.login, other.definer, dict(other.settings)
        self._role_ids, self._user_schema = dict(other._role_ids), other._user_schema
        self._search_path, self.backend.is_user = other.search_path, other.backend.is_user
        self.exposed_schemas = other.exposed_schemas
        self.backend.protocol, self.backend.address = other.backend.protocol, other.backend.address
        self.note_role()

    # ---------------------------------------------------------------- settings

    def configure(self, change: Callable[[], None], *, is_local: bool = False) -> None:
        """Calls `change`, which changes settings of this session. A rollback undoes it. A local change is undone by a
        commit, too, and has no effect outside a transaction."""
        self.policy_values = {}
        if self._transaction is None and not self._is_alone:
            if not is_local:
                change()
            return
        if is_local and self._settings_after is not None:  # the transaction's end undoes it already
            change()
            return
        before = self._state()
        change()
        self._settings_before = self._settings_before or before
        if is_local:
            self._settings_after = before
        elif self._settings_after is not None:
            now = self._state()
            self._set_state(self._settings_after)
            change()
            self._settings_after = self._state()
            self._set_state(now)

    def _end_settings(self, is_committed: bool) -> None:
        """Undoes the changes of settings that do not outlast the transaction."""
        settings = self._settings_after if is_committed else self._settings_before
        if settings is not None:
            self._set_state(settings)
        self._settings_before = self._settings_after = None

    def _state(self) -> SessionSettings:
        return SessionSettings(
            dict(self.settings),
            self.search_path,
            self.statement_timeout_s,
            self.default_isolation,
            self.lock_timeout_s,
            self.only_executor,
            self.channels,
        )

    def _set_state(self, state: SessionSettings) -> None:
        self.settings = dict(state.values)
        self.search_path, self.statement_timeout_s = state.search_path, state.statement_timeout_s
        self.default_isolation, self.only_executor = state.default_isolation, state.only_executor
        self.lock_timeout_s, self.channels = state.lock_timeout_s, state.channels
        self.note_role()

    # ---------------------------------------------------------------- the transaction

    @property
    def holds_state(self) -> bool:
        """Whether the session has temporary objects, advisory locks or cursors, so that a new one cannot replace it."""
        return bool(self.cursors or self._temporary.are_used or self.advisory_holder.holds_any)

    @property
    def commit_leaves_state(self) -> bool:
        """Whether the open transaction may leave temporary objects, cursors or changed settings when it commits."""
        if self.cursors or self._temporary.are_used:
            return True
        before, after = self._settings_before, self._settings_after
        return before is not None and before.values != (self.settings if after is None else after.values)

    @property
    def ends_at_once(self) -> bool:
        """Whether a transaction is open whose end changes nothing else in the session, and needs no other node."""
        rows = self.all_rows
        return (
            rows is not None
            and self._settings_before is None
            and rows._pending is None
            and not (
                self.is_failed
                or self.cursors
                or self._temporary.are_used
                or self.commits
                or self.backend.listener
                or self.backend.is_terminated
                or rows.transaction._changes_catalog
                or rows.transaction.holder.for_commit
                or rows.transaction.core.routed
            )
        )

    @property
    def in_transaction(self) -> bool:
        """Whether begin() was called and neither commit() nor rollback() yet."""
        return self._transaction is not None

    @property
    def has_begun(self) -> bool:
        """Whether the open transaction is one of SQL's BEGIN, and the running statement is not part of another."""
        return self._transaction is not None and self._owns_transaction and not self._transaction.is_programs

    @property
    def isolation(self) -> Isolation:
        """The level of the open transaction, or else the default."""
        return self.default_isolation if self._transaction is None else self._transaction.isolation

    def probe(self) -> KeyTransaction:
        """A separate transaction that sees what is committed by now. The caller must roll it back."""
        if self.commits is not None:
            self.commits.begin()
        return KeyTransaction(self._database.store, None, "snapshot")

    def release_locks(self, *, are_local: bool | None = None) -> None:
        """Releases the advisory locks taken for the transaction, or those for the session; None: both."""
        if not are_local:
            self.advisory_holder.release_all()
        if are_local is not False and self._transaction is not None:
            holder = self._transaction.holder
            holder.table.release(holder, [lock for lock in holder.held.copy() if lock[0][0] == "advisory"])

    def abandon(self) -> None:
        """Undoes the open transaction and releases all locks. Whoever began the transaction learns of it from the next
        statement or the commit, so that nothing meant for it runs outside."""
        if self._transaction is not None:
            self._transaction.rollback()
        self.release_locks()

    def note_lock(self, rows: RowTransaction, key: Hashable) -> None:
        """Called when a statement has taken a lock for its transaction. At "read committed" an enclosed routine must
        then see what the previous holder has committed, which its snapshot may lack."""
        if not (self.depth and self.is_enclosed):
            return
        transaction = rows.transaction
        if not transaction.renews:
            if self._is_alone and self.default_isolation == "read committed":
                transaction.core.track_reads(True)  # the statement runs again if they have changed
        elif key not in self._locks_inside:
            self._locks_inside.add(key)
            self._is_behind_lock |= transaction.snapshot_timestamp < self.engine.store.now()

    def ended_transaction(self) -> EndedTransaction:
        """For end_for_good(), which must also work when the database is closed."""
        return self.engine.shared(EndedTransaction, self.engine)

    def end_for_good(self, ended: EndedTransaction) -> None:
        """From now on each call of a frontend raises TransactionClosed. The session stays in a failed transaction, so
        the fast paths decline without a test of their own."""
        self._transaction, self.all_rows, self._owns_transaction = ended.transaction, ended.rows, False
        self.is_failed = self.has_ended = True

    def require_open(self) -> None:
        """Raises TransactionClosed if the session was made for a transaction that has ended."""
        if self.has_ended:
            raise TransactionClosed

    def refuse(self) -> NoReturn:
        """Raises the error for a statement in a session that `is_failed`."""
        self.require_open()
        raise TransactionAborted

    @contextmanager
    def failing(self) -> Iterator[None]:
        """Wraps the work before a statement runs, so that an error in it fails the open transaction as well."""
        if self.is_failed:
            self.refuse()
        try:
            yield
        except BaseException:
            self.fail()
            raise

    def fail(self) -> None:
        """Fails the open transaction, if it is the session's own."""
        self.is_failed = self._transaction is not None and self._owns_transaction

    def _require(self) -> tuple[KeyTransaction, RowTransaction]:
        if self._transaction is None or self.all_rows is None:
            raise InvalidTransactionState("there is no transaction in progress")
        return self._transaction, self.all_rows

    # ---------------------------------------------------------------- what it sees

    @property
    def catalog(self) -> Catalog:
        """The catalog that the next statement sees."""
        if self.all_rows is not None:
            if self.cancellation is None and self.all_rows.transaction.is_open:  # no statement is running
                self.renew(self.all_rows)
            elif self.has_ended:
                raise TransactionClosed
            return self.all_rows.catalog
        catalog = self.permanent_catalog()
        return self._temporary.seen_with(catalog) if self._temporary.are_used else catalog

    def permanent_catalog(self, rows: RowTransaction | None = None) -> Catalog:
        """The catalog of `rows` or of the next statement, without temporary objects, for caches that sessions share."""
        rows = rows or self.all_rows
        if rows is not None:
            return self.engine.tables.catalogs.at(rows.transaction) if self._temporary.are_used else rows.catalog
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
        return self._all_rows_of(transaction)

    def renew(self, rows: RowTransaction) -> None:
        """Called before a statement. It moves the snapshot to the newest commit at "read committed", and at the other
        levels until the first query after BEGIN."""
        transaction = rows.transaction
        if self.is_enclosed:
            return
        if transaction.is_passing:
            transaction.end_passing()
        if transaction.renews:
            if transaction.is_holding and transaction.core.settle():  # what was read without a statement
                raise RetryableConflict
            transaction.core.renew()
        elif rows.awaits_snapshot:
            rows.awaits_snapshot = transaction.core.refresh()
        if rows.keeps_snapshot:
            transaction.holder.forget_reads()
        if transaction.is_pessimistic:
            rows.fenced.clear()  # each statement validates its own definitions
        if transaction.renews or rows.awaits_snapshot:
            rows.catalog = self.caught_up(rows, rows.catalog)

    def _renewed(self, rows: RowTransaction, catalog: Catalog) -> Catalog:
        """An earlier `catalog` of this transaction, for a rollback. The snapshot may have moved since."""
        may_have_moved = rows.transaction.is_pessimistic or (
            self._owns_transaction and not rows.transaction._changes_catalog
        )
        return self.caught_up(rows, catalog) if may_have_moved and not self.is_enclosed else catalog

    def caught_up(self, rows: RowTransaction, catalog: Catalog) -> Catalog:
        """This transaction's `catalog`, with the changes that others have committed up to its snapshot."""
        stored = self.engine.tables.catalogs.at(rows.transaction)
        if stored.version == self._stored_version == catalog.stored_version:
            return catalog
        self._stored_version = stored.version
        return self._temporary.moved(catalog, stored)

    def unsaved(self, rows: RowTransaction, catalog: Catalog) -> Catalog | None:
        """The part of `catalog` that must be saved; None: the store, as the transaction sees it, has it all."""
        if (stored := self.engine.tables.catalogs.at(rows.transaction)) is catalog:
            return None
        permanent = self._temporary.without(catalog)
        is_saved = permanent.version == stored.version or (
            permanent is not catalog and not any(permanent.objects.differences(stored.objects))
        )
        return None if is_saved else permanent

    def _note_private(self, before: Catalog, after: Catalog) -> None:
        """Notes the objects of a definition that no other session has seen: new ones, and temporary ones; and the
        sequences that it restarts."""
        temporary = {item.id for item in self._temporary.inside(before)}
        for number in after.objects.differences(before.objects):
            old, new = before.get(number), after.get(number)
            is_restarted = (
                isinstance(old, SequenceObject)
                and isinstance(new, SequenceObject)
                and old.restart_counter != new.restart_counter
            )
            if old is None or number in temporary or is_restarted:
                self._private.add(number)

    def _forget_private(self, last: Catalog) -> None:
        """After a transaction whose last catalog was `last`: deletes the counters of the private objects that are gone
        whether it has committed or not, and merges those of RESTART. A failure leaves a few bytes, as a rollback
        does."""
        private, self._private = self._private, set()
        with suppress(PhantomError):
            if gone := [number for number in private if last.get(number) is None and self.catalog.get(number) is None]:
                self.engine.tables.sequences.forget(gone)
            for number in private:
                if isinstance(last.get(number), SequenceObject) and (sequence := self._restarted(number)) is not None:
                    self.engine.tables.sequences.merge(sequence)

    def _restarted(self, number: int) -> SequenceObject | None:
        sequence = self.catalog.get(number)
        return sequence if isinstance(sequence, SequenceObject) and sequence.restart_counter else None

    def refresh(self, rows: RowTransaction) -> bool:
        """Moves the snapshot to now if nothing has been read yet, and returns whether it did. RetryableConflict: the
        catalog has changed since the statement was bound. At "read committed" the snapshot stays, and the statement is
        run again instead."""
        if rows.transaction.renews:
            return False
        moved = rows.transaction.refresh()
        if moved and self.unsaved(rows, rows.catalog) is not None:
            rows.after_lock(True)
            raise RetryableConflict("a definition has changed; run the transaction again")
        return moved


class _ChangeForCall:
    """See SessionState.changed_for_call(). A policy may call a function with SECURITY DEFINER or SET for each row.
    Nearly always its body changes neither role nor settings, so the session gets its fields back as they were."""

    __slots__ = ("_before", "_change", "_inside", "_session", "_undo")

    def __init__(self, session: SessionState, change: Callable[[], None], undo: Callable[[], None]) -> None:
        self._session, self._change, self._undo = session, change, undo

    def __enter__(self) -> None:
        own = self._session
        self._before = (
            (own.definer, own.user, own.session_user, own.role, own.may_write),
            (own._user_schema, own._search_path, own.policy_values),
            (own.settings.copy(), own.styles, own.statement_timeout_s, own.default_isolation, own.only_executor),
            own.lock_timeout_s,
            own.scope,
        )
        try:
            self._change()
        except BaseException:
            self._undo()
            raise
        # Each change of the role or of a setting makes new `policy_values`, and each of the search path a new scope.
        self._inside = own.policy_values, own.scope, own.all_rows and own.all_rows.catalog

    def __exit__(self, *_: object) -> None:
        own, (identity, derived, settings, lock_timeout_s, scope) = self._session, self._before
        values, inner_scope, catalog = self._inside
        if (
            own.policy_values is not values
            or (own.all_rows and own.all_rows.catalog) is not catalog
            or own.scope is not inner_scope
            or scope[-1] != inner_scope[-1]  # of Python's functions, which any thread may change
        ):
            self._undo()
            return
        own.scope = scope
        own.definer, own.user, own.session_user, own.role, own.may_write = identity
        own._user_schema, own._search_path, own.policy_values = derived
        own.settings, own.styles, own.statement_timeout_s, own.default_isolation, own.only_executor = settings
        own.lock_timeout_s = lock_timeout_s
        own._follow_role()
