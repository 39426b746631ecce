"""How a session runs the work of a statement: in which transaction, with which context, and how often.

    _run --> run_alone     a transaction of its own, again after a conflict
         '-> run_inside    the open one --> _run_pessimistic    again until its reads are valid and its writes locked

Each of them starts again after a wait for a lock on a table (run_behind_locks). Session
(core/query/sessions/session.py) is the subclass, and has what only few statements need.
"""
cimport cython
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.weakref cimport PyWeakref_NewRef
from libc.stdint cimport uint64_t

from .session_fields cimport CallStackFields, RowsFields, SessionFields, TransactionFields
from .session_transactions cimport SessionTransactions, commit_whole
from ..storage.transactions.key_transaction cimport KeyTransactionFields, new_transaction
from ..storage.transactions.write_set cimport write_set_mark
from .statement_fields cimport CancellationFields, RepetitionFields
from ..rows.call_checks import enforcing
from ..rows.work_limit cimport is_inline, require_thread

cdef enum:
    MAX_REPEATS = 8                  # of a statement whose routines take other locks each time

cdef type Cancellation
cdef object Repetition, StatementContext, SessionSequences, SessionLocks, SessionRoutines
cdef object IntegrityViolation, LockAwaited, QueryError, ReadOnlyTransaction, RetryableConflict, StaleRows
cdef object enter, leave, thread, explained
cdef tuple REBINDING


def set_classes(*, parts, services, errors, tuple rebinding not None, context, hooks, explain):
    global Cancellation, Repetition, StatementContext, SessionSequences, SessionLocks, SessionRoutines
    global IntegrityViolation, LockAwaited, QueryError, ReadOnlyTransaction, RetryableConflict, StaleRows
    global enter, leave, thread, explained, REBINDING
    Cancellation, Repetition = parts
    SessionSequences, SessionLocks, SessionRoutines = services
    IntegrityViolation, LockAwaited, QueryError, ReadOnlyTransaction, RetryableConflict, StaleRows = errors
    StatementContext, enter, leave = context.StatementContext, context.enter, context.leave
    thread, explained, REBINDING = hooks, explain, rebinding


cdef inline uint64_t mark_of(RowsFields rows) except? 0:
    rows.core.require_open()
    return write_set_mark(rows.core.writes)


cdef RepetitionFields begun(SessionFields session, transaction):
    cdef RepetitionFields repetition = Repetition(session, transaction)
    repetition.begin()
    return repetition


@cython.final
cdef class _WholeTransaction:
    """The work of a statement in autocommit, and what has to follow it before the commit."""

    cdef SessionFields session
    cdef object function
    cdef bint writes

    def __call__(self, RowsFields rows not None):
        try:
            result = self.function(rows)
        except QueryError:
            self.repeat_behind_lock(rows)
            raise
        if not rows.core.write_count:
            self.repeat_behind_lock(rows)
        if rows._pending is not None:
            self.session._run_deferred(rows)
        if self.session._temporary.at_commit and (self.writes or rows.core.write_count):
            self.session._end_temporary(rows)
        return result

    cdef int repeat_behind_lock(self, RowsFields rows) except -1:
        """A routine may have missed what the previous holder of its lock has committed, and no commit will tell."""
        call_stack = <object> self.session.call_stack
        if call_stack.is_behind_lock and not rows.transaction.renews:
            call_stack.is_behind_lock = False
            if (<object> self.session).repetition.count < MAX_REPEATS:
                raise LockAwaited("a routine has taken a lock; run the statement again")
        return 0


cdef class SessionRuns(SessionTransactions):
    """The stub says what the methods do."""

    cdef public bint is_repeated, has_row_work

    def _run(self, function, bint writes, bint uses_rows, bint is_query):
        cdef CancellationFields cancellation
        if self.call_stack.depth:                            # the timeout is that of the outermost statement
            return self.run_inside(function, writes, uses_rows, is_query)
        cancellation, before, check = Cancellation.__new__(Cancellation), self.cancellation, thread.check
        cancellation.begin(self.settings.statement_timeout_s, self.within)
        self.cancellation, thread.check = cancellation, (<object> cancellation).check
        try:
            cancellation.require_running()
            if self.transaction_state.transaction is not None:
                return self.run_inside(function, writes, uses_rows, is_query)
            repetition = begun(self, None)
            try:
                return self.run_alone(function, writes, repetition)
            finally:
                repetition.end()
        except MemoryError as error:
            raise explained(error) from None
        finally:
            self.cancellation, thread.check = before, check
            cancellation.end()

    # ---------------------------------------------------------------- in the open transaction

    cdef object run_inside(self, function, bint writes, bint uses_rows, bint is_query):
        cdef TransactionFields state = self.transaction_state
        cdef CallStackFields call_stack = self.call_stack
        cdef RowsFields rows = state.current()[1] if state.rows is None else state.rows
        cdef bint is_first, is_part, is_rebound
        if state.is_failed:
            state.refuse()
        if writes and state.is_read_only:
            require_thread()
            if state.is_owned:
                state.is_failed = True
                state.release_failed()
            raise ReadOnlyTransaction
        if not call_stack.is_enclosed:
            state.renew(rows)
        transaction, mark, catalog = state.transaction, mark_of(rows), rows.catalog
        try:
            if uses_rows and not call_stack.is_enclosed and transaction.is_pessimistic:
                return self._run_pessimistic(function, transaction, rows)
            if call_stack.depth:
                return self.in_context(function, rows)
            is_first = rows.awaits_snapshot and uses_rows
            is_part = call_stack.is_enclosed or transaction.holder.can_repeat  # of a statement that starts again itself
            if not is_first and (is_part or not rows.core.may_refresh):
                return self.in_context(function, rows)
            with Repetition(self, None):
                return self.run_behind_locks(function, rows, is_first)
        except BaseException as error:
            is_rebound = isinstance(error, REBINDING) or is_inline()         # a thread then raises it again
            state.is_failed, is_query = state.is_owned and not is_rebound, is_query and not is_rebound
            if transaction.is_open:
                rows.undo(mark)
                self._set_catalog(rows, state.catalog_after_undo(rows, catalog))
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

    def _run_pessimistic(self, function, transaction, RowsFields rows not None):
        repetition = begun(self, transaction if transaction.renews else None)
        try:
            return self.repeat(function, transaction, rows, repetition)
        finally:
            repetition.end()

    cdef object repeat(self, function, transaction, RowsFields rows, RepetitionFields repetition):
        cdef TransactionFields state = self.transaction_state
        cdef CallStackFields call_stack = self.call_stack
        cdef Py_ssize_t build_count = len(state.pending_builds), notice_count = len(self.notices), repeats = 0
        cdef bint is_first
        mark, catalog, modes, result = mark_of(rows), rows.catalog, rows.constraint_modes, None
        call_stack.forget_locks()
        while True:
            call_stack.is_enclosed, call_stack.is_behind_lock = True, False
            try:
                is_first = transaction.renews or rows.awaits_snapshot
                if is_first or (not call_stack.depth and rows.core.may_refresh):
                    result = self.run_behind_locks(function, rows, is_first)
                else:
                    result = self.in_context(function, rows)
            except StaleRows:
                repetition.is_stale = True
            except QueryError as error:
                if isinstance(error, IntegrityViolation) and transaction.renews and repetition.count < MAX_REPEATS:
                    rows.undo(mark)
                    # The row that the statement has collided with may be about to be deleted.
                    repetition.is_stale = not transaction.validate_and_lock() or repetition.is_stale
                if not repetition.is_stale and (not call_stack.is_behind_lock or repeats == MAX_REPEATS):
                    raise
            finally:
                call_stack.is_enclosed = False
            if call_stack.is_behind_lock and repeats < MAX_REPEATS:
                repeats += 1
            elif not repetition.is_stale and (not self.identity.may_write or transaction.validate_and_lock()):
                return result                                # a reader locks nothing
            repetition.drop()
            rows.undo(mark)
            rows.constraint_modes = modes
            self._set_catalog(rows, state.catalog_after_undo(rows, catalog))
            del state.pending_builds[build_count:], self.notices[notice_count:]
            if call_stack.is_behind_lock:
                transaction.term.catch_up()
            rows.core.renew()
            state.renew(rows)
            if self.cancellation is not None:
                self.cancellation.check()

    # ---------------------------------------------------------------- in a transaction of its own

    cdef object run_alone(self, function, bint writes, RepetitionFields repetition):
        cdef TransactionFields state = self.transaction_state
        cdef _WholeTransaction whole = _WholeTransaction.__new__(_WholeTransaction)
        cdef Py_ssize_t notice_count = len(self.notices)
        cdef bint holds, is_committed, is_deferred
        cdef KeyTransactionFields transaction
        cdef RowsFields rows
        if writes and self.settings.are_read_only():
            raise ReadOnlyTransaction
        if self.commits is not None:
            self.commits.begin()
        whole.session, whole.function, whole.writes, tries = self, function, writes, None
        holds, self.has_row_work = self.is_repeated and self.has_row_work, False
        while True:
            rows, is_committed = self.begin_alone(holds), False
            transaction = rows.transaction
            try:
                result = self._run_holding(whole, rows) if holds else self.run_behind_locks(whole, rows, True)
                is_deferred = self.commits is not None and self.commits.take(
                    transaction, is_all=not (state.pending_builds or self._temporary.are_used))
                if not is_deferred:
                    if transaction.core.write_count:
                        require_thread()
                    commit_whole(transaction)
                is_committed = True
            except RetryableConflict as conflict:
                transaction.rollback()
                repetition.drop()
                tries = tries or self._tries()
                tries.wait(conflict, transaction)
                holds = self.has_row_work
            except IntegrityViolation:
                try:
                    if (not transaction.holder.locks_tables or repetition.count >= MAX_REPEATS
                            or transaction.has_read_for_good()):
                        raise
                finally:
                    transaction.rollback()
                repetition.drop()
            except BaseException:
                transaction.rollback()
                raise
            else:
                break
            finally:
                self.end_alone(is_committed)
            del self.notices[notice_count:]
        if not is_deferred and (self._temporary.are_used or self._private or state.pending_builds):
            self._follow_commit(rows.catalog)
        return result

    cdef RowsFields begin_alone(self, bint holds):
        cdef TransactionFields state = self.transaction_state
        cdef bint is_serializable = self.settings.default_isolation == "serializable"
        # A single statement that is retried after each conflict satisfies "read committed" at either level.
        isolation = "serializable" if holds or is_serializable else "snapshot"
        cdef RowsFields rows = self.new_rows(new_transaction(self._tables.store, isolation))
        holder = rows.transaction.holder
        holder.pid, holder.session = self.backend.number, self.advisory_holder.owner
        state.stored_version = rows.catalog.stored_version
        if not is_serializable and self.identity.may_write:
            rows.lock_tables()
        del state.pending_builds[:]
        if (<object> self.call_stack)._locks:
            (<object> self.call_stack).forget_locks()
        state.is_autocommit = self.call_stack.is_enclosed = True
        return rows

    cdef int end_alone(self, bint is_committed) except -1:
        self.transaction_state.is_autocommit = self.call_stack.is_enclosed = False
        if self.settings.after_rollback is not None:
            self.settings.end_transaction(is_committed)
        if self.cursors:
            self._end_cursors(is_committed)
        if not is_committed and self._temporary.are_used:
            self.note_scope()                                # see _undo_temporary()
        return 0

    # ---------------------------------------------------------------- in both

    cdef object run_behind_locks(self, function, RowsFields rows, bint is_first):
        """Runs a statement whose snapshot may move. It starts again if a lock has moved the snapshot past a definition;
        if it `is_first` on its snapshot, also after a wait for a lock on a table."""
        cdef TransactionFields state = self.transaction_state
        cdef Py_ssize_t build_count = len(state.pending_builds), notice_count = len(self.notices)
        holder, mark, catalog, modes = rows.transaction.holder, mark_of(rows), rows.catalog, rows.constraint_modes
        before, holder.can_repeat = holder.can_repeat, is_first
        try:
            while True:
                try:
                    return self.in_context(function, rows)
                except LockAwaited:
                    pass
                if self.repetition is not None:
                    self.repetition.drop()
                rows.undo(mark)
                rows.constraint_modes = modes
                del state.pending_builds[build_count:], self.notices[notice_count:]
                rows.transaction.term.catch_up()
                rows.core.renew()
                rows.fenced.clear()
                rows.catalog = catalog = state.caught_up(rows, catalog)
        finally:
            holder.can_repeat = before

    cdef object in_context(self, function, RowsFields rows):
        token = enter(self.context_of(rows))
        try:
            with enforcing(self.cancellation):
                return function(rows)
        finally:
            leave(token)

    def _context(self, RowsFields rows not None):
        return self.context_of(rows)

    cdef object context_of(self, RowsFields rows):
        identity, engine, scope = self.identity, self.engine, self.scope
        return StatementContext(                             # by position: twenty names would take three times as long
            rows.time(), None, scope.timezone, identity.user, identity.session_user, identity.role, self.name,
            scope.search_path, self.backend.number, self.configuration or self._configuration(),
            SessionSequences(self, rows), SessionLocks(self, rows),
            SessionRoutines(PyWeakref_NewRef(self, None), PyWeakref_NewRef(rows, None)), rows.catalog,
            engine.statistics.size_of, self.cancellation, (self, rows), engine.functions, engine.has_older_nodes,
            <unsigned long> PyThread_get_thread_ident(), scope.styles)
