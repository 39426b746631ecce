"""A rule of validation that graphql-core lacks: the specification refuses a literal that no finite double holds."""

from __future__ import annotations

import math

from graphql import FloatValueNode, GraphQLError, GraphQLFloat, IntValueNode, ValidationRule, get_named_type

from phantomdb.core.values import NUMERIC
from phantomdb.frontends.graphql.schema.scalars import scalar_of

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
