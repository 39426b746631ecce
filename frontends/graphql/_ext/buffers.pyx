# A growing array of bytes. It begins in the caller's array, and grows by Python's allocator, which the memory budget of
# a request watches. One owner, who calls buffer_free.
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.string cimport memcpy

cdef struct Buffer:
    char *data
    size_t size
    size_t capacity
    bint is_borrowed

cdef inline void buffer_init(Buffer *buffer, char *storage, size_t capacity) noexcept:
    buffer.data, buffer.size, buffer.capacity, buffer.is_borrowed = storage, 0, capacity, True

cdef inline void buffer_free(Buffer *buffer) noexcept:
    if not buffer.is_borrowed:
        PyMem_Free(buffer.data)
    buffer_init(buffer, NULL, 0)

cdef inline int buffer_grow(Buffer *buffer, size_t extra) except -1:
    cdef size_t capacity = (buffer.size + extra) * 2 + 64
    cdef char *grown = <char *> PyMem_Realloc(NULL if buffer.is_borrowed else buffer.data, capacity)
    if grown == NULL:
        raise MemoryError
    if buffer.is_borrowed and buffer.size:
        memcpy(grown, buffer.data, buffer.size)
    buffer.data, buffer.capacity, buffer.is_borrowed = grown, capacity, False
    return 0

cdef inline int buffer_reserve(Buffer *buffer, size_t extra) except -1:
    return 0 if buffer.capacity - buffer.size >= extra else buffer_grow(buffer, extra)

cdef inline int buffer_append(Buffer *buffer, const char *data, size_t size) except -1:
    if size:
        buffer_reserve(buffer, size)
        memcpy(buffer.data + buffer.size, data, size)
        buffer.size += size
    return 0

cdef inline int buffer_byte(Buffer *buffer, int byte) except -1:
    buffer_reserve(buffer, 1)
    buffer.data[buffer.size] = <char> byte
    buffer.size += 1
    return 0
