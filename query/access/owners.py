"""Who owns an object, as functions of the catalog: new objects, OWNER TO, REASSIGN OWNED and DROP OWNED.

An object's `owned_by` is the name of a role, or empty for the admin. A step of a definition need not know about owners:
with_owners() completes its result. A step that gives an object to the admin writes OWNER into the field, so that one
which has merely made the object anew, and left the field empty, gives nothing away.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query.access.grant_options import merged
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    TEMPORARY_SCHEMA,
    CatalogObject,
    Database,
    Owned,
    RoleDefinition,
    Schema,
    Securable,
    Sequence,
    View,
)
from phantomdb.query.catalog.privileges import of_owner
from phantomdb.query.roles import OWNER
from phantomdb.query.types import UserRange

T = TypeVar("T", bound=Owned)


def leader_of(item: CatalogObject) -> int | None:
    """The id of the object whose owner this one always has: a partition's or a serial column's table, or the range
    type of a multirange type."""
    if isinstance(item, View) and item.partition is not None:
        return item.partition.root
    if isinstance(item, Sequence) and item.owner is not None:
        return item.owner[0]
    return item.partner if isinstance(item, UserRange) and item.is_multirange else None


def with_owners(before: Catalog, after: Catalog, creator: str) -> Catalog:
    """Gives the objects that a step has made or changed their owners. `creator`: the role; empty for the admin."""
    changed = [
        item
        for item in map(after.get, after.objects.differences(before.objects))
        if item is not None and not isinstance(item, RoleDefinition)
    ]
    for item in sorted(changed, key=lambda item: leader_of(item) is not None):
        old, leader = before.get(item.id), after.get(leader_of(item) or 0)
        if isinstance(old, Owned) and old.owned_by and not item.owned_by:
            item = replace(item, owned_by=old.owned_by)
        if isinstance(leader, Owned):
            item = _given(item, leader.owned_by)
        elif item.owned_by == OWNER:
            item = replace(item, owned_by="")
        elif old is None and not item.owned_by and _is_creators(before, after, item):
            item = _given(item, creator)
        if item is not after.get(item.id):
            after = after.with_object(item)
    return after


def _is_creators(before: Catalog, after: Catalog, item: Owned) -> bool:
    """Whether a new object belongs to the role that creates it. What a new database has from its template keeps its
    owner, and a session's temporary schema has none."""
    if isinstance(item, Schema) and item.name == TEMPORARY_SCHEMA:
        return False
    return isinstance(item, Database) or before.get(after.database_of(item)) is not None


def _given(item: T, owner: str) -> T:
    """Returns the item with a new owner, who gets the privileges that the old owner had. The admin has had all."""
    old = item.owned_by
    if old == owner:
        return item
    if not isinstance(item, Securable) or item.grants is None:
        return replace(item, owned_by=owner)
    own = of_owner(item, old or OWNER) if old in ("", OWNER) else [one for one in item.grants if one.role == old]
    passed = [replace(grant, role=owner) for grant in own if owner not in ("", OWNER)]
    grants = [*passed, *(grant for grant in item.grants if grant.role != old)]
    grants = [replace(grant, grantor="") if grant.grantor == owner else grant for grant in grants]
    return replace(item, owned_by=owner, grants=merged(grants))


def with_owner(catalog: Catalog, number: int, owner: str) -> Catalog:
    """OWNER TO; the admin is OWNER. A database takes its schema "public" along, unless that has another owner."""
    item = catalog.objects[number]
    assert isinstance(item, Owned)
    partners = [catalog.objects[item.partner]] if isinstance(item, UserRange) else catalog.users(number)
    items = [item, *(other for other in partners if leader_of(other) == number)]
    if isinstance(item, Database) and (public := catalog.schema(number, DEFAULT_SCHEMA)) is not None:
        items += [public] if public.owned_by == item.owned_by else []
    for one in items:
        if isinstance(one, Owned) and (one.owned_by or OWNER) != owner:
            catalog = catalog.with_object(_given(one, owner))
    return catalog


def owned_by(catalog: Catalog, roles: Collection[str], database: int) -> list[Owned]:
    """What the roles own in a database, and the databases that they own, in the order of creation."""
    items = [item for item in catalog.objects.values() if isinstance(item, Owned) and item.owned_by in roles]
    return sorted((item for item in items if catalog.database_of(item) in (0, database)), key=lambda item: item.id)
