# Commits of a replicated database that wait until a majority has them. An engine that is not replicated has none.
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage.log cimport Log
from phantomdb.core._ext.support cimport condition_t, mutex_t

cdef enum:
    OPEN = 1                         # the outcome of a commit that still waits

cdef struct Waiter:                  # on the stack of the waiting thread
    uint64_t index                   # the commit's timestamp
    int outcome                      # OPEN, 0 (a majority has it), NOT_LEADER or COMMIT_UNKNOWN
    condition_t changed
    Waiter *older
    Waiter *newer

cdef struct Quorum:
    # guarded by the engine's commit lock
    bint leads                       # this node accepts commits
    uint64_t last_mark               # index of the newest mark, or where the log begins
    # atomic
    uint64_t term                    # counts this node's elections, under the commit lock; 0 while it follows
    uint64_t withheld                # a memtable waits for its entries up to here to be committed; 0: none does
    # guarded by `mutex`
    mutex_t mutex
    Waiter *newest
    uint32_t waiting
    uint64_t committed               # a majority has all entries up to here
    uint64_t timeout_ms              # how long a commit waits for a majority
    int wake_fd                      # of an eventfd: readable when there are new entries to send; -1: none
    uint32_t is_awake                # atomic; the reader of wake_fd clears it

cdef Quorum *quorum_new(uint64_t timeout_ms) noexcept nogil            # NULL: no memory
cdef void quorum_free(Quorum *quorum) noexcept nogil                   # nobody may wait any more
# Returns 0 once the commit is on the disks of a majority, which need not include this node; otherwise its status.
cdef int quorum_wait(Quorum *quorum, Log *log, uint64_t index, uint64_t end_lsn) noexcept nogil
# Wakes the waiters whose index is in (after, until], with this outcome.
cdef void quorum_resolve(Quorum *quorum, uint64_t after, uint64_t until, int outcome) noexcept nogil
cdef uint32_t quorum_waiting(Quorum *quorum) noexcept nogil            # the number of waiters
