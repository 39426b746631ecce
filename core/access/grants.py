"""GRANT, REVOKE and ALTER DEFAULT PRIVILEGES, as functions of the catalog."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from phantomdb.core.access.grant_options import backed, left_of, merged, require_no_circle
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
from phantomdb.core.errors.statements import DependentObjects


def with_grants(
    catalog: Catalog, number: int, grants: Collection[Grant], *, are_granted: bool, cascade: bool = False
) -> Catalog:
    """Adds grants, or revokes them as left_of() says. Raises InvalidGrantOperation if options would form a circle, and
    DependentObjects if a revoked option is in use, unless `cascade`."""
    item = catalog.objects[number]
    assert isinstance(item, Securable)
    before = grants_of(item)
    if are_granted:
        for grant in grants:
            require_no_circle(before, grant)
        after = merged((*before, *grants))
    else:
        left = [rest for grant in before if (rest := left_of(grant, grants))]
        after = backed(left)
        if len(after) < len(left) and not cascade:
            raise DependentObjects("dependent privileges exist", detail="Use CASCADE to revoke them too.")
    return catalog if after == before else catalog.with_object(replace(item, grants=after))


def default_grants_of(catalog: Catalog, database: Database) -> list[DefaultGrant]:
    """Returns the default grants of a database that are in effect. Those for a dropped schema stay stored, since
    whoever drops the schema need not own the database."""
    return [one for one in database.default_grants if not one.schema or catalog.get(one.schema) is not None]


def _scope(default: DefaultGrant) -> tuple[str, int, str]:
    return default.kind, default.schema, default.creator


def with_default_grants(
    catalog: Catalog, database: int, defaults: Collection[DefaultGrant], *, are_granted: bool
) -> Catalog:
    item = catalog.objects[database]
    assert isinstance(item, Database)
    groups: dict[tuple[str, int, str], list[Grant]] = {}
    added = [one for one in defaults if one.schema or one.grant.role != one.creator]  # a creator has all anyway
    for one in (*item.default_grants, *(added if are_granted else ())):
        groups.setdefault(_scope(one), []).append(one.grant)
    after = []
    for scope, grants in groups.items():
        kind, schema, creator = scope
        revoked = [] if are_granted else [one.grant for one in defaults if _scope(one) == scope]
        after += [
            DefaultGrant(kind, rest, schema, creator) for one in merged(grants) if (rest := left_of(one, revoked))
        ]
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
