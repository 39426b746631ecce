"""Functions that users define: CREATE FUNCTION name (a int) RETURNS int LANGUAGE sql AS 'SELECT a + 1'

The query of the function's body replaces the call, with the arguments in place of the parameters. So the optimizer sees
both as one statement. An index, a default or a view that calls the function keeps the body of that moment.
"""
from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core.catalog.objects import Function
from phantomdb.core.query import plan
from phantomdb.core.query.builder import Builder, is_untyped
from phantomdb.core.query.errors import (
    FeatureNotSupported, GroupingError, InvalidFunctionDefinition, InvalidObjectDefinition, QueryError,
    UndefinedFunction, WindowingError, WrongObjectType,
)
from phantomdb.core.query.planning.facts import VOLATILE, facts
from phantomdb.core.query.planning.rewrite import transform, walk
from phantomdb.core.query.values.coercion import Context, can_cast, same_shape
from phantomdb.core.values import BIGINT, BOOL, row
from phantomdb.frontends.sql import clauses as c
from phantomdb.frontends.sql.binders import BaseExpressionBinder, BaseQueryBinder
from phantomdb.frontends.sql.parse import Node, Statement, split

if TYPE_CHECKING:
    from phantomdb.frontends.sql.names import Names

_EXPRESSION = {"targetList", "limitOption", "op"}            # of a SelectStmt that is nothing but a SELECT list


def functions_named(names: Names, path: Sequence[str]) -> list[Function]:
    """All functions of that name in the schemas that are searched. UndefinedSchema."""
    *schema, name = path
    return [item for number in names.path(".".join(schema)) for item in names.catalog.functions(number, name)]


def bind_function(binder: BaseExpressionBinder, path: list[str], nodes: list[Node], position: int | None
                  ) -> plan.Expression | None:
    """A call that gives one value; None: there is no function of that name. UndefinedFunction, FeatureNotSupported."""
    functions = functions_named(binder.queries.names, path)
    if not functions:
        return None
    function, arguments = chosen(binder, functions, nodes, position)
    if function.is_procedure:
        raise WrongObjectType(f"{function.name} is a procedure; to call a procedure, use CALL", position=position)
    if function.is_trigger:
        raise FeatureNotSupported("trigger functions can only be called as triggers", position=position)
    if function.is_set or len(function.columns) > 1:
        raise FeatureNotSupported(f"function {function.name} gives rows: call it in FROM", position=position)
    _require_immutable(binder, function, position)
    if function.text:
        value = _value(binder, function, arguments)
    elif binder.clause.subqueries:
        value = _block_call(function, arguments)
        binder.queries.calls_blocks = True
    else:
        raise FeatureNotSupported(f"cannot use function {function.name} in {binder.clause.name}: it runs statements",
                                  position=position)
    if function.is_strict:
        for argument in arguments:
            if not isinstance(argument, plan.Literal) or argument.value is None:
                missing = plan.Call(BOOL, "is null", (argument,))
                value = plan.Case(function.result, ((missing, plan.Literal(function.result, None)),), value)
    return value


def bind_rows(binder: BaseExpressionBinder, path: list[str], nodes: list[Node], alias: str, position: int | None
              ) -> tuple[plan.Node, list[tuple[str, plan.Expression]]] | None:
    """The rows of a function in FROM, and its columns; None: no function of that name gives rows."""
    functions = functions_named(binder.queries.names, path)
    if not any(function.is_set or len(function.columns) > 1 for function in functions):
        return None
    function, arguments = chosen(binder, functions, nodes, position)
    queries = binder.queries
    if not function.text:
        queries.calls_blocks = True
        return _block_rows(binder.builder, function, arguments, alias)
    query = _query(queries, function, arguments)
    columns = function.columns or ((alias, function.result),)
    node, outputs = queries.converted(query, [type_ for _, type_ in columns])
    if function.is_strict:
        for argument in arguments:
            node = plan.Filter(node, plan.Call(BOOL, "is not null", (argument,)))
    if not function.is_set:                                  # one row, whatever the query gives
        node = plan.Join(plan.JoinKind.LEFT, plan.Values((), ((),)), _first(node), plan.TRUE, is_lateral=True)
    return node, [(name, column) for (name, _), column in zip(columns, outputs, strict=True)]


# -------------------------------------------------------------------- functions that run statements

_CALLS = {"call routine", "routine rows"}


def _require_immutable(binder: BaseExpressionBinder, function: Function, position: int | None) -> None:
    """InvalidObjectDefinition. What a function in LANGUAGE sql says is looked at itself."""
    if function.block and function.volatility != "immutable" and binder.clause.name.startswith("index"):
        raise InvalidObjectDefinition(f"functions in {binder.clause.name.removesuffix('s')} must be marked IMMUTABLE",
                                      position=position)


def _block_call(function: Function, arguments: Sequence[plan.Expression]) -> plan.Expression:
    """A call inside of an expression."""
    return plan.Call(function.result, "call routine", (plan.Literal(BIGINT, function.id), plan.Literal(BOOL, True),
                                                       plan.Literal(function.result, None), *arguments))


def _block_rows(builder: Builder, function: Function, arguments: Sequence[plan.Expression], alias: str
               ) -> tuple[plan.Node, list[tuple[str, plan.Expression]]]:
    """A call in FROM."""
    columns = [(name, builder.column(type_, name)) for name, type_ in function.columns or ((alias, function.result),)]
    whole = row(tuple([column.type for _, column in columns]))
    node = plan.TableFunction("routine rows", (plan.Literal(BIGINT, function.id), plan.Literal(BOOL, True),
                                               plan.Literal(whole, None), *arguments),
                              tuple([column for _, column in columns]))
    return node, list(columns)


def with_rights(statement: Any) -> Any:
    """The statement, whose functions may not write where it reads a table itself."""
    if not any(isinstance(part, plan.Scan) for part in walk(statement)):
        return statement

    def reading(part: Any) -> Any:
        if isinstance(part, plan.Call) and part.name in _CALLS:
            return plan.Call(part.type, part.name, (part.arguments[0], plan.Literal(BOOL, False), *part.arguments[2:]))
        if isinstance(part, plan.TableFunction) and part.name in _CALLS:
            return plan.TableFunction(part.name, (part.arguments[0], plan.Literal(BOOL, False), *part.arguments[2:]),
                                      part.columns, part.ordinality)
        return part
    return transform(statement, reading)


# -------------------------------------------------------------------- which function, with which arguments

def chosen(binder: BaseExpressionBinder, candidates: list[Function], nodes: list[Node], position: int | None
            ) -> tuple[Function, list[plan.Expression]]:
    arguments = [(node.get("NamedArgExpr", {}).get("name", ""), binder.bind(node["NamedArgExpr"]["arg"]
                                                                            if "NamedArgExpr" in node else node))
                 for node in nodes]
    fitting = [(rank, index) for index, function in enumerate(candidates)
               if (rank := _rank(function, arguments)) is not None]
    if not fitting:
        shown = ", ".join("unknown" if is_untyped(value) else str(value.type) for _, value in arguments)
        raise UndefinedFunction(f"function {candidates[0].name}({shown}) does not exist", position=position)
    function = candidates[min(fitting)[1]]
    values = {parameter.name or str(index): parameter.default.bound
              for index, parameter in enumerate(function.parameters) if parameter.default is not None}
    for index, (name, value) in enumerate(arguments):
        parameter = function.parameters[index]
        if name:
            parameter = next(item for item in function.parameters if item.name == name)
        values[parameter.name or str(index)] = binder.builder.cast(value, parameter.type, is_explicit=False,
                                                                   position=position)
    return function, [values[parameter.name or str(index)] for index, parameter in enumerate(function.parameters)]


def _rank(function: Function, arguments: list[tuple[str, plan.Expression]]) -> int | None:
    """How many arguments have to be converted; None: they do not fit."""
    rank, left = 0, list(function.parameters)
    if len(arguments) > len(left):
        return None
    for index, (name, value) in enumerate(arguments):
        parameter = next((item for item in left if item.name == name), None) if name else function.parameters[index]
        if parameter not in left or parameter is None:
            return None
        left.remove(parameter)
        if is_untyped(value) or not same_shape(value.type, parameter.type):
            rank += 1
            if not is_untyped(value) and not can_cast(value.type, parameter.type, Context.IMPLICIT):
                return None
    return rank if all(parameter.default is not None for parameter in left) else None


# -------------------------------------------------------------------- the body

def _value(binder: BaseExpressionBinder, function: Function, arguments: list[plan.Expression]) -> plan.Expression:
    queries, body = binder.queries, body_of(function.text)
    node = body.node["SelectStmt"]
    if node.keys() <= _EXPRESSION and len(node["targetList"]) == 1 and not _are_volatile(arguments):
        # an expression is allowed where a subquery is not
        clause = c.WHERE if binder.clause.subqueries else binder.clause
        try:
            with queries.calling(function, arguments, body) as scope:
                value = type(binder)(queries, scope, clause).bind(node["targetList"][0]["ResTarget"]["val"])
                return queries.builder.assign(value, function.result, function.name)
        except (GroupingError, WindowingError):
            pass
    if not binder.clause.subqueries:
        raise FeatureNotSupported(f"cannot use subquery in {binder.clause.name}, as function {function.name} does")
    node_, (column,) = queries.converted(_query(queries, function, arguments), [function.result])
    return plan.Subquery(function.result, plan.SubqueryKind.SCALAR, _first(node_), (column,))


def _query(queries: BaseQueryBinder, function: Function, arguments: list[plan.Expression]) -> plan.Query:
    """The rows that the body gives."""
    before: plan.Node | None = None
    if _are_volatile(arguments):                             # each of them is computed once
        items = tuple([plan.Item(queries.builder.column(value.type), value) for value in arguments])
        before, arguments = plan.Project(plan.Values((), ((),)), items), [item.column for item in items]
    body = body_of(function.text)
    with queries.calling(function, arguments, body) as scope:
        query = queries.settled(queries.bind(body.node, scope))
    count = max(1, len(function.columns))
    if len(query.columns) != count:
        raise InvalidFunctionDefinition(
            f"return type mismatch: function {function.name} gives {count} columns, and its query {len(query.columns)}")
    if before is None:
        return query
    return plan.Query(plan.Join(plan.JoinKind.CROSS, before, query.plan, is_lateral=True), query.names, query.columns)


def _are_volatile(arguments: Sequence[plan.Expression]) -> bool:
    return any(facts(argument).traits & VOLATILE for argument in arguments)


def _first(node: plan.Node) -> plan.Node:
    return plan.Limit(node, plan.Literal(BIGINT, 1), None)


def body_of(text: str) -> Statement:
    """FeatureNotSupported: it is not a query. SyntaxFailure."""
    statements = split(text)
    if len(statements) != 1 or statements[0].kind != "SelectStmt" or statements[0].is_select_into:
        raise FeatureNotSupported("the body of a function is one SELECT; run statements that change rows from the "
                                  "program")
    return statements[0]


def check_body(queries: BaseQueryBinder, function: Function) -> None:
    """Raises all errors that a call would raise."""
    arguments: list[plan.Expression] = [queries.builder.column(parameter.type, parameter.name)
                                        for parameter in function.parameters]
    try:
        query = _query(queries, function, arguments)
        queries.converted(query, [type_ for _, type_ in function.columns] or [function.result])
    except QueryError as error:
        error.position = None                                # it points into the body
        raise
