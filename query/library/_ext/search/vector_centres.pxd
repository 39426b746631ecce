"""The centres of a set, as searches need them."""


cdef class Centres:
    cdef Codec codec
    cdef bytes points
    cdef bytes rotated               # a float for each bit of a code, for each centre
    cdef double spread
    cdef readonly Py_ssize_t count, nbytes
