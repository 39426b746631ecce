"""CREATE, ALTER and DROP ROLE; GRANT and REVOKE of roles; DROP OWNED and REASSIGN OWNED."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import option_flag, option_text, options
from phantomdb.frontends.sql.definitions.steps import Work
from phantomdb.frontends.sql.syntax.parse import Node
from phantomdb.plugin.access import (
    OWNER,
    PUBLIC,
    add_member,
    create_role,
    drop_owned,
    drop_role,
    remove_member,
    rename_role,
    require_role,
    role_definition,
    role_exists,
)
from phantomdb.plugin.catalog import Catalog
from phantomdb.plugin.ddl import Change
from phantomdb.plugin.errors import FeatureNotSupported, UndefinedObject

_ATTRIBUTES = {
    "inherit": "inherits",
    "bypassrls": "bypasses_policies",
    "isreplication": "reads_past",
    "canlogin": "can_log_in",
}
_OF_THE_ADMIN = {"superuser": "SUPERUSER", "createdb": "CREATEDB", "createrole": "CREATEROLE"}
_OF_PASSWORDS = {"password": "PASSWORD", "validUntil": "VALID UNTIL"}


def add(work: Work, change: Callable[[Catalog], Catalog]) -> None:
    work.add(lambda catalog: Change(change(catalog)))


def name_of(specification: Node) -> str:
    """The role that a RoleSpec names. CURRENT_USER is the owner, since only the admin changes definitions."""
    body = specification.get("RoleSpec", specification)
    names: dict[str, str] = {"ROLESPEC_CSTRING": body.get("rolename", ""), "ROLESPEC_PUBLIC": PUBLIC}
    return names.get(body["roletype"], OWNER)


def grantees(work: Work, specifications: list[Node]) -> list[str]:
    """Roles that exist, or PUBLIC. UndefinedObject."""
    names = list(dict.fromkeys(map(name_of, specifications)))
    for name in names:
        if name != PUBLIC:
            require_role(work.names.catalog, name)
    return names


def require_grantor(work: Work, node: Node) -> None:
    """GRANTED BY: every grant is the admin's."""
    if "grantor" in node:
        require_role(work.names.catalog, name_of(node["grantor"]))
        work.notice("GRANTED BY has no effect here: every grant is the admin's")


def bind_create_role(work: Work, node: Node) -> None:
    work.definition.tag = "CREATE ROLE"
    add(work, partial(create_role, name=node["role"]))
    chosen = options(node.get("options", ()))
    if node["stmt_type"] == "ROLESTMT_USER":
        chosen.setdefault("canlogin", {"defname": "canlogin"})
    _bind_options(work, node["role"], chosen, adds=True)


def bind_alter_role(work: Work, node: Node) -> None:
    work.definition.tag = "ALTER ROLE"
    name = name_of(node["role"])
    require_role(work.names.catalog, name)
    _bind_options(work, name, options(node.get("options", ())), adds=node.get("action") != -1)


def _bind_options(work: Work, name: str, chosen: dict[str, Node], *, adds: bool) -> None:
    attributes: dict[str, Any] = {
        _ATTRIBUTES[option]: option_flag(value) for option, value in chosen.items() if option in _ATTRIBUTES
    }
    if attributes:
        add(work, lambda catalog: catalog.with_object(replace(role_definition(catalog, name), **attributes)))
    for option, value in chosen.items():
        position = value.get("location")
        if option in _OF_THE_ADMIN and option_flag(value):
            raise FeatureNotSupported(
                f"{_OF_THE_ADMIN[option]} is not supported: only the role admin changes definitions", position=position
            )
        if option in _OF_PASSWORDS and "arg" in value:
            raise FeatureNotSupported(
                f"{_OF_PASSWORDS[option]} is not supported: users log in by keys and tokens; see "
                f"phantomdb keys add --role {name}",
                position=position,
            )
        if option == "connectionlimit" and option_text(value) != "-1":
            raise FeatureNotSupported(
                "CONNECTION LIMIT is not supported: the options of the server limit each key", position=position
            )
        if option == "adminmembers":
            raise _admin_option(position)
        for other in map(name_of, value["arg"]["List"]["items"]) if option in ("addroleto", "rolemembers") else ():
            role, member = (other, name) if option == "addroleto" else (name, other)
            add(work, partial(add_member if adds else remove_member, role=role, member=member))


def _admin_option(position: int | None) -> FeatureNotSupported:
    return FeatureNotSupported("ADMIN OPTION is not supported: only the role admin grants roles", position=position)


def bind_grant_role(work: Work, node: Node) -> None:
    is_grant = "is_grant" in node
    work.definition.tag = "GRANT ROLE" if is_grant else "REVOKE ROLE"
    require_grantor(work, node)
    for option, value in options(node.get("opt", ())).items():
        if option == "admin" and not is_grant:  # REVOKE ADMIN OPTION FOR: nobody has it
            return
        if option == "admin" and option_flag(value):
            raise _admin_option(value.get("location"))
        if option != "admin" and not (is_grant and option_flag(value)):
            raise FeatureNotSupported(
                f"{option.upper()} FALSE of one membership is not supported; a role can have NOINHERIT",
                position=value.get("location"),
            )
    for granted in node["granted_roles"]:
        for member in map(name_of, node["grantee_roles"]):
            add(
                work,
                partial(
                    add_member if is_grant else remove_member, role=granted["AccessPriv"]["priv_name"], member=member
                ),
            )


def bind_drop_role(work: Work, node: Node) -> None:
    work.definition.tag = "DROP ROLE"
    for name in dict.fromkeys(map(name_of, node["roles"])):
        if role_exists(work.names.catalog, name):
            add(work, partial(drop_role, name=name))
        elif "missing_ok" in node:
            work.notice(f'role "{name}" does not exist, skipping')
        else:
            raise UndefinedObject(f'role "{name}" does not exist')


def bind_rename_role(work: Work, node: Node) -> None:
    work.definition.tag = "ALTER ROLE"
    add(work, partial(rename_role, name=node["subname"], new_name=node["newname"]))


def bind_drop_owned(work: Work, node: Node) -> None:
    for name in map(name_of, node["roles"]):
        add(work, partial(drop_owned, name=name))


def bind_reassign_owned(work: Work, node: Node) -> None:
    grantees(work, [*node["roles"], node["newrole"]])
    work.notice(f'REASSIGN OWNED has no effect here: "{OWNER}" owns all objects')


def bind_role_setting(_work: Work, _node: Node) -> None:
    raise FeatureNotSupported("ALTER ROLE ... SET is not supported; SET it in the session")
