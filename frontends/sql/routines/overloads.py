"""Which of the functions of a name a call means, by the rules of PostgreSQL's manual, section 10.3."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.built_ins import is_reached
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.select_list import written_type
from phantomdb.frontends.sql.syntax.parse import location_of, names_of
from phantomdb.query.basic_types.polymorphic import FAMILIES as POLYMORPHIC_FAMILIES
from phantomdb.query.basic_types.polymorphic import converted_to, deduced, is_polymorphic, variadic_element
from phantomdb.query.catalog.extensions import ALWAYS_THERE
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Function
from phantomdb.query.catalog.signatures import Signature, instance_of, needs_instance, row_type_names, signature_of
from phantomdb.query.errors import (
    AmbiguousFunction,
    DatatypeMismatch,
    QueryError,
    SyntaxFailure,
    UndefinedFunction,
    UndefinedObject,
)
from phantomdb.query.functions.registry import overloads, resolve
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import is_untyped
from phantomdb.query.values import RECORD, REGCLASS, Kind, Type, array
from phantomdb.query.values.coercion import Context as CastContext
from phantomdb.query.values.coercion import can_cast, category, is_preferred, same_shape, without_parameters

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# Built-in functions that came after 0.3.0. A program may have had a function of such a name before.
_NEWER_FUNCTIONS = frozenset(
    """uuidv4 uuidv7 uuid_extract_timestamp uuid_extract_version pg_export_snapshot pg_ls_tmpdir point
    pg_current_wal_lsn pg_current_wal_insert_lsn pg_current_wal_flush_lsn pg_wal_lsn_diff pg_last_wal_receive_lsn
    pg_last_wal_replay_lsn pg_last_xact_replay_timestamp pg_stat_reset pg_stat_clear_snapshot
    pg_stat_force_next_flush""".split()
)


class Invocation(NamedTuple):
    """A function, and an argument for each of its parameters. `places`: the parameter of each written argument."""

    function: Function
    signature: Signature
    arguments: list[plan.Expression]
    places: list[int]


class Candidate(NamedTuple):
    """`types`: what each written argument has to become. `is_expanded`: the last ones are the items of VARIADIC."""

    function: Function
    signature: Signature
    places: list[int]
    types: list[Type]
    is_expanded: bool


def functions_named(names: Names, path: Sequence[str]) -> list[Function]:
    """Returns all functions of that name, in the order of the schemas that are searched. May raise UndefinedSchema."""
    schema, name = names.schema_in(path), path[-1]
    if schema in ("pg_catalog", "information_schema") or not (schema or names.catalog.has_functions):
        return []
    functions = _in_schemas(names, names.path(schema), schema, name)
    if schema or all(map(names.is_trusted, functions)):
        return functions
    # In a body, the function of another role hides none that the author may have meant.
    others = _in_schemas(names, [*names.path(), *names.home_path()], schema, name)
    if (trusted := list(filter(names.is_trusted, others))) or (is_reached(names, path) and overloads(name)):
        return trusted
    names.require_unhidden(name, lambda number: names.catalog.functions(number, name))
    return [item for item in others if item.schema in names.home_path()] or functions


def _in_schemas(names: Names, schemas: Sequence[int], schema: str, name: str) -> list[Function]:
    return [
        item
        for number in dict.fromkeys(schemas)
        for item in names.catalog.functions(number, name)
        if schema or names.catalog.schema_by_id(number).name != TEMPORARY_SCHEMA
    ]  # which must be named


def invocation_of(binder: BaseExpressionBinder, call: pg.FuncCall) -> Invocation | None:
    """Returns the user's function that a FuncCall means, or None if there is none of that name, or a built-in one fits
    as well. Raises UndefinedFunction or AmbiguousFunction."""
    path, position, nodes = names_of(call["funcname"]), call.get("location"), call.get("args", [])
    functions = functions_named(binder.queries.names, path)
    if not functions:
        return None
    is_built_in = is_reached(binder.queries.names, path) and binder.builder.kind_of(path[-1], len(nodes)) is not None
    has_aggregates = any(function.aggregate for function in functions)
    if is_built_in and not has_aggregates and any(option.startswith("agg_") or option == "over" for option in call):
        return None
    labels = labels_of(nodes)
    inner = binder.within(c.WINDOW_ARGUMENT if "over" in call else c.ARGUMENT) if has_aggregates else binder
    nodes = [node["NamedArgExpr"]["arg"] if "NamedArgExpr" in node else node for node in nodes]
    values = inner.bind_all(nodes)
    as_written = [
        value if (type_ := written_type(node, value, binder)) is None else plan.Cast(type_, value)
        for node, value in zip(nodes, values, strict=True)
    ]
    best = fitting(binder, functions, as_written, labels, "func_variadic" in call)
    is_plain = len(path) == 1 and not any(labels) and "func_variadic" not in call
    if is_built_in and (not best or (is_plain and _built_in_wins(path[0], values, best[0]))):
        return None
    if len(best) != 1:
        shown = ", ".join("unknown" if is_untyped(value) else str(value.type) for value in values)
        name = f"{'procedure' if functions[0].is_procedure else 'function'} {'.'.join(path)}({shown})"
        raise (
            AmbiguousFunction(f"{name} is not unique; convert the arguments with CAST", position=position)
            if best
            else UndefinedFunction(f"{name} does not exist", position=position)
        )
    if (meanings := binder.queries.meanings) is not None:
        meanings.objects[call] = best[0].function
        for node, value, place, type_ in zip(nodes, as_written, best[0].places, best[0].types, strict=True):
            is_exact = _exact([value], [type_]) and own_names([value.type]) == own_names([type_])
            if not (is_exact or is_polymorphic(type_)) and RECORD != type_ == best[0].signature.arguments[place]:
                meanings.parameters[node] = place + 1
    return with_arguments(binder, best[0], values, position)


def invocation_among(
    binder: BaseExpressionBinder, functions: Sequence[Function], values: list[plan.Expression]
) -> Invocation | None:
    """Returns the one function that takes exactly these arguments, a VARIADIC one as an array."""
    whole = [function for function in functions if len(function.parameters) == len(values)]
    best = fitting(binder, whole, values, [""] * len(values), True)
    return with_arguments(binder, best[0], values, None) if len(best) == 1 else None


def fitting(
    binder: BaseExpressionBinder,
    functions: Sequence[Function],
    values: list[plan.Expression],
    labels: list[str],
    has_array: bool,
) -> list[Candidate]:
    """Returns the functions that fit the arguments best."""
    candidates = []
    for function in functions:
        binder.queries.names.looked_up.update(row_type_names(function, binder.queries.names.catalog))
        with suppress(UndefinedObject):  # its table is gone
            candidate = _candidate(function, signature_of(function, binder.queries.names.catalog), labels, has_array)
            if (
                candidate is not None
                and all(map(partial(fits, binder), values, candidate.types))
                and not (function.is_generic and deduced(candidate.types, _known_types(values)) is None)
            ):
                candidates.append(candidate)
    return _best(_visible(candidates), values)


def _known_types(values: Sequence[plan.Expression]) -> list[Type | None]:
    """Returns the types of the values: None for a constant without a type, and for a list without items."""
    return [None if is_untyped(value) or value.type.innermost.kind is Kind.NULL else value.type for value in values]


def labels_of(nodes: Sequence[pg.Node]) -> list[str]:
    """Returns the names of the arguments; "" for one that is given by position."""
    labels = [node.get("NamedArgExpr", {}).get("name", "") for node in nodes]
    for index, label in enumerate(labels):
        if label and label in labels[:index]:
            raise SyntaxFailure(f'argument name "{label}" used more than once', position=location_of(nodes[index]))
        if not label and any(labels[:index]):
            raise SyntaxFailure("positional argument cannot follow named argument", position=location_of(nodes[index]))
    return labels


def _candidate(function: Function, signature: Signature, labels: list[str], has_array: bool) -> Candidate | None:
    """Returns the function as a candidate, or None if it does not take so many arguments, or those names. `has_array`:
    the call says VARIADIC."""
    types, known = signature.arguments, [parameter.name for parameter in function.parameters]
    last = len(types) - 1
    if function.is_variadic and not has_array and len(labels) > last:
        element = variadic_element(types[last])
        if any(labels) or element is None:
            return None
        places = [min(index, last) for index in range(len(labels))]
        return Candidate(function, signature, places, [element if at == last else types[at] for at in places], True)
    if len(labels) > len(types) or not set(labels) <= {"", *known}:
        return None
    places = [known.index(label) if label else index for index, label in enumerate(labels)]
    if len(set(places)) < len(places) or any(
        parameter.default is None and index not in places for index, parameter in enumerate(function.parameters)
    ):
        return None
    return Candidate(function, signature, places, [types[at] for at in places], False)


def fits(binder: BaseExpressionBinder, value: plan.Expression, type_: Type) -> bool:
    if is_polymorphic(type_):  # all such arguments decide together
        return True
    if type_ == RECORD:
        return value.type.name == RECORD.name or value.type.kind is Kind.NULL
    if is_list(value) and binder.queries.variables is None and (type_.kind is Kind.ARRAY or type_.is_json):
        return True
    if type_ == REGCLASS and value.type.kind in (Kind.INT, Kind.TEXT):
        return True
    return is_untyped(value) or value.type.kind is Kind.ANY or can_cast(value.type, type_, CastContext.IMPLICIT)


def is_list(value: plan.Expression) -> bool:
    """Returns whether it is a list that a program passes, whose items take their type from the context, as texts do."""
    return isinstance(value, plan.Parameter) and value.type.kind is Kind.ARRAY


def _visible(candidates: list[Candidate]) -> list[Candidate]:
    """Returns the candidates that are not hidden. Of those that take the same types, an earlier schema hides a later
    one, and a plain function a VARIADIC one."""
    visible: list[Candidate] = []
    for candidate in candidates:
        same = next((other for other in visible if _take_the_same(other, candidate)), None)
        if same is None or (
            same.function.schema == candidate.function.schema and same.is_expanded is candidate.is_expanded
        ):
            visible.append(candidate)
        elif same.function.schema == candidate.function.schema and same.is_expanded:
            visible[visible.index(same)] = candidate
    return visible


def _take_the_same(one: Candidate, other: Candidate) -> bool:
    return one.types == other.types and own_names(one.types) == own_names(other.types)


def own_names(types: Sequence[Type]) -> list[str]:
    """Returns what tells equal types apart as parameters: a function may exist for each of text, varchar and name."""
    return json_names(types) + [type_.innermost.name for type_ in types if type_.innermost.is_text]


def json_names(types: Sequence[Type]) -> list[str]:
    """Returns which of the types are json and which jsonb. A function may exist for each."""
    return [type_.innermost.data_type.name for type_ in types if type_.innermost.is_json]


def _exact(values: Sequence[plan.Expression], types: Sequence[Type]) -> int:
    return sum(
        not is_untyped(value) and same_shape(value.type, type_) for value, type_ in zip(values, types, strict=True)
    )


def _texts_named(names: Sequence[str], candidate: Candidate) -> int:
    types = [type_.innermost for type_ in candidate.types]
    return sum(type_.is_text and type_.name == name for name, type_ in zip(names, types, strict=True))


def _best(candidates: list[Candidate], values: list[plan.Expression]) -> list[Candidate]:
    def most(score: Callable[[Candidate], int]) -> list[Candidate]:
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
            candidates = [item for item in candidates if not item.types[index].is_padded] or candidates
    # text, varchar and name are equal types but for their names: the argument's own wins, and then text
    own = ["" if is_untyped(value) else value.type.innermost.name for value in values]
    for names in (own, ["text"] * len(values)):
        named = partial(_texts_named, names)
        candidates = [
            item
            for item in candidates
            if not any(other.types == item.types and named(other) > named(item) for other in candidates)
        ]
    known = {value.type for value in values if not is_untyped(value)}
    if len(candidates) > 1 and unknown and len(known) == 1:  # the others are taken to have that type, too
        taking = [
            item
            for item in candidates
            if all(can_cast(next(iter(known)), item.types[index], CastContext.IMPLICIT) for index in unknown)
        ]
        return taking if len(taking) == 1 else candidates
    return candidates


def _built_in_wins(name: str, values: list[plan.Expression], candidate: Candidate) -> bool:
    if name in _NEWER_FUNCTIONS:
        return False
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
    takes_text = any(
        is_untyped(value) and type_.is_text and not is_declared
        for is_declared, value, type_ in zip(declared, values, candidate.types, strict=True)
    )  # a quoted literal is rather a text than a value of any type
    return exact >= _exact(values, candidate.types) + takes_text


def with_arguments(
    binder: BaseExpressionBinder, candidate: Candidate, values: list[plan.Expression], position: int | None
) -> Invocation:
    """Returns the call of a function that fits, with its arguments converted and its defaults added."""
    function, signature, places, types, is_expanded = candidate
    if function.is_generic:
        return _instantiated(binder, candidate, values, position)
    values = [
        binder.builder.cast(value, type_, is_explicit=is_list(value) or type_ == REGCLASS, position=position)
        for value, type_ in zip(values, types, strict=True)
    ]
    given = dict(zip(places, values, strict=True))
    if is_expanded:
        last = places[-1]
        given[last] = plan.Call(signature.arguments[last], "array", tuple(values[last:]))
    arguments = [
        given[index]
        if index in given or parameter.default is None
        else binder.builder.cast(parameter.default.bound, signature.arguments[index], is_explicit=False)
        for index, parameter in enumerate(function.parameters)
    ]
    if needs_instance(function, passed := [argument.type for argument in arguments]) and function.is_procedure:
        function = instance_of(function, [RECORD, *passed])  # the call of a function has its types in the plan
    return Invocation(function, signature, arguments, places)


def _instantiated(
    binder: BaseExpressionBinder, candidate: Candidate, values: list[plan.Expression], position: int | None
) -> Invocation:
    """Returns the call of a generic function, whose defaults take part in deciding its types. Raises DatatypeMismatch
    if the arguments do not decide them."""
    function, signature, places, declared, is_expanded = candidate
    defaults = {
        at: parameter.default.bound
        for at, parameter in enumerate(function.parameters)
        if at not in places and parameter.default is not None
    }
    declared, values = [*declared, *[signature.arguments[at] for at in defaults]], [*values, *defaults.values()]
    known = _known_types(values)
    found = deduced(declared, known)
    if found is not None and any(is_polymorphic(type_) and type_.name not in found for type_ in declared):
        # a text that a program passes is one, unless another argument says otherwise
        known = [value.type if _is_passed_text(value) else type_ for value, type_ in zip(values, known, strict=True)]
        found = deduced(declared, known) or found
    if found is None:
        raise DatatypeMismatch(f"the arguments of function {function.name} are not all alike", position=position)
    arguments = []
    for value, type_, given in zip(values, declared, known, strict=True):
        wanted = given if type_ == RECORD and given is not None else converted_to(type_, given, found)
        if wanted is None:
            raise _undecided(type_, found.get(POLYMORPHIC_FAMILIES[type_.name].elements[0]), position)
        is_explicit = is_list(value) or wanted == REGCLASS
        arguments.append(binder.builder.cast(value, wanted, is_explicit=is_explicit, position=position))
    by_place = dict(zip([*places, *defaults], arguments, strict=True))
    if is_expanded:
        items = arguments[places[-1] :]
        if is_polymorphic(declared[-1]) and items[0].type.element is not None:
            raise _undecided(signature.arguments[-1], items[0].type, position)
        element = items[0].type if is_polymorphic(declared[-1]) else declared[-1]
        by_place[places[-1]] = plan.Call(array(without_parameters(element)), "array", tuple(items))
    arguments = [by_place[at] for at in range(len(function.parameters))]
    instance = instance_of(function, [RECORD, *[argument.type for argument in arguments]])
    return Invocation(instance, signature_of(instance, binder.queries.names.catalog), arguments, places)


def _is_passed_text(value: plan.Expression) -> bool:
    return isinstance(value, plan.Parameter) and value.type.is_text


def _undecided(declared: Type, element: Type | None, position: int | None) -> QueryError:
    if element is not None and element.element is not None and declared.name.endswith("array"):
        return UndefinedObject(f"could not find array type for data type {element}", position=position)
    return DatatypeMismatch(
        f"could not determine polymorphic type {declared} because input has type unknown; convert it with CAST",
        position=position,
    )
