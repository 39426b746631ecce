"""GRANT and REVOKE on objects, and ALTER DEFAULT PRIVILEGES."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.access.roles import (
    add,
    current_role,
    grantees,
    name_of,
    named_grantor,
    owner_named,
    specifications_in,
)
from phantomdb.frontends.sql.binding.names import SYSTEM_SCHEMAS
from phantomdb.frontends.sql.definitions.alterations import find
from phantomdb.frontends.sql.definitions.databases import database_named
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, options
from phantomdb.frontends.sql.definitions.objects import find_object
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.routines.definitions import KINDS, existing_function
from phantomdb.frontends.sql.syntax.parse import names_of, text_of
from phantomdb.frontends.sql.system.types import oid_of_name
from phantomdb.query.access.grants import with_default_grants, with_grants_on
from phantomdb.query.access.revocations import require_revoked, require_revoked_by_default
from phantomdb.query.access.roles import ADMINS
from phantomdb.query.access.usages import LANGUAGES, language_usage, type_usage
from phantomdb.query.catalog.extensions import extensions_with_function
from phantomdb.query.catalog.objects import (
    Database,
    DefaultGrant,
    Domain,
    Grant,
    Grantable,
    Schema,
    Sequence,
    Table,
    Usage,
    View,
)
from phantomdb.query.catalog.privileges import PRIVILEGES, class_of
from phantomdb.query.catalog.rights import column_ids, denied, grants_of, memberships, rights_of
from phantomdb.query.errors import (
    FeatureNotSupported,
    InsufficientPrivilege,
    InvalidGrantOperation,
    SyntaxFailure,
    UndefinedColumn,
    UndefinedFunction,
    UndefinedObject,
    WrongObjectType,
)
from phantomdb.query.functions.registry import overloads
from phantomdb.query.roles import OWNER, PUBLIC, Role
from phantomdb.query.state.notices import warning

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.catalog import Catalog

_CLASSES = {
    "OBJECT_TABLE": "table",
    "OBJECT_SEQUENCE": "sequence",
    "OBJECT_SCHEMA": "schema",
    "OBJECT_DATABASE": "database",
    "OBJECT_TYPE": "type",
    "OBJECT_DOMAIN": "type",
    "OBJECT_LANGUAGE": "language",
    **dict.fromkeys(KINDS, "function"),
}
_OTHER_LANGUAGES = "c internal plperl plperlu plpython3u pltcl pltclu plv8".split()  # which a dump may name
_KNOWN = {privilege for privileges in PRIVILEGES.values() for privilege in privileges}


def bind_grant(ddl: DdlContext, node: pg.GrantStmt) -> None:
    """Binds GRANT and REVOKE of privileges."""
    is_grant = "is_grant" in node
    ddl.definition.tag = "GRANT" if is_grant else "REVOKE"
    named, cascade = named_grantor(ddl, node), node["behavior"] == "DROP_CASCADE"
    roles = _roles(ddl, node)
    for item in _objects(ddl, node):
        by_column: dict[int, list[str]] = {}
        for privilege, column in dict.fromkeys(_privileges(ddl, node, class_of(item), item)):
            by_column.setdefault(column, []).append(privilege)
        grants = []
        for column, wanted in by_column.items():
            grantor, allowed = _grantor(ddl, item, column, wanted, named, is_grant=is_grant)
            if allowed != wanted:
                _report_missing_option(ddl, node, item, column, has_some=bool(allowed))
            grants += [Grant(role, name, column, grantor, "grant_option" in node) for role in roles for name in allowed]
        add(ddl, partial(with_grants_on, target=item, grants=grants, are_granted=is_grant, cascade=cascade))
        if not is_grant:
            _check(ddl, partial(require_revoked, target=item, revoked=grants))
        elif grants and isinstance(item, Table | View):
            _warn_of_hidden_rows(ddl, item)


def _check(ddl: DdlContext, require: Callable[[Catalog], None]) -> None:
    """Adds a step that tests the result of those before it."""

    def step(catalog: Catalog) -> Catalog:
        require(catalog)
        return catalog

    add(ddl, step)


def _grantor(
    ddl: DdlContext, item: Grantable, column: int, wanted: list[str], named: str | None, *, is_grant: bool
) -> tuple[str, list[str]]:
    """Returns the role in whose name the session grants or revokes, which is empty for the owner, and the `wanted`
    privileges for which it has the option. As in PostgreSQL, that is the nearest of the session's roles with the most
    options. `named`: the role of GRANTED BY."""
    rights, owner = ddl.rights, item.owned_by or OWNER
    reaches_columns = not is_grant and not column
    held = {
        (grant.role, grant.privilege)
        for grant in grants_of(item)
        if grant.is_grantable and (grant.column in (0, column) or reaches_columns)
    }

    def allowed(role: str) -> list[str]:
        return [name for name in wanted if role == owner or (role, name) in held]

    if rights is not None and not rights.owns(item) and not isinstance(item, Schema | Database | Usage):
        rights.require_use(item)
    roles = [owner] if rights is None else list(memberships(ddl.names.catalog, str(rights.role), only_inherited=True))
    if named is not None:
        if allowed(named) and (rights is None or named in roles):
            roles = [named]
        else:
            text = f'GRANTED BY has no effect on "{item.name}": it takes a role of yours with the grant option'
            if not is_grant:
                raise InvalidGrantOperation(text, detail="Without the clause, REVOKE removes your own grants.")
            ddl.notice(warning(text))
    best = max(roles, key=lambda role: len(allowed(role)))
    return "" if best == owner else best, allowed(best)


def _report_missing_option(
    ddl: DdlContext, node: pg.GrantStmt, item: Grantable, column: int, *, has_some: bool
) -> None:
    """Warns that the session lacks a grant option. As in PostgreSQL, ALL means those that it has. A REVOKE, and a role
    without any privilege, get InsufficientPrivilege."""
    if has_some and "privileges" not in node:
        return
    privileges, rights = PRIVILEGES["column" if column else class_of(item)], ddl.rights
    if not has_some and rights is not None and not any(rights.may(name, item, column) for name in privileges):
        raise denied(item)
    target = f'"{item.name}"'
    if column and isinstance(item, Table | View):
        name = item.column_names[column - 1] if isinstance(item, View) else item.column_by_id(column).name
        target = f'column "{name}" of relation {target}'
    amount = "not all" if has_some else "no"
    if "is_grant" not in node:
        raise InsufficientPrivilege(f"{amount} privileges could be revoked for {target}: that takes their grant option")
    ddl.notice(warning(f"{amount} privileges were granted for {target}", "01007"))


def _creators(ddl: DdlContext, chosen: dict[str, pg.DefElem]) -> list[str]:
    """Returns the roles behind FOR ROLE, or else the current one. The admin is an empty name."""
    written = specifications_in(chosen["roles"]["arg"]["List"]["items"]) if "roles" in chosen else []
    named = list(map(name_of, written)) or [current_role()]
    owners = [owner_named(ddl, name) for name in named]
    for owner in owners:
        ddl.require_member(owner, f'must be member of role "{owner}"')
    return ["" if owner == OWNER else owner for owner in owners]


def bind_default_privileges(ddl: DdlContext, node: pg.AlterDefaultPrivilegesStmt) -> None:
    """Binds ALTER DEFAULT PRIVILEGES."""
    ddl.definition.tag = "ALTER DEFAULT PRIVILEGES"
    action, chosen = node["action"], options(node.get("options", ()))
    roles = _roles(ddl, action)
    creators = _creators(ddl, chosen)
    kind, schemas = _CLASSES[action["objtype"]], [0]
    if "schemas" in chosen:
        if kind == "schema":
            raise InvalidGrantOperation("cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
        schemas = [ddl.names.schema(name).id for name in names_of(chosen["schemas"]["arg"]["List"]["items"])]
    defaults = [
        DefaultGrant(kind, Grant(role, privilege, is_grantable="grant_option" in action), schema, creator)
        for creator in creators
        for schema in schemas
        for role in roles
        for privilege, _ in _privileges(ddl, action, kind, None)
    ]
    database = ddl.names.database.id
    add(ddl, partial(with_default_grants, database=database, are_granted="is_grant" in action, defaults=defaults))
    if "is_grant" not in action:
        _check(ddl, partial(require_revoked_by_default, database=database, revoked=defaults))


def _roles(ddl: DdlContext, node: pg.GrantStmt) -> list[str]:
    """Returns the roles whose grants change."""
    kind, roles = node["objtype"], grantees(ddl, node["grantees"])
    if kind not in _CLASSES:
        raise FeatureNotSupported(f"privileges on {kind.removeprefix('OBJECT_').replace('_', ' ')} are not supported")
    if "grant_option" in node and "is_grant" in node and PUBLIC in roles:
        raise InvalidGrantOperation("grant options can only be granted to roles")
    if "is_grant" not in node and str(Role.ADMIN) in roles and not ddl.is_restoring:
        raise InvalidGrantOperation(
            'cannot revoke from role "admin": it is built in, and may do everything',
            detail="Give the key or user a role of CREATE ROLE in place of admin, and grant that role what it needs.",
        )
    return [role for role in roles if role not in ADMINS]


def _objects(ddl: DdlContext, node: pg.GrantStmt) -> Iterator[Grantable]:
    kind, names, catalog = node["objtype"], ddl.names, ddl.names.catalog
    for item in node["objects"]:
        if (name := _system_name(ddl, node, item)) is not None:
            _require_open(ddl, node, name)
        elif node["targtype"] == "ACL_TARGET_ALL_IN_SCHEMA":
            schema = names.schema(text_of(item)).id
            if kind in KINDS:
                yield from (
                    function
                    for function in catalog.functions(schema)
                    if kind == "OBJECT_ROUTINE" or function.is_procedure is (kind == "OBJECT_PROCEDURE")
                )
            else:
                yield from (
                    relation
                    for relation in catalog.relations(schema)
                    if isinstance(relation, Sequence) is (kind == "OBJECT_SEQUENCE")
                )
        elif kind in KINDS:
            yield from _function(ddl, node, item["ObjectWithArgs"])
        elif _CLASSES[kind] == "type":
            yield _type(ddl, kind, item)
        elif kind == "OBJECT_LANGUAGE":
            if (language := text_of(item)) in LANGUAGES:
                yield language_usage(names.database, language)
            elif language in _OTHER_LANGUAGES or ddl.is_restoring:
                ddl.notice(f'privileges on language "{language}" have no effect here: no role can use it')
            else:
                raise UndefinedObject(f'language "{language}" does not exist')
        elif kind == "OBJECT_SCHEMA":
            yield names.schema(text_of(item))
        elif kind == "OBJECT_DATABASE":
            yield database_named(ddl, text_of(item))
        else:
            relation = find(ddl, QualifiedName.of(ddl.names, item["RangeVar"]), False)
            assert relation is not None
            if kind == "OBJECT_SEQUENCE" and not isinstance(relation, Sequence):
                raise WrongObjectType(f'"{relation.name}" is not a sequence', table=relation.name)
            yield relation


def _function(ddl: DdlContext, node: pg.GrantStmt, named: pg.ObjectWithArgs) -> Iterator[Grantable]:
    """Yields the function, unless it is built in. A grant on such a one passes, but a REVOKE must not seem to hold."""
    try:
        yield existing_function(ddl, named, node["objtype"])
    except UndefinedFunction as error:
        *schemas, name = names_of(named["objname"])
        homes = {"pg_catalog", *[ddl.names.extensions.get(extension) for extension in extensions_with_function(name)]}
        if not (homes.issuperset(schemas) and overloads(name)):
            raise
        if "is_grant" not in node:
            error.detail = f"The privileges on the built-in function {name}() cannot be changed."
            raise
        ddl.notice(f"GRANT has no effect on the built-in function {name}(), whose privileges are fixed")


def _type(ddl: DdlContext, kind: str, node: pg.Node) -> Usage:
    """Returns the grants on a user's type, or on that of the rows of a table or view."""
    names, path = ddl.names, names_of(node["List"]["items"])
    try:
        item = find_object(ddl, "OBJECT_TYPE", node)
    except UndefinedObject:
        if (item := names.catalog.find_composite(names.path(names.schema_in(path)), path[-1])) is None:
            if oid_of_name(path[-1]) is None:
                raise
            raise FeatureNotSupported(f'the privileges on the built-in type "{path[-1]}" cannot be changed') from None
    assert item is not None
    if kind == "OBJECT_DOMAIN" and not isinstance(item, Domain):
        raise WrongObjectType(f'"{item.name}" is not a domain')
    return type_usage(names.catalog, item.id)


def _system_name(ddl: DdlContext, node: pg.GrantStmt, item: pg.Node) -> str | None:
    """Returns the name of the system's schema or table that is meant, or None if it is something else."""
    if node["targtype"] == "ACL_TARGET_ALL_IN_SCHEMA" or node["objtype"] == "OBJECT_SCHEMA":
        return text_of(item) if text_of(item) in SYSTEM_SCHEMAS else None
    if node["objtype"] != "OBJECT_TABLE":
        return None
    name = QualifiedName.of(ddl.names, item["RangeVar"])
    is_system = ddl.names.find(name.name, name.schema) is None and ddl.names.virtual(name.name, name.schema)
    return name.name if is_system else None


def _require_open(ddl: DdlContext, node: pg.GrantStmt, name: str) -> None:
    """Raises FeatureNotSupported unless the statement only grants reading a system table or schema. Every role reads
    the system's tables, so a grant of that is done already, and nothing else is possible."""
    named = {entry["AccessPriv"].get("priv_name") for entry in node.get("privileges", ())}
    if "is_grant" not in node or not named or not named <= {"select", "usage"}:
        raise FeatureNotSupported(f'the privileges on "{name}" cannot be changed: every role reads it, none changes it')
    ddl.notice(f'every role may read "{name}" already')


def _privileges(ddl: DdlContext, node: pg.GrantStmt, kind: str, item: Grantable | None) -> Iterator[tuple[str, int]]:
    """Yields (privilege, column or 0) of each that the statement names."""
    for named in [entry["AccessPriv"] for entry in node.get("privileges", ())] or [{}]:
        privilege = named.get("priv_name", "")
        privilege = "temporary" if privilege == "temp" else privilege
        allowed = PRIVILEGES["column" if "cols" in named else kind]
        if privilege and privilege not in _KNOWN:
            raise SyntaxFailure(f'unrecognized privilege type "{privilege}"')
        if privilege and privilege not in allowed:
            if kind == "sequence" and privilege in PRIVILEGES[_CLASSES[node["objtype"]]] and item is not None:
                ddl.notice(f'sequence "{item.name}" only supports USAGE, SELECT, and UPDATE privileges')
                continue
            raise InvalidGrantOperation(
                f"invalid privilege type {privilege.upper()} for {'column' if 'cols' in named else kind}"
            )
        for column in [_column(item, name) for name in names_of(named["cols"])] if "cols" in named else [0]:
            yield from ((one, column) for one in ([privilege] if privilege else allowed))


def _column(item: Grantable | None, name: str) -> int:
    if not isinstance(item, Table | View):
        raise InvalidGrantOperation("column privileges are only valid for relations")
    if isinstance(item, Table) and item.is_flexible:
        raise FeatureNotSupported(
            f'privileges on the fields of collection "{item.name}" are not supported; grant a '
            "view that has those fields",
            table=item.name,
        )
    names = item.column_names if isinstance(item, View) else [column.name for column in item.columns]
    if name not in names:
        raise UndefinedColumn(f'column "{name}" of relation "{item.name}" does not exist', table=item.name, column=name)
    return column_ids(item)[names.index(name)]


def _warn_of_hidden_rows(ddl: DdlContext, item: Table | View) -> None:
    view = item if isinstance(item, View) else item.materialized
    if view is None or view.is_invoker:
        return
    catalog = ddl.names.catalog
    owner = rights_of(catalog, item.owned_by or Role.ADMIN)
    below = sorted(
        table.name
        for relation in view.depends_on
        for number in catalog.tables_below(relation)
        if (table := catalog.table(number)).has_row_security and not owner.has_policies(table)
    )
    if below:
        ddl.notice(
            f'"{item.name}" shows the rows that the policies of "{below[0]}" hide, since it reads as the owner'
            + ("; ALTER VIEW ... SET (security_invoker) applies them" if item is view else "")
        )
