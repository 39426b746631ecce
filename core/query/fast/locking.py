"""A short statement with FOR UPDATE for a caller that must not wait, such as a server's loop.

    in a transaction at "read committed"    it locks its rows, and gives them back if it gives up
    outside a transaction                   it only makes sure that its rows are free and unchanged

Outside a transaction a lock would end with the statement. A query then needs none. A change needs none for the rows
that it writes, since its commit fails if another has locked or changed one; it gives up if it leaves one unwritten.

Either runs only where all locks are in this process, and gives up wherever the general path (changes/locking.py) would
wait, fail or run again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, TypeVar, cast

from phantomdb.core import context
from phantomdb.core._ext.rows.row_changes import RowChange
from phantomdb.core._ext.rows.runs.plans import BriefRun
from phantomdb.core._ext.rows.writes import begin
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.row_locks import could_lock, has_written
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.values.giving_up import GiveUp
from phantomdb.core.catalog.keys import ROWS_PREFIX
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import LOCKS, traits_of
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.changes.as_query import is_plain
from phantomdb.core.query.changes.locking import LocksAtOnce, locked_tables
from phantomdb.core.query.fast.attempts import Attempt, needs_session
from phantomdb.core.query.fast.changes import has_work_for_session
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.queries import FastQuery
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS, FastChange, FastStatement, Parameters
from phantomdb.core.query.result import Result
from phantomdb.core.storage.locks import Mode, RowMode
from phantomdb.core.tables.rows import RowTransaction, row_locks

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_expressions import ParameterTypes
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.changes.programs import ChangeProgram
    from phantomdb.core.query.fast.prepared import PreparedQueries, PreparedQuery
    from phantomdb.core.query.sessions.state import SessionState
    from phantomdb.core.storage.locks.holder import RowLock
    from phantomdb.core.tables.layout import TableLayout
    from phantomdb.core.tables.row_triggers import Routines

T = TypeVar("T")


def prepare(
    statement: plan.Statement,
    prepared: PreparedQueries,
    catalog: Catalog,
    tag: str,
    used: Iterable[int],
    *,
    is_typed: bool,
) -> FastStatement | None:
    """Returns the brief form of a statement that locks rows, or None if it has none. The arguments are those of
    plans.prepare()."""

    def make(guarded: plan.Statement, shared: PreparedQueries) -> FastStatement | None:
        if isinstance(guarded, plan.Query):
            fast: FastStatement | None = _query(shared.of(guarded, catalog), catalog, tag)
        else:
            fast = _change(guarded, shared, catalog)
        if fast is not None and fast.fits is not None:
            fast.fits.is_trusting = is_typed
        return fast

    if isinstance(statement, plan.Insert | plan.Merge) or not traits_of(statement) & LOCKS:
        return None
    try:
        fast = prepared.fast(statement, catalog, make)
    except (QueryError, RecursionError):  # the general path reports it
        return None
    if fast is None:
        return None
    fast.add_relations(used)
    return fast.brief()


def _query(query: PreparedQuery, catalog: Catalog, tag: str) -> LockingQuery | None:
    if not _is_at_once(query) or (fits := fitting(query.query.plan)) is None:
        return None
    fast = LockingQuery(query, tag, fits, catalog)
    fast.locked = locked_tables(query.source.plan)
    fast.prepared, fast.is_brief = cast("PreparedQuery", BriefRun(query)), True  # run() calls only rows()
    return fast


def _change(statement: plan.Change, prepared: PreparedQueries, catalog: Catalog) -> LockingChange | None:
    if not is_plain(statement, may_lock=True):
        return None
    program = prepared.change(statement, catalog)
    if program.query is None or program.reach.has_triggers or has_work_for_session(program):
        return None
    query = prepared.of(program.query, catalog)
    if not _is_at_once(query) or any(map(needs_session, (*program.expressions, *program.reach.expressions))):
        return None
    fits = fitting((program.expressions, (query.query.plan,)))
    return None if fits is None else LockingChange(catalog, program, query, fits)


def _is_at_once(query: PreparedQuery) -> bool:
    """Whether the plan neither takes long nor waits. FOR KEY SHARE may wait until a commit is visible."""
    root = query.query.plan
    locks = [row for part in walk(root) if isinstance(part, plan.Lock) for row in part.rows]
    shares_keys = any(row.is_shared and row.is_weak for row in locks)
    return not shares_keys and query.is_brief and not needs_session(root, tries_functions=True)


class LockingQuery(FastQuery):
    __slots__ = ("locked",)
    locked: tuple[int, ...]

    def brief(self) -> LockingQuery:
        return self

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if not _may_lock(session) or not _locks_tables(session, self.locked):
            return None
        if (rows := session.transaction_state.rows) is None:
            return self._run_alone(session, parameters)
        attempt = _LockingAttempt(session, self.catalog, rows.transaction.core, rows)
        return attempt.run(partial(super().run, session, parameters))

    def _run_alone(self, session: SessionState, parameters: Parameters) -> Result | None:
        assert self.fits is not None
        engine = session.engine
        if (values := self.fits(parameters)) is None or not self.used.isdisjoint(engine.store.term.locks.strong):
            return None
        core = begin(engine.store.engine, False, engine.transaction_bytes, self.version_row, self.fences[0])
        if core is None:
            return None
        try:
            found = _LoneAttempt(session, self.catalog, core, None).run(partial(self.prepared.rows, core, values))
        except FALLBACK_ERRORS:
            return None
        finally:
            core.rollback()
        return None if found is None else Result(self.names, self.types, found, None, self.tag, len(found))


class LockingChange(FastChange):
    """An UPDATE or DELETE whose query locks rows, as a worker's that takes the next job."""

    __slots__ = ("_locked",)

    def __init__(self, catalog: Catalog, program: ChangeProgram, query: PreparedQuery, fits: ParameterTypes) -> None:
        change, read = program.change, BriefRun(query).rows
        assert isinstance(change, RowChange)

        def apply(
            core: TransactionCore, parameters: Parameters, rows: RowTransaction | None, attempt: Routines
        ) -> object:
            if (values := fits(parameters)) is None or (source := read(core, values)) is None:
                return None
            return change.attempt(core, rows, list(program.shaped(source, tuple(values))), values, False, attempt)

        super().__init__(catalog, program.tag, True, program.table, apply, None, program.names or None, program.types)
        self.add_relations(program.reach.fences)
        self.fits, self.takes_numbers, self.needs_attempt = fits, change.takes_numbers, True
        self._locked = locked_tables(query.source.plan)

    def _attempted(
        self,
        session: SessionState,
        apply: Callable[..., object],
        core: TransactionCore,
        parameters: Parameters,
        rows: RowTransaction | None = None,
    ) -> object:
        has_seed = session.configuration is not None and session.configuration.chance is not None
        if has_seed or not _may_lock(session):  # after setseed() a second run would draw other numbers
            return None
        if not _locks_tables(session, self._locked):
            return None
        attempt = (_LoneAttempt if rows is None else _LockingAttempt)(session, self.catalog, core, rows)
        return attempt.run(partial(apply, core, parameters, rows, attempt))


def _may_lock(session: SessionState) -> bool:
    transaction, store = session.transaction_state.transaction, session.engine.store
    return (
        (transaction is None or (transaction.renews and not transaction.is_programs))
        and session.identity.may_write
        and not session.transaction_state.is_declared_read_only
        and (transaction or store).term.leads
        and not (session.call_stack.depth or store.is_attached or store.engine.has_rules)
        and ((routing := store.engine.routing) is None or not routing.router.has_older_nodes())
    )


def _locks_tables(session: SessionState, tables: tuple[int, ...]) -> bool:
    """Takes ROW SHARE on the tables, or outside a transaction makes sure that it could. False: it may have to wait."""
    state = session.transaction_state
    if state.transaction is None:
        return session.engine.store.term.locks.strong.keys().isdisjoint(tables)
    if state.is_failed or not state.transaction.is_open:
        return False
    holder = state.transaction.holder
    return all(holder.table.try_acquire(holder, ("relation", table), Mode.ROW_SHARE) for table in tables)


class _LockingAttempt(Attempt, LocksAtOnce):
    """One run in the open transaction."""

    __slots__ = ("_taken",)

    def run(self, statement: Callable[[], T | None]) -> T | None:
        """Returns the outcome of the statement, or None if it gives up. Then it has no new locks."""
        assert self.open_rows is not None
        self._taken: list[RowLock] = []
        token, result = context.enter(cast("context.StatementContext", self)), None
        try:
            if (found := statement()) is not None and not self.core.validate_and_lock():
                result = found
        finally:
            context.leave(token)
            if result is None and self._taken:
                self.open_rows.transaction.holder.unlock(self._taken)
        return result

    def take(self, lock: plan.RowLock, layout: TableLayout, key: bytes, mode: RowMode) -> bool:
        rows = self.open_rows
        assert rows is not None
        holder, parts = rows.transaction.holder, row_locks(rows.space, layout, key, mode)
        new = [part for part in parts if not holder.holds_row(*part)]
        if not rows.lock_row(lock.table, parts, waits=False):
            return _leave_out(lock)
        self._taken += new
        if rows.has_changed(parts):
            raise GiveUp("the row has changed")
        return True


class _LoneAttempt(Attempt, LocksAtOnce):
    """One run in a transaction of its own."""

    __slots__ = ("_keys",)

    def run(self, statement: Callable[[], T | None]) -> T | None:
        """Returns the outcome of the statement, or None if it gives up."""
        self._keys: list[bytes] = []
        token = context.enter(cast("context.StatementContext", self))
        try:
            result = statement()
        finally:
            context.leave(token)
        needs_locks = self.core.write_count and not all(map(partial(has_written, self.core), self._keys))
        return None if needs_locks else result

    def take(self, lock: plan.RowLock, layout: TableLayout, key: bytes, mode: RowMode) -> bool:
        core = self.core
        parts = row_locks(TransactionKeySpace(core, ROWS_PREFIX), layout, key, mode)
        for part in parts:
            if not could_lock(core, *part):
                return _leave_out(lock)
        # A commit that the snapshot lacks, as one that waits for the disk, has held the row during this statement.
        if KeySpace(core.engine, ROWS_PREFIX).changed_since(core.snapshot_timestamp, key, key + b"\0"):
            return _leave_out(lock)
        self._keys.append(parts[0][0])
        return True


def _leave_out(lock: plan.RowLock) -> bool:
    if lock.wait is not plan.LockWait.SKIP:
        raise GiveUp("the row is locked")
    return False
