"""Mutations: write rows with core's writers, and read them back with a query.

    insertFlight(rows: [{id: 9  airline: {code: "ZZ" ...}  booking: [{...}]}]) { id airline { name } }
    updateFlight(where: {...}, set: {miles: 5}) { ... }        updateFlightById(id: 9, inc: {miles: 1}) { ... }
    upsertFlight(rows: [{id: 9 ...}], by: ID) { ... }          new rows, or new values for rows with the same key
    deleteFlight(where: {...}) { ... }                         deleteFlightById(id: 9) { ... }
    updateFlightMany(where: {...}, set: {...}) { count }       so for each verb: any number of rows, none returned

The input may contain rows of relations: writing.py. All fields of a request are one transaction: if one fails, nothing
is written, and `data` is null.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from graphql import (
    FieldNode,
    GraphQLArgument,
    GraphQLError,
    GraphQLField,
    GraphQLInputObjectType,
    GraphQLInputType,
    GraphQLInt,
    GraphQLList,
    GraphQLNonNull,
    ListValueNode,
    ObjectValueNode,
    ValueNode,
    get_named_type,
)
from msgspec import Struct

from phantomdb.plugin import BYTES, InsufficientPrivilege, array, plan

from .. import _ext as json_writer
from .._ext import JsonShape, ValueShape
from ..coercion import ArgumentsReader, arguments_reader
from ..library import VariableValues, argument
from ..limits import WRITE_FEWER
from ..planning.compiler import (
    SCHEMA_FIELD,
    Arguments,
    Compiler,
    RowSource,
    Run,
    SchemaField,
    Selection,
    is_omitted,
    is_where,
    leaves,
)
from ..schema.base import SchemaBase
from ..schema.inputs import COMBINATIONS
from ..schema.model import Entity, Key
from .basic import key_test, require_conditions, where
from .combinations import changes_of
from .counts import COUNT_TYPE, count_shape
from .statements import Statements, view_mutation
from .writing import MutationWriter

WRITTEN_ARGUMENTS = ("rows", "set", *COMBINATIONS)  # read when a mutation runs: no plan depends on them


def mutations(schema: SchemaBase, entity: Entity) -> list[tuple[int, GraphQLField]]:
    """The fields of Mutation for an entity, in the order of mutation_names(), each with the id of its table or key."""
    fields: list[tuple[int, GraphQLField]] = []
    for number, verb, key in _kinds(entity):
        type_ = (
            GraphQLNonNull(GraphQLInt)
            if not entity.row_key
            else schema.rows_type(entity)
            if key is None
            else schema.object_type(entity)
        )
        fields.append(
            (
                number,
                GraphQLField(
                    type_,
                    _arguments(schema, entity, verb, key),
                    extensions={SCHEMA_FIELD: MutationField(entity, verb, key)},
                    description=None if entity.row_key else "The number of new rows, which this role may not read.",
                ),
            )
        )
    return fields


def mutation_names(entity: Entity) -> list[tuple[int, str]]:
    """The ids and names of mutations()."""
    base = entity.base_type
    return [(number, verb + base + ("" if key is None else key.name)) for number, verb, key in _kinds(entity)]


def further_mutations(schema: SchemaBase, entity: Entity) -> list[GraphQLField]:
    """The fields that give a count, and those of a view, in the order of further_mutation_names()."""
    return [
        GraphQLField(
            GraphQLNonNull(COUNT_TYPE) if counts else schema.rows_type(entity),
            _arguments(schema, entity, verb, None),
            extensions={SCHEMA_FIELD: MutationField(entity, verb, None, counts)},
        )
        for verb, counts in _further_kinds(entity)
    ]


def further_mutation_names(entity: Entity) -> list[str]:
    return [verb + entity.base_type + "Many" * counts for verb, counts in _further_kinds(entity)]


def _further_kinds(entity: Entity) -> list[tuple[str, bool]]:
    forms = (False, True) if entity.is_view else (True,) if entity.row_key else ()
    return [(verb, counts) for verb in entity.verbs for counts in forms]


def _kinds(entity: Entity) -> list[tuple[int, str, Key | None]]:
    verbs = [] if entity.is_view else entity.verbs
    return [
        *((entity.relation.id, verb, None) for verb in verbs),
        *((key.index, verb, key) for key in entity.keys for verb in ("update", "delete") if verb in verbs),
    ]


def _arguments(schema: SchemaBase, entity: Entity, verb: str, key: Key | None) -> dict[str, GraphQLArgument]:
    inputs = schema.inputs

    def several(type_: GraphQLInputType) -> GraphQLArgument:
        return GraphQLArgument(GraphQLNonNull(GraphQLList(GraphQLNonNull(type_))))

    if verb == "insert":
        return {"rows": several(inputs.insert(entity))}
    if verb == "upsert":
        by = inputs.upsert_key(entity)
        return {
            "rows": several(inputs.upsert(entity)),
            "by": argument(GraphQLNonNull(by), next(iter(by.values)), "The key that tells whether the row exists."),
        }
    wanted = (
        inputs.key_arguments(key)
        if key is not None
        else {"where": GraphQLArgument(GraphQLNonNull(inputs.where(entity)), description="{} for all rows.")}
    )
    return (
        wanted
        if verb == "delete"
        else wanted | {name: GraphQLArgument(type_) for name, type_ in inputs.changes(entity).items()}
    )


def _require_variables(node: ValueNode, type_: Any, variables: VariableValues, is_key: bool = False) -> None:
    """Raises GraphQLError if a where or a key in the text has a variable without a value, at any depth."""
    type_ = get_named_type(type_)
    if is_key or is_where(type_):
        for leaf in leaves(node):
            if is_omitted(leaf, variables) and leaf is not node:  # without the whole where there is no action
                raise GraphQLError(f"where: ${leaf.name.value} was not given, so more rows would be changed", leaf)
    elif isinstance(node, ListValueNode):
        for item in node.values:
            _require_variables(item, type_, variables)
    elif isinstance(node, ObjectValueNode) and isinstance(type_, GraphQLInputObjectType):
        for field in node.fields:
            _require_variables(field.value, type_.fields[field.name.value].type, variables)


class CompiledMutation(Struct, frozen=True):
    """A compiled field of Mutation. `target`: the rows to change, each beginning with its key, and for a deletion with
    the selected fields. `returned`: the selected fields of the written rows, by their keys; None if nothing is selected
    that has to be read."""

    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    is_nullable: bool
    schema_field: MutationField
    schema: SchemaBase
    arguments: ArgumentsReader
    target: plan.Query | None
    returned: plan.Query | None
    statements: Statements | None = None  # of a counted update or deletion
    is_number: bool = False  # the role may not read the new rows, and gets their number

    def _is_one_statement(self, arguments: Arguments) -> bool:
        """Whether no rows of relations are written."""
        entity = self.schema_field.entity
        return self.schema_field.verb == "delete" or (
            bool(entity.updated) and entity.relations.keys().isdisjoint(arguments.get("set") or ())
        )

    def run(self, run: Run) -> object:
        session, arguments = run.session, self.arguments(run.variables)
        if self.statements is not None and self._is_one_statement(arguments):
            return (self.statements.run(run, arguments)[0].row_count,)
        writer = MutationWriter(run, self.schema)
        rows: list[Any] = []
        if self.target is not None:
            rows = session.executor.rows_of(self.target, run.rows, run.parameters)
        entity, counts, keys = self.schema_field.entity, self.schema_field.counts, []
        match self.schema_field.verb:
            case "insert":
                keys = [key for key, _ in writer.insert(entity, arguments["rows"], may_skip=counts)]
            case "upsert":
                keys = [key for key, _ in writer.upsert(entity, arguments["rows"], arguments["by"], may_skip=counts)]
            case "update":
                keys = writer.update(entity, [row[0] for row in rows], changes_of(arguments))
            case _:
                kept = writer.delete(entity, [row[0] for row in rows])
                rows = [row for row in rows if row[0] not in kept]
        keys = writer.finish(entity, keys)
        if counts:
            return (len(rows if self.schema_field.verb == "delete" else keys),)
        if self.returned is not None:
            rows = session.executor.by_keys(self.returned, run.rows, [*run.parameters, keys])
            if len(rows) < len(set(keys)) and self.schema.rights.has_policies(entity.table):
                raise InsufficientPrivilege(
                    f'new row violates row-level security policy for table "{entity.table.name}": the role may not '
                    "read it, so select only __typename",
                    table=entity.table.name,
                )
        elif self.schema_field.verb != "delete":
            rows = [()] * len(keys)
        if self.is_number:
            return len(rows)
        return rows if not self.is_nullable else rows[0] if rows else None


class MutationField(SchemaField, Struct, frozen=True):
    """A field of Mutation. `verb` is insert, update, upsert or delete. `key` identifies the row of a field that changes
    only one. `counts`: it gives the number of its rows instead of them."""

    entity: Entity
    verb: str
    key: Key | None
    counts: bool = False

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> Any:
        schema, shape = compiler.schema, count_shape(compiler, nodes) if self.counts else None
        target = returned = None
        mutation_type = schema.graphql.mutation_type
        assert mutation_type is not None
        definition = mutation_type.fields[nodes[0].name.value]
        taken, read = definition.args, arguments_reader(definition, nodes[0])
        for node in nodes[0].arguments or ():
            is_key = self.key is not None and node.name.value not in WRITTEN_ARGUMENTS
            _require_variables(node.value, taken[node.name.value].type, compiler.variables, is_key)
        if "where" in arguments:
            require_conditions(self.entity, arguments["where"], schema)
        if self.entity.is_view:
            return view_mutation(compiler, name, nodes, self.entity, self.verb, shape, read)
        if not self.entity.row_key:
            shape = ValueShape(json_writer.INTEGER)
            return CompiledMutation(name, nodes, shape, False, self, schema, read, None, None, is_number=True)
        type_ = schema.object_type(self.entity)
        if self.verb in ("update", "delete"):
            rows = Selection(RowSource(compiler, self.entity))
            rows.output_index(rows.source.column(plan.ROW_KEY))
            if self.verb == "delete" and shape is None:
                shape = compiler.object(rows, rows.source, type_, nodes)
            test = (
                where(rows.source, arguments["where"])
                if self.key is None
                else key_test(rows.source, self.key, arguments)
            )
            target = rows.query(rows.node(test, (), None, None))
        if shape is None:
            keys = plan.Parameter(array(BYTES), compiler.parameter_count)
            rows = Selection(RowSource(compiler, self.entity, keys))
            shape = compiler.object(rows, rows.source, type_, nodes)
            if rows.outputs or not schema.rights.has_policies(self.entity.table):
                returned = rows.query(rows.node(None, (), None, None))
        return CompiledMutation(
            name,
            nodes,
            shape if self.key is not None or self.counts else compiler.list_shape(shape, advice=WRITE_FEWER),
            self.key is not None,
            self,
            schema,
            read,
            target,
            returned,
            Statements(schema, self.entity, self.verb, False)
            if self.counts and target is not None and not self.entity.is_collection
            else None,
        )
