"""Values of composite and range types as objects. Their data types declare that, as `graphql_form`.

    hotel(address address, open daterange)

    type Hotel     { address: String  addressObject: Address  open: String  openObject: Daterange }
    type Address   { street: String  zip: Int }
    type Daterange { lower: Date  upper: Date  lowerInclusive: Boolean  upperInclusive: Boolean  isEmpty: Boolean }

The field with the column's own name has the text, on which released clients rely, unless the comment says @object. Such
a type is an entity, so it gets its conditions and orders as a table does. planning/records.py compiles them.
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.plugin import BOOL, AbstractRange, Catalog, Composite, Type

from .model import (
    RESERVED_ATTRIBUTES,
    Entity,
    Record,
    TypeNames,
    add_view_columns,
    full_name,
)
from .names import Names

HAS = "has"  # the condition that a range contains an element
_RANGE_COLUMNS = "lower", "upper", "lower_inclusive", "upper_inclusive", "is_empty"
_BUILT_IN = -1 << 32  # plus its OID: the id of a type that the catalog lacks


def record_entity(catalog: Catalog, types: TypeNames, record: Record) -> Entity:
    entity = Entity(record, record.name, types)
    entity.fields[""] = entity.base_name
    add_view_columns(entity, record)
    add_objects(catalog, entity, Names((*RESERVED_ATTRIBUTES, *entity.attributes)))
    return entity


def entity_of_type(catalog: Catalog, types: TypeNames, type_: Type) -> Entity | None:
    """The entity for the values of a type, or for the elements of an array or a multirange. None: they are no objects.
    Nor are the rows of tables, since their type would show columns that a role may not read."""
    one = type_.element or type_
    if one.is_primitive or not one.data_type.graphql_form:
        return None
    if isinstance(span := one.data_type, AbstractRange):
        if span.graphql_form == "multirange" and one is not type_:
            return None
        one = span.range_type
        own, name = one.user_type, str(one)
        number = _BUILT_IN + one.data_type.oids[0] if own is None else own.id
        columns = (span.element_type, span.element_type, BOOL, BOOL, BOOL)
        return record_entity(catalog, types, Record(number, name, _RANGE_COLUMNS, columns, one))
    row = one.composite
    if row is None or not row.names or not isinstance(catalog.get(row.id), Composite):
        return None
    return record_entity(catalog, types, Record(row.id, full_name(catalog, row), row.names, row.types, one))


def add_objects(catalog: Catalog, entity: Entity, names: Names) -> None:
    """Adds a second attribute for each column whose values are objects. `names`: those of the entity's fields."""
    for item in list(entity.attributes.values()):
        if not item.path and (record := entity_of_type(catalog, entity.types, item.type)) is not None:
            name = names.take(item.name.removesuffix("Text") if item.tags.is_object else item.name + "Object")
            entity.attributes[name] = replace(item, name=name, record=record)


def type_of_record(entity: Entity) -> Type:
    assert isinstance(entity.relation, Record)
    return entity.relation.type


def operators_of_record(entity: Entity) -> dict[str, str]:
    """SQL's operator for each condition on a whole value, which stands beside the conditions on its fields."""
    if not isinstance(entity.relation, Record):
        return {}
    data_type = entity.relation.type.data_type
    return dict(data_type.graphql_operators) | ({HAS: "@>"} if data_type.graphql_form == "range" else {})
