"""The changes of a schema that break the operations of its clients."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from graphql import GraphQLObjectType, GraphQLSchema, find_breaking_changes

from .model import Entity, Relation

# Aggregates that take the same attributes share the type of their order, so a new column may give one a type of its
# own. That still takes variables of the shared type: see Inputs.group_order().
_SPLIT_ORDER = re.compile(r"changed type from (\w+)Group[A-Za-z]+Order\d* to \1Group[A-Za-z]+Order\d*\.\Z")
_JOINED = re.compile(r"^Joined by (.+)\.\Z", re.MULTILINE)


def joined_by(relation: Relation, entities: Mapping[int, Entity]) -> str:
    """The last line of a relation's description. By it a field is noticed that keeps its type and gives other rows."""
    junction = relation.junction
    pairs = ", ".join(
        f"{own.name} = {other.name}"
        for step in ([relation] if junction is None else [relation, junction.onward])
        for own, other in zip(step.attributes, step.target_attributes, strict=True)
    )
    return f"Joined by {pairs}{'' if junction is None else ' in ' + entities[junction.table].type_name}."


def breaking_changes(old: GraphQLSchema, new: GraphQLSchema) -> list[str]:
    """Returns a sentence for each."""
    found = [one.description for one in find_breaking_changes(old, new) if not _SPLIT_ORDER.search(one.description)]
    return [*found, *_other_joins(old, new)]


def _other_joins(old: GraphQLSchema, new: GraphQLSchema) -> Iterator[str]:
    for name, before in old.type_map.items():
        if isinstance(before, GraphQLObjectType) and isinstance(now := new.get_type(name), GraphQLObjectType):
            for field in [field for field in before.fields if field in now.fields]:
                was, joined = (_JOINED.search(type_.fields[field].description or "") for type_ in (before, now))
                if was is not None and (joined is None or joined[1] != was[1]):
                    yield f"{name}.{field} is no longer joined by {was[1]}."
