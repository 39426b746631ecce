"""Keeps the chunks of Python's stack for their next use.

Python has the frames of a thread in chunks of 16 KiB. It maps a chunk when a call needs one, and unmaps it when that
call returns. A statement with functions and triggers crosses such a border many times, and each crossing costs as much
as a hundred calls.
"""
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.platform cimport cas_ptr, swap_ptr

cdef extern from "Python.h":
    ctypedef struct PyObjectArenaAllocator:
        void *ctx
        void *(*alloc)(void *context, size_t size) noexcept nogil
        void (*free)(void *context, void *address, size_t size) noexcept nogil
    void PyObject_GetArenaAllocator(PyObjectArenaAllocator *allocator) noexcept
    void PyObject_SetArenaAllocator(PyObjectArenaAllocator *allocator) noexcept

cdef enum:
    CHUNK_BYTES = 16384              # the arenas of objects, which come from the same allocator, are far larger
    KEPT_CHUNKS = 16

cdef PyObjectArenaAllocator inner
cdef void *kept[KEPT_CHUNKS]         # NULL: the place is free


cdef void *take(void *context, size_t size) noexcept nogil:
    cdef void *chunk
    cdef int place
    if size == CHUNK_BYTES:
        for place in range(KEPT_CHUNKS):
            chunk = swap_ptr(&kept[place], NULL)
            if chunk != NULL:
                return chunk
    return inner.alloc(context, size)


cdef void give_back(void *context, void *address, size_t size) noexcept nogil:
    cdef int place
    if size == CHUNK_BYTES:
        for place in range(KEPT_CHUNKS):
            if cas_ptr(&kept[place], NULL, address):
                return
    inner.free(context, address, size)


def keep_stack_chunks():
    cdef PyObjectArenaAllocator outer
    if inner.alloc == NULL:
        PyObject_GetArenaAllocator(&inner)
        outer = PyObjectArenaAllocator(inner.ctx, take, give_back)
        PyObject_SetArenaAllocator(&outer)
