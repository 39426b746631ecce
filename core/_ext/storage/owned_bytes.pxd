# A copy of bytes that must outlive a cursor's next move. Its one owner frees `data`.
from libc.stddef cimport size_t
from libc.stdlib cimport malloc, realloc
from libc.string cimport memcmp, memcpy

from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, fail

cdef struct OwnedBytes:
    char *data                       # NULL until the first owned_set
    size_t size
    size_t capacity

# Copies the bytes, leaving room for one more so that key_after never allocates.
cdef inline int owned_set(OwnedBytes *owned, const char *data, size_t size) noexcept nogil:
    cdef size_t capacity
    cdef char *grown
    if size + 1 > owned.capacity:
        capacity = (size + 1) * 2
        grown = <char *> realloc(owned.data, capacity)
        if grown == NULL:
            return fail(NO_MEMORY, "no memory for a copy of a row", NULL, NO_OFFSET)
        owned.data = grown
        owned.capacity = capacity
    if size:
        memcpy(owned.data, data, size)
    owned.size = size
    return 0

cdef inline bint owned_equals(const OwnedBytes *owned, const char *data, size_t size) noexcept nogil:
    return owned.size == size and memcmp(owned.data, data, size) == 0

# The smallest key after this one: the same key with a zero byte appended. Its size is owned.size + 1.
cdef inline const char *key_after(OwnedBytes *owned) noexcept nogil:
    owned.data[owned.size] = 0
    return owned.data

# Allocates a copy of `source`, which may be NULL. Returns 0 or NO_MEMORY.
cdef inline int copy_bytes(const char *source, size_t size, char **out, size_t *out_size) noexcept nogil:
    out_size[0] = size
    if source == NULL:
        return 0
    out[0] = <char *> malloc(size + 1)
    if out[0] == NULL:
        return NO_MEMORY
    memcpy(out[0], source, size)
    return 0
