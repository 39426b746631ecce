# Values in messages; see fields.pyx.

cdef class _Converters:
    cdef bytes codes, sizes
    cdef tuple functions


cdef class RowWriter(_Converters):
    cdef object zone_now, zone       # the second is what the first has given, during one write()
    cpdef write(self, bytearray out, list rows)
    cdef int put(self, bytearray out, Py_ssize_t column, object value) except -1
    cdef int put_text(self, bytearray out, Py_ssize_t column, char code, int scale, object value) except -1


cdef class ValueReader(_Converters):
    cdef object decoded
    cpdef list read(self, list raw)


cdef char *grown(bytearray out, Py_ssize_t size) except NULL
cdef void store(char *target, long long number, int size) noexcept
cdef long long load(const char *source, int size) noexcept
cdef int digits_of(long long number, char *end) noexcept
cdef tuple bind_fields(const char *at, const char *end)
