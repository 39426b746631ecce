"""The entities of one role: what it is granted in the exposed schemas, under the names that they have for everybody.

This makes the schema, its hints and its errors tell nothing of the rest. It is not what enforces the grants: every plan
and every write passes the core's checks (query/access). But it is what closes a schema that is not exposed, since the
core lets the role's functions and policies use that schema.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from phantomdb.plugin import Catalog, Rights, Table, View, rights_of

from .base import Audience
from .model import Attribute, Entity, Grants, Relation


def entities_of(catalog: Catalog, audience: Audience, entities: dict[int, Entity]) -> dict[int, Entity]:
    """Copies, unless no rule concerns the role. An entity without attributes takes new rows, and shows none."""
    rights = rights_of(catalog, audience.role)
    if not rights.hides_rows and audience.schemas is None:
        return entities
    granted = {
        number: own
        for number, entity in entities.items()
        if audience.exposes(catalog, catalog.relation(number).schema) and (own := _granted(rights, entity)) is not None
    }
    for number, own in granted.items():
        own.relations = {
            name: _relation(rights, relation, granted[relation.target])
            for name, relation in entities[number].relations.items()
            if _is_shown(own, relation, granted)
        }
    return granted


def is_hidden(catalog: Catalog, audience: Audience, number: int) -> bool:
    """Whether this is a table or view whose columns the role may all read, but whose schema is not exposed."""
    relation, rights = catalog.get(number), rights_of(catalog, audience.role)
    return (
        isinstance(relation, Table | View)
        and not (isinstance(relation, Table) and relation.is_flexible)
        and not audience.exposes(catalog, relation.schema)
        and rights.may_read_all_columns(relation)
    )


def _granted(rights: Rights, entity: Entity) -> Entity | None:
    relation = entity.relation
    assert isinstance(relation, Table | View)
    if not rights.may_use(relation):
        return None
    own = replace(entity, relations={}, written=None)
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
    readable = {item.column for item in own.attributes.values()}
    own.searches = {
        argument: shown
        for argument, members in entity.searches.items()
        if (shown := {name: item for name, item in members.items() if readable.issuperset(item.columns)})
    }
    own.grants = Grants(allowed("insert"), allowed("update"), rights.may("delete", relation))
    return own if own.attributes or (own.grants.inserted and isinstance(relation, Table)) else None


def _is_shown(entity: Entity, relation: Relation, granted: Mapping[int, Entity]) -> bool:
    """Following a relation reads the columns at both of its ends, and those of its junction."""
    if (junction := relation.junction) is not None:
        inward = replace(relation, target=junction.table, junction=None)
        return _is_shown(entity, inward, granted) and _is_shown(granted[junction.table], junction.onward, granted)
    return relation.target in granted and all(
        {item.column for item in ends} <= {item.column for item in side.attributes.values()}
        for side, ends in ((entity, relation.attributes), (granted[relation.target], relation.target_attributes))
    )


def _relation(rights: Rights, relation: Relation, target: Entity) -> Relation:
    may_be_hidden = isinstance(target.relation, Table) and rights.has_policies(target.relation)
    return replace(relation, is_nullable=True) if may_be_hidden else relation
