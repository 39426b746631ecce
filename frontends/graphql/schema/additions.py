"""The fields of an entity that are named after its columns, references and functions, so that they rename none.

    issue(author_id -> person, assignee_id -> person)     Person.issue, beside issueByAuthorId and issueByAssigneeId
    watcher(issue_id -> issue, person_id -> person)       Issue.personViaWatcher and Person.issueViaWatcher
    hotel(address address)                                Hotel.addressObject: records.py

Released clients rely on the names of model.py and routines.py, so these always come first, also when they are younger.
A field here must therefore have a name that no ordinary addition wants: Issue.person would go to the next foreign key.
"""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache

from msgspec.structs import replace

from phantomdb.plugin import Catalog, KnownFields, Relationship, Table

from . import model
from .comments import Tags, tags_of
from .model import (
    RESERVED_ATTRIBUTES,
    ROWS_FIELDS,
    Entity,
    Junction,
    Relation,
    TypeNames,
    junctions,
    reference_tags,
    stem,
)
from .names import Names, field_name
from .records import add_objects
from .routines import computed_names

_WARNINGS_KEPT = 1000
log = logging.getLogger("phantomdb.graphql")


def add_fields(catalog: Catalog, database: str, entities: Mapping[int, Entity]) -> None:
    pairs = list(junctions(catalog, entities))
    _warn_of_unused_names(entities, pairs)
    for near, far in pairs:
        if reference_tags(far).many_name:  # model.py has kept it free, and no function takes it
            _add_many_to_many(near, far, entities, _names(entities[near.target.id], ()))
    of_functions = defaultdict[int, list[str]](list)
    for number, name in computed_names(catalog, database, entities):
        of_functions[number].append(name)
    names = {number: _names(entity, of_functions[number]) for number, entity in entities.items()}
    for number, entity in entities.items():
        _add_sole_names(entity, names[number])
        add_objects(catalog, entity, names[number])
    for near, far in pairs:
        if not reference_tags(far).many_name:
            _add_many_to_many(near, far, entities, names[near.target.id])


def derives(catalog: Catalog, table: Table, name: str) -> bool:
    """Whether a relation, function or object gives the table's rows the field that a column `name` would want."""
    database = catalog.objects[catalog.schema_by_id(table.schema).database].name
    found = model.entities(
        catalog,
        database,
        KnownFields.declared,
        TypeNames(),
        Names(),
    )
    if (entity := found.get(table.id)) is None:
        return False
    add_fields(catalog, database, found)
    lists = [
        one.name + ending for one in entity.relations.values() for ending in (ROWS_FIELDS if one.is_list else [""])
    ]
    functions = [own for number, own in computed_names(catalog, database, found) if number == table.id]
    wanted = field_name(name)
    if (attribute := entity.attributes.get(wanted)) is not None:
        return attribute.record is not None
    return wanted in lists or wanted in functions


@lru_cache(maxsize=_WARNINGS_KEPT)
def warn_once(message: str) -> None:
    log.warning(message)


def _warn_of_unused_names(entities: Mapping[int, Entity], pairs: Sequence[tuple[Relationship, Relationship]]) -> None:
    used = {(far.table.id, far.name) for _, far in pairs}
    for table in (entity.relation for entity in entities.values()):
        for key in table.foreign_keys if isinstance(table, Table) else ():
            if (name := tags_of(key.comment).many_name) and (table.id, key.name) not in used:
                warn_once(
                    f'GraphQL has no field for "@manyName {name}": "{table.name}" is no junction table, which needs '
                    f"a UNIQUE constraint on the columns of {key.name} and of another foreign key together"
                )


def _names(entity: Entity, functions: Iterable[str]) -> Names:
    lists = (name + ending for name in (*entity.relations, *functions) for ending in ROWS_FIELDS)
    return Names((*RESERVED_ATTRIBUTES, *entity.attributes, *lists))


def _add_sole_names(entity: Entity, names: Names) -> None:
    """The oldest of several relations between two tables keeps the name that it had alone."""
    seen = set[tuple[int, bool]]()
    for relation in [one for one in entity.relations.values() if one.junction is None]:
        name, endings = relation.sole_name, ROWS_FIELDS if relation.is_list else ("",)
        if name and (relation.target, relation.refers) not in seen and names.is_free(name, endings):
            entity.relations[name] = replace(relation, name=names.take(name, endings))
        seen.add((relation.target, relation.refers))


def _add_many_to_many(near: Relationship, far: Relationship, entities: Mapping[int, Entity], names: Names) -> None:
    """Adds the relation from the target of `near` to that of `far`."""
    entity, junction, target = entities[near.target.id], entities[near.table.id], entities[far.target.id]
    ends, tags = tuple(map(junction.at, far.places)), reference_tags(far)
    onward = Relation("", far.target.id, ends, tuple(map(target.at, far.target_places)), False, True, True)
    name = stem(ends) or target.base_name if entity is target else target.base_name
    name = names.take(field_name(tags.many_name) if tags.many_name else f"{name}Via{junction.base_type}", ROWS_FIELDS)
    entity.relations[name] = Relation(
        name,
        far.target.id,
        tuple(map(entity.at, near.target_places)),
        tuple(map(junction.at, near.places)),
        is_list=True,
        is_nullable=True,
        refers=False,
        tags=Tags(deprecation=junction.tags.deprecation),
        junction=Junction(junction.relation.id, onward),
    )
