# A numeric as an integer and a scale.
cimport cython
from libc.stddef cimport size_t

cdef extern from *:
    """
    typedef __int128 phantomdb_int128 __attribute__((aligned(8)));
    """
    ctypedef long long int128 "phantomdb_int128"

cdef enum:
    NARROW_DIGITS = 37               # and the largest scale of a Numeric that is not wide


@cython.final
cdef class Numeric:
    cdef int128 digits
    cdef int scale
    cdef bint is_wide
    cdef object made                 # its Decimal; None: nobody has needed it

    cdef object decimal(self)


cdef Numeric narrow(int128 digits, int scale)
# The decimal that a record has in these bytes. None: they are not an integer of 64 bits with a narrow scale.
cdef Numeric stored_numeric(const char *p, size_t size)
