"""The owners of objects, the roles and their rights, as the system tables show them."""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.core.access.grants import PRIVILEGES, class_of
from phantomdb.core.access.rights import Rights, grants_of, rights_of
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import CatalogObject, Grant, Schema, Securable, Table, View
from phantomdb.core.catalog.system.oids import OWNER, OWNER_NAME, hashed_oid, oid
from phantomdb.core.catalog.system.table import VirtualContext
from phantomdb.core.context import current
from phantomdb.core.roles import BUILT_IN, PUBLIC, Role


def owned(catalog: Catalog, item: CatalogObject, prefix: str) -> dict[str, object]:
    """The columns for owner and rights, whose names begin with `prefix`."""
    return {f"{prefix}owner": OWNER, f"{prefix}acl": acl_of(catalog, item)}


def owner_name(context: VirtualContext, _item: CatalogObject) -> str:
    """An admin is the owner, whatever its key is called."""
    return context.user if current().role is Role.ADMIN else OWNER_NAME


def current_rights(catalog: Catalog) -> Rights:
    """Those of the running statement."""
    return rights_of(catalog, current().role)


def role_oids(catalog: Catalog) -> dict[str, int]:
    """All roles by their names."""
    return (
        {OWNER_NAME: OWNER}
        | {role.name: oid(role.id) for role in catalog.roles()}
        | {name: hashed_oid("role", name) for name in BUILT_IN}
    )


def acl_of(catalog: Catalog, item: CatalogObject, column: int = 0) -> list[str] | None:
    """The rights on an object or its column; None: those of acldefault()."""
    stored = catalog.get(item.id)  # a partition is shown as a table
    if not isinstance(stored, Securable) or (
        stored.grants is None and not (isinstance(stored, Schema) and grants_of(stored))
    ):
        return None
    grants = [grant for grant in grants_of(stored) if grant.column == column]
    if column:
        return acl_items("column", grants) or None
    of_owner = [Grant(OWNER_NAME, privilege) for privilege in PRIVILEGES[class_of(stored)]]
    return acl_items(class_of(stored), [*of_owner, *grants]) if grants or not isinstance(stored, Table | View) else None


def acl_items(kind: str, grants: Iterable[Grant]) -> list[str]:
    """Such as "member=arw/phantomdb". `kind`: a key of PRIVILEGES."""
    held: dict[str, set[str]] = {}
    for grant in grants:
        held.setdefault(grant.role, set()).add(grant.privilege)
    return [
        f"{_quoted(role)}={''.join(letter for name, letter in PRIVILEGES[kind].items() if name in privileges)}/"
        f"{OWNER_NAME}"
        for role, privileges in held.items()
    ]


def _quoted(role: str) -> str:
    is_plain = role.isascii() and role.replace("_", "a").isalnum()
    return "" if role == PUBLIC else role if is_plain else '"' + role.replace('"', '""') + '"'
