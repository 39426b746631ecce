"""Fields written in Python: computed fields of a table's rows, and root fields.

    graphql = db.frontend("graphql")

    @graphql.field("Flight")
    def speed(miles: int | None, minutes: int | None, *, unit: str = "mph") -> float | None:
        return miles and minutes and miles / minutes * (60 if unit == "mph" else 96.56)

    @graphql.query
    def greeting(name: str = "you") -> str: ...

    @graphql.mutation
    def cancel(context: Context, flight: int) -> int:
        return context.sql("DELETE FROM booking WHERE flight_id = ?", (flight,)).row_count

The parameters of a computed field are attributes of the row, which the plan then reads. Its keyword-only parameters are
arguments in GraphQL, as are all parameters of a root field except `context`. Types come from the annotations. An
exception is an error of the field; only the text of a GraphQLError or PhantomError leaves the process.
"""

from __future__ import annotations

import datetime
import inspect
import logging
import types
import typing
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, get_args, get_origin
from uuid import UUID

from graphql import FieldNode, GraphQLArgument, GraphQLField, GraphQLNonNull
from msgspec import Struct

from phantomdb.core._ext.wire.json_writer import ConvertedShape, JsonShape
from phantomdb.core.errors.statements import InvalidDefinition
from phantomdb.core.frontends import frontend
from phantomdb.core.roles import BUILT_IN, OWNER, AnyRole, Role, role_named
from phantomdb.core.values import INT, JSON, TIMESTAMPTZ, TYPES_BY_CLASS, UUID_TYPE, Type, array
from phantomdb.frontends.graphql.library import argument, get_argument_values
from phantomdb.frontends.graphql.planning.compiler import (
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
from phantomdb.frontends.graphql.schema.model import Entity
from phantomdb.frontends.graphql.schema.names import field_name
from phantomdb.frontends.graphql.schema.scalars import loose_shape_of, output_type

if TYPE_CHECKING:
    from phantomdb.core.access.rights import Rights
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.session import Session

Function = Callable[..., Any]
CONTEXT = "context"  # the parameter of a root field that is not an argument in GraphQL
_ROOTS = "Query", "Mutation"
log = logging.getLogger("phantomdb.graphql")

_TYPES: dict[Any, Type] = {
    **TYPES_BY_CLASS,
    int: INT,
    datetime.datetime: TIMESTAMPTZ,
    UUID: UUID_TYPE,
    dict: JSON,
    Any: JSON,
    object: JSON,
}


class Context:
    """Runs statements in the transaction of the request, for a root field in Python."""

    def __init__(self, session: Session) -> None:
        self.session = session

    def sql(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs a SQL statement, as Database.sql() does."""
        result: Result = frontend("sql").session(self.session).execute_stored(text, parameters)
        return result.for_programs()


class Resolver(Struct, frozen=True):
    """A function with its types in GraphQL. `owner`: the type that has the field."""

    owner: str
    function: Function
    attributes: tuple[str, ...]
    arguments: Mapping[str, tuple[str, GraphQLArgument]]  # name in GraphQL -> (name of the parameter, argument)
    type: Type
    is_nullable: bool
    takes_context: bool
    roles: frozenset[str] | None = None  # None: the decorator has no `roles`

    @property
    def is_root(self) -> bool:
        return self.owner in _ROOTS

    def is_for(self, rights: Rights) -> bool:
        """Whether the role gets the field. Without `roles`, a field of rows is for all who may read its columns. A root
        field can do anything, so a role of CREATE ROLE must be named. Programs rely on readers and writers having root
        fields, so these lose one only if `roles` names a built-in role."""
        if self.names_role(rights):
            return True
        if self.is_root:
            return rights.level is not None and BUILT_IN.keys().isdisjoint(self.roles or ())
        return self.roles is None

    def names_role(self, rights: Rights) -> bool:
        """Whether the role is the admin, is among `roles`, or inherits from one that is. A writer is a reader too."""
        levels = [name for name, level in BUILT_IN.items() if level <= (rights.level or 0)]
        return rights.level is Role.ADMIN or not rights.names.union(levels).isdisjoint(self.roles or ())

    @property
    def name(self) -> str:
        return field_name(self.function.__name__)

    def field(self, schema_field: SchemaField) -> GraphQLField:
        type_ = output_type(self.type)
        return GraphQLField(
            type_ if self.is_nullable else GraphQLNonNull(type_),
            {name: argument for name, (_, argument) in self.arguments.items()},
            description=inspect.getdoc(self.function),
            extensions={SCHEMA_FIELD: schema_field},
        )

    def keywords(self, arguments: Arguments) -> dict[str, Any]:
        """Arguments by the names of their parameters."""
        return {self.arguments[name][0]: value for name, value in arguments.items()}


def role_names(roles: AnyRole | Iterable[AnyRole]) -> frozenset[str]:
    """The names of one role or several. Raises InvalidArgument for anything else."""
    several = roles if isinstance(roles, Iterable) and not isinstance(roles, str) else [roles]
    return frozenset(str(Role.ADMIN if role == OWNER else role_named(role)) for role in several)


def require_own_name(resolver: Resolver, entities: Iterable[Entity]) -> None:
    """Raises InvalidDefinition if a field with `roles` replaces a column, which conditions and aggregates would still
    show to the other roles."""
    if any(entity.type_name == resolver.owner and resolver.name in entity.attributes for entity in entities):
        raise InvalidDefinition(
            f"{resolver.owner}.{resolver.name} is a column, which `roles` cannot hide: give the function another "
            "name, and GRANT SELECT on the columns that each role may read"
        )


def resolver(owner: str, function: Function, roles: frozenset[str] | None = None) -> Resolver:
    """Describes a Python function as a field of the type `owner`. Raises InvalidDefinition if an annotation is missing,
    or if GraphQL has no type for it."""
    hints = typing.get_type_hints(function)
    parameters = [item for item in inspect.signature(function).parameters.values() if item.name != CONTEXT]
    is_root = owner in _ROOTS
    attributes, arguments = [], {}
    for item in parameters:
        if item.kind in (item.VAR_POSITIONAL, item.VAR_KEYWORD):
            raise InvalidDefinition(f"{function.__name__} may not take *{item.name}")
        if not is_root and item.kind is not item.KEYWORD_ONLY:
            attributes.append(field_name(item.name))
            continue
        type_, is_nullable = _type_of(function, hints.get(item.name), item.name)
        argument_type = output_type(type_)
        has_default = item.default is not item.empty
        arguments[field_name(item.name)] = (
            item.name,
            argument(
                argument_type if is_nullable or has_default else GraphQLNonNull(argument_type),
                item.default if has_default else None,
            ),
        )
    type_, is_nullable = _type_of(function, hints.get("return"), "return")
    return Resolver(
        owner,
        function,
        tuple(attributes),
        arguments,
        type_,
        is_nullable,
        CONTEXT in inspect.signature(function).parameters,
        roles,
    )


def _type_of(function: Function, hint: object, name: str) -> tuple[Type, bool]:
    """Returns the type for an annotation, and whether the annotation allows None."""
    if get_origin(hint) in (typing.Union, types.UnionType):
        others = [part for part in get_args(hint) if part is not type(None)]
        if len(others) == 1:
            return _type_of(function, others[0], name)[0], len(others) < len(get_args(hint))
    if get_origin(hint) is list:
        return array(_type_of(function, get_args(hint)[0], name)[0]), False
    type_ = _TYPES.get(get_origin(hint) or hint)
    if type_ is None:
        raise InvalidDefinition(
            f"{function.__name__}: {name} needs an annotation that GraphQL has a type for, such as "
            "int, str or list[float]"
        )
    return type_, hint in (Any, object)


def _shape(resolver: Resolver, function: Callable[[Any], object]) -> JsonShape:
    return ConvertedShape(function, loose_shape_of(resolver.type), resolver.is_nullable)


class ComputedField(SchemaField, Struct, frozen=True):
    """A computed field of an entity's rows."""

    resolver: Resolver
    entity: Entity

    def member(
        self, selection: Selection, source: RowSource, nodes: Sequence[FieldNode], arguments: Arguments
    ) -> Member:
        function, keywords = self.resolver.function, self.resolver.keywords(arguments)
        selection.compiler.calls_python = True
        indexes = [
            selection.output_index(source.value(self.entity.attributes[name])) for name in self.resolver.attributes
        ]
        shape = _shape(self.resolver, lambda row: function(*[row[index] for index in indexes], **keywords))
        return Member(WHOLE_ROW, WHOLE_ROW, shape, self.resolver.is_nullable)


class CompiledResolver(Struct, frozen=True):
    """A compiled root field in Python, with the methods of CompiledField."""

    name: str
    nodes: Sequence[FieldNode]
    shape: JsonShape
    is_nullable: bool
    resolver: Resolver
    definition: GraphQLField
    query: None = None

    def run(self, run: Run) -> Any:
        keywords = self.resolver.keywords(get_argument_values(self.definition, self.nodes[0], run.variables))
        if self.resolver.takes_context:
            keywords[CONTEXT] = Context(run.session)
        return self.resolver.function(**keywords)


class ResolverField(SchemaField, Struct, frozen=True):
    """A root field in Python."""

    resolver: Resolver

    def root(self, compiler: Compiler, name: str, nodes: Sequence[FieldNode], arguments: Arguments) -> CompiledResolver:
        root_type = compiler.schema.graphql.type_map[self.resolver.owner]
        definition = root_type.fields[nodes[0].name.value]  # type: ignore[attr-defined]
        resolver, rights = self.resolver, compiler.schema.rights
        if resolver.roles is not None and not resolver.names_role(rights):
            message = (
                f'the role "{rights.role}" uses {resolver.owner}.{resolver.name}, whose `roles` do not name it: add '
                f'"admin" to them to keep readers and writers out, or "{rights.level}" to allow it'
            )
            compiler.schema.once(message, lambda: log.warning(message))
        return CompiledResolver(
            name, nodes, _shape(resolver, lambda value: value), resolver.is_nullable, resolver, definition
        )


def computed_field(resolver: Resolver, entity: Entity) -> GraphQLField:
    """Returns the field that a resolver adds to an entity. Raises InvalidDefinition if a parameter is not an attribute
    of the entity."""
    for name in resolver.attributes:
        if name not in entity.attributes:
            raise InvalidDefinition(f"{entity.type_name}.{resolver.name} asks for {name}, which is not a column of it")
    return resolver.field(ComputedField(resolver, entity))
