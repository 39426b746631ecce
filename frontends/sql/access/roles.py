"""CREATE, ALTER and DROP ROLE; GRANT and REVOKE of roles."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import connection_limit, option_flag, option_text, options
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.query import context
from phantomdb.query.access.passwords import stored_password
from phantomdb.query.access.roles import (
    ADMINS,
    add_member,
    create_role,
    drop_role,
    remove_member,
    rename_role,
    require_grantable,
    require_role,
)
from phantomdb.query.access.roles import definition_of as role_definition
from phantomdb.query.access.roles import exists as role_exists
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import FeatureNotSupported, ObjectInUse, UndefinedObject
from phantomdb.query.roles import BUILT_IN, OWNER, PREDEFINED, PUBLIC
from phantomdb.query.values import TEXT, TIMESTAMPTZ
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_ATTRIBUTES = {
    "inherit": "inherits",
    "bypassrls": "bypasses_policies",
    "isreplication": "reads_past",
    "canlogin": "can_log_in",
    "createdb": "creates_databases",
    "createrole": "creates_roles",
}


def add(ddl: DdlContext, change: Callable[[Catalog], Catalog]) -> None:
    ddl.add(lambda catalog: Change(change(catalog)))


def current_role() -> str:
    """Returns the role that owns what the session creates; the admin is OWNER."""
    role = context.current().role
    return role if isinstance(role, str) else OWNER


def specifications_in(roles: list[pg.Node]) -> list[pg.RoleSpec]:
    return [role["RoleSpec"] for role in roles]


def name_of(specification: pg.RoleSpec) -> str:
    """Returns the name of a role, which may be written as CURRENT_USER or the like."""
    if specification["roletype"] == "ROLESPEC_SESSION_USER":
        now = context.current()
        if now.session_user != now.user:
            assert isinstance(now.catalog, Catalog)
            name = str(now.session_user)
            return name if now.session_user is not None and now.catalog.role(name) is not None else OWNER
    names: dict[str, str] = {"ROLESPEC_CSTRING": specification.get("rolename", ""), "ROLESPEC_PUBLIC": PUBLIC}
    return names.get(specification["roletype"]) or current_role()


def role_in(ddl: DdlContext, specification: pg.RoleSpec) -> str:
    """Returns name_of() a role, except that "postgres" is the admin unless a role has that name. So is an admin's own
    current_user, which the system tables show it as owner and grantee."""
    name = name_of(specification)
    is_admin = (name == "postgres" and ddl.names.catalog.role(name) is None) or _is_admins_own(ddl, name)
    return OWNER if is_admin else name


def _is_admins_own(ddl: DdlContext, name: str) -> bool:
    is_role = name == PUBLIC or name in PREDEFINED or role_exists(ddl.names.catalog, name)
    return ddl.rights is None and name == context.current().user and not is_role


def owner_named(ddl: DdlContext, name: str) -> str:
    """Returns the role that is to own something; the admin is OWNER. A dump's "postgres" is the admin, unless it is a
    role that logs in. Raises UndefinedObject for a role that cannot own, since a view or function that stayed with the
    admin would pass all grants and policies."""
    catalog = ddl.names.catalog
    if name == "pg_database_owner":
        return ddl.names.database.owned_by or OWNER
    role = catalog.role(name)
    if name in ADMINS or _is_admins_own(ddl, name) or (name == "postgres" and not (role and role.can_log_in)):
        return OWNER
    if role is not None and name not in BUILT_IN:
        return name
    reason = "can own nothing" if name in BUILT_IN or name in PREDEFINED else "does not exist"
    raise UndefinedObject(f'role "{name}" {reason}', detail="Name a role of CREATE ROLE, or dump with --no-owner.")


def grantees(ddl: DdlContext, roles: list[pg.Node]) -> list[str]:
    """Returns the names of the roles, which may be PUBLIC or predefined. May raise UndefinedObject."""
    names = list(dict.fromkeys(map(partial(role_in, ddl), specifications_in(roles))))
    for name in names:
        if name != PUBLIC:
            require_grantable(ddl.names.catalog, name)
    return names


def named_grantor(ddl: DdlContext, node: pg.GrantStmt | pg.GrantRoleStmt) -> str | None:
    """Returns the role of GRANTED BY; None if that is the current one, or there is no such clause. May raise
    UndefinedObject."""
    if "grantor" not in node:
        return None
    require_grantable(ddl.names.catalog, name := role_in(ddl, node["grantor"]))
    return None if name == current_role() else name


def bind_create_role(ddl: DdlContext, node: pg.CreateRoleStmt) -> None:
    ddl.definition.tag = "CREATE ROLE"
    add(ddl, partial(create_role, name=node["role"], creator=0 if ddl.rights is None else ddl.rights.role_id))
    chosen = options(node.get("options", ()))
    if node["stmt_type"] == "ROLESTMT_USER":
        chosen.setdefault("canlogin", {"defname": "canlogin"})
    _bind_options(ddl, node["role"], chosen, adds=True)


def bind_alter_role(ddl: DdlContext, node: pg.AlterRoleStmt) -> None:
    ddl.definition.tag = "ALTER ROLE"
    name = role_in(ddl, node["role"])
    require_role(ddl.names.catalog, name)
    chosen = options(node.get("options", ()))
    if "rolemembers" not in chosen:
        require_alterable(ddl, name)
    elif ddl.rights is not None:  # ALTER GROUP
        ddl.rights.require_admin_option(name)
    _bind_options(ddl, name, chosen, adds=node.get("action") != -1)


def _bind_options(ddl: DdlContext, name: str, chosen: dict[str, pg.DefElem], *, adds: bool) -> None:
    attributes: dict[str, Any] = {
        _ATTRIBUTES[option]: option_flag(value) for option, value in chosen.items() if option in _ATTRIBUTES
    }
    if "password" in chosen:
        text = option_text(chosen["password"]) if "arg" in chosen["password"] else None
        if text == "":
            ddl.notice("empty string is not a valid password, clearing password")
        attributes["password"] = stored_password(text) if text else ""
    if "validUntil" in chosen:
        attributes["valid_until"] = caster(TEXT, TIMESTAMPTZ, True)(option_text(chosen["validUntil"]))
    if "connectionlimit" in chosen:
        attributes["connection_limit"] = connection_limit(chosen["connectionlimit"])
    if name in BUILT_IN and attributes.get("connection_limit", -1) >= 0:
        raise FeatureNotSupported(f'role "{name}" is built in, and has no CONNECTION LIMIT; give one to the database')
    if name in BUILT_IN and any(attributes.get(one) for one in ("password", "creates_databases", "creates_roles")):
        raise FeatureNotSupported(
            f'role "{name}" is built in, and has no password, CREATEDB or CREATEROLE; choose another name'
        )
    if attributes:
        add(ddl, partial(_with_attributes, name=name, attributes=attributes))
    for option, value in chosen.items():
        position = value.get("location")
        if option == "superuser" and option_flag(value):
            raise FeatureNotSupported(
                "SUPERUSER is not supported: that is for keys with the role admin. An application's "
                "user needs to own its database, and CREATEDB or CREATEROLE if it makes databases or roles",
                position=position,
            )
        if option == "superuser" and name in ADMINS:
            raise FeatureNotSupported(
                "the admin may do everything, and cannot be NOSUPERUSER; use a role of CREATE ROLE"
            )
        for named in value["arg"]["List"]["items"] if option in ("addroleto", "rolemembers", "adminmembers") else ():
            other = role_in(ddl, named["RoleSpec"])
            role, member = (other, name) if option == "addroleto" else (name, other)
            _change_member(ddl, role, member, adds=adds, is_of_option=option == "adminmembers")


def _with_attributes(catalog: Catalog, name: str, attributes: dict[str, Any]) -> Catalog:
    old = role_definition(catalog, name)
    new = replace(old, **attributes)
    return catalog.with_object(replace(new, had_password=not new.password and (old.had_password or bool(old.password))))


def _change_member(ddl: DdlContext, role: str, member: str, *, adds: bool, is_of_option: bool) -> None:
    """Grants or revokes a role. `is_of_option`: the statement says WITH ADMIN OPTION, or ADMIN OPTION FOR."""
    if adds:
        add(ddl, partial(add_member, role=role, member=member, is_admin=is_of_option))
    else:
        add(
            ddl, partial(remove_member, role=role, member=member, only_option=is_of_option, by_admin=ddl.rights is None)
        )


def bind_grant_role(ddl: DdlContext, node: pg.GrantRoleStmt) -> None:
    is_grant = "is_grant" in node
    ddl.definition.tag = "GRANT ROLE" if is_grant else "REVOKE ROLE"
    if named_grantor(ddl, node):
        ddl.notice("GRANTED BY has no effect here: the grantors of roles are not recorded")
    chosen = options(node.get("opt", ()))
    for option, value in chosen.items():
        if option != "admin" and not (is_grant and option_flag(value)):
            raise FeatureNotSupported(
                f"{option.upper()} FALSE of one membership is not supported; a role can have NOINHERIT",
                position=value.get("location"),
            )
    for role in (granted["AccessPriv"]["priv_name"] for granted in node["granted_roles"]):
        require_grantable(ddl.names.catalog, role)
        if ddl.rights is not None:
            ddl.rights.require_admin_option(role)
        for member in map(partial(role_in, ddl), specifications_in(node["grantee_roles"])):
            _change_member(ddl, role, member, adds=is_grant, is_of_option="admin" in chosen)
            if is_grant and "admin" in chosen and not option_flag(chosen["admin"]):
                _change_member(ddl, role, member, adds=False, is_of_option=True)


def bind_drop_role(ddl: DdlContext, node: pg.DropRoleStmt) -> None:
    ddl.definition.tag = "DROP ROLE"
    for name in dict.fromkeys(map(name_of, specifications_in(node["roles"]))):
        if role_exists(ddl.names.catalog, name):
            if ddl.rights is not None and ddl.rights.creates_roles and name == ddl.rights.role:
                raise ObjectInUse("current user cannot be dropped")
            add(ddl, partial(drop_role, name=name))
        elif "missing_ok" in node:
            ddl.notice(f'role "{name}" does not exist, skipping')
        else:
            raise UndefinedObject(f'role "{name}" does not exist')


def bind_rename_role(ddl: DdlContext, node: pg.RenameStmt) -> None:
    ddl.definition.tag = "ALTER ROLE"
    add(ddl, partial(rename_role, name=node["subname"], new_name=node["newname"]))


def require_alterable(ddl: DdlContext, name: str) -> None:
    """Raises InsufficientPrivilege if a role alters another one that it does not manage."""
    if ddl.rights is not None and name != ddl.rights.role:
        ddl.rights.require_managing(name, "alter")
