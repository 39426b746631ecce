"""Aggregates, of all rows or of groups.

    flightAggregate(where: {month: {eq: 1}}) { count  avg { miles }  countDistinct { tail } }        one object
    flightGroups(where: ...) { key { carrier month }  count  sum { miles } }                         one for each group
    flightGroups(having: {count: {gt: 5}, sum: {miles: {lt: 900}}}) { ... }                          ... that passes

Rows are grouped by the attributes that the request selects below `key` or orders by. The rows of a relation have both
fields, too: there they are a correlated subquery of the outer row.

Aggregates over a relation can filter and order rows:

    flight(where: {bookingAggregate: {count: {gt: 5}, where: {paid: {eq: true}}}})         EXISTS, over an aggregate
    flight(orderBy: [{bookingAggregate: {sum: {price: DESC}}}])                            a join of the groups
"""
from __future__ import annotations

from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from graphql import (
    FieldNode, GraphQLArgument, GraphQLField, GraphQLInputField, GraphQLInputObjectType,
    GraphQLInt, GraphQLList, GraphQLNonNull, GraphQLObjectType,
)

from phantomdb.core._ext.dataclass import dataclass
from phantomdb.core._ext.wire import json_writer
from phantomdb.core._ext.wire.json_writer import ConstantShape, ConvertedShape, ObjectShape, JsonShape, ValueShape
from phantomdb.core.query import plan
from phantomdb.core.query.errors import QueryError
from phantomdb.core.query.functions.registry import resolve
from phantomdb.core.values import BOOL, INT, NUMERIC, Kind, Type
from phantomdb.frontends.graphql.compiler import (
    SCHEMA_FIELD, WHOLE_ROW, Arguments, Compiler, Member, RowSource, SchemaField, Selection, join_condition,
)
from phantomdb.frontends.graphql.conditions import condition, has_class, of_class, value_of
from phantomdb.frontends.graphql.fields import combine_conditions, where
from phantomdb.frontends.graphql.inputs import SORT_ORDER, value_where
from phantomdb.frontends.graphql.model import CONNECTIVES, Attribute, Entity, Relation
from phantomdb.frontends.graphql.scalars import loose_shape_of, output_type, shape_of

if TYPE_CHECKING:
    from phantomdb.frontends.graphql.schema import Schema

FUNCTIONS = ("sum", "avg", "min", "max")
_ALIKE = {"min": "extreme", "max": "extreme"}
_UNORDERED = (Kind.JSON, Kind.ANY, Kind.ARRAY, Kind.BOOL)


def result_type(function: str, item: Attribute) -> Type | None:
    """The function's result type for an attribute; None: the function does not take its values."""
    if item.type.kind in _UNORDERED or (item.path and not has_class(item.type)) or (
            function in ("sum", "avg") and not item.type.is_number and item.type.kind is not Kind.INTERVAL):
        return None
    try:
        return resolve(function, [item.type]).result
    except QueryError:
        return None


class Aggregates:
    """Builds the types and fields of aggregates."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema
        self._types: dict[tuple[str, int], Any] = {}

    def field(self, entity: Entity, relation: Relation | None) -> GraphQLField:
        return GraphQLField(GraphQLNonNull(self.type(entity)), self._schema.where_argument(entity),
                            extensions={SCHEMA_FIELD: AggregateField(entity, relation, is_grouped=False)})

    def groups_field(self, entity: Entity, relation: Relation | None) -> GraphQLField:
        arguments = {**self._schema.where_argument(entity),
                     "having": GraphQLArgument(self._having(entity)),
                     "orderBy": GraphQLArgument(GraphQLList(GraphQLNonNull(self._order(entity)))),
                     "limit": GraphQLArgument(GraphQLInt), "offset": GraphQLArgument(GraphQLInt)}
        return GraphQLField(GraphQLNonNull(GraphQLList(GraphQLNonNull(self.type(entity, is_grouped=True)))), arguments,
                            extensions={SCHEMA_FIELD: AggregateField(entity, relation, is_grouped=True)})

    def type(self, entity: Entity, *, is_grouped: bool = False) -> GraphQLObjectType:
        kind = "Group" if is_grouped else "Aggregate"
        object_type: GraphQLObjectType | None = self._types.get((kind, entity.relation.id))
        if object_type is None:
            fields = {"count": GraphQLField(GraphQLNonNull(GraphQLInt), description="Rows.")}
            if is_grouped:
                key = {name: GraphQLField(output_type(item.type)) for name, item in entity.attributes.items()}
                fields = {"key": GraphQLField(
                    GraphQLNonNull(GraphQLObjectType(entity.types.of(entity, "GroupKey"), key)),
                    description="Rows are grouped by the attributes selected here."), **fields}
            fields |= {name: GraphQLField(GraphQLNonNull(type_)) for name in ("countDistinct", *FUNCTIONS)
                       if (type_ := self._values(entity, name)) is not None}
            object_type = self._types[kind, entity.relation.id] = GraphQLObjectType(
                entity.types.of(entity, kind), fields)
        return object_type

    def _values(self, entity: Entity, function: str) -> GraphQLObjectType | None:
        """The type of sum, min, ...: a field for each attribute that the function takes."""
        name = _ALIKE.get(function, function)                # min and max give the same types
        key = name, entity.relation.id
        if key not in self._types:
            is_count = function == "countDistinct"
            fields = {item.name: GraphQLField(GraphQLNonNull(GraphQLInt) if is_count else output_type(type_))
                      for item in entity.attributes.values()
                      if (type_ := INT if is_count else result_type(function, item)) is not None}
            self._types[key] = GraphQLObjectType(
                entity.types.of(entity, name[0].upper() + name[1:]), fields) if fields else None
        object_type: GraphQLObjectType | None = self._types[key]
        return object_type

    def _order(self, entity: Entity) -> GraphQLInputObjectType:
        key = "GroupOrder", entity.relation.id
        if key not in self._types:
            input_types: dict[tuple[str, ...], GraphQLInputObjectType] = {}

            def attributes(function: str) -> GraphQLInputField:
                names = tuple(name for name, item in entity.attributes.items()
                              if function in ("key", "countDistinct") or result_type(function, item) is not None)
                if names not in input_types:                 # most functions take the same attributes
                    name = function[0].upper() + function[1:]
                    input_types[names] = GraphQLInputObjectType(
                        entity.types.of(entity, f"Group{name}Order"),
                        {name: GraphQLInputField(SORT_ORDER) for name in names}, is_one_of=True)
                return GraphQLInputField(input_types[names])
            self._types[key] = GraphQLInputObjectType(entity.types.of(entity, "GroupOrder"), {
                "key": attributes("key"), "count": GraphQLInputField(SORT_ORDER),
                **{name: attributes(name) for name in ("countDistinct", *FUNCTIONS)
                   if self._values(entity, name) is not None}}, is_one_of=True)
        input_type: GraphQLInputObjectType = self._types[key]
        return input_type

    # ---------------------------------------------------------------- over a relation's rows, for the outer row

    def where(self, entity: Entity) -> GraphQLInputObjectType:
        key = "AggregateWhere", entity.relation.id
        if key not in self._types:
            self._types[key] = GraphQLInputObjectType(entity.types.of(entity, key[0]), lambda: {
                "where": GraphQLInputField(self._schema.inputs.where(entity)), **self._conditions(entity)},
                description="Conditions on the rows of a relation taken together; `where` chooses the rows.")
        input_type: GraphQLInputObjectType = self._types[key]
        return input_type

    def order(self, entity: Entity) -> GraphQLInputObjectType:
        key = "AggregateOrder", entity.relation.id
        if key not in self._types:
            self._types[key] = GraphQLInputObjectType(entity.types.of(entity, key[0]), lambda: {
                name: item for name, item in self._order(entity).fields.items() if name != "key"}, is_one_of=True)
        input_type: GraphQLInputObjectType = self._types[key]
        return input_type

    def test(self, source: RowSource, relation: Relation, conditions: Mapping[str, Any]) -> plan.Expression:
        """Whether the rows of a relation, taken together, pass the conditions."""
        target = RowSource(source.compiler, self._schema.entities[relation.target])
        groups = _Groups(target)
        having = groups.having({name: tests for name, tests in conditions.items() if name != "where"})
        rows = source.builder.both(join_condition(source, target, relation), where(target, conditions.get("where")))
        assert rows is not None
        node: plan.Node = plan.Aggregate(plan.Filter(target.node(), rows), (), tuple(groups.aggregates.values()))
        node = node if having is None else plan.Filter(node, having)
        return plan.Subquery(BOOL, plan.SubqueryKind.EXISTS, node, ())

    def key(self, rows: Selection, source: RowSource, relation: Relation, order: Mapping[str, Any]
            ) -> tuple[plan.Expression, Any]:
        """(expression, order) for rows that are ordered by an aggregate over a relation."""
        [(function, value)] = order.items()
        name = ""
        if isinstance(value, dict):
            [(name, value)] = value.items()
        return rows.join_as(_GroupedSource, source, relation).aggregate(function, name), value

    def _having(self, entity: Entity) -> GraphQLInputObjectType:
        key = "GroupWhere", entity.relation.id
        if key not in self._types:
            def fields() -> dict[str, GraphQLInputField]:
                own: GraphQLInputObjectType = self._types[key]
                several = GraphQLList(GraphQLNonNull(own))
                return {"and": GraphQLInputField(several), "or": GraphQLInputField(several),
                        "not": GraphQLInputField(own), **self._conditions(entity)}
            self._types[key] = GraphQLInputObjectType(entity.types.of(entity, "GroupWhere"), fields,
                                                      description="Conditions on groups, as in SQL's HAVING.")
        input_type: GraphQLInputObjectType = self._types[key]
        return input_type

    def _conditions(self, entity: Entity) -> dict[str, GraphQLInputField]:
        return {"count": GraphQLInputField(value_where(INT)), **{
            function: GraphQLInputField(type_) for function in ("countDistinct", *FUNCTIONS)
            if (type_ := self._value_conditions(entity, function)) is not None}}

    def _value_conditions(self, entity: Entity, function: str) -> GraphQLInputObjectType | None:
        """Conditions on a function's result, for each attribute that the function takes."""
        name = _ALIKE.get(function, function)
        key = f"Group{name}Where", entity.relation.id
        if key not in self._types:
            fields = {item.name: GraphQLInputField(value_where(type_)) for item in entity.attributes.values()
                      if (type_ := INT if function == "countDistinct" else result_type(function, item)) is not None}
            self._types[key] = GraphQLInputObjectType(
                entity.types.of(entity, f"Group{name[0].upper()}{name[1:]}Where"), fields) if fields else None
        input_type: GraphQLInputObjectType | None = self._types[key]
        return input_type


@dataclass(frozen=True, slots=True)
class AggregateField(SchemaField):
    entity: Entity
    relation: Relation | None
    is_grouped: bool

    def member(self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
               ) -> Member:
        compiler, builder = selection.compiler, selection.compiler.builder
        target = RowSource(compiler, self.entity)
        link = None if self.relation is None else join_condition(source, target, self.relation)
        groups = _Groups(target)
        if self.is_grouped:
            compiler.meter.add_list(arguments.get("limit"))
        shape = groups.object(compiler.schema.aggregates.type(self.entity, is_grouped=self.is_grouped), nodes)
        order, having = groups.order(arguments.get("orderBy") or ()), groups.having(arguments.get("having"))
        test = builder.both(link, where(target, arguments.get("where")))
        node = target.node()
        node = plan.Aggregate(node if test is None else plan.Filter(node, test), tuple(groups.keys.values()),
                              tuple(groups.aggregates.values()))
        if self.is_grouped:
            node = node if having is None else plan.Filter(node, having)
            node = plan.Sort(node, builder.ordered(order)) if order else node
            limit, offset = (None if arguments.get(name) is None else value_of(builder, arguments[name], INT)
                             for name in ("limit", "offset"))
            node = node if limit is None and offset is None else plan.Limit(node, limit, offset)
        index = selection.output_index(selection.computed(groups.rows.rows(node), "groups"))
        if self.is_grouped:
            return Member(index, WHOLE_ROW, compiler.list_shape(shape), False)
        return Member(index, WHOLE_ROW, ConvertedShape(lambda rows: rows[0], shape, False), False)


class _Groups:
    """The keys and aggregates that a request uses, each once."""

    def __init__(self, source: RowSource) -> None:
        self.source, self.builder, self.rows = source, source.builder, Selection(source)
        self.keys: dict[str, plan.Item] = {}
        self.aggregates: dict[tuple[str, str], plan.Item] = {}
        self.aggregate("count", "")

    def key(self, item: Attribute) -> plan.Column:
        if item.name not in self.keys:
            value = self.source.value(item)
            self.keys[item.name] = plan.Item(self.builder.column(value.type, item.name), value)
        return self.keys[item.name].column

    def aggregate(self, function: str, name: str) -> plan.Column:
        if (function, name) not in self.aggregates:
            arguments = [self._argument(function, self.source.entity.attributes[name])] if name else []
            call = self.builder.aggregate("count" if function == "countDistinct" else function, arguments,
                                          is_distinct=function == "countDistinct")
            self.aggregates[function, name] = plan.Item(
                self.builder.column(call.type, f"{function} {name}".rstrip()), call)
        return self.aggregates[function, name].column

    def _argument(self, function: str, item: Attribute) -> plan.Expression:
        value = self.source.value(item)
        if value.type.kind is not Kind.ANY or function == "countDistinct":
            return value
        # a field of whole numbers may hold others in some documents: they count with their own value
        return of_class(self.builder, value, NUMERIC if item.type.kind is Kind.INT else item.type)

    def object(self, type_: GraphQLObjectType, nodes: Sequence[FieldNode]) -> ObjectShape:
        members: list[tuple[str, int, int, JsonShape, bool]] = []
        compiler = self.source.compiler
        self.rows.output_index(self.aggregate("count", ""))
        for name, fields in compiler.collect_subfields(type_, nodes).items():
            with compiler.meter.field({}):
                what = fields[0].name.value
                if what == "__typename":
                    members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
                elif what == "count":
                    index = self.rows.output_index(self.aggregate("count", ""))
                    members.append((name, index, WHOLE_ROW, _COUNT, False))
                else:
                    members.append((name, WHOLE_ROW, WHOLE_ROW, self._values(what, type_, fields), False))
        return ObjectShape(members)

    def _values(self, function: str, type_: GraphQLObjectType, nodes: Sequence[FieldNode]) -> JsonShape:
        """The object below key, sum, countDistinct, ..."""
        inner: Any = type_.fields[function].type
        members: list[tuple[str, int, int, JsonShape, bool]] = []
        for name, fields in self.source.compiler.collect_subfields(inner.of_type, nodes).items():
            attribute = fields[0].name.value
            if attribute == "__typename":
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{inner.of_type.name}"'), False))
                continue
            item = self.source.entity.attributes[attribute]
            column = self.key(item) if function == "key" else self.aggregate(function, attribute)
            shape = _COUNT if function == "countDistinct" else shape_of(column.type)
            if item.path and function != "countDistinct":
                shape = loose_shape_of(item.type if function == "key" else result_type(function, item) or item.type)
                if function == "sum" and item.type.kind is Kind.INT:
                    shape = ConvertedShape(_without_zeros, shape, True)
            members.append((name, self.rows.output_index(column), WHOLE_ROW, shape, True))
        return ObjectShape(members)

    def having(self, conditions: Mapping[str, Any] | None) -> plan.Expression | None:
        terms: list[plan.Expression | None] = []
        for function, tests in (conditions or {}).items():
            if tests is None:
                continue
            if function in CONNECTIVES:
                terms.append(combine_conditions(self.builder, function, tests, self.having))
                continue
            for name, item in [("", tests)] if function == "count" else tests.items():
                column = self.aggregate(function, name)
                if item is not None:
                    terms.append(condition(self.builder, column, Attribute(name, column.type, True, 0), item))
        return self.builder.both(*terms)

    def order(self, orders: Sequence[Any]) -> list[plan.SortKey]:
        """The order of orderBy, then that of the keys."""
        keys: dict[int, plan.SortKey] = {}
        for item in orders:
            [(function, value)] = item.items()
            name = ""
            if isinstance(value, dict):
                [(name, value)] = value.items()
            column = self.key(self.source.entity.attributes[name]) if function == "key" else (
                self.aggregate(function, name))
            keys.setdefault(column.id, plan.SortKey(column, *value))
        for key in self.keys.values():
            keys.setdefault(key.column.id, plan.SortKey(key.column))
        return list(keys.values())


class _GroupedSource(RowSource):
    """Rows of a relation, grouped by the attributes of the relation: joined to a source, it adds their aggregates."""

    def __init__(self, compiler: Compiler, entity: Entity) -> None:
        super().__init__(compiler, entity)
        self._groups = _Groups(RowSource(compiler, entity))

    def value(self, attribute: Attribute) -> plan.Expression:
        return self._groups.key(attribute)

    def aggregate(self, function: str, name: str) -> plan.Expression:
        """An aggregate; a count is 0 where the relation has no rows."""
        column = self._groups.aggregate(function, name)
        return self.builder.call("coalesce", [column, self.builder.literal(0)]) if function in _COUNTS else column

    def node(self) -> plan.Node:
        groups = self._groups
        return plan.Aggregate(groups.source.node(), tuple(groups.keys.values()), tuple(groups.aggregates.values()))


_COUNT = ValueShape(json_writer.INTEGER)
_COUNTS = ("count", "countDistinct")


def _without_zeros(value: Decimal | None) -> Decimal | None:
    """A sum of whole numbers without decimal places."""
    return value if value is None or value != (whole := value.to_integral_value()) else whole
