"""Splits GraphQL text into pieces by the lexical rules of its specification (2.1): names, punctuators, constants.

    { item(where: {n: {in: [1, 2]}}, limit: 5) { name } }        # five

    shape      { item ( where : { n : { in : [0] } } limit : 0 ) { name } }        with a line for each piece
    constants  [["1", "2"], "5"]

A constant is a number, a string, or a list of only numbers or only strings. Documents with the same shape differ only
in their constants. A shape is a document, too: a line number in it identifies the piece in every text of that shape.
"""
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memchr

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL

cdef enum Kind:
    END = 0
    WRONG = 1                            # not a token: the parser will report it
    OTHER = 2                            # a name or a punctuator
    INT = 3
    FLOAT_TOKEN = 4
    STRING = 5

cdef enum:
    SHAPE_BYTES = 1024                   # of most shapes; longer ones go to the heap


cdef struct Token:
    int kind
    Py_ssize_t start
    Py_ssize_t stop
    bint is_plain                        # a string whose value is just what stands between its quotes


cdef inline bint _is_digit(unsigned char c) noexcept nogil:
    return 48 <= c <= 57


cdef inline bint _is_letter(unsigned char c) noexcept nogil:
    return 97 <= (c | 32) <= 122 or c == c'_'


cdef Py_ssize_t _after_digits(const unsigned char *s, Py_ssize_t size, Py_ssize_t at) noexcept nogil:
    """-1: there is none."""
    cdef Py_ssize_t start = at
    while at < size and _is_digit(s[at]):
        at += 1
    return at if at > start else -1


cdef int _number(const unsigned char *s, Py_ssize_t size, Token *token) noexcept nogil:
    cdef Py_ssize_t at = token.start + (s[token.start] == c'-'), first = at
    token.kind = INT
    at = _after_digits(s, size, at)
    if at < 0 or (s[first] == c'0' and at > first + 1):
        return WRONG
    if at < size and s[at] == c'.':
        token.kind, at = FLOAT_TOKEN, _after_digits(s, size, at + 1)
        if at < 0:
            return WRONG
    if at < size and (s[at] | 32) == c'e':
        at += 1
        if at < size and (s[at] == c'+' or s[at] == c'-'):
            at += 1
        token.kind, at = FLOAT_TOKEN, _after_digits(s, size, at)
        if at < 0:
            return WRONG
    if at < size and (s[at] == c'.' or _is_letter(s[at])):
        return WRONG
    token.stop = at
    return token.kind


cdef int _string(const unsigned char *s, Py_ssize_t size, Token *token) noexcept nogil:
    cdef Py_ssize_t at = token.start + 1
    cdef bint is_block = at + 1 < size and s[at] == c'"' and s[at + 1] == c'"'
    token.is_plain = not is_block
    if is_block:
        at += 2
        while at + 2 < size and not (s[at] == c'"' and s[at + 1] == c'"' and s[at + 2] == c'"'):
            at += 4 if s[at] == c'\\' and at + 3 < size and s[at + 1] == c'"' and s[at + 2] == c'"' and (
                s[at + 3] == c'"') else 1
        at += 2
    else:
        while at < size and s[at] != c'"':
            if s[at] == c'\n' or s[at] == c'\r':
                return WRONG
            if s[at] == c'\\':
                token.is_plain = False
                at += 1
            at += 1
    if at >= size:
        return WRONG
    token.kind, token.stop = STRING, at + 1
    return STRING


cdef int _next(const unsigned char *s, Py_ssize_t size, Py_ssize_t at, Token *token, Py_ssize_t *count) noexcept nogil:
    """The token at or after `at`, or END. `count` is increased for it and for each comment before it."""
    cdef unsigned char c = 0
    while at < size:
        c = s[at]
        if c == c'#':
            count[0] += 1
            while at < size and s[at] != c'\n' and s[at] != c'\r':
                at += 1
        elif c == c' ' or c == c',' or c == c'\n' or c == c'\r' or c == c'\t':
            at += 1
        else:
            break
    token.start = at
    if at >= size:
        return END
    count[0] += 1
    token.stop = at + 1
    if _is_letter(c):
        while token.stop < size and (_is_letter(s[token.stop]) or _is_digit(s[token.stop])):
            token.stop += 1
    elif c == c'"':
        return _string(s, size, token)
    elif c == c'-' or _is_digit(c):
        return _number(s, size, token)
    elif c == c'.':
        token.stop = at + 3
        if token.stop > size or s[at + 1] != c'.' or s[at + 2] != c'.':
            return WRONG
    elif memchr("{}()[]:!$@=|&", c, 13) == NULL:
        return WRONG
    return OTHER


cdef object _value(const unsigned char *s, Token *token, int kind, object read):
    """The value of a string; a number as it is written."""
    if kind != STRING:
        return PyUnicode_DecodeUTF8(<const char *> s + token.start, token.stop - token.start, NULL)
    if token.is_plain:
        return PyUnicode_DecodeUTF8(<const char *> s + token.start + 1, token.stop - token.start - 2, NULL)
    return read(s[token.start:token.stop].decode())


cdef int _list(const unsigned char *s, Py_ssize_t size, Token *token, Py_ssize_t *count, list values,
               object read) except -1:
    """Reads a list of constants that begins with `token`, extends `token` over it, and returns their kind; OTHER if it
    is not such a list."""
    cdef Token item
    cdef Py_ssize_t at = token.stop, counted = count[0]
    cdef int kind, list_kind = OTHER
    while True:
        kind = _next(s, size, at, &item, &counted)
        if kind < INT:
            break
        if list_kind != OTHER and (kind == STRING) != (list_kind == STRING):
            return OTHER
        list_kind = kind if kind > list_kind else list_kind
        values.append(_value(s, &item, kind, read))
        at = item.stop
    if kind != OTHER or s[item.start] != c']' or list_kind == OTHER:
        return OTHER
    token.stop, count[0] = item.stop, counted
    return list_kind


cdef int _piece(const unsigned char *s, Py_ssize_t size, Py_ssize_t at, Token *token, Py_ssize_t *count, list constants,
                bint *is_list, object read) except -1:
    """The next token or list of constants. A constant is added to `constants`."""
    cdef int kind = _next(s, size, at, token, count), list_kind
    cdef list values
    is_list[0] = False
    if kind >= INT:
        constants.append(_value(s, token, kind, read))
    elif kind == OTHER and s[token.start] == c'[':
        values = []
        list_kind = _list(s, size, token, count, values, read)
        if list_kind != OTHER:
            constants.append(values)
            is_list[0] = True
            return list_kind
    return kind


cdef bytes _lines(int kind, bint is_list):
    if kind == STRING:
        return b'[""]\n' if is_list else b'""\n'
    if kind == FLOAT_TOKEN:
        return b"[0.0]\n" if is_list else b"0.0\n"
    return b"[0]\n" if is_list else b"0\n"


cdef tuple _LINES = tuple([tuple([_lines(kind, is_list) for kind in range(STRING + 1)]) for is_list in (False, True)])


def lift(str text not None, read):
    cdef Py_ssize_t size, at = 0, count = 0
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token
    cdef Buffer shape
    cdef char storage[SHAPE_BYTES]
    cdef int kind
    cdef bint is_list = False
    cdef bytes line
    cdef list constants = []
    buffer_init(&shape, storage, SHAPE_BYTES)
    try:
        while True:
            kind = _piece(s, size, at, &token, &count, constants, &is_list, read)
            if kind == END:
                return PyUnicode_DecodeUTF8(<const char *> shape.data, shape.size, NULL), constants, count
            if kind == WRONG:
                return None
            if kind == OTHER:
                buffer_append(&shape, <const char *> s + token.start, token.stop - token.start)
                buffer_append(&shape, "\n", 1)
            else:
                line = _LINES[is_list][kind]
                buffer_append(&shape, line, len(line))
            at = token.stop
    finally:
        buffer_free(&shape)


def starts(str text not None):
    cdef Py_ssize_t size, at = 0, count = 0, read = 0, characters = 0
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token
    cdef bint is_list = False
    cdef list result = [], constants = []
    while _piece(s, size, at, &token, &count, constants, &is_list, str) > WRONG:
        while read < token.start:
            characters += (s[read] & 0xC0) != 0x80
            read += 1
        result.append(characters)
        at = token.stop
    return result
