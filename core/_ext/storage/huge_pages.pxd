"""Memory that the system can back with a huge page."""
from libc.stddef cimport size_t
from posix.mman cimport MAP_ANONYMOUS, MAP_FAILED, MAP_PRIVATE, PROT_READ, PROT_WRITE, mmap, munmap

from phantomdb.core._ext.support cimport HUGE_PAGE_BYTES


# Maps 2 MiB aligned to 2 MiB, or gives NULL. It maps twice as much and keeps the highest aligned part, which mostly
# adjoins the one before: the system then counts both as one mapping.
cdef inline char *map_aligned_page() noexcept nogil:
    cdef size_t size = HUGE_PAGE_BYTES, after
    cdef char *start = <char *> mmap(NULL, 2 * size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    if start == <char *> MAP_FAILED:
        return NULL
    after = <size_t> start % size
    munmap(start, size - after)
    start += size - after
    if after:
        munmap(start + size, after)
    return start
