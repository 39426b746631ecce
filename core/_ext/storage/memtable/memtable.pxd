# Memtable: the newest writes, ordered, in one arena. One writer at a time, any number of readers.
#
#   arena (one mapping, 32-bit offsets / 8)
#   +-------+---------------+---------------+---------+---- - - -
#   | hash  | node, version | node, version | version | free
#   +-------+---------------+---------------+---------+---- - - -
#
#   skip list over keys              order: scans, flush; it takes in new keys only when a cursor seeks
#   hash table over keys, chained    point reads and new versions: one probe instead of 20 cache misses
#   from each key: its versions      newest first
#
# A hash slot is 64 bits: the chain's head and a 32-bit set of tags that tells most absent keys
# without touching a node.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, RangeTombstone, TombstoneIndex, TombstoneSearch, VersionRef
from phantomdb.core._ext.support cimport mutex_t

cdef enum:
    MEMTABLE_MAX_HEIGHT = 12
    MEMTABLE_MIN_CAPACITY = 4096     # smaller capacities are raised to this

cdef struct Memtable:
    uint32_t references              # atomic
    char *arena                      # mapping of `capacity` bytes
    uint64_t capacity
    uint64_t used                    # atomic; bytes handed out
    uint64_t *slots                  # hash table, inside the arena
    uint32_t slot_mask
    uint32_t head                    # offset / 8 of the head node
    uint32_t height                  # atomic; tallest node so far
    uint64_t entry_count             # atomic
    uint64_t min_ts                  # written by the writer, read after the memtable is immutable
    uint64_t max_ts                  # atomic
    uint64_t random_state
    uint64_t links_left              # links budgeted but not used
    uint64_t first_log_segment       # oldest log segment that holds one of its writes; set by the engine
    uint64_t first_value_file        # oldest value-log file it points into; kept by the engine
    uint64_t value_bytes             # of all the values it points to; kept by the engine
    RangeTombstone *tombstones       # atomic pointer to an array, replaced as a whole when one is added
    uint32_t tombstone_count         # atomic; store order: array first, then count
    TombstoneIndex *tombstone_index  # atomic; stored after the count
    uint32_t arrived                 # atomic; the newest node, 0 if there is none
    uint32_t linked                  # atomic; the newest node that is in the skip list, as all older ones are
    # used only by the writer
    uint32_t tombstone_capacity      # of `tombstones`
    void *tombstone_arrays           # all arrays allocated so far, chained; freed with the memtable
    size_t map_bytes                 # size of the mapping; 0: the arena came from calloc
    uint64_t key_count
    # guarded by order_mutex
    mutex_t order_mutex
    uint32_t last                    # offset / 8 of the node linked last, 0 when the splice is unknown
    uint32_t splice[MEMTABLE_MAX_HEIGHT]   # the nodes before `last`'s successor, by level

cdef Memtable *memtable_new(uint64_t capacity) noexcept nogil          # one reference; NULL: no memory
cdef Memtable *memtable_retain(Memtable *memtable) noexcept nogil
cdef void memtable_release(Memtable *memtable) noexcept nogil
# Arena bytes to budget for an entry. The sum over all entries is an upper bound of what they take.
cdef size_t memtable_entry_bytes(size_t key_size, size_t value_size) noexcept nogil
# The caller holds the commit lock and made sure that the entry fits (else TOO_LARGE). `ts` is not
# older than any version of the key that is here already (else INVALID). Equal (key, ts): the later call wins.
cdef int memtable_insert(Memtable *memtable, const char *key, size_t key_size, uint64_t hash_value, uint64_t ts,
                         int kind, const char *value, size_t value_size) noexcept nogil
cdef int memtable_add_tombstone(Memtable *memtable, const char *start, size_t start_size, const char *stop,
                                size_t stop_size, uint64_t ts) noexcept nogil
cdef int memtable_find_tombstones(Memtable *memtable, TombstoneSearch *search) noexcept nogil   # as tombstones_find
# 1: newest version with ts <= snapshot in `out` (may be a delete), borrowed while the memtable lives. 0: none.
cdef int memtable_get(Memtable *memtable, const char *key, size_t key_size, uint64_t hash_value,
                      uint64_t snapshot, VersionRef *out) noexcept nogil
cdef void memtable_prefetch(Memtable *memtable, uint64_t hash_value) noexcept nogil
# Retains the memtable. The cursor meets all keys that were inserted before its last seek, and perhaps later ones.
cdef Cursor *memtable_cursor(Memtable *memtable) noexcept nogil
# Brings all keys so far into the skip list, as each seek does. Any thread may call it; it needs no GIL and cannot fail.
cdef void memtable_order(Memtable *memtable) noexcept nogil

cdef class MemtableHandle:           # Python wrapper for flush and tests; owns one reference
    cdef Memtable *memtable
    @staticmethod
    cdef MemtableHandle wrap(Memtable *memtable)                       # retains
