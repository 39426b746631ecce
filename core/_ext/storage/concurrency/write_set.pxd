# Write set: the own writes of one transaction, in call order for commit and in key order for its reads.
#
#   payload   | put a | put b | delete a | put c | ...       what commit appends to the log, as it is
#               seq 1   seq 2     seq 3    seq 4
#                                    ^ indexed_bytes
#   index     memtable of the operations before indexed_bytes, with ts = sequence number
#   undone    (2, 4]: sequence numbers that were rolled back, but are still in the index or a run
#   runs      sorted files (runs.pxd): payload and index go there when they are full
#
# Writing only appends to the payload. The index is made by the first read that needs it and catches
# up at each later one, so a transaction that only writes, or writes a few dozen keys, has none.
#
# One thread at a time (the transaction's lock). Sequence numbers grow in call order: 1, 2, 3 ... until a rollback.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, Gaps, RangeTombstone, VersionRef
from phantomdb.core._ext.storage.memtable cimport Memtable

cdef enum:
    # charged against the limit for each operation besides its encoded bytes: its nodes in the index
    WRITE_SET_OPERATION_BYTES = 64
    # up to here a filter, and a walk over the payload for the keys that pass it, are cheaper than an index
    WRITE_SET_LINEAR_OPERATIONS = 48
    WRITE_SET_FILTER_WORDS = 16
    WRITE_SET_FIRST_INDEX_BYTES = 16384
    # Keys of one table or index share a prefix of this length, their area: the keyspace's prefix and an id.
    WRITE_SET_AREA_BYTES = 5
    WRITE_SET_AREAS = 8

    # a Step records an offset of the payload and its sequence number at this interval
    WRITE_SET_STEP_BYTES = 65536

cdef struct Step:                    # the operation at `offset`; the following ones are numbered consecutively
    size_t offset
    uint64_t sequence
    uint64_t count                   # operations before it

cdef struct Undone:                  # rolled back: after < sequence <= until
    uint64_t after
    uint64_t until

cdef struct WriteSet:
    size_t limit_bytes               # of payload_size + operation_count * WRITE_SET_OPERATION_BYTES; constant
    char *payload                    # encoded operations (batch.pxd); NULL before the first
    size_t payload_size
    size_t payload_capacity
    uint64_t operation_count
    uint64_t last_sequence
    Step *steps                      # ascending; without one at 0 the payload begins with sequence 1
    size_t step_count
    size_t step_capacity
    size_t next_step                 # the first operation from this offset on gets a step
    Memtable *index                  # NULL until a read needs it
    size_t indexed_bytes             # prefix of the payload that is in the index
    uint64_t indexed_sequence        # of its last operation
    size_t indexed_steps             # steps in that prefix
    Undone *undone                   # ascending, disjoint
    size_t undone_count
    size_t undone_capacity
    Gaps *gaps                       # ranges that its own reads found empty; NULL: none known
    const RunFolder *folder          # NULL: writes over the limit are refused
    Runs *runs                       # NULL: all is in memory
    uint64_t spilled_count           # operations that are only in runs
    uint64_t areas[WRITE_SET_AREAS]  # the prefixes of the keys written so far
    size_t largest[WRITE_SET_AREAS]  # per area: offset of its largest key in the payload
    uint32_t largest_size[WRITE_SET_AREAS]       # 0: not known
    uint32_t area_count              # WRITE_SET_AREAS + 1: too many to track
    bint has_range_deletes           # including rolled-back ones
    uint64_t filter[WRITE_SET_FILTER_WORDS]      # a bit for the key of each of the first linear operations

cdef WriteSet *write_set_new(size_t limit_bytes, const RunFolder *folder) noexcept nogil           # NULL: no memory
cdef void write_set_free(WriteSet *write_set) noexcept nogil           # NULL is fine; open cursors live on
# Empties the set and keeps its memory for the next transaction. False: it is too large to keep, and should be freed.
cdef bint write_set_clear(WriteSet *write_set) noexcept nogil
# Copies key and value. A KIND_DELETE has value_size 0; for a KIND_RANGE_DELETE the key is the start and the value the
# stop (exclusive). TOO_LARGE: over the limit, and nothing was added. It may release the GIL to write a run.
cdef int write_set_add(WriteSet *write_set, int kind, uint32_t hash_prefix, const char *key, size_t key_size,
                       const char *value, size_t value_size) noexcept nogil
# 1: the latest own write of this key in `out`, its ts the sequence number; a covering range delete
# that came later counts as KIND_DELETE. 0: not written here. The value is borrowed until the next
# call with this write set.
cdef int write_set_get(WriteSet *write_set, const char *key, size_t key_size, uint64_t hash_value,
                       VersionRef *out) noexcept nogil
# Whether a key with start <= key < stop may be among the puts, pointers and deletes; costs no index.
cdef bint write_set_may_have(const WriteSet *write_set, const char *start, size_t start_size, const char *stop,
                             size_t stop_size) noexcept nogil
# Whether this key is greater than all written keys of its area, and so was not written. Needs no index.
cdef bint write_set_ends_before(const WriteSet *write_set, const char *key, size_t key_size) noexcept nogil
# A cursor over the own puts, pointers and deletes: (key, sequence descending), ts = sequence. It retains its index, so
# it may outlive later writes, a rollback and the write set. It shows all earlier writes, possibly some later ones, and
# undone ones. A scan must skip the undone entries, and those with ts > the last_sequence at its start.
cdef int write_set_cursor(WriteSet *write_set, Cursor **out) noexcept nogil
# The own range deletes, ts = sequence. Borrowed until the next call with this write set that adds
# or rolls back, or as long as a cursor made after the last write lives.
cdef int write_set_tombstones(WriteSet *write_set, const RangeTombstone **out, size_t *count) noexcept nogil
# Forgets all operations added since the mark was taken. INVALID: there is no such mark (any more).
cdef int write_set_rollback(WriteSet *write_set, uint64_t mark) noexcept nogil

# A savepoint to roll back to; valid until a rollback to an earlier mark.
cdef inline uint64_t write_set_mark(const WriteSet *write_set) noexcept nogil:
    return write_set.last_sequence

# 1 + the index of the undone interval that contains this sequence number; 0 if it was not rolled back.
cdef inline size_t undone_interval(const Undone *undone, size_t count, uint64_t sequence) noexcept nogil:
    cdef size_t low = 0, high = count, middle
    while low < high:
        middle = (low + high) >> 1
        if undone[middle].until < sequence:
            low = middle + 1
        else:
            high = middle
    return low + 1 if low < count and undone[low].after < sequence else 0

cdef inline uint64_t write_set_count(const WriteSet *write_set) noexcept nogil:
    return write_set.operation_count + write_set.spilled_count

# Whether some of the writes after `mark` are in runs.
cdef inline bint write_set_is_spilled(const WriteSet *write_set, uint64_t mark) noexcept nogil:
    return write_set.runs != NULL and runs_last(write_set.runs) > mark

# The writes in memory. Borrowed until the next add; NULL and 0 when nothing was written.
cdef inline void write_set_payload(const WriteSet *write_set, const char **data, size_t *size) noexcept nogil:
    data[0] = write_set.payload
    size[0] = write_set.payload_size
