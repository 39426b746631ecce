"""An OR loses the branches that constants decide, so that an index can serve the others. Optional filters look like
this once a driver has written their values into the text.

    5 IS NULL OR id = 5              id = 5
    NULL IS NULL OR id = NULL        TRUE
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.errors import QueryError
from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import branches, conjunction, conjuncts
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import EFFECTS, LOCKS, NULL, OR, facts
from phantomdb.query.values import BOOL


def fold_branches(query: plan.Query) -> plan.Query:
    return with_plan(query, transform_where(OR, query.plan, _in_condition))


def constant_truth(condition: plan.Expression) -> bool | None:
    """Whether a condition of constants lets rows pass. None: it reads more than constants, or raises an error."""
    if facts(condition).columns or facts(condition).traits & ~(NULL | OR):
        return None
    try:
        return compile_expression(condition, {}, EvaluationContext())(()) is True
    except (QueryError, MemoryError):
        return None


def fold_case(case: plan.Case) -> plan.Expression:
    """What is left of a CASE without the branches that constants decide."""
    left = tuple([branch for branch in case.branches if constant_truth(branch[0]) is not False])
    if left and not constant_truth(left[0][0]):
        return case if len(left) == len(case.branches) else replace(case, branches=left)
    chosen = left[0][1] if left else case.default
    return chosen if chosen.type == case.type else case


def _in_condition(node: object) -> object:
    if node.__class__ is not plan.Filter and node.__class__ is not plan.Join:
        return node
    parts = conjuncts(node.condition)
    folded = list(map(_folded, parts))
    return node if folded == parts else replace(node, condition=conjunction(folded))


def _folded(condition: plan.Expression) -> plan.Expression:
    """Takes NULL for false, as a filter does."""
    own = branches(condition)
    if len(own) == 1 or facts(condition).traits & (EFFECTS | LOCKS):
        return condition
    left = []
    for branch in own:
        truths = set(map(constant_truth, conjuncts(branch)))
        if truths <= {True}:
            return plan.TRUE
        if False not in truths:
            left.append(branch)
    if len(left) == len(own):
        return condition
    return plan.Call(BOOL, "or", tuple(left)) if len(left) > 1 else next(iter(left), plan.FALSE)
