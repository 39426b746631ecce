"""Values of jsonb as bytes that sort, and are equal, as the values do. Indexes store them, so they must not change.

    null 00 | text 01 UTF-8, 00 as 00 FF, 00 00 | number 02 key | bool 03 byte | array 04 count items
    | object 05 count (name as a text, value)... | a value that JSON lacks 06 key | [] as the whole document: nothing

The members of an object are sorted by the length of their names first.
"""

cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t

from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.codec cimport (VALUE_DECIMAL, Buffer, KeyCodec, buffer_append, buffer_byte, buffer_free,
                                        buffer_init, buffer_reserve)

cdef extern from "Python.h":
    int Py_EnterRecursiveCall(const char *where) except *
    void Py_LeaveRecursiveCall()

cdef enum:
    STACK_BYTES = 512
    ORDER_NULL = 0
    ORDER_TEXT = 1
    ORDER_NUMBER = 2
    ORDER_BOOL = 3
    ORDER_ARRAY = 4
    ORDER_OBJECT = 5
    ORDER_OTHER = 6

cdef KeyCodec _numbers = KeyCodec([(VALUE_DECIMAL, False, False)])


@cython.final
cdef class JsonOrder:
    cdef type null_class
    cdef KeyCodec others

    def __init__(self, type null_class not None, KeyCodec others not None):
        self.null_class, self.others = null_class, others

    def key(self, value):
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        if isinstance(value, list) and not value:
            return b""
        buffer_init(&out, storage, STACK_BYTES)
        try:
            self.put(value, &out)
            return out.data[:out.size]
        finally:
            buffer_free(&out)

    cdef int put(self, object value, Buffer *out) except -1:
        if isinstance(value, str):
            checked(buffer_byte(out, ORDER_TEXT))
            return put_text(utf8(value), out)
        if value is None or isinstance(value, self.null_class):
            return checked(buffer_byte(out, ORDER_NULL))
        if value is True or value is False:
            checked(buffer_byte(out, ORDER_BOOL))
            return checked(buffer_byte(out, value is True))
        if isinstance(value, (list, dict)):
            Py_EnterRecursiveCall(" in a document")
            try:
                return self.put_array(value, out) if isinstance(value, list) else self.put_object(value, out)
            finally:
                Py_LeaveRecursiveCall()
        if isinstance(value, (int, float)) or isinstance(value, _Decimal):
            checked(buffer_byte(out, ORDER_NUMBER))
            return _numbers.append((_Decimal(repr(value) if isinstance(value, float) else value),), 1, out)
        checked(buffer_byte(out, ORDER_OTHER))
        return self.others.append((value,), 1, out)

    cdef int put_array(self, object items, Buffer *out) except -1:
        put_head(ORDER_ARRAY, len(items), out)
        for item in items:
            self.put(item, out)
        return 0

    cdef int put_object(self, object members, Buffer *out) except -1:
        cdef list names = []
        for name in members:
            stored = utf8(name)
            names.append((len(stored), stored, name))
        names.sort()
        put_head(ORDER_OBJECT, len(names), out)
        for _, stored, name in names:
            put_text(stored, out)
            self.put(members[name], out)
        return 0


cdef inline bytes utf8(object text):
    if not isinstance(text, str):
        raise TypeError(f"a name in a document must be str, not {type(text).__name__}")
    return (<str> text).encode("utf-8", "surrogatepass")


cdef int put_head(int kind, uint32_t count, Buffer *out) except -1:
    cdef char head[5]
    cdef int i
    head[0] = <char> kind
    for i in range(4):
        head[1 + i] = <char> (count >> (24 - 8 * i))
    return checked(buffer_append(out, head, 5))


cdef int put_text(bytes text, Buffer *out) except -1:
    cdef char letter
    checked(buffer_reserve(out, 2 * <size_t> len(text) + 2))
    for letter in text:
        out.data[out.size] = letter
        out.size += 1
        if letter == 0:
            out.data[out.size] = <char> 0xFF
            out.size += 1
    return checked(buffer_append(out, b"\0\0", 2))
