"""Recursive queries that PostgreSQL refuses, since their step may yield rows that follow from no row of the last round.

Such a query rarely ends. A stored view may have one that does, so it is refused only once it has run for too long.
"""

from __future__ import annotations

from phantomdb.query.errors import InvalidRecursion
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, facts
from phantomdb.query.plans.rewrite import parts_among, walk

ROUNDS_MAX = 100_000


def has_irregular_recursion(tree: plan.Node) -> bool:
    """Whether the plan needs the row executor, since DuckDB cannot count rounds."""
    return bool(facts(tree).traits & COMMON) and any(
        is_irregular(table) for node in parts_among(tree, {plan.With}) for table in node.tables
    )


def is_irregular(table: plan.CommonTable) -> bool:
    """Whether the step reads its own rows in a subquery, on the optional side of a join, or after EXCEPT."""
    return table.recursive is not None and any(
        scan.table == table.id
        for part in walk(table.recursive)
        for scan in parts_among(_optional_inputs(part), {plan.CommonScan})
    )


def _optional_inputs(part: object) -> tuple[plan.Node, ...]:
    """The inputs without whose rows the part still has a result."""
    match part:
        case plan.Subquery():
            return (part.plan,)
        case plan.Join(kind=plan.JoinKind.LEFT) | plan.SetOperation(kind=plan.SetKind.EXCEPT):
            return (part.right,)
        case plan.Join(kind=plan.JoinKind.RIGHT):
            return (part.left,)
        case plan.Join(kind=plan.JoinKind.FULL):
            return part.left, part.right
    return ()


def limit_rounds(count: int) -> None:
    """Raises InvalidRecursion if an irregular recursion has had too many rounds."""
    if count > ROUNDS_MAX:
        raise InvalidRecursion(
            "recursive reference must not appear within a subquery, an outer join or EXCEPT: "
            f"the query has not ended after {ROUNDS_MAX:,} rounds; join its rows in FROM instead"
        )
