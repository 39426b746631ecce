# The fields of a session and of its transaction's rows that each statement reads.
from ..storage.transactions.transaction cimport TransactionCore, TransactionKeySpace
from .statement_statistics cimport BackendFields

cdef class RowsFields:
    cdef readonly object transaction
    cdef TransactionCore core        # of `transaction`
    cdef public object catalog, constraint_modes, make_routines, _pending
    cdef readonly object layouts, sequences
    cdef public set fenced
    cdef public bint awaits_snapshot, keeps_snapshot, trusts_locks, stays_here
    cdef object clock
    # Of the transaction's holder of locks. None: it takes no such lock
    cdef set read_tables, written_tables
    cdef dict strong_tables
    # None until they are asked for
    cdef object started, own_routines
    cdef TransactionKeySpace own_space, own_catalog_space
    cdef object time(self)
    cdef bint locks_at_once(self, frozenset used, object written) except -1
    cdef bint checks_each_read(self) except -1
    cpdef int fence_at(self, frozenset relations, tuple keys, bint writes) except -1

cdef class SettingsFields:
    cdef public object values, default_isolation, only_executor, statement_timeout_s, after_rollback

cdef class IdentityFields:
    cdef public dict policy_values
    cdef public bint may_write

cdef class TransactionFields:
    cdef public RowsFields rows
    cdef public object transaction, stored_version
    cdef public list savepoints, pending_builds
    cdef public bint is_owned, is_autocommit, is_read_only, is_failed, has_ended
    cdef bint next_snapshot_lasts(self) except -1

cdef class CallStackFields:
    cdef public Py_ssize_t depth, trigger_depth
    cdef public bint is_enclosed

cdef class SessionFields:
    cdef public SettingsFields settings
    cdef public IdentityFields identity
    cdef public TransactionFields transaction_state
    cdef public CallStackFields call_stack
    cdef public BackendFields backend
    cdef public object engine, scope, configuration, commits, lone_changes, advisory_holder, cursors
    cdef public object _temporary, _make_routines
    cdef RowsFields new_rows(self, transaction)
    cdef bint must_wait_for(self, frozenset used) except -1

cdef class AttemptFields:
    cdef readonly SessionFields caller
    cdef readonly RowsFields open_rows
    cdef readonly object catalog, core, scope
    cdef public Py_ssize_t trigger_depth
    cdef public bint is_of_call
    cdef object started
