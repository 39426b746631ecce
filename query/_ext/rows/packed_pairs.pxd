# Pairs of key and value in one buffer: (size of the key, size of the value, key, value), with sizes of 32 bits.
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer

cdef class PackedPairs:
    cdef Buffer bytes
    cdef readonly size_t count
    cdef size_t last                 # offset of the pair added last
    cdef bint is_ordered             # the pairs came in the order of their keys
    cdef const char **order          # [count] after sort(), unless they came in order
    cdef size_t taken                # pairs that take() has returned
    cdef size_t taken_bytes
    cdef int append(self, const char *key, size_t key_size, const char *value, size_t value_size) noexcept nogil
