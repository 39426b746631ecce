"""Each subquery of an expression is a query of its own to the rules that follow the nodes of a plan."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.planning.optimizer.pruning import prune_columns
from phantomdb.query.planning.optimizer.pushdown import push_filters
from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, SUBQUERY, facts


def optimize_subqueries(query: plan.Query) -> plan.Query:
    """Optimizes the subqueries from the innermost outwards, so that each may read fewer columns of the queries around
    it."""
    return with_plan(query, transform_where(SUBQUERY, query.plan, _optimized))


def _optimized(part: object) -> object:
    if part.__class__ is not plan.Subquery:
        return part
    tree, used = part.plan, part.outputs
    if part.kind is plan.SubqueryKind.EXISTS:
        tree, used = _without_limit(tree), ()
        if isinstance(tree, plan.Project) and tree.items:  # as in PostgreSQL, not even computed for their effects
            tree = plan.Project(tree.input, ())
    tree = prune_columns(push_filters(plan.Query(tree, (), used))).plan
    return part if tree is part.plan and used is part.outputs else replace(part, plan=tree, outputs=used)


def _without_limit(tree: plan.Node) -> plan.Node:
    """The query of EXISTS without the `LIMIT 1` that Django and others give it, which would keep it from being
    joined."""
    if not isinstance(tree, plan.Limit) or tree.offset is not None or facts(tree).traits & (EFFECTS | LOCKS):
        return tree
    count = tree.count.argument if isinstance(tree.count, plan.Cast) else tree.count
    if not (isinstance(count, plan.Literal) and isinstance(count.value, int) and count.value > 0):
        return tree
    return tree.input.input if isinstance(tree.input, plan.Sort) else tree.input
