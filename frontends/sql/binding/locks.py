"""FOR UPDATE and FOR SHARE: which rows of which items of FROM they mean (query/executors/rows/locks.py takes the
locks)."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import location_of
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure, UndefinedTable
from phantomdb.query.plans import plan
from phantomdb.query.plans.locks import carrying, with_keys
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import BYTES

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
    from phantomdb.frontends.sql.binding.from_clause import FromItem, Leaf
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.plans.builder import Builder

# Of several clauses for one table, the last in each of these orders counts.
_STRENGTHS = ("LCS_FORKEYSHARE", "LCS_FORSHARE", "LCS_FORNOKEYUPDATE", "LCS_FORUPDATE")
_WAITS = {
    "LockWaitBlock": plan.LockWait.WAIT,
    "LockWaitSkip": plan.LockWait.SKIP,
    "LockWaitError": plan.LockWait.NOWAIT,
}


def bind_locks(
    queries: BaseQueryBinder, select: pg.SelectStmt, source: FromItem, leaves: Sequence[Leaf]
) -> list[plan.RowLock]:
    """Returns the locks that the clauses of a SELECT ask for. The plan of `source` gets their keys as further
    outputs."""
    clauses = [clause["LockingClause"] for clause in select["lockingClause"]]
    if not queries.may_have_effects:
        raise FeatureNotSupported("FOR UPDATE and FOR SHARE in DDL", position=location_of(select))
    skips = any(clause["waitPolicy"] == "LockWaitSkip" for clause in clauses)
    if skips and select["limitOption"] == "LIMIT_OPTION_WITH_TIES":
        raise SyntaxFailure("SKIP LOCKED and WITH TIES options cannot be used together")
    for clause in clauses:
        for table in clause.get("lockedRels", ()):
            _require_lockable(table["RangeVar"], leaves)
    locks: list[plan.RowLock] = []
    keyed: dict[int, plan.Node] = {}
    for alias, node in leaves:
        if own := [clause for clause in clauses if _concerns(clause, alias)]:
            keyed[id(node)], more = with_keys(node, partial(_new_lock, queries.builder, own))
            locks += more

    def with_key(part: object) -> object:
        return keyed.get(id(part), part)

    source.plan = carrying(transform(source.plan, with_key), locks)
    return locks


def _require_lockable(table: pg.RangeVar, leaves: Sequence[Leaf]) -> None:
    name, position = table["relname"], table.get("location")
    if "schemaname" in table:
        raise SyntaxFailure("FOR UPDATE must specify unqualified relation names", position=position)
    node = next((node for alias, node in leaves if alias == name), None)
    if node is None:
        raise UndefinedTable(f'relation "{name}" in FOR UPDATE clause not found in FROM clause', position=position)
    if isinstance(node, plan.CommonScan | plan.TableFunction):
        what = "WITH query" if isinstance(node, plan.CommonScan) else "function"
        raise FeatureNotSupported(f"FOR UPDATE cannot be applied to a {what}", position=position)


def _concerns(clause: pg.LockingClause, alias: str) -> bool:
    return "lockedRels" not in clause or any(table["RangeVar"]["relname"] == alias for table in clause["lockedRels"])


def _new_lock(builder: Builder, clauses: Sequence[pg.LockingClause], table: int) -> plan.RowLock:
    strength = max((clause["strength"] for clause in clauses), key=_STRENGTHS.index)
    wait = max((clause["waitPolicy"] for clause in clauses), key=list(_WAITS).index)
    return plan.RowLock(
        table,
        builder.column(BYTES, "row key"),
        is_shared=strength in ("LCS_FORKEYSHARE", "LCS_FORSHARE"),
        is_weak=strength in ("LCS_FORKEYSHARE", "LCS_FORNOKEYUPDATE"),
        wait=_WAITS[wait],
    )
