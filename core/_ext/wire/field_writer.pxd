# Values as PostgreSQL sends them; see field_writer.pyx.
cimport cython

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
    cpdef write(self, bytearray out, list rows)
    cdef bytes put_row(self, bytearray out, tuple row, bytes warning)
    cdef int put(self, bytearray out, FieldWriter field, object value) except -1
    cdef int put_binary(self, bytearray out, FieldWriter field, object value) except -1
    cdef int put_array(self, bytearray out, FieldWriter field, tuple items) except -1
    cdef int put_text(self, bytearray out, FieldWriter field, object value) except -1
