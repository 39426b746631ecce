# Values as PostgreSQL sends them; see field_writer.pyx.
cimport cython
from libc.stdint cimport int64_t

from phantomdb.query._ext.rows.arrow cimport ArrowInput

@cython.final
cdef class FieldWriter:
    cdef int code
    cdef long long size
    cdef object function
    cdef FieldWriter element


@cython.final
cdef class RowWriter:
    cdef tuple fields
    cdef object zone_now, zone       # the second is what the first has given, during one call
    cdef bytes watched
    cdef object nul_found
    cpdef write(self, bytearray out, rows)
    cdef bytes put_row(self, bytearray out, object rows, Py_ssize_t number, bytes warning)
    cdef inline object own_zone(self)
    cdef int put(self, bytearray out, FieldWriter field, object value) except -1
    cdef bint put_object(self, bytearray out, FieldWriter field, object value) except -1
    cdef int put_arrow(self, bytearray out, FieldWriter field, ArrowInput column, int64_t row) except -1
    cdef bint put_stored(self, bytearray out, FieldWriter field, const char *data, size_t size) except -1
