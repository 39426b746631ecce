# A transaction's own writes as a merge source: the last write of each key, stamped one above the snapshot.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, RangeTombstone

# A cursor over the transaction's current writes, all with timestamp `ts`. A key whose last write deleted it, by key or
# by range, has KIND_DELETE. If there are no writes in [start, stop), `*out` is NULL and the result is 0. The cursor
# outlives later writes, a rollback and the write set.
cdef int own_rows_cursor(WriteSet *writes, const char *start, size_t start_size, const char *stop, size_t stop_size,
                         uint64_t ts, Cursor **out) noexcept nogil
# An array of these range deletes, all stamped `ts`, followed by their keys.
cdef bytes copy_tombstones(const RangeTombstone *tombstones, size_t count, uint64_t ts)
