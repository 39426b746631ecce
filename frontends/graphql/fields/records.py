"""Fields with a value of a composite or range type as an object, or with a list of them (schema/records.py)."""

from __future__ import annotations

from collections.abc import Sequence

from graphql import FieldNode, GraphQLField, GraphQLList, GraphQLNonNull, GraphQLOutputType
from msgspec import Struct

from phantomdb.plugin import plan

from .._ext import ConvertedShape, ListShape
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    Member,
    RowSource,
    SchemaField,
    Selection,
)
from ..planning.records import ElementsSource, FieldsSource
from ..schema.base import SchemaBase
from ..schema.model import Attribute, Entity


def record_field(schema: SchemaBase, item: Attribute, record: Entity) -> GraphQLField:
    one = schema.object_type(record)
    type_ = GraphQLList(one) if item.is_list else one
    shown: GraphQLOutputType = type_ if item.is_nullable else GraphQLNonNull(type_)
    return GraphQLField(shown, extensions={SCHEMA_FIELD: RecordField(item, record)})


class RecordField(SchemaField, Struct, frozen=True):
    attribute: Attribute
    record: Entity

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        compiler, item, value = selection.compiler, self.attribute, source.value(self.attribute)
        type_, presence = compiler.schema.object_type(self.record), selection.output_index(value)
        if not item.is_list:
            shape = compiler.object(selection, FieldsSource(compiler, self.record, value), type_, nodes)
            return Member(WHOLE_ROW, presence, shape, item.is_nullable)
        compiler.meter.add_list(None)
        elements = ElementsSource(compiler, self.record, value)
        rows = Selection(elements)
        rows.output_index(elements.whole)
        shape = compiler.object(rows, elements, type_, nodes)
        node = rows.node(None, list(map(plan.SortKey, elements.row_key())), None, None)
        element = ConvertedShape(lambda row: None if row[0] is None else row, shape, True)
        return Member(selection.output_index(rows.rows(node)), presence, ListShape(element, True), item.is_nullable)
