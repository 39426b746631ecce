"""Aggregates, of all rows or of groups.

    flightAggregate(where: {month: {eq: 1}}) { count  avg { miles }  countDistinct { tail } }        one object
    flightGroups(where: ...) { key { carrier month }  count  sum { miles } }                         one for each group
    flightGroups(having: {count: {gt: 5}, sum: {miles: {lt: 900}}}) { ... }                          ... that passes
    flightGroups { key { departure(by: MONTH)  airline { country } }  count }

Rows are grouped by the attributes that the request selects below `key` or orders by. The rows of a relation have both
fields, too: there they are a correlated subquery of the outer row.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from graphql import (
    FieldNode,
    GraphQLArgument,
    GraphQLEnumType,
    GraphQLField,
    GraphQLInt,
    GraphQLList,
    GraphQLNonNull,
    GraphQLObjectType,
    GraphQLString,
)
from msgspec import Struct

from phantomdb.plugin import INT, Kind

from .._ext import ConvertedShape
from ..planning.calls import Origin
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    Member,
    RowSource,
    SchemaField,
    Selection,
)
from ..planning.conditions import value_of
from ..planning.groups import Groups
from ..schema.aggregate_functions import FUNCTIONS, result_types, type_kind
from ..schema.base import SchemaBase
from ..schema.model import SEARCH, Attribute, Entity
from .basic import rows_of

_PARTS = "YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE"
_BY = GraphQLArgument(
    GraphQLEnumType("_DatePart", {part: part.lower() for part in _PARTS}), description="The start of this period."
)
_TIME_ZONE = GraphQLArgument(GraphQLString, description='In which the periods begin, such as "Europe/Paris".')


def _key_arguments(item: Attribute) -> dict[str, GraphQLArgument]:
    if item.type.kind is Kind.TIMESTAMPTZ:
        return {"by": _BY, "timeZone": _TIME_ZONE}
    return {"by": _BY} if item.type.kind in (Kind.DATE, Kind.TIMESTAMP) else {}


class Aggregates:
    """Builds the types and fields of aggregates."""

    def __init__(self, schema: SchemaBase) -> None:
        self._schema, self._inputs = schema, schema.inputs
        self._types: dict[tuple[str, int], Any] = {}

    def field(self, entity: Entity, origin: Origin) -> GraphQLField:
        type_ = self._type(entity)
        return GraphQLField(
            GraphQLNonNull(type_),
            self._inputs.filter_arguments(entity, origin, [SEARCH]),
            extensions={SCHEMA_FIELD: AggregateField(entity, origin, type_, is_grouped=False)},
        )

    def groups_field(self, entity: Entity, origin: Origin) -> GraphQLField:
        arguments = {
            **self._inputs.filter_arguments(entity, origin, [SEARCH]),
            "having": GraphQLArgument(self._inputs.group_where(entity)),
            "orderBy": GraphQLArgument(GraphQLList(GraphQLNonNull(self._inputs.group_order(entity)))),
            "limit": GraphQLArgument(GraphQLInt),
            "offset": GraphQLArgument(GraphQLInt),
        }
        type_ = self._type(entity, is_grouped=True)
        return GraphQLField(
            GraphQLNonNull(GraphQLList(GraphQLNonNull(type_))),
            arguments,
            extensions={SCHEMA_FIELD: AggregateField(entity, origin, type_, is_grouped=True)},
        )

    def _type(self, entity: Entity, *, is_grouped: bool = False) -> GraphQLObjectType:
        kind = "Group" if is_grouped else "Aggregate"
        object_type: GraphQLObjectType | None = self._types.get((kind, entity.relation.id))
        if object_type is None:
            fields = {"count": GraphQLField(GraphQLNonNull(GraphQLInt), description="Rows.")}
            if is_grouped:
                fields = {
                    "key": GraphQLField(
                        GraphQLNonNull(self._key_type(entity)),
                        description="Rows are grouped by the attributes selected here.",
                    ),
                    **fields,
                }
            fields |= {
                name: GraphQLField(GraphQLNonNull(type_))
                for name in FUNCTIONS
                if (type_ := self._values(entity, name)) is not None
            }
            object_type = self._types[kind, entity.relation.id] = GraphQLObjectType(
                entity.types.of(entity, kind), fields
            )
        return object_type

    def _key_type(self, entity: Entity) -> GraphQLObjectType:
        def fields() -> dict[str, GraphQLField]:
            return {
                name: GraphQLField(self._inputs.value_type(item.type), _key_arguments(item))
                for name, item in entity.values.items()
            } | {
                name: GraphQLField(self._key_type(self._schema.entities[relation.target]))
                for name, relation in entity.relations.items()
                if not relation.is_list
            }

        name = entity.types.of(entity, "GroupKey")
        return self._schema.once(name, lambda: GraphQLObjectType(name, fields))

    def _values(self, entity: Entity, function: str) -> GraphQLObjectType | None:
        """The type of sum, min, ...: a field for each attribute that the function takes."""
        kind = type_kind(function)
        key = kind, entity.relation.id
        if key not in self._types:
            is_count = function == "countDistinct"
            fields = {
                name: GraphQLField(GraphQLNonNull(GraphQLInt) if is_count else self._inputs.value_type(type_))
                for name, type_ in result_types(function, entity).items()
            }
            self._types[key] = GraphQLObjectType(entity.types.of(entity, kind), fields) if fields else None
        object_type: GraphQLObjectType | None = self._types[key]
        return object_type


class AggregateField(SchemaField, Struct, frozen=True):
    entity: Entity
    origin: Origin
    type: GraphQLObjectType
    is_grouped: bool

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        compiler, builder = selection.compiler, selection.compiler.builder
        target, test = rows_of(source, self.entity, self.origin, arguments)
        groups = Groups(target)
        if self.is_grouped:
            compiler.meter.add_list(arguments.get("limit"))
        shape = groups.object(self.type, nodes)
        order, having = groups.order(arguments.get("orderBy") or ()), groups.having(arguments.get("having"))
        node = groups.related.with_joins(target.node())
        node = builder.group(builder.filter(node, test), groups.keys.values(), groups.aggregates.values())
        node = builder.extend(node, groups.rows.items)
        if self.is_grouped:
            node = builder.sort(builder.filter(node, having), order)
            limit, offset = (
                None if arguments.get(name) is None else value_of(builder, arguments[name], INT)
                for name in ("limit", "offset")
            )
            node = builder.limit(node, limit, offset)
        index = selection.output_index(selection.computed(groups.rows.rows(node), "groups"))
        if self.is_grouped:
            return Member(index, WHOLE_ROW, compiler.list_shape(shape), False)
        return Member(index, WHOLE_ROW, ConvertedShape(lambda rows: rows[0], shape, False), False)
