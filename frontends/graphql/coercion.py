"""Input coercion, partially evaluated: the types and syntax trees of an operation are examined once, not at each run.

    query ($id: Int!, $name: String = "new")      variables_reader()   {"id": 7}  ->  {"id": 7, "name": "new"}
    insertItem(rows: {id: $id, name: $name})      arguments_reader()   the variables  ->  {"rows": [{"id": 7, ...}]}

A reader knows only how to accept. It raises for any other input, and graphql-core then has the last word, so that the
messages and the rare forms of input are graphql-core's.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from graphql import (
    FieldNode,
    GraphQLError,
    GraphQLField,
    GraphQLInputObjectType,
    GraphQLList,
    GraphQLNonNull,
    ListValueNode,
    NullValueNode,
    ObjectValueNode,
    Undefined,
    ValueNode,
    VariableDefinitionNode,
    VariableNode,
    get_nullable_type,
)

from phantomdb.frontends.graphql.errors import BAD_USER_INPUT, RequestError
from phantomdb.frontends.graphql.library import (
    VariableValues,
    coerce_input_literal,
    default_of,
    get_argument_values,
    get_variable_values,
    leaf_reader,
    with_sources,
    without_suggestions,
)
from phantomdb.frontends.graphql.schema.base import SchemaBase
from phantomdb.frontends.graphql.schema.floats import with_floats

DEPTH_MAX = 50  # of lists and objects in a variable; graphql-core's own limit is higher
ERRORS_MAX = 10
NO_VARIABLES = VariableValues({}, {})

Literal = Callable[[VariableValues], Any]  # the value of a node of the text; Undefined: a variable that has none
ArgumentsReader = Callable[[VariableValues], dict[str, Any]]


class _Refused(Exception):
    """The input is for graphql-core to judge."""


# -------------------------------------------------------------------- variables


class _Input(NamedTuple):
    """How a value of one type is read, unless it is null. `read` also takes the depth, unless the type `is_leaf`."""

    read: Callable[..., object]
    is_leaf: bool
    is_required: bool


def variables_reader(
    schema: SchemaBase, definitions: Sequence[VariableDefinitionNode], types: Mapping[str, Any]
) -> Callable[[Mapping[str, object]], VariableValues]:
    """CoerceVariableValues() of the specification. `types`: of the variables. The reader may raise RequestError."""
    nodes = {node.variable.name.value: node for node in definitions}
    variables = [
        (name, *_input(schema, types[name]), node.default_value and _literal(node.default_value, types[name]))
        for name, node in nodes.items()
    ]
    values_of = with_sources(schema.graphql, nodes)

    def reader(inputs: Mapping[str, object]) -> VariableValues:
        coerced: dict[str, object] = {}
        try:
            for name, read, is_leaf, is_required, default in variables:
                value = inputs.get(name, Undefined)
                if value is not Undefined and value is not None:
                    coerced[name] = read(value) if is_leaf else read(value, 0)
                elif value is Undefined and name in inputs:  # the versions of graphql-core differ in this
                    break
                elif value is Undefined and default:
                    coerced[name] = default(NO_VARIABLES)
                elif is_required:
                    break
                elif value is None:
                    coerced[name] = None
            else:
                return values_of(inputs, coerced)
        except Exception:  # noqa: BLE001 - a scalar may raise anything
            pass
        return _judged(schema, definitions, types, inputs)

    return reader


def _judged(
    schema: SchemaBase,
    definitions: Sequence[VariableDefinitionNode],
    types: Mapping[str, Any],
    inputs: Mapping[str, object],
) -> VariableValues:
    values = get_variable_values(schema.graphql, definitions, dict(inputs), ERRORS_MAX)
    if isinstance(values, list):  # a Decimal for a Float is too rare to look for it in every request
        with suppress(RecursionError):
            rounded = {name: with_floats(value, types.get(name)) for name, value in inputs.items()}
            values = get_variable_values(schema.graphql, definitions, rounded, ERRORS_MAX)
    if isinstance(values, list):
        raise RequestError(values if schema.limits.introspection else without_suggestions(values), BAD_USER_INPUT)
    return values


def _input(schema: SchemaBase, type_: Any) -> _Input:
    if is_required := isinstance(type_, GraphQLNonNull):
        type_ = type_.of_type
    if isinstance(type_, GraphQLList):
        return _Input(partial(_read_list, _input(schema, type_.of_type)), False, is_required)
    if isinstance(type_, GraphQLInputObjectType):
        return _Input(schema.once((_InputObject, type_), partial(_InputObject, schema, type_)).read, False, is_required)
    return _Input(leaf_reader(type_), True, is_required)


def _read_list(item: _Input, value: object, depth: int) -> list[object]:
    read, is_leaf, is_required = item
    if type(value) is not list and type(value) is not tuple:
        if type(value) not in (dict, str, int, float, bool):  # some other classes count as lists
            raise _Refused
        value = (value,)
    items: list[object] = []
    for one in value:
        if one is not None and one is not Undefined:
            items.append(read(one) if is_leaf else read(one, depth + 1))
        elif is_required:
            raise _Refused
        else:
            items.append(None)
    return items


class _InputObject:
    """The reader of an input object. Its members are prepared as they come: types refer to each other, and most members
    of a where are never used."""

    def __init__(self, schema: SchemaBase, type_: GraphQLInputObjectType) -> None:
        self._schema, self._type = schema, type_
        self._positions = {name: position for position, name in enumerate(type_.fields)}
        self._needed = _needed(type_)
        self._members: dict[str, _Input] = {}

    def read(self, value: object, depth: int) -> dict[str, object]:
        if type(value) is not dict or depth > DEPTH_MAX or not self._needed <= value.keys():
            raise _Refused
        members, is_one_of = self._members, self._type.is_one_of
        if is_one_of and len(value) != 1:
            raise _Refused
        coerced: dict[str, object] = {}
        for name in sorted(value, key=self._positions.__getitem__) if len(value) > 1 else value:
            if name not in members:
                members[name] = _input(self._schema, self._type.fields[name].type)
            (read, is_leaf, is_required), one = members[name], value[name]
            if one is Undefined or (one is None and (is_required or is_one_of)):
                raise _Refused
            coerced[name] = None if one is None else read(one) if is_leaf else read(one, depth + 1)
        return coerced


def _needed(type_: GraphQLInputObjectType) -> frozenset[str]:
    """The members that cannot be simply left out."""
    return frozenset(
        [
            name
            for name, field in type_.fields.items()
            if isinstance(field.type, GraphQLNonNull) or default_of(field) is not Undefined
        ]
    )


# -------------------------------------------------------------------- arguments


def arguments_reader(definition: GraphQLField, node: FieldNode) -> ArgumentsReader:
    """CoerceArgumentValues() of the specification, for a field of a valid document. Each call of the reader makes new
    lists and objects, and may raise GraphQLError."""
    given = {argument.name.value: argument.value for argument in node.arguments or ()}
    read = _members_reader(definition.args, given)

    def reader(variables: VariableValues) -> dict[str, Any]:
        try:
            return read(variables)
        except (_Refused, GraphQLError):
            return get_argument_values(definition, node, variables)

    return reader


def _members_reader(declared: Mapping[str, Any], given: Mapping[str, ValueNode]) -> ArgumentsReader:
    """For the arguments of a field, or the members of an input object."""
    members = []
    for name, member in declared.items():
        node, default = given.get(name), default_of(member)
        if node is not None or default is not Undefined:
            variable = node.name.value if isinstance(node, VariableNode) else ""
            literal = None if node is None or variable else _literal(node, member.type)
            members.append((name, variable, literal, default, isinstance(member.type, GraphQLNonNull)))

    def read(variables: VariableValues) -> dict[str, Any]:
        coerced, values = {}, variables.coerced
        for name, variable, literal, default, is_required in members:
            value = values.get(variable, default) if literal is None else literal(variables)
            if value is not None and value is not Undefined:
                coerced[name] = value
            elif is_required:
                raise _Refused
            elif value is None:
                coerced[name] = None
        return coerced

    return read


def _literal(node: ValueNode, type_: Any) -> Literal:
    if isinstance(node, VariableNode):
        name = node.name.value
        return lambda variables: variables.coerced.get(name, Undefined)
    nullable = get_nullable_type(type_)
    if isinstance(nullable, GraphQLList) and not isinstance(node, NullValueNode):
        items = [
            _literal(item, nullable.of_type) for item in (node.values if isinstance(node, ListValueNode) else [node])
        ]
        return partial(_list_of, items, isinstance(nullable.of_type, GraphQLNonNull))
    if isinstance(nullable, GraphQLInputObjectType) and isinstance(node, ObjectValueNode) and not nullable.is_one_of:
        return _members_reader(nullable.fields, {member.name.value: member.value for member in node.fields})
    if not isinstance(node, ListValueNode | ObjectValueNode):
        constant = coerce_input_literal(node, type_, NO_VARIABLES)
        if constant is not Undefined and not isinstance(constant, list | dict):
            return lambda _variables: constant
    return partial(_coerced_anew, node, type_)


def _list_of(items: list[Literal], are_required: bool, variables: VariableValues) -> list[object]:
    values = []
    for item in items:
        if (value := item(variables)) is None or value is Undefined:
            if are_required:
                raise _Refused
            value = None
        values.append(value)
    return values


def _coerced_anew(node: ValueNode, type_: Any, variables: VariableValues) -> object:
    """A literal of JSON, which may have variables anywhere, or an object with exactly one member."""
    if (value := coerce_input_literal(node, type_, variables)) is Undefined:
        raise _Refused
    return value
