"""Converts JSON text to an encoded document without a Python object.

It takes the usual texts only. What is invalid, or has rules of its own, is left to query/values/json.py: a key that
occurs twice, a number with an exponent or many digits, minus zero, a surrogate, U+0000, the marks of a stored json.
"""
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memcmp

from phantomdb.core._ext.support cimport get_u32
from phantomdb.core._ext.codec cimport (MAX_DOCUMENT_DEPTH, VALUE_ARRAY, VALUE_BOOL, VALUE_DECIMAL, VALUE_INT,
                                        VALUE_JSON, VALUE_NULL, VALUE_TEXT, Buffer, buffer_append, buffer_byte,
                                        buffer_free, buffer_init, container_finish, document_to_python, int_append,
                                        number_parse, piece_end, text_utf8)

cdef enum:
    UNUSUAL = -1
    FRACTION_DIGITS_MAX = 40
    MEMBERS_MAX = 500                # of an object, since each key is compared with all before it

cdef struct Parser:
    const char *at
    const char *end
    Buffer *out
    Buffer *ends                     # of the pieces of the open containers


cdef inline char _next(Parser *parser) noexcept nogil:
    """Skips blanks, and returns the character after them; 0 at the end."""
    while parser.at < parser.end:
        if parser.at[0] not in b" \n\t\r":
            return parser.at[0]
        parser.at += 1
    return 0


# -------------------------------------------------------------------- scalars

cdef int _code_point(const char *digits, Buffer *out) noexcept nogil:
    """Appends the character with these four hexadecimal digits."""
    cdef int code = 0, index
    cdef char digit
    cdef char[3] encoded
    for index in range(4):
        digit = digits[index]
        if c'0' <= digit <= c'9':
            code = code * 16 + digit - c'0'
        elif c'a' <= digit | 32 <= c'f':
            code = code * 16 + (digit | 32) - c'a' + 10
        else:
            return UNUSUAL
    if code == 0 or 0xD800 <= code <= 0xDFFF:
        return UNUSUAL
    if code < 0x80:
        return buffer_byte(out, code)
    encoded[2] = <char> (0x80 | code & 63)
    if code < 0x800:
        encoded[1] = <char> (0xC0 | code >> 6)
        return buffer_append(out, &encoded[1], 2)
    encoded[0], encoded[1] = <char> (0xE0 | code >> 12), <char> (0x80 | code >> 6 & 63)
    return buffer_append(out, encoded, 3)


cdef int _escaped(char letter, Buffer *out) noexcept nogil:
    cdef const char *letters = b'"\\/bfnrt'
    cdef const char *characters = b'"\\/\b\f\n\r\t'
    cdef int index
    for index in range(8):
        if letters[index] == letter:
            return buffer_byte(out, characters[index])
    return UNUSUAL


cdef int string_append(const char **at, const char *end, Buffer *out) noexcept nogil:
    cdef const char *p = at[0] + 1
    cdef const char *start
    while True:
        start = p
        while p < end and p[0] != c'"' and p[0] != c'\\' and <uint8_t> p[0] >= 32:
            p += 1
        if p == end or <uint8_t> p[0] < 32 or buffer_append(out, start, p - start) < 0:
            return UNUSUAL
        if p[0] == c'"':
            at[0] = p + 1
            return 0
        if end - p > 5 and p[1] == c'u':
            if _code_point(p + 2, out) < 0:
                return UNUSUAL
            p += 6
        elif end - p > 1 and _escaped(p[1], out) == 0:
            p += 2
        else:
            return UNUSUAL


cdef inline Py_ssize_t _skip_digits(Parser *parser) noexcept nogil:
    """Returns their count."""
    cdef const char *start = parser.at
    while parser.at < parser.end and c'0' <= parser.at[0] <= c'9':
        parser.at += 1
    return parser.at - start


cdef int _number(Parser *parser) noexcept nogil:
    """An exponent stays unread, so that the caller finds it unusual."""
    cdef const char *start = parser.at
    cdef bint is_negative = start[0] == c'-', is_zero = True
    cdef const char *digits = start + is_negative
    cdef Py_ssize_t count, index
    cdef int64_t whole = 0
    parser.at = digits
    count = _skip_digits(parser)
    if not 0 < count <= WHOLE_DIGITS_MAX or (count > 1 and digits[0] == c'0'):
        return UNUSUAL
    if parser.at == parser.end or parser.at[0] != c'.':
        for index in range(count):
            whole = whole * 10 + (digits[index] - c'0')
        if buffer_byte(parser.out, VALUE_INT) < 0:
            return UNUSUAL
        return int_append(parser.out, -whole if is_negative else whole)
    parser.at += 1
    if not 0 < _skip_digits(parser) <= FRACTION_DIGITS_MAX:
        return UNUSUAL
    for index in range(parser.at - digits):
        is_zero = is_zero and digits[index] in b"0."
    if (is_negative and is_zero) or buffer_byte(parser.out, VALUE_DECIMAL) < 0:
        return UNUSUAL
    return number_parse(start, parser.at - start, parser.out)


cdef inline bint _skip_word(Parser *parser, const char *word, Py_ssize_t size) noexcept nogil:
    if parser.end - parser.at < size or memcmp(parser.at, word, size) != 0:
        return False
    parser.at += size
    return True


# -------------------------------------------------------------------- containers

cdef bint _is_repeated(const Parser *parser, size_t start, size_t ends_start, size_t key_start) noexcept nogil:
    """Whether the object at `start` already has the key that was appended last."""
    cdef const char *members = parser.out.data + start
    cdef size_t size = parser.out.size - key_start, at = ends_start
    cdef uint32_t begin = 0
    while at < parser.ends.size:
        if get_u32(parser.ends.data + at) - begin == size and (
            size == 0 or memcmp(members + begin, parser.out.data + key_start, size) == 0
        ):
            return True
        begin = get_u32(parser.ends.data + at + 4)
        at += 8
    return False


cdef int _key(Parser *parser, size_t start, size_t ends_start) noexcept nogil:
    """Reads a key with its colon."""
    cdef size_t key_start = parser.out.size
    if _next(parser) != c'"' or string_append(&parser.at, parser.end, parser.out) < 0 or _next(parser) != c':':
        return UNUSUAL
    if parser.ends.size - ends_start > 8 * MEMBERS_MAX or _is_repeated(parser, start, ends_start, key_start):
        return UNUSUAL
    parser.at += 1
    return piece_end(parser.out, start, parser.ends)


cdef int _container(Parser *parser, int kind, char closing, int depth) noexcept nogil:
    cdef size_t start = parser.out.size, ends_start = parser.ends.size
    if depth == MAX_DOCUMENT_DEPTH:
        return UNUSUAL
    parser.at += 1
    while _next(parser) != closing:
        if parser.ends.size > ends_start and not _skip_word(parser, b",", 1):
            return UNUSUAL
        if kind == VALUE_JSON and _key(parser, start, ends_start) < 0:
            return UNUSUAL
        if _value(parser, depth + 1) < 0 or piece_end(parser.out, start, parser.ends) < 0:
            return UNUSUAL
    parser.at += 1
    return container_finish(parser.out, start, kind, parser.ends, ends_start)


cdef int _value(Parser *parser, int depth) noexcept nogil:
    cdef char first = _next(parser)
    if first == c'"':
        if buffer_byte(parser.out, VALUE_TEXT) < 0:
            return UNUSUAL
        return string_append(&parser.at, parser.end, parser.out)
    if first == c'{':
        return _container(parser, VALUE_JSON, c'}', depth)
    if first == c'[':
        return _container(parser, VALUE_ARRAY, c']', depth)
    if first == c'-' or c'0' <= first <= c'9':
        return _number(parser)
    if _skip_word(parser, b"null", 4):
        return buffer_byte(parser.out, VALUE_NULL)
    if _skip_word(parser, b"true", 4) or _skip_word(parser, b"false", 5):
        return UNUSUAL if buffer_byte(parser.out, VALUE_BOOL) < 0 else int_append(parser.out, first == c't')
    return UNUSUAL


cdef int text_to_document(const char *text, size_t size, Buffer *out, Buffer *ends) noexcept nogil:
    cdef Parser parser = Parser(text, text + size, out, ends)
    ends.size = 0
    if _value(&parser, 0) < 0:
        return UNUSUAL
    _next(&parser)
    return 0 if parser.at == parser.end else UNUSUAL


cdef int _parsed(str text, Buffer *out) except -2:
    cdef Buffer ends
    cdef Py_ssize_t size
    cdef const char *data
    try:
        data = text_utf8(text, &size)
    except UnicodeEncodeError:
        return UNUSUAL
    buffer_init(&ends, NULL, 0)
    cdef int status = text_to_document(data, size, out, &ends)
    buffer_free(&ends)
    return UNUSUAL if status < 0 else 0


def is_usual(str text not None):
    """Whether read_usual() takes the text."""
    cdef Buffer out
    buffer_init(&out, NULL, 0)
    try:
        return _parsed(text, &out) == 0
    finally:
        buffer_free(&out)


def read_usual(str text not None):
    """The document that the text means. None: that is null, or the text is not a usual one."""
    cdef Buffer out
    buffer_init(&out, NULL, 0)
    try:
        return document_to_python(out.data, out.size) if _parsed(text, &out) == 0 else None
    finally:
        buffer_free(&out)
