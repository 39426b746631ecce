"""The newest rights in a transaction whose snapshot stays.

    catalog of the snapshot   +   roles, owners, grants and policies of now   =   what a role's statement sees

A REVOKE must hold from the next statement on, while tables keep the shape that their rows have at the snapshot. The
result is a catalog with a version of its own, so no plan or verdict that was cached for the old rights serves it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import copy

from msgspec.structs import replace

from phantomdb.core.errors import RetryableConflict
from phantomdb.query.access.past import lost_columns
from phantomdb.query.catalog.catalog import Catalog, NewerRights
from phantomdb.query.catalog.kinds.dependencies import used_by
from phantomdb.query.catalog.objects import CatalogObject, RoleDefinition, Table, View

_FIELDS = (
    "grants",
    "usages",
    "owned_by",
    "has_row_security",
    "forces_row_security",
    "policies",
    "is_definer",
    "is_revoked",
)


def with_newer_rights(catalog: Catalog, start: Catalog, newest: Catalog) -> Catalog:
    """Returns `catalog` with the changes of rights from `start` to `newest`; the same object if there are none."""
    earlier = catalog.newer_rights or NewerRights(start, {}, frozenset())
    changed: dict[int, CatalogObject | None] = {}
    unusable = set(earlier.unusable)
    for number in newest.objects.differences(start.objects):
        old, new, own = start.get(number), newest.get(number), catalog.get(number)
        if isinstance(old or new, RoleDefinition):
            if old != new:
                changed[number] = new
        elif old is not None and new is not None and own is not None:
            fields = {
                name: getattr(new, name)
                for name in _FIELDS
                if hasattr(own, name) and hasattr(new, name) and getattr(old, name, None) != getattr(new, name)
            }
            if not _can_follow(catalog, newest, old, new):
                unusable.add(number)
                fields.pop("policies", None)
            if fields or number in unusable:
                changed[number] = replace(own, **fields)
    if not changed:
        return catalog
    unusable.update(_outlived(catalog, start, newest, changed))
    replaced = dict(earlier.replaced)
    for number, item in changed.items():
        replaced[number] = replaced[number][0] if number in replaced else catalog.get(number), item
    after = _with_objects(catalog, changed)
    after.stored_version = catalog.stored_version
    after.newer_rights = NewerRights(newest, replaced, frozenset(unusable))
    return after


def _outlived(
    catalog: Catalog, start: Catalog, newest: Catalog, changed: Mapping[int, CatalogObject | None]
) -> Iterator[int]:
    """Yields the tables of the snapshot that have since been dropped or lost columns. The changed rights might open
    these, although they were never meant for them."""
    for number in newest.objects.differences(start.objects):
        if isinstance(start.get(number), Table) and newest.get(number) is None:
            yield number
    concerns_all = any(not isinstance(item, Table | View) for item in changed.values())
    for number in newest.objects.differences(catalog.objects) if concerns_all else changed:
        own, new = catalog.get(number), newest.get(number)
        if not (isinstance(own, Table) and isinstance(new, Table)):
            continue
        if any(column < new.next_column_id for column in lost_columns(own, new)):  # or the transaction has added it
            yield number


def without_newer_rights(catalog: Catalog) -> Catalog:
    """Returns the catalog as the transaction may save it. Raises RetryableConflict if the transaction has changed an
    object whose rights are newer than its snapshot."""
    assert catalog.newer_rights is not None
    replaced = catalog.newer_rights.replaced
    if any(catalog.get(number) is not shown for number, (_, shown) in replaced.items()):
        raise RetryableConflict("the rights on an object have changed since the snapshot; run the transaction again")
    before = _with_objects(catalog, {number: stored for number, (stored, _) in replaced.items()})
    before.newer_rights = None
    return before


def _with_objects(catalog: Catalog, items: Mapping[int, CatalogObject | None]) -> Catalog:
    catalog = copy(catalog)
    for number in items:  # first, since a role may have taken the name of another
        if isinstance(catalog.get(number), RoleDefinition):
            catalog = catalog.without(number)
    for item in filter(None, items.values()):
        catalog = catalog.with_object(item)
    return catalog


def _can_follow(catalog: Catalog, newest: Catalog, old: CatalogObject, new: CatalogObject) -> bool:
    """Whether the rules of `new` can apply to the objects and columns that `catalog` has."""
    if isinstance(old, View) and isinstance(new, View):
        return old.is_invoker == new.is_invoker  # it is bound into the queries of views
    if not (isinstance(old, Table) and isinstance(new, Table)):
        return type(old) is type(new)
    added = tuple([policy for policy in new.policies if policy not in old.policies])
    if not added:
        return True
    used = used_by(newest, newest.database_of(new), added, ()).union([new.id], *(one.depends_on for one in added))
    return all(_shape(catalog.get(number)) == _shape(newest.get(number)) for number in used)


def _shape(item: CatalogObject | None) -> object:
    if isinstance(item, Table):
        return [(column.id, column.type) for column in item.columns]
    return item.column_types if isinstance(item, View) else type(item)
