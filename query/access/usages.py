"""USAGE on types and languages. As in PostgreSQL it allows definitions that name them, and DO; values need no right.

The grants are stored in the database, since a language is no object, and each column has a copy of its type. There the
owner's name is empty, so OWNER TO need not change them.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, repeat

from msgspec.structs import replace

from phantomdb.query.access.grant_options import merged
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Database, Function, Grant, Operator, Owned, Table, Usage, View
from phantomdb.query.types import Composite, Type

LANGUAGES = ("sql", "plpgsql")  # those that can be granted


def language_usage(database: Database, name: str) -> Usage:
    return next((one for one in database.usages if one.name == name), Usage(database.id, 0, name))


def type_usage(catalog: Catalog, number: int) -> Usage:
    """The grants on the type with this id, which may be that of a table's rows."""
    item = catalog.objects[number]
    database = catalog.objects[catalog.database_of(item)]
    assert isinstance(item, Owned) and isinstance(database, Database)
    grants, owner = next((one.grants for one in database.usages if one.id == number), None), item.owned_by
    if grants is not None:
        grants = merged(
            replace(one, role=one.role or owner, grantor="" if one.grantor == owner else one.grantor)
            for one in grants
            if one.role or owner
        )
    return Usage(database.id, number, item.name, grants, owner)


def usages_in(catalog: Catalog, database: Database) -> list[Usage]:
    """The types and languages that have had a GRANT or REVOKE. The grants on a dropped type stay stored for a while,
    since whoever drops it need not own the database."""
    return [type_usage(catalog, one.id) if one.id else one for one in _existing(catalog, database)]


def _existing(catalog: Catalog, database: Database) -> list[Usage]:
    return [one for one in database.usages if not one.id or one.id in catalog.objects]


def current_usage(catalog: Catalog, usage: Usage) -> Usage:
    """The grants on the same type or language in `catalog`."""
    database = catalog.objects[usage.database]
    assert isinstance(database, Database)
    return type_usage(catalog, usage.id) if usage.id else language_usage(database, usage.name)


def with_usage(catalog: Catalog, usage: Usage) -> Catalog:
    """Stores the grants on a type or language."""
    database = catalog.objects[usage.database]
    assert isinstance(database, Database) and usage.grants is not None
    if usage.id:
        of_admin = [] if usage.owned_by else [Grant("", "usage")]  # a later owner gets it
        grants = [replace(one, role="") if one.role == usage.owned_by else one for one in usage.grants]
        usage = Usage(database.id, usage.id, "", (*of_admin, *grants))
    others = [one for one in _existing(catalog, database) if (one.id, one.name) != (usage.id, usage.name)]
    return catalog.with_object(replace(database, usages=(*others, usage)))


def declared_types(catalog: Catalog, item: Owned | None) -> set[tuple[int, int]]:
    """The users' types that a definition declares: (the number of the column, field or parameter, the type's id)."""
    return {
        (place, number)
        for place, (type_, domain) in _declarations(catalog, item)
        if (number := domain or (named.id if (named := type_.innermost.user_type) else 0)) in catalog.objects
    }


def _declarations(catalog: Catalog, item: object) -> Iterator[tuple[int, tuple[Type, int | None]]]:
    """Yields each declared type with its place and its domain."""
    if isinstance(item, Table):
        yield from ((one.id, (one.type, one.domain or one.element_domain)) for one in item.columns)
    elif isinstance(item, View):
        yield from enumerate((type_, None) for type_ in item.column_types)
    elif isinstance(item, Composite):
        yield from enumerate(zip(item.types, chain(item.domains, repeat(None)), strict=False))
    elif isinstance(item, Operator):
        yield from _declarations(catalog, catalog.get(item.support.function))
    elif isinstance(item, Function):
        results = [type_ for _, type_ in item.columns] or [item.result]
        declared = [(one.type, one.domain) for one in item.parameters]
        yield from enumerate([*declared, *zip(results, chain(item.domains, repeat(None)), strict=False)])
