"""Documents and arrays that stay bytes until an expression reads them.

    SELECT * FROM event WHERE data ->> 'kind' = 'mail' ORDER BY at LIMIT 20

Decoding a document takes far longer than reading its row. Here the condition decodes one member of each, the sort none,
and only 20 are decoded whole. Assembly (core/query/rows/parts.py) knows which slots of a frame may hold such bytes.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE

from ..values.document cimport document_members
from ..values.objects cimport json_null
from ..values.record cimport value_to_python
from .row_expressions cimport RowExpression


@cython.final
@cython.no_gc
cdef class _Undecoded:
    cdef int kind
    cdef bytes data                  # None: it has been decoded
    cdef object decoded

    cdef object whole(self):
        if self.data is not None:
            self.decoded = value_to_python(self.kind, PyBytes_AS_STRING(self.data), PyBytes_GET_SIZE(self.data))
            self.data = None
        return self.decoded


cdef object undecoded(int kind, const char *p, size_t size):
    cdef _Undecoded value = _Undecoded.__new__(_Undecoded)
    value.kind, value.data = kind, PyBytes_FromStringAndSize(p, size)
    return value


@cython.final
cdef class DecodedValue(RowExpression):
    """The row's value at `position`, which may not be decoded yet."""

    cdef readonly Py_ssize_t position

    def __init__(self, Py_ssize_t position):
        self.position = position

    cdef object value(self, object row):
        cdef object value = row[self.position]
        return (<_Undecoded> value).whole() if type(value) is _Undecoded else value


@cython.final
cdef class DecodedMembers(RowExpression):
    """DecodedValue for jsonb, but an object may lack the members that `names` does not give. NULL: all are wanted."""

    cdef Py_ssize_t position
    cdef RowExpression names

    def __init__(self, Py_ssize_t position, RowExpression names not None):
        self.position, self.names = position, names

    cdef object value(self, object row):
        cdef object value = row[self.position]
        cdef bytes data
        if type(value) is not _Undecoded:
            return value
        if (data := (<_Undecoded> value).data) is None or (names := self.names.value(row)) is None:
            return (<_Undecoded> value).whole()
        value = document_members(PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), names)
        return json_null() if value is None else value
