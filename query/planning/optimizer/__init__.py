"""Rules that make a query cheaper without changing its result. Each is a function from plan to plan.

The executors choose the order of joins and the indexes, since they know the sizes of the inputs.
"""

from __future__ import annotations

from collections.abc import Callable

from phantomdb.query.planning.optimizer.common import copy_common_tables
from phantomdb.query.planning.optimizer.constants import fold_branches
from phantomdb.query.planning.optimizer.effects import place_effects
from phantomdb.query.planning.optimizer.fields import read_fields
from phantomdb.query.planning.optimizer.lists import make_lists
from phantomdb.query.planning.optimizer.nulls import fold_nulls
from phantomdb.query.planning.optimizer.pruning import prune_columns
from phantomdb.query.planning.optimizer.pushdown import push_filters
from phantomdb.query.planning.optimizer.subqueries import optimize_subqueries
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, DYNAMIC, FIELD, MODIFIES, NULL, OR, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import apart_from_changes

Rule = Callable[[plan.Query], plan.Query]
ALWAYS = 0


def _rewrite_comparisons(query: plan.Query) -> plan.Query:
    from phantomdb.query.plans.dynamic_comparisons import rewrite_all

    return rewrite_all(query)


# In their order, each with the traits without which a query is spared it.
RULES: tuple[tuple[Rule, int], ...] = (
    (copy_common_tables, COMMON),  # each scan of a NOT MATERIALIZED table gets its own query
    (fold_nulls, NULL),  # f(x, NULL) becomes NULL
    (fold_branches, OR),  # 1 = 0 OR x becomes x
    (make_lists, OR),  # x = 1 OR x = 2 becomes x IN (1, 2)
    (_rewrite_comparisons, DYNAMIC),  # unlike the others it decides the result: a field is compared in its own type
    (place_effects, VOLATILE),  # calls with effects move above ORDER BY, and are made once
    (optimize_subqueries, SUBQUERY),  # the next two rules, in each subquery
    (push_filters, ALWAYS),  # conditions move down, at best to a scan
    (prune_columns, ALWAYS),  # columns that nobody reads go
    (read_fields, FIELD),  # fields of documents become columns of their scan
    # More conditions can reach such columns, and the documents themselves may now be unread.
    (optimize_subqueries, FIELD | SUBQUERY),
    (push_filters, FIELD),
    (prune_columns, FIELD),
)


def optimize(query: plan.Query, before: Rule | None = None) -> plan.Query:
    """The query after all rules, or after those that come `before` this one."""
    traits = facts(query.plan).traits
    if traits & MODIFIES:  # the queries of a change are optimized when it is compiled
        return apart_from_changes(query, lambda rest: optimize(rest, before))
    query = plan.Query(query.plan, query.names, query.columns)
    for rule, needed in RULES:
        if rule is before:
            break
        if traits & needed == needed:
            query = rule(query)
    return query
