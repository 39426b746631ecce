"""What a role may do in one catalog.

admin             may do everything, and no rule applies to it
reader, writer    need no grants for tables, but obey policies, and whatever is revoked from PUBLIC of functions,
                  databases, types and languages; a function with SECURITY DEFINER takes a grant
any other role    may do what is granted to it, to the roles that it inherits from, and to PUBLIC; it changes
                  the definitions of what these roles own
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from typing import TYPE_CHECKING, Any, TypeGuard

from phantomdb.core.errors import RetryableConflict
from phantomdb.query import context
from phantomdb.query.catalog.kinds import KINDS
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    TEMPORARY_SCHEMA,
    Database,
    Function,
    Grant,
    Grantable,
    Owned,
    Policy,
    RoleDefinition,
    Schema,
    Sequence,
    Table,
    Usage,
    View,
)
from phantomdb.query.catalog.privileges import class_of, of_owner
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.roles import BUILT_IN, PREDEFINED, PUBLIC, AnyRole, Role

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_OF_READERS = frozenset({"select", "usage", "execute", "temporary"})
_NOT_OF_WRITERS = frozenset({"create", "connect", "references", "trigger"})
# By the class of an object and a privilege: the predefined roles that have it on all such objects.
_OF_PREDEFINED: dict[tuple[type, str], tuple[str, ...]] = {
    (Schema, "usage"): ("pg_read_all_data", "pg_write_all_data"),
    **{(kind, "select"): ("pg_read_all_data",) for kind in (Table, View, Sequence)},
    **{(kind, name): ("pg_write_all_data",) for kind in (Table, View) for name in ("insert", "update", "delete")},
    (Sequence, "update"): ("pg_write_all_data",),
}


def rights_of(catalog: Catalog, role: AnyRole) -> Rights:
    """The rights of a role, cached with the catalog. Raises InsufficientPrivilege if there is no such role."""
    rights: Rights | None = catalog.rights.get(role)
    if rights is None:
        if role in PREDEFINED:
            raise InsufficientPrivilege(f'role "{role}" has no sessions; grant it to a role of CREATE ROLE')
        rights = catalog.rights[role] = Rights(catalog, role)
    return rights


def grants_of(item: Grantable) -> tuple[Grant, ...]:
    """The grants on an object; before its first GRANT or REVOKE, those that it has by itself."""
    if item.grants is not None:
        return item.grants
    own = tuple(of_owner(item, item.owned_by)) if item.owned_by else ()
    if isinstance(item, Database):
        return *own, Grant(PUBLIC, "connect")
    if isinstance(item, Usage):
        return Grant(PUBLIC, "usage"), *own
    is_open = isinstance(item, Schema) and item.name in (DEFAULT_SCHEMA, TEMPORARY_SCHEMA)
    return (*own, Grant(PUBLIC, "usage")) if is_open else own


def predefined_holders(privilege: str, item: Grantable) -> tuple[str, ...]:
    """The predefined roles that have the privilege without a grant."""
    return _OF_PREDEFINED.get((type(item), privilege), ())


def kind_of(item: Owned | Usage) -> str:
    """The word for an object in messages."""
    if isinstance(item, Usage):
        return class_of(item)
    if isinstance(item, Table) and item.materialized is not None:
        return "materialized view"
    return "procedure" if isinstance(item, Function) and item.is_procedure else KINDS[type(item)].word


def column_ids(relation: Table | View) -> list[int]:
    """The numbers by which grants name columns: the ids of a table's, the positions of a view's from 1."""
    if isinstance(relation, View):
        return list(range(1, len(relation.column_names) + 1))
    return [column.id for column in relation.columns]


def memberships(catalog: Catalog, name: str, *, only_inherited: bool) -> dict[str, RoleDefinition | None]:
    """A role and all that it is a member of, directly or not, the nearest first. A built-in role has no definition
    until it is altered."""
    found: dict[str, RoleDefinition | None] = {}
    waiting = [name]
    while waiting:
        if (name := waiting.pop(0)) not in found:
            definition = found[name] = catalog.role(name)
            if definition is not None and (definition.inherits or not only_inherited):
                waiting += definition.member_of
            waiting += PREDEFINED.get(name, ())
    return found


def is_of_level(level: Role, privilege: str, kind: str) -> bool:
    """Whether reader, writer or admin has the privilege without a grant, on the ordinary objects of a kind."""
    if level is Role.ADMIN or kind in ("type", "language"):
        return level is Role.ADMIN
    if level is Role.WRITER:
        return privilege not in _NOT_OF_WRITERS
    return privilege in _OF_READERS and (privilege, kind) != ("usage", "sequence")


def takes_grant(item: object) -> TypeGuard[Function]:
    """Whether this is a function that not even readers and writers may call without a grant."""
    return isinstance(item, Function) and (item.is_definer or item.is_revoked)


class Rights:
    """What one role may do in one catalog. All threads may share the object. `is_limited` is false if no rule can
    concern the role, so that its statements need no check. `hides_rows` is false if the role may at least read all
    tables."""

    def __init__(self, catalog: Catalog, role: AnyRole) -> None:
        inherited = memberships(catalog, str(role), only_inherited=True)
        own = inherited[str(role)]
        if own is None and isinstance(role, str) and role != PUBLIC and role not in PREDEFINED:
            raise InsufficientPrivilege(f'role "{role}" does not exist')
        self.role, self._objects = role, catalog.objects
        self._unusable = catalog.newer_rights.unusable if catalog.newer_rights else frozenset()
        self.names = frozenset((*inherited, PUBLIC))
        self.role_ids = frozenset([item.id for item in inherited.values() if item is not None])
        self.role_id = own.id if own is not None and isinstance(role, str) else 0
        self.level = max((BUILT_IN[name] for name in inherited if name in BUILT_IN), default=None)
        self._bypasses = role is Role.ADMIN or (own is not None and own.bypasses_policies)
        self.may_read_past = role is Role.ADMIN or (own is not None and own.reads_past)
        self.creates_databases = own is not None and own.creates_databases
        self.creates_roles = own is not None and own.creates_roles
        self._has_password = own is not None and bool(own.password)
        is_built_in = role in (Role.READER, Role.WRITER)
        closed = list(filter(self._is_closed, self._objects.values())) if is_built_in else []
        self.hides_rows = isinstance(role, str) or not all(isinstance(item, Function) for item in closed)
        self.is_limited = self.hides_rows or bool(closed)
        self.cache: dict[object, Any] = {}  # what the other modules derive from these rights

    def _is_closed(self, item: object) -> bool:
        """Whether a reader or writer lacks the object, or some of its rows."""
        if isinstance(item, Table):
            return self.has_policies(item)
        if isinstance(item, Database):
            return not self.may("connect", item)
        return takes_grant(item) and not item.is_trigger and not self.may("execute", item)

    @property
    def is_admin(self) -> bool:
        return self.role is Role.ADMIN

    def is_among(self, roles: Iterable[str]) -> bool:
        """Whether the role is the admin, is one of these, or inherits from one. A writer is a reader too."""
        levels = [name for name, level in BUILT_IN.items() if level <= (self.level or 0)]
        return self.level is Role.ADMIN or not self.names.union(levels).isdisjoint(roles)

    # ---------------------------------------------------------------- ownership

    def owns(self, item: Owned | Usage) -> bool:
        """Whether the role may alter and drop the object, and grant privileges on it."""
        return self.role is Role.ADMIN or item.owned_by in self.names

    def require_owner(self, item: Owned) -> None:
        if not self.owns(item):
            raise not_owner(item)

    @cached_property
    def is_application(self) -> bool:
        """Whether the role has a password or owns something. The role of an application does, and the role of its users
        does not."""
        return self._has_password or any(isinstance(item, Owned) and self.owns(item) for item in self._objects.values())

    # ---------------------------------------------------------------- other roles

    @cached_property
    def administered(self) -> frozenset[str]:
        """The roles that this one may grant and revoke: by ADMIN OPTION or as their creator, also if inherited."""
        roles = [item for item in self._objects.values() if isinstance(item, RoleDefinition)]
        granted = [name for role in roles if role.id in self.role_ids for name in role.admin_of]
        return frozenset([*granted, *(role.name for role in roles if role.creator in self.role_ids)]) - {self.role}

    def require_admin_option(self, name: str) -> None:
        if name not in self.administered:
            raise InsufficientPrivilege(f'must have admin option on role "{name}"')

    def require_managing(self, name: str, verb: str) -> None:
        """Raises InsufficientPrivilege unless the role may alter, rename and drop the role `name`."""
        if not self.creates_roles or name not in self.administered or name in BUILT_IN:
            raise InsufficientPrivilege(
                f'permission denied to {verb} role "{name}"',
                detail="That takes CREATEROLE, and ADMIN OPTION on the role.",
            )

    # ---------------------------------------------------------------- grants

    def may(self, privilege: str, item: Grantable, column: int | None = None) -> bool:
        """Whether the role has the privilege on the object, or on that column of it."""
        return self.has_by_level(privilege, item) or self.is_granted(privilege, item, column)

    def has_by_level(self, privilege: str, item: Grantable) -> bool:
        """Whether the role has the privilege without a grant, as reader, writer or admin. TRUNCATE removes hidden rows,
        too, so under policies even a writer needs a grant for it. So does setval() where the role is shut out."""
        if self.level is None or self.level is Role.ADMIN:
            return self.level is not None
        passes_policies = privilege == "truncate" and isinstance(item, Table) and self.has_policies(item)
        if privilege == "update" and isinstance(item, Sequence) and item.owner is not None:
            passes_policies = self.is_shut_out(self._objects.get(item.owner[0]))
        return is_of_level(self.level, privilege, class_of(item)) and not (passes_policies or takes_grant(item))

    def is_granted(self, privilege: str, item: Grantable, column: int | None = None) -> bool:
        """Like may(), but without what reader, writer and admin may do without a grant."""
        return not self.names.isdisjoint(predefined_holders(privilege, item)) or any(
            self._held(privilege, item, column)
        )

    def _held(self, privilege: str, item: Grantable, column: int | None) -> Iterator[Grant]:
        return (
            grant
            for grant in grants_of(item)
            if grant.privilege == privilege and grant.role in self.names and grant.column in (0, column)
        )

    def may_grant(self, privilege: str, item: Grantable, column: int | None = None) -> bool:
        """Whether the role has the grant option for the privilege on the object, or on that column. Owners have all."""
        return self.owns(item) or any(grant.is_grantable for grant in self._held(privilege, item, column))

    def may_any(self, privilege: str, relation: Table | View) -> bool:
        """Whether the role has the privilege on the relation, or on some column."""
        return self.may(privilege, relation) or any(
            self.may(privilege, relation, column) for column in column_ids(relation)
        )

    def may_read_all_columns(self, relation: Table | View) -> bool:
        return all(self.may("select", relation, column) for column in column_ids(relation))

    def may_use(self, item: Table | View | Sequence | Function) -> bool:
        """Whether the role may name the object, which takes USAGE on its schema and CONNECT on its database."""
        return self._closed_to(item) is None

    def _closed_to(self, item: Table | View | Sequence | Function) -> Schema | Database | None:
        schema = self._objects[item.schema]
        assert isinstance(schema, Schema)
        database = self._objects[schema.database]
        assert isinstance(database, Database)
        return database if not self.may("connect", database) else None if self.may("usage", schema) else schema

    def require_use(self, item: Table | View | Sequence | Function) -> None:
        if (closed := self._closed_to(item)) is not None:
            raise denied(closed)

    def require(self, privilege: str, item: Grantable, columns: Iterable[int] | None = None) -> None:
        """Raises InsufficientPrivilege unless the role has the privilege on the object, or else on all `columns`. If
        `columns` is empty, the privilege on any one column is enough."""
        if self.may(privilege, item):
            return
        if isinstance(item, Function) and not item.is_revoked:
            raise denied(item, "PUBLIC may not execute a new function here; its owner can GRANT EXECUTE on it.")
        if columns is not None and isinstance(item, Table | View):
            named = list(columns)
            if not named and self.may_any(privilege, item):
                return
            if named and all(self.may(privilege, item, column) for column in named):
                return
        raise denied(item)

    def require_sequences(self, table: Table, given: Collection[int]) -> None:
        """Checks the rights for the defaults of a new row: a serial column that is not `given` uses its sequence. An
        identity column needs no right."""
        for column in table.columns:
            if column.sequence is not None and not column.identity and column.id not in given:
                sequence = self._objects[column.sequence]
                assert isinstance(sequence, Sequence)
                self.require_one(("usage", "update"), sequence)

    def require_one(self, privileges: Iterable[str], item: Grantable) -> None:
        if not any(self.may(privilege, item) for privilege in privileges):
            raise denied(item)

    def hidden_columns(self, table: Table) -> frozenset[int]:
        """Returns the ids of the columns that the role may not read."""
        return frozenset([column for column in column_ids(table) if not self.may("select", table, column)])

    # ---------------------------------------------------------------- policies

    def has_policies(self, table: Table) -> bool:
        """Whether row security applies to the role in this table, with or without a policy for it."""
        is_exempt = self._bypasses or (table.owned_by in self.names and not table.forces_row_security)
        return table.has_row_security and not is_exempt

    def is_shut_out(self, item: object) -> bool:
        """Whether this is a table whose row security lets the role change no row at all, as that of the jobs does. A
        writer's level then gives it no means to stop those who may."""
        return (
            isinstance(item, Table)
            and self.has_policies(item)
            and all(
                policy.is_restrictive or policy.command == "select" or self.names.isdisjoint(policy.roles)
                for policy in item.policies
            )
        )

    def policies(self, table: Table, command: str) -> list[Policy]:
        """Returns the policies that apply to the role for "select", "insert", "update" or "delete", sorted by name."""
        self.require_current(table)
        return sorted(
            (
                policy
                for policy in table.policies
                if policy.command in (command, "all") and not self.names.isdisjoint(policy.roles)
            ),
            key=lambda policy: policy.name,
        )

    def require_current(self, relation: Table | View) -> None:
        """Raises RetryableConflict if the relation has new rules that cannot apply to the transaction's snapshot."""
        if relation.id in self._unusable:
            raise RetryableConflict(
                f'the rules for "{relation.name}" have changed since the snapshot; run the transaction again'
            )

    def sees_all(self, table: Table) -> bool:
        """Whether the role may read every row and column, so that statistics about the table tell it nothing new."""
        return not self.hides_rows or (
            not self.has_policies(table) and self.may("select", table) and self.may_use(table)
        )

    def hides_statistics_of(self, item: Table | Sequence) -> bool:
        """Whether the statistics of the object, or its last value, would tell the role something new."""
        return (
            not self.sees_all(item)
            if isinstance(item, Table)
            else not (self.may("select", item) or self.may("usage", item))
        )

    def is_free_in(self, table: Table) -> bool:
        """Whether no rule limits what the role reads and changes in the table. A reader's session refuses changes
        itself."""
        if not self.is_limited:
            return True
        if not self.sees_all(table):
            return False
        if isinstance(self.role, Role):  # built-in roles need no grants
            return True
        uses_sequences = any(column.sequence is not None for column in table.columns)
        return not uses_sequences and all(self.may(privilege, table) for privilege in ("insert", "update", "delete"))

    def require_statistics(self, what: str, tables: Iterable[Table] | None = None) -> None:
        """Raises InsufficientPrivilege if plans and estimates would reveal something about hidden rows. `tables` are
        those that they are about; None: any table."""
        if not self.hides_rows:
            return
        named = None if tables is None else list(tables)
        is_foreign = isinstance(self.role, str) and not (all(map(self.owns, named or ())) and self.is_application)
        if is_foreign or named is None or not all(map(self.sees_all, named)):
            raise InsufficientPrivilege(f'permission denied: {what} would tell role "{self.role}" of hidden rows')

    def require_whole(self, view: View) -> None:
        """Raises InsufficientPrivilege if the view is a partition of a table whose policies apply to the role. The
        policies belong to the partitioned table, so the rows are open only through that table."""
        root = view.partition and self._objects[view.partition.root]
        if isinstance(root, Table) and self.has_policies(root):
            raise InsufficientPrivilege(
                f"permission denied for partition {view.name}: it has row security, and is "
                f"open only through table {root.name}",
                table=view.name,
            )

    def require_past(self, table: Table | View, what: str) -> None:
        """Raises InsufficientPrivilege unless the role may read earlier states, which may have rows that were hidden
        then or have been removed since."""
        is_limited_here = isinstance(self.role, str) or (isinstance(table, Table) and self.has_policies(table))
        if is_limited_here and not self.may_read_past:
            raise InsufficientPrivilege(
                f"permission denied for {what} of {table.name}: it takes ALTER ROLE {self.role} REPLICATION",
                table=table.name,
            )


def denied(item: Grantable, detail: str | None = None) -> InsufficientPrivilege:
    return InsufficientPrivilege(
        f"permission denied for {kind_of(item)} {item.name}",
        table=item.name if isinstance(item, Table | View) else None,
        detail=detail,
    )


def not_owner(item: Owned) -> InsufficientPrivilege:
    word = "table" if isinstance(item, View) and item.partition else kind_of(item)
    return InsufficientPrivilege(
        f"must be owner of {word} {item.name}", table=item.name if isinstance(item, Table | View) else None
    )


def owner_rights(catalog: Catalog, item: Owned) -> Rights | None:
    """The rights of the object's owner; None: it is the admin."""
    return rights_of(catalog, item.owned_by) if item.owned_by else None


def require_connect(catalog: Catalog, database: str) -> None:
    """Raises InsufficientPrivilege unless the running statement may read the definitions of the database. Only
    PostgreSQL's protocol has a login to a database, so other sessions can name one that is closed to them."""
    entry = catalog.database(database)
    if entry is None or entry.grants is None or (role := context.current().role) is Role.ADMIN:
        return
    if not rights_of(catalog, role).may("connect", entry):
        caller = context.caller()
        rights_of(catalog, role if caller is None else caller[0].identity.login[1]).require("connect", entry)


def usable_schemas(catalog: Catalog, role: AnyRole, database: str, search_path: Iterable[str]) -> list[str]:
    """The search path without the schemas on which the role has no USAGE."""
    if not isinstance(role, str) or (entry := catalog.database(database)) is None:
        return list(search_path)
    rights = rights_of(catalog, role)
    return [name for name in search_path if not (item := catalog.schema(entry.id, name)) or rights.may("usage", item)]
