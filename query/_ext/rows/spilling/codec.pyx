"""Values as bytes for the files of one collection. They return with their exact classes and digits.

    | tag u8 | number, as a varint | what the tag and the number call for |

Stored formats need the type of a value, and know nothing of sort keys, triggers or the null of JSON. This one goes by
the class. An object of a class that it does not know stays in memory, and the file has its number. So reading a file
never looks up a name or runs code that the writer has not put aside.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.datetime cimport (date_new, datetime_day, datetime_fold, datetime_hour, datetime_microsecond,
                               datetime_minute, datetime_month, datetime_new, datetime_second, datetime_tzinfo,
                               datetime_year, import_datetime)
from cpython.long cimport PyLong_AsLongLongAndOverflow
from libc.string cimport memcpy

from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from functools import partial

from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.codec cimport buffer_append, buffer_free, buffer_init
from phantomdb.core._ext import codec as document

cdef extern from "Python.h":
    Py_ssize_t PyUnicode_GET_LENGTH(object text) noexcept
    int PyUnicode_KIND(object text) noexcept
    void *PyUnicode_DATA(object text) noexcept
    object PyUnicode_FromKindAndData(int kind, const void *data, Py_ssize_t length)
    int Py_EnterRecursiveCall(const char *where) except -1
    void Py_LeaveRecursiveCall() noexcept

import_datetime()

cdef enum:
    TAG_NONE = 0
    TAG_TEXT = 1                     # up to 4: the bytes of each character
    TAG_BOOL = 5
    TAG_INT, TAG_FLOAT, TAG_BYTES, TAG_REPEATED, TAG_DATE, TAG_DATETIME, TAG_TUPLE, TAG_LIST, TAG_DICT
    TAG_KEPT                         # an object in memory
    TAG_MADE                         # a function in memory, and its arguments

cdef enum:
    LONG_TEXT = 64                   # is written once, since a row's key is often one of its columns

cdef object _date = date, _datetime = datetime, _time = time, _Decimal = Decimal
cdef object _from_hex = partial(int, base=16)


def _stored_value(bytes data):
    return document.decode(data)[0]


@cython.final
cdef class SpillCodec:
    def __init__(self):
        self.kept, self.kept_numbers = [], {}

    cdef bytes encode(self, object value):
        buffer_init(&self.out, NULL, 0)
        self.written, self.texts = {}, []
        try:
            self.put(value)
            return PyBytes_FromStringAndSize(self.out.data, self.out.size)
        finally:
            self.written = self.texts = None
            buffer_free(&self.out)

    cdef int put_head(self, int tag, long long number) except -1:
        cdef unsigned char head[11]
        cdef unsigned long long rest = (<unsigned long long> number << 1) ^ <unsigned long long> (number >> 63)
        cdef size_t size = 1
        head[0] = tag
        while rest >= 0x80:
            head[size] = rest & 0x7F | 0x80
            rest >>= 7
            size += 1
        head[size] = rest
        return checked(buffer_append(&self.out, <const char *> head, size + 1))

    cdef int put(self, object value) except -1:
        cdef long long number
        cdef double real
        cdef int is_large
        kind = type(value)
        if value is None:
            return self.put_head(TAG_NONE, 0)
        if kind is bool:
            return self.put_head(TAG_BOOL, value is True)
        if kind is int:
            number = PyLong_AsLongLongAndOverflow(value, &is_large)
            return self.put_other(value) if is_large else self.put_head(TAG_INT, number)
        if kind is float:
            real = value
            memcpy(&number, &real, sizeof(double))
            return self.put_head(TAG_FLOAT, number)
        if kind is str:
            number = PyUnicode_GET_LENGTH(value)
            if number >= LONG_TEXT:
                if (earlier := self.written.setdefault(id(value), len(self.texts))) < len(self.texts):
                    return self.put_head(TAG_REPEATED, earlier)
                self.texts.append(value)
            self.put_head(PyUnicode_KIND(value), number)
            return checked(buffer_append(&self.out, <char *> PyUnicode_DATA(value), number * PyUnicode_KIND(value)))
        if kind is bytes:
            self.put_head(TAG_BYTES, PyBytes_GET_SIZE(value))
            return checked(buffer_append(&self.out, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value)))
        if kind is tuple or kind is list or kind is dict:
            return self.put_container(value)
        if kind is _date:
            return self.put_head(TAG_DATE, value.year << 9 | value.month << 5 | value.day)
        if kind is not _datetime:
            return self.put_other(value)
        number = datetime_year(value) << 9 | datetime_month(value) << 5 | datetime_day(value)
        number = number << 17 | datetime_hour(value) << 12 | datetime_minute(value) << 6 | datetime_second(value)
        self.put_head(TAG_DATETIME, (number << 20 | datetime_microsecond(value)) << 1 | datetime_fold(value))
        return self.put(datetime_tzinfo(value))

    cdef int put_container(self, object value) except -1:
        Py_EnterRecursiveCall(" in a value")
        try:
            if type(value) is dict:
                self.put_head(TAG_DICT, len(<dict> value))
                for name, item in (<dict> value).items():
                    self.put(name)
                    self.put(item)
            else:
                self.put_head(TAG_TUPLE if type(value) is tuple else TAG_LIST, len(value))
                for item in value:
                    self.put(item)
        finally:
            Py_LeaveRecursiveCall()
        return 0

    cdef int put_other(self, object value) except -1:
        """A class of ours may have `spilled_as()`, which returns a function and the arguments that make its object."""
        cdef tuple arguments = None
        kind = type(value)
        if kind is _Decimal:
            value, arguments = kind, (str(value),)
        elif kind is int:
            value, arguments = _from_hex, (hex(value),)
        elif kind is range:
            value, arguments = kind, (value.start, value.stop, value.step)
        elif kind is _time:
            value, arguments = kind, (value.hour, value.minute, value.second, value.microsecond, value.tzinfo)
        elif id(value) in self.kept_numbers:
            pass
        elif isinstance(value, tuple) and hasattr(kind, "_make"):
            value, arguments = kind, tuple(value)
        elif hasattr(kind, "spilled_as"):
            value, arguments = value.spilled_as()
        elif kind.__module__.partition(".")[0] in ("uuid", "bson"):
            with suppress(TypeError):                       # documents cannot hold it
                if type(_stored_value(data := document.encode([value]))) is kind:
                    value, arguments = _stored_value, (data,)
        if (number := self.kept_numbers.setdefault(id(value), len(self.kept))) == len(self.kept):
            self.kept.append(value)
        self.put_head(TAG_KEPT if arguments is None else TAG_MADE, number)
        return 0 if arguments is None else self.put(arguments)

    cdef object decode(self, bytes data):
        cdef SpillCodec reader = SpillCodec.__new__(SpillCodec)      # threads may share a result
        reader.kept, reader.texts, reader.at = self.kept, [], PyBytes_AS_STRING(data)
        reader.end = reader.at + PyBytes_GET_SIZE(data)
        return reader.get()

    cdef const char *taken(self, long long size) except NULL:
        if not 0 <= size <= self.end - self.at:
            raise ValueError("a temporary file is damaged")
        self.at += size
        return self.at - size

    cdef object get(self):
        cdef int tag = self.taken(1)[0], shift = 0
        cdef unsigned char byte = 0x80
        cdef unsigned long long rest = 0
        cdef long long number
        cdef double real
        cdef list items
        cdef dict members
        while byte & 0x80 and shift < 64:
            byte = self.taken(1)[0]
            rest |= <unsigned long long> (byte & 0x7F) << shift
            shift += 7
        number = <long long> (rest >> 1) ^ -<long long> (rest & 1)
        if tag == TAG_NONE:
            return None
        if tag == TAG_INT:
            return number
        if TAG_TEXT <= tag < TAG_BOOL:
            text = PyUnicode_FromKindAndData(tag, self.taken(number * tag), number)
            if number >= LONG_TEXT:
                self.texts.append(text)
            return text
        if tag == TAG_TUPLE or tag == TAG_LIST:
            items = [self.get() for _ in range(number)]
            return tuple(items) if tag == TAG_TUPLE else items
        if tag == TAG_BOOL:
            return number != 0
        if tag == TAG_FLOAT:
            memcpy(&real, &number, sizeof(double))
            return real
        if tag == TAG_BYTES:
            return PyBytes_FromStringAndSize(self.taken(number), number)
        if tag == TAG_DATE:
            return date_new(number >> 9, number >> 5 & 15, number & 31)
        if tag == TAG_DATETIME:
            return datetime_new(number >> 47, number >> 43 & 15, number >> 38 & 31, number >> 33 & 31,
                                number >> 27 & 63, number >> 21 & 63, number >> 1 & 0xFFFFF, self.get(), number & 1)
        if tag == TAG_DICT:
            members = {}
            for _ in range(number):
                name = self.get()
                members[name] = self.get()
            return members
        items = self.texts if tag == TAG_REPEATED else self.kept
        if not 0 <= number < len(items):
            raise ValueError("a temporary file is damaged")
        return items[number](*self.get()) if tag == TAG_MADE else items[number]
