"""Relay's connections: pages that stay correct while rows are added and deleted.

    flightConnection(first: 10, after: "gKFh...", orderBy: [{miles: DESC}]) {
      edges { cursor  node { id } }  nodes { id }  totalCount
      pageInfo { hasNextPage  hasPreviousPage  startCursor  endCursor }
    }

A cursor holds the values of a row that the rows are ordered by, the primary key last. The next page begins behind these
values, whether or not the row still exists: (miles, id) < (719, 5). So no page skips or repeats a row that existed all
the time. A page reads one row more than it returns, to know whether there is a next page.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Sequence
from typing import Any

from graphql import (
    FieldNode,
    GraphQLArgument,
    GraphQLBoolean,
    GraphQLError,
    GraphQLField,
    GraphQLInt,
    GraphQLList,
    GraphQLNonNull,
    GraphQLObjectType,
)
from msgspec import Struct

from phantomdb.plugin import BIGINT, BOOL, FeatureNotSupported, FieldMismatch, Kind, Type, plan

from .. import _ext as json_writer
from .._ext import (
    ConstantShape,
    ConvertedShape,
    JsonShape,
    ListShape,
    ObjectShape,
    ValueShape,
)
from ..library import scalar_type
from ..planning.calls import Origin
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    Member,
    RowSource,
    SchemaField,
    Selection,
)
from ..planning.conditions import value_of
from ..planning.searches import FusedSource
from ..planning.slots import PackedValues, pack, unpack
from ..schema.base import SchemaBase
from ..schema.model import Entity
from .basic import order_of, rows_of

DEFAULT_PAGE_ROWS = 100  # without `first` and `last`
PAGE_ARGUMENTS = ("first", "last")  # numbers on which a plan depends


def _read_cursor(text: object) -> PackedValues:
    """The tag is a checksum of the order."""
    return unpack(text, "a cursor of a connection")


CURSOR = scalar_type(
    "Cursor", _read_cursor, lambda node, _: _read_cursor(getattr(node, "value", None)), "A position in a connection."
)
PAGE_INFO = GraphQLObjectType(
    "PageInfo",
    {
        "hasNextPage": GraphQLField(GraphQLNonNull(GraphQLBoolean)),
        "hasPreviousPage": GraphQLField(GraphQLNonNull(GraphQLBoolean)),
        "startCursor": GraphQLField(CURSOR),
        "endCursor": GraphQLField(CURSOR),
    },
)


class Connections:
    """Builds the types and fields of connections."""

    def __init__(self, schema: SchemaBase) -> None:
        self._schema = schema
        self._types: dict[int, GraphQLObjectType] = {}

    def field(self, entity: Entity, origin: Origin) -> GraphQLField:
        inputs, type_ = self._schema.inputs, self._type(entity)
        arguments = {
            "first": GraphQLArgument(GraphQLInt),
            "after": GraphQLArgument(CURSOR),
            "last": GraphQLArgument(GraphQLInt),
            "before": GraphQLArgument(CURSOR),
            **inputs.filter_arguments(entity, origin),
            **inputs.order_argument(entity),
        }
        return GraphQLField(
            GraphQLNonNull(type_), arguments, extensions={SCHEMA_FIELD: ConnectionField(entity, origin, type_)}
        )

    def _type(self, entity: Entity) -> GraphQLObjectType:
        object_type = self._types.get(entity.relation.id)
        if object_type is None:
            node = self._schema.object_type(entity)
            edge = GraphQLObjectType(
                entity.types.of(entity, "Edge"),
                {"cursor": GraphQLField(GraphQLNonNull(CURSOR)), "node": GraphQLField(GraphQLNonNull(node))},
            )
            object_type = self._types[entity.relation.id] = GraphQLObjectType(
                entity.types.of(entity, "Connection"),
                {
                    "edges": GraphQLField(GraphQLNonNull(GraphQLList(GraphQLNonNull(edge)))),
                    "nodes": GraphQLField(GraphQLNonNull(GraphQLList(GraphQLNonNull(node)))),
                    "pageInfo": GraphQLField(GraphQLNonNull(PAGE_INFO)),
                    "totalCount": GraphQLField(GraphQLNonNull(GraphQLInt), description="Rows on all pages together."),
                },
            )
        return object_type


class ConnectionField(SchemaField, Struct, frozen=True):
    """Pages of all rows of `entity`, or of those that a relation or a function gives."""

    entity: Entity
    origin: Origin
    type: GraphQLObjectType

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        compiler, builder = selection.compiler, selection.compiler.builder
        size, is_backward = _size(arguments)
        compiler.meter.add_list(size)
        target, test = rows_of(source, self.entity, self.origin, arguments)
        if isinstance(target, FusedSource):  # a cursor holds values of its row, and a rank is none
            raise FeatureNotSupported(
                "a connection takes one member of search or near; for several, use the list with limit and offset"
            )
        rows, before = Selection(target), Selection(target)
        order = order_of(before, arguments.get("orderBy") or ())
        shapes = _Shapes(rows, order, self.type, nodes)
        shape = shapes.connection()
        total = self._total(selection, source, arguments) if shapes.has_total else -1
        edges = builder.both(
            test,
            _after_cursor(target, order, shapes.order_id, arguments.get("after"), is_reversed=False),
            _after_cursor(target, order, shapes.order_id, arguments.get("before"), is_reversed=True),
        )
        read = [_reversed(key) for key in order] if is_backward else order
        node = rows.node(edges, read, builder.literal(size + 1), None, before)
        index = selection.output_index(selection.computed(rows.rows(node), self.entity.name))
        has_cursor = arguments.get("after" if not is_backward else "before") is not None
        page = _page(index, total, size, is_backward, has_cursor)
        return Member(WHOLE_ROW, WHOLE_ROW, ConvertedShape(page, shape, False), False)

    def _total(self, selection: Selection, source: RowSource, arguments: Arguments) -> int:
        """The index of totalCount in the output rows."""
        builder = source.builder
        target, test = rows_of(source, self.entity, self.origin, arguments)
        node = target.node()
        count = builder.column(BIGINT, "count")
        counted = builder.group(builder.filter(node, test), (), (plan.Item(count, builder.aggregate("count", [])),))
        return selection.output_index(builder.scalar(counted, count))


def _size(arguments: Arguments) -> tuple[int, bool]:
    """Returns the number of rows of a page, and whether they are counted from the end."""
    first, last = arguments.get("first"), arguments.get("last")
    if first is not None and last is not None:
        raise GraphQLError("ask for the first rows or for the last ones, not for both")
    size: int = next((count for count in (first, last) if count is not None), DEFAULT_PAGE_ROWS)
    if size < 0:
        raise GraphQLError("a page cannot have fewer rows than none")
    return size, last is not None


def _page(index: int, total: int, size: int, is_backward: bool, has_cursor: bool) -> Callable[[object], object]:
    """A function from the outer row to (rows, has a next page, has a previous page, first row, last row, total)."""

    def page(row: Any) -> object:
        rows = row[index]
        is_more = len(rows) > size
        rows = rows[:size]
        if is_backward:
            rows.reverse()
        return (
            rows,
            has_cursor if is_backward else is_more,
            is_more if is_backward else has_cursor,
            rows[0] if rows else None,
            rows[-1] if rows else None,
            row[total] if total >= 0 else None,
        )

    return page


class _Shapes:
    """The shapes that write the tuple of _page()."""

    def __init__(
        self, rows: Selection, order: Sequence[plan.SortKey], type_: GraphQLObjectType, nodes: Sequence[FieldNode]
    ) -> None:
        self._compiler, self._entity, self._nodes = rows.compiler, rows.source.entity, nodes
        self._rows = rows
        self.order_id = zlib.crc32(
            repr(
                [
                    (self._entity.relation.id, *_named(key.expression), key.is_descending, key.nulls_first)
                    for key in order
                ]
            ).encode()
        )
        keys = [(rows.output_index(key.expression), key.expression) for key in order]

        def text(row: Any) -> str:
            return pack(self.order_id, [_for_cursor(row[index], key) for index, key in keys])

        self._cursor = ValueShape(json_writer.QUOTED, text)
        self._type: Any = type_
        self._fields = self._compiler.collect_subfields(self._type, nodes)
        self.has_total = any(fields[0].name.value == "totalCount" for fields in self._fields.values())

    def connection(self) -> JsonShape:
        return self._object(
            self._type,
            self._fields,
            {
                "edges": lambda fields: (0, ListShape(self._edge(fields), False), False),
                "nodes": lambda fields: (0, ListShape(self._node(fields), False), False),
                "pageInfo": lambda fields: (WHOLE_ROW, self._page_info(fields), False),
                "totalCount": lambda fields: (5, ValueShape(json_writer.INTEGER), False),
            },
        )

    def _object(
        self, type_: GraphQLObjectType, selected: dict[str, list[FieldNode]], compilers: dict[str, Any]
    ) -> ObjectShape:
        members = []
        for name, fields in selected.items():
            if fields[0].name.value == "__typename":
                members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
            else:
                self._compiler.meter.add_alias(fields[0])
                index, shape, is_nullable = compilers[fields[0].name.value](fields)
                members.append((name, index, WHOLE_ROW, shape, is_nullable))
        return ObjectShape(members)

    def _node(self, nodes: Sequence[FieldNode]) -> JsonShape:
        return self._compiler.object(
            self._rows, self._rows.source, self._compiler.schema.object_type(self._entity), nodes
        )

    def _edge(self, nodes: Sequence[FieldNode]) -> JsonShape:
        type_ = self._type.fields["edges"].type.of_type.of_type.of_type
        return self._object(
            type_,
            self._compiler.collect_subfields(type_, nodes),
            {
                "cursor": lambda fields: (WHOLE_ROW, self._cursor, False),
                "node": lambda fields: (WHOLE_ROW, self._node(fields), False),
            },
        )

    def _page_info(self, nodes: Sequence[FieldNode]) -> JsonShape:
        boolean = ValueShape(json_writer.BOOLEAN)
        return self._object(
            PAGE_INFO,
            self._compiler.collect_subfields(PAGE_INFO, nodes),
            {
                "hasNextPage": lambda fields: (1, boolean, False),
                "hasPreviousPage": lambda fields: (2, boolean, False),
                "startCursor": lambda fields: (3, self._cursor, True),
                "endCursor": lambda fields: (4, self._cursor, True),
            },
        )


def _for_cursor(value: object, key: plan.Expression) -> object:
    """A cursor's value gets its type from its class. Where that would tell another type, as for a vector's bytes or the
    labels in an array, the value goes as its text, which the comparison reads in the type of the key."""
    type_ = key.type
    if type_.kind is Kind.JSON:
        is_told = isinstance(value, dict)
    elif type_.element is not None:
        is_told = isinstance(key, plan.Field)  # a field of documents has the type of its values
    else:
        is_told = type_.is_primitive or type_.kind is not Kind.BYTES
    return value if is_told or value is None else type_.data_type.format(value)


def _named(expression: plan.Expression) -> tuple[Kind, str]:
    """Kind and name of a column; a field of documents has the same kind whatever type it is read with."""
    if isinstance(expression, plan.Field):
        return Kind.ANY, "" if expression.path else getattr(expression.document, "name", "")
    if isinstance(expression, plan.Call):  # coalesce() of a count
        return _named(expression.arguments[0])
    return expression.type.kind, getattr(expression, "name", "")


# -------------------------------------------------------------------- conditions for the rows behind a cursor


def _reversed(key: plan.SortKey) -> plan.SortKey:
    return plan.SortKey(key.expression, not key.is_descending, not key.nulls_first)


def _after_cursor(
    source: RowSource, order: Sequence[plan.SortKey], order_id: int, cursor: PackedValues | None, *, is_reversed: bool
) -> plan.Expression | None:
    """Whether a row follows the cursor in the order, or with `is_reversed` precedes it."""
    if cursor is None:
        return None
    if cursor.tag != order_id or len(cursor.values) != len(order):
        raise GraphQLError("the cursor belongs to a connection with another order")
    builder = source.builder
    keys = [_reversed(key) for key in order] if is_reversed else order
    ties: list[plan.Expression] = []
    choices: list[plan.Expression] = []
    for key, cursor_value in zip(keys, cursor.values, strict=True):
        if (
            cursor_value is not None
            and isinstance(key.expression, plan.Field)
            and not builder.have_common_type(key.expression.type, cursor_value[1])
        ):
            raise FieldMismatch(key.expression.path)
        value = None if cursor_value is None else _cursor_literal(source, cursor_value)
        if (after := _after(source, key, value)) is not None:
            both = builder.both(*ties, after)
            assert both is not None
            choices.append(both)
        ties.append(
            plan.Call(BOOL, "is null", (key.expression,)) if value is None else _in_order(source, "=", key, value)
        )
    if len(choices) < 2:
        return builder.either(*choices)
    first, bound = keys[0], cursor.values[0]
    test: plan.Expression | None = builder.either(*choices)
    if bound is not None and not _has_nulls_last(source, first):  # so that an index scan can begin there
        test = builder.both(
            _in_order(source, "<=" if first.is_descending else ">=", first, _cursor_literal(source, bound)),
            test,
        )
    return test


def _in_order(source: RowSource, symbol: str, key: plan.SortKey, value: plan.Expression) -> plan.Expression:
    """Compares a sort key with a cursor's value as the sort does, for which values of all types have an order."""
    builder, sides = source.builder, [key.expression, value]
    if key.expression.type.kind is Kind.ANY:
        sides = [builder.call("dynamic rank", [builder.cast(side, key.expression.type)]) for side in sides]
    return builder.call(symbol, sides)


def _cursor_literal(source: RowSource, cursor_value: tuple[object, Type]) -> plan.Expression:
    return value_of(source.builder, cursor_value[0], cursor_value[1])


def _has_nulls_last(source: RowSource, key: plan.SortKey) -> bool:
    """Whether rows with NULL may follow those with a value."""
    if key.nulls_first:
        return False
    return key.expression not in source.row_key()


def _after(source: RowSource, key: plan.SortKey, value: plan.Expression | None) -> plan.Expression | None:
    """Whether a row's value follows `value`; None: no value does."""
    if value is None:
        return plan.Call(BOOL, "is not null", (key.expression,)) if key.nulls_first else None
    test = _in_order(source, "<" if key.is_descending else ">", key, value)
    if _has_nulls_last(source, key):
        return plan.Call(BOOL, "or", (test, plan.Call(BOOL, "is null", (key.expression,))))
    return test
