# Sorting the nodes of an arena, before they enter its skip list.
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t

# Fills `links` with a chain of `count` nodes from `first` on, sorted by their keys, which differ. False: no memory.
cdef bint sort_nodes(const char *arena, uint32_t first, size_t count, uint32_t *links) noexcept nogil
