"""Reads, writes and draws UUIDs without the constructor of uuid.UUID, which takes microseconds."""
from cpython.unicode cimport PyUnicode_DecodeASCII
from libc.string cimport memcpy, memset

from phantomdb.core._ext.codec cimport UUID_BYTES, VALUE_UUID, scalar_to_python

import os

cdef enum:
    DIGITS = 32
    CHARACTERS = 36


def read_uuid(str text not None):
    cdef unsigned char data[UUID_BYTES]
    cdef Py_ssize_t at = 0, end = len(text)
    cdef int count, code
    if end > 1 and text[0] == "{" and text[end - 1] == "}":
        at, end = 1, end - 1
    memset(data, 0, UUID_BYTES)
    for count in range(<int> DIGITS):
        if count and count % 4 == 0 and at < end and text[at] == "-":
            at += 1
        code = ord(text[at]) if at < end else 0
        if c'0' <= code <= c'9':
            code -= c'0'
        elif c'a' <= code <= c'f' or c'A' <= code <= c'F':
            code = 9 + (code & 7)
        else:
            return None
        data[count // 2] = data[count // 2] << 4 | code
        at += 1
    return scalar_to_python(VALUE_UUID, <char *> data, UUID_BYTES) if at == end else None


def write_uuid(value):
    cdef const char *digits = b"0123456789abcdef"
    cdef bytes data = int.to_bytes(value.int, UUID_BYTES, "big")
    cdef const unsigned char *byte = data
    cdef char text[CHARACTERS]
    cdef int at = 0, i
    for i in range(<int> UUID_BYTES):
        if i in (4, 6, 8, 10):
            text[at] = c'-'
            at += 1
        text[at], text[at + 1] = digits[byte[i] >> 4], digits[byte[i] & 15]
        at += 2
    return PyUnicode_DecodeASCII(text, CHARACTERS, NULL)


def uuid_of(bytes data not None):
    if len(data) != UUID_BYTES:
        raise ValueError("a uuid has 16 bytes")
    return scalar_to_python(VALUE_UUID, data, UUID_BYTES)


def random_uuid():
    cdef bytes drawn = os.urandom(UUID_BYTES)
    cdef unsigned char data[UUID_BYTES]
    memcpy(data, <const char *> drawn, UUID_BYTES)
    data[6], data[8] = data[6] & 0x0f | 0x40, data[8] & 0x3f | 0x80         # the version and the variant
    return scalar_to_python(VALUE_UUID, <char *> data, UUID_BYTES)
