# The cursor over sorted tables.
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor

# A cursor over `count` tables with ascending, disjoint key ranges (one table, or a whole level). It
# borrows the array and the tables: the view or the handles that own them must outlive it. `fill_cache`:
# how many blocks it may add to the cache (scans stay small); blocks beyond that are read into a frame of
# its own, with `readahead_bytes` per read (0: a block at a time). NULL: no memory.
# A move that returns 0 or a status invalidates the position: the next move must be a seek.
cdef Cursor *tables_cursor(Table **tables, size_t count, uint32_t fill_cache, size_t readahead_bytes) noexcept nogil
# A cursor over one table, which it retains.
cdef Cursor *own_table_cursor(Table *table, size_t readahead_bytes) noexcept nogil
