"""Which of the functions of a name a call means, by the rules of PostgreSQL's manual, section 10.3."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.built_ins import is_reached
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.syntax.parse import Node, location_of, names_of
from phantomdb.plugin.catalog import TEMPORARY_SCHEMA, Function, Signature, signature_of
from phantomdb.plugin.errors import (
    AmbiguousFunction,
    DatatypeMismatch,
    SyntaxFailure,
    UndefinedFunction,
    UndefinedObject,
)
from phantomdb.plugin.plans import is_untyped, plan, resolve
from phantomdb.plugin.postgres import ALWAYS_THERE
from phantomdb.plugin.values import REGCLASS, CastContext, Kind, Type, can_cast, category, is_preferred, same_shape


class Invocation(NamedTuple):
    """A function, and an argument for each of its parameters. `places`: the parameter of each written argument."""

    function: Function
    signature: Signature
    arguments: list[plan.Expression]
    places: list[int]


class _Candidate(NamedTuple):
    """`types`: what each written argument has to become. `is_spread`: the last ones are the items of VARIADIC."""

    function: Function
    signature: Signature
    places: list[int]
    types: list[Type]
    is_spread: bool


def functions_named(names: Names, path: Sequence[str]) -> list[Function]:
    """All functions of that name, in the order of the schemas that are searched. May raise UndefinedSchema."""
    schema, name = names.schema_in(path), path[-1]
    if schema in ("pg_catalog", "information_schema"):
        return []
    schemas = dict.fromkeys(names.path(schema))
    return [
        item
        for number in schemas
        for item in names.catalog.functions(number, name)
        if schema or names.catalog.schema_by_id(number).name != TEMPORARY_SCHEMA
    ]  # which must be named


def invocation_of(binder: BaseExpressionBinder, call: Node) -> Invocation | None:
    """The user's function that a FuncCall means; None: there is none of that name, or a built-in one fits as well.
    UndefinedFunction, AmbiguousFunction."""
    path, position, nodes = names_of(call["funcname"]), call.get("location"), call.get("args", [])
    functions = functions_named(binder.queries.names, path)
    if not functions:
        return None
    is_built_in = is_reached(binder.queries.names, path) and binder.builder.kind_of(path[-1], len(nodes)) is not None
    if is_built_in and any(option.startswith("agg_") or option == "over" for option in call):
        return None
    labels = labels_of(nodes)
    values = [binder.bind(node["NamedArgExpr"]["arg"] if "NamedArgExpr" in node else node) for node in nodes]
    candidates = []
    for function in functions:
        with suppress(UndefinedObject):  # its table is gone
            candidate = _candidate(
                function, signature_of(function, binder.queries.names.catalog), labels, "func_variadic" in call
            )
            if candidate is not None and all(map(partial(fits, binder), values, candidate.types)):
                candidates.append(candidate)
    best = _best(_visible(candidates), values)
    if is_built_in and (not best or (len(path) == 1 and not any(labels) and _built_in_wins(path[0], values, best[0]))):
        return None
    if len(best) != 1:
        shown = ", ".join("unknown" if is_untyped(value) else str(value.type) for value in values)
        name = f"{'procedure' if functions[0].is_procedure else 'function'} {'.'.join(path)}({shown})"
        raise (
            AmbiguousFunction(f"{name} is not unique; convert the arguments with CAST", position=position)
            if best
            else UndefinedFunction(f"{name} does not exist", position=position)
        )
    return _with_arguments(binder, best[0], values, position)


def labels_of(nodes: Sequence[Node]) -> list[str]:
    """The names of the arguments; "": by position."""
    labels = [node.get("NamedArgExpr", {}).get("name", "") for node in nodes]
    for index, label in enumerate(labels):
        if label and label in labels[:index]:
            raise SyntaxFailure(f'argument name "{label}" used more than once', position=location_of(nodes[index]))
        if not label and any(labels[:index]):
            raise SyntaxFailure("positional argument cannot follow named argument", position=location_of(nodes[index]))
    return labels


def _candidate(function: Function, signature: Signature, labels: list[str], has_array: bool) -> _Candidate | None:
    """None: the function does not take so many arguments, or those names. `has_array`: the call says VARIADIC."""
    types, known = signature.arguments, [parameter.name for parameter in function.parameters]
    last = len(types) - 1
    if function.is_variadic and not has_array and len(labels) > last:
        element = types[last].element
        if any(labels) or element is None:
            return None
        places = [min(index, last) for index in range(len(labels))]
        return _Candidate(function, signature, places, [element if at == last else types[at] for at in places], True)
    if len(labels) > len(types) or not set(labels) <= {"", *known}:
        return None
    places = [known.index(label) if label else index for index, label in enumerate(labels)]
    if len(set(places)) < len(places) or any(
        parameter.default is None and index not in places for index, parameter in enumerate(function.parameters)
    ):
        return None
    return _Candidate(function, signature, places, [types[at] for at in places], False)


def fits(binder: BaseExpressionBinder, value: plan.Expression, type_: Type) -> bool:
    if is_list(value) and binder.queries.variables is None and (type_.kind is Kind.ARRAY or type_.is_json):
        return True
    if type_ == REGCLASS and value.type.kind in (Kind.INT, Kind.TEXT):
        return True
    return is_untyped(value) or value.type.kind is Kind.ANY or can_cast(value.type, type_, CastContext.IMPLICIT)


def is_list(value: plan.Expression) -> bool:
    """Whether it is a list that a program passes, whose items take their type from the context, as texts do."""
    return isinstance(value, plan.Parameter) and value.type.kind is Kind.ARRAY


def _visible(candidates: list[_Candidate]) -> list[_Candidate]:
    """Of those that take the same types, an earlier schema hides a later one, and a plain function a VARIADIC one."""
    visible: list[_Candidate] = []
    for candidate in candidates:
        same = next((other for other in visible if other.types == candidate.types), None)
        if same is None or (
            same.function.schema == candidate.function.schema and same.is_spread is candidate.is_spread
        ):
            visible.append(candidate)
        elif same.function.schema == candidate.function.schema and same.is_spread:
            visible[visible.index(same)] = candidate
    return visible


def json_names(types: Sequence[Type]) -> list[str]:
    """Which of the types are json and which jsonb. A function may exist for each."""
    return [type_.innermost.data_type.name for type_ in types if type_.innermost.is_json]


def _exact(values: Sequence[plan.Expression], types: Sequence[Type]) -> int:
    return sum(
        not is_untyped(value) and same_shape(value.type, type_) for value, type_ in zip(values, types, strict=True)
    )


def _best(candidates: list[_Candidate], values: list[plan.Expression]) -> list[_Candidate]:
    def most(score: Callable[[_Candidate], int]) -> list[_Candidate]:
        top = max(map(score, candidates), default=0)
        return [candidate for candidate in candidates if score(candidate) == top]

    candidates = most(lambda candidate: _exact(values, candidate.types))
    candidates = most(
        lambda candidate: sum(
            not is_untyped(value)
            and (same_shape(value.type, type_) or (is_preferred(type_) and category(type_) == category(value.type)))
            for value, type_ in zip(values, candidate.types, strict=True)
        )
    )
    candidates = most(lambda candidate: json_names(candidate.types) == json_names([value.type for value in values]))
    unknown = [index for index, value in enumerate(values) if is_untyped(value)]
    for index in unknown:
        texts = [item for item in candidates if item.types[index].is_text]
        if texts or len({category(item.types[index]) for item in candidates}) == 1:
            candidates = texts or candidates
            candidates = [item for item in candidates if is_preferred(item.types[index])] or candidates
    known = {value.type for value in values if not is_untyped(value)}
    if len(candidates) > 1 and unknown and len(known) == 1:  # the others are taken to have that type, too
        fitting = [
            item
            for item in candidates
            if all(can_cast(next(iter(known)), item.types[index], CastContext.IMPLICIT) for index in unknown)
        ]
        return fitting if len(fitting) == 1 else candidates
    return candidates


def _built_in_wins(name: str, values: list[plan.Expression], candidate: _Candidate) -> bool:
    try:
        resolved = resolve(name, [value.type for value in values], untyped=list(map(is_untyped, values)))
    except (UndefinedFunction, DatatypeMismatch):
        return False
    if resolved.overload.extension not in ("", *ALWAYS_THERE):  # the user's function may be older than the extension
        return False
    declared = [isinstance(resolved.overload.pattern(index), Type) for index in range(len(values))]
    exact = sum(
        is_declared and _exact([value], [type_])
        for is_declared, value, type_ in zip(declared, values, resolved.arguments, strict=True)
    )
    return exact >= _exact(values, candidate.types)


def _with_arguments(
    binder: BaseExpressionBinder, candidate: _Candidate, values: list[plan.Expression], position: int | None
) -> Invocation:
    function, signature, places, types, is_spread = candidate
    values = [
        binder.builder.cast(value, type_, is_explicit=is_list(value) or type_ == REGCLASS, position=position)
        for value, type_ in zip(values, types, strict=True)
    ]
    given = dict(zip(places, values, strict=True))
    if is_spread:
        last = places[-1]
        given[last] = plan.Call(signature.arguments[last], "array", tuple(values[last:]))
    arguments = [
        given[index]
        if index in given or parameter.default is None
        else binder.builder.cast(parameter.default.bound, signature.arguments[index], is_explicit=False)
        for index, parameter in enumerate(function.parameters)
    ]
    return Invocation(function, signature, arguments, places)
