# The read cursor turns versions into rows, in either direction. At snapshot s, a key's row is its newest version with
# ts <= s, unless that is a delete or is hidden by a range tombstone with ts <= s.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, DeadKeys, RangeTombstone, Watermarks

cdef struct ReadCursor:
    # current row; borrowed until the next move
    const char *key
    const char *value
    uint32_t key_size
    uint32_t value_size
    uint64_t ts
    int kind                         # KIND_PUT or KIND_POINTER
    DeadKeys dead                    # the dead keys passed; the caller sets the gaps that may be skipped
    uint64_t watermark_ts            # set by the caller: older versions are not rows (watermarks.pxd)

# Takes ownership of `source`. The tombstones are those of `view`, which may be NULL, and those given. What they point
# to must outlive the cursor. Bounds are copied: start inclusive, stop exclusive, NULL = open.
cdef ReadCursor *read_cursor_new(Cursor *source, uint64_t snapshot, const View *view, const RangeTombstone *tombstones,
                                 size_t tombstone_count, const char *start, size_t start_size,
                                 const char *stop, size_t stop_size, bint reverse) noexcept nogil
# 1: the next row is current, 0: end, < 0: status.
cdef int read_cursor_next(ReadCursor *cursor) noexcept nogil
# After the last row: adds what the reader has learned about its range, if that is worth keeping.
cdef void read_cursor_add_watermark(const ReadCursor *cursor, Watermarks *watermarks) noexcept nogil
cdef void read_cursor_free(ReadCursor *cursor) noexcept nogil
