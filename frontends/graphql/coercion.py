"""Input coercion, partially evaluated: the types and syntax trees of an operation are examined once, not at each run.

    query ($id: Int!, $name: String = "new")      Variables.read()     {"id": 7}  ->  {"id": 7, "name": "new"}
    insertItem(rows: {id: $id, name: $name})      arguments_reader()   the variables  ->  {"rows": [{"id": 7, ...}]}

They become the shapes of frontends/graphql/_ext/input_reader.pyx, which know only how to accept. For any other input
graphql-core has the last word, so that the messages and the rare forms of input are graphql-core's.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import cast

from graphql import (
    FieldNode,
    GraphQLArgument,
    GraphQLBoolean,
    GraphQLField,
    GraphQLInputField,
    GraphQLInputObjectType,
    GraphQLInputType,
    GraphQLInt,
    GraphQLList,
    GraphQLNonNull,
    GraphQLString,
    ListValueNode,
    NullValueNode,
    ObjectValueNode,
    Undefined,
    ValueNode,
    VariableDefinitionNode,
    VariableNode,
    assert_input_type,
    assert_leaf_type,
    get_nullable_type,
    type_from_ast,
)
from msgspec import Struct
from msgspec.structs import replace

from phantomdb.plugin import own_value, own_values

from ._ext import (
    ComputedLiteral,
    ConstantLiteral,
    InputShape,
    LeafInput,
    ListInput,
    ListLiteral,
    Literal,
    ObjectInput,
    ObjectLiteral,
    Refused,
    VariableLiteral,
    VariablesReader,
    evaluate,
)
from .errors import BAD_USER_INPUT, RequestError
from .library import (
    VariableValues,
    coerce_input_literal,
    default_of,
    get_argument_values,
    get_variable_values,
    leaf_reader,
    without_suggestions,
)
from .planning.compiler import Arguments
from .schema.base import SchemaBase
from .schema.floats import with_floats

ERRORS_MAX = 10
NO_VARIABLES = VariableValues({}, {})
_PLAIN: dict[object, type] = {GraphQLInt: int, GraphQLString: str, GraphQLBoolean: bool}

ArgumentsReader = Callable[[VariableValues], Arguments]


# -------------------------------------------------------------------- variables


class Variables:
    """The variables that an operation of a valid document declares. `types`: by their names."""

    def __init__(self, schema: SchemaBase, definitions: Sequence[VariableDefinitionNode]) -> None:
        self._schema, self._definitions = schema, definitions
        self.types: dict[str, GraphQLInputType] = {}
        variables = []
        for node in definitions:
            name, default = node.variable.name.value, node.default_value
            type_ = self.types[name] = assert_input_type(type_from_ast(schema.graphql, node.type))
            read = None if default is None else partial(evaluate, _literal(default, type_), _refuse, NO_VARIABLES)
            variables.append((name, _input(schema, type_), read))
        self._reader = VariablesReader(variables)

    def read(self, inputs: Mapping[str, object]) -> VariableValues:
        """CoerceVariableValues() of the specification. May raise RequestError."""
        try:
            return _Accepted(self._reader.read(inputs), inputs, self)  # type: ignore[return-value]
        except Exception:  # noqa: BLE001 - a scalar may raise anything
            pass
        return self.judged(inputs)

    def judged(self, inputs: Mapping[str, object]) -> VariableValues:
        """read(), by graphql-core."""
        schema, inputs = self._schema, own_inputs(inputs)
        values = get_variable_values(schema.graphql, self._definitions, dict(inputs), ERRORS_MAX)
        if isinstance(values, list):  # a Decimal for a Float is too rare to look for it in every request
            with suppress(RecursionError):
                rounded = {name: with_floats(value, self.types.get(name)) for name, value in inputs.items()}
                values = get_variable_values(schema.graphql, self._definitions, rounded, ERRORS_MAX)
        if isinstance(values, list):
            raise RequestError(values if schema.limits.introspection else without_suggestions(values), BAD_USER_INPUT)
        return values


class _Accepted(Struct):
    """Stands for graphql-core's VariableValues."""

    coerced: dict[str, object]
    inputs: Mapping[str, object]
    declared: Variables
    judged: VariableValues | None = None

    @property
    def sources(self) -> object:
        """graphql-core asks for them only if a variable is inside a JSON literal."""
        if self.judged is None:
            self.judged = self.declared.judged(self.inputs)
        return self.judged.sources


def with_coerced(variables: VariableValues | _Accepted, coerced: dict[str, object]) -> VariableValues:
    """The variables with other coerced values, and the same sources."""
    if isinstance(variables, _Accepted):
        return cast("VariableValues", replace(variables, coerced=coerced))
    return VariableValues(variables.sources, coerced)


def own_inputs(inputs: Mapping[str, object]) -> Mapping[str, object]:
    """The variables of a request with Python's own types in place of NumPy's and the like."""
    return cast("Mapping[str, object]", own_values(inputs))


def _input(schema: SchemaBase, type_: GraphQLInputType) -> InputShape:
    nullable, is_required = get_nullable_type(type_), isinstance(type_, GraphQLNonNull)
    if isinstance(nullable, GraphQLList):
        return ListInput(_input(schema, nullable.of_type), is_required)
    if isinstance(nullable, GraphQLInputObjectType):
        return schema.once((ObjectInput, nullable, is_required), partial(_object, schema, nullable, is_required))
    return LeafInput(partial(_leaf, leaf_reader(assert_leaf_type(nullable))), _PLAIN.get(nullable), is_required)


def _object(schema: SchemaBase, type_: GraphQLInputObjectType, is_required: bool) -> InputShape:
    fields = type_.fields
    needed = [
        name
        for name, field in fields.items()
        if isinstance(field.type, GraphQLNonNull) or default_of(field) is not Undefined
    ]
    return ObjectInput(fields, needed, lambda name: _input(schema, fields[name].type), type_.is_one_of, is_required)


def _leaf(coerce: Callable[[object], object], value: object) -> object:
    if value is Undefined or (value := own_value(value)) is None:  # such as pandas' NaT
        raise Refused
    return coerce(value)


def _refuse(_variables: VariableValues) -> object:
    raise Refused


# -------------------------------------------------------------------- arguments


def arguments_reader(definition: GraphQLField, node: FieldNode) -> ArgumentsReader:
    """CoerceArgumentValues() of the specification, for a field of a valid document. The reader may raise
    GraphQLError."""
    given = {argument.name.value: argument.value for argument in node.arguments or ()}
    return partial(evaluate, _members(definition.args, given), partial(get_argument_values, definition, node))


def _members(declared: Mapping[str, GraphQLArgument | GraphQLInputField], given: Mapping[str, ValueNode]) -> Literal:
    """The arguments of a field, or the members of an input object."""
    members = []
    for name, member in declared.items():
        node, default = given.get(name), default_of(member)
        literal: Literal
        if default is not Undefined and isinstance(node, VariableNode):
            literal = VariableLiteral(node.name.value, default)
        elif node is not None:
            literal = _literal(node, member.type)
        elif default is not Undefined:
            literal = ConstantLiteral(default)
        else:
            continue
        members.append((name, literal, isinstance(member.type, GraphQLNonNull)))
    return ObjectLiteral(members)


def _literal(node: ValueNode, type_: GraphQLInputType) -> Literal:
    if isinstance(node, VariableNode):
        return VariableLiteral(node.name.value)
    nullable = get_nullable_type(type_)
    if isinstance(nullable, GraphQLList) and not isinstance(node, NullValueNode):
        items, inner = node.values if isinstance(node, ListValueNode) else [node], nullable.of_type
        return ListLiteral([_literal(item, inner) for item in items], isinstance(inner, GraphQLNonNull))
    if isinstance(nullable, GraphQLInputObjectType) and isinstance(node, ObjectValueNode) and not nullable.is_one_of:
        return _members(nullable.fields, {member.name.value: member.value for member in node.fields})
    if not isinstance(node, ListValueNode | ObjectValueNode):
        constant = coerce_input_literal(node, type_, NO_VARIABLES)
        if constant is not Undefined and not isinstance(constant, list | dict):
            return ConstantLiteral(constant)
    return ComputedLiteral(partial(_coerced_anew, node, type_))


def _coerced_anew(node: ValueNode, type_: GraphQLInputType, variables: VariableValues) -> object:
    """A literal of JSON, which may have variables anywhere, or an object with exactly one member."""
    if (value := coerce_input_literal(node, type_, variables)) is Undefined:
        raise Refused
    return value
