# Groups documents by one value, with sums and counts of numbers.
from libc.stdint cimport int64_t
from libc.stddef cimport size_t

from phantomdb.query._ext.rows.spilling cimport Holding
from phantomdb.query._ext.values cimport FieldPath
from phantomdb.core._ext.codec cimport Buffer

cdef struct GroupState:              # what one accumulator has gathered
    int64_t whole
    double real
    int64_t count                    # of numbers
    bint is_real
    bint is_long                     # one of the numbers is

cdef class Grouping(Holding):
    cdef FieldPath key_path
    cdef list paths                  # FieldPath of each accumulator, None: it adds 1
    cdef dict numbers                # normalized key -> number of the group
    cdef list keys                   # first value of each group, encoded
    cdef Buffer states               # GroupState of each group and accumulator
    cdef int add(self, const char *fields, size_t size) except -1
