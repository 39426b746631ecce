"""NULL replaces a strict function of NULL. Its other arguments are not computed and cannot raise, as in PostgreSQL."""

from __future__ import annotations

from phantomdb.query.functions import registry
from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import NULL


def fold_nulls(query: plan.Query) -> plan.Query:
    return with_plan(query, transform_where(NULL, query.plan, _folded))


def _folded(part: object) -> object:
    if part.__class__ is plan.Cast:
        return plan.Literal(part.type, None) if _is_null(part.argument) else part
    if part.__class__ is plan.Call and any(map(_is_null, part.arguments)):
        overload = part.overload
        if overload.is_strict and overload.kind is registry.FunctionKind.SCALAR:
            return plan.Literal(part.type, None)
    return part


def _is_null(expression: plan.Expression) -> bool:
    return isinstance(expression, plan.Literal) and expression.value is None
