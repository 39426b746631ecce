"""CREATE AGGREGATE.

The functions of a polymorphic aggregate are chosen for *probes*: types that stand in for the polymorphic ones, and that
only polymorphic functions take.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, TypeAlias

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import QualifiedName, name_in, only, option_flag, option_text
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.tables import is_in_temporary_schema, temporary_schema
from phantomdb.frontends.sql.routines.aggregates.support import Bound, support_named
from phantomdb.frontends.sql.routines.definitions import (
    create_function,
    declared_type,
    with_generic_types,
    with_parameters,
)
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.basic_types.polymorphic import FAMILIES as POLYMORPHIC_FAMILIES
from phantomdb.query.basic_types.polymorphic import can_deduce, is_polymorphic, polymorphic
from phantomdb.query.catalog.names import checked as checked_name
from phantomdb.query.catalog.objects import Aggregate, Function, Transition
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidFunctionDefinition,
    SyntaxFailure,
)
from phantomdb.query.types import UserRange
from phantomdb.query.values import RECORD, TEXT, VOID, Enumeration, Kind, Type, array, enumerated
from phantomdb.query.values.casts import caster
from phantomdb.query.values.coercion import same_shape, without_parameters
from phantomdb.query.values.numbers import capped_int

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_OF_TRANSITION = ("sfunc", "stype", "sspace", "initcond", "finalfunc", "finalfunc_extra", "finalfunc_modify")
_OF_MOVING = ("minvfunc", *[f"m{name}" for name in _OF_TRANSITION])
_OTHERS = ("basetype", "combinefunc", "serialfunc", "deserialfunc", "parallel", "sortop", "hypothetical")
_OLD_NAMES = {"sfunc1": "sfunc", "stype1": "stype", "initcond1": "initcond"}
_MODIFIES = {"read_only": "r", "shareable": "s", "read_write": "w"}
_VOLATILITIES = ("immutable", "stable", "volatile")
Options: TypeAlias = "Mapping[str, pg.DefElem]"


def bind_create_aggregate(ddl: DdlContext, node: pg.DefineStmt) -> None:
    """Binds CREATE AGGREGATE."""
    only(ddl, node, "kind", "defnames", "args", "definition", "oldstyle", "replace")
    name, options = QualifiedName.joined(ddl.names, names_of(node["defnames"])), _options(ddl, node)
    for required in ("stype", "sfunc"):
        if required not in options:
            raise InvalidFunctionDefinition(f"aggregate {required} must be specified")
    is_temporary = is_in_temporary_schema(ddl, name)
    schema = temporary_schema(ddl) if is_temporary else ddl.names.creation_schema(name.schema).id
    function = Function(0, schema, checked_name(name.name), (), VOID, "aggregate_dummy", language="internal")
    function = with_parameters(ddl, function, _parameters(node, options))
    declared = [parameter.type for parameter in function.parameters]
    plain, result = _transition(ddl, options, "", declared)
    moving = None
    if not options.keys().isdisjoint(_OF_MOVING):
        if not options.keys() >= {"mstype", "msfunc", "minvfunc"}:
            raise InvalidFunctionDefinition("a moving aggregate needs all of mstype, msfunc and minvfunc")
        moving, moving_result = _transition(ddl, options, "m", declared)
        if not same_shape(result, moving_result):
            raise InvalidFunctionDefinition(
                f"moving-aggregate implementation returns type {moving_result}, but plain implementation returns "
                f"type {result}"
            )
    combine = None
    if "combinefunc" in options:
        combine = _step(ddl, options["combinefunc"], [plain.state, plain.state]).support
    aggregate = Aggregate(plain, moving, combine)
    used = [ddl.names.catalog.get(support.function) for support in aggregate.supports]
    volatilities = [item.volatility for item in used if isinstance(item, Function)]
    volatility = max(volatilities, key=_VOLATILITIES.index, default="immutable")
    function = with_generic_types(replace(function, result=result, aggregate=aggregate, volatility=volatility))
    function = replace(function, domains=_result_domains(ddl, plain))
    ddl.add(partial(create_function, ddl=ddl, function=function, may_replace="replace" in node))


def _result_domains(ddl: DdlContext, transition: Transition) -> tuple[int | None, ...]:
    """Returns Function.domains of an aggregate: the domain of its final function's result, or else of its state."""
    if transition.final is None:
        return () if transition.domain is None else (transition.domain,)
    final = ddl.names.catalog.get(transition.final.function)
    return final.domains if isinstance(final, Function) and len(final.domains) == 1 else ()


def _options(ddl: DdlContext, node: pg.DefineStmt) -> Options:
    options = {}
    for option in (item["DefElem"] for item in node["definition"]):
        name = _OLD_NAMES.get(option["defname"], option["defname"])
        if name in (*_OF_TRANSITION, *_OF_MOVING, *_OTHERS):
            options[name] = option
        else:
            ddl.notice(f'aggregate attribute "{name}" not recognized')
    if "hypothetical" in options or (node.get("args") and node["args"][1]["Integer"].get("ival", 0) >= 0):
        raise FeatureNotSupported("ordered-set aggregates cannot be defined: their state would need the type internal")
    if "parallel" in options and option_text(options["parallel"]) not in ("safe", "restricted", "unsafe"):
        raise SyntaxFailure('parameter "parallel" must be SAFE, RESTRICTED, or UNSAFE')
    if "serialfunc" in options or "deserialfunc" in options:
        raise FeatureNotSupported("SERIALFUNC and DESERIALFUNC are not supported: they are for states of type internal")
    if "sortop" in options:
        ddl.notice("SORTOP has no effect here")
    return options


def _parameters(node: pg.DefineStmt, options: Options) -> Sequence[pg.Node]:
    """Returns the parameters in the parentheses after the name, or BASETYPE of the old syntax."""
    if ("oldstyle" in node) is not ("basetype" in options):
        raise InvalidFunctionDefinition("an aggregate needs either a list of input types or basetype")
    if "oldstyle" not in node:
        return node["args"][0].get("List", {}).get("items", [])
    if _path(options["basetype"])[-1].lower() == "any":
        return []
    return [{"FunctionParameter": {"mode": "FUNC_PARAM_IN", "argType": _type_name(options["basetype"])}}]


def _type_name(option: pg.DefElem) -> pg.TypeName:
    *schema, last = _path(option)
    name: pg.TypeName = option["arg"].get("TypeName") or {"names": [{"String": {"sval": option_text(option)}}]}
    if not schema and last.startswith("_") and last[1:].isalnum():  # the catalog's name of an array: _int8
        return {**name, "names": [{"String": {"sval": last[1:]}}], "arrayBounds": [{}]}
    return name


def _path(option: pg.DefElem) -> list[str]:
    if "arg" not in option:
        raise SyntaxFailure(f"{option['defname']} requires a parameter")
    return names_of(name_in(option))


def _transition(ddl: DdlContext, options: Options, prefix: str, declared: Sequence[Type]) -> tuple[Transition, Type]:
    """Returns the transition that the options with `prefix` define, and the type of the result."""
    own = {name: options[prefix + name] for name in (*_OF_TRANSITION, "invfunc") if prefix + name in options}
    state, domain = declared_type(ddl.names, _type_name(own["stype"]))
    state = without_parameters(state)
    if state == RECORD or not can_deduce(state, declared):
        raise InvalidFunctionDefinition(f"cannot determine transition data type {state}")
    initial = option_text(own["initcond"]) if "initcond" in own else None
    if initial is not None and not is_polymorphic(state):
        caster(TEXT, state)(initial)
    step = _step(ddl, own["sfunc"], [state, *declared])
    if step.is_strict and initial is None and not (declared and same_shape(_probe(declared[0]), _probe(state))):
        raise InvalidFunctionDefinition(
            "must not omit initial value when transition function is strict and transition type is not compatible "
            "with input type"
        )
    inverse = _step(ddl, own["invfunc"], [state, *declared]) if "invfunc" in own else None
    if inverse is not None and inverse.is_strict is not step.is_strict:
        raise InvalidFunctionDefinition("strictness of aggregate's forward and inverse transition functions must match")
    takes_arguments = "finalfunc_extra" in own and option_flag(own["finalfunc_extra"])
    final = None
    if "finalfunc" in own:
        final = _call(ddl, own["finalfunc"], [state, *declared] if takes_arguments else [state])
        if takes_arguments and final.is_strict:
            raise InvalidFunctionDefinition("final function with extra arguments must not be declared STRICT")
    modifies = _MODIFIES.get(option_text(own["finalfunc_modify"])) if "finalfunc_modify" in own else "r"
    if modifies is None:
        raise SyntaxFailure(f'parameter "{prefix}finalfunc_modify" must be READ_ONLY, SHAREABLE, or READ_WRITE')
    space = option_text(own["sspace"]) if "sspace" in own else "0"
    if not space.isdecimal():
        raise SyntaxFailure(f"{prefix}sspace requires an integer value")
    transition = Transition(
        state,
        step.support,
        initial,
        final.support if final else None,
        inverse.support if inverse else None,
        takes_arguments,
        modifies,
        capped_int(space),
        domain,
    )
    return transition, state if final is None else _declared(without_parameters(final.value.type))


def _call(ddl: DdlContext, option: pg.DefElem, types: Sequence[Type]) -> Bound:
    return support_named(ddl.queries, _path(option), [ddl.queries.builder.column(_probe(type_)) for type_ in types])


def _step(ddl: DdlContext, option: pg.DefElem, types: Sequence[Type]) -> Bound:
    """Binds a function that takes the state first, and returns the next state."""
    bound = _call(ddl, option, types)
    if not same_shape(bound.value.type, _probe(types[0])):
        raise DatatypeMismatch(f"return type of {option['defname']} {'.'.join(_path(option))} is not {types[0]}")
    return bound


@cache
def _probes() -> dict[str, Type]:
    """Returns the probes by the names of the polymorphic types."""
    probes: dict[str, Type] = {}
    for number, family in enumerate(dict.fromkeys(POLYMORPHIC_FAMILIES.values()), 1):
        element = enumerated(Enumeration(-number, 0, family.elements[0]))
        spans = UserRange(0, 0, family.range, element, 0), UserRange(0, 0, family.multirange, element, 0, True)
        probes |= dict.fromkeys(family.elements, element)
        probes[family.array] = array(element)
        probes[family.range] = Type(Kind.TEXT, name="range", user_ranges=spans)
        probes[family.multirange] = Type(Kind.TEXT, name="multirange", user_ranges=spans)
    return probes


def _probe(type_: Type) -> Type:
    return _probes().get(type_.name, type_)


def _declared(type_: Type) -> Type:
    """Returns the polymorphic type that a probe stands in for: the inverse of _probe()."""
    return next((polymorphic(name) for name, probe in _probes().items() if probe == type_), type_)
