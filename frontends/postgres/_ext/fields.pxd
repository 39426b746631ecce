# Values in messages; see fields.pyx.
cimport cython

cdef class _Converters:
    cdef bytes codes, sizes
    cdef tuple functions


@cython.final
cdef class RowWriter(_Converters):
    cdef object zone_now, zone       # the second is what the first has given, during one write()
    cdef bytes watched
    cdef object nul_found
    cpdef write(self, bytearray out, list rows)
    cdef int put(self, bytearray out, Py_ssize_t column, object value) except -1
    cdef int put_text(self, bytearray out, Py_ssize_t column, char code, int scale, object value) except -1


@cython.final
cdef class ValueReader(_Converters):
    cdef object decoded
    cpdef list read(self, list raw)
    # The same for the `values` of a Bind that has one for each parameter.
    cpdef list read_bound(self, bytes values)
    cdef object value(self, Py_ssize_t index, const char *data, Py_ssize_t size)


cdef struct Span:
    const char *data
    Py_ssize_t size


cdef struct Bind:
    Span portal, statement, formats, result_formats
    Span values                      # each after its size
    Py_ssize_t count


cdef char *grown(bytearray out, Py_ssize_t size) except NULL
cdef void store(char *target, long long number, int size) noexcept
cdef long long load(const char *source, int size) noexcept
cdef int digits_of(long long number, char *end) noexcept
# Whether these bytes are the body of a Bind.
cdef bint parse_bind(const char *at, const char *end, Bind *bind) noexcept


cdef inline bytes bytes_of(Span span):
    return span.data[:span.size]
