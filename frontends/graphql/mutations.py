"""Mutations: write rows with core's writers, and read them back with a query.

    insertFlight(rows: [{id: 9  airline: {code: "ZZ" ...}  booking: [{...}]}]) { id airline { name } }
    updateFlight(where: {...}, set: {miles: 5}) { ... }        updateFlightById(id: 9, inc: {miles: 1}) { ... }
    upsertFlight(rows: [{id: 9 ...}], by: ID) { ... }          new rows, or new values for rows with the same key
    deleteFlight(where: {...}) { ... }                         deleteFlightById(id: 9) { ... }

The input may contain rows of relations: writing.py. All fields of a request are one transaction: if one fails, nothing
is written, and `data` is null.
"""
from __future__ import annotations

import re
from collections.abc import Sequence
from string import digits
from typing import Any

from graphql import (
    FieldNode, GraphQLArgument, GraphQLEnumType, GraphQLError, GraphQLField,
    GraphQLInputObjectType, GraphQLList, GraphQLNonNull, ListValueNode, ObjectValueNode, ValueNode, VariableNode,
    get_named_type,
)

from phantomdb.core._ext.dataclass import dataclass
from phantomdb.core._ext.wire.json_writer import JsonShape
from phantomdb.core.query import plan
from phantomdb.core.values import BYTES, array
from phantomdb.frontends.graphql.compiler import (
    SCHEMA_FIELD, Arguments, Compiler, RowSource, Run, SchemaField, Selection,
)
from phantomdb.frontends.graphql.fields import key_test, require_conditions, where
from phantomdb.frontends.graphql.library import VariableValues, argument, get_argument_values
from phantomdb.frontends.graphql.model import Entity, Key
from phantomdb.frontends.graphql.names import Names
from phantomdb.frontends.graphql.schema_base import SchemaBase
from phantomdb.frontends.graphql.writing import MutationWriter, changes_of

WRITTEN_ARGUMENTS = ("rows", "set", "inc")   # read when a mutation runs: no plan depends on them


def mutations(schema: SchemaBase, entity: Entity) -> list[tuple[int, str, GraphQLField]]:
    """(id of the table or key, name, field) of each field of Mutation for an entity."""
    if not entity.row_key:
        return []
    inputs = schema.inputs
    fields: list[tuple[int, str, GraphQLField]] = []

    def add(verb: str, arguments: dict[str, GraphQLArgument], key: Key | None = None) -> None:
        type_ = schema.rows_type(entity) if key is None else schema.object_type(entity)
        fields.append((entity.table.id if key is None else key.index,
                      f"{verb}{entity.base_type}{'' if key is None else key.name}",
                       GraphQLField(type_, arguments, extensions={SCHEMA_FIELD: MutationField(entity, verb, key)})))

    def several(type_: Any) -> GraphQLArgument:
        return GraphQLArgument(GraphQLNonNull(GraphQLList(GraphQLNonNull(type_))))

    wanted = GraphQLArgument(GraphQLNonNull(inputs.where(entity)), description="{} for all rows.")
    changes = {name: GraphQLArgument(type_) for name, type_ in inputs.changes(entity).items()}
    add("insert", {"rows": several(inputs.insert(entity))})
    add("update", {"where": wanted, **changes})
    add("delete", {"where": wanted})
    deferrable = {index.id for index in entity.table.indexes if index.is_deferrable}
    taken = Names()
    names = {taken.take(_constant(key.name.removeprefix("By"))): key.index for key in entity.keys
             if key.index not in deferrable}
    if names:
        by = GraphQLEnumType(entity.types.of(entity, "Key"), names)
        add("upsert", {"rows": several(inputs.set(entity)), "by": argument(
            GraphQLNonNull(by), next(iter(names)), "The key that tells whether the row exists.")})
    for key in entity.keys:
        add("update", {**inputs.key_arguments(key), **changes}, key)
        add("delete", inputs.key_arguments(key), key)
    return fields


def mutation_names(entity: Entity) -> list[tuple[int, str]]:
    """The ids and names of mutations()."""
    if not entity.row_key:
        return []
    deferrable = {index.id for index in entity.table.indexes if index.is_deferrable}
    verbs = ["insert", "update", "delete"]
    if any(key.index not in deferrable for key in entity.keys):
        verbs.append("upsert")
    base = entity.base_type
    return [*((entity.table.id, verb + base) for verb in verbs),
            *((key.index, verb + base + key.name) for key in entity.keys for verb in ("update", "delete"))]


def _constant(name: str) -> str:
    """IdAndName -> ID_AND_NAME"""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).upper()


def _require_variables(node: ValueNode, type_: Any, variables: VariableValues) -> None:
    """GraphQLError: a where in the text has a variable without a value. Its condition would be left out."""
    type_ = get_named_type(type_)
    if isinstance(node, ListValueNode):
        for item in node.values:
            _require_variables(item, type_, variables)
    elif isinstance(node, ObjectValueNode) and isinstance(type_, GraphQLInputObjectType):
        is_where = type_.name.rstrip(digits).endswith("Where")           # a name that was taken ends with a number
        for field in node.fields:
            if is_where and isinstance(field.value, VariableNode) and field.value.name.value not in variables.coerced:
                raise GraphQLError(f"where: ${field.value.name.value} was not given, so more rows would be changed",
                                   field.value)
            _require_variables(field.value, type_.fields[field.name.value].type, variables)


@dataclass(frozen=True, slots=True)
class CompiledMutation:
    """A compiled field of Mutation. `target`: the rows to change, each beginning with its key, and for a deletion with
    the selected fields. `returned`: the selected fields of the written rows, by their keys."""

    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    is_nullable: bool
    schema_field: MutationField
    schema: SchemaBase
    target: plan.Query | None
    returned: plan.Query | None

    def run(self, run: Run) -> Any:
        session = run.session
        mutation_type = self.schema.graphql.mutation_type
        assert mutation_type is not None
        definition = mutation_type.fields[self.nodes[0].name.value]
        arguments = get_argument_values(definition, self.nodes[0], run.variables)
        writer = MutationWriter(run, self.schema)
        rows: list[Any] = []
        if self.target is not None:
            rows = session.executor.execute(self.target, run.rows, run.parameters, "").fetchall()
        entity, keys = self.schema_field.entity, []
        match self.schema_field.verb:
            case "insert":
                keys = [key for key, _ in writer.insert(entity, arguments["rows"])]
            case "upsert":
                keys = [key for key, _ in writer.upsert(entity, arguments["rows"], arguments["by"])]
            case "update":
                keys = writer.update(entity, [row[0] for row in rows], *changes_of(arguments))
            case _:
                kept = writer.delete(entity, [row[0] for row in rows])
                rows = [row for row in rows if row[0] not in kept]
        keys = writer.finish(entity, keys)
        if self.returned is not None:
            rows = session.executor.by_keys(self.returned, run.rows, [*run.parameters, keys])
        return rows if not self.is_nullable else rows[0] if rows else None


@dataclass(frozen=True, slots=True)
class MutationField(SchemaField):
    """`verb`: insert, update, upsert or delete. `key`: identifies the single row of the field."""

    entity: Entity
    verb: str
    key: Key | None

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledMutation:
        schema, type_ = compiler.schema, compiler.schema.object_type(self.entity)
        target = returned = shape = None
        mutation_type = schema.graphql.mutation_type
        assert mutation_type is not None
        taken = mutation_type.fields[nodes[0].name.value].args
        for node in nodes[0].arguments or ():
            _require_variables(node.value, taken[node.name.value].type, compiler.variables)
        if "where" in arguments:
            require_conditions(self.entity, arguments["where"], schema.entities)
        if self.verb in ("update", "delete"):
            rows = Selection(RowSource(compiler, self.entity))
            rows.output_index(rows.source.column(plan.ROW_KEY))
            if self.verb == "delete":
                shape = compiler.object(rows, rows.source, type_, nodes)
            test = where(rows.source, arguments["where"]) if self.key is None else key_test(
                rows.source, self.key, arguments)
            target = rows.query(rows.node(test, (), None, None))
        if shape is None:
            keys = plan.Parameter(array(BYTES), compiler.parameter_count)
            rows = Selection(RowSource(compiler, self.entity, keys))
            shape = compiler.object(rows, rows.source, type_, nodes)
            returned = rows.query(rows.node(None, (), None, None))
        return CompiledMutation(name, nodes, shape if self.key is not None else compiler.list_shape(shape),
                                self.key is not None, self, schema, target, returned)
