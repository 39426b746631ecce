# Which hash slot a sharded key lies in.
from libc.stdint cimport uint8_t, uint32_t
from libc.stddef cimport size_t

cimport cython

from phantomdb.core._ext.codec cimport KeyColumn

cdef enum:
    MAX_COLUMNS = 128

@cython.final
cdef class Rule:
    cdef KeyColumn columns[MAX_COLUMNS]
    cdef uint32_t hashed[MAX_COLUMNS]        # positions of columns, in the order of hashing
    cdef uint8_t wrapped[MAX_COLUMNS]        # the kind of the value inside a wrapped column; else 0
    cdef uint32_t count, hashed_count
    cdef Rule for_nulls                      # of the keys that have NULL in one of these columns; None: this one
    cdef Py_ssize_t measure(self, const char *key, size_t size, uint32_t *hash_prefix) except -1
