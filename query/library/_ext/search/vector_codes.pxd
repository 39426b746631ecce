"""Centres, and the pieces in which the cache holds the codes under one of them."""
from libc.stdint cimport uint32_t

cdef enum:
    EXACT_DIMENSIONS = 32            # up to so many, the code is the vector itself


cdef class Codec:
    cdef readonly Py_ssize_t dimensions
    cdef Py_ssize_t bits             # of a code; 0: it is exact
    cdef Py_ssize_t span             # the greatest power of two among them
    cdef Py_ssize_t value_bytes, block_bytes
    cdef bytes flips                 # floats: `span` for each round of the rotation

    cdef void rotate(self, float *values) noexcept
    cdef bytes rotated(self, bytes vectors, Py_ssize_t count)
    cdef const float *floats(self, bytes vectors, Py_ssize_t count) except NULL


cdef class Piece:
    cdef uint32_t count
    cdef bytes blocks                # each: the factors of BLOCK_CODES entries, by kind, and then their codes
    cdef bytes keys
    cdef bytes key_ends              # uint32_t
    cdef readonly Py_ssize_t nbytes

    cdef bytes row_key(self, uint32_t entry)
