"""MessagePack: values as bytes and back.

Decoding never allocates more than the message's actual bytes account for, whatever lengths it claims.

Below the fields of a message, a bson.Int64 is an "int 64" even if it is small: any other reader sees a number.

Everything else in PhantomDB uses msgspec, which cannot speak this protocol: it does not tell how a number was written,
and it writes decimals, dates and UUIDs as texts without asking a hook (docs/reference/protocol.md wants extension
types). Neither does ormsgpack, which also makes a read by key 4 % slower.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_New, PyTuple_SET_ITEM
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.stdint cimport int8_t, int16_t, int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.core._ext.support import WrongValue
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail, raise_status
from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_free, buffer_init, buffer_reserve

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL
    long long PyLong_AsLongLongAndOverflow(object value, int *overflow) except? -1
    unsigned long long PyLong_AsUnsignedLongLong(object value) except? 0xFFFFFFFFFFFFFFFF

cdef enum:
    LONG_DEPTH = 2                   # a message is a list, and its fields are at depth 1
    DEPTH_MAX = 500                  # of nested lists and maps
    PREALLOCATED_ITEMS = 64          # a longer list grows as its items are read
    HEAD_BYTES = 9                   # the longest head, or number
    STACK_BYTES = 1024


cdef class Extension:
    """A value that MessagePack has no type for."""

    cdef readonly int code
    cdef readonly bytes data

    def __init__(self, int code, bytes data not None):
        self.code, self.data = code, data


cdef int damaged(const char *what) except -1:
    return raise_status(fail(CORRUPTION, what, NULL, <uint64_t> NO_OFFSET))


# -------------------------------------------------------------------- writing

cdef inline int put_head(Buffer *out, int first, uint64_t number, int size) except -1:
    """A byte, then a number in `size` bytes, big-endian."""
    cdef char *p
    cdef int i
    checked(buffer_reserve(out, HEAD_BYTES))
    p = out.data + out.size
    p[0] = <char> first
    for i in range(size, 0, -1):
        p[i] = <char> number
        number >>= 8
    out.size += 1 + size
    return 0


cdef inline int put_size(Buffer *out, size_t size, int of_8, int of_16) except -1:
    """`of_8`, `of_16`: the first byte for a size of 8 or 16 bits (0: there is no such form); for 32 it is `of_16` +
    1."""
    if of_8 and size < 1 << 8:
        return put_head(out, of_8, size, 1)
    if size < 1 << 16:
        return put_head(out, of_16, size, 2)
    if size >> 32:
        raise WrongValue("a value of 4 GiB cannot be sent")
    return put_head(out, of_16 + 1, size, 4)


cdef int put_list(Buffer *out, size_t size) except -1:
    return put_head(out, 0x90 | <int> size, 0, 0) if size < 16 else put_size(out, size, 0, 0xDC)


cdef int put_int(Buffer *out, long long value) except -1:
    if value >= 0:
        if value < 1 << 7:
            return put_head(out, <int> value, 0, 0)
        if value < 1 << 8:
            return put_head(out, 0xCC, value, 1)
        if value < 1 << 16:
            return put_head(out, 0xCD, value, 2)
        return put_head(out, 0xCE, value, 4) if value < <long long> 1 << 32 else put_head(out, 0xCF, value, 8)
    if value >= -(1 << 5):
        return put_head(out, <int> (value & 0xFF), 0, 0)
    if value >= -(1 << 7):
        return put_head(out, 0xD0, value, 1)
    if value >= -(1 << 15):
        return put_head(out, 0xD1, value, 2)
    return put_head(out, 0xD2, value, 4) if value >= -(<long long> 1 << 31) else put_head(out, 0xD3, value, 8)


cdef int put_extension(Buffer *out, Extension value) except -1:
    cdef size_t size = PyBytes_GET_SIZE(value.data)
    if size and size <= 16 and size & (size - 1) == 0:
        put_head(out, 0xD4 + (size > 1) + (size > 2) + (size > 4) + (size > 8), 0, 0)
    else:
        put_size(out, size, 0xC7, 0xC8)
    put_head(out, value.code, 0, 0)
    return checked(buffer_append(out, PyBytes_AS_STRING(value.data), size))


cdef class Codec:
    """`extend`: value -> Extension, or what is to be written in its place; TypeError. `restore`: code, bytes -> value.
    """

    def __init__(self, extend not None, restore not None):
        self.extend, self.restore = extend, restore

    def pack(self, value):
        """TypeError, ValueError: it cannot be written."""
        cdef char storage[STACK_BYTES]
        cdef Buffer out
        buffer_init(&out, storage, STACK_BYTES)
        try:
            self.put(value, &out, 0)
            return PyBytes_FromStringAndSize(out.data, out.size)
        finally:
            buffer_free(&out)

    def unpack(self, data):
        """From bytes or a buffer. CorruptionError: the data is not exactly one value."""
        cdef Py_buffer view
        cdef const char *p
        PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
        try:
            p = <const char *> view.buf
            value = self.take(&p, <const char *> view.buf + view.len, 0)
            if p != <const char *> view.buf + view.len:
                damaged("a message has data after its end")
            return value
        finally:
            PyBuffer_Release(&view)

    def head(self, bytes data not None, Py_ssize_t count):
        """The first `count` items of a list, whatever follows them. CorruptionError: the data does not begin so."""
        cdef const char *p = PyBytes_AS_STRING(data)
        cdef const char *end = p + PyBytes_GET_SIZE(data)
        if take_list(&p, end) < count:
            damaged("a message is not a list, or too short a one")
        return self.take_items(&p, end, count, 0)

    cdef int put(self, object value, Buffer *out, int depth) except -1:
        cdef type kind = type(value)
        cdef const char *text
        cdef Py_ssize_t size
        cdef long long number
        cdef double real
        cdef uint64_t bits
        cdef int overflow = 0
        if value is None:
            return put_head(out, 0xC0, 0, 0)
        if kind is int:
            number = PyLong_AsLongLongAndOverflow(value, &overflow)
            if overflow == 0:
                return put_int(out, number)
            if overflow > 0 and not value >> 64:
                return put_head(out, 0xCF, PyLong_AsUnsignedLongLong(value), 8)
        elif kind is str:
            text = PyUnicode_AsUTF8AndSize(value, &size)
            if size < 32:
                put_head(out, 0xA0 | <int> size, 0, 0)
            else:
                put_size(out, size, 0xD9, 0xDA)
            return checked(buffer_append(out, text, size))
        elif kind is bytes:
            size = PyBytes_GET_SIZE(value)
            put_size(out, size, 0xC4, 0xC5)
            return checked(buffer_append(out, PyBytes_AS_STRING(value), size))
        elif kind is bool:
            return put_head(out, 0xC3 if value is True else 0xC2, 0, 0)
        elif kind is float:
            real = value
            memcpy(&bits, &real, 8)
            return put_head(out, 0xCB, bits, 8)
        elif depth == DEPTH_MAX:
            raise WrongValue(f"lists and maps nested more than {DEPTH_MAX} deep cannot be sent")
        elif kind is list:
            put_list(out, len(<list> value))
            for item in <list> value:
                self.put(item, out, depth + 1)
            return 0
        elif kind is tuple:
            put_list(out, len(<tuple> value))
            for item in <tuple> value:
                self.put(item, out, depth + 1)
            return 0
        elif kind is dict:
            size = len(<dict> value)
            if size < 16:
                put_head(out, 0x80 | <int> size, 0, 0)
            else:
                put_size(out, size, 0, 0xDE)
            for name, item in (<dict> value).items():
                self.put(name, out, depth + 1)
                self.put(item, out, depth + 1)
            return 0
        elif depth >= LONG_DEPTH and kind.__name__ == "Int64" and -(1 << 63) <= value < 1 << 63:
            return put_head(out, 0xD3, <int64_t> value, 8)
        other = self.extend(value)
        return put_extension(out, other) if type(other) is Extension else self.put(other, out, depth + 1)

    # ---------------------------------------------------------------- reading

    cdef object take(self, const char **p, const char *end, int depth):
        cdef int first
        cdef uint64_t number
        cdef float short_real
        cdef double real
        cdef uint32_t short_bits
        if p[0] == end:
            damaged("a message ends too early")
        first = <uint8_t> p[0][0]
        p[0] += 1
        if first < 0x80:
            return first
        if first >= 0xE0:
            return first - 0x100
        if first < 0x90:
            return self.take_map(p, end, first & 15, depth)
        if first < 0xA0:
            return self.take_items(p, end, first & 15, depth)
        if first < 0xC0:
            return take_text(p, end, first & 31)
        if first == 0xC0:
            return None
        if first == 0xC2 or first == 0xC3:
            return first == 0xC3
        if 0xC4 <= first <= 0xC6:
            number = take_number(p, end, 1 << (first - 0xC4))
            return take_bytes(p, end, number)
        if 0xC7 <= first <= 0xC9:
            number = take_number(p, end, 1 << (first - 0xC7))
            return self.take_extension(p, end, number)
        if first == 0xCA:
            short_bits = <uint32_t> take_number(p, end, 4)
            memcpy(&short_real, &short_bits, 4)
            return <double> short_real
        if first == 0xCB:
            number = take_number(p, end, 8)
            memcpy(&real, &number, 8)
            return real
        if 0xCC <= first <= 0xCF:
            return take_number(p, end, 1 << (first - 0xCC))
        if first == 0xD0:
            return <int8_t> take_number(p, end, 1)
        if first == 0xD1:
            return <int16_t> take_number(p, end, 2)
        if first == 0xD2:
            return <int32_t> take_number(p, end, 4)
        if first == 0xD3:
            number = take_number(p, end, 8)
            if depth >= LONG_DEPTH and <int64_t> number == <int32_t> number:
                from bson import Int64
                return Int64(<int64_t> number)
            return <int64_t> number
        if 0xD4 <= first <= 0xD8:
            return self.take_extension(p, end, 1 << (first - 0xD4))
        if 0xD9 <= first <= 0xDB:
            number = take_number(p, end, 1 << (first - 0xD9))
            return take_text(p, end, number)
        if first == 0xC1:
            damaged("a message has a value of no type")
        number = take_number(p, end, 2 if first == 0xDC or first == 0xDE else 4)
        if first >= 0xDE:
            return self.take_map(p, end, number, depth)
        return self.take_items(p, end, number, depth)

    cdef list take_items(self, const char **p, const char *end, uint64_t count, int depth):
        cdef list items
        cdef uint64_t i
        go_deeper(p, end, count, depth)
        if count > PREALLOCATED_ITEMS:
            items = []
            for i in range(count):
                items.append(self.take(p, end, depth + 1))
            return items
        items = PyList_New(count)
        for i in range(count):
            item = self.take(p, end, depth + 1)
            Py_INCREF(item)
            PyList_SET_ITEM(items, i, item)
        return items

    cdef tuple take_row(self, const char **p, const char *end, int depth):
        cdef Py_ssize_t count = take_list(p, end), i
        cdef tuple row
        if count < 0:
            damaged("a row is not a list")
        go_deeper(p, end, count, depth)
        if count > PREALLOCATED_ITEMS:
            return tuple(self.take_items(p, end, count, depth))
        row = PyTuple_New(count)
        for i in range(count):
            item = self.take(p, end, depth + 1)
            Py_INCREF(item)
            PyTuple_SET_ITEM(row, i, item)
        return row

    cdef object take_rows(self, const char **p, const char *end, int depth):
        cdef Py_ssize_t count = take_list(p, end), i
        cdef list rows = []
        if count < 0:
            return self.take(p, end, depth)
        go_deeper(p, end, count, depth)
        for i in range(count):
            rows.append(self.take_row(p, end, depth + 1))
        return rows

    cdef dict take_map(self, const char **p, const char *end, uint64_t count, int depth):
        cdef dict values = {}
        cdef uint64_t i
        go_deeper(p, end, 2 * count, depth)
        for i in range(count):
            name, value = self.take(p, end, depth + 1), self.take(p, end, depth + 1)
            try:
                values[name] = value
            except TypeError:
                damaged("a message has a map with a name that is a list or map")
        return values

    cdef object take_extension(self, const char **p, const char *end, uint64_t size):
        cdef int code
        if p[0] == end:
            damaged("a message ends too early")
        code = <int8_t> p[0][0]
        p[0] += 1
        return self.restore(code, take_bytes(p, end, size))


cdef inline int go_deeper(const char **p, const char *end, uint64_t count, int depth) except -1:
    """Checks before entering a list or map: each item takes at least a byte."""
    if count > <uint64_t> (end - p[0]):
        return damaged("a message ends too early")
    return damaged("a message has lists and maps nested too deeply") if depth >= DEPTH_MAX else 0


cdef inline uint64_t take_number(const char **p, const char *end, int size) except? 0xFFFFFFFFFFFFFFFF:
    cdef uint64_t number = 0
    cdef int i
    if end - p[0] < size:
        damaged("a message ends too early")
    for i in range(size):
        number = number << 8 | <uint8_t> p[0][i]
    p[0] += size
    return number


cdef inline str take_text(const char **p, const char *end, uint64_t size):
    cdef const char *text = p[0]
    if size > <uint64_t> (end - text):
        damaged("a message ends too early")
    p[0] += size
    try:
        return PyUnicode_DecodeUTF8(text, size, NULL)
    except UnicodeDecodeError:
        damaged("a text in a message is not UTF-8")


cdef inline bytes take_bytes(const char **p, const char *end, uint64_t size):
    cdef const char *data = p[0]
    if size > <uint64_t> (end - data):
        damaged("a message ends too early")
    p[0] += size
    return PyBytes_FromStringAndSize(data, size)


cdef Py_ssize_t take_list(const char **p, const char *end) except -2:
    cdef int first
    if p[0] == end:
        damaged("a message ends too early")
    first = <uint8_t> p[0][0]
    if first & 0xF0 == 0x90:
        p[0] += 1
        return first & 15
    if first != 0xDC and first != 0xDD:
        return -1
    p[0] += 1
    return <Py_ssize_t> take_number(p, end, 2 if first == 0xDC else 4)
