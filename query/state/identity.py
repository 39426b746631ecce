"""Who a session is, and what it may do.

    login                         the user and role that the session was opened with
    SET SESSION AUTHORIZATION     replaces them, and gives `session_user`
    SET ROLE                      replaces those
    definer                       replaces those while a routine runs with its owner's rights

The last one that applies gives `user` and `role`. The two statements are settings, so a rollback undoes them.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import lru_cache, partial
from typing import TYPE_CHECKING, NamedTuple, Protocol

from msgspec.structs import replace

from phantomdb.query import context
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, TEMPORARY_SCHEMA, USER_SCHEMA
from phantomdb.query.errors import InsufficientPrivilege, InvalidParameterValue
from phantomdb.query.roles import BUILT_IN, OWNER, AnyRole, Role
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import Isolation
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.state.settings import ExecutorName, Scope, Settings
    from phantomdb.query.state.transaction_state import TransactionState
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.rows import TableStore

KEPT_CALLS = 16  # kinds of changes for a call that a session can repeat


class Definer(NamedTuple):
    """Whose rights a routine runs with, in place of the session's. `user` is what current_user returns.
    `is_restricted`: the session has not asked for the routine, which may therefore leave nothing in the session."""

    user: str
    role: AnyRole
    is_restricted: bool = False


class IdentifiedSession(Protocol):
    """What an Identity needs of its session."""

    name: str
    scope: Scope
    settings: Settings
    transaction_state: TransactionState
    cancellation: Cancellation | None

    @property
    def catalog(self) -> Catalog: ...
    @property
    def search_path(self) -> tuple[str, ...]: ...
    @search_path.setter
    def search_path(self, path: tuple[str, ...]) -> None: ...
    def note_scope(self) -> None: ...
    def note_role(self) -> None: ...


def require(role: AnyRole, least: Role, what: str) -> None:
    """Raises InsufficientPrivilege if `role` is below `least`, the role needed to do `what`."""
    if isinstance(role, str):
        raise InsufficientPrivilege(f'permission denied: role "{role}" may not {what}')
    if role < least:
        raise InsufficientPrivilege(f"permission denied: a {role} may not {what}")


def _rights_of(catalog: Catalog, role: AnyRole) -> Rights:
    from phantomdb.query.catalog.rights import rights_of  # the admin's statements never need it

    return rights_of(catalog, role)


@lru_cache(maxsize=64)
def _names_in(search_path: str) -> tuple[str, ...]:
    from phantomdb.query.catalog.names import split_names

    return tuple(filter(None, split_names(search_path)))


def _user_named(name: str) -> tuple[str, AnyRole]:
    return name, Role.ADMIN if name == OWNER else BUILT_IN.get(name, name)


class Identity:
    """The user and the role of one session."""

    __slots__ = (
        "_calls",
        "_session",
        "_tables",
        "_user_schema",
        "definer",
        "exposed_schemas",
        "is_impersonated",
        "login",
        "may_write",
        "policy_values",
        "role",
        "role_ids",
        "session_user",
        "user",
    )

    def __init__(self, session: IdentifiedSession, tables: TableStore, user: str, role: AnyRole) -> None:
        self._session, self._tables = session, tables
        self.login = user, role
        self.session_user, self.user, self.role = user, user, role
        self.may_write = role is not Role.READER  # False: a reader, even while a routine runs with other rights
        self.definer: Definer | None = None
        self.role_ids: dict[str, int] = {}  # by name: the roles that the session has taken, as they were then
        self.policy_values: dict[object, tuple[object, ...]] = {}  # computed by query/access from settings and role
        self._calls: Bounded[Hashable, _ChangeForCall] = Bounded(KEPT_CALLS)
        # The only schemas whose objects GraphQL and documents offer by name; None: all. A server sets it for its users.
        self.exposed_schemas: frozenset[str] | None = None
        self.is_impersonated = False  # an admin tries the role for one request; a server sets it
        self._user_schema = ""  # what "$user" stands for in the search path

    def copy_from(self, other: Identity) -> None:
        """Becomes who `other` is. The session must have a copy of the other one's settings."""
        self.login, self.definer = other.login, other.definer
        self.role_ids, self._user_schema = dict(other.role_ids), other._user_schema
        self.exposed_schemas = other.exposed_schemas
        self.update()

    # ---------------------------------------------------------------- rights

    @property
    def rights(self) -> Rights:
        """What the next statement may do. Raises InsufficientPrivilege if the role does not exist."""
        catalog = self._session.catalog
        self._require_same_role(catalog, self.role)
        return _rights_of(catalog, self.role)

    def limited_rights(self, catalog: Catalog) -> Rights | None:
        """Returns the role's rights in `catalog`, or None if no privilege or policy there can limit the role."""
        role = self.role
        if role is Role.ADMIN:
            return None
        rights: Rights = catalog.rights.get(role) or _rights_of(catalog, role)
        if rights.role_id != self._session.scope.role_id:
            self._require_same_role(catalog, role)
        return rights if rights.is_limited else None

    def require(self, role: Role, what: str) -> None:
        """Raises InsufficientPrivilege unless the session has at least this role."""
        if not self.may_write:
            require(Role.READER, role, what)
        if self.role is not Role.ADMIN:
            level = self.rights.level if isinstance(self.role, str) else None
            require(level if level is not None and level >= role else self.role, role, what)

    def require_writing(self, what: str) -> None:
        """Raises InsufficientPrivilege for a reader. What a role of CREATE ROLE may write is for its grants to say."""
        if not self.may_write:
            require(Role.READER, Role.WRITER, what)

    def _require_same_role(self, catalog: Catalog, role: AnyRole) -> None:
        """Raises InsufficientPrivilege if the role that the session has taken is gone, and another has its name."""
        if not isinstance(role, str) or (definition := catalog.role(role)) is None:
            return
        if self.definer is not None and role == self.definer.role and role not in self.role_ids:
            return
        if role not in self.role_ids:  # the session is older than its role
            self.role_ids[role] = definition.id
            self._session.note_scope()
        if self.role_ids[role] != definition.id:
            raise InsufficientPrivilege(f'role "{role}" of this session has been dropped; connect again')

    # ---------------------------------------------------------------- taking another role

    def require_role(self, name: str | None, setting: str) -> None:
        """Checks a value for the setting "role" or "session_authorization"; None is its default. Raises
        InvalidParameterValue if there is no such role, and InsufficientPrivilege if the session may not take it."""
        if self.definer is not None:
            raise InsufficientPrivilege(f'cannot set parameter "{setting}" within security-definer function')
        user, role = self.login if setting != "role" else self._authorized()
        if name is None or name == ("none" if setting == "role" else user):
            return
        catalog = self._session.catalog
        if name not in BUILT_IN and name != OWNER and catalog.role(name) is None:
            raise InvalidParameterValue(f'role "{name}" does not exist')
        from phantomdb.query.catalog.rights import memberships

        self._require_same_role(catalog, role)
        may_take = role is Role.ADMIN or (
            setting == "role" and name in memberships(catalog, str(role), only_inherited=False)
        )
        if not may_take:
            raise InsufficientPrivilege(f'permission denied to set {setting.replace("_", " ")} "{name}"')
        if name != self.login[1] and (definition := catalog.role(name)) is not None:
            self.role_ids[name] = definition.id

    def log_in_as(self, role: AnyRole) -> None:
        """Takes a role for good, so that no statement can undo it. Raises the errors of SET ROLE."""
        if role != self.login[1]:
            self.require_role(str(role), "role")
            self.require_writing("open sessions with another role")
            self.login = role if isinstance(role, str) else self.user, role
            self.update()

    def _authorized(self) -> tuple[str, AnyRole]:
        """Returns the user and the role before SET ROLE."""
        name = self._session.settings.values.get("session_authorization")
        return self.login if name is None or name == self.login[0] else _user_named(name)

    @property
    def outer_role(self) -> AnyRole:
        """The role outside any routine with its owner's rights: that of whoever gets the statement's answer."""
        name = self._session.settings.values.get("role", "none")
        return (self._authorized() if name == "none" else _user_named(name))[1]

    def update(self) -> None:
        """Computes the user and the role anew, after a change of the login, the settings or the definer."""
        session = self._session
        self.session_user, role = user_and_role = self._authorized()
        if (name := session.settings.values.get("role", "none")) != "none":
            user_and_role = _user_named(name)
        self.may_write = role is not Role.READER and user_and_role[1] is not Role.READER
        self.user, self.role = user_and_role if self.definer is None else self.definer[:2]
        self.policy_values = {}
        if isinstance(self.role, str) or self._user_schema:
            self.resolve_role()
        else:
            session.note_scope()
        session.note_role()

    def resolve_role(self) -> None:
        """Remembers which role of the catalog has the name now, and updates "$user" and the scope."""
        rows = self._session.transaction_state.rows
        catalog = self._tables.catalogs.as_of(0) if rows is None else rows.catalog
        if self.definer is None and isinstance(self.role, str) and (role := catalog.role(self.role)) is not None:
            self.role_ids.setdefault(role.name, role.id)
        self.follow_user_schema(catalog)
        self._session.note_scope()

    # ---------------------------------------------------------------- "$user" in the search path

    def follow_user_schema(self, catalog: Catalog) -> None:
        """Updates "$user" in the search path. The default path has it only if a role owns that schema, so that no name
        changes its meaning in a database whose objects are all the admin's."""
        session = self._session
        if (written := session.settings.values.get("search_path")) is not None:
            if USER_SCHEMA in written:
                self.apply_search_path(written)
            return
        path = [name for name in session.settings.search_path if name != TEMPORARY_SCHEMA]
        if path in ([DEFAULT_SCHEMA], [self._user_schema, DEFAULT_SCHEMA]):  # or else a program has set it
            database = catalog.database(session.name) if isinstance(self.role, str) else None
            schema = database and catalog.schema(database.id, str(self.role))
            self._user_schema = schema.name if schema is not None and schema.owned_by else ""
            session.search_path = (*filter(None, [self._user_schema]), DEFAULT_SCHEMA)

    def apply_search_path(self, written: str) -> None:
        """Sets the session's search path from the text of the setting, with the role's schema for "$user"."""
        self._user_schema = self.role if isinstance(self.role, str) else ""
        if USER_SCHEMA in (names := _names_in(written)):
            names = tuple(filter(None, [self._user_schema if name == USER_SCHEMA else name for name in names]))
        self._session.search_path = names
        if self._user_schema and "search_path" not in self._session.settings.values:
            self.resolve_role()

    # ---------------------------------------------------------------- the rights of a routine

    @property
    def is_restricted(self) -> bool:
        """Whether a routine is running that may leave nothing in the session: see Definer."""
        return self.definer is not None and self.definer.is_restricted

    def require_unrestricted(self, what: str) -> None:
        if self.is_restricted:
            raise InsufficientPrivilege(f"cannot {what} within security-restricted operation")

    @contextmanager
    def keeping_role(self) -> Iterator[None]:
        """Runs a routine that may not take another role."""
        before, self.definer = self.definer, self.definer or Definer(self.user, self.role)
        policy_values = self.policy_values
        try:
            yield
        finally:
            self.definer = before
            if self.policy_values is not policy_values:  # its COMMIT or ROLLBACK may have undone a SET ROLE
                self.update()

    def as_definer(
        self, owner: str = "", user: str | None = None, *, is_restricted: bool = False
    ) -> AbstractContextManager[None]:
        """Runs a routine with the rights of the role `owner`, by default of the admin, except that a reader still
        changes nothing. `user`: what current_user returns, if not the owner."""
        definer = Definer(user or owner or OWNER, owner or Role.ADMIN, is_restricted or self.is_restricted)
        if is_restricted:
            return self._restricted_to(definer)
        change, undo = partial(self.set_definer, definer), partial(self.set_definer, self.definer)
        return self.repeated_call(definer) or self.changed_for_call(definer, change, undo)

    def as_owner(self, table: Table) -> AbstractContextManager[None]:
        """Runs work that is done to a table on its own account, such as an index build or the action of a foreign key.
        The work has the rights of the role that owns the table, and is restricted. For a table of the admin the session
        stays as it is."""
        if not table.owned_by or table.owned_by == self.role:
            return nullcontext()
        return self.as_definer(table.owned_by, is_restricted=True)

    def changed_for_call(
        self, key: Hashable, change: Callable[[], None], undo: Callable[[], None]
    ) -> AbstractContextManager[None]:
        """Calls `change`, which changes the role or settings, for the time of a routine. `undo` is called only if the
        routine has changed some of them, too, or the catalog. `key` names the change, for repeated_call()."""
        return self._calls.put(key, _ChangeForCall(self, change, undo))

    def repeated_call(self, key: Hashable) -> AbstractContextManager[None] | None:
        """Returns the last changed_for_call() with that key in this statement, if the session is as it was then."""
        known = self._calls.get(key)
        return known if known is not None and known.starts_as_before() else None

    def set_definer(self, definer: Definer | None) -> None:
        self.definer = definer
        self.update()

    @contextmanager
    def _restricted_to(self, definer: Definer) -> Iterator[None]:
        settings = self._session.settings
        before, snapshot = self.definer, settings.snapshot()
        self.set_definer(definer)
        try:
            with context.use(replace(context.current(), user=self.user, role=self.role)):  # for a table's expressions
                yield
        finally:
            self.definer = before
            settings.restore(snapshot)  # undoes SET LOCAL


class _Fields(NamedTuple):
    """All that the role and the settings decide in a session. Each change of them makes new `policy_values`, and each
    of the search path a new scope."""

    policy_values: dict[object, tuple[object, ...]]
    scope: Scope
    catalog_version: int
    users: tuple[Definer | None, str, str, AnyRole, bool, str]
    values: dict[str, str]
    settings: tuple[tuple[str, ...], Isolation, ExecutorName | None, float | None, float]

    @classmethod
    def of(cls, identity: Identity) -> _Fields:
        session = identity._session
        settings = session.settings
        return cls(
            identity.policy_values,
            session.scope,
            _catalog_version(session),
            (
                identity.definer,
                identity.user,
                identity.session_user,
                identity.role,
                identity.may_write,
                identity._user_schema,
            ),
            settings.values.copy(),
            (
                settings.search_path,
                settings.default_isolation,
                settings.only_executor,
                settings.statement_timeout_s,
                settings.lock_timeout_s,
            ),
        )

    def are_current(self, identity: Identity) -> bool:
        session = identity._session
        return (
            identity.policy_values is self.policy_values
            and session.scope is self.scope
            and _catalog_version(session) == self.catalog_version
        )

    def put_into(self, identity: Identity) -> None:
        session = identity._session
        settings = session.settings
        identity.policy_values, session.scope, _, users, values, others = self
        (
            identity.definer,
            identity.user,
            identity.session_user,
            identity.role,
            identity.may_write,
            identity._user_schema,
        ) = users
        (
            settings.search_path,
            settings.default_isolation,
            settings.only_executor,
            settings.statement_timeout_s,
            settings.lock_timeout_s,
        ) = others
        settings.set_values(values)
        session.note_role()


def _catalog_version(session: IdentifiedSession) -> int:
    rows = session.transaction_state.rows
    return -1 if rows is None else rows.catalog.version


class _ChangeForCall:
    """See Identity.changed_for_call(). A policy may call a function with SECURITY DEFINER or SET for each row. Nearly
    always its body changes neither role nor settings, so the session only swaps its fields from the second call on."""

    __slots__ = ("_change", "_identity", "_inside", "_outside", "_statement", "_undo")

    def __init__(self, identity: Identity, change: Callable[[], None], undo: Callable[[], None]) -> None:
        self._identity, self._change, self._undo = identity, change, undo
        self._outside, self._statement = _Fields.of(identity), identity._session.cancellation
        self._inside: _Fields | None = None

    def starts_as_before(self) -> bool:
        identity, outside = self._identity, self._outside
        is_same_statement = self._statement is not None and identity._session.cancellation is self._statement
        # keeping_role() changes the definer alone
        return is_same_statement and identity.definer == outside.users[0] and outside.are_current(identity)

    def __enter__(self) -> None:
        if self._inside is not None:
            self._inside.put_into(self._identity)
            return
        try:
            self._change()
        except BaseException:
            self._undo()
            raise
        self._inside = _Fields.of(self._identity)

    def __exit__(self, *_: object) -> None:
        inside, outside = self._inside, self._outside
        assert inside is not None
        # Any thread may change the Python functions.
        if (
            inside.are_current(self._identity)
            and inside.scope.functions_generation == outside.scope.functions_generation
        ):
            outside.put_into(self._identity)
        else:
            self._undo()
