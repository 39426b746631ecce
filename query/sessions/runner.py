"""How a session runs the work of a statement: in which transaction, with which context, and how often.

    run --> _run_alone     in a transaction of its own, again after a conflict
        '-> _run_inside    in the open one --> _run_pessimistic    again until its reads are valid and its writes locked

Each of them starts again after a wait for a lock on a table (_run_behind_locks).
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from msgspec import Struct

from phantomdb.core._ext.support import is_inline, require_thread
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.holder import LockAwaited
from phantomdb.core.storage.transactions import KeyTransaction, Tries
from phantomdb.core.support.stopping import thread
from phantomdb.query import context
from phantomdb.query._ext.support import enforcing
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import IntegrityViolation, QueryError, ReadOnlyTransaction
from phantomdb.query.execution.session_state import SessionState
from phantomdb.query.sessions import definitions
from phantomdb.query.state.repetition import Repetition, StaleRows
from phantomdb.query.support.budgets import charged_to, explained
from phantomdb.query.support.cancellation import Cancellation

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.rows import ConstraintModes, RowTransaction

T = TypeVar("T")
Work = Callable[["RowTransaction"], T]
RETRY_TIMEOUT_S = 10.0  # of a statement in a transaction of its own
MAX_REPEATS = 8  # of a statement whose routines take other locks each time
LARGE_WRITES = 1000  # rows and index entries, from which on a statement is unlikely to slip between steady writers


class StalePlan(Exception):
    """The catalog has changed since the statement was bound. Nothing was done; bind it again."""


class _Mark(Struct):
    """The state in which an attempt at a statement has found its transaction and its session."""

    writes: int
    catalog: Catalog
    constraint_modes: ConstraintModes | None
    build_count: int
    notice_count: int


def is_large(transaction: KeyTransaction) -> bool:
    """Whether the transaction writes so much that it should keep writers out if it has to run again."""
    core = transaction.core
    return core.write_count >= LARGE_WRITES or (core.routed is not None and core.routed.delegated is not None)


def _of_rows(keys: Sequence[bytes], catalog: Catalog) -> list[bytes]:
    """Those internal keys that belong to rows. Whoever changes an index entry also writes its row."""
    size = 1 + ID_BYTES
    areas = {key[:size] for key in keys if key[0] == ROWS_PREFIX}
    tables = {area for area in areas if isinstance(catalog.get(int.from_bytes(area[1:])), Table)}
    return [key for key in keys if key[:size] in tables]


class StatementRunner:
    """Runs the statements of one session, with all rows whatever its role. `context_of` makes a statement's context,
    and `check_deferred` checks its deferred constraints."""

    __slots__ = ("_call_stack", "_check_deferred", "_context_of", "_session", "_state")

    def __init__(
        self, session: SessionState, context_of: Work[context.StatementContext], check_deferred: Work[None]
    ) -> None:
        self._session, self._state, self._call_stack = session, session.transaction_state, session.call_stack
        self._context_of, self._check_deferred = context_of, check_deferred

    def run(self, work: Work[T], writes: bool, uses_rows: bool, is_query: bool) -> T:
        """The arguments are those of Session.run_statement()."""
        if self._call_stack.depth:  # the timeout is that of the outermost statement
            return self._run_inside(work, writes, uses_rows, is_query)
        session = self._session
        cancellation = Cancellation(session.settings.statement_timeout_s, session.within)
        before, check, definer = session.cancellation, thread.check, session.identity.definer
        session.cancellation, thread.check = cancellation, cancellation.check
        try:
            cancellation.check()
            if self._state.transaction is not None:
                return self._run_inside(work, writes, uses_rows, is_query)
            with Repetition(session, None) as repetition:
                return self._run_alone(work, writes, repetition)
        except MemoryError as error:
            raise explained(error) from None
        except KeyboardInterrupt:  # it may have come while a routine took or gave back its owner's rights
            session.identity.set_definer(definer)
            raise
        finally:
            session.cancellation, thread.check = before, check
            cancellation.left()

    # ---------------------------------------------------------------- in the open transaction

    def _run_inside(self, work: Work[T], writes: bool, uses_rows: bool, is_query: bool) -> T:
        state, call_stack = self._state, self._call_stack
        transaction, rows = state.current()
        if state.is_failed:
            state.refuse()
        if writes and state.is_read_only:
            require_thread()
            if state.is_owned:
                state.is_failed = True
                state.release_failed()
            raise ReadOnlyTransaction
        is_enclosed = call_stack.is_enclosed
        if not is_enclosed:
            state.renew(rows)
        written, catalog = transaction.core.mark(), rows.catalog
        try:
            if uses_rows and not is_enclosed and transaction.is_pessimistic:
                return self.run_pessimistic(work, rows)
            is_first = rows.awaits_snapshot and uses_rows
            is_part = is_enclosed or transaction.holder.can_repeat  # of a statement that starts again itself
            if call_stack.depth or not (is_first or (transaction.core.may_refresh and not is_part)):
                return self._in_context(work, rows)
            with Repetition(self._session, None):
                return self._run_behind_locks(work, rows, is_first)
        except BaseException as error:
            runs_again = isinstance(error, StalePlan | FieldMismatch) or is_inline()  # bound anew, or in a thread
            state.is_failed, is_query = state.is_owned and not runs_again, is_query and not runs_again
            if transaction.is_open:
                rows.undo(written)
                definitions.set_catalog(self._session, rows, state.catalog_after_undo(rows, catalog))
                if state.is_failed:
                    state.release_failed()
                transaction.leave_turn()
            elif state.is_failed:
                state.release_failed()
            raise
        finally:
            if is_query and not call_stack.is_enclosed:
                state.has_queried = True
                if uses_rows:
                    rows.awaits_snapshot = False

    def run_pessimistic(self, work: Work[T], rows: RowTransaction) -> T:
        """Runs a statement, and then validates its reads and locks its writes. At "read committed" the statement is
        repeated on a newer snapshot until nothing that it read has changed. Once it has written much in vain, it
        reserves its rows, unless a neighbour is open, for which it must not wait."""
        session, call_stack, transaction = self._session, self._call_stack, rows.transaction
        with Repetition(session, transaction if transaction.renews else None) as repetition:
            mark, repeats, in_vain = self._mark(rows), 0, 0
            call_stack.forget_locks()
            while True:
                call_stack.is_enclosed, call_stack.is_behind_lock = True, False
                try:
                    is_first = transaction.renews or rows.awaits_snapshot
                    if is_first or (not call_stack.depth and transaction.core.may_refresh):
                        result = self._run_behind_locks(work, rows, is_first)
                    else:
                        result = self._in_context(work, rows)
                except StaleRows:
                    repetition.is_stale = True
                except QueryError as error:
                    if isinstance(error, IntegrityViolation) and transaction.renews and repetition.count < MAX_REPEATS:
                        rows.undo(mark.writes)
                        # The row that the statement has collided with may be about to be deleted.
                        repetition.is_stale = not transaction.validate_and_lock() or repetition.is_stale
                    if not repetition.is_stale and (not call_stack.is_behind_lock or repeats == MAX_REPEATS):
                        raise
                finally:
                    call_stack.is_enclosed = False
                refused: Sequence[bytes] = ()
                if call_stack.is_behind_lock and repeats < MAX_REPEATS:
                    repeats += 1
                elif not repetition.is_stale and (not session.identity.may_write or transaction.validate_and_lock()):
                    return result  # a reader locks nothing
                elif not repetition.is_stale and not transaction.is_holding:
                    refused = transaction.holder.unvalidated(sys.maxsize)
                    in_vain += len(refused)
                self._restore(rows, mark)
                definitions.set_catalog(session, rows, self._state.catalog_after_undo(rows, mark.catalog))
                if refused and in_vain >= LARGE_WRITES and not transaction.holder.neighbours():
                    repetition.reserve(_of_rows(refused, rows.catalog))
                if call_stack.is_behind_lock:
                    transaction.term.catch_up()
                transaction.core.renew()
                self._state.renew(rows)
                if session.cancellation is not None:
                    session.cancellation.check()

    # ---------------------------------------------------------------- in a transaction of its own

    def _run_alone(self, work: Work[T], writes: bool, repetition: Repetition) -> T:
        session, state = self._session, self._state
        if writes and state.is_declared_read_only:
            raise ReadOnlyTransaction
        session.complete_commit()
        if session.private_objects:  # of a transaction that was rolled back, or whose commit a server has deferred
            require_thread()
            definitions.forget_private(session, session.catalog)
        whole, notice_count = partial(self._run_to_commit, work, writes, repetition), len(session.notices)
        holds, session.has_row_work = session.is_repeated and session.has_row_work, False
        tries: Tries | None = None
        while True:
            rows, is_committed = self._begin_alone(holds, writes), False
            transaction = rows.transaction
            try:
                result = self._run_holding(whole, rows) if holds else self._run_behind_locks(whole, rows, True)
                is_deferred = session.commits is not None and session.commits.take(
                    transaction, is_all=not (state.pending_builds or session.temporary.are_used)
                )
                if not is_deferred:
                    if transaction.core.write_count:
                        require_thread()
                    with charged_to(None):  # a commit must not fail halfway
                        session.commit_now(transaction, is_all=not state.pending_builds)
                is_committed = True
                break
            except RetryableConflict as conflict:
                transaction.rollback()
                repetition.drop()
                tries = tries or Tries(RETRY_TIMEOUT_S, session.settings.lock_timeout_s)
                tries.wait(conflict, transaction)
                holds = session.has_row_work or tries.is_starving
            except IntegrityViolation:
                try:
                    is_final = not transaction.holder.locks_tables or repetition.count >= MAX_REPEATS
                    if is_final or transaction.has_read_for_good():
                        raise
                finally:
                    transaction.rollback()
                repetition.drop()
            except BaseException:
                transaction.rollback()
                raise
            finally:
                state.is_autocommit = self._call_stack.is_enclosed = False
                session.end_transaction(is_committed)
                if not is_committed and session.temporary.are_used:
                    session.note_scope()  # see definitions.end_temporary()
            del session.notices[notice_count:]
        if not is_deferred and (session.temporary.are_used or session.private_objects or state.pending_builds):
            definitions.end_temporary(session, rows.catalog, is_committed=True)
            definitions.forget_private(session, rows.catalog)
            later, state.pending_builds = state.pending_builds, []
            session.build(later)
        return result

    def _begin_alone(self, holds: bool, writes: bool) -> RowTransaction:
        session, state = self._session, self._state
        is_serializable = session.settings.default_isolation == "serializable"
        # A single statement that is retried after each conflict satisfies "read committed" at either level.
        transaction = KeyTransaction(state.store, None, "serializable" if holds or is_serializable else "snapshot")
        if writes and not holds and session.pipeline is not None:
            session.pipeline.begin(transaction.core)
        rows = session.all_rows_of(transaction, is_own=True)
        if not is_serializable and session.identity.may_write:
            rows.begin_locking_tables()
        state.pending_builds.clear()
        self._call_stack.forget_locks()
        state.is_autocommit = self._call_stack.is_enclosed = True
        return rows

    def _run_holding(self, work: Work[T], rows: RowTransaction) -> T:
        """Runs a statement while it keeps writers out. A definition or a large change reads whole tables, so under
        steady writes it succeeds only if the writers wait."""
        rows.transaction._begin_holding()
        rows.transaction.holder.age = 0  # a deadlock then ends the writer, who has less to repeat
        return self.run_pessimistic(work, rows)

    def _run_to_commit(self, work: Work[T], writes: bool, repetition: Repetition, rows: RowTransaction) -> T:
        """Does the work of a statement in autocommit, and what has to follow it before the commit."""
        core = rows.transaction.core
        try:
            result = work(rows)
        except QueryError:
            self._repeat_behind_lock(rows, repetition)
            raise
        finally:  # groups may refuse their pieces before the commit
            self._session.has_row_work |= is_large(rows.transaction)
        if self._call_stack.is_behind_lock and not core.write_count:
            self._repeat_behind_lock(rows, repetition)
        if rows._pending is not None:
            self._check_deferred(rows)
        if self._session.temporary.at_commit and (writes or core.write_count):
            definitions.apply_on_commit(self._session, rows)
        return result

    def _repeat_behind_lock(self, rows: RowTransaction, repetition: Repetition) -> None:
        """A routine may have missed what the previous holder of its lock has committed, and no commit will tell."""
        if self._call_stack.is_behind_lock and not rows.transaction.renews:
            self._call_stack.is_behind_lock = False
            if repetition.count < MAX_REPEATS:
                raise LockAwaited("a routine has taken a lock; run the statement again")

    # ---------------------------------------------------------------- in both

    def _run_behind_locks(self, work: Work[T], rows: RowTransaction, is_first: bool) -> T:
        """Runs a statement whose snapshot may move. It starts again if a lock has moved the snapshot past a definition;
        if it `is_first` on its snapshot, also after a wait for a lock on a table."""
        transaction, mark = rows.transaction, self._mark(rows)
        holder = transaction.holder
        before, holder.can_repeat = holder.can_repeat, is_first
        try:
            while True:
                try:
                    return self._in_context(work, rows)
                except LockAwaited:
                    pass
                self._restore(rows, mark)
                transaction.term.catch_up()
                transaction.core.renew()
                rows.fenced.clear()
                rows.catalog = mark.catalog = self._state.caught_up(rows, mark.catalog)
        finally:
            holder.can_repeat = before

    def _mark(self, rows: RowTransaction) -> _Mark:
        builds, notices = self._state.pending_builds, self._session.notices
        return _Mark(rows.transaction.core.mark(), rows.catalog, rows.constraint_modes, len(builds), len(notices))

    def _restore(self, rows: RowTransaction, mark: _Mark) -> None:
        """Drops an attempt. The caller restores the catalog, which depends on where the snapshot moves."""
        if (repetition := self._session.repetition) is not None:
            repetition.drop()
        rows.undo(mark.writes)
        rows.constraint_modes = mark.constraint_modes
        del self._state.pending_builds[mark.build_count :], self._session.notices[mark.notice_count :]

    def _in_context(self, work: Work[T], rows: RowTransaction) -> T:
        with context.use(self._context_of(rows)), enforcing(self._session.cancellation):
            return work(rows)
