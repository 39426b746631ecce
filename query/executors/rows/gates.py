"""Parts of a query that a run may never reach. The vector executor computes them all the same.

    coalesce((SELECT total FROM cache), (SELECT sum(n) FROM sale))      the second subquery
    SELECT ... FROM sale WHERE (SELECT is_admin FROM me)                all below a condition that reads no row

An optimistic plan (executor.py) counts them as cheap, and its run gives up if they are not.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from phantomdb.query._ext.rows import INNER, FilterRows, NestedLoop, Operator, ValuesRows
from phantomdb.query.executors.rows.parts import GOOD_COST, Assembly, PhysicalNode, Preparer, cost_of_all
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import LOCKS, MODIFIES, SUBQUERY, VOLATILE, facts


def is_gate(condition: plan.Expression) -> bool:
    """Whether a subquery decides for all rows at once. Parameters that do so get variants (planning/guards.py)."""
    about = facts(condition)
    return not about.columns and about.traits & (SUBQUERY | VOLATILE | LOCKS | MODIFIES) == SUBQUERY


def gated(preparer: Preparer, below: PhysicalNode, gates: Sequence[plan.Expression]) -> PhysicalNode:
    """The rows of `below`, which is started only if the conditions hold."""

    def make(assembly: Assembly) -> Operator:
        passed = FilterRows(ValuesRows([[]], assembly.width), assembly.expressions(gates))
        return NestedLoop(passed, assembly.lazy_operator(below), INNER, (), ())

    subplans, share = preparer.subplans(gates), counted_share(preparer, below.cost)
    return PhysicalNode(
        "Result",
        make,
        below.columns,
        max(min(1.0, below.rows), below.rows * share),
        below.cost * share + cost_of_all(subplans),
        [below, *subplans],
        lambda: {"One-Time Filter": gates},
        below.order,
        below.fixed,
        start_cost=below.start_cost * share,
    )


def counted_share(preparer: Preparer, cost: float) -> float:
    """How much counts of the cost of a part that a run may skip."""
    if cost <= GOOD_COST:
        return 1.0
    preparer.has_guessed = True
    return GOOD_COST / cost if preparer.is_optimistic else 1.0


def skippable(expression: plan.Expression) -> Iterator[plan.Expression]:
    """The parts with subqueries that are computed only for some values of the parts before them."""
    waiting = [expression]
    while waiting:
        match part := waiting.pop():
            case _ if not facts(part).traits & SUBQUERY:
                pass
            case plan.Case():
                first, *later = [side for branch in part.branches for side in branch]
                waiting.append(first)
                yield from (*later, part.default)
            case plan.Call(operation=Operation.COALESCE | Operation.OR, arguments=(first, *later)):
                waiting.append(first)
                yield from later
            case plan.Call():
                waiting += part.arguments
            case plan.Cast():
                waiting.append(part.argument)
