"""Takes the text of a `json` value apart without rewriting it, and converts it to and from a document.

    parts('{"a": [1, 2], "a":1e2}')  ->  ['"a"', '[1, 2]', '"a"', '1e2']

The texts have been validated, so a part ends at the first comma, colon or closing bracket outside its own strings and
brackets. An invalid text gives meaningless parts, but nothing outside the text is read. query/values/json_text.py
describes the marks that a scalar may have.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.dict cimport PyDict_Keys
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.stdlib cimport free, malloc, qsort
from libc.string cimport memchr, memcmp

from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.codec cimport (MAX_DOCUMENT_DEPTH, VALUE_BOOL, VALUE_DECIMAL, VALUE_INT, VALUE_JSON,
                                        VALUE_NULL, VALUE_TEXT, Container, buffer_append, buffer_byte, buffer_free,
                                        buffer_init, buffer_reserve, container_open, container_piece, digits_append,
                                        int_get, is_scalar, is_utf8, number_text)

from json.decoder import scanstring

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL
    long long PyLong_AsLongLongAndOverflow(object value, int *overflow) except? -1
    int Py_EnterRecursiveCall(const char *where) except *        # which number says that it has raised is not defined
    void Py_LeaveRecursiveCall()

cdef enum:
    WHOLE_DIGITS_MAX = 18            # that 64 bits always hold
    STACK_BYTES = 2048
    STACK_KEYS = 8

cdef struct Key:                     # of an object; it borrows its bytes
    const char *data
    Py_ssize_t size
    Py_ssize_t position              # in the dict


cdef inline bint is_blank(char character) noexcept nogil:
    return character == b' ' or character == b'\n' or character == b'\t' or character == b'\r'


cdef char begin(JsonScan *scan, str text) except? -1:
    """Returns the first character of the value."""
    cdef Py_ssize_t size
    cdef const char *data = PyUnicode_AsUTF8AndSize(text, &size)
    return scan_open(scan, data, size)


cdef char scan_open(JsonScan *scan, const char *text, Py_ssize_t size) noexcept nogil:
    scan.at, scan.end = text, text + size
    while scan.at < scan.end and is_blank(scan.at[0]):
        scan.at += 1
    if scan.at == scan.end:
        return 0
    scan.at += 1
    return (scan.at - 1)[0]


cdef bint next_part(JsonScan *scan) noexcept nogil:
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
    cdef JsonScan scan
    cdef list found = []
    cdef char first = begin(&scan, text)
    if first == b'[' or first == b'{':
        while next_part(&scan):
            found.append(PyUnicode_DecodeUTF8(scan.part, scan.size, NULL))
    return found


def member(str text not None, str key not None):
    """The text of the last value that an object has for the key. None: it has no such key, or is no object."""
    cdef JsonScan scan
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


cdef object document_of(const char *start, Py_ssize_t size, object number, object marked):
    """`start`, `size`: a part, which has no blanks around it."""
    cdef JsonScan scan
    cdef Py_ssize_t at
    cdef long long whole = 0
    if start[0] == b'"' and size > 1:
        if memchr(start, b'\\', size) == NULL:
            return PyUnicode_DecodeUTF8(start + 1, size - 2, NULL)
        return scanstring(PyUnicode_DecodeUTF8(start, size, NULL), 1)[0]
    if start[0] == b'[' or start[0] == b'{':
        scan.at, scan.end = start + 1, start + size
        return container_of(&scan, start[0] == b'{', number, marked)
    if start[0] == b't' or start[0] == b'f' or start[0] == b'n':
        return None if start[0] == b'n' else start[0] == b't'
    if start[0] == MARK_START:
        if size > 3 and start[size - 2] == MARK_ENCODED:  # no encoding follows
            return float(PyUnicode_DecodeUTF8(start + 1, size - 3, NULL))
        return marked(PyUnicode_DecodeUTF8(start, size, NULL))
    for at in range(size):
        if at == WHOLE_DIGITS_MAX or not b'0' <= start[at] <= b'9':
            return number(PyUnicode_DecodeUTF8(start, size, NULL))
        whole = whole * 10 + start[at] - 48
    return whole


cdef object container_of(JsonScan *scan, bint is_object, object number, object marked):
    cdef dict fields
    cdef list items
    Py_EnterRecursiveCall(" while reading JSON")
    try:
        if is_object:
            fields = {}
            while next_part(scan):
                key = document_of(scan.part, scan.size, number, marked)
                if next_part(scan):
                    fields[key] = document_of(scan.part, scan.size, number, marked)
            return fields
        items = []
        while next_part(scan):
            items.append(document_of(scan.part, scan.size, number, marked))
        return items
    finally:
        Py_LeaveRecursiveCall()


def read(str text not None, number, marked):
    """The document that the text means. `number` reads a number that is negative, long or not whole; `marked` reads a
    scalar with its marks and encoding. Raises RecursionError."""
    cdef JsonScan scan
    cdef Py_ssize_t size
    scan.at = PyUnicode_AsUTF8AndSize(text, &size)
    scan.end = scan.at + size
    return document_of(scan.part, scan.size, number, marked) if next_part(&scan) else None


# -------------------------------------------------------------------- writing

cdef int put_string(const char *p, Py_ssize_t size, Buffer *out) except -1:
    """What needs no escape is copied in runs."""
    cdef const char *hexadecimal = b"0123456789abcdef"
    cdef const char *short_escapes = b"btn?fr"
    cdef Py_ssize_t start = 0, i
    cdef uint8_t byte
    checked(buffer_reserve(out, size + 2))
    buffer_byte(out, 34)
    for i in range(size):
        byte = <uint8_t> p[i]
        if byte >= 32 and byte != 34 and byte != 92:
            continue
        checked(buffer_append(out, p + start, i - start))
        start = i + 1
        checked(buffer_reserve(out, 6))
        buffer_byte(out, 92)
        if byte == 34 or byte == 92:
            buffer_byte(out, byte)
        elif 8 <= byte <= 13 and byte != 11:
            buffer_byte(out, short_escapes[byte - 8])
        else:
            buffer_append(out, b"u00", 3)
            buffer_byte(out, hexadecimal[byte >> 4])
            buffer_byte(out, hexadecimal[byte & 15])
    checked(buffer_append(out, p + start, size - start))
    return checked(buffer_byte(out, 34))


cdef int put_integer(object value, Buffer *out) except -1:
    cdef int overflow = 0
    cdef long long number = PyLong_AsLongLongAndOverflow(value, &overflow)
    if overflow:
        text = str(value).encode()
        return checked(buffer_append(out, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text)))
    return put_whole(number, out)


cdef int put_whole(int64_t number, Buffer *out) except -1:
    if number < 0:
        checked(buffer_byte(out, 45))
    return checked(digits_append(out, 0 - <uint64_t> number if number < 0 else <uint64_t> number))


cdef const char *utf8_of(object text, Py_ssize_t *size, list kept) except NULL:
    """Half a surrogate pair is encoded like a character. `kept` gets the bytes that the text itself cannot hold."""
    if not isinstance(text, str):
        raise TypeError(f"expected a str, not {type(text).__name__}")
    try:
        return PyUnicode_AsUTF8AndSize(text, size)
    except UnicodeEncodeError:
        kept.append(data := text.encode("utf-8", "surrogatepass"))
        size[0] = PyBytes_GET_SIZE(data)
        return PyBytes_AS_STRING(data)


cdef int compare_keys(const void *one, const void *other) noexcept nogil:
    cdef const Key *a = <const Key *> one
    cdef const Key *b = <const Key *> other
    if a.size != b.size:
        return -1 if a.size < b.size else 1
    return memcmp(a.data, b.data, a.size)


cdef int list_keys(list names, bint sorts, Key *keys, list kept) except -1:
    cdef Py_ssize_t i
    cdef bint is_sorted = True
    for i in range(len(names)):
        keys[i].data, keys[i].position = utf8_of(names[i], &keys[i].size, kept), i
        is_sorted = is_sorted and (i == 0 or compare_keys(&keys[i - 1], &keys[i]) < 0)
    if sorts and not is_sorted:
        qsort(keys, len(names), sizeof(Key), compare_keys)
    return 0


def keys_in_order(document):
    """The keys in jsonb's order: by their number of bytes, then by these."""
    cdef list names = list(document), kept = []
    cdef Key *keys = <Key *> malloc((len(names) + 1) * sizeof(Key))
    if keys == NULL:
        raise MemoryError()
    try:
        list_keys(names, True, keys, kept)
        return [names[keys[i].position] for i in range(len(names))]
    finally:
        free(keys)


@cython.final
cdef class _Writer:
    cdef Buffer out
    cdef bint sorts_keys
    cdef Py_ssize_t levels_left
    cdef object other
    cdef list kept

    def __dealloc__(self):
        buffer_free(&self.out)

    cdef int put(self, object value) except -1:
        cdef Py_ssize_t size
        cdef const char *p
        if type(value) is str:
            p = utf8_of(value, &size, self.kept)
            return put_string(p, size, &self.out)
        if type(value) is int:
            return put_integer(value, &self.out)
        if value is None or value is True or value is False:
            p = b"null" if value is None else b"true" if value is True else b"false"
            return checked(buffer_append(&self.out, p, 4 + (value is False)))
        if not (isinstance(value, (dict, list)) or type(value) is tuple):
            text = self.other(value)
            p = utf8_of(text, &size, self.kept)
            return checked(buffer_append(&self.out, p, size))
        if self.levels_left == 0:
            raise RecursionError()
        Py_EnterRecursiveCall(" while writing JSON")
        self.levels_left -= 1
        try:
            return self.put_object(value) if isinstance(value, dict) else self.put_array(value)
        finally:
            self.levels_left += 1
            Py_LeaveRecursiveCall()

    cdef int put_array(self, object items) except -1:
        cdef bint is_first = True
        checked(buffer_byte(&self.out, c'['))
        for item in items:
            if not is_first:
                checked(buffer_append(&self.out, b", ", 2))
            is_first = False
            self.put(item)
        return checked(buffer_byte(&self.out, c']'))

    cdef int put_object(self, object members) except -1:
        cdef list names = PyDict_Keys(members) if type(members) is dict else list(members)
        cdef Key stack[STACK_KEYS]
        cdef Key *keys = &stack[0] if len(names) <= STACK_KEYS else <Key *> malloc(len(names) * sizeof(Key))
        cdef Py_ssize_t i
        if keys == NULL:
            raise MemoryError()
        try:
            list_keys(names, self.sorts_keys, keys, self.kept)
            checked(buffer_byte(&self.out, c'{'))
            for i in range(len(names)):
                if i:
                    checked(buffer_append(&self.out, b", ", 2))
                put_string(keys[i].data, keys[i].size, &self.out)
                checked(buffer_append(&self.out, b": ", 2))
                self.put(members[names[keys[i].position]])
            return checked(buffer_byte(&self.out, c'}'))
        finally:
            if keys != stack:
                free(keys)


def write(document, bint sorts_keys, other, Py_ssize_t depth_max=-1):
    """The text of a document, with a blank after each comma and colon. `sorts_keys`: into jsonb's order. `other` gives
    the text of a value that is no str, int, bool, None or container. Raises RecursionError, also beyond `depth_max`
    levels, unless that is negative."""
    cdef char storage[STACK_BYTES]
    cdef _Writer writer = _Writer.__new__(_Writer)
    writer.sorts_keys, writer.other, writer.kept, writer.levels_left = sorts_keys, other, [], depth_max
    buffer_init(&writer.out, storage, STACK_BYTES)
    writer.put(document)
    return PyUnicode_DecodeUTF8(writer.out.data, writer.out.size, "surrogatepass")


# -------------------------------------------------------------------- writing from the stored form

cdef bint put_stored_document(const char *p, size_t size, Buffer *out) except -1:
    cdef size_t start = out.size
    return put_stored(p, size, out, 0) and is_utf8(out.data + start, out.size - start)


cdef bint put_stored(const char *p, size_t size, Buffer *out, int depth) except -1:
    cdef size_t start = out.size
    cdef int64_t number
    if size == 0 or depth > MAX_DOCUMENT_DEPTH:
        return False
    if not is_scalar(<uint8_t> p[0]):
        return put_stored_container(p, size, out, depth)
    if p[0] == VALUE_TEXT:
        put_string(p + 1, size - 1, out)
    elif p[0] == VALUE_NULL:
        checked(buffer_append(out, b"null", 4))
    elif p[0] == VALUE_INT or p[0] == VALUE_BOOL:
        checked(int_get(p + 1, size - 1, &number))
        if p[0] == VALUE_INT:
            put_whole(number, out)
        else:
            checked(buffer_append(out, b"true", 4) if number else buffer_append(out, b"false", 5))
    elif p[0] == VALUE_DECIMAL:
        checked(number_text(p + 1, size - 1, out))
        return out.data[out.size - 1] <= c'9' and memchr(out.data + start, c'E', out.size - start) == NULL
    else:
        return False
    return True


cdef bint put_stored_container(const char *p, size_t size, Buffer *out, int depth) except -1:
    cdef Container container
    cdef Key stack[STACK_KEYS]
    cdef Py_ssize_t i
    checked(container_open(p, size, &container))
    cdef bint is_object = container.kind == VALUE_JSON
    cdef Py_ssize_t count = container.piece_count >> is_object
    cdef Key *keys = <Key *> malloc(count * sizeof(Key)) if is_object and count > STACK_KEYS else &stack[0]
    if keys == NULL:
        raise MemoryError()
    try:
        for i in range(count if is_object else 0):
            checked(container_piece(&container, 2 * i, &keys[i].data, &size))
            keys[i].size, keys[i].position = size, 2 * i + 1
        if is_object:
            qsort(keys, count, sizeof(Key), compare_keys)
        checked(buffer_byte(out, c'{' if is_object else c'['))
        for i in range(count):
            if i:
                checked(buffer_append(out, b", ", 2))
            if is_object:
                put_string(keys[i].data, keys[i].size, out)
                checked(buffer_append(out, b": ", 2))
            checked(container_piece(&container, keys[i].position if is_object else i, &p, &size))
            if not put_stored(p, size, out, depth + 1):
                return False
        checked(buffer_byte(out, c'}' if is_object else c']'))
        return True
    finally:
        if keys != stack:
            free(keys)
