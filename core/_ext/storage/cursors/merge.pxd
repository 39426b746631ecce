# The merging cursor: all versions of its sources in (key, ts descending) order. The sources are memtables, level-0
# tables and one cursor per deeper level, over all partitions.
from libc.stddef cimport size_t


# Takes ownership of the cursors in `sources`: they are freed with the merge, or at once if it returns NULL. A single
# source is returned as it is. If two sources have the same (key, ts), the one with the smaller index wins.
cdef Cursor *merge_cursor(Cursor **sources, size_t count) noexcept nogil
cdef bint is_merge_cursor(const Cursor *cursor) noexcept nogil
# Declares, before the first seek, that only keys between these bounds matter, so that comparisons can skip the bounds'
# common prefix. Does nothing if the cursor is not a merge.
cdef void merge_set_bounds(Cursor *cursor, const char *start, size_t start_size, const char *stop,
                           size_t stop_size) noexcept nogil
