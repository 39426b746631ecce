"""Tests of parameters alone that switch a filter on or off. Programs with fixed texts write optional filters so.

    $1 IS NULL OR id = $1        CASE WHEN $1 THEN id = $2 ELSE true END
    $1 = '' OR name = $1         id = coalesce($1, id)
    $1 = 'posts' AND ...         ORDER BY CASE WHEN $1 = 'name' THEN name END

A query gets a variant (variants.py) for each outcome of these guards, in which an index can serve what is left.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.errors import QueryError
from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.optimizer.constants import fold_case
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import branches, conjuncts
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import NULL, PARAMETER, facts
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import BOOL, Kind


class Guard:
    """Equal tests give equal guards, so that a query finds its variants again after it is planned anew."""

    def __init__(self, test: plan.Expression) -> None:
        self._text = repr(test)
        of_row = transform(
            test, lambda part: plan.Column(part.type, part.index) if isinstance(part, plan.Parameter) else part
        )
        self._compiled = compile_expression(of_row, {at: at for at in facts(of_row).columns}, EvaluationContext())

    def outcome(self, parameters: Sequence[object]) -> object:
        """True, False or None; `...` if the test fails. Then it stays in the plan, where no row may reach it."""
        try:
            return self._compiled(parameters)
        except QueryError:
            return ...

    def __repr__(self) -> str:
        return self._text

    def __hash__(self) -> int:
        return hash(self._text)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Guard) and other._text == self._text


def guards_of(condition: plan.Expression) -> Iterator[Guard]:
    """The guards of a condition, or of a key of ORDER BY."""
    tests = [condition]
    if isinstance(condition, plan.Case):
        tests += [test for test, _ in condition.branches]
    elif len(either := branches(condition)) > 1:
        tests += [part for branch in either for part in conjuncts(branch)]
    elif isinstance(condition, plan.Call):
        for side in condition.arguments:
            if isinstance(side, plan.Call) and side.operation is Operation.COALESCE and facts(side).columns:
                tests.append(_is_null(side.arguments[0]))
    return map(Guard, filter(None, map(_as_guard, tests)))


def decided(part: plan.Expression, outcomes: Mapping[str, bool | None]) -> plan.Expression:
    """What is left of `part` if guards have these outcomes, by their repr(). Its own parts are decided already."""
    if (test := _as_guard(part)) is not None and (text := repr(test)) in outcomes:
        return plan.Literal(BOOL, outcomes[text])
    if isinstance(part, plan.Case) and part.type == BOOL:
        return fold_case(part)
    if isinstance(part, plan.Call) and part.operation is Operation.COALESCE and part.arguments[0].type == part.type:
        return part.arguments[0] if decided(_is_null(part.arguments[0]), outcomes) == plan.FALSE else part
    return part


def _is_null(value: plan.Expression) -> plan.Call:
    return plan.Call(BOOL, "is null", (value,))


def _as_guard(test: plan.Expression) -> plan.Expression | None:
    """The test, if nothing but parameters decides it. A test for NULL loses its casts, which may read the time zone."""
    if test.type != BOOL or facts(test).columns:
        return None
    if isinstance(test, plan.Call) and test.operation is Operation.IS_NULL:
        value = test.arguments[0]
        while isinstance(value, plan.Cast) and value.argument.type.kind not in (Kind.JSON, Kind.ANY):  # may hold null
            if value.argument.type.kind in (Kind.TIMESTAMP, Kind.TIMESTAMPTZ) and value.type.name in ("time", "timetz"):
                return None  # infinity becomes NULL
            value = value.argument
        test = _is_null(value)
    is_scalar = isinstance(test, plan.Call | plan.Cast | plan.Parameter)
    return test if is_scalar and facts(test).traits & ~NULL == PARAMETER else None
