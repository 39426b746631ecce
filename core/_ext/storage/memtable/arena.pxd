# The mappings of memtables.
from libc.stddef cimport size_t

cdef char *arena_map(size_t size) noexcept nogil                              # all zero; NULL: no memory
cdef void arena_unmap(char *arena, size_t size, size_t used) noexcept nogil   # from `used` on it is still zero
# Lets arena_unmap() take a mapping of shared memory. The process keeps no spare arena from then on.
cdef void arena_adopt(size_t size) noexcept nogil
