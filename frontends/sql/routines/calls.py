"""Binds the calls of users' functions. A plan names the function by its id, so a view or a default that stores the plan
always runs the function's newest body (query/functions/routines.py)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.call_options import require_plain
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.binding.set_returning import columns_of_call
from phantomdb.frontends.sql.routines.overloads import Invocation, invocation_of
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query import context
from phantomdb.query.catalog.objects import Function
from phantomdb.query.errors import (
    DuplicateColumn,
    FeatureNotSupported,
    GroupingError,
    SyntaxFailure,
    UndefinedFunction,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.values import RECORD, Type, record, row

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.python_functions.registered import PythonFunction


def python_function(binder: BaseExpressionBinder, call: pg.FuncCall) -> PythonFunction | None:
    """Returns the Python function that a FuncCall means. Its modules are loaded only once the program has registered
    one."""
    if context.current().functions is None:
        return None
    from phantomdb.frontends.sql.routines.python_calls import function_of

    return function_of(binder, call)


def arguments_of(invocation: Invocation) -> tuple[plan.Expression, ...]:
    """Returns the arguments of "call routine" and "call aggregate"."""
    return *invocation.function.leading_arguments(invocation.signature.result), *invocation.arguments


def bind_function(binder: BaseExpressionBinder, invocation: Invocation, position: int | None) -> plan.Expression:
    """Binds a call in an expression of a user's function other than an aggregate."""
    function, signature, _, _ = invocation
    if not function.is_set:
        return plan.Call(signature.result, "call routine", arguments_of(invocation))
    rows = _rows(binder, invocation, function.name)
    columns = columns_of_call(binder, rows.name, rows.arguments, signature.columns(function.name), position)
    return columns[0] if signature.result.composite is None else binder.builder.row(signature.result, columns)


def bind_rows(
    binder: BaseExpressionBinder, call: pg.FuncCall, alias: str, defined: Sequence[tuple[str, Type]] = ()
) -> tuple[plan.TableFunction, NamedColumns] | None:
    """Binds a FuncCall in FROM. Returns it with its columns, or None if it means no function of a user. `defined`: the
    columns that are listed behind it, which a function needs if it returns `record`."""
    if not defined and (python := python_function(binder, call)) is not None:
        from phantomdb.frontends.sql.routines.python_calls import table_of

        return table_of(binder, python, call, alias)
    invocation, position = function_of(binder, call), call.get("location")
    if invocation is None:
        return None
    function, signature, _, _ = invocation
    if function.aggregate is not None:
        raise GroupingError("aggregate functions are not allowed in functions in FROM", position=position)
    is_open = signature.result == RECORD and not function.columns
    if is_open and not defined:
        raise SyntaxFailure('a column definition list is required for functions returning "record"', position=position)
    if defined and not is_open:
        raise SyntaxFailure(
            'a column definition list is only allowed for functions returning "record" without OUT parameters',
            position=position,
        )
    if repeated := next((name for name, count in Counter(name for name, _ in defined).items() if count > 1), None):
        raise DuplicateColumn(f'column name "{repeated}" specified more than once', column=repeated)
    if defined:
        invocation = invocation._replace(signature=signature._replace(result=record(*zip(*defined, strict=True))))
    rows = _rows(binder, invocation, alias)
    return rows, [(column.name, column) for column in rows.columns]


def bind_procedure(binder: BaseExpressionBinder, call: pg.FuncCall) -> tuple[Invocation, plan.Query]:
    """Returns the procedure of CALL, and the query for its arguments. May raise UndefinedFunction or
    WrongObjectType."""
    invocation, position = invocation_of(binder.within(c.CALL), call), call.get("location")
    if invocation is None:
        raise UndefinedFunction(f"procedure {'.'.join(names_of(call['funcname']))} does not exist", position=position)
    if not invocation.function.is_procedure:
        raise WrongObjectType(f"{invocation.function.name} is not a procedure; call it by SELECT", position=position)
    require_execute(binder, invocation.function)
    _require_defaults(binder, invocation)
    values = [
        plan.Literal(value.type, None) if place in invocation.function.out_positions else value
        for place, value in enumerate(invocation.arguments)
    ]
    items = tuple([plan.Item(binder.builder.column(value.type), value) for value in values or [plan.TRUE]])
    return invocation, plan.Query(
        plan.Project(plan.Values((), ((),)), items), ("",) * len(items), tuple([item.column for item in items])
    )


def function_of(binder: BaseExpressionBinder, call: pg.FuncCall) -> Invocation | None:
    """Returns the user's function or aggregate that a FuncCall means, if any."""
    invocation, position = invocation_of(binder, call), call.get("location")
    if invocation is None:
        return None
    name = invocation.function.name
    if invocation.function.is_procedure:
        raise WrongObjectType(f"{name} is a procedure; to call a procedure, use CALL", position=position)
    if invocation.function.is_trigger:
        raise FeatureNotSupported("trigger functions can only be called as triggers", position=position)
    if invocation.function.aggregate is None:
        require_plain(call)
    else:
        _require_aggregate_call(invocation.function, call)
    require_execute(binder, invocation.function)
    _require_defaults(binder, invocation)
    binder.queries.calls_routines = True
    return invocation


def _require_defaults(binder: BaseExpressionBinder, invocation: Invocation) -> None:
    """Raises InsufficientPrivilege if the call takes a default that calls a revoked function."""
    if (rights := binder.queries.names.rights) is not None:
        from phantomdb.query.access.calls import require_unrevoked

        for parameter, argument in zip(invocation.function.parameters, invocation.arguments, strict=False):
            if parameter.default is not None and argument == parameter.default.bound:
                require_unrevoked(binder.queries.names.catalog, rights, parameter.default)


def _require_aggregate_call(function: Function, call: pg.FuncCall) -> None:
    name, position, aggregate = function.name, call.get("location"), function.aggregate
    assert aggregate is not None
    if "agg_within_group" in call:
        raise WrongObjectType(f"{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
    if not function.parameters and "agg_star" not in call:
        raise WrongObjectType(f"{name}(*) must be used to call a parameterless aggregate function", position=position)
    if any("NamedArgExpr" in argument for argument in call.get("args", ())):
        raise FeatureNotSupported("aggregates cannot use named arguments", position=position)
    if "over" in call and ("agg_distinct" in call or "agg_order" in call):
        raise FeatureNotSupported("DISTINCT and ORDER BY are not implemented for window functions", position=position)
    if "over" in call and aggregate.plain.final_modifies != "r":
        raise FeatureNotSupported(f"aggregate function {name} does not support use as a window function")


def require_execute(binder: BaseExpressionBinder, function: Function) -> None:
    """Raises InsufficientPrivilege unless the function may be called. A function of the admin may call another without
    a grant, and one of a role with that role's. The caller needs one itself if the called function has more rights,
    or was revoked from PUBLIC."""
    names = binder.queries.names
    needed = [names.rights] if names.routine is None or function.is_definer else []
    if names.routine is not None and names.routine.owned_by:
        from phantomdb.query.catalog.rights import rights_of

        needed.append(rights_of(names.catalog, names.routine.owned_by))
    for rights in filter(None, needed):
        if names.routine is None or names.routine.resolved is None:
            rights.require_use(function)
        rights.require("execute", function)
    if function.is_revoked and names.rights is not None:
        names.rights.require("execute", function)
    if function.owned_by and names.checks_calls:
        from phantomdb.query.access.calls import require_calls

        require_calls(names.catalog, function)


def _rows(binder: BaseExpressionBinder, invocation: Invocation, name: str) -> plan.TableFunction:
    columns = tuple([binder.builder.column(type_, column) for column, type_ in invocation.signature.columns(name)])
    whole = row(tuple([column.type for column in columns]))
    arguments = (*invocation.function.leading_arguments(whole), *invocation.arguments)
    return plan.TableFunction("routine rows", arguments, columns)
