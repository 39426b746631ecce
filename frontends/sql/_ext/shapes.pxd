# The test by which a server finds the statement of a text with other constants; see shapes.pyx.
cimport cython

@cython.final
cdef class Shape:
    cdef list constants
    cdef readonly tuple free
    cdef object serves
    cpdef list values_of(self, list constants)
