"""The result of a mutation that only counts its rows: updateFlightMany(...) { count }."""

from __future__ import annotations

from collections.abc import Sequence

from graphql import FieldNode, GraphQLField, GraphQLInt, GraphQLNonNull, GraphQLObjectType

from .. import _ext as json_writer
from .._ext import ConstantShape, JsonShape, ObjectShape, ValueShape
from ..planning.compiler import WHOLE_ROW, Compiler

COUNT_TYPE = GraphQLObjectType(
    "_Changed", {"count": GraphQLField(GraphQLNonNull(GraphQLInt), description="Rows, without those of relations.")}
)


def count_shape(compiler: Compiler, nodes: Sequence[FieldNode]) -> JsonShape:
    """The shape of a tuple with the count."""
    members: list[tuple[str, int, int, JsonShape, bool]] = []
    for name, fields in compiler.collect_subfields(COUNT_TYPE, nodes).items():
        compiler.meter.add_alias(fields[0])
        is_count = fields[0].name.value == "count"
        shape = ValueShape(json_writer.INTEGER) if is_count else ConstantShape(f'"{COUNT_TYPE.name}"')
        members.append((name, 0, WHOLE_ROW, shape, False))
    return ObjectShape(members)
