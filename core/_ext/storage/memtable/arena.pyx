"""The mappings of memtables: zeroed, and without cost until it is touched.

Steady writes fill one arena after the other, and the system's first touch of a page can cost a fifth of the write
that needs it: a virtual machine may have to get the page from its host. So the process keeps the large arena that was
freed last for the next memtable, as long as it has another one in use.
"""
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t
from libc.string cimport memset
from posix.mman cimport MAP_ANONYMOUS, MAP_FAILED, MAP_NORESERVE, MAP_PRIVATE, PROT_READ, PROT_WRITE, mmap, munmap

from phantomdb.core._ext.support cimport (HUGE_PAGE_BYTES, add_u32, advise_huge_pages, load_u32, store_u32, sub_u32,
                                          swap_ptr)

cdef enum:
    LARGE_BYTES = 2 * HUGE_PAGE_BYTES
    MOST_SPARE_BYTES = 33 * HUGE_PAGE_BYTES

cdef void *_spare = NULL             # atomic; all zero but for its first word, which has its size
cdef uint32_t _large_count = 0       # atomic; of arenas in use
cdef uint32_t _shares = 0            # atomic; other processes may still read an arena that this one frees


cdef char *arena_map(size_t size) noexcept nogil:
    cdef void *arena
    if size < LARGE_BYTES:
        return <char *> _map(size)
    arena = swap_ptr(&_spare, NULL)
    if arena != NULL and (<size_t *> arena)[0] == size:
        (<size_t *> arena)[0] = 0
    else:
        _unmap_spare(arena)
        arena = _map(size)
        if arena == NULL:
            return NULL
        # Fewer faults and TLB misses, but not for the start: zeroing it would cost a small database more than it gains.
        advise_huge_pages(<char *> arena + HUGE_PAGE_BYTES, size - HUGE_PAGE_BYTES)
    add_u32(&_large_count, 1)
    return <char *> arena


cdef void arena_adopt(size_t size) noexcept nogil:
    store_u32(&_shares, 1)
    _unmap_spare(swap_ptr(&_spare, NULL))
    if size >= LARGE_BYTES:
        add_u32(&_large_count, 1)


cdef void arena_unmap(char *arena, size_t size, size_t used) noexcept nogil:
    if LARGE_BYTES <= size <= MOST_SPARE_BYTES and load_u32(&_large_count) > 1 and not load_u32(&_shares):
        memset(arena, 0, used)
        (<size_t *> arena)[0] = size
        _unmap_spare(swap_ptr(&_spare, arena))
    else:
        munmap(arena, size)
    if size >= LARGE_BYTES and sub_u32(&_large_count, 1) == 1:
        _unmap_spare(swap_ptr(&_spare, NULL))


cdef void *_map(size_t size) noexcept nogil:
    cdef void *mapping = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)
    return NULL if mapping == MAP_FAILED else mapping


cdef void _unmap_spare(void *arena) noexcept nogil:
    if arena != NULL:
        munmap(arena, (<size_t *> arena)[0])
