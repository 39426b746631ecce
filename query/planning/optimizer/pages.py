"""A SELECT list with a correlated subquery is computed for the rows that LIMIT leaves.

    Limit                          Sort                  again, since a subquery loses the order in DuckDB
      Sort                           Project(subquery)
        Project(subquery)              Limit
                                         Sort

A query that may have fragments is left as it is: its groups compute the subquery where the rows lie.
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.planning.optimizer.effects import items_after_sort
from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, MODIFIES, SCORES, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs


def limit_first(query: plan.Query) -> plan.Query:
    if facts(query.plan).traits & (EFFECTS | LOCKS | MODIFIES | SCORES | VOLATILE):
        return query
    return with_plan(query, transform_where(SUBQUERY, query.plan, _limited_first))


def _limited_first(part: object) -> object:
    if not isinstance(part, plan.Limit) or part.count is None or facts(part).columns:
        return part
    if not isinstance(sort := part.input, plan.Sort) or not all(
        isinstance(key.expression, plan.Column) for key in sort.keys
    ):
        return part
    late = items_after_sort(sort, lambda expression: not isinstance(expression, plan.Column))
    if not isinstance(late, plan.Project) or not any(_is_correlated(item.expression) for item in late.items):
        return part
    # Without a projection of its own, the LIMIT would be printed into the SELECT that has the subquery.
    columns = tuple([plan.Item(column, column) for column in outputs(late.input)])
    return plan.Sort(replace(late, input=plan.Project(replace(part, input=late.input), columns)), sort.keys)


def _is_correlated(expression: plan.Expression) -> bool:
    return bool(facts(expression).traits & SUBQUERY and facts(expression).columns)
