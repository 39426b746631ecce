# Transactions: reads at one snapshot, writes kept aside until commit.
cimport cython
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.concurrency cimport Intents, ReadSet, WriteSet
from phantomdb.core._ext.storage.engine cimport Engine, Scan, Validation
from phantomdb.core._ext.codec cimport Key

cdef enum TransactionState:
    TRANSACTION_OPEN = 0
    TRANSACTION_COMMITTED = 1
    TRANSACTION_ROLLED_BACK = 2

@cython.final
cdef class TransactionCore:
    cdef readonly Engine engine
    cdef WriteSet *writes
    cdef ReadSet *reads              # what the commit validates
    cdef uint64_t reads_epoch        # grows when `reads` is emptied, as by a trigger's statement; indexes of ranges end
    cdef bint tracks_reads           # "serializable": every read is recorded; otherwise only those that ask for it
    cdef uint64_t snapshot_ts
    cdef uint64_t term               # Quorum.term at its start: it is lost when that term ends. 0: there was none
    cdef uint64_t committed_ts       # 0 until committed
    cdef int state
    cdef Intents *intents              # its locks on rows; NULL: it is optimistic, and has none
    cdef uint64_t validated_mark            # the mark up to which the writes are locked
    cdef size_t validated_bytes        # their size in the payload
    cdef bint has_read               # the snapshot may not move any more
    cdef uint32_t value_turn         # from engine.begin_values(); 0: no writes yet
    cdef public object routed        # where it has intents on other nodes; None: nowhere
    cdef int start(self, bint serializable, uint64_t as_of) except -1
    cdef bint start_again(self, bint serializable) except -1
    cpdef bint refresh(self) except -1
    cpdef bint renew(self) except -1
    cpdef make_pessimistic(self, uint64_t number)
    cpdef validate_and_lock(self)
    cpdef commit(self)
    cpdef rollback(self)
    cdef bint commit_now(self) except -1
    cdef bint commit_by(self, object install) except -1
    cdef bint is_routed(self) noexcept
    cdef int lock_writes(self, Validation *validation, const char *data, size_t size) noexcept
    cdef int log_quickly(self, uint64_t *end_lsn) noexcept nogil
    cdef int require_open(self) except -1
    cdef int remember_key(self, Key *key, uint64_t hash_value, uint32_t hash_prefix) except -1
    cdef int add_write(self, uint8_t prefix, object key, object value) except -1
    cdef int forget_reads(self) except -1
    cdef bint move_snapshot(self) except -1
    cdef int finish(self, int state) except -1
    cdef int log_writes(self, bint may_wait, uint64_t *end_lsn) noexcept nogil

# Whether each statement ends with validate_and_lock(), and whether that also locks what the statement has read.
cdef inline bint is_pessimistic(TransactionCore core) noexcept:
    return core.intents != NULL and not core.intents.only_locks

cdef inline bint is_holding(TransactionCore core) noexcept:
    return core.intents != NULL and core.intents.locks_reads

cdef class TransactionKeySpace:
    cdef TransactionCore core
    cdef uint8_t prefix
    cdef object read(self, object key, bint is_validated, bint loads=*)
    cdef int cover_own_writes(self, Key *low, Key *high) except -1

@cython.final
cdef class TransactionScan:
    cdef TransactionCore core
    cdef Scan scan
    cdef bytes hidden                # keeps the copied range deletes
    cdef size_t range_index
    cdef uint64_t reads_epoch        # of range_index
    cdef bint is_reverse
    cdef bint is_tracked
    cdef uint8_t prefix
    cdef bytes near_bound           # where it begins
    cdef bytes far_bound            # where the scan ends if it is read to its end
    cdef int begin_range(self) except -1
    cdef int widen(self, object key) except -1
    cdef Scan read_all(self)

# TransactionKeySpace.scan()
cdef TransactionScan scan_within(TransactionCore core, uint8_t prefix, object start, object stop, bint reverse,
                                 object limit)
