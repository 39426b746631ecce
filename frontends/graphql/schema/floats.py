"""What graphql-core lacks for Float: the refusal of a literal that no finite double holds, and variables with more
digits than a double has."""

from __future__ import annotations

import math
from decimal import Decimal

from graphql import (
    FloatValueNode,
    GraphQLError,
    GraphQLFloat,
    GraphQLInputObjectType,
    GraphQLType,
    IntValueNode,
    ValidationRule,
    get_named_type,
)

from phantomdb.plugin import NUMERIC

from .scalars import scalar_of

_DECIMAL = scalar_of(NUMERIC).graphql


class FiniteFloatsRule(ValidationRule):
    """`1e400` would be read as infinity, as a Float and inside JSON. A Decimal keeps its digits."""

    def enter_float_value(self, node: FloatValueNode, *_: object) -> None:
        if get_named_type(self.context.get_input_type()) is not _DECIMAL:
            self._require_finite(node)

    def enter_int_value(self, node: IntValueNode, *_: object) -> None:
        if get_named_type(self.context.get_input_type()) is GraphQLFloat:
            self._require_finite(node)

    def _require_finite(self, node: FloatValueNode | IntValueNode) -> None:
        if math.isinf(float(node.value)):
            self.report_error(GraphQLError(f"Float cannot represent {node.value:.40}: it is too large.", node))


def with_floats(value: object, type_: GraphQLType | None) -> object:
    """A variable with the nearest double in place of each Decimal that stands for a Float."""
    named = get_named_type(type_)
    if isinstance(value, list) and (named is GraphQLFloat or isinstance(named, GraphQLInputObjectType)):
        return [with_floats(item, named) for item in value]
    if isinstance(value, dict) and isinstance(named, GraphQLInputObjectType):
        fields = named.fields
        return {name: with_floats(item, fields[name].type) if name in fields else item for name, item in value.items()}
    return float(value) if named is GraphQLFloat and isinstance(value, Decimal) and value.is_finite() else value
