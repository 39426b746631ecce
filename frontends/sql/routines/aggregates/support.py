"""Binds the calls of an aggregate's functions.

PostgreSQL has a named function behind each operator, and definitions of aggregates use these names: SFUNC = int4pl.
Here they are expressions. Those that keep an aggregate's state, such as int4_sum, exist for aggregates alone.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.built_ins import is_reached
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.operator_functions import NUMBERS, operator_functions
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.routines.calls import arguments_of
from phantomdb.frontends.sql.routines.inlining import inside
from phantomdb.frontends.sql.routines.overloads import functions_named, invocation_among
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.basic_types.polymorphic import polymorphic
from phantomdb.query.catalog.objects import Function, FunctionParameter, Support
from phantomdb.query.errors import DatatypeMismatch, UndefinedFunction
from phantomdb.query.functions.registry import FunctionKind
from phantomdb.query.plans import plan
from phantomdb.query.values import (
    ANY,
    BIGINT,
    BOOL,
    DATE,
    DOUBLE,
    INTERVAL,
    NUMERIC,
    REAL,
    TEXT,
    TIMESTAMP,
    TIMESTAMPTZ,
    VOID,
    Type,
    array,
)
from phantomdb.query.values.coercion import same_shape

_ORDERED = {
    "numeric_": NUMERIC,
    "text_": TEXT,
    "date_": DATE,
    "timestamp_": TIMESTAMP,
    "timestamptz_": TIMESTAMPTZ,
    "interval_": INTERVAL,
    "array_": polymorphic("anyarray"),
}
# The state of avg(float8): the count, the sum, and the sum of the squared deviations as Youngs and Cramer update it.
_ACCUMULATE = """ARRAY[$1[1] + 1, $1[2] + $2, CASE WHEN $1[1] > 0
    THEN $1[3] + ($2 * ($1[1] + 1) - ($1[2] + $2)) ^ 2 / ($1[1] * ($1[1] + 1)) ELSE $1[3] END]"""


class Bound(NamedTuple):
    """A call of one of an aggregate's functions. `is_strict`: the function must not get a NULL."""

    support: Support
    value: plan.Expression
    is_strict: bool


def support_named(queries: BaseQueryBinder, path: Sequence[str], values: list[plan.Expression]) -> Bound:
    """Returns the call of the function that CREATE AGGREGATE names. Raises UndefinedFunction, and DatatypeMismatch if
    the function needs its arguments converted or returns a set."""
    bound = _of_user(queries, functions_named(queries.names, path), values)
    if bound is None and is_reached(queries.names, path):
        bound = _built_in(queries, path[-1], values)
    if bound is None:
        raise _missing(".".join(path), values)
    return bound


def call_of(queries: BaseQueryBinder, support: Support, values: list[plan.Expression]) -> Bound:
    """Returns the call of a function that an aggregate has stored. Raises as support_named()."""
    function = queries.names.catalog.get(support.function)
    if isinstance(function, Function):
        bound = _of_user(queries, [function], values)
    else:
        bound = _built_in(queries, support.name, values)
    if bound is None:
        raise _missing(support.name if function is None else function.name, values)
    return bound


def _missing(name: str, values: Sequence[plan.Expression]) -> UndefinedFunction:
    return UndefinedFunction(f"function {name}({', '.join(str(value.type) for value in values)}) does not exist")


def _of_user(queries: BaseQueryBinder, functions: Sequence[Function], values: list[plan.Expression]) -> Bound | None:
    plain = [item for item in functions if not (item.aggregate or item.is_procedure or item.is_trigger)]
    invocation = invocation_among(ExpressionBinder(queries, Scope(), c.SELECT), plain, values)
    if invocation is None:
        return None
    function = invocation.function
    if function.is_set:
        raise DatatypeMismatch(f"function {function.signature} returns a set")
    _require_unconverted(function.name, values, invocation.arguments)
    value = plan.Call(invocation.signature.result, "call routine", arguments_of(invocation))
    return Bound(Support(function.id), value, function.is_strict)


def _built_in(queries: BaseQueryBinder, name: str, values: list[plan.Expression]) -> Bound | None:
    if (function := _expressions().get(name)) is None:
        if queries.builder.kind_of(name, len(values)) is not FunctionKind.SCALAR:
            return None
        call = queries.builder.call(name, values)
        _require_unconverted(name, values, call.arguments)
        return Bound(Support(name=name), call, call.overload.is_strict)
    binder = ExpressionBinder(queries, Scope(), c.SELECT)
    if (invocation := invocation_among(binder, [function], values)) is None:
        return None
    _require_unconverted(name, values, invocation.arguments)
    body = Statement(f"SELECT {function.text}")
    with inside(queries, function, values, body):
        value = binder.bind(body.node["SelectStmt"]["targetList"][0]["ResTarget"]["val"])
    return Bound(Support(name=name), value, function.is_strict)


def _require_unconverted(name: str, values: Sequence[plan.Expression], taken: Sequence[plan.Expression]) -> None:
    if not all(b.type == ANY or same_shape(a.type, b.type) for a, b in zip(values, taken, strict=False)):
        listed = ", ".join(str(value.type) for value in taken)
        raise DatatypeMismatch(f"function {name}({listed}) requires run-time type coercion")


@cache
def _expressions() -> dict[str, Function]:
    """Returns the functions of PostgreSQL that are expressions here. Each has the type of its expression."""
    found: dict[str, Function] = {}

    def define(name: str, types: Sequence[Type], text: str, *, is_strict: bool = True) -> None:
        parameters = tuple([FunctionParameter("", type_) for type_ in types])
        is_generic = _ORDERED["array_"] in types
        found[name] = Function(
            0,
            0,
            name,
            parameters,
            VOID,
            text,
            is_strict=is_strict,
            language="sql",
            modes="i" * len(types),
            is_generic=is_generic,
        )

    for name, (operator, type_) in operator_functions().items():
        define(name, (type_, type_), f"$1 {operator} $2")
    for prefix, type_ in (NUMBERS | _ORDERED).items():
        define(f"{prefix}larger", (type_, type_), "CASE WHEN $1 > $2 THEN $1 ELSE $2 END")
        define(f"{prefix}smaller", (type_, type_), "CASE WHEN $1 < $2 THEN $1 ELSE $2 END")
    for prefix in ("int2", "int4"):
        define(f"{prefix}_sum", (BIGINT, NUMBERS[prefix]), "coalesce($1 + $2, $1, $2)", is_strict=False)
        define(f"{prefix}_avg_accum", (array(BIGINT), NUMBERS[prefix]), "ARRAY[$1[1] + 1, $1[2] + $2]")
    define("int8_avg", (array(BIGINT),), "$1[2]::numeric / nullif($1[1], 0)")
    define("int8inc", (BIGINT,), "$1 + 1")
    define("int8inc_any", (BIGINT, ANY), "$1 + 1")
    define("float4_accum", (array(DOUBLE), REAL), _ACCUMULATE)
    define("float8_accum", (array(DOUBLE), DOUBLE), _ACCUMULATE)
    define("float8_avg", (array(DOUBLE),), "$1[2] / nullif($1[1], 0)")
    define("booland_statefunc", (BOOL, BOOL), "$1 AND $2")
    define("boolor_statefunc", (BOOL, BOOL), "$1 OR $2")
    return found
