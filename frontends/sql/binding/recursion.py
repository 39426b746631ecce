"""WITH RECURSIVE: the order of its queries, and what a recursive part must not do with its own rows.

A recursion ends when a step yields no rows. PostgreSQL refuses every form that could yield rows of none; here only an
aggregate of all rows is refused, which always does. Other forms run, within the limit of query/plans/recursion.py.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query.errors import InvalidRecursion
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def require_ending(step: plan.Node, table: int, position: int | None) -> None:
    """Raises InvalidRecursion if the step has a row even if it reads none of the common table `table`."""
    while isinstance(step, plan.Project | plan.Window | plan.Sort | plan.Distinct | plan.With):
        step = step.input
    if not isinstance(step, plan.Aggregate) or (step.keys and () not in (step.sets or ())):
        return
    if any(isinstance(part, plan.CommonScan) and part.table == table for part in walk(step)):
        raise InvalidRecursion(
            "aggregate functions are not allowed in a recursive query's recursive term", position=position
        )


def in_order(clause: pg.WithClause) -> list[pg.Node]:
    """Returns the queries of a WITH clause, each after those that it reads: with RECURSIVE it may name later ones, too.
    Queries that read each other stay as they are written."""
    waiting = list(clause["ctes"])
    if not clause.get("recursive"):
        return waiting

    def is_ready(item: pg.Node) -> bool:
        read = relation_names(item["CommonTableExpr"]["ctequery"])
        return not any(other is not item and other["CommonTableExpr"]["ctename"] in read for other in waiting)

    ordered = []
    while waiting:
        ordered.append(waiting.pop(next((at for at, item in enumerate(waiting) if is_ready(item)), 0)))
    return ordered


def relation_names(query: pg.Node | pg.SelectStmt) -> set[str]:
    """Returns the relations that a syntax tree names without a schema."""
    names, waiting = set[str](), list[object]([query])
    while waiting:
        node = waiting.pop()
        if isinstance(node, dict):
            if "relname" in node and "schemaname" not in node:
                names.add(node["relname"])
            waiting += node.values()
        elif isinstance(node, list):
            waiting += node
    return names
