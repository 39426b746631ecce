# The memory and the temporary files of one collection of rows; see holding.pyx.
cimport cython
from libc.stdint cimport int64_t

cdef class Holding:
    cdef str purpose
    cdef Py_ssize_t used, granted
    cdef object claim                # None: it has been too small to ask for one
    # Counts more bytes. False: they exceed what the budget gives, so the caller must spill.
    cdef bint take(self, Py_ssize_t size) except -1
    # Counts bytes that cannot be spilled, or raises OutOfQueryMemory.
    cdef int require(self, Py_ssize_t size) except -1
    cdef int release(self) except -1
    cdef object claimed(self)

@cython.final
cdef class SpillFile:
    cdef object claim
    cdef int descriptor
    cdef bytearray pending           # what follows the first `written` bytes
    cdef int64_t written, counted
    cdef unsigned int read_count
    cdef void *mapping
    cdef size_t mapped_size
    # Returns the size of the file afterwards.
    cpdef int64_t append(self, bytes data) except -1
    cpdef bytes read(self, int64_t start, int64_t stop)
    cdef int count(self, int64_t size) except -1
    cdef int flush(self) except -1
    # Extends the file with zeros, and maps it. Earlier addresses become invalid.
    cdef void *mapped(self, size_t size) except NULL

# About how much memory a value takes, with all that it contains.
cpdef Py_ssize_t size_of(object value) except -1
# The memory of the rows that are written or read at a time.
cdef Py_ssize_t batch_bytes() noexcept
