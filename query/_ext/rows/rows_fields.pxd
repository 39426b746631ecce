# The base of RowTransaction; see rows_fields.pyx.
from phantomdb.core._ext.storage.transactions cimport KeyTransactionFields, TransactionCore, TransactionKeySpace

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
    cdef bint locks_at_once(self, frozenset used, object written) except -1
    # RowTransaction.fence_all() for a caller that has the internal keys of the fences.
    cdef int fence_at(self, frozenset relations, tuple keys, bint writes) except -1
