# A list of rows that spills; see spool.pyx.
cimport cython


@cython.final
cdef class Spool(Holding):
    cdef list rows                   # that follow the first `stored`
    cdef Py_ssize_t stored
    cdef SpillCodec codec
    cdef SpillFile file              # None: all rows are in memory
    cdef object starts, offsets      # the first row and byte of each batch, and the ends
    cdef dict cached                 # batches by their number, the last used one last
    cdef Py_ssize_t cached_bytes
    cdef list batch                  # the last that at() has used
    cdef Py_ssize_t batch_start
    cpdef int append(self, object row) except -1
    cdef Py_ssize_t count(self) noexcept
    cdef object at(self, Py_ssize_t index)
    # The spool, or a plain list of its rows if they are too few to be counted.
    cpdef object contents(self)
    cdef int spill(self) except -1
    cdef int write(self, list rows) except -1
    cdef list load(self, Py_ssize_t number)

# Spool(purpose), but faster.
cdef Spool new_spool(str purpose)
