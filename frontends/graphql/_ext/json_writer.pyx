"""Writes rows as JSON, following a shape that is built once, without intermediate Python objects.

    ObjectShape                       {"number": 15, "airline": {"name": "United"}, "legs": [{"miles": 719}]}
      number    position 0, INTEGER
      airline   the row itself, null where position 3 is None -> ObjectShape
      legs      position 5 -> ListShape of ObjectShape: a list of rows

A value that JSON cannot express, or a None where null is not allowed, is an error with its path. As in GraphQL, the
nearest enclosing nullable field becomes null, and the rest is kept.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.list cimport PyList_GET_ITEM, PyList_GET_SIZE
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.mem cimport PyMem_Free
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE
from libc.math cimport isfinite, llround
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport strlen

cdef extern from "Python.h":
    char *PyOS_double_to_string(double value, char format, int precision, int flags, int *kind) except NULL
    bint PyUnicode_IS_ASCII(object text)
    int Py_DTSF_ADD_DOT_0

# How a value is written.
BOOLEAN, INTEGER, QUOTED_INTEGER, FLOAT, TEXT, QUOTED, WRITTEN = range(7)

cdef enum Form:
    FORM_BOOLEAN = 0
    FORM_INTEGER = 1
    FORM_QUOTED_INTEGER = 2          # "9007199254740993": of more digits than a JavaScript number keeps
    FORM_FLOAT = 3
    FORM_TEXT = 4
    FORM_QUOTED = 5                  # a string with the text that `function` gives
    FORM_WRITTEN = 6                 # the JSON text that `function` gives

cdef extern from *:
    """
    #define phantomdb_fraction_scale 1e6
    #define phantomdb_small_fraction 1e-3
    #define phantomdb_large_fraction 1e8
    """
    double FRACTION_SCALE "phantomdb_fraction_scale"
    double SMALL_FRACTION "phantomdb_small_fraction"
    double LARGE_FRACTION "phantomdb_large_fraction"

cdef enum:
    FRACTION_DIGITS = 6              # of FRACTION_SCALE
    FIRST_BYTES = 4096
    WHOLE_ROW = -1


class NotFinite(ValueError):
    """JSON has no NaN and no infinity."""


class NullValue(ValueError):
    """A None where null is not allowed."""


class TooLong(OverflowError):
    """The text has passed the size that the caller allows."""


cdef class _Output:
    cdef Buffer buffer
    cdef size_t bytes_max
    cdef list errors                 # [path from the value up, exception]

    def __cinit__(self):
        buffer_init(&self.buffer, NULL, 0)

    def __dealloc__(self):
        buffer_free(&self.buffer)


cdef class JsonShape:
    """How a value that is not None is written."""

    # 1: it is written; 0: it must become null, and output.errors has the reason.
    cdef int put(self, object value, _Output output) except -1:
        raise NotImplementedError


cdef int put_text(object value, Buffer *out) except -1:
    """What needs no escape is copied in runs."""
    cdef const char *hexadecimal = b"0123456789abcdef"
    cdef const char *short_escapes = b"btn?fr"
    cdef Py_ssize_t size, start = 0, i
    cdef const char *p = PyUnicode_AsUTF8AndSize(value, &size)
    cdef uint8_t byte
    buffer_byte(out, 34)
    for i in range(size):
        byte = <uint8_t> p[i]
        if byte >= 32 and byte != 34 and byte != 92:
            continue
        buffer_append(out, p + start, i - start)
        start = i + 1
        buffer_byte(out, 92)
        if byte >= 32:
            buffer_byte(out, byte)
        elif 8 <= byte <= 13 and byte != 11:
            buffer_byte(out, short_escapes[byte - 8])
        else:
            buffer_append(out, b"u00", 3)
            buffer_byte(out, hexadecimal[byte >> 4])
            buffer_byte(out, hexadecimal[byte & 15])
    buffer_append(out, p + start, size - start)
    return buffer_byte(out, 34)


cdef int put_digits(uint64_t value, Buffer *out) except -1:
    cdef char digits[20]
    cdef int start = 20
    while start == 20 or value:
        start -= 1
        digits[start] = <char> (48 + value % 10)
        value //= 10
    return buffer_append(out, digits + start, 20 - start)


cdef int put_integer(object value, Buffer *out) except -1:
    cdef int overflow = 0
    cdef long long number = PyLong_AsLongLongAndOverflow(value, &overflow)
    if overflow:
        text = str(value).encode()
        return buffer_append(out, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
    if number < 0:
        buffer_byte(out, 45)
    return put_digits(0 - <uint64_t> number if number < 0 else <uint64_t> number, out)


cdef int put_float(double value, Buffer *out) except -1:
    """As repr() shows it. Most numbers have few digits, and formatting those is many times faster than the general
    shortest-text algorithm."""
    cdef char *text
    cdef int64_t scaled
    cdef int digits = FRACTION_DIGITS, i
    if not isfinite(value):
        raise NotFinite("a number that is not finite")
    if SMALL_FRACTION <= value <= LARGE_FRACTION or -LARGE_FRACTION <= value <= -SMALL_FRACTION:
        scaled = llround(value * FRACTION_SCALE)
        if <double> scaled / FRACTION_SCALE == value:        # at most 15 digits, so this text is unique
            if scaled < 0:
                buffer_byte(out, 45)
                scaled = -scaled
            put_digits(<uint64_t> scaled // <uint64_t> FRACTION_SCALE, out)
            scaled %= <int64_t> FRACTION_SCALE
            while digits > 1 and scaled % 10 == 0:
                scaled //= 10
                digits -= 1
            buffer_reserve(out, digits + 1)
            buffer_byte(out, 46)
            for i in range(digits):
                out.data[out.size + digits - 1 - i] = <char> (48 + scaled % 10)
                scaled //= 10
            out.size += digits
            return 0
    text = PyOS_double_to_string(value, c"r", 0, Py_DTSF_ADD_DOT_0, NULL)
    try:
        return buffer_append(out, text, strlen(text))
    finally:
        PyMem_Free(text)


cdef class ValueShape(JsonShape):
    """One value; `form` is one of the constants above."""

    cdef int form
    cdef object function

    def __init__(self, int form, function=None):
        if not 0 <= form <= FORM_WRITTEN or (form >= FORM_QUOTED and function is None):
            raise ValueError("no such form, or no function for it")
        self.form, self.function = form, function

    cdef int put(self, object value, _Output output) except -1:
        cdef size_t size = output.buffer.size
        # These cannot be refused. A `try` looks through all running coroutines, which takes longer than writing them.
        if (self.form == FORM_INTEGER and type(value) is int) or (
                self.form == FORM_TEXT and type(value) is str and PyUnicode_IS_ASCII(value)):
            self.write(value, &output.buffer)
            return 1
        try:
            self.write(value, &output.buffer)
        except MemoryError:
            raise
        except Exception as error:
            output.buffer.size = size
            output.errors.append(([], error))
            return 0
        return 1

    cdef int write(self, object value, Buffer *out) except -1:
        if self.form == FORM_TEXT:
            return put_text(value, out)
        if self.form == FORM_INTEGER:
            return put_integer(value, out)
        if self.form == FORM_FLOAT:
            return put_float(value, out)
        if self.form == FORM_BOOLEAN:
            return buffer_append(out, b"true", 4) if value else buffer_append(out, b"false", 5)
        if self.form == FORM_QUOTED_INTEGER:
            buffer_byte(out, 34)
            put_integer(value, out)
            return buffer_byte(out, 34)
        converted = self.function(value)
        if self.form == FORM_QUOTED:
            return put_text(converted, out)
        text = (<str?> converted).encode()
        return buffer_append(out, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))


cdef class ConstantShape(JsonShape):
    """The same JSON text for any value."""

    cdef bytes text

    def __init__(self, str text not None):
        self.text = text.encode()

    cdef int put(self, object value, _Output output) except -1:
        buffer_append(&output.buffer, PyBytes_AS_STRING(self.text), PyBytes_GET_SIZE(self.text))
        return 1


cdef class ConvertedShape(JsonShape):
    """Writes the result of `function` as `shape`; an exception becomes the error at this path."""

    cdef object function
    cdef JsonShape shape
    cdef bint is_nullable            # the function's result

    def __init__(self, function not None, JsonShape shape not None, bint is_nullable):
        self.function, self.shape, self.is_nullable = function, shape, is_nullable

    cdef int put(self, object value, _Output output) except -1:
        cdef object converted
        try:
            converted = self.function(value)
        except MemoryError:
            raise
        except Exception as error:
            output.errors.append(([], error))
            return 0
        if converted is not None:
            return self.shape.put(converted, output)
        if not self.is_nullable:
            output.errors.append(([], NullValue("null where the type has none")))
            return 0
        buffer_append(&output.buffer, b"null", 4)
        return 1


cdef class ChoiceShape(JsonShape):
    """A tagged union: (index, value) is written as the shape of that index writes the value."""

    cdef tuple shapes

    def __init__(self, shapes):
        self.shapes = tuple([<JsonShape?> shape for shape in shapes])

    cdef int put(self, object value, _Output output) except -1:
        index, chosen = <tuple?> value
        if not 0 <= index < len(self.shapes):
            raise ValueError(f"a choice of {len(self.shapes)} shapes has no index {index}")
        return (<JsonShape> self.shapes[index]).put(chosen, output)


cdef int put_or_null(JsonShape shape, object value, bint is_nullable, object step, _Output output) except -1:
    """Writes a member or an element. `step` is added to the paths of errors inside it."""
    cdef Py_ssize_t before = PyList_GET_SIZE(output.errors), i
    cdef size_t size = output.buffer.size
    cdef int is_put = 0
    if size > output.bytes_max:
        raise TooLong
    if value is None:
        if not is_nullable:
            output.errors.append(([], NullValue("null where the type has none")))
    else:
        is_put = shape.put(value, output)
    if PyList_GET_SIZE(output.errors) != before:
        for i in range(before, PyList_GET_SIZE(output.errors)):
            (<list> (<tuple> output.errors[i])[0]).append(step)
    if is_put:
        return 1
    output.buffer.size = size
    if not is_nullable:
        return 0
    buffer_append(&output.buffer, b"null", 4)
    return 1


cdef class ObjectShape(JsonShape):
    """A row as an object. `members`: (name; the value's position in the row, or -1 for the row itself; a position whose
    None makes the member null, or -1; its shape; whether it may be null)."""

    cdef tuple names                 # as they stand in paths
    cdef tuple keys                  # ... and in the text, with the comma before and the colon after
    cdef tuple positions
    cdef tuple presences
    cdef tuple shapes
    cdef tuple are_nullable

    def __init__(self, members):
        cdef _Output output = _Output()
        items = list(members)
        keys = []
        self.names = tuple([<str?> item[0] for item in items])
        for name in self.names:
            output.buffer.size = 0
            buffer_byte(&output.buffer, 44 if keys else 123)
            put_text(name, &output.buffer)
            buffer_byte(&output.buffer, 58)
            keys.append(PyBytes_FromStringAndSize(output.buffer.data, output.buffer.size))
        self.keys = tuple(keys)
        self.positions = tuple([int(item[1]) for item in items])
        self.presences = tuple([int(item[2]) for item in items])
        self.shapes = tuple([<JsonShape?> item[3] for item in items])
        self.are_nullable = tuple([bool(item[4]) for item in items])

    cdef int put(self, object value, _Output output) except -1:
        cdef tuple row = <tuple?> value
        cdef Py_ssize_t i, position, presence, width = PyTuple_GET_SIZE(row)
        cdef object key, item
        if PyTuple_GET_SIZE(self.keys) == 0:
            buffer_byte(&output.buffer, 123)
        for i in range(PyTuple_GET_SIZE(self.keys)):
            key = <object> PyTuple_GET_ITEM(self.keys, i)
            buffer_append(&output.buffer, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))
            position = <Py_ssize_t> <object> PyTuple_GET_ITEM(self.positions, i)
            presence = <Py_ssize_t> <object> PyTuple_GET_ITEM(self.presences, i)
            if position >= width or presence >= width:
                raise ValueError(f"a row of {width} values has no position {max(position, presence)}")
            item = row if position == WHOLE_ROW else <object> PyTuple_GET_ITEM(row, position)
            if presence != WHOLE_ROW and <object> PyTuple_GET_ITEM(row, presence) is None:
                item = None
            if put_or_null(<JsonShape> PyTuple_GET_ITEM(self.shapes, i), item,
                           <object> PyTuple_GET_ITEM(self.are_nullable, i) is True,
                           <object> PyTuple_GET_ITEM(self.names, i), output) == 0:
                return 0
        buffer_byte(&output.buffer, 125)
        return 1


cdef class ListShape(JsonShape):
    """The elements of a list."""

    cdef JsonShape element
    cdef bint is_nullable            # an element

    def __init__(self, JsonShape element not None, bint is_nullable):
        self.element, self.is_nullable = element, is_nullable

    cdef int put(self, object value, _Output output) except -1:
        cdef list items = <list?> value
        cdef Py_ssize_t i
        buffer_byte(&output.buffer, 91)
        for i in range(PyList_GET_SIZE(items)):
            if i:
                buffer_byte(&output.buffer, 44)
            if put_or_null(self.element, <object> PyList_GET_ITEM(items, i), self.is_nullable, i, output) == 0:
                return 0
        buffer_byte(&output.buffer, 93)
        return 1


def write(JsonShape shape not None, value, bytes_max=None):
    cdef char storage[FIRST_BYTES]
    cdef _Output output = _Output()
    output.errors, output.bytes_max = [], <size_t> -1 if bytes_max is None else bytes_max
    buffer_init(&output.buffer, storage, FIRST_BYTES)
    if value is None or shape.put(value, output) == 0:
        output.buffer.size = 0
        buffer_append(&output.buffer, b"null", 4)
    return (PyBytes_FromStringAndSize(output.buffer.data, output.buffer.size),
            [(path[::-1], error) for path, error in output.errors])
