"""Binds the calls of Python functions (query/python_functions/), and gives them their versions.

A call is bound without a version, so views, defaults and checks run whatever function has the name. An index stores the
version of the function that has computed its entries, and a statement gets today's versions just before it is planned.
So the planner finds an index only while the two are equal, and a writer refuses an index of another version.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.built_ins import is_reached
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.binding.set_returning import columns_of_call
from phantomdb.frontends.sql.routines.overloads import fits, functions_named, is_list, labels_of
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query import context
from phantomdb.query.errors import FeatureNotSupported, UndefinedFunction, WrongObjectType
from phantomdb.query.functions.python_declarations import declaration_named
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import is_untyped
from phantomdb.query.plans.rewrite import transform, walk
from phantomdb.query.python_functions.calls import registered, takes
from phantomdb.query.python_functions.registered import PythonFunction, default_of
from phantomdb.query.values import record

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

T = TypeVar("T")


def function_of(binder: BaseExpressionBinder, call: pg.FuncCall) -> PythonFunction | None:
    """Returns the Python function that a FuncCall means. It hides other functions of its name, but only from the roles
    that may call it, and not behind the name of a schema. Raises UndefinedFunction if it takes another number of
    arguments."""
    running, (*schema, name) = context.current(), names_of(call["funcname"])
    if schema or running.functions is None or not (named := running.functions.named(name)):
        return None
    count, names = len(call.get("args", ())), binder.queries.names
    function: PythonFunction | None = running.functions.find(name, count)
    if function is not None and function.allows(running.role, names.catalog):
        return function
    is_built_in = is_reached(names, [name]) and binder.builder.kind_of(name, count) is not None
    if is_built_in or functions_named(names, [name]):
        return None
    if function is None:
        raise UndefinedFunction(
            f"function {name} with {count} arguments does not exist; there is {named[0].signature}",
            position=call.get("location"),
        )
    return function  # it is refused with its name before it runs


def arguments_of(binder: BaseExpressionBinder, function: PythonFunction, call: pg.FuncCall) -> list[plan.Expression]:
    """Returns the arguments in the order and the types of the parameters. May raise UndefinedFunction."""
    nodes, position = call.get("args", []), call.get("location")
    if call.get("func_variadic") or call.get("agg_within_group"):
        raise FeatureNotSupported("VARIADIC and WITHIN GROUP are not for Python functions", position=position)
    values = [binder.bind(node["NamedArgExpr"]["arg"] if "NamedArgExpr" in node else node) for node in nodes]
    values = _in_order(function, labels_of(nodes), values, position)
    binder.queries.calls_routines = True
    arguments = []
    for value, hint in zip(values, function.parameters.hints(len(values)), strict=True):
        if hint.is_any or (takes(hint, value.type) and not is_untyped(value)):
            arguments.append(binder.builder.resolve_type(value))
        elif fits(binder, value, hint.type):
            arguments.append(binder.builder.cast(value, hint.type, is_explicit=is_list(value), position=position))
        else:
            shown = ", ".join("unknown" if is_untyped(value) else str(value.type) for value in values)
            raise UndefinedFunction(
                f"function {function.declaration.name}({shown}) does not exist; there is {function.signature}, so "
                "convert the arguments with CAST",
                position=position,
            )
    return arguments


def _in_order(
    function: PythonFunction, labels: Sequence[str], values: list[plan.Expression], position: int | None
) -> list[plan.Expression]:
    """Puts arguments that are given by name in their places, with defaults in the gaps."""
    if not any(labels):
        return values
    parameters = function.parameters.named
    names = [parameter.name.lower() for parameter in parameters]
    given: dict[int, plan.Expression | None] = {}
    for index, (label, value) in enumerate(zip(labels, values, strict=True)):
        given[index if not label else names.index(label.lower()) if label.lower() in names else -1] = value
    is_valid = -1 not in given and len(given) == len(values)
    for index in range(max(given)):
        if index not in given:
            given[index] = default_of(parameters[index])
    ordered = [value for _, value in sorted(given.items()) if value is not None]
    if not is_valid or len(ordered) < len(given):
        raise UndefinedFunction(
            f"the arguments do not fit the parameters of {function.declaration.name}({', '.join(names)})",
            position=position,
        )
    return ordered


def value_of(binder: BaseExpressionBinder, function: PythonFunction, call: pg.FuncCall) -> plan.Expression:
    """Binds a call of a scalar or table function in an expression. May raise WrongObjectType."""
    declaration, position = function.declaration, call.get("location")
    if any(option.startswith("agg_") or option == "over" for option in call):
        raise WrongObjectType(f"{declaration.name} is not an aggregate function", position=position)
    arguments = tuple(arguments_of(binder, function, call))
    if declaration.kind is FunctionKind.SCALAR:
        return plan.Call(declaration.result, declaration.call_name, arguments)
    fields = declaration.columns
    columns = columns_of_call(binder, declaration.call_name, arguments, fields, position)
    return columns[0] if len(columns) == 1 else binder.builder.row(record(*zip(*fields, strict=True)), columns)


def table_of(
    binder: BaseExpressionBinder, function: PythonFunction, call: pg.FuncCall, alias: str
) -> tuple[plan.TableFunction, NamedColumns]:
    """Binds a call in FROM. A single column without a name of its own is called `alias`."""
    declaration = function.declaration
    if declaration.kind is not FunctionKind.TABLE:
        raise FeatureNotSupported(
            f"the Python function {declaration.name} gives no rows; in FROM write (SELECT {declaration.name}(...))",
            position=call.get("location"),
        )
    is_value = [name for name, _ in declaration.columns] == [declaration.name]
    columns = tuple([binder.builder.column(type_, alias if is_value else name) for name, type_ in declaration.columns])
    rows = plan.TableFunction(declaration.call_name, tuple(arguments_of(binder, function, call)), columns)
    return rows, [(column.name, column) for column in columns]


# -------------------------------------------------------------------- versions


def _changed(tree: T, version_for: Callable[[plan.AnyCall], str]) -> T:
    """Returns `tree` in which each call of a Python function has the version that `version_for` gives for the call."""

    def change(part: object) -> object:
        if not (isinstance(part, plan.AnyCall) and plan.calls_python(part)):
            return part
        declaration = declaration_named(part.name)
        if declaration is None or (version := version_for(part)) == declaration.version:
            return part
        return replace(part, name=replace(declaration, version=version).call_name)

    return transform(tree, change)


def _current_version(call: plan.AnyCall) -> str:
    declaration = declaration_named(call.name)
    assert declaration is not None
    types = [argument.type for argument in call.arguments]
    return registered(replace(declaration, version=""), types, context.current()).version


def with_versions(tree: T) -> T:
    """Returns `tree` with today's versions. Raises the errors of a call whose function is missing, changed or
    forbidden."""
    return _changed(tree, _current_version)


def with_versions_of(tree: T, earlier: plan.Expression) -> T:
    """Returns `tree` with the versions that the expression `earlier` has, and today's for other functions."""
    declarations = [declaration_named(part.name) for part in walk(earlier) if plan.calls_python(part)]
    versions: Mapping[str, str] = {item.name: item.version for item in declarations if item is not None}

    def version_for(call: plan.AnyCall) -> str:
        declaration = declaration_named(call.name)
        return versions.get("" if declaration is None else declaration.name) or _current_version(call)

    return _changed(tree, version_for)
