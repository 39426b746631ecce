"""The fields of an entity that are named after its columns, references and functions, so that they rename none.

    issue(author_id -> person, assignee_id -> person)     Person.issue, beside issueByAuthorId and issueByAssigneeId
    issue_label(issue_id -> issue, label_id -> label)     Issue.label and Label.issue: many-to-many
    watcher(issue_id -> issue, person_id -> person)       Issue.personViaWatcher and Person.issueViaWatcher
    hotel(address address)                                Hotel.addressObject: records.py

A junction table has two references whose columns are unique together. Its relations have the short names only if it is
named after both tables. Otherwise it is one of many possible connections, and a later foreign key would take the name.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from itertools import permutations

from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Table
from phantomdb.core.catalog.references import Relation as Reference
from phantomdb.core.catalog.references import is_unique, relations_from
from phantomdb.frontends.graphql.schema.comments import Tags
from phantomdb.frontends.graphql.schema.model import (
    RESERVED_ATTRIBUTES,
    ROWS_FIELDS,
    Entity,
    Junction,
    Relation,
    reference_tags,
    stem,
)
from phantomdb.frontends.graphql.schema.names import Names, field_name
from phantomdb.frontends.graphql.schema.records import add_objects
from phantomdb.frontends.graphql.schema.routines import computed_names


def add_fields(catalog: Catalog, database: str, entities: Mapping[int, Entity]) -> None:
    of_functions = defaultdict[int, list[str]](list)
    for number, name in computed_names(catalog, database, entities):
        of_functions[number].append(name)
    names = {
        number: Names(
            (
                *RESERVED_ATTRIBUTES,
                *entity.attributes,
                *(name + ending for name in (*entity.relations, *of_functions[number]) for ending in ROWS_FIELDS),
            )
        )
        for number, entity in entities.items()
    }
    for number, entity in entities.items():
        _add_sole_names(entity, names[number])
        add_objects(catalog, entity, names[number])
    for _, junction in sorted(entities.items()):
        table = junction.relation
        if not isinstance(table, Table) or len(table.foreign_keys) + len(table.references) < 2:
            continue
        references = [
            one
            for one in relations_from(catalog, table)
            if one.is_unique and one.target.id in entities and not is_unique(table, one.places)
        ]
        for near, far in permutations(references, 2):
            if is_unique(table, (*near.places, *far.places)):
                _add_many_to_many(junction, near, far, entities, names[near.target.id])


def _add_sole_names(entity: Entity, names: Names) -> None:
    """The oldest of several relations between two tables keeps the name that it had alone."""
    seen = set[tuple[int, bool]]()
    for relation in list(entity.relations.values()):
        name, endings = relation.sole_name, ROWS_FIELDS if relation.is_list else ("",)
        if name and (relation.target, relation.refers) not in seen and names.is_free(name, endings):
            entity.relations[name] = replace(relation, name=names.take(name, endings))
        seen.add((relation.target, relation.refers))


def _add_many_to_many(
    junction: Entity, near: Reference, far: Reference, entities: Mapping[int, Entity], names: Names
) -> None:
    """Adds the relation from the target of `near` to that of `far`."""
    entity, target, tags = entities[near.target.id], entities[far.target.id], reference_tags(far)
    ends = tuple(map(junction.at, far.places))
    onward = Relation("", far.target.id, ends, tuple(map(target.at, far.target_places)), False, True, True)
    name = stem(ends) or target.base_name if entity is target else target.base_name
    is_named_after_both = entity is not target and all(
        one.relation.name.lower().removesuffix("s") in junction.relation.name.lower() for one in (entity, target)
    )
    if tags.many_name:
        name = field_name(tags.many_name)
    elif not (is_named_after_both and names.is_free(name, ROWS_FIELDS)):
        name += "Via" + junction.base_type
    name = names.take(name, ROWS_FIELDS)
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
