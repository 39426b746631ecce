# The locks that a transaction of another node asks for, as sets: keys whose flags are modes, and ranges. A set of keys
# may be NULL. All functions need the engine's commit_mutex.
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.concurrency cimport Intents, ReadSet

cdef uint64_t PREPARED               # the number of all prepared transactions in their intents

# The number of a transaction, other than `own`, that is in the way of these locks; 0: none. Ranges that
# `are_locked`, as by LOCK TABLE, meet all writers. Those that were only read meet prepared ones, which nothing could
# refuse any more.
cdef uint64_t holder_of_locks(const Intents *first, const Intents *own, const ReadSet *keys,
                              const ReadSet *ranges, bint are_locked) noexcept nogil
cdef int copy_locks(Intents *intents, const ReadSet *keys) noexcept nogil
cdef void unlock_keys(Intents *intents, const ReadSet *keys) noexcept nogil
# Locks the ranges, in place of those that were locked unless it `keeps` them.
cdef int lock_ranges(Intents *intents, const ReadSet *ranges, bint keeps) noexcept nogil
