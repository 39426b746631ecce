"""The entities of one role: only what it is granted, under the names that they have for everybody.

This makes the schema, its hints and its errors tell nothing of the rest. It is not what enforces the rules: every plan
and every write passes the core's checks (core/access).
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from phantomdb.frontends.graphql.schema.model import Attribute, Entity, Grants, Relation
from phantomdb.plugin.access import Rights
from phantomdb.plugin.catalog import Table, View


def entities_of(rights: Rights, entities: dict[int, Entity]) -> dict[int, Entity]:
    """Copies, unless no rule concerns the role. An entity without attributes takes new rows, and shows none."""
    if not rights.is_limited:
        return entities
    granted = {number: own for number, entity in entities.items() if (own := _granted(rights, entity)) is not None}
    for number, own in granted.items():
        own.relations = {
            name: _relation(rights, relation, granted[relation.target])
            for name, relation in entities[number].relations.items()
            if _is_shown(own, relation, granted)
        }
    return granted


def _granted(rights: Rights, entity: Entity) -> Entity | None:
    relation = entity.relation
    assert isinstance(relation, Table | View)
    if isinstance(rights.role, str) and not rights.may_use(relation):
        return None
    own = Entity(relation, entity.full_name, entity.types, entity.attributes, {}, entity.keys, entity.fields)
    if not isinstance(rights.role, str):  # a reader's mutations are refused when they run
        return own

    def allowed(privilege: str) -> dict[str, Attribute]:
        return {
            name: item
            for name, item in entity.attributes.items()
            if rights.may(privilege, relation, item.column + isinstance(relation, View))
        }

    own.attributes = allowed("select")
    if entity.is_collection and len(own.attributes) < len(entity.attributes):
        own.attributes = {}  # a document is read as a whole
    own.keys = [key for key in entity.keys if all(item.name in own.attributes for item in key.attributes)]
    own.grants = Grants(allowed("insert"), allowed("update"), rights.may("delete", relation))
    return own if own.attributes or (own.grants.inserted and isinstance(relation, Table)) else None


def _is_shown(entity: Entity, relation: Relation, granted: Mapping[int, Entity]) -> bool:
    """Following a relation reads the columns at both of its ends."""
    return relation.target in granted and all(
        {item.column for item in ends} <= {item.column for item in side.attributes.values()}
        for side, ends in ((entity, relation.attributes), (granted[relation.target], relation.target_attributes))
    )


def _relation(rights: Rights, relation: Relation, target: Entity) -> Relation:
    may_be_hidden = isinstance(target.relation, Table) and rights.has_policies(target.relation)
    return replace(relation, is_nullable=True) if may_be_hidden else relation
