"""Prepares the calls of users' functions in a plan that is about to run.

A function in LANGUAGE sql is replaced by its body where PostgreSQL would do that, which changes no result:

    a value    SELECT expression, without a table, a subquery or an aggregate
    rows       one SELECT, of a function that is neither VOLATILE nor STRICT

An inlined body runs with the rights of the statement. So of a role's functions only those are inlined that just compute
a value, and never into another function.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache, partial
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.clauses import Clause
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.scope import Scope, Variables
from phantomdb.frontends.sql.routines.bodies import body_of
from phantomdb.frontends.sql.routines.overloads import functions_named, own_names
from phantomdb.frontends.sql.syntax.parse import Statement, names_of, nodes_in, split
from phantomdb.query.catalog.kinds import TYPE_CLASSES
from phantomdb.query.catalog.objects import Function, Table, View
from phantomdb.query.catalog.signatures import Signature, instance_of, row_type_names, signature_of
from phantomdb.query.errors import InvalidFunctionDefinition, QueryError, UndefinedParameter
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import overloads
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import CONTEXT, ELSEWHERE, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import transform, walk
from phantomdb.query.values import BOOL, RECORD, TEXT, VOID, Type
from phantomdb.query.values.coercion import Context as CastContext
from phantomdb.query.values.coercion import can_cast

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

T = TypeVar("T")
MAX_NESTING = 16  # of inlined functions in each other
MAX_PARTS = 2000  # of an inlined expression, which may repeat its arguments
_BODY = Clause("the body of a function")
_EXPRESSION = {"targetList", "limitOption", "op"}  # of a SelectStmt that is nothing but a SELECT list
_TOO_VOLATILE = {"immutable": CONTEXT, "stable": VOLATILE, "volatile": 0}

statements_of = lru_cache(maxsize=512)(split)


class Arguments(Variables):
    """The parameters of a function in LANGUAGE sql, as expressions of the statement around it."""

    def __init__(
        self, queries: BaseQueryBinder, function: Function, values: Sequence[plan.Expression], body: Statement
    ) -> None:
        self._builder, self._label, self._values, self._body = queries.builder, function.name, values, body
        self._named = {parameter.name: value for parameter, value in zip(function.parameters, values, strict=True)}

    def find(self, names: Sequence[str]) -> Callable[[], plan.Expression] | None:
        for name, *fields in (names, names[1:]) if len(names) > 1 and names[0] == self._label else (names,):
            value = self._named.get(name)
            if value is not None and len(fields) <= (value.type.composite is not None):
                return (
                    partial(self._builder.field, value, *fields) if fields else partial(self._named.__getitem__, name)
                )
        return None

    def numbered(self, number: int) -> plan.Expression:
        index = self._body.parameters[number - 1]
        if not isinstance(index, int) or not 0 <= index < len(self._values):
            raise UndefinedParameter(f"there is no parameter {f'${index + 1}' if isinstance(index, int) else index}")
        return self._values[index]


@contextmanager
def inside(
    queries: BaseQueryBinder, function: Function, arguments: Sequence[plan.Expression], body: Statement
) -> Iterator[None]:
    """Binds the body of a function, which knows its parameters and nothing of the statement around the call."""
    names, routine = queries.names, queries.names.routine
    names.routine = function
    before = (
        queries.common,
        queries.variables,
        queries.as_of,
        queries.past,
        queries.asks_system_columns,
    )
    queries.common, queries.as_of, queries.past = [], dict(body.as_of), {}
    queries.variables, queries.asks_system_columns = (
        Arguments(queries, function, arguments, body),
        body.asks_system_columns,
    )
    try:
        yield
    finally:
        names.routine = routine
        (
            queries.common,
            queries.variables,
            queries.as_of,
            queries.past,
            queries.asks_system_columns,
        ) = before


def result_types(function: Function, signature: Signature, types: Sequence[Type | None]) -> Sequence[Type]:
    """Returns what the columns of a function's last statement become: the fields of its result, or the result itself.
    `types`: theirs; None for a constant without one. Raises InvalidFunctionDefinition if they do not fit."""
    result = signature.result
    if result == RECORD and types:  # any row will do
        is_row = len(types) == 1 and types[0] is not None and types[0].name == RECORD.name
        return (result,) if is_row else [type_ or TEXT for type_ in types]
    is_whole = result.composite is None or (
        len(types) == 1
        and types[0] is not None
        and not function.is_procedure
        and (types[0] == RECORD or can_cast(types[0], result, CastContext.IMPLICIT))
    )
    wanted = (result,) if is_whole or result.composite is None else result.composite.types
    if len(types) != len(wanted) or not all(
        type_ is None
        or (is_whole and type_ == RECORD and result.composite is not None)
        or can_cast(type_, target, CastContext.ASSIGNMENT)
        for type_, target in zip(types, wanted, strict=True)
    ):
        raise InvalidFunctionDefinition(
            f"return type mismatch in function declared to return {result}",
            detail=f"The last statement returns ({', '.join(str(type_ or 'unknown') for type_ in types)})."
            if types
            else "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.",
        )
    return wanted


def inlined(
    queries: BaseQueryBinder,
    tree: T,
    around: tuple[int, ...] = (),
    *,
    only_values: bool = False,
    is_default: bool = False,
) -> T:
    """Returns `tree` with the bodies of the functions that can be inlined. `around`: those that it is the body of.
    `only_values`: functions that give rows stay calls, as those of a ProjectSet always do. `is_default`: it is stored
    as a default, so a body stays a call if the search path of a later caller could give it another meaning."""

    in_expressions = {
        function.columns for part in walk(tree) if isinstance(part, plan.ProjectSet) for function in part.functions
    }

    def change(part: object) -> object:
        if isinstance(part, plan.Call) and part.operation is Operation.BY_OPERATOR:
            return part.arguments[1]
        function = queries.names.catalog.get(plan.called_routine(part) or 0)
        if not (isinstance(function, Function) and isinstance(part, plan.AnyCall)):
            return part
        arguments = part.arguments[3:]
        is_in_expression = isinstance(part, plan.TableFunction) and part.columns in in_expressions
        may_have_effects, queries.may_have_effects = queries.may_have_effects, False
        try:
            if (
                isinstance(part, plan.Call | plan.TableFunction)  # and no aggregate
                and function.id not in around
                and len(around) < MAX_NESTING
                and not (function.is_set and (only_values or is_in_expression))
                and not (is_default and _depends_on_path(queries, function, set()))
                and (body := _body(queries, function, part, (*around, function.id))) is not None
            ):
                queries.inlined_functions.append(function)
                return body
        except QueryError:  # the call raises it, if it is ever made
            pass
        finally:
            queries.may_have_effects = may_have_effects
        return replace(part, arguments=(*function.leading_arguments(part.arguments[2].type), *arguments))

    return transform(tree, change)


def versioned(tree: T) -> T:
    """Returns `tree` with today's versions of the Python functions that it calls (python_calls.py)."""
    if not any(map(plan.calls_python, walk(tree))):
        return tree
    from phantomdb.frontends.sql.routines.python_calls import with_versions

    return with_versions(tree)


def _body(
    queries: BaseQueryBinder, function: Function, call: plan.Call | plan.TableFunction, around: tuple[int, ...]
) -> plan.Part | None:
    if function.is_generic:
        function = instance_of(function, [argument.type for argument in call.arguments[2:]])
    language, text = body_of(function)
    from phantomdb.query.catalog.types.domain_values import (
        has_domains_inside,  # a statement without users' functions does not load it
    )

    arguments, signature = call.arguments[3:], signature_of(function, queries.names.catalog)
    queries.names.looked_up.update(row_type_names(function, queries.names.catalog))
    if function.is_definer or function.settings or (function.owned_by and (len(around) > 1 or function.is_set)):
        return None
    if (
        language != "sql"
        or signature.result in (VOID, RECORD)
        or signature.result_domain
        or any(parameter.domain for parameter in signature.parameters)
        or any(has_domains_inside(queries.names.catalog, type_) for type_ in (signature.result, *signature.arguments))
        or any(facts(argument).traits & (VOLATILE | SUBQUERY) for argument in arguments)
    ):
        return None
    if _needs_own_guard(queries, function):
        return None
    body, *others = statements_of(text)
    if others or body.kind != "SelectStmt":
        return None
    is_relabelled = own_names([argument.type for argument in arguments]) != own_names(signature.arguments)
    if is_relabelled and _may_choose_by_type(queries, body):  # a cast between text and varchar leaves no trace
        return None
    with inside(queries, function, arguments, body):
        if isinstance(call, plan.Call):
            return _value(queries, function, body, call, around)
        if function.is_set and not function.is_strict and function.volatility != "volatile" and not call.ordinality:
            return _rows(queries, function, signature, body, call, around)
    return None


def _needs_own_guard(queries: BaseQueryBinder, function: Function) -> bool:
    """Returns whether the role may not make the call, or may not name a relation that the resolved body reads."""
    if (rights := queries.names.rights) is None:
        return False
    read = [queries.names.catalog.get(one.relation) for one in (function.resolved.ranges if function.resolved else ())]
    return (function.is_revoked and not rights.may("execute", function)) or any(
        isinstance(item, Table | View) and not rights.may_use(item) for item in read
    )


def _depends_on_path(queries: BaseQueryBinder, function: Function, seen: set[int]) -> bool:
    """Returns whether a body in SQL, or one that it calls, names a user's function, type or sequence without its
    schema."""
    language, text = body_of(function)
    if language != "sql" or function.id in seen:
        return False
    seen.add(function.id)
    for node in (node for statement in statements_of(text) for node in nodes_in(statement.node)):
        if "FuncCall" in node:
            called = functions_named(queries.names, path := names_of(node["FuncCall"]["funcname"]))
            if any(len(path) == 1 or _depends_on_path(queries, other, seen) for other in called):
                return True
            if any(overload.names_relation for overload in overloads(path[-1])) and _has_bare_name(node):
                return True
        elif "TypeCast" in node:
            path = names_of(node["TypeCast"]["typeName"]["names"])
            if path[-1] == "regclass" and _has_bare_name(node):
                return True
            if len(path) == 1 and queries.names.catalog.find_object(TYPE_CLASSES, queries.names.path(), path[0]):
                return True
    return False


def _has_bare_name(call: pg.Node) -> bool:
    texts = [node["A_Const"]["sval"] for node in nodes_in(call) if "sval" in node.get("A_Const", ())]
    return any("." not in text.get("sval", "") for text in texts)


def _may_choose_by_type(queries: BaseQueryBinder, body: Statement) -> bool:
    """Returns whether the body may name several functions or operators of users."""
    paths = [names_of(node["FuncCall"]["funcname"]) for node in nodes_in(body.node) if "FuncCall" in node]
    return queries.names.catalog.has_operators or any(len(functions_named(queries.names, path)) > 1 for path in paths)


def _value(
    queries: BaseQueryBinder, function: Function, body: Statement, call: plan.Call, around: tuple[int, ...]
) -> plan.Expression | None:
    select, builder = body.node["SelectStmt"], queries.builder
    if not select.keys() <= _EXPRESSION or len(select.get("targetList", ())) != 1 or call.type.composite is not None:
        return None
    value = ExpressionBinder(queries, Scope(), _BODY).bind(select["targetList"][0]["ResTarget"]["val"])
    if facts(value).traits & SUBQUERY or (function.owned_by and _uses_rights(value)):
        return None
    value = inlined(queries, builder.assign(value, call.type, function.name), around)
    passed = 0
    for argument in call.arguments[3:]:
        passed |= facts(argument).traits
        if function.is_strict and not (isinstance(argument, plan.Literal) and argument.value is not None):
            missing = plan.Call(BOOL, "is null", (argument,))
            value = plan.Case(call.type, ((missing, plan.Literal(call.type, None)),), value)
    if facts(value).traits & ~passed & _TOO_VOLATILE[function.volatility] or sum(1 for _ in walk(value)) > MAX_PARTS:
        return None
    return value if value.type == call.type else plan.Cast(call.type, value)


def _uses_rights(value: plan.Expression) -> bool:
    """Returns whether a body may do more than compute."""
    return bool(facts(value).traits & (VOLATILE | ROUTINE | ELSEWHERE)) or any(map(plan.calls_python, walk(value)))


def _rows(
    queries: BaseQueryBinder,
    function: Function,
    signature: Signature,
    body: Statement,
    call: plan.TableFunction,
    around: tuple[int, ...],
) -> plan.Node | None:
    query = queries.bind(body.node)
    types = result_types(
        function, signature, [None if column.id in queries.untyped else column.type for column in query.columns]
    )
    if list(types) != [column.type for column in call.columns]:
        return None
    node, columns = queries.converted(query, types)
    return plan.Project(inlined(queries, node, around), tuple(map(plan.Item, call.columns, columns)))


def prepared(queries: BaseQueryBinder, statement: plan.Statement) -> plan.Statement:
    """Returns the statement as it runs."""
    return versioned(inlined(queries, statement))
