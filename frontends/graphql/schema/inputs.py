"""Input types of an entity: for where, search, near, orderBy, having and the rows of a mutation.

input FlightWhere  { miles: IntWhere  airline: AirlineWhere  and: [FlightWhere!]  or: [FlightWhere!]  not: ...
                     bookingAggregate: BookingAggregateWhere }
input FlightOrder  @oneOf { miles: SortOrder  airline: AirlineOrder  bookingAggregate: BookingAggregateOrder }
input FlightSearch { remark: String }
input FlightInsert { miles: Int  airline: AirlineInsert  booking: [BookingInsert!] }
input FlightSet    { miles: Int  airline: AirlineSetOne  booking: BookingSetMany }
input FlightInc    { miles: Int }
input AirlineSetOne  @oneOf { insert: AirlineInsert  connect: AirlineWhere  update: AirlineSet  delete: Boolean }
input BookingSetMany { insert: [BookingInsert!]  connect: [BookingWhere!]  update: [BookingSetSome!]
                       delete: BookingWhere }
input Meal_Links     { disconnect: MealWhere  connect: [MealWhere!]  insert: [MealInsert!] }          many-to-many

No name that is derived from the catalog has an underscore inside, so the types with one take no name from a table.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any

from graphql import (
    GraphQLArgument,
    GraphQLBoolean,
    GraphQLEnumType,
    GraphQLEnumValue,
    GraphQLInputField,
    GraphQLInputObjectType,
    GraphQLInt,
    GraphQLList,
    GraphQLNamedType,
    GraphQLNonNull,
    GraphQLScalarType,
    GraphQLString,
)

from phantomdb.plugin import INT, TEXT, Catalog, Enumeration, Kind, Type

from ..planning.conditions import AT, PATH_OPERATORS, Operator, operators_of
from .aggregate_functions import FUNCTIONS, result_types, type_kind
from .enums import STANDS_FOR, Labels, has_names
from .model import (
    AGGREGATE,
    NEAR,
    SEARCH,
    Attribute,
    Entity,
    Junction,
    Key,
    Relation,
    TypeNames,
    full_name,
)
from .names import Names, constant_name, type_name
from .records import HAS, operators_of_record, type_of_record
from .routines import Routine
from .scalars import ALL_SCALARS, JSON_SCALAR, output_type, scalar_of

# (is it descending, do NULLs come first)
SORT_ORDER = GraphQLEnumType(
    "SortOrder",
    {
        "ASC": GraphQLEnumValue((False, False), "Smallest first; nulls last."),
        "DESC": GraphQLEnumValue((True, True), "Largest first; nulls first."),
        "ASC_NULLS_FIRST": GraphQLEnumValue((False, True)),
        "DESC_NULLS_LAST": GraphQLEnumValue((True, False)),
    },
)

DISTINCT_ON, UPSERT_BY = "distinctOn", "_upsertBy"
COMBINATIONS = "inc", "merge", "append"  # arguments of an update that combine a value with the one that is there

_SEARCHES = {
    SEARCH: 'Only rows with these words, the best first: tea "green leaves" or coffee -milk.',
    NEAR: "Rows by their distance from this value, the nearest first.",
}


class Inputs:
    """The input types of all entities, each built when first used. `computed`: their functions, by their ids."""

    def __init__(
        self,
        catalog: Catalog,
        entities: Mapping[int, Entity],
        types: TypeNames,
        computed: Mapping[int, Sequence[Routine]],
    ) -> None:
        self._catalog, self._entities, self._names, self._computed = catalog, entities, types, computed
        self._choices: dict[str, GraphQLEnumType] = {}  # of attributes and of keys, by name
        self._enums: dict[int, Labels | None] = {}  # by id of the enumeration
        self._types_by_name: dict[str, GraphQLInputObjectType] = {}
        self._group_orders: dict[int, GraphQLInputObjectType] = {}  # by id of the table
        self._conditions: dict[int, dict[str, GraphQLInputField]] = {}  # on aggregates, by id of the table

    def _once(
        self, kind: str, entity: Entity, fields: Any, path: tuple[str, ...] = (), **more: Any
    ) -> GraphQLInputObjectType:
        name = entity.types.of(entity, kind, path)
        if name not in self._types_by_name:
            self._types_by_name[name] = GraphQLInputObjectType(name, fields, **more)
        return self._types_by_name[name]

    # ---------------------------------------------------------------- values

    def value_type(self, type_: Type) -> Any:
        """The nullable type of a value, in requests and in responses."""
        if type_.element is not None:
            return GraphQLList(self.value_type(type_.element))
        return self._enum(type_) or output_type(type_)

    def object_type(self, record: Entity, type_: Type) -> Any:
        """The nullable type in requests for a value of `type_`, which is an object of `record` or a list of them."""
        one = self._once(
            "_Input",
            record,
            lambda: {name: GraphQLInputField(self._given_type(item)) for name, item in record.attributes.items()},
        )
        return GraphQLList(one) if Attribute("", type_, True, 0).is_list else one

    def _given_type(self, item: Attribute) -> Any:
        return self.value_type(item.type) if item.record is None else self.object_type(item.record, item.type)

    def _choice(self, kind: str, entity: Entity, values: Mapping[str, object]) -> GraphQLEnumType:
        name = entity.types.of(entity, kind)
        if name not in self._choices:
            taken = Names()
            self._choices[name] = GraphQLEnumType(name, {taken.take(constant_name(key)): values[key] for key in values})
        return self._choices[name]

    def upsert_key(self, entity: Entity) -> GraphQLEnumType:
        """The keys by which an upsert can find a row; the values are the ids of their indexes."""
        return self._choice("Key", entity, {key.name.removeprefix("By"): key.index for key in entity.upsert_keys})

    def computed(self, entity: Entity) -> dict[str, Routine]:
        """The functions of an entity's rows that `where` takes, by name."""
        return {item.name: item for item in self._computed.get(entity.relation.id, ()) if item.is_attribute}

    def key_arguments(self, key: Key) -> dict[str, GraphQLArgument]:
        return {item.name: GraphQLArgument(GraphQLNonNull(self.value_type(item.type))) for item in key.attributes}

    def _enum(self, type_: Type) -> Labels | None:
        """The enum of a type, or of its elements."""
        while type_.element is not None:
            type_ = type_.element
        return None if type_.enumeration is None else self.labels(type_.enumeration.id)

    def labels(self, number: int) -> Labels | None:
        """The enum of the enumerated type with this id; None: a label is no name in GraphQL."""
        if number not in self._enums:
            current = self._catalog.get(number)
            self._enums[number] = (
                None
                if not isinstance(current, Enumeration) or not has_names(current)
                else Labels(
                    enum_name(self._catalog, self._names, current, ""),
                    {label: label for label in current.labels},
                    extensions={STANDS_FOR: (GraphQLString,)},
                )
            )
        return self._enums[number]

    def _value_where(self, type_: Type) -> GraphQLInputObjectType:
        """Conditions on a value: IntWhere, StringWhere, IntListWhere, PriorityWhere, ..."""
        is_array, enum = type_.kind is Kind.ARRAY, self._enum(type_)
        plain = _scalar_where(scalar_of(type_).type, is_array)
        if enum is None:
            return plain
        while type_.element is not None:
            type_ = type_.element
        assert type_.enumeration is not None
        name = enum_name(self._catalog, self._names, type_.enumeration, "ListWhere" if is_array else "Where")
        if name not in self._types_by_name:
            self._types_by_name[name] = GraphQLInputObjectType(
                name, _tests(operators_of(TEXT, is_array), _operands(enum, is_array)), extensions={STANDS_FOR: (plain,)}
            )
        return self._types_by_name[name]

    # ---------------------------------------------------------------- filters and orders of rows

    def order_argument(self, entity: Entity) -> dict[str, GraphQLArgument]:
        return {"orderBy": GraphQLArgument(GraphQLList(GraphQLNonNull(self.order(entity))))}

    def filter_arguments(
        self, entity: Entity, origin: Relation | Routine | None, searches: Sequence[str] = (SEARCH, NEAR)
    ) -> dict[str, GraphQLArgument]:
        """`where`, and those of `searches` for which the rows have an index, as the result of a function has not."""
        return {
            "where": GraphQLArgument(self.where(entity)),
            **{
                name: GraphQLArgument(self._search(entity, name), description=_SEARCHES[name])
                for name in searches
                if name in entity.searches and not isinstance(origin, Routine)
            },
        }

    def _search(self, entity: Entity, argument: str) -> GraphQLInputObjectType:
        fields = {
            name: GraphQLInputField(GraphQLString if item.is_text else self.value_type(entity.attributes[name].type))
            for name, item in entity.searches[argument].items()
        }
        return self._once(type_name(argument), entity, fields)

    def list_arguments(self, entity: Entity, origin: Relation | Routine | None) -> dict[str, GraphQLArgument]:
        arguments = {
            **self.filter_arguments(entity, origin),
            **self.order_argument(entity),
            "limit": GraphQLArgument(GraphQLInt),
            "offset": GraphQLArgument(GraphQLInt),
        }
        if (names := {name: name for name in entity.values}) and takes_distinct(origin):
            arguments[DISTINCT_ON] = GraphQLArgument(GraphQLList(GraphQLNonNull(self._choice("_Field", entity, names))))
        return arguments

    def where(self, entity: Entity) -> GraphQLInputObjectType:
        def fields() -> dict[str, GraphQLInputField]:
            own = self.where(entity)
            several = GraphQLList(GraphQLNonNull(own))
            return {
                "and": GraphQLInputField(several),
                "or": GraphQLInputField(several),
                "not": GraphQLInputField(own),
                **{name: GraphQLInputField(self._attribute_where(entity, item)) for name, item in entity.shown.items()},
                **{
                    name: GraphQLInputField(
                        self.value_type(entity.attributes["lower"].type)
                        if name == HAS
                        else self.object_type(entity, type_of_record(entity)),
                        description=f"As SQL's {symbol}.",
                    )
                    for name, symbol in operators_of_record(entity).items()
                },
                **{
                    name: GraphQLInputField(self.where(item.entity) if item.entity else self._value_where(item.result))
                    for name, item in self.computed(entity).items()
                },
                **{
                    name: GraphQLInputField(self.where(self._entities[relation.target]))
                    for name, relation in entity.relations.items()
                },
                **{
                    name + AGGREGATE: GraphQLInputField(self._aggregate_where(self._entities[relation.target]))
                    for name, relation in entity.relations.items()
                    if relation.is_list
                },
            }

        return self._once("Where", entity, fields)

    def order(self, entity: Entity) -> GraphQLInputObjectType:
        def fields() -> dict[str, GraphQLInputField]:
            return {
                **{
                    name: GraphQLInputField(self._attribute_order(entity, item))
                    for name, item in entity.shown.items()
                    if item.record is None or not item.is_list
                },
                **{
                    name: GraphQLInputField(SORT_ORDER)
                    for name, item in self.computed(entity).items()
                    if not item.entity
                },
                **{
                    name: GraphQLInputField(self.order(self._entities[relation.target]))
                    for name, relation in entity.relations.items()
                    if not relation.is_list
                },
                **{
                    name + AGGREGATE: GraphQLInputField(self._aggregate_order(self._entities[relation.target]))
                    for name, relation in entity.relations.items()
                    if relation.is_list
                },
                **({entity.score_name: GraphQLInputField(SORT_ORDER)} if entity.score_name else {}),
            }

        return self._once("Order", entity, fields, is_one_of=True)

    def _attribute_where(self, entity: Entity, item: Attribute) -> GraphQLInputObjectType:
        if item.record is not None:
            return self.where(item.record)
        return (
            self._value_where(item.type)
            if not item.members
            else self._once(
                "Where",
                entity,
                lambda: {inner.name: GraphQLInputField(self._attribute_where(entity, inner)) for inner in item.members},
                item.path,
            )
        )

    def _attribute_order(self, entity: Entity, item: Attribute) -> Any:
        if item.record is not None:
            return self.order(item.record)
        return (
            SORT_ORDER
            if not item.members
            else self._once(
                "Order",
                entity,
                lambda: {inner.name: GraphQLInputField(self._attribute_order(entity, inner)) for inner in item.members},
                item.path,
                is_one_of=True,
            )
        )

    # ---------------------------------------------------------------- filters and orders by aggregates

    def group_where(self, entity: Entity) -> GraphQLInputObjectType:
        def fields() -> dict[str, GraphQLInputField]:
            own = self.group_where(entity)
            several = GraphQLList(GraphQLNonNull(own))
            return {
                "and": GraphQLInputField(several),
                "or": GraphQLInputField(several),
                "not": GraphQLInputField(own),
                **self._aggregate_conditions(entity),
            }

        return self._once("GroupWhere", entity, fields, description="Conditions on groups, as in SQL's HAVING.")

    def group_order(self, entity: Entity) -> GraphQLInputObjectType:
        types: dict[tuple[str, ...], GraphQLInputObjectType] = {}

        def attributes(function: str, names: tuple[str, ...]) -> GraphQLInputField:
            def fields() -> dict[str, GraphQLInputField]:
                return {name: GraphQLInputField(SORT_ORDER) for name in names} | {
                    name: self.group_order(self._entities[relation.target]).fields["key"]
                    for name, relation in entity.relations.items()
                    if function == "key" and not relation.is_list
                }

            if names not in types:  # most functions take the same attributes
                kind = f"Group{function[0].upper()}{function[1:]}Order"
                shared = {STANDS_FOR: tuple(types.values())}  # it was one of them before a column was added
                types[names] = self._once(kind, entity, fields, is_one_of=True, extensions=shared)
            return GraphQLInputField(types[names])

        if entity.relation.id not in self._group_orders:
            self._group_orders[entity.relation.id] = self._once(
                "GroupOrder",
                entity,
                {
                    "key": attributes("key", tuple(entity.values)),
                    "count": GraphQLInputField(SORT_ORDER),
                    **{
                        function: attributes(function, tuple(results))
                        for function in FUNCTIONS
                        if (results := result_types(function, entity))
                    },
                },
                is_one_of=True,
            )
        return self._group_orders[entity.relation.id]

    def _aggregate_where(self, entity: Entity) -> GraphQLInputObjectType:
        return self._once(
            "AggregateWhere",
            entity,
            lambda: {"where": GraphQLInputField(self.where(entity)), **self._aggregate_conditions(entity)},
            description="Conditions on the rows of a relation taken together; `where` chooses the rows.",
        )

    def _aggregate_order(self, entity: Entity) -> GraphQLInputObjectType:
        return self._once(
            "AggregateOrder",
            entity,
            lambda: {name: item for name, item in self.group_order(entity).fields.items() if name != "key"},
            is_one_of=True,
        )

    def _aggregate_conditions(self, entity: Entity) -> dict[str, GraphQLInputField]:
        """Conditions on the count, and on each function's result for each attribute that it takes."""
        if entity.relation.id not in self._conditions:
            fields = {"count": GraphQLInputField(self._value_where(INT))}
            for function in FUNCTIONS:
                if results := result_types(function, entity):
                    fields[function] = GraphQLInputField(
                        self._once(
                            f"Group{type_kind(function)}Where",
                            entity,
                            {name: GraphQLInputField(self._value_where(type_)) for name, type_ in results.items()},
                        )
                    )
            self._conditions[entity.relation.id] = fields
        return self._conditions[entity.relation.id]

    # ---------------------------------------------------------------- rows of mutations

    def insert(self, entity: Entity) -> GraphQLInputObjectType:
        """A new row, with new rows of its relations."""

        def fields() -> dict[str, GraphQLInputField]:
            referring = {
                item.column
                for relation in writable_relations(entity).values()
                if not relation.is_list
                for item in relation.attributes
            }
            input_fields = {}
            forms = Counter(item.column for item in entity.inserted.values())  # a text, and perhaps an object
            for item in entity.inserted.values():
                type_ = self._given_type(item)
                is_required = (
                    not entity.is_collection
                    and item.column not in referring
                    and not item.is_nullable
                    and forms[item.column] == 1
                    and (not _has_default(entity, item))
                )
                input_fields[item.name] = GraphQLInputField(
                    GraphQLNonNull(type_) if is_required else type_, description=item.tags.description
                )
            for name, relation in writable_relations(entity).items():
                if relation.junction is not None:
                    input_fields |= self._links(relation, relation.junction)
                elif "insert" in self._entities[relation.target].verbs:
                    target = self.insert(self._entities[relation.target])
                    input_fields[name] = GraphQLInputField(_several(target) if relation.is_list else target)
            if takes_upsert_by(entity):
                input_fields[UPSERT_BY] = GraphQLInputField(
                    self.upsert_key(entity),
                    description="A row that has the same values in this key is updated instead.",
                )
            return input_fields

        return self._once("Insert", entity, fields)

    def set(self, entity: Entity) -> GraphQLInputObjectType:
        """New values of a row, and what to do with the rows of its relations."""
        return self._once("Set", entity, lambda: self._set_fields(entity, entity.updated))

    def upsert(self, entity: Entity) -> GraphQLInputObjectType:
        """`set`, unless the role may give a new row attributes that it may not update, such as the key."""
        if entity.inserted.keys() <= entity.updated.keys():
            return self.set(entity)
        return self._once("Upsert", entity, lambda: self._set_fields(entity, {**entity.inserted, **entity.updated}))

    def _set_fields(self, entity: Entity, attributes: Mapping[str, Attribute]) -> dict[str, GraphQLInputField]:
        fields = {name: GraphQLInputField(self._given_type(item)) for name, item in attributes.items()}
        for name, relation in writable_relations(entity).items():
            target = self._entities[relation.target]
            may_connect = relation.refers and all(item.name in attributes for item in relation.attributes)
            if relation.junction is not None:
                fields |= self._links(relation, relation.junction)
            elif target.row_key and (target.verbs or may_connect):
                fields[name] = GraphQLInputField((self._set_many if relation.is_list else self._set_one)(target))
        return fields

    def changes(self, entity: Entity) -> dict[str, Any]:
        """The types of `set` and of the COMBINATIONS. `set` is required where it is alone."""
        types = {kind: type_ for kind in COMBINATIONS if (type_ := self._combination(entity, kind)) is not None}
        return {"set": self.set(entity) if types else GraphQLNonNull(self.set(entity)), **types}

    def _combination(self, entity: Entity, kind: str) -> GraphQLInputObjectType | None:
        """What to combine with the values of a row; None: it has none of the right type."""
        ending, takes, description = _COMBINATIONS[kind]
        fields = {
            item.name: GraphQLInputField(self._given_type(item))
            for item in entity.updated.values()
            if takes(item.type) and item.name in entity.attributes and (item.path or not entity.is_collection)
        }
        return self._once(ending, entity, fields, description=description) if fields else None

    def _links(self, relation: Relation, junction: Junction) -> dict[str, GraphQLInputField]:
        """The field for what to do with the rows of a many-to-many relation, if the role may do anything."""
        target = self._entities[relation.target]
        if not target.row_key or {"insert", "delete"}.isdisjoint(self._entities[junction.table].verbs):
            return {}

        def fields() -> dict[str, GraphQLInputField]:
            where = self.where(target)
            return {
                "disconnect": GraphQLInputField(where, description="Those of its rows that pass; {}: all."),
                **_actions(
                    target,
                    {
                        "connect": (lambda: _several(where), "Each: the one row that passes."),
                        "insert": (lambda: _several(self.insert(target)), "New rows."),
                    },
                ),
            }

        return {relation.name: GraphQLInputField(self._once("_Links", target, fields))}

    def _set_one(self, entity: Entity) -> GraphQLInputObjectType:
        """What to do with the single row of a relation."""
        return self._once(
            "SetOne",
            entity,
            lambda: _actions(
                entity,
                {
                    "insert": (lambda: self.insert(entity), "A new row."),
                    "connect": (lambda: self.where(entity), "The one row that passes."),
                    "update": (lambda: self.set(entity), "The related row."),
                    "delete": (lambda: GraphQLBoolean, "The related row."),
                },
            ),
            is_one_of=True,
        )

    def _set_many(self, entity: Entity) -> GraphQLInputObjectType:
        """What to do with the rows of a relation."""
        some = self._once(
            "SetSome",
            entity,
            lambda: {
                "where": GraphQLInputField(GraphQLNonNull(self.where(entity))),
                **{name: GraphQLInputField(type_) for name, type_ in self.changes(entity).items()},
            },
        )
        return self._once(
            "SetMany",
            entity,
            lambda: _actions(
                entity,
                {
                    "insert": (lambda: _several(self.insert(entity)), "New rows."),
                    "connect": (lambda: _several(self.where(entity)), "Each: the one row that passes."),
                    "update": (lambda: _several(some), "Those of its rows that pass."),
                    "delete": (lambda: self.where(entity), "Those of its rows that pass; {}: all."),
                },
            ),
        )


_COMBINATIONS: dict[str, tuple[str, Callable[[Type], bool], str]] = {
    "inc": ("Inc", lambda type_: type_.is_number, "Added to the values that are there."),
    "merge": ("_Merge", lambda type_: type_.is_json, "Merged into the values that are there, as by jsonb's ||."),
    "append": ("_Append", lambda type_: type_.kind is Kind.ARRAY, "Added to the ends of the lists that are there."),
}


def takes_distinct(origin: Relation | Routine | None) -> bool:
    """A function may have an argument of that name itself."""
    return not isinstance(origin, Routine) or DISTINCT_ON not in origin.arguments


def takes_upsert_by(entity: Entity) -> bool:
    """A table may have a field of that name itself."""
    is_taken = UPSERT_BY in entity.inserted or UPSERT_BY in entity.relations
    return bool(entity.row_key and entity.upsert_keys) and not is_taken


def _several(type_: Any) -> Any:
    return GraphQLList(GraphQLNonNull(type_))


def _actions(entity: Entity, all_: Mapping[str, tuple[Callable[[], Any], str]]) -> dict[str, GraphQLInputField]:
    """The fields for those actions on related rows that the role may take. `all_`: (type, description) by verb."""
    return {
        verb: GraphQLInputField(type_(), description=description)
        for verb, (type_, description) in all_.items()
        if verb in ("connect", *entity.verbs)
    }


def enum_name(catalog: Catalog, types: TypeNames, enumeration: Enumeration, kind: str) -> str:
    return types.named(enumeration.id, type_name(full_name(catalog, enumeration)), kind)


def writable_relations(entity: Entity) -> dict[str, Relation]:
    """Relations whose rows a request may write together with a row: all except references to several rows."""
    return {
        name: relation
        for name, relation in entity.relations.items()
        if relation.is_writable and not (relation.refers and relation.is_list)
    }


def _has_default(entity: Entity, item: Attribute) -> bool:
    column = entity.table.column_by_id(item.column)
    return column.default is not None or column.sequence is not None


def common_types() -> list[GraphQLNamedType]:
    """The types that belong to no table."""
    return [
        item
        for scalar in ALL_SCALARS
        for item in (scalar.graphql, _scalar_where(scalar.type, False), _scalar_where(scalar.type, True))
    ]


def _operands(one: GraphQLScalarType | Labels | GraphQLList[Any], is_array: bool) -> dict[str, Any]:
    """The type of an operand, by Operator.takes."""
    return {
        "value": GraphQLList(one) if is_array else one,
        "one": one,
        "list": GraphQLList(GraphQLNonNull(one)),
        "boolean": GraphQLBoolean,
        "text": GraphQLString,
        "json": JSON_SCALAR,
        "texts": GraphQLList(GraphQLNonNull(GraphQLString)),
    }


@cache
def _scalar_where(type_: Type, is_array: bool) -> GraphQLInputObjectType:
    scalar = scalar_of(type_).graphql
    if type_.element is not None:  # a vector, which is given as a list
        tests = _tests(operators_of(type_), _operands(GraphQLList(GraphQLNonNull(scalar)), is_array))
        return GraphQLInputObjectType(f"Vector{'List' if is_array else ''}Where", tests)
    takes = _operands(scalar, is_array)
    fields = _tests(operators_of(type_, is_array), takes)
    if scalar is JSON_SCALAR and not is_array:
        path = GraphQLInputField(GraphQLNonNull(takes["texts"]), description="Names of members.")
        at = GraphQLInputObjectType("JSONPathWhere", {"path": path, **_tests(PATH_OPERATORS, takes)})
        fields[AT] = GraphQLInputField(GraphQLList(GraphQLNonNull(at)), description="The value at a path.")
    return GraphQLInputObjectType(f"{scalar.name}{'List' if is_array else ''}Where", fields)


def _tests(operators: Mapping[str, Operator], takes: Mapping[str, Any]) -> dict[str, GraphQLInputField]:
    return {
        name: GraphQLInputField(takes[operator.takes], description=operator.description)
        for name, operator in operators.items()
    }
