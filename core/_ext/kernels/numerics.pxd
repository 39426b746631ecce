# Numerics between the row executor's scans, kernels and sums.
cimport cython
from libc.stddef cimport size_t

cdef extern from *:
    """
    typedef __int128 phantomdb_int128 __attribute__((aligned(8)));
    """
    ctypedef long long int128 "phantomdb_int128"


@cython.final
cdef class Numeric:
    cdef int128 digits
    cdef int scale
    cdef bint is_wide
    cdef object made                 # its Decimal; None: nobody has needed it

    cdef object decimal(self)


# The value that a record has in these bytes: a Numeric, or a Decimal if it is wide.
cdef object stored_numeric(const char *p, size_t size)
