"""Relay's nodes: every row has an id that also identifies its table.

    { node(id: "BgZG...") { _nodeId ... on Flight { number } } }

The id encodes the name of the type and the values of the primary key. Clients should not decode it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from graphql import (
    FieldNode,
    GraphQLArgument,
    GraphQLError,
    GraphQLField,
    GraphQLID,
    GraphQLInterfaceType,
    GraphQLNonNull,
)

from phantomdb.plugin import plan

from .. import _ext as json_writer
from .._ext import ValueShape
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    CompiledField,
    Compiler,
    Member,
    RowSource,
    SchemaField,
    Selection,
)
from ..planning.conditions import has_key
from ..planning.slots import PackedValues, node_id, pack
from ..schema.model import NODE_ID
from .basic import row_field


class NodeIdField(SchemaField):
    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        entity = source.entity
        key = entity.primary_key
        assert key is not None
        indexes = [selection.output_index(source.value(item)) for item in key.attributes]

        def text(row: Any) -> str:
            return pack(entity.type_name, [row[index] for index in indexes])

        return Member(WHOLE_ROW, WHOLE_ROW, ValueShape(json_writer.QUOTED, text), False)


def id_field() -> GraphQLField:
    return GraphQLField(
        GraphQLNonNull(GraphQLID), extensions={SCHEMA_FIELD: NodeIdField()}, description="For Query.node."
    )


NODE = GraphQLInterfaceType("Node", {NODE_ID: id_field()}, description="A row with a primary key, or a document.")


def node_field() -> GraphQLField:
    return GraphQLField(
        NODE,
        {"id": GraphQLArgument(GraphQLNonNull(GraphQLID))},
        extensions={SCHEMA_FIELD: NodeField()},
        description=f"The row with this {NODE_ID}.",
    )


class NodeField(SchemaField):
    """The row with an id."""

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledField:
        argument = arguments["id"]
        wanted = argument if isinstance(argument, PackedValues) else node_id(argument)  # a variable, or in the text
        entity = next((entity for entity in compiler.schema.entities.values() if entity.type_name == wanted.tag), None)
        key = None if entity is None else entity.primary_key
        if entity is None or key is None or len(key.attributes) != len(wanted.values) or None in wanted.values:
            raise GraphQLError("there is no table for the id of this node")
        pairs = list(zip(key.attributes, wanted.values, strict=True))

        def test(source: RowSource) -> plan.Expression | None:
            builder = source.builder
            return builder.both(
                *(has_key(builder, source.value(item), *value) for item, value in pairs if value is not None)
            )

        return row_field(compiler, name, nodes, entity, test)
