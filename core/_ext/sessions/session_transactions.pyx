"""BEGIN, COMMIT and ROLLBACK of a session: what every transaction passes.

Session (core/query/sessions/session.py) is a subclass, and has what only few transactions need: deferred checks,
definitions, temporary tables and cursors.
"""
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.time cimport time

from ..storage.budget cimport has_budget
from ..storage.budget import charged_to
from ..storage.transactions.key_transaction cimport new_transaction
from ..storage.transactions.lock_owners cimport HolderFields
from ..storage.transactions.transaction cimport is_pessimistic
from .session_fields cimport TransactionFields

cdef object InvalidTransactionState, ADMIN, code_of


def set_classes(invalid_state, admin, code):
    global InvalidTransactionState, ADMIN, code_of
    InvalidTransactionState, ADMIN, code_of = invalid_state, admin, code


cdef int commit_whole(KeyTransactionFields transaction) except -1:
    if not has_budget():
        transaction.commit_and_release()
        return 0
    with charged_to(None):
        transaction.commit_and_release()
    return 0


cdef int refuse(TransactionFields state, str why) except -1:
    state.require_open()
    raise InvalidTransactionState(why)


cdef class SessionTransactions(SessionFields):
    """The stub says what the private methods do."""

    def begin(self, isolation=None, *, read_only=None, bint is_optimistic=False):
        """Begins a transaction as SQL's BEGIN does, by default at the session's level. `is_optimistic`: as
        Database.transaction() does instead, with a snapshot of now and no locks on tables. Raises
        InvalidTransactionState if a transaction is open."""
        self.begin_at(isolation, read_only, is_optimistic)

    cdef int begin_at(self, object isolation, object read_only, bint is_optimistic) except -1:
        cdef TransactionFields state = self.transaction_state
        if state.transaction is not None:
            refuse(state, "there is already a transaction in progress")
        if self.commits is not None:
            self.commits.begin()
        self.open(isolation or self.settings.default_isolation, is_optimistic)
        state.is_read_only = self.settings.are_read_only() if read_only is None else read_only
        state.has_queried = False
        return 0

    def _open(self, isolation, bint is_optimistic):
        self.open(isolation, is_optimistic)

    cdef int open(self, object isolation, bint is_optimistic) except -1:
        cdef KeyTransactionFields transaction = new_transaction(self._tables.store, isolation)
        cdef RowsFields rows
        if not is_optimistic and self.identity.may_write:    # a reader holds up nobody
            transaction.make_waiting()
        transaction.is_programs = is_optimistic
        transaction.holder.thread = <unsigned long> PyThread_get_thread_ident()
        rows = self.start(transaction)
        if not is_optimistic:                                # now() is the time of BEGIN; else that of its first use
            rows.time()
        rows.awaits_snapshot = not (is_optimistic or transaction.renews)
        if transaction.holder.locks_tables:                  # no lock keeps a role's rights
            rows.trusts_locks = self.identity.role is ADMIN and not transaction.holder.meets_older_nodes()
        return 0

    def _start(self, KeyTransactionFields transaction not None):
        self.start(transaction)

    cdef RowsFields start(self, KeyTransactionFields transaction):
        cdef RowsFields rows = self.new_rows(transaction)    # first: if it fails, the session is as it was
        cdef TransactionFields state = self.transaction_state
        cdef HolderFields holder = transaction.holder
        state.transaction, state.is_owned, state.rows = transaction, True, rows
        self.backend.transaction_started_s = time()
        holder.pid, holder.session = self.backend.number, self.advisory_holder.owner
        if is_pessimistic(rows.core):
            rows.keeps_snapshot, rows.written_tables = not transaction.renews, holder.writes
            if holder.locks_tables:
                rows.read_tables, rows.strong_tables = holder.reads, holder.table.strong
        state.stored_version, state.is_failed = rows.catalog.stored_version, False
        if state.savepoints:
            del state.savepoints[:]
        return rows

    def commit(self):
        """Commits; a failed transaction is rolled back instead, as in PostgreSQL. Raises InvalidTransactionState if
        none is open."""
        self.commit_open()

    cdef int commit_open(self) except -1:
        cdef TransactionFields state = self.transaction_state
        cdef RowsFields rows = state.current()[1] if state.rows is None else state.rows
        cdef KeyTransactionFields transaction = state.transaction
        cdef bint is_committed = False
        cdef list later = None
        if not state.is_owned:
            refuse(state, "this transaction is committed by the program that opened it")
        if state.is_failed:
            return self.roll_back_open()
        if state.pending_builds:
            later, state.pending_builds = state.pending_builds, []
        try:
            if (self.backend.is_terminated or self._temporary.are_used or transaction._draft_key
                    or transaction.holder.for_commit or not rows.skips_checks()):
                self._prepare_commit(rows)
            if self.commits is not None:
                self.commits.take(transaction, is_all=False)
            commit_whole(transaction)
            is_committed = True
        except BaseException as error:
            transaction.roll_back_and_release()
            self.backend.note_failure(self, "sql", "COMMIT", code_of(error))
            raise
        finally:
            self.end(is_committed)
        if self._private:
            self._forget_private(rows.catalog)
        if later is not None:
            self.build(later)
        return 0

    def rollback(self):
        """Undoes everything since begin(); without a transaction it does nothing."""
        self.roll_back_open()

    cdef int roll_back_open(self) except -1:
        cdef TransactionFields state = self.transaction_state
        if state.transaction is None:
            return 0
        if not state.is_owned:
            refuse(state, "this transaction is rolled back by the program that opened it")
        state.transaction.roll_back_and_release()
        return self.end(False)

    def _end(self, bint is_committed=False):
        self.end(is_committed)

    cdef int end(self, bint is_committed) except -1:
        cdef TransactionFields state = self.transaction_state
        if state.rows is not None and self._temporary.are_used:
            (self._keep_temporary if is_committed else self._undo_temporary)(state.rows.catalog)
        if self.settings.after_rollback is not None:
            self.settings.end_transaction(is_committed)
        state.transaction = None
        state.rows = None
        state.is_failed = state.is_read_only = False
        if state.savepoints or state.pending_builds:
            del state.savepoints[:], state.pending_builds[:]
        if self.cursors:
            self._end_cursors(is_committed)
        return 0
