"""Takes the text of a `json` value apart without rewriting it, and writes a document as such a text.

    parts('{"a": [1, 2], "a":1e2}')  ->  ['"a"', '[1, 2]', '"a"', '1e2']

The texts have been validated, so a part ends at the first comma, colon or closing bracket outside its own strings and
brackets. An invalid text gives meaningless parts, but nothing outside the text is read. core/values/json_text.py
describes the marks that a scalar may have.
"""
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memchr, memcmp

from json.decoder import scanstring
from json.encoder import encode_basestring

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL
    int Py_EnterRecursiveCall(const char *where) except -1
    void Py_LeaveRecursiveCall()

cdef struct Scan:
    const char *at                   # behind the bracket, comma or colon that precedes the next part
    const char *end
    const char *part                 # the part that next_part() has found
    Py_ssize_t size


cdef inline bint is_blank(char character) noexcept nogil:
    return character == b' ' or character == b'\n' or character == b'\t' or character == b'\r'


cdef char begin(Scan *scan, str text) except? -1:
    """Returns the first character of the value."""
    cdef Py_ssize_t size
    scan.at = PyUnicode_AsUTF8AndSize(text, &size)
    scan.end = scan.at + size
    while scan.at < scan.end and is_blank(scan.at[0]):
        scan.at += 1
    if scan.at == scan.end:
        return 0
    scan.at += 1
    return (scan.at - 1)[0]


cdef bint next_part(Scan *scan) noexcept nogil:
    """Finds the next key, value or element. False: there is none."""
    cdef const char *at = scan.at
    cdef Py_ssize_t depth = 0
    while at < scan.end and is_blank(at[0]):
        at += 1
    scan.part = at
    while at < scan.end:
        if at[0] == b'"':
            at += 1
            while at < scan.end and at[0] != b'"':
                at += 2 if at[0] == b'\\' and at + 1 < scan.end else 1
            if at == scan.end:
                break
        elif at[0] == b'[' or at[0] == b'{':
            depth += 1
        elif at[0] == b']' or at[0] == b'}':
            if depth == 0:
                break
            depth -= 1
        elif depth == 0 and (at[0] == b',' or at[0] == b':'):
            break
        at += 1
    scan.at = at + 1 if at < scan.end else at
    while at > scan.part and is_blank((at - 1)[0]):
        at -= 1
    scan.size = at - scan.part
    return scan.size > 0


def parts(str text not None):
    """The texts of an array's elements, or of an object's keys and values in turns. A scalar has none."""
    cdef Scan scan
    cdef list found = []
    cdef char first = begin(&scan, text)
    if first == b'[' or first == b'{':
        while next_part(&scan):
            found.append(PyUnicode_DecodeUTF8(scan.part, scan.size, NULL))
    return found


def member(str text not None, str key not None):
    """The text of the last value that an object has for the key. None: it has no such key, or is no object."""
    cdef Scan scan
    cdef Py_ssize_t key_size, size = 0
    cdef const char *wanted = PyUnicode_AsUTF8AndSize(key, &key_size)
    cdef const char *found = NULL
    cdef bint is_wanted
    if begin(&scan, text) != b'{':
        return None
    while next_part(&scan):
        if memchr(scan.part, b'\\', scan.size) != NULL:
            is_wanted = scanstring(PyUnicode_DecodeUTF8(scan.part, scan.size, NULL), 1)[0] == key
        else:
            is_wanted = scan.size == key_size + 2 and memcmp(scan.part + 1, wanted, key_size) == 0
        if next_part(&scan) and is_wanted:
            found, size = scan.part, scan.size
    return None if found == NULL else PyUnicode_DecodeUTF8(found, size, NULL)


cdef int append(list pieces, object value, object keys_of, object other) except -1:
    cdef str separator = ""
    if type(value) is str:
        pieces.append(encode_basestring(value))
    elif value is None or value is True or value is False:
        pieces.append("null" if value is None else "true" if value else "false")
    elif type(value) is int:
        pieces.append(str(value))
    elif isinstance(value, (dict, list)) or type(value) is tuple:
        Py_EnterRecursiveCall(" while writing JSON")
        try:
            if isinstance(value, dict):
                pieces.append("{")
                for key in keys_of(value):
                    pieces.append(f"{separator}{encode_basestring(key)}: ")
                    append(pieces, value[key], keys_of, other)
                    separator = ", "
                pieces.append("}")
            else:
                pieces.append("[")
                for item in value:
                    pieces.append(separator)
                    append(pieces, item, keys_of, other)
                    separator = ", "
                pieces.append("]")
        finally:
            Py_LeaveRecursiveCall()
    else:
        pieces.append(other(value))
    return 0


def write(document, keys_of, other):
    """The text of a document, with a blank after each comma and colon. `keys_of` gives the keys of a dict in the wanted
    order; `other` gives the text of a value that is no str, int, bool, None or container. Raises RecursionError."""
    cdef list pieces = []
    append(pieces, document, keys_of, other)
    return "".join(pieces)
