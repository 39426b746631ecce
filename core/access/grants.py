"""GRANT, REVOKE and ALTER DEFAULT PRIVILEGES, as functions of the catalog."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from phantomdb.core.access.privileges import class_of
from phantomdb.core.access.rights import grants_of
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import (
    TEMPORARY_SCHEMA,
    Database,
    DefaultGrant,
    Grant,
    Schema,
    Securable,
)


def with_grants(catalog: Catalog, number: int, grants: Collection[Grant], *, are_granted: bool) -> Catalog:
    """Adds or removes grants. Revoking a privilege on a table revokes it on its columns, too."""
    item = catalog.objects[number]
    assert isinstance(item, Securable)
    before = grants_of(item)
    after = (
        dict.fromkeys((*before, *grants))
        if are_granted
        else [grant for grant in before if grant not in grants and replace(grant, column=0) not in grants]
    )
    return catalog if tuple(after) == before else catalog.with_object(replace(item, grants=tuple(after)))


def default_grants_of(catalog: Catalog, database: Database) -> list[DefaultGrant]:
    """Returns the default grants of a database that are in effect. Those for a dropped schema stay stored, since
    whoever drops the schema need not own the database."""
    return [one for one in database.default_grants if not one.schema or catalog.get(one.schema) is not None]


def with_default_grants(
    catalog: Catalog, database: int, defaults: Collection[DefaultGrant], *, are_granted: bool
) -> Catalog:
    item = catalog.objects[database]
    assert isinstance(item, Database)
    added = [one for one in defaults if one.schema or one.grant.role != one.creator]  # a creator has all anyway
    after = (
        dict.fromkeys((*item.default_grants, *added))
        if are_granted
        else [default for default in item.default_grants if default not in defaults]
    )
    return catalog.with_object(replace(item, default_grants=tuple(after)))


def with_defaults_applied(before: Catalog, catalog: Catalog) -> Catalog:
    """Gives the objects that are new in `catalog` their default grants."""
    for number in list(catalog.objects.differences(before.objects)):
        item = catalog.get(number)
        if before.get(number) is not None or not isinstance(item, Securable) or isinstance(item, Database):
            continue
        schema = item if isinstance(item, Schema) else catalog.schema_by_id(item.schema)
        database = catalog.objects[schema.database]
        assert isinstance(database, Database)
        is_from_template = before.get(database.id) is None  # then the object has the grants of its original
        if schema.name != TEMPORARY_SCHEMA and not is_from_template:
            catalog = with_grants(
                catalog,
                number,
                [
                    default.grant
                    for default in database.default_grants
                    if default.kind == class_of(item)
                    and default.schema in (0, schema.id)
                    and default.creator == item.owned_by
                ],
                are_granted=True,
            )
    return catalog
