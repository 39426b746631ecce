"""Enumerated types as GraphQL's enums.

    CREATE TYPE priority AS ENUM ('low', 'high')        enum Priority { low high }        input PriorityWhere { ... }

The values are the labels as they are. A type with a label that is no name in GraphQL ('in progress') is a String.
Release 799e944 showed all of them as String, and its requests stay valid: an enum also takes "low" in quotes, and
variables of the types String and StringWhere.
"""

from __future__ import annotations

import re
from typing import Any

from graphql import (
    ASTValidationRule,
    EnumValueNode,
    GraphQLEnumType,
    GraphQLList,
    GraphQLNonNull,
    GraphQLWrappingType,
    OperationDefinitionNode,
    StringValueNode,
    ValidationContext,
    ValueNode,
    VariablesInAllowedPositionRule,
    get_named_type,
    type_from_ast,
)

from phantomdb.plugin import Enumeration

STANDS_FOR = "phantomdb: stands for"  # in the extensions of an input type: others whose variables it takes
_NAME = re.compile(r"(?!__|(?:true|false|null)\Z)[A-Za-z_][A-Za-z0-9_]*")


def has_names(enumeration: Enumeration) -> bool:
    """Whether it can be an enum."""
    return bool(enumeration.labels) and all(map(_NAME.fullmatch, enumeration.labels))


class Labels(GraphQLEnumType):
    """An enum whose values are data: no plan depends on them. graphql-core 3.2 calls the first of the two methods, and
    3.3 the second."""

    def parse_literal(self, value_node: ValueNode, *more: Any, **named: Any) -> Any:
        return super().parse_literal(_unquoted(value_node), *more, **named)

    def coerce_input_literal(self, value_node: Any, *more: Any, **named: Any) -> Any:
        return super().coerce_input_literal(_unquoted(value_node), *more, **named)


def _unquoted(node: ValueNode) -> Any:
    return EnumValueNode(value=node.value, loc=node.loc) if isinstance(node, StringValueNode) else node


class _TextsAsLabels:
    """A ValidationContext in which a place expects the type of its variable, if its own type STANDS_FOR that."""

    def __init__(self, context: ValidationContext) -> None:
        self._context = context

    def __getattr__(self, name: str) -> Any:
        return getattr(self._context, name)

    def get_recursive_variable_usages(self, operation: OperationDefinitionNode) -> list[Any]:
        declared = {node.variable.name.value: node.type for node in operation.variable_definitions or ()}
        usages = list(self._context.get_recursive_variable_usages(operation))
        for index, usage in enumerate(usages):
            expected, node = get_named_type(usage.type), declared.get(usage.node.name.value)
            others = () if expected is None else expected.extensions.get(STANDS_FOR, ())
            if others and node and (given := get_named_type(type_from_ast(self._context.schema, node))) in others:
                usages[index] = usage._replace(type=_wrapped_as(usage.type, given))
        return usages


def _wrapped_as(model: Any, named: Any) -> Any:
    if not isinstance(model, GraphQLWrappingType):
        return named
    return (GraphQLList if isinstance(model, GraphQLList) else GraphQLNonNull)(_wrapped_as(model.of_type, named))


class _VariablesInAllowedPosition(VariablesInAllowedPositionRule):
    def __init__(self, context: ValidationContext) -> None:
        super().__init__(_TextsAsLabels(context))  # type: ignore[arg-type]


def lenient(rule: type[ASTValidationRule]) -> type[ASTValidationRule]:
    """The rule of validation to use in place of one of graphql-core's."""
    return _VariablesInAllowedPosition if rule is VariablesInAllowedPositionRule else rule
