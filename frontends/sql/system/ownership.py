"""The owners of objects, the roles and their rights, as the system tables show them."""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.frontends.sql.system.oids import OWNER, OWNER_NAME, hashed_oid
from phantomdb.frontends.sql.system.table import VirtualContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    CatalogObject,
    Function,
    Grant,
    Owned,
    RoleDefinition,
    Schema,
    Securable,
    Table,
    Usage,
    View,
)
from phantomdb.query.catalog.privileges import PRIVILEGES, class_of
from phantomdb.query.catalog.rights import Rights, grants_of, rights_of
from phantomdb.query.context import current
from phantomdb.query.roles import BUILT_IN, PREDEFINED, PUBLIC, Role
from phantomdb.query.types.user_oids import id_of, oid

_BUILT_IN_OIDS = {name: hashed_oid("role", name) for name in (*BUILT_IN, *PREDEFINED)}
_BUILT_IN_NAMES = {OWNER: OWNER_NAME} | {number: name for name, number in _BUILT_IN_OIDS.items()}


def owned(catalog: Catalog, item: CatalogObject, prefix: str) -> dict[str, object]:
    """The columns for owner and rights, whose names begin with `prefix`."""
    return {f"{prefix}owner": owner_oid(catalog, item), f"{prefix}acl": acl_of(catalog, item)}


def owner_of(catalog: Catalog, item: CatalogObject) -> str:
    """The name of the role that owns the object. `item` may be a copy, or a partition that is shown as a table."""
    stored = catalog.get(item.id)
    return stored.owned_by if isinstance(stored, Owned) and stored.owned_by else OWNER_NAME


def owner_oid(catalog: Catalog, item: CatalogObject) -> int:
    return role_oid(catalog, owner_of(catalog, item))


def role_oid(catalog: Catalog, name: str) -> int:
    """Returns the oid of a role that can own objects."""
    return OWNER if (role := catalog.role(name)) is None else oid(role.id)


def owner_name(context: VirtualContext, item: CatalogObject) -> str:
    """An admin is the owner of the admin's objects, whatever its key is called."""
    if (owner := owner_of(context.catalog, item)) != OWNER_NAME:
        return owner
    return context.user if current().role is Role.ADMIN else OWNER_NAME


def current_rights(catalog: Catalog) -> Rights:
    """Returns the rights of the running statement's role."""
    return rights_of(catalog, current().role)


def role_oids(catalog: Catalog) -> dict[str, int]:
    """All roles by their names."""
    return {OWNER_NAME: OWNER} | {role.name: oid(role.id) for role in catalog.roles()} | _BUILT_IN_OIDS


def is_role(catalog: Catalog, name: str) -> bool:
    """Whether role_oids() has the name."""
    return name == OWNER_NAME or name in _BUILT_IN_OIDS or catalog.role(name) is not None


def role_with_oid(catalog: Catalog, number: int) -> str | None:
    """The inverse of role_oids()."""
    role = catalog.get(id_of(number))
    return role.name if isinstance(role, RoleDefinition) else _BUILT_IN_NAMES.get(number)


def acl_of(catalog: Catalog, item: CatalogObject, column: int = 0) -> list[str] | None:
    """The rights on an object or its column; None: those of acldefault()."""
    stored = catalog.get(item.id)  # a partition is shown as a table
    is_public = isinstance(stored, Schema) and stored.name == DEFAULT_SCHEMA
    is_revoked = isinstance(stored, Function) and stored.is_revoked
    if not isinstance(stored, Securable) or (stored.grants is None and not is_public and not is_revoked):
        return None
    grants = [grant for grant in grants_of(stored) if grant.column == column]
    if column:
        return acl_items("column", grants, stored.owned_by or OWNER_NAME) or None
    if stored.owned_by:
        return acl_items(class_of(stored), grants, stored.owned_by)
    of_owner = [Grant(OWNER_NAME, privilege) for privilege in PRIVILEGES[class_of(stored)]]
    return acl_items(class_of(stored), [*of_owner, *grants]) if grants or not isinstance(stored, Table | View) else None


def usage_acl(usage: Usage) -> list[str] | None:
    """acl_of() for a type or language."""
    if usage.grants is None:
        return None
    grants = list(usage.grants)
    if not usage.owned_by:  # as in PostgreSQL, the owner follows PUBLIC
        grants.insert(int(grants[:1] == [Grant(PUBLIC, "usage")]), Grant(OWNER_NAME, "usage"))
    return acl_items(class_of(usage), grants, usage.owned_by or OWNER_NAME)


def acl_items(kind: str, grants: Iterable[Grant], owner: str = OWNER_NAME) -> list[str]:
    """Such as "member=ar*w/phantomdb", where a star is the grant option. `kind`: a key of PRIVILEGES."""
    held: dict[tuple[str, str], dict[str, str]] = {}
    for grant in grants:
        held.setdefault((grant.role, grant.grantor or owner), {})[grant.privilege] = "*" * grant.is_grantable
    return [
        f"{quoted(role)}={''.join(letter + stars[name] for name, letter in PRIVILEGES[kind].items() if name in stars)}/"
        f"{quoted(grantor)}"
        for (role, grantor), stars in held.items()
    ]


def quoted(role: str) -> str:
    """The name as a list of rights has it."""
    is_plain = role.isascii() and role.replace("_", "a").isalnum()
    return "" if role == PUBLIC else role if is_plain else '"' + role.replace('"', '""') + '"'
