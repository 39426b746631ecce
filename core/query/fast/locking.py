"""A short SELECT ... FOR UPDATE for a caller that must not wait, such as a server's loop.

It runs only in a transaction at "read committed" whose locks are all in this process. It gives up wherever the general
path (changes/locking.py) would wait, fail or run again, and gives back the rows that it has locked by then.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, cast

from phantomdb.core import context
from phantomdb.core._ext.rows.plan_runs import BriefRun
from phantomdb.core._ext.values.giving_up import GiveUp
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import LOCKS, facts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.changes.locking import LocksAtOnce
from phantomdb.core.query.fast.attempts import QueryAttempt
from phantomdb.core.query.fast.brevity import is_brief
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.queries import FastQuery
from phantomdb.core.storage.locks import Mode, RowMode

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.fast.prepared import PreparedQueries, PreparedQuery
    from phantomdb.core.query.fast.statements import Parameters
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.state import SessionState
    from phantomdb.core.storage.locks.holder import RowLock
    from phantomdb.core.tables.layout import TableLayout
    from phantomdb.core.tables.rows import RowTransaction


def prepare(
    statement: plan.Statement,
    prepared: PreparedQueries,
    catalog: Catalog,
    tag: str,
    used: Iterable[int],
    *,
    is_typed: bool,
) -> LockingQuery | None:
    """Returns the statement as a LockingQuery, or None if it cannot be one. The arguments are those of
    plans.prepare()."""

    def make(guarded: plan.Statement, shared: PreparedQueries) -> LockingQuery | None:
        assert isinstance(guarded, plan.Query)
        query = shared.of(guarded, catalog)
        root = query.query.plan
        if not is_brief(root) or _shares_keys(root) or (fits := fitting(root)) is None:
            return None
        fits.is_trusting = is_typed
        fast = LockingQuery(query, tag, fits, catalog)
        fast.prepared = cast("PreparedQuery", BriefRun(query))  # run() calls only rows()
        return fast

    if not (isinstance(statement, plan.Query) and facts(statement.plan).traits & LOCKS):
        return None
    try:
        fast = prepared.fast(statement, catalog, make)
    except (QueryError, RecursionError):  # the general path reports it
        return None
    if not isinstance(fast, LockingQuery):  # such as one that first computes the values of policies
        return None
    fast.add_relations(used)
    return fast


def _shares_keys(root: plan.Node) -> bool:
    """Whether the plan has FOR KEY SHARE, which may wait until a commit is visible."""
    return any(row.is_shared and row.is_weak for part in walk(root) if isinstance(part, plan.Lock) for row in part.rows)


class LockingQuery(FastQuery):
    __slots__ = ()

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        rows = session.transaction_state.rows
        if rows is None or not _may_lock(session, rows):
            return None
        attempt, result = _LockingAttempt(session, self.catalog), None
        token = context.enter(cast("context.StatementContext", attempt))
        try:
            found = super().run(session, parameters)
            if found is not None and not rows.transaction.core.validate_and_lock():
                result = found
        finally:
            context.leave(token)
            if result is None and attempt.taken:
                rows.transaction.holder.unlock(attempt.taken)
        return result


def _may_lock(session: SessionState, rows: RowTransaction) -> bool:
    transaction, store = rows.transaction, session.engine.store
    return (
        transaction.renews
        and session.identity.may_write
        and not (transaction.is_programs or session.call_stack.depth)
        and transaction.term.leads
        and not (store.is_attached or store.engine.has_rules or transaction.holder.has_older_nodes)
    )


class _LockingAttempt(QueryAttempt, LocksAtOnce):
    """One run. `taken`: the locks that its transaction did not hold before."""

    __slots__ = ("taken",)

    def __init__(self, caller: SessionState, catalog: Catalog) -> None:
        super().__init__(caller, catalog)
        self.taken: list[RowLock] = []

    def take(self, lock: plan.RowLock, layout: TableLayout, key: bytes, mode: RowMode) -> bool:
        rows = self.open_rows
        assert rows is not None
        holder, parts = rows.transaction.holder, rows.row_locks(layout, key, mode)
        if not holder.table.try_acquire(holder, ("relation", lock.table), Mode.ROW_SHARE):
            raise GiveUp("the table is locked")
        new = [part for part in parts if not holder.holds_row(*part)]
        if not rows.lock_row(lock.table, parts, waits=False):
            if lock.wait is plan.LockWait.SKIP:
                return False
            raise GiveUp("the row is locked")
        self.taken += new
        if rows.has_changed(parts):
            raise GiveUp("the row has changed")
        return True
