# Cuts the memtables at a position of the log. See take_back.pyx.
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.engine cimport Engine

# Removes writes newer than `after` from all memtables. The caller holds the commit lock and has cut the log. After a
# failure (NO_MEMORY) the view is unchanged.
cdef int take_back(Engine engine, uint64_t after) noexcept nogil
# Leaves no immutable memtable with entries from both sides of `after`. The lock and a failure are as above.
cdef int set_apart(Engine engine, uint64_t after) noexcept nogil
