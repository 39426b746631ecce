"""Hides the few differences between graphql-core 3.2 and 3.3: other modules use the names of 3.3.

Both versions are supported because other packages in an environment need 3.2 (Graphene, sgqlc, ariadne-codegen) or 3.3
(gql, Strawberry).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from graphql import (
    GraphQLArgument,
    GraphQLError,
    GraphQLInputField,
    GraphQLScalarType,
    ValueNode,
    Visitor,
    specified_rules,
    version_info,
)

if TYPE_CHECKING or version_info >= (3, 3):
    from decimal import Decimal

    from graphql import (
        ConstValueNode,
        FloatValueNode,
        GraphQLDefaultInput,
        ListValueNode,
        NameNode,
        ObjectFieldNode,
        ObjectValueNode,
    )
    from graphql.execution.values import (
        VariableValues,
        get_argument_values,
        get_directive_values,
        get_variable_values,
    )
    from graphql.utilities.coerce_input_value import coerce_default_value, coerce_input_literal
    from graphql.utilities.value_to_literal import default_scalar_value_to_literal

    def leaf_reader(type_: Any) -> Callable[[object], object]:
        """What coerces a variable of a scalar or an enum."""
        return cast("Callable[[object], object]", type_.coerce_input_value)

    def default_of(declared: GraphQLArgument | GraphQLInputField) -> object:
        """The coerced default, or Undefined."""
        return declared.default_value if declared.default is None else coerce_default_value(declared)

    def _literal_of(value: object) -> ConstValueNode:
        """A variable inside a JSON literal becomes a literal too, and graphql-core knows no Decimal."""
        if isinstance(value, Decimal) and value.is_finite():
            return FloatValueNode(value=str(value))
        if isinstance(value, dict):
            fields = [ObjectFieldNode(name=NameNode(value=key), value=_literal_of(one)) for key, one in value.items()]
            return cast("ConstValueNode", ObjectValueNode(fields=tuple(fields)))
        if isinstance(value, list):
            return cast("ConstValueNode", ListValueNode(values=tuple(map(_literal_of, value))))
        return default_scalar_value_to_literal(value)

    def scalar_type(
        name: str,
        read: Callable[[object], object],
        read_literal: Callable[[ValueNode, Any], object],
        description: str,
        url: str | None = None,
    ) -> GraphQLScalarType:
        """`read_literal(node, variables)` reads a value in the text, which may contain variables."""
        return GraphQLScalarType(
            name,
            coerce_input_value=read,
            coerce_input_literal=lambda node: read_literal(node, None),
            value_to_literal=_literal_of,
            description=description,
            specified_by_url=url,
        )

    RULES = specified_rules  # for validation

    def argument(type_: Any, default: Any = None, description: str | None = None) -> GraphQLArgument:
        """Declares an argument. `default` is written as in a request; None means that there is no default."""
        return GraphQLArgument(
            type_, default=None if default is None else GraphQLDefaultInput(value=default), description=description
        )
else:
    from graphql import ASTValidationRule, KnownTypeNamesRule, Undefined, coerce_input_value, value_from_ast
    from graphql.execution import values

    class VariableValues(NamedTuple):
        sources: Mapping[str, object]
        coerced: dict[str, object]

    class _KnownTypes(ASTValidationRule):
        """graphql-core's own rule iterates over all types of the schema, which would build them all (lazy.py)."""

        def enter_named_type(self, node, key, parent, path, ancestors):
            if self.context.schema.get_type(node.name.value) is None:
                KnownTypeNamesRule(self.context).enter_named_type(node, key, parent, path, ancestors)

    RULES = tuple(_KnownTypes if rule is KnownTypeNamesRule else rule for rule in specified_rules)

    def get_variable_values(schema, definitions, inputs, errors_max):
        coerced = values.get_variable_values(schema, definitions, inputs, errors_max)
        return coerced if isinstance(coerced, list) else VariableValues({}, coerced)

    def leaf_reader(type_):
        return type_.parse_value

    def default_of(declared):
        return declared.default_value

    def coerce_input_literal(node, type_, variables):
        return value_from_ast(node, type_, variables.coerced)

    def get_argument_values(definition, node, variables):
        return values.get_argument_values(definition, node, variables.coerced)

    def get_directive_values(definition, node, variables):
        return values.get_directive_values(definition, node, variables.coerced)

    def scalar_type(name, read, read_literal, description, url=None):
        return GraphQLScalarType(
            name,
            parse_value=read,
            description=description,
            specified_by_url=url,
            parse_literal=lambda node, variables=None: _defined(read_literal(node, variables)),
        )

    def _defined(value):
        """A variable without a value is left out of an object, and is null in a list."""
        if isinstance(value, dict):
            return {name: _defined(item) for name, item in value.items() if item is not Undefined}
        return [None if item is Undefined else _defined(item) for item in value] if isinstance(value, list) else value

    def argument(type_, default=None, description=None):
        return GraphQLArgument(type_, Undefined if default is None else coerce_input_value(default, type_), description)


class _AnyNesting(Visitor):
    def __init__(self, _fragments: object) -> None:
        super().__init__()


# validate() limits the depth of fragments by this visitor, except in 3.3.0 and 3.3.1.
NestingVisitor: Any = getattr(import_module("graphql.validation.validate"), "FragmentNestingVisitor", _AnyNesting)

__all__ = [
    "RULES",
    "NestingVisitor",
    "VariableValues",
    "argument",
    "coerce_input_literal",
    "default_of",
    "get_argument_values",
    "get_directive_values",
    "get_variable_values",
    "leaf_reader",
    "scalar_type",
    "without_suggestions",
]


def without_suggestions(errors: Collection[GraphQLError]) -> list[GraphQLError]:
    """Errors for users who may not see the schema: "Did you mean" would show them its names."""
    for error in errors:
        error.message = re.sub(r" Did you mean .*", "", error.message, flags=re.DOTALL)
    return list(errors)
