# Values as PostgreSQL's clients send them; see field_reader.pyx.
cimport cython

from phantomdb.core._ext.codec cimport Buffer

@cython.final
cdef class FieldReader:
    cdef readonly int code
    cdef int kind
    cdef long long size, limit
    cdef object function
    cdef FieldReader element
    cdef object value(self, const char *data, Py_ssize_t size)
    cdef bint is_text(self, const char *data, Py_ssize_t size) noexcept
    cdef bint put(self, const char *data, Py_ssize_t size, Buffer *out) except -1
    cdef bint put_numeric(self, const char *text, Py_ssize_t size, Buffer *out) except -1
    cdef bint put_groups(self, const char *data, Py_ssize_t size, Buffer *out) except -1
    cdef bint put_container(self, const char *data, Py_ssize_t size, Buffer *out) except -1
    cdef bint put_element(self, const char *data, Py_ssize_t size, Buffer *out, size_t start, Buffer *ends) except -1
    cdef bint put_list(self, const char *at, const char *end, Buffer *out, Buffer *ends) except -1
    cdef bint put_array(self, const char *at, const char *end, Buffer *out, Buffer *ends) except -1


@cython.final
cdef class ValueReader:
    cdef tuple fields
    cpdef list read(self, list raw)
    # The same for the `values` of a Bind that has one for each parameter.
    cpdef list read_bound(self, bytes values)
