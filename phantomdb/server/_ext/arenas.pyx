"""A server's allocator for the arenas of Python's objects and the chunks of its stack.

A request touches objects all over the heap, and a virtual machine is slow to translate the address of each small page.
So arenas lie in huge pages, two in each.

Python has the frames of a thread in chunks of 16 KiB. It maps a chunk when a call needs one, and unmaps it when that
call returns. A statement with functions and triggers crosses such a border many times, and each crossing costs as much
as a hundred calls. So some free chunks are kept, and for the same reason some free arenas.
"""
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport map_aligned_page
from phantomdb.core._ext.support cimport HUGE_PAGE_BYTES, advise_huge_pages, cas_ptr, swap_ptr

cdef extern from "Python.h":
    ctypedef struct PyObjectArenaAllocator:
        void *ctx
        void *(*alloc)(void *context, size_t size) noexcept nogil
        void (*free)(void *context, void *address, size_t size) noexcept nogil
    void PyObject_GetArenaAllocator(PyObjectArenaAllocator *allocator) noexcept
    void PyObject_SetArenaAllocator(PyObjectArenaAllocator *allocator) noexcept

cdef enum:
    CHUNK_BYTES = 1 << 14
    ARENA_BYTES = 1 << 20
    KEPT = 16                        # of each size

cdef PyObjectArenaAllocator inner    # Python's own, which maps and unmaps
cdef void *chunks[KEPT]              # NULL: the place is free
cdef void *arenas[KEPT]


cdef inline void **kept_of(size_t size) noexcept nogil:
    if size == CHUNK_BYTES:
        return chunks
    return &arenas[0] if size == ARENA_BYTES else <void **> NULL


cdef void *take(void *context, size_t size) noexcept nogil:
    cdef void **kept = kept_of(size)
    cdef char *block
    cdef int place
    if kept != NULL:
        for place in range(KEPT):
            if (block := <char *> swap_ptr(&kept[place], NULL)) != NULL:
                return block
    if size != ARENA_BYTES or (block := map_aligned_page()) == NULL:
        return inner.alloc(context, size)
    advise_huge_pages(block, HUGE_PAGE_BYTES)
    give_back(context, block + size, size)
    return block


cdef void give_back(void *context, void *address, size_t size) noexcept nogil:
    cdef void **kept = kept_of(size)
    cdef int place
    if kept != NULL:
        for place in range(KEPT):
            if cas_ptr(&kept[place], NULL, address):
                return
    inner.free(context, address, size)


def manage_arenas():
    cdef PyObjectArenaAllocator outer
    if inner.alloc == NULL:
        PyObject_GetArenaAllocator(&inner)
        outer = PyObjectArenaAllocator(inner.ctx, take, give_back)
        PyObject_SetArenaAllocator(&outer)
