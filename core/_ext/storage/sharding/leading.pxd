# The engine of a group at its leader, as the statements and commits of the same node call it.
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage cimport Operation, Sharding
from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.concurrency cimport Intents, ReadSet, Validation


@cython.final
cdef class Checks:
    cdef Validation validation
    cdef ReadSet *locks              # the keys that its reads lock, with their modes; NULL: none
    cdef bytes writes
    cdef const char *data
    cdef size_t size
    cdef uint64_t holder
    cdef uint64_t touched            # its hash slots, and RANGE_DELETES
    cdef bint depends                # on its snapshot
    cdef bint only_locks

    # Makes these the checks of another transaction. New memory for them would cost more than a small check does.
    cdef int reset(self, uint64_t since, bytes reads, bytes writes, bint validates_writes, uint64_t holder,
                   uint32_t hash_slots) except -1
    cdef int add_key(self, const Operation *read) except -1


cdef struct Step:                    # the arguments of an append
    const char *payload
    size_t size
    uint64_t above
    char *stamp_at                   # where the entry has its own stamp; NULL: nowhere
    Intents *held                    # of a prepared transaction, or NULL
    bint prepares                    # readers wait for `held` from now on
    bint resolves                    # `held` ends
    bint ends_intents                # those of `Checks.holder` end
    bint is_stamped                  # its first value begins with a place for its stamp
    bint wakes                       # the loop of consensus
    bint may_block
    uint64_t stamp
    uint64_t end_lsn


@cython.final
cdef class LeadingEngine:
    cdef Engine engine
    cdef Sharding *sharding
    cdef uint64_t term
    cdef uint64_t closed             # what no entry or intent may touch, as Checks.touched; under the commit lock
    cdef public uint64_t late_ts
    cdef object is_leased

    cpdef bytes row(self, bytes key, uint32_t hash_prefix, uint64_t snapshot)
    cpdef require_current(self, uint32_t hash_slots, uint64_t snapshot)
    # As validate_and_lock(). `spare`: the intents of its `fresh`, or NULL.
    cdef object lock_statement(self, Checks checks, Checks to_lock, Intents *spare, Engine root, Checks root_checks)
    # As append(); `step` has its other arguments, and gets the stamp.
    cdef int append_step(self, bytes entry, Step *step, Checks checks, Checks fence, Engine root, Checks root_checks,
                         Checks to_lock) except -1

    cdef bint is_prepared(self, const char *p, const char *end, uint64_t snapshot) noexcept nogil
    cdef int lacks_majority(self, Engine engine, const char *p, const char *end, uint64_t snapshot) noexcept nogil
    cdef int close_batch(self, const char *p, const char *end, uint64_t snapshot) except -1
    cdef uint64_t open_snapshot(self, uint64_t snapshot) except 0
    cdef bytes value_of(self, const Operation *key, uint64_t snapshot, bint may_block)
    cdef int check_intents(self, Checks checks, Intents *own) noexcept nogil
    cdef int append_locked(self, Engine engine, Step *step, Checks checks, Checks fence, Engine root,
                           Checks root_checks, Checks to_lock) noexcept nogil
