"""Subscriptions: to every field of Query, to the steps that change a list, and to all commits.

    type Subscription {
      flight(where: ..., limit: ...): [Flight!]!                    any field of Query: its value now, and again after
      flightById(id: Int!): Flight                                  each change
      flightDeltas(where: ..., limit: ...): FlightDeltas!           only the changes of a list
      _changes(tables: [String!], since: BigInt, ...): Changes!     every commit after a token, in order
    }

The first two kinds are live queries (query/live) with the same plans as queries; _changes is the stream of
feeds/hub.py. One that calls an App's code with a context is compiled as a query, and is a LiveCall.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from graphql import (
    FieldNode,
    GraphQLArgument,
    GraphQLBoolean,
    GraphQLEnumType,
    GraphQLError,
    GraphQLField,
    GraphQLInt,
    GraphQLList,
    GraphQLNonNull,
    GraphQLObjectType,
    GraphQLString,
)
from msgspec import Struct

from phantomdb.plugin import BIGINT, HIDDEN, JSON, BatchParts, FeatureNotSupported, LiveUpdate, Table, plan

from .. import _ext as json_writer
from .._ext import (
    ConstantShape,
    ConvertedShape,
    JsonShape,
    ListShape,
    ObjectShape,
    ValueShape,
)
from ..limits import TOO_MANY_ROWS
from ..planning.calls import Origin
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    CompiledField,
    Compiler,
    RowSource,
    SchemaField,
    Selection,
)
from ..planning.conditions import Slot
from ..schema.base import SchemaBase
from ..schema.comments import READ, tags_of
from ..schema.model import Entity, column_names
from ..schema.scalars import scalar_of, shape_in_json
from .basic import rows_of, select_rows

if TYPE_CHECKING:
    from phantomdb.plugin import Catalog, Session, Subscription

_TOKEN, _JSON = scalar_of(BIGINT), scalar_of(JSON)
_NUMBER, _TEXT = ValueShape(json_writer.INTEGER), ValueShape(json_writer.TEXT)

STEP_KIND = GraphQLEnumType("StepKind", dict.fromkeys(("ADDED", "CHANGED", "MOVED", "REMOVED")))
CHANGE_KIND = GraphQLEnumType("ChangeKind", dict.fromkeys(("INSERTED", "UPDATED", "DELETED", "TRUNCATED")))
CHANGE = GraphQLObjectType(
    "Change",
    {
        "table": GraphQLField(GraphQLNonNull(GraphQLString), description="The name of its field in Query."),
        "kind": GraphQLField(GraphQLNonNull(CHANGE_KIND)),
        "old": GraphQLField(_JSON.graphql, description="The row as it was."),
        "new": GraphQLField(_JSON.graphql, description="The row as it is."),
    },
)
CHANGES = GraphQLObjectType(
    "Changes",
    {
        "token": GraphQLField(GraphQLNonNull(_TOKEN.graphql), description="Pass it as `since` to continue from here."),
        "changes": GraphQLField(GraphQLNonNull(GraphQLList(GraphQLNonNull(CHANGE)))),
        "hasMore": GraphQLField(
            GraphQLNonNull(GraphQLBoolean),
            description="Select it to get a large commit in several results. True: the next result has more of this "
            "commit, and `token` is the position before the commit.",
        ),
    },
    description="One commit.",
)


class SubscribedField:
    """A compiled root field of Subscription; `shape` writes each result of the subscription."""

    name: str
    nodes: Sequence[FieldNode]
    query: plan.Query | None  # None: _Changes
    shape: JsonShape
    is_nullable: bool
    has_steps = False  # of a live query, as LiveQuery has it
    key: int | None = None  # ... and BoundQuery


# -------------------------------------------------------------------- fields of Query


class LiveField(SchemaField, Struct, frozen=True):
    """A field of Query as a subscription: a result after each change of its value."""

    schema_field: SchemaField

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> Any:
        field = self.schema_field.root(compiler, name, nodes, arguments)
        return _LiveValue(field) if compiler.routine is None else field


class _LiveValue(SubscribedField):
    def __init__(self, field: CompiledField) -> None:
        self.name, self.nodes, self.query, self.is_nullable = field.name, field.nodes, field.query, field.is_nullable
        value = field.value
        self.shape = ConvertedShape(lambda update: value(update.rows), field.shape, field.is_nullable)


# -------------------------------------------------------------------- steps of a list


def steps_field(schema: SchemaBase, entity: Entity, origin: Origin = None) -> GraphQLField:
    step, steps = schema.once(("Deltas", entity.relation.id), lambda: _step_types(schema, entity))
    return GraphQLField(
        GraphQLNonNull(steps),
        schema.inputs.list_arguments(entity, origin),
        extensions={SCHEMA_FIELD: StepsField(entity, origin, steps, step)},
    )


def _step_types(schema: SchemaBase, entity: Entity) -> tuple[GraphQLObjectType, GraphQLObjectType]:
    step = GraphQLObjectType(
        entity.types.of(entity, "Delta"),
        {
            "kind": GraphQLField(GraphQLNonNull(STEP_KIND)),
            "place": GraphQLField(
                GraphQLNonNull(GraphQLInt), description="The row's position after this step, from 0."
            ),
            "was": GraphQLField(GraphQLInt, description="Its position before this step; null: the row is new."),
            "row": GraphQLField(schema.object_type(entity), description="The row as it is now; null: removed."),
        },
    )
    steps = GraphQLObjectType(
        entity.types.of(entity, "Deltas"),
        {
            "token": GraphQLField(
                GraphQLNonNull(_TOKEN.graphql), description="The result covers commits up to this one."
            ),
            "isFirst": GraphQLField(GraphQLNonNull(GraphQLBoolean), description="Begin with an empty list."),
            "steps": GraphQLField(GraphQLNonNull(GraphQLList(GraphQLNonNull(step)))),
        },
        description="The changes to apply to the list, in order.",
    )
    return step, steps


class StepsField(SchemaField, Struct, frozen=True):
    entity: Entity
    origin: Origin
    type: GraphQLObjectType
    step_type: GraphQLObjectType

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> Any:
        source, test = rows_of(RowSource(compiler, None), self.entity, self.origin, arguments, is_list=True)
        rows = Selection(source)
        is_stored = isinstance(self.entity.relation, Table) and self.origin is None
        key = rows.output_index(rows.source.column(plan.ROW_KEY)) if is_stored else None
        type_ = compiler.schema.object_type(self.entity)

        def row_shape(fields: Sequence[FieldNode]) -> JsonShape:
            return compiler.object(rows, rows.source, type_, fields)

        shape = _object(
            compiler,
            self.type,
            nodes,
            {
                "token": (0, _TOKEN.shape),
                "isFirst": (1, ValueShape(json_writer.BOOLEAN)),
                "steps": (
                    2,
                    lambda fields: ListShape(
                        _object(
                            compiler,
                            self.step_type,
                            fields,
                            {
                                "kind": (0, ValueShape(json_writer.QUOTED, str.upper)),
                                "place": (1, _NUMBER),
                                "was": (2, _NUMBER),
                                "row": (3, row_shape),
                            },
                        ),
                        False,
                    ),
                ),
            },
        )
        if compiler.routine is not None:
            raise FeatureNotSupported(
                f"steps cannot select the function {compiler.routine.__name__}, which runs statements of its own; "
                "subscribe to the list itself"
            )
        _, node, _ = select_rows(rows, self.origin, (), arguments, test)
        most = compiler.meter.limits.page_rows
        return _LiveSteps(name, nodes, rows.query(node), ConvertedShape(partial(_steps, most), shape, False), key)


class _LiveSteps(SubscribedField):
    has_steps, is_nullable = True, False

    def __init__(
        self, name: str, nodes: Sequence[FieldNode], query: plan.Query, shape: JsonShape, key: int | None
    ) -> None:
        self.name, self.nodes, self.query, self.shape, self.key = name, nodes, query, shape, key


def _steps(most: int | None, update: LiveUpdate) -> tuple[int, bool, list[object]]:
    """The value that the shape of a steps field writes."""
    if most is not None and update.size > most:
        raise GraphQLError(
            f"the list has more than {most} rows: ask for fewer with limit", extensions={"code": TOO_MANY_ROWS}
        )
    if update.rows is None:
        return update.timestamp, False, [tuple(step) for step in update.steps]
    return update.timestamp, True, [("added", index, None, row) for index, row in enumerate(update.rows)]


# -------------------------------------------------------------------- changes


def changes_field() -> GraphQLField:
    return GraphQLField(
        GraphQLNonNull(CHANGES),
        {
            "tables": GraphQLArgument(
                GraphQLList(GraphQLNonNull(GraphQLString)),
                description='Names of their fields in Query, or "schema.table"; null: all. A view '
                "stands for the tables below it.",
            ),
            "since": GraphQLArgument(_TOKEN.graphql, description="The token that was seen last; null: from now on."),
            "begin": GraphQLArgument(
                GraphQLBoolean,
                description="A first result at once, without changes: what is read after it misses none.",
            ),
        },
        extensions={SCHEMA_FIELD: ChangesField()},
        description="Every commit that changes rows, once and in order.",
    )


class ChangesField(SchemaField):
    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> Any:
        schema = compiler.schema
        rows = _RowWriter()
        names = {number: entity.name for number, entity in schema.entities.items() if entity.row_key}
        shape = _object(
            compiler,
            CHANGES,
            nodes,
            {
                "token": (0, _TOKEN.shape),
                "hasMore": (2, ValueShape(json_writer.BOOLEAN)),
                "changes": (
                    1,
                    lambda fields: ListShape(
                        _object(
                            compiler,
                            CHANGE,
                            fields,
                            {
                                "table": (0, ConvertedShape(lambda table: names[table.id], _TEXT, False)),
                                "kind": (WHOLE_ROW, ConvertedShape(_kind, _TEXT, False)),
                                "old": (
                                    WHOLE_ROW,
                                    ValueShape(json_writer.WRITTEN, lambda change: rows.text(change[0], change[2])),
                                ),
                                "new": (
                                    WHOLE_ROW,
                                    ValueShape(json_writer.WRITTEN, lambda change: rows.text(change[0], change[3])),
                                ),
                            },
                        ),
                        False,
                    ),
                ),
            },
        )
        batch_shape = ConvertedShape(
            lambda part: (part.timestamp - part.has_more, list(map(tuple, part.changes)), part.has_more), shape, False
        )
        ids_by_name = {entity.name: number for number, entity in schema.entities.items() if entity.attributes}
        for number in list(ids_by_name.values()):  # names of fields have no dot, so these are different
            relation = schema.catalog.relation(number)
            ids_by_name[f"{schema.catalog.schema_by_id(relation.schema).name}.{relation.name}"] = number
        return _Changes(
            name,
            nodes,
            batch_shape,
            schema.catalog,
            frozenset(names),
            ids_by_name,
            arguments.get("tables"),
            arguments.get("since"),
            arguments.get("begin"),
            any(fields[0].name.value == "hasMore" for fields in compiler.collect_subfields(CHANGES, nodes).values()),
        )


def _kind(change: tuple[object, ...]) -> str:
    """The kind of a RowChange."""
    _, key, old, new = change
    return "TRUNCATED" if key is None else "DELETED" if new is None else "INSERTED" if old is None else "UPDATED"


class _RowWriter:
    """Writes stored rows as JSON, with the names that their columns had in GraphQL at that commit, and without the
    hidden ones."""

    def __init__(self) -> None:
        self._shapes: dict[tuple[int, ...], tuple[Table, JsonShape]] = {}

    def text(self, table: Table, row: Any) -> str:
        if row is None:
            return "null"
        if table.is_flexible:
            return json_writer.write(_JSON.shape, {"_id": row[0], **({} if row[1] is HIDDEN else row[1])})[0].decode()
        key = table.id, *(index for index, value in enumerate(row) if value is HIDDEN)
        cached_table, shape = self._shapes.get(key, (None, None))
        if cached_table is not table or shape is None:
            shape = ObjectShape(
                [
                    (name, index, WHOLE_ROW, shape_in_json(column.type), True)
                    for index, (name, column) in enumerate(zip(column_names(table), table.columns, strict=True))
                    if row[index] is not HIDDEN and READ not in tags_of(column.comment).omitted
                ]
            )
            self._shapes[key] = table, shape
        return json_writer.write(shape, row)[0].decode()


class _Changes(SubscribedField, Struct, frozen=True):
    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    catalog: Catalog
    all: frozenset[int]  # tables
    ids_by_name: dict[str, int]  # tables and views by name
    tables: Any
    since: Any
    begin: Any
    takes_parts: bool
    query: None = None
    is_nullable: bool = False

    def stream(self, session: Session, parameters: Sequence[Any]) -> Subscription[Any]:
        tables, since, begin = (
            parameters[argument.index] if isinstance(argument, Slot) else argument
            for argument in (self.tables, self.since, self.begin)
        )
        wanted = self.all if tables is None else frozenset().union(*map(self._tables, tables))
        changes = session.change_stream(wanted, since)
        changes._as_stored()
        if begin:
            changes._begin()
        return BatchParts(changes, self.takes_parts, "select hasMore, to get it in parts")

    def _tables(self, name: str) -> frozenset[int]:
        if name not in self.ids_by_name:
            raise GraphQLError(f'there is no table with the field "{name}"')
        tables = self.catalog.tables_below(self.ids_by_name[name])
        if not tables or not tables <= self.all:
            raise GraphQLError(
                f'"{name}" reads no table of this database whose keys the role may read, so its changes '
                "cannot be subscribed to"
            )
        return tables


# -------------------------------------------------------------------- shared by all


def _object(
    compiler: Compiler,
    type_: GraphQLObjectType,
    nodes: Sequence[FieldNode],
    available: dict[str, tuple[int, JsonShape | Callable[[Sequence[FieldNode]], JsonShape]]],
) -> ObjectShape:
    """Returns the shape of the selected fields of an object. `available` has for each field the index of its value, and
    its shape or a function from the selected subfields to the shape."""
    members: list[tuple[str, int, int, JsonShape, bool]] = []
    for name, fields in compiler.collect_subfields(type_, nodes).items():
        field = fields[0].name.value
        if field == "__typename":
            members.append((name, WHOLE_ROW, WHOLE_ROW, ConstantShape(f'"{type_.name}"'), False))
            continue
        index, shape = available[field]
        is_nullable = not isinstance(type_.fields[field].type, GraphQLNonNull)
        compiler.meter.add_alias(fields[0])
        members.append((name, index, WHOLE_ROW, shape if isinstance(shape, JsonShape) else shape(fields), is_nullable))
    return ObjectShape(members)
