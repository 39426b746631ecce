"""A REVOKE holds, or fails.

As in PostgreSQL, a role keeps what it also has through PUBLIC, another role or another grantor. But the built-in roles
have rights that no grant gives, and that no REVOKE can take. A statement that names such a right is refused, since its
author would believe the right gone.
"""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.query.access.usages import current_usage
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Database, DefaultGrant, Function, Grant, Grantable, Schema, Usage
from phantomdb.query.catalog.rights import is_of_level, kind_of, rights_of
from phantomdb.query.errors import InvalidGrantOperation
from phantomdb.query.roles import BUILT_IN, PUBLIC, Role, role_named


def require_revoked(catalog: Catalog, target: Grantable, revoked: Iterable[Grant]) -> None:
    """Raises InvalidGrantOperation if a built-in role, or a member of one, still has a privilege that was revoked from
    it. `catalog` is the one after the REVOKE."""
    item = current_usage(catalog, target) if isinstance(target, Usage) else catalog.objects[target.id]
    assert isinstance(item, Grantable)
    for grant in revoked:
        if grant.is_grantable or (level := _level_of(catalog, grant.role)) is None:
            continue
        rights, what = rights_of(catalog, role_named(grant.role)), f'{kind_of(item)} "{item.name}"'
        makes_collections = level is Role.WRITER and grant.privilege == "create" and isinstance(item, Schema)
        if makes_collections or rights.has_by_level(grant.privilege, item):
            raise _kept(grant, what, level, is_function=isinstance(item, Function))
        if grant.role in BUILT_IN and rights_of(catalog, PUBLIC).may(grant.privilege, item, grant.column):
            raise _kept_by_public(grant, what)


def require_revoked_by_default(catalog: Catalog, database: int, revoked: Iterable[DefaultGrant]) -> None:
    """Does require_revoked() for the objects that ALTER DEFAULT PRIVILEGES is about."""
    entry = catalog.objects[database]
    assert isinstance(entry, Database)
    for default in revoked:
        grant, kind = default.grant, default.kind
        if grant.is_grantable or (level := _level_of(catalog, grant.role)) is None:
            continue
        of_public = DefaultGrant(kind, Grant(PUBLIC, grant.privilege), 0, default.creator, is_revoked=True)
        is_open = of_public not in entry.default_grants
        if is_of_level(level, grant.privilege, kind) and (kind != "function" or is_open):
            raise _kept(grant, f"new {kind}s", level, is_function=kind == "function")
        if kind == "type" and grant.role in BUILT_IN and is_open:
            raise _kept_by_public(grant, "new types")


def require_separable(role: str, member: str) -> None:
    """Raises InvalidGrantOperation if a built-in role is to lose one that it includes."""
    if role in BUILT_IN and member in BUILT_IN and BUILT_IN[role] <= BUILT_IN[member]:
        raise InvalidGrantOperation(
            f'cannot revoke role "{role}" from the built-in role "{member}", which includes it', detail=_advice(member)
        )


def _level_of(catalog: Catalog, name: str) -> Role | None:
    """The highest built-in role that a role is, or inherits from."""
    return rights_of(catalog, role_named(name)).level if name in BUILT_IN or catalog.role(name) else None


def _advice(level: object) -> str:
    return f"Give the key or user a role of CREATE ROLE in place of {level}, and grant that role what it needs."


def _kept(grant: Grant, what: str, level: Role, *, is_function: bool) -> InvalidGrantOperation:
    is_member = grant.role not in BUILT_IN
    advice = f"REVOKE {level} FROM the role, and grant it what it needs." if is_member else _advice(level)
    return InvalidGrantOperation(
        f'cannot revoke {grant.privilege.upper()} on {what} from role "{grant.role}": '
        f"{f'as a member of {level} it' if is_member else 'it is built in, and'} needs no grant for that",
        detail="Revoke EXECUTE from PUBLIC first; readers and writers then need a grant." if is_function else advice,
    )


def _kept_by_public(grant: Grant, what: str) -> InvalidGrantOperation:
    return InvalidGrantOperation(
        f'cannot revoke {grant.privilege.upper()} on {what} from role "{grant.role}": it has that through PUBLIC',
        detail="Revoke it from PUBLIC, and grant it to the roles that need it.",
    )
