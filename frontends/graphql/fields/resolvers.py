"""Fields written in Python: computed fields of a table's rows, and root fields.

    @app.field("flight")
    def speed(miles: int | None, minutes: int | None, *, unit: str = "mph") -> float | None:
        return miles and minutes and miles / minutes * (60 if unit == "mph" else 96.56)

    @app.mutation
    def cancel(context: Context, flight: int) -> int:
        return context.sql("DELETE FROM booking WHERE flight_id = ?", (flight,)).row_count

An App's decorators make a Resolver (phantomdb/app/fields). The parameters of a computed field are attributes
of the row, which the plan then reads. Its keyword-only parameters are arguments in GraphQL, as are all parameters of a
root field except the context. Types come from the annotations (python/). An exception is an error of the field; only
the text of a GraphQLError or PhantomError leaves the process.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from operator import call
from typing import TYPE_CHECKING

from graphql import FieldNode, GraphQLArgument, GraphQLError, GraphQLField
from msgspec import Struct
from msgspec.structs import replace

from phantomdb.plugin import python_rows

from .._ext import ConvertedShape, JsonShape
from ..coercion import ArgumentsReader, arguments_reader
from ..library import argument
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
from ..python import types
from ..python.inputs import Argument, Column, keywords_of
from ..python.rows import RowOf, entity_named
from ..schema.additions import warn_once
from ..schema.model import Entity
from ..schema.names import field_name

if TYPE_CHECKING:
    from phantomdb.plugin import Catalog, Rights, Session

    from ..schema.base import SchemaBase

Function = Callable[..., object]
Caller = Callable[["Session | None", list[object], dict[str, object]], object]  # (session, columns, arguments)
RUN: ContextVar[Run] = ContextVar("run")  # for computed fields, which are called while the response is written
ROOTS = "Query", "Mutation"


class Resolver(Struct, frozen=True):
    """A function with its types in GraphQL. `owner`: the type that has the field; empty until a schema has found the
    type of `table`. `call` runs the function; it needs the session only if that `takes_context`."""

    owner: str
    table: str
    function: Function
    columns: tuple[Column, ...]
    arguments: Mapping[str, Argument]  # by their names in GraphQL
    result: types.Checked
    call: Caller
    takes_context: bool
    roles: frozenset[str] | None  # None: all who may read the attributes; only for a field of rows

    @property
    def is_root(self) -> bool:
        return self.owner in ROOTS

    def is_for(self, rights: Rights) -> bool:
        """Whether the role gets the field."""
        return self.roles is None or rights.is_among(self.roles)

    @property
    def name(self) -> str:
        return field_name(self.function.__name__)

    @property
    def key(self) -> tuple[str, str, str]:
        return self.owner, self.table, self.name

    @property
    def attributes(self) -> list[str]:
        return [column.attribute for column in self.columns]

    @property
    def used_types(self) -> list[types.PythonType]:
        return [*(one.member.type for one in self.arguments.values()), self.result.type]

    @property
    def returned_tables(self) -> list[str]:
        return [part.table for part in types.parts_of([self.result.type]) if isinstance(part, RowOf)]

    def field(self, schema: SchemaBase, schema_field: SchemaField) -> GraphQLField:
        def declared(member: types.Member, default: object) -> GraphQLArgument:
            if default is not None and isinstance(plain := types.without_null(member.type), types.Enumerated):
                default = plain.labels(schema).get(default)
            return argument(member.type.graphql(schema, is_optional=member.has_default), default, member.description)

        return GraphQLField(
            self.result.type.graphql(schema),
            {name: declared(one.member, one.shown) for name, one in self.arguments.items()},
            description=inspect.getdoc(self.function),
            extensions={SCHEMA_FIELD: schema_field},
        )


def in_catalog(resolvers: Iterable[Resolver], catalog: Catalog, entities: Mapping[int, Entity]) -> Iterator[Resolver]:
    """Yields those that fit the tables, with their owners. The others are logged: an App is made before its tables,
    and may be deployed before its migration."""
    for one in resolvers:
        owner = entity_named(catalog, entities, one.table) if one.table else None
        if (problem := _problem_of(one, owner, catalog, entities)) is None:
            yield one if owner is None else replace(one, owner=owner.type_name)
        else:
            warn_once(f"GraphQL has no field for the function {one.function.__name__}: {problem}")


def _problem_of(one: Resolver, owner: Entity | None, catalog: Catalog, entities: Mapping[int, Entity]) -> str | None:
    if one.table and owner is None:
        return f'there is no table "{one.table}"'
    if owner is not None and (one.name in owner.attributes or one.name in owner.relations):
        return f'"{one.table}" has a column or relation of that name'
    if owner is not None and (missing := [name for name in one.attributes if name not in owner.attributes]):
        return f'"{one.table}" has no column {missing[0]}; the arguments of a field stand behind *'
    if (table := unreadable_table(one, catalog, entities)) is not None:
        return f'it returns rows of "{table}", which is no table with a primary key'
    return None


def unreadable_table(one: Resolver, catalog: Catalog, entities: Mapping[int, Entity]) -> str | None:
    """A table whose rows the function returns, and whose primary key is not among these entities."""
    found = {name: entity_named(catalog, entities, name) for name in one.returned_tables}
    return next((name for name, entity in found.items() if entity is None or entity.primary_key is None), None)


class ComputedField(SchemaField, Struct, frozen=True):
    """A computed field of an entity's rows."""

    resolver: Resolver
    entity: Entity

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        resolver, compiler = self.resolver, selection.compiler
        compiler.calls_python = True
        runs_statements = resolver.takes_context or bool(resolver.returned_tables)
        if runs_statements and compiler.as_of is not None:
            raise GraphQLError(f"{resolver.name} cannot be selected with asOf: its function would read today's rows")
        if runs_statements:
            compiler.routine = compiler.routine or resolver.function
        read = [source.value(self.entity.attributes[name]) for name in resolver.attributes]
        indexes, convert = list(map(selection.output_index, read)), python_rows([one.type for one in read])
        output, readers = resolver.result.output(compiler, nodes), [column.read for column in resolver.columns]

        def value(row: Sequence[object]) -> object:
            run, stored = RUN.get() if runs_statements else None, [row[index] for index in indexes]
            values = list(map(call, readers, stored if convert is None else convert(stored)))
            keywords = keywords_of(resolver.arguments, arguments) if resolver.arguments else {}
            return output.prepare(resolver.call(None if run is None else run.session, values, keywords), run)

        is_nullable = resolver.result.type.is_nullable
        return Member(WHOLE_ROW, WHOLE_ROW, ConvertedShape(value, output.shape, is_nullable), is_nullable)


class CompiledResolver(Struct, frozen=True):
    """A compiled root field in Python, with the methods of CompiledField."""

    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    is_nullable: bool
    resolver: Resolver
    arguments: ArgumentsReader
    output: types.Output
    query: None = None

    def run(self, run: Run) -> object:
        resolver, given = self.resolver, self.arguments(run.variables)
        result = resolver.call(run.session, [], keywords_of(resolver.arguments, given) if resolver.arguments else {})
        if run.session.cancellation is not None:  # the function may have taken longer than the request may
            run.session.cancellation.check()
        return self.output.prepare(result, run)


class ResolverField(SchemaField, Struct, frozen=True):
    """A root field in Python."""

    resolver: Resolver

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledResolver:
        root_type = compiler.schema.graphql.type_map[self.resolver.owner]
        definition = root_type.fields[nodes[0].name.value]  # type: ignore[attr-defined]
        resolver = self.resolver
        compiler.routine = compiler.routine or resolver.function
        output, is_nullable = resolver.result.output(compiler, nodes), resolver.result.type.is_nullable
        read = arguments_reader(definition, nodes[0])
        return CompiledResolver(name, nodes, output.shape, is_nullable, resolver, read, output)
