"""What the fields of rows stand for, to find those that a definition gives another meaning."""

from __future__ import annotations

from collections.abc import Hashable

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.frontends.graphql.schema.additions import declared_entities
from phantomdb.frontends.graphql.schema.model import ROWS_FIELDS
from phantomdb.frontends.graphql.schema.routines import computed_names

_FUNCTION = "function"  # among functions, the oldest keeps a name


def taken_fields(before: Catalog, after: Catalog, database: str) -> list[str]:
    """The names that now stand for something else, although what they stood for still exists; the shortest first."""
    old, new = _meanings(before, database), _meanings(after, database)
    remaining = {_FUNCTION, *new.values()}
    changed = [key for key, meaning in old.items() if new.get(key, meaning) != meaning and meaning in remaining]
    return sorted([name for _, name in changed], key=len)


def _meanings(catalog: Catalog, database: str) -> dict[tuple[int, str], Hashable]:
    """By the id of an entity and the name of a field."""
    entities, found = declared_entities(catalog, database), dict[tuple[int, str], Hashable]()
    for number, entity in entities.items():
        for name, attribute in entity.attributes.items():
            found[number, name] = number, attribute.column, attribute.path, attribute.record is None
        for name, relation in entity.relations.items():
            places = tuple([(end.column, end.path) for end in (*relation.attributes, *relation.target_attributes)])
            meaning = number, relation.target, places, relation.refers, relation.junction and relation.junction.table
            for ending in ROWS_FIELDS if relation.is_list else ("",):
                found[number, name + ending] = meaning, ending
    for key in computed_names(catalog, database, entities):
        found.setdefault(key, _FUNCTION)
    return found
