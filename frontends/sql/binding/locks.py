"""FOR UPDATE and FOR SHARE: which rows of which tables of FROM they mean (changes/locking.py takes the locks)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.scope import Relation
from phantomdb.frontends.sql.syntax.parse import Node
from phantomdb.plugin.errors import FeatureNotSupported, UndefinedTable
from phantomdb.plugin.plans import plan, transform, walk
from phantomdb.plugin.values import BYTES

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.from_clause import FromItem
    from phantomdb.plugin.plans import Builder

_WAITS = {
    "LockWaitBlock": plan.LockWait.WAIT,
    "LockWaitError": plan.LockWait.NOWAIT,
    "LockWaitSkip": plan.LockWait.SKIP,
}


def bind_locks(builder: Builder, clauses: list[Node], source: FromItem) -> plan.RowLocks | None:
    """The rows that the locking clauses of a SELECT lock. The scans of their tables get a column for the keys."""
    if not clauses:
        return None
    clauses = [clause["LockingClause"] for clause in clauses]
    waits = {_WAITS[clause["waitPolicy"]] for clause in clauses}
    if len(waits) > 1:
        raise FeatureNotSupported("more than one way to wait for locks in one SELECT")
    stored = {relation.alias: relation for relation in source.scope.relations if relation.table is not None}
    shared: dict[str, bool] = {}
    for clause in clauses:
        named = [table["RangeVar"] for table in clause.get("lockedRels", ())]
        for table in named:
            if table["relname"] not in stored:
                raise UndefinedTable(
                    f'relation "{table["relname"]}" in FOR UPDATE clause not found in FROM clause',
                    position=table.get("location"),
                )
        for alias in [table["relname"] for table in named] or stored:
            shared[alias] = clause["strength"] in ("LCS_FORSHARE", "LCS_FORKEYSHARE") and shared.get(alias, True)
    if any("lockedRels" not in clause for clause in clauses):
        _require_all_stored(source.plan, stored.values())
    locks: list[plan.RowLock] = []

    def with_key(part: Any) -> Any:
        if not isinstance(part, plan.Scan):
            return part
        alias = next(
            (alias for alias in shared if part.columns and part.columns[0].column.id in stored[alias].sources), None
        )
        if alias is None:
            return part
        if part.as_of is not None:
            raise FeatureNotSupported("FOR UPDATE with AS OF SYSTEM TIME")
        key = builder.column(BYTES, "row key")
        locks.append(plan.RowLock(part.table, key, shared[alias]))
        return replace(part, columns=(*part.columns, plan.ScanColumn(key, plan.ROW_KEY)))

    source.plan = transform(source.plan, with_key)
    return plan.RowLocks(tuple(locks), waits.pop()) if locks else None


def _require_all_stored(node: plan.Node, stored: Iterable[Relation]) -> None:
    """FeatureNotSupported: a view or a subquery in FROM reads tables, whose rows would have to be locked."""
    known = {number for relation in stored for number in relation.sources}
    waiting = [node]
    while waiting:
        part = waiting.pop()
        if isinstance(part, plan.Join):
            waiting += [part.left, part.right]
        elif any(
            isinstance(inner, plan.Scan | plan.ViewScan) and inner.columns and inner.columns[0].column.id not in known
            for inner in walk(part)
        ):
            raise FeatureNotSupported("FOR UPDATE of a view or a subquery; name the tables: FOR UPDATE OF")
