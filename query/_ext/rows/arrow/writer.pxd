# Arrow columns as the bytes that records hold; see writer.pyx.
cimport cython
from libc.stdint cimport int64_t, uint8_t

from phantomdb.core._ext.codec cimport Buffer, ValueBytes
from phantomdb.query._ext.rows cimport RowValues

cdef struct Input:
    int form
    int scale
    int64_t offset
    const uint8_t *validity          # NULL: no value is NULL
    const char *values               # or offsets
    const char *data


@cython.final
cdef class ArrowInput:
    cdef int kind
    cdef int64_t count
    cdef tuple capsules              # which keep `input` alive
    cdef Input input
    cdef RowValues values
    cdef ArrowInput elements        # of arrays
    cdef ArrowInput scales          # of numerics that differ in theirs
    cdef Buffer digits
    # These return False for NULL. The bytes of a value that is no array are there until the next call.
    cdef bint get(self, int64_t row, ValueBytes *value) except -1
    cdef bint get_span(self, int64_t row, int64_t *start, int64_t *stop) except -1
    cdef int rescale(self, int64_t row, ValueBytes *value) except -1
    cdef object value(self, int64_t row)
