"""Correlated subqueries run once for each value of the outer columns that they read, as long as such values recur."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query._ext.values import EvaluationContext, FunctionValue, RowExpression
from phantomdb.query.indexes.implication import is_told_by_equality
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, LOCKS, ROUTINE, VOLATILE, facts
from phantomdb.query.plans.rewrite import walk

Rows = Callable[[Sequence[object]], Sequence[tuple[object, ...]]]  # from the frame to the rows of a subquery
MOST_RESULTS = 4096  # that a run keeps of one subquery


def may_remember(subquery: plan.Subquery) -> bool:
    """Whether the subquery's result is small, and depends on nothing but the values of outer columns that can be
    keys."""
    outer, traits = facts(subquery.plan).columns, facts(subquery.plan).traits
    return (
        subquery.kind in (plan.SubqueryKind.SCALAR, plan.SubqueryKind.EXISTS)
        and not traits & (COMMON | LOCKS | ROUTINE | VOLATILE)
        and all(
            is_told_by_equality(part.type)
            for part in walk(subquery.plan)
            if isinstance(part, plan.Column) and part.id in outer
        )
    )


def remembered(rows: Rows, outer: Sequence[RowExpression], context: EvaluationContext) -> Rows:
    """Wraps `rows` in a cache by the values of the outer columns."""
    key_of = outer[0] if len(outer) == 1 else FunctionValue(lambda *values: values, outer, False)
    kept, name = context.kept, object()

    def read(frame: Sequence[object]) -> Sequence[tuple[object, ...]]:
        if (results := kept.get(name)) is None:
            results = kept[name] = {}
        if (result := results.get(key := key_of(frame))) is None:
            if len(results) == MOST_RESULTS:
                results.clear()
            result = results[key] = rows(frame)
        found: Sequence[tuple[object, ...]] = result
        return found

    return read
