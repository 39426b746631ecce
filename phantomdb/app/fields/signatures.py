"""From the signature of a function to its field."""

from __future__ import annotations

import inspect
from collections.abc import Iterable
from enum import Enum

from graphql import GRAPHQL_MAX_INT, GraphQLError, Undefined, coerce_input_value
from pydantic.fields import FieldInfo

from phantomdb.app.fields.annotations import Annotations, add_member
from phantomdb.embedded.context import Context, call_with_context
from phantomdb.frontends.graphql.fields.resolvers import ROOTS, Caller, Function, Resolver
from phantomdb.frontends.graphql.python import types
from phantomdb.frontends.graphql.python.inputs import Argument, Column
from phantomdb.frontends.graphql.schema.names import field_name
from phantomdb.frontends.graphql.schema.scalars import output_type
from phantomdb.query.errors import InvalidDefinition
from phantomdb.query.python_functions.results import Unfit, is_lazy, require_finished
from phantomdb.query.python_functions.validation import Validator, field_of, hints_of
from phantomdb.query.roles import OWNER, AnyRole, Role, role_named
from phantomdb.query.sessions.session import Session


def resolver(owner: str, function: Function, roles: frozenset[str] | None, table: str) -> Resolver:
    """Describes a Python function as a field of the root `owner`, or of the rows of `table`. Raises InvalidDefinition
    if it cannot be one."""
    name = f"{table}.{_name_of(function)}" if table else _name_of(function)
    hints, annotations, is_root = hints_of(function, name), Annotations(), owner in ROOTS
    columns: list[Column] = []
    members: dict[str, types.Member] = {}
    arguments: dict[str, Argument] = {}
    context = None
    for item in inspect.signature(function).parameters.values():
        is_column, where = not is_root and item.kind is not item.KEYWORD_ONLY, f"{name}: {item.name}"
        if item.kind in (item.VAR_POSITIONAL, item.VAR_KEYWORD):
            raise InvalidDefinition(f"{name} may not take *{item.name}")
        if is_root and item.kind is item.POSITIONAL_ONLY:
            raise InvalidDefinition(f"{name}: GraphQL passes {item.name} by its name, so it cannot stand before /")
        if item.name not in hints:
            raise InvalidDefinition(f"{where} needs an annotation: that of its {'column' if is_column else 'values'}")
        if context is None and hints[item.name] is Context:
            context = item.name, len(columns) if is_column else None
            continue
        field = field_of(hints[item.name], item.default)
        if is_column:
            columns.append(Column(field_name(field.alias or item.name), Validator(field, where), where))
            continue
        member = annotations.member(item.name, field, where, is_input=True)
        validator, key = Validator(field, where), add_member(members, field.alias or item.name, member, name)
        fills_default = item.default is item.empty or isinstance(item.default, FieldInfo)
        plain = types.plain_class(validator)
        arguments[key] = Argument(member, validator, _shown_default(member.type, validator), fills_default, plain)
    result = annotations.result(hints.get("return"), f"{name}: return", may_be_unfinished=is_lazy(function))
    call = _caller(function, context, may_write=owner == "Mutation")
    return Resolver(owner, table, function, tuple(columns), arguments, result, call, context is not None, roles)


def _name_of(function: object) -> str:
    name = getattr(function, "__name__", None)
    if not callable(function) or not isinstance(name, str):
        raise InvalidDefinition(f"a function with a name is expected, not {function!r}")
    if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise InvalidDefinition(f"{name} runs in the thread of its transaction, so write it with def, not async def")
    if inspect.isgeneratorfunction(function):
        raise InvalidDefinition(f"{name} must return its result, not yield it: return a list")
    return name


def _shown_default(type_: types.PythonType, validator: Validator) -> object:
    """The default for the schema; None: it shows none, and Python fills it in. A default in a schema must be a value of
    its type, and passes validation like one that was sent, so it is shown only if both leave it as it is."""
    default, plain = validator.field.default, types.without_null(type_)
    value: object = Undefined
    if isinstance(plain, types.Enumerated) and isinstance(default, Enum | str):
        value = default if default in plain.members.values() else Undefined
    elif isinstance(plain, types.Scalar) and type(default) in (str, bool, int, float):
        is_small = isinstance(default, str) or abs(default) <= GRAPHQL_MAX_INT
        try:
            value = plain.read(coerce_input_value(default, output_type(plain.type))) if is_small else Undefined
        except GraphQLError:  # graphql-core 3.2 raises it, and 3.3 gives Undefined
            return None
    try:
        return default if value is not Undefined and validator.valid(value) == value else None
    except (Unfit, GraphQLError):
        return None


def role_names(roles: AnyRole | Iterable[AnyRole]) -> frozenset[str]:
    """The names of one role or several. Raises InvalidArgument for anything else."""
    several = roles if isinstance(roles, Iterable) and not isinstance(roles, str) else [roles]
    return frozenset(str(Role.ADMIN if role == OWNER else role_named(role)) for role in several)


def _caller(function: Function, context: tuple[str, int | None] | None, *, may_write: bool) -> Caller:
    """`context`: the name of that parameter, and its position if it stands among the columns."""

    def call(_session: Session | None, values: list[object], keywords: dict[str, object]) -> object:
        require_finished(returned := function(*values, **keywords), function.__name__)
        return returned

    if context is None:
        return call
    name, position = context

    def call_in_transaction(session: Session | None, values: list[object], keywords: dict[str, object]) -> object:
        def with_context(given: Context) -> object:
            if position is None:
                keywords[name] = given
                return function(*values, **keywords)
            return function(*values[:position], given, *values[position:], **keywords)

        assert session is not None
        require_finished(returned := call_with_context(session, with_context, may_write=may_write), function.__name__)
        return returned

    return call_in_transaction
