# The fields of a session and of its transaction's rows that each statement reads.
cimport cython

from ..storage.transactions.key_transaction cimport KeyTransactionFields
from ..storage.transactions.lock_owners cimport Owner
from ..storage.transactions.transaction cimport TransactionCore, TransactionKeySpace
from .statement_statistics cimport BackendFields

cdef class RowsFields:
    cdef readonly KeyTransactionFields transaction
    cdef TransactionCore core        # of `transaction`
    cdef public object catalog, constraint_modes, make_routines, _pending
    cdef readonly object layouts, sequences
    cdef public set fenced
    cdef public bint awaits_snapshot, keeps_snapshot, trusts_locks, stays_here
    cdef object clock
    # The stored version of the catalog, as it was last found at a snapshot
    cdef unsigned long long checked_ts
    cdef object checked_version
    # Of the transaction's holder of locks. None: it takes no such lock
    cdef set read_tables, written_tables
    cdef dict strong_tables
    # None until they are asked for
    cdef object started, own_routines
    cdef TransactionKeySpace own_space, own_catalog_space
    cdef int open(self, KeyTransactionFields transaction, catalog, layouts, sequences, clock) except -1
    cdef object time(self)
    cdef int lock_tables(self) except -1
    cdef bint skips_checks(self) except -1
    cdef bint locks_at_once(self, frozenset used, object written) except -1
    # RowTransaction.fence_all() for a caller that has the internal keys of the fences.
    cdef int fence_at(self, frozenset relations, tuple keys, bint writes) except -1

@cython.final
cdef class NewestCatalog:
    cdef readonly object row, catalog
    cdef readonly unsigned long long since_ts

cdef class CatalogsFields:
    cdef public object _keys
    cdef public NewestCatalog _newest
    cdef object seen_by(self, KeyTransactionFields transaction)

cdef class TablesFields:
    cdef public object store, clock, sequences, layouts
    cdef public CatalogsFields catalogs
    cdef public type _rows_class
    cdef RowsFields rows_of(self, KeyTransactionFields transaction)

cdef class TemporaryFields:
    cdef public bint are_used
    cdef public dict at_commit

cdef class AdvisoryFields:
    cdef public Owner owner
    cdef public object term

cdef class SettingsFields:
    cdef public dict values
    cdef public object default_isolation, only_executor, statement_timeout_s, after_rollback
    # Whether transactions are READ ONLY by default.
    cdef bint are_read_only(self) except -1

cdef class IdentityFields:
    cdef public dict policy_values
    cdef public object role
    cdef public bint may_write

cdef class TransactionFields:
    cdef public RowsFields rows
    cdef public KeyTransactionFields transaction
    cdef public object stored_version
    cdef public list savepoints, pending_builds
    cdef public bint is_owned, is_autocommit, is_read_only, is_failed, has_ended, has_queried, is_admins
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
    cdef public AdvisoryFields advisory_holder
    cdef public TemporaryFields _temporary
    cdef public TablesFields _tables
    cdef public dict cursors
    cdef public set _private
    cdef public object engine, scope, configuration, commits, lone_changes, _make_routines
    cdef RowsFields new_rows(self, KeyTransactionFields transaction)
    cdef bint must_wait_for(self, frozenset used) except -1
