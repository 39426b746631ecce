"""Answers __schema and __type by graphql-core's executor, within the limits of a request.

The query of a tool such as GraphiQL reads each part of the schema once, so its answer is no larger than the schema, and
no limit may refuse it. Aliases and types inside types multiply an answer: a query with these is counted like any other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext

import msgspec
from graphql import (
    DocumentNode,
    FieldNode,
    GraphQLError,
    GraphQLObjectType,
    OperationDefinitionNode,
    SchemaMetaFieldDef,
    SelectionSetNode,
    TypeMetaFieldDef,
    execute_sync,
    get_named_type,
)

from phantomdb.plugin import PhantomError, charged_to, current_statement

from .errors import BAD_USER_INPUT, RequestError
from .planning.compiler import Compiler

ROOTS = {"__schema": SchemaMetaFieldDef, "__type": TypeMetaFieldDef}
_REFERENCES = frozenset({"type", "ofType", "interfaces", "possibleTypes"})  # they lead from one type to another
_LISTS = frozenset({"fields", "inputFields", "enumValues", "interfaces", "possibleTypes"})  # of a type


class _Stopped(BaseException):
    """Carries an error through the executor, which would note an Exception and go on with the next field."""

    def __init__(self, error: Exception) -> None:
        super().__init__()
        self.error = error


def introspect(
    compiler: Compiler, operation: OperationDefinitionNode, nodes: Sequence[FieldNode], inputs: Mapping[str, object]
) -> str:
    """The JSON of one root field. Raises RequestError, GraphQLError for a limit, and the errors of a cancellation."""
    root_type = get_named_type(ROOTS[nodes[0].name.value].type)
    is_counted = not _reads_once(compiler, nodes, root_type, is_referenced=False)
    if is_counted:
        _count_fields(compiler, nodes, root_type)
    check = current_statement().check

    def resolve_counted(resolve: Callable[..., object], *arguments: object, **named: object) -> object:
        try:
            check()
            if is_counted:
                compiler.meter.add_cost(1)
        except (GraphQLError, PhantomError) as error:
            raise _Stopped(error) from None
        return resolve(*arguments, **named)

    alone = OperationDefinitionNode(
        operation=operation.operation,
        variable_definitions=operation.variable_definitions,
        directives=(),
        selection_set=SelectionSetNode(selections=tuple(nodes)),
    )
    document = DocumentNode(definitions=(alone, *compiler.fragments.values()))
    try:
        with nullcontext() if is_counted else charged_to(None):  # it builds all types, which later requests share
            result = execute_sync(
                compiler.schema.graphql, document, variable_values=dict(inputs), middleware=[resolve_counted]
            )
    except _Stopped as stopped:
        raise stopped.error from None
    check()
    if result.errors or result.data is None:
        raise RequestError(result.errors or [GraphQLError("no introspection")], BAD_USER_INPUT)
    return msgspec.json.encode(next(iter(result.data.values()))).decode()


def _below(compiler: Compiler, nodes: Sequence[FieldNode], type_: object) -> Iterator[tuple[list[FieldNode], object]]:
    """Yields the nodes and the type of each field that is selected below a field of `type_`."""
    if isinstance(type_, GraphQLObjectType):
        for fields in compiler.collect_subfields(type_, nodes).values():
            definition = type_.fields.get(fields[0].name.value)  # None: __typename
            yield fields, None if definition is None else get_named_type(definition.type)


def _reads_once(compiler: Compiler, nodes: Sequence[FieldNode], type_: object, *, is_referenced: bool) -> bool:
    """Whether there is no alias, and no list of a type that was reached from another type."""
    name = nodes[0].name.value
    if any(node.alias for node in nodes) or (is_referenced and name in _LISTS):
        return False
    return all(
        _reads_once(compiler, fields, inner, is_referenced=is_referenced or name in _REFERENCES)
        for fields, inner in _below(compiler, nodes, type_)
    )


def _count_fields(compiler: Compiler, nodes: Sequence[FieldNode], type_: object) -> None:
    with compiler.meter.field({}):
        for fields, inner in _below(compiler, nodes, type_):
            if inner is not None:  # collect_subfields() counts the aliases of __typename
                _count_fields(compiler, fields, inner)
