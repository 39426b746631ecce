# The mappings of memtables.
from libc.stddef cimport size_t

cdef char *arena_map(size_t size) noexcept nogil                              # all zero; NULL: no memory
cdef void arena_unmap(char *arena, size_t size, size_t used) noexcept nogil   # from `used` on it is still zero
