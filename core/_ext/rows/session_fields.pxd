# The fields of a session and of its transaction's rows that each statement reads.
from ..storage.transactions.transaction cimport TransactionCore, TransactionKeySpace
from .statement_statistics cimport BackendFields

cdef class RowsFields:
    cdef readonly object transaction
    cdef TransactionCore core        # of `transaction`
    cdef public object catalog, constraint_modes, make_routines, _pending
    cdef readonly object layouts, sequences
    cdef public set fenced
    cdef public bint awaits_snapshot, keeps_snapshot, trusts_locks
    cdef object clock
    # Of the transaction's holder of locks. None: it takes no such lock
    cdef set read_tables, written_tables
    cdef dict strong_tables
    # None until they are asked for
    cdef object started, own_routines
    cdef TransactionKeySpace own_space, own_catalog_space
    cdef object time(self)
    cdef bint locks_at_once(self, frozenset used, object written) except -1
    cpdef int fence_at(self, frozenset relations, tuple keys, bint writes) except -1

cdef class SessionFields:
    cdef public RowsFields all_rows
    cdef public BackendFields backend
    cdef public object engine, scope, configuration, only_executor, statement_timeout_s, commits, lone_changes
    cdef public object settings, default_isolation, advisory_holder, cursors
    cdef public object _transaction, _stored_version, _temporary, _make_routines, _settings_before
    cdef public list _savepoints, _later
    cdef public Py_ssize_t depth
    cdef public bint may_write, is_read_only, is_failed, is_enclosed, _owns_transaction
    cdef RowsFields new_rows(self, transaction)
    cdef bint must_wait_for(self, frozenset used) except -1

cdef class AttemptFields:
    cdef readonly SessionFields caller
    cdef readonly RowsFields open_rows
    cdef readonly object catalog, core, scope
    cdef public Py_ssize_t trigger_depth
    cdef object started
