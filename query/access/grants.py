"""GRANT, REVOKE and ALTER DEFAULT PRIVILEGES, as functions of the catalog."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from phantomdb.query.access.grant_options import backed, left_of, merged, require_no_circle, without_option
from phantomdb.query.access.usages import current_usage, type_usage, with_usage
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.kinds import TYPE_CLASSES
from phantomdb.query.catalog.objects import (
    TEMPORARY_SCHEMA,
    Database,
    DefaultGrant,
    Function,
    Grant,
    Grantable,
    Schema,
    SchemaObject,
    Usage,
)
from phantomdb.query.catalog.privileges import class_of
from phantomdb.query.catalog.rights import grants_of
from phantomdb.query.errors import DependentObjects
from phantomdb.query.roles import PUBLIC

_OF_ALL = Grant(PUBLIC, "execute")


def with_grants(
    catalog: Catalog, number: int, grants: Collection[Grant], *, are_granted: bool, cascade: bool = False
) -> Catalog:
    """with_grants_on() for the object with this id."""
    item = catalog.objects[number]
    assert isinstance(item, Grantable)
    return with_grants_on(catalog, item, grants, are_granted=are_granted, cascade=cascade)


def with_grants_on(
    catalog: Catalog, target: Grantable, grants: Collection[Grant], *, are_granted: bool, cascade: bool = False
) -> Catalog:
    """Adds grants, or revokes them as left_of() says. Raises InvalidGrantOperation if options would form a circle, and
    DependentObjects if a revoked option is in use, unless `cascade`."""
    item = current_usage(catalog, target) if isinstance(target, Usage) else catalog.objects[target.id]
    assert isinstance(item, Grantable)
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
    if isinstance(item, Usage):
        return with_usage(catalog, replace(item, grants=after))
    if isinstance(item, Function) and item.is_revoked is are_granted and _OF_ALL in grants:
        item = replace(item, is_revoked=not are_granted)
        catalog = catalog.with_object(item)
    return catalog if after == before else catalog.with_object(replace(item, grants=after))


def default_grants_of(catalog: Catalog, database: Database) -> list[DefaultGrant]:
    """Returns the default grants of a database that are in effect. Those for a dropped schema stay stored, since
    whoever drops the schema need not own the database."""
    return [one for one in database.default_grants if not one.schema or catalog.get(one.schema) is not None]


def _scope(default: DefaultGrant) -> tuple[str, int, str]:
    return default.kind, default.schema, default.creator


def _is_implied(default: DefaultGrant) -> bool:
    """Whether a new object has the grant by itself."""
    role = default.grant.role
    return not default.schema and (role == default.creator or (role == PUBLIC and default.kind == "type"))


def with_default_grants(
    catalog: Catalog, database: int, defaults: Collection[DefaultGrant], *, are_granted: bool
) -> Catalog:
    item = catalog.objects[database]
    assert isinstance(item, Database)
    groups: dict[tuple[str, int, str], list[Grant]] = {}
    added = [one for one in defaults if are_granted and not _is_implied(one)]
    for one in (*item.default_grants, *added):
        if not one.is_revoked:
            groups.setdefault(_scope(one), []).append(one.grant)
    after = []
    for scope, grants in groups.items():
        kind, schema, creator = scope
        revoked = [] if are_granted else [one.grant for one in defaults if _scope(one) == scope]
        after += [
            DefaultGrant(kind, rest, schema, creator) for one in merged(grants) if (rest := left_of(one, revoked))
        ]
    implied = [
        replace(one, grant=without_option(one.grant), is_revoked=True)
        for one in defaults
        if (_is_implied(one) or (one.grant == _OF_ALL and not one.schema))
        and (are_granted or not one.grant.is_grantable)
    ]
    after += [one for one in item.default_grants if one.is_revoked and one not in implied]
    after += [] if are_granted else dict.fromkeys(implied)
    after.sort(key=lambda one: one.is_stored_apart)  # the order in which they are loaded
    return catalog.with_object(replace(item, default_grants=tuple(after)))


def with_defaults_applied(before: Catalog, catalog: Catalog) -> Catalog:
    """Gives the objects that are new in `catalog` their default grants."""
    for number in catalog.objects.differences(before.objects):
        item = catalog.get(number)
        if before.get(number) is not None or not isinstance(item, SchemaObject | Schema):
            continue
        target = type_usage(catalog, number) if type(item) in TYPE_CLASSES else item
        if not isinstance(target, Grantable):
            continue
        schema = item if isinstance(item, Schema) else catalog.schema_by_id(item.schema)
        database = catalog.objects[schema.database]
        assert isinstance(database, Database)
        is_from_template = before.get(database.id) is None  # then the object has the grants of its original
        if schema.name != TEMPORARY_SCHEMA and not is_from_template:
            scopes = [(class_of(target), where, item.owned_by) for where in (0, schema.id)]
            defaults = [one for one in database.default_grants if _scope(one) in scopes]
            for is_revoked in (True, False):
                if grants := [one.grant for one in defaults if one.is_revoked is is_revoked]:
                    catalog = with_grants_on(catalog, target, grants, are_granted=not is_revoked)
    return catalog
