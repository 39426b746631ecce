"""Functions for single kinds, which earlier releases offered (old_names.py). Each calls the one for all kinds."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from phantomdb.core.catalog import objects
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.kinds.dropping import drop_objects
from phantomdb.core.catalog.kinds.renaming import move_object, rename_object
from phantomdb.core.catalog.work import Change
from phantomdb.core.values import Composite, Enumeration


def drop_database(catalog: Catalog, database: int) -> Change:
    """Drops everything in it, too."""
    return drop_objects(catalog, [database], cascade=True)


def drop_schema(catalog: Catalog, schema: int, cascade: bool = False) -> Change:
    """Drops a schema. May raise DependentObjects or UndefinedSchema."""
    return drop_objects(catalog, [catalog.schema_by_id(schema).id], cascade)


def drop_relations(catalog: Catalog, ids: Iterable[int], cascade: bool) -> Change:
    """Drops the relations with these ids. May raise DependentObjects or UndefinedTable."""
    return drop_objects(catalog, [catalog.relation(number).id for number in ids], cascade)


def drop_function(catalog: Catalog, function: int, cascade: bool) -> Change:
    """Drops a function. May raise DependentObjects."""
    return drop_objects(catalog, [function], cascade)


def drop_composite(catalog: Catalog, composite: Composite, cascade: bool) -> Change:
    """Drops a composite type. May raise DependentObjects."""
    return drop_objects(catalog, [composite.id], cascade)


def drop_enumeration(catalog: Catalog, enumeration: Enumeration, cascade: bool) -> Change:
    """Drops an enumerated type. May raise DependentObjects."""
    return drop_objects(catalog, [enumeration.id], cascade)


def drop_domain(catalog: Catalog, domain: objects.Domain, cascade: bool) -> Change:
    """Drops a domain. May raise DependentObjects."""
    return drop_objects(catalog, [domain.id], cascade)


def drop_with_rows(catalog: Catalog, before: Catalog, cascade: bool = True) -> Change:
    """Changes nothing: the functions that take or return the rows of a table have been dropped with the table."""
    return Change(catalog)


def drop_sequence_users(
    catalog: Catalog, before: Catalog, sequence: objects.Sequence, search_path: Sequence[str], cascade: bool
) -> Change:
    """After a sequence was dropped: drops what names it under `search_path`. May raise DependentObjects."""
    return drop_objects(catalog.with_object(sequence), [sequence.id], cascade, search_path)


def rename_schema(catalog: Catalog, schema: int, name: str) -> Catalog:
    """Renames a schema. May raise DuplicateSchema, ReservedName or UndefinedSchema."""
    return rename_object(catalog, catalog.schema_by_id(schema).id, name).catalog


def rename_relation(catalog: Catalog, number: int, name: str) -> Catalog:
    """Renames a relation. May raise DuplicateTable or UndefinedTable."""
    return rename_object(catalog, catalog.relation(number).id, name).catalog


def move_relation(catalog: Catalog, number: int, schema: int) -> Catalog:
    """Moves a relation to another schema. May raise DuplicateTable, UndefinedSchema or UndefinedTable."""
    return move_object(catalog, catalog.relation(number).id, schema).catalog
