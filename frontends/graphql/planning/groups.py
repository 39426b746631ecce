"""The keys and aggregates of a plan's groups: for the fields of aggregates (aggregates.py), and for rows that are
filtered or ordered by an aggregate over a relation (fields/basic.py)."""

from __future__ import annotations

from collections.abc import Sequence
from decimal import Decimal
from typing import Any

from graphql import FieldNode, GraphQLError, GraphQLObjectType, get_named_type

from phantomdb.plugin import BOOL, DATE, NUMERIC, TEXT, TIMESTAMP, Kind, plan

from .. import _ext as json_writer
from .._ext import ConstantShape, ConvertedShape, JsonShape, ObjectShape, ValueShape
from ..schema.aggregate_functions import result_type
from ..schema.model import CONNECTIVES, Attribute, Entity, Relation
from ..schema.scalars import loose_shape_of, shape_of
from .compiler import WHOLE_ROW, Arguments, Compiler, RowSource, Selection
from .conditions import combine_conditions, condition, of_class, value_of


class Groups:
    """The keys and aggregates that a request uses, each once."""

    def __init__(self, source: RowSource) -> None:
        self.source, self.builder, self.rows = source, source.builder, Selection(source)
        self.related = Selection(source)  # the joins that keys need
        self.keys: dict[plan.Expression, plan.Item] = {}
        self._selected: dict[plan.Expression, list[plan.Column]] = {}  # the keys for each attribute's value
        self.aggregates: dict[tuple[str, str], plan.Item] = {}
        self.aggregate("count", "")

    def key(self, value: plan.Expression, name: str = "") -> plan.Column:
        if value not in self.keys:
            self.keys[value] = plan.Item(self.builder.column(value.type, name), value)
        return self.keys[value].column

    def _truncated(self, value: plan.Expression, item: Attribute, arguments: Arguments) -> plan.Expression:
        """The start of the year, month, ... that the arguments of a key name; without one, the value."""
        builder, part, zone = self.builder, arguments.get("by"), arguments.get("timeZone")
        if part is None:
            return value
        value = of_class(builder, value, item.type) if value.type.kind is Kind.ANY else value
        moment = builder.cast(value, TIMESTAMP) if value.type == DATE else value
        zones = [] if zone is None else [value_of(builder, zone, TEXT)]
        start = builder.call("date_trunc", [builder.literal(part), moment, *zones])
        return builder.cast(start, DATE) if value.type == DATE else start

    def aggregate(self, function: str, name: str) -> plan.Expression:
        if name in self.source.entity.relations:  # the orders of keys and of aggregates share their type
            raise GraphQLError(f"{function} takes no relation such as {name}; only key does")
        item = self.source.entity.attributes[name] if name else None
        value = None if item is None else self._argument(function, item)
        if (function, name) not in self.aggregates:
            arguments = [] if value is None else [value]
            call = self.builder.aggregate(
                "count" if function == "countDistinct" else function, arguments, is_distinct=function == "countDistinct"
            )
            self.aggregates[function, name] = plan.Item(
                self.builder.column(call.type, f"{function} {name}".rstrip()), call
            )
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
        self._output(self.aggregate("count", ""))
        for name, fields in compiler.collect_subfields(type_, nodes).items():
            with compiler.meter.field({}):
                what = fields[0].name.value
                if what == "__typename":
                    members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
                elif what == "count":
                    index = self._output(self.aggregate("count", ""))
                    members.append((name, index, WHOLE_ROW, _COUNT, False))
                elif what == "key":
                    shape = self._keys(self.source, get_named_type(type_.fields[what].type), fields)
                    members.append((name, WHOLE_ROW, WHOLE_ROW, shape, False))
                else:
                    members.append((name, WHOLE_ROW, WHOLE_ROW, self._values(what, type_, fields), False))
        return ObjectShape(members)

    def _keys(self, source: RowSource, type_: Any, nodes: Sequence[FieldNode]) -> JsonShape:
        """The object below key, or below one of its relations."""
        members: list[tuple[str, int, int, JsonShape, bool]] = []
        compiler = source.compiler
        for name, fields in compiler.collect_subfields(type_, nodes).items():
            what = fields[0].name.value
            if what == "__typename":
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
            elif (relation := source.entity.relations.get(what)) is not None:
                target = self.related.join(source, relation)
                with compiler.meter.field({}):
                    shape = self._keys(target, type_.fields[what].type, fields)
                is_there = plan.Call(BOOL, "is not null", (target.value(relation.target_attributes[0]),))
                presence = self.key(self.builder.case([(is_there, plan.TRUE)], None))
                members.append((name, WHOLE_ROW, self._output(presence), shape, True))
            else:
                item = source.entity.attributes[what]
                compiler.meter.add_alias(fields[0])
                value, arguments = source.value(item), compiler.arguments(type_.fields[what], fields[0])
                column = self.key(self._truncated(value, item, arguments), what)
                self._selected.setdefault(value, []).append(column)
                shape = loose_shape_of(item.type) if item.path else shape_of(column.type)
                members.append((name, self._output(column), WHOLE_ROW, shape, True))
        return ObjectShape(members)

    def _values(self, function: str, type_: GraphQLObjectType, nodes: Sequence[FieldNode]) -> JsonShape:
        """The object below sum, countDistinct, ..."""
        inner: Any = type_.fields[function].type
        members: list[tuple[str, int, int, JsonShape, bool]] = []
        for name, fields in self.source.compiler.collect_subfields(inner.of_type, nodes).items():
            attribute = fields[0].name.value
            if attribute == "__typename":
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{inner.of_type.name}"'), False))
                continue
            item = self.source.entity.attributes[attribute]
            self.source.compiler.meter.add_alias(fields[0])
            column = self.aggregate(function, attribute)
            shape = _COUNT if function == "countDistinct" else shape_of(column.type)
            if item.path and function != "countDistinct":
                shape = loose_shape_of(result_type(function, item) or item.type)
                if function == "sum" and item.type.kind is Kind.INT:
                    shape = ConvertedShape(_without_zeros, shape, True)
            members.append((name, self._output(column), WHOLE_ROW, shape, True))
        return ObjectShape(members)

    def _output(self, value: plan.Expression) -> int:
        return self.rows.output_index(value if isinstance(value, plan.Column) else self.rows.computed(value, "label"))

    def having(self, conditions: Arguments | None) -> plan.Expression | None:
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
        keys: dict[plan.Expression, plan.SortKey] = {}
        for item in orders:
            [(function, value)] = item.items()
            name, source = "", self.source
            if isinstance(value, dict):
                [(name, value)] = value.items()
            while function == "key" and name in source.entity.relations:
                source = self.related.join(source, source.entity.relations[name])
                [(name, value)] = value.items()
            columns: Sequence[plan.Expression]
            if function == "key":
                whole = source.value(source.entity.attributes[name])
                columns = self._selected.get(whole) or [self.key(whole, name)]
            else:
                columns = [self.aggregate(function, name)]
            for column in columns:
                keys.setdefault(column, plan.SortKey(column, *value))
        for key in self.keys.values():
            keys.setdefault(key.column, plan.SortKey(key.column))
        return list(keys.values())


class GroupedSource(RowSource):
    """Rows of a relation, grouped by the attributes of the relation: joined to a source, it adds their aggregates."""

    def __init__(self, compiler: Compiler, entity: Entity) -> None:
        super().__init__(compiler, entity)
        self._groups = Groups(RowSource(compiler, entity))

    def ends(self, relation: Relation) -> list[plan.Expression]:
        return [self._groups.key(value, getattr(value, "name", "")) for value in self._groups.source.ends(relation)]

    def aggregate(self, function: str, name: str) -> plan.Expression:
        """An aggregate; a count is 0 where the relation has no rows."""
        column = self._groups.aggregate(function, name)
        return self.builder.call("coalesce", [column, self.builder.literal(0)]) if function in _COUNTS else column

    def node(self) -> plan.Node:
        groups = self._groups
        return self.builder.group(groups.source.node(), groups.keys.values(), groups.aggregates.values())


_COUNT = ValueShape(json_writer.INTEGER)
_COUNTS = ("count", "countDistinct")


def _without_zeros(value: Decimal | None) -> Decimal | None:
    """A sum of whole numbers without decimal places."""
    return value if value is None or value != (whole := value.to_integral_value()) else whole
