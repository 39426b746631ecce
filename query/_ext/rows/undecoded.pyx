"""Documents, arrays, uuids and numerics that stay as records have them until an expression reads them.

    SELECT * FROM event WHERE data ->> 'kind' = 'mail' ORDER BY at LIMIT 20

Decoding a document takes far longer than reading its row. Here the condition decodes one member of each, the sort none,
and only 20 are decoded whole. Assembly (query/executors/rows/parts.py) knows which slots of a frame may hold such
bytes.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t

from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.codec cimport (VALUE_ARRAY, VALUE_DECIMAL, VALUE_JSON, Container, Numeric, container_find,
                                        container_open, container_piece, document_members, is_scalar, json_null,
                                        stored_numeric, text_utf8, value_to_python)
from phantomdb.query._ext.values cimport RowExpression
from phantomdb.query._ext.rows.spilling cimport size_of

cdef enum:                           # what a step into a document meets
    FOUND, ABSENT, UNUSUAL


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

    def __sizeof__(self):
        return 64 + (size_of(self.decoded) if self.data is None else len(self.data))

    def spilled_as(self):
        return _restored, (self.kind, self.data, self.decoded)


def _restored(int kind, bytes data, decoded_value):
    return decoded_value if data is None else undecoded(kind, data, len(data))


cdef object undecoded(int kind, const char *p, size_t size):
    if kind == VALUE_DECIMAL:
        return number if (number := stored_numeric(p, size)) is not None else value_to_python(kind, p, size)
    cdef _Undecoded value = _Undecoded.__new__(_Undecoded)
    value.kind, value.data = kind, PyBytes_FromStringAndSize(p, size)
    return value


cpdef object copied(object value):
    if type(value) is dict:
        return {key: copied(item) for key, item in (<dict> value).items()}
    return [copied(item) for item in <list> value] if type(value) is list else value


cdef inline object decoded(object value):
    if type(value) is Numeric:
        return (<Numeric> value).decimal()
    return (<_Undecoded> value).whole() if type(value) is _Undecoded else value


cdef inline bytes bytes_of(object value):
    """None: the value is decoded."""
    return (<_Undecoded> value).data if type(value) is _Undecoded else None


@cython.final
cdef class DecodedValue(RowExpression):
    """The value of `source`, which may give bytes in its place."""

    cdef readonly RowExpression source

    def __init__(self, RowExpression source not None):
        self.source = source

    cdef object value(self, object row):
        return decoded(self.source.value(row))


@cython.final
cdef class UuidBytes(RowExpression):
    """The 16 bytes of a uuid, which have its order. A UUID itself is made and compared in Python."""

    cdef RowExpression source

    def __init__(self, RowExpression source not None):
        self.source = source

    cdef object value(self, object row):
        cdef object value = self.source.value(row)
        if value is None:
            return None
        return data if (data := bytes_of(value)) is not None else decoded(value).int.to_bytes(16, "big")


@cython.final
cdef class DecodedMembers(RowExpression):
    """DecodedValue for jsonb, but an object may lack the members that `names` does not give. NULL: all are wanted."""

    cdef RowExpression source, names

    def __init__(self, RowExpression source not None, RowExpression names not None):
        self.source, self.names = source, names

    cdef object value(self, object row):
        cdef object value = self.source.value(row)
        cdef bytes data = bytes_of(value)
        if data is None or (names := self.names.value(row)) is None:
            return decoded(value)
        value = document_members(PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), names)
        return json_null() if value is None else value


@cython.final
cdef class UndecodedPart(RowExpression):
    """`source` -> `step`, or `source` #> `step`, which stays bytes if the source is. `function` computes the same from
    values, and gets all but the steps by name into an object, and by number into an array."""

    cdef RowExpression source, step
    cdef object function

    def __init__(self, RowExpression source not None, RowExpression step not None, function):
        self.source, self.step, self.function = source, step, function

    cdef object value(self, object row):
        cdef object document = self.source.value(row), step = self.step.value(row)
        cdef bytes data = bytes_of(document)
        cdef const char *p
        cdef size_t size
        cdef int state
        if document is None or step is None:
            return None
        if data is None:
            return self.function(decoded(document), step)
        p, size = PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data)
        for one in step if type(step) is list else (step,):
            if (state := step_into(&p, &size, one)) != FOUND:
                return None if state == ABSENT else self.function(decoded(document), step)
        return undecoded(VALUE_JSON, p, size)


cdef int step_into(const char **p, size_t *size, object step) except -1:
    cdef Container container
    cdef const char *name
    cdef Py_ssize_t name_size
    cdef long long position
    if size[0] == 0 or is_scalar(<uint8_t> p[0][0]):
        return UNUSUAL
    checked(container_open(p[0], size[0], &container))
    if container.kind == VALUE_JSON and type(step) is str:
        try:
            name = text_utf8(step, &name_size)
        except UnicodeEncodeError:                           # no document has such a name
            return ABSENT
        return FOUND if checked(container_find(&container, name, name_size, p, size)) else ABSENT
    if container.kind != VALUE_ARRAY or type(step) is not int:
        return UNUSUAL
    position = step + container.piece_count if step < 0 else step
    if not 0 <= position < <long long> container.piece_count:
        return ABSENT
    checked(container_piece(&container, position, p, size))
    return FOUND
