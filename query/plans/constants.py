"""Keeps the constants of a cached plan out of the hands of programs.

    SELECT coalesce(options, '{}') FROM account

Each run would give the same dict. A program that changes it would change all later results.
"""

from __future__ import annotations

from phantomdb.query._ext.rows import copied
from phantomdb.query._ext.values import FunctionValue, RowExpression
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import PARAMETER, SUBQUERY, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Kind

CONTAINERS = (Kind.JSON, Kind.ARRAY, Kind.ANY)


def may_share(expression: plan.Expression) -> bool:
    """Whether its value may be, or have inside, a dict or list that is made once for all runs."""
    return expression.type.kind in CONTAINERS and any(
        isinstance(part, plan.Expression)
        and part.type.kind in CONTAINERS
        and not (facts(part).columns or facts(part).traits & (PARAMETER | SUBQUERY))
        for part in walk(expression)
    )


def copy_of(value: RowExpression) -> RowExpression:
    return FunctionValue(copied, [value], True)
