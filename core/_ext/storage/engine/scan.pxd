# Scans: an iterator of rows over a range, at one timestamp.
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, RangeTombstone
from phantomdb.core._ext.storage.tree cimport ReadCursor, View
from phantomdb.core._ext.storage.concurrency cimport WriteSet

cdef struct Row:                     # offsets into the buffer of a Scan
    size_t key_offset
    size_t value_offset
    uint32_t key_size
    uint32_t value_size


cdef class Scan:
    cdef Engine engine
    cdef View *view                  # pinned: tables and memtables of the moment the scan began
    cdef ReadCursor *cursor
    cdef char *buffer
    cdef size_t buffer_size
    cdef size_t buffer_capacity
    cdef Row *rows
    cdef uint32_t row_count
    cdef uint32_t row_next
    cdef uint32_t row_goal           # rows of the next refill: grows from small to large
    cdef uint64_t remaining          # of the limit
    cdef bint is_filling             # a thread is inside refill(), perhaps without the GIL
    cdef bint is_at_end              # no refill will bring more rows
    cdef WriteSet *own               # the transaction's writes; NULL if none is in the range
    cdef uint64_t own_sequence       # its last write when the scan began
    cdef list pages                  # for each group that has rows of the range, what fetches them; else None
    cdef uint32_t token              # of the guard, while the cursor moves
    cdef object owner                # snapshot or transaction that must stay open; None for a keyspace
    cdef int refill(self) except -1
    # Skips up to `count` rows without copying them, and returns how many. The cursor is then on the last of them.
    cdef int64_t skip_rows(self, uint64_t count) except -1
    cdef object take_row(self)
    cdef int fill(self) noexcept nogil
    cdef int append_row(self) noexcept nogil
    cdef void learn_gap(self) noexcept nogil
    cdef void set_own_writes(self, WriteSet *own) noexcept nogil         # before the first row
    cdef void release(self) noexcept
    cdef int gather(self) noexcept nogil

# Starts a scan between two internal keys in a run of partitions, without asking other nodes.
cdef Scan open_local_scan(Engine engine, bytes start, bytes stop, bint reverse, uint64_t snapshot, uint32_t first,
                          uint32_t count, bint is_short)
# Starts a scan of [start, stop) in the keyspace of `prefix` at `snapshot` (0: the newest). `extra` (NULL
# or owned by the scan from here on) is an additional source, newer than all others.
cdef Scan open_scan(Engine engine, uint8_t prefix, object start, object stop, bint reverse, object limit,
                    uint64_t snapshot, Cursor *extra, const RangeTombstone *extra_tombstones,
                    size_t extra_tombstone_count)
