# See mutex.pyx.
cimport cython
from cpython.pythread cimport PyThread_type_lock

@cython.final
cdef class Mutex:
    cdef PyThread_type_lock lock
    cdef bint is_held
    cpdef bint acquire(self, bint blocking=*) noexcept
    cpdef int release(self) except -1
