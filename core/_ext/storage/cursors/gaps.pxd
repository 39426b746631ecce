# Gaps: key ranges that are known to be empty. Without them, reading the first row of a queue would step over all rows
# consumed before it, whose tombstones stay in memtables and tables for a while.
#
#   keys      d d d d d d ...... d d d d L L L         d: deleted, L: a row
#   a reader  - - - learns ---> [         )            the next reader jumps to the end of the gap
#
# A gap is valid for snapshots from `since` on, until a key is written into it: gaps_cut().
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport OwnedBytes, key_after, owned_set
from phantomdb.core._ext.support cimport mutex_t

cdef enum:
    MAX_GAPS = 16
    DEAD_BEFORE_GAP = 32             # consecutive dead keys before a reader looks for a gap
    DEAD_BEFORE_LEARNING = 64        # consecutive dead keys that are worth recording as a gap

cdef struct Gap:
    char *keys                       # start, then stop
    uint32_t start_size
    uint32_t stop_size
    uint64_t since
    uint64_t start_word              # their first eight bytes, as numbers
    uint64_t stop_word

cdef struct Gaps:
    mutex_t mutex                    # for readers; writers also hold another lock, and may read without this one
    uint32_t count                   # atomic
    uint32_t next_victim
    Gap gaps[MAX_GAPS]

# The dead keys that a reader has passed since its last row.
cdef struct DeadKeys:
    Gaps *gaps                       # the gaps that it may skip; NULL: none
    uint64_t snapshot
    uint32_t count                   # keys without a row
    bint is_new                      # [start, stop) is a gap to learn
    OwnedBytes edge                  # where the reader continues
    OwnedBytes start
    OwnedBytes stop

cdef Gaps *gaps_new() noexcept nogil
cdef void gaps_free(Gaps *gaps) noexcept nogil                          # NULL is fine
cdef void gaps_clear(Gaps *gaps) noexcept nogil
# Splits the gap, if any, into which this key is written.
cdef void gaps_cut(Gaps *gaps, const char *key, size_t key_size) noexcept nogil
cdef void gaps_add(Gaps *gaps, const OwnedBytes *start, const OwnedBytes *stop, uint64_t since) noexcept nogil
# Whether a gap that is valid for `snapshot` contains the key. `edge` receives its end, or its start if `reverse`. Never
# blocks.
cdef bint gaps_find(Gaps *gaps, const char *key, size_t key_size, uint64_t snapshot, bint reverse,
                    OwnedBytes *edge) noexcept nogil
cdef void dead_keys_free(DeadKeys *dead) noexcept nogil

# Notes a key without a row. True: the reader may skip to `edge`.
cdef inline bint dead_keys_add(DeadKeys *dead, const char *key, size_t key_size, bint reverse) noexcept nogil:
    dead.count += 1
    if dead.count != <uint32_t> DEAD_BEFORE_GAP or dead.is_new:
        return False
    if owned_set(&dead.stop if reverse else &dead.start, key, key_size) < 0:
        dead.count = 0
        return False
    return dead.gaps != NULL and gaps_find(dead.gaps, key, key_size, dead.snapshot, reverse, &dead.edge)

# Notes a key with a row, or the reader's bound. dead_keys_add() then starts a new count.
cdef inline void dead_keys_end(DeadKeys *dead, const char *key, size_t key_size, bint reverse) noexcept nogil:
    cdef OwnedBytes *bound = &dead.start if reverse else &dead.stop
    if dead.count >= <uint32_t> DEAD_BEFORE_LEARNING and not dead.is_new and owned_set(bound, key, key_size) == 0:
        if reverse:                  # the gap starts after the row and ends after the first dead key passed
            key_after(&dead.start)
            dead.start.size += 1
            key_after(&dead.stop)
            dead.stop.size += 1
        dead.is_new = True
    dead.count = 0
