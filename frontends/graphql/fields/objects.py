"""Types for objects inside documents, if the validator declares their fields.

    {"_id": 1, "address": {"zip": "75001", "at": {"lat": 48.9, "lon": 2.3}}}

    type People        { _id: JSON!  address: PeopleAddress }
    type PeopleAddress { zip: String  at: PeopleAddressAt }

The plan reads the object as one value; the shape writes only the selected fields.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from graphql import FieldNode, GraphQLError, GraphQLField, GraphQLObjectType
from msgspec import Struct

from phantomdb.plugin import JSON_NULL

from .._ext import ConstantShape, ConvertedShape, JsonShape, ObjectShape
from ..errors import OTHER_TYPE
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    Compiler,
    Member,
    RowSource,
    SchemaField,
    Selection,
)
from ..schema.model import Attribute, Entity
from ..schema.scalars import loose_shape_of, output_type


def object_field(entity: Entity, item: Attribute) -> GraphQLField:
    """The field of an attribute with members."""
    object_type = GraphQLObjectType(
        entity.types.of(entity, "", item.path),
        {
            inner.name: object_field(entity, inner) if inner.members else GraphQLField(output_type(inner.type))
            for inner in item.members
        },
    )
    return GraphQLField(object_type, extensions={SCHEMA_FIELD: ObjectField(item, object_type)})


class ObjectField(SchemaField, Struct, frozen=True):
    attribute: Attribute
    type: GraphQLObjectType

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        return Member(
            selection.output_index(source.value(self.attribute)),
            WHOLE_ROW,
            _shape(selection.compiler, self.attribute, self.type, nodes),
            True,
        )


def _shape(compiler: Compiler, item: Attribute, type_: Any, nodes: Sequence[FieldNode]) -> JsonShape:
    by_name = {inner.name: inner for inner in item.members}
    members: list[tuple[str, int, int, JsonShape, bool]] = []
    names: list[str] = []  # of the selected fields in the document
    for name, fields in compiler.collect_subfields(type_, nodes).items():
        what = fields[0].name.value
        if what == "__typename":
            members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
            continue
        inner = by_name[what]
        with compiler.meter.field({}):
            shape = (
                _shape(compiler, inner, type_.fields[what].type, fields)
                if inner.members
                else loose_shape_of(inner.type)
            )
        members.append((name, len(names), WHOLE_ROW, shape, True))
        names.append(inner.path[-1])

    def row(value: object) -> tuple[object, ...] | None:
        if value is JSON_NULL:
            return None
        if not isinstance(value, dict):
            raise GraphQLError(f"a {type(value).__name__} where an object is expected", extensions={"code": OTHER_TYPE})
        return tuple([value.get(name) for name in names])

    return ConvertedShape(row, ObjectShape(members), True)
