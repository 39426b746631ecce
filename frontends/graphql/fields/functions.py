"""SQL functions as fields: those that return values or a single row, and all that are mutations.

A function that reads is a part of the plan of its root field, like a column or a relation; if it returns a set of rows,
it has the fields of a table (basic.py, connections.py, aggregates.py). A VOLATILE one runs alone. A second query then
reads what is selected of its rows, so that their relations show what it has changed.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import itemgetter
from typing import Any

from graphql import FieldNode, GraphQLArgument, GraphQLBoolean, GraphQLField, GraphQLInt, GraphQLList, GraphQLNonNull
from msgspec import Struct

from phantomdb.plugin import BIGINT, plan

from .._ext import ConstantShape, ConvertedShape, JsonShape
from ..planning.calls import ResultSource, ReturnedSource, rows_call, value_call
from ..planning.compiler import (
    SCHEMA_FIELD,
    WHOLE_ROW,
    Arguments,
    Compiler,
    Member,
    RowSource,
    Run,
    SchemaField,
    Selection,
)
from ..schema.base import SchemaBase
from ..schema.routines import Routine
from ..schema.scalars import shape_of
from .basic import row_count, rows_skipped


def function_arguments(schema: SchemaBase, routine: Routine) -> dict[str, GraphQLArgument]:
    """An argument without a default is required."""
    inputs, records = schema.inputs, routine.records
    types = {
        name: inputs.object_type(records[name], item.type) if name in records else inputs.value_type(item.type)
        for name, item in routine.arguments.items()
    }
    return {
        name: GraphQLArgument(GraphQLNonNull(types[name]) if item.default is None else types[name])
        for name, item in routine.arguments.items()
    }


def function_field(schema: SchemaBase, routine: Routine) -> GraphQLField:
    arguments, is_set = function_arguments(schema, routine), routine.function.is_set
    type_: Any
    if routine.entity is not None:
        type_ = schema.rows_type(routine.entity) if is_set else schema.object_type(routine.entity)
    else:
        type_ = GraphQLBoolean if routine.result.is_void else schema.inputs.value_type(routine.result)
        type_ = GraphQLNonNull(GraphQLList(type_)) if is_set else type_
    if is_set and not routine.is_mutation:
        arguments |= {"limit": GraphQLArgument(GraphQLInt), "offset": GraphQLArgument(GraphQLInt)}
    return GraphQLField(
        type_,
        arguments,
        description=f"The function {routine.function.signature}.",
        extensions={SCHEMA_FIELD: (VolatileField if routine.is_mutation else FunctionField)(routine)},
    )


def _row_shape(routine: Routine) -> JsonShape:
    """Returns the shape of a row with one value. A function without a result gives true, although its value in SQL may
    be NULL."""
    if routine.result.is_void:
        return ConstantShape("true")
    return ConvertedShape(itemgetter(0), shape_of(routine.result), True)


def _values_shape(compiler: Compiler, routine: Routine) -> JsonShape:
    """Returns the shape of a list of rows with one value each."""
    return compiler.list_shape(_row_shape(routine), has_nulls=True)


def _first(rows: list[Any]) -> Any:
    return rows[0] if rows else None


class FunctionField(SchemaField, Struct, frozen=True):
    """A function that changes nothing, and returns a value, a set of values or one row."""

    routine: Routine

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        routine, compiler = self.routine, selection.compiler
        if routine.entity is not None:
            result = ResultSource(compiler, routine.entity, rows_call(source, routine, arguments))
            rows = Selection(result)
            shape = compiler.object(rows, result, compiler.schema.object_type(routine.entity), nodes)
            found = rows.rows(rows.node(result.is_present(), (), None, None))
            return Member(selection.output_index(found), WHOLE_ROW, ConvertedShape(_first, shape, True), True)
        if not routine.function.is_set:
            index = selection.output_index(value_call(source, routine, arguments))
            if routine.result.is_void:
                return Member(WHOLE_ROW, WHOLE_ROW, _row_shape(routine), True)
            return Member(index, WHOLE_ROW, shape_of(routine.result), True)
        compiler.meter.add_values(arguments.get("limit"))
        call, position = rows_call(source, routine, arguments), compiler.builder.column(BIGINT, "position")
        node = compiler.builder.sort(
            plan.TableFunction(call.name, call.arguments, call.columns, position), [plan.SortKey(position)]
        )
        node = compiler.builder.limit(node, row_count(compiler, arguments), rows_skipped(compiler, arguments))
        values = Selection(source)
        values.output_index(call.columns[0])
        return Member(selection.output_index(values.rows(node)), WHOLE_ROW, _values_shape(compiler, routine), False)


class CompiledCall(Struct, frozen=True):
    """A compiled field of Mutation. `call` gives a value for each row of the result; `returned` takes their list as its
    last parameter, and gives the selected fields."""

    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    is_nullable: bool
    call: plan.Query
    returned: plan.Query | None

    def run(self, run: Run) -> object:
        executor = run.session.executor
        rows = executor.execute(self.call, run.rows, run.parameters, "").fetchall()
        if self.returned is not None:
            rows = executor.by_keys(self.returned, run.rows, [*run.parameters, [value for (value,) in rows]])
        return _first(rows) if self.is_nullable else rows


class VolatileField(SchemaField, Struct, frozen=True):
    routine: Routine

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledCall:
        routine, builder, is_set = self.routine, compiler.builder, self.routine.function.is_set
        if routine.is_python and not is_set:  # unlike a stored function, it cannot be called for rows
            item = plan.Item(builder.column(routine.result), value_call(RowSource(compiler, None), routine, arguments))
            query = plan.Query(builder.project(builder.one_row(), (item,)), ("",), (item.column,))
            shape: JsonShape = _row_shape(routine)
            return CompiledCall(name, nodes, shape, True, query, None)
        call = rows_call(RowSource(compiler, None), routine, arguments)
        if routine.entity is None:
            shape = _values_shape(compiler, routine) if is_set else _row_shape(routine)
            return CompiledCall(name, nodes, shape, not is_set, plan.Query(call, ("",), call.columns), None)
        value = plan.Item(builder.column(routine.result), builder.row(routine.result, call.columns))
        source = ReturnedSource(compiler, routine.entity, routine.result)
        rows = Selection(source)
        if is_set:
            compiler.meter.add_list(None)
        shape = compiler.object(rows, source, compiler.schema.object_type(routine.entity), nodes)
        node = rows.node(None if is_set else source.is_present(), list(map(plan.SortKey, source.row_key())), None, None)
        return CompiledCall(
            name,
            nodes,
            compiler.list_shape(shape) if is_set else shape,
            not is_set,
            plan.Query(builder.project(call, (value,)), ("",), (value.column,)),
            rows.query(node),
        )
