"""Splits SQL text into tokens by PostgreSQL's lexical rules (its manual, 4.1): words, constants, operators.

    tokens("SELECT 'a' || ?")      [(WORD, 0, 6), (TEXT, 7, 10), (OPERATOR, 11, 13), (OPERATOR, 14, 15)]

    lift("SELECT word FROM t WHERE id = 4711")        shape "SELECT word FROM t WHERE id = \\2i", constants [4711]
    lift("INSERT INTO t VALUES (1, 'a'), (2, 'b')")   rows [(1, 'a'), (2, 'b')], and a shape that has one row

Statements with one shape differ in their constants only, so that one plan may serve them all. Only constants whose
value is plain from the text are lifted; any other stays in the shape. Offsets are bytes of UTF-8.
"""
from cpython.list cimport PyList_GET_SIZE
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memchr

from decimal import Decimal

from phantomdb.core._ext.support cimport raise_status
from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_byte, buffer_free, buffer_init

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL

# Kinds of tokens. ESCAPED: a text constant whose value is not just what stands between two quotes.
WORD, NAME, TEXT, ESCAPED, NUMBER, PARAMETER, OPERATOR, MARK = range(1, 9)

# Stands for a constant in the one row that the shape of an INSERT of several rows has.
ROW_VALUE = "\2r"
cdef bytes _PLAIN_FORM = ROW_VALUE.encode()

cdef enum Kind:
    END = 0
    KIND_WORD = 1
    KIND_NAME = 2                    # "quoted"
    KIND_TEXT = 3                    # 'it''s'
    KIND_ESCAPED = 4                 # E'\n', U&'\00e9', B'01', X'1f', N'a', $tag$...$tag$
    KIND_NUMBER = 5
    KIND_PARAMETER = 6               # $1
    KIND_OPERATOR = 7
    KIND_MARK = 8                    # ( ) [ ] , ; . : ::

cdef enum:
    CLASS_SPACE = 1
    CLASS_DIGIT = 2
    CLASS_LETTER = 4                 # begins a name
    CLASS_OPERATOR = 8
    CLASS_SPECIAL = 16               # an operator with one of these may end in + or -
    LIFTED = 2                       # the byte that stands for a constant in a shape; its class follows
    SHAPE_BYTES = 512                # of most shapes; longer ones go to the heap
    MANY_ROWS = 16                   # fewer rows with casts or DEFAULT are quicker by a plan for their number
    DIGITS_MAX = 18                  # of a whole number that fits 64 bits whatever its digits are

cdef unsigned char _classes[256]


cdef int _fill_classes() noexcept:
    cdef int c
    for c in range(256):
        _classes[c] = CLASS_LETTER if c >= 128 or c == 95 or 65 <= c <= 90 or 97 <= c <= 122 else 0
        if 48 <= c <= 57:
            _classes[c] = CLASS_DIGIT
    for c in b" \t\n\r\f\v":
        _classes[c] = CLASS_SPACE
    for c in b"~!@#^&|`?%+-*/<>=":
        _classes[c] = CLASS_OPERATOR
    for c in b"~!@#^&|`?%":
        _classes[c] |= CLASS_SPECIAL
    return 0

_fill_classes()


cdef struct Token:
    int kind
    Py_ssize_t start
    Py_ssize_t stop


cdef inline bint _is(unsigned char c, int classes) noexcept nogil:
    return (_classes[c] & classes) != 0


cdef Py_ssize_t _after_quote(const unsigned char *s, Py_ssize_t size, Py_ssize_t at, unsigned char quote, bint escapes
                             ) noexcept nogil:
    """The offset after the closing quote, searching from `at`, just after the opening one; -1: there is none."""
    while at < size:
        if s[at] == quote:
            if at + 1 >= size or s[at + 1] != quote:
                return at + 1
            at += 2
        elif escapes and s[at] == c'\\':
            at += 2
        else:
            at += 1
    return -1


cdef Py_ssize_t _after_dollars(const unsigned char *s, Py_ssize_t size, Py_ssize_t at) noexcept nogil:
    """The offset after the $tag$...$tag$ that begins at `at`; 0: none begins there; -1: it is unterminated."""
    cdef Py_ssize_t tag = at + 1, length, i
    if tag < size and _is(s[tag], CLASS_LETTER):
        while tag < size and _is(s[tag], CLASS_LETTER | CLASS_DIGIT):
            tag += 1
    if tag >= size or s[tag] != c'$':
        return 0
    length = tag + 1 - at
    i = tag + 1
    while i + length <= size:
        if s[i] == c'$':
            for tag in range(length):
                if s[i + tag] != s[at + tag]:
                    break
            else:
                return i + length
        i += 1
    return -1


cdef Py_ssize_t _after_comment(const unsigned char *s, Py_ssize_t size, Py_ssize_t at) noexcept nogil:
    """The offset after the comment that begins at `at`; `at`: none does; -1: it is unterminated. Comments nest."""
    cdef int depth = 0
    if at + 1 >= size:
        return at
    if s[at] == c'-' and s[at + 1] == c'-':
        while at < size and s[at] != c'\n' and s[at] != c'\r':
            at += 1
        return at
    if s[at] != c'/' or s[at + 1] != c'*':
        return at
    while at < size:
        if at + 1 < size and s[at] == c'/' and s[at + 1] == c'*':
            depth += 1
            at += 2
        elif at + 1 < size and s[at] == c'*' and s[at + 1] == c'/':
            depth -= 1
            at += 2
            if depth == 0:
                return at
        else:
            at += 1
    return -1


cdef Py_ssize_t _after_number(const unsigned char *s, Py_ssize_t size, Py_ssize_t at) noexcept nogil:
    cdef Py_ssize_t exponent
    if s[at] == c'0' and at + 1 < size and (s[at + 1] | 32) in (c'x', c'o', c'b'):
        at += 2
        while at < size and _is(s[at], CLASS_DIGIT | CLASS_LETTER):
            at += 1
        return at
    while at < size and (_is(s[at], CLASS_DIGIT) or s[at] == c'_'):
        at += 1
    # 1..3 is a range, and not 1. and .3
    if at < size and s[at] == c'.' and not (at + 1 < size and s[at + 1] == c'.'):
        at += 1
        while at < size and (_is(s[at], CLASS_DIGIT) or s[at] == c'_'):
            at += 1
    if at < size and (s[at] | 32) == c'e':
        exponent = at + 1
        if exponent < size and (s[exponent] == c'+' or s[exponent] == c'-'):
            exponent += 1
        if exponent < size and _is(s[exponent], CLASS_DIGIT):
            at = exponent
            while at < size and (_is(s[at], CLASS_DIGIT) or s[at] == c'_'):
                at += 1
    return at


cdef Py_ssize_t _after_operator(const unsigned char *s, Py_ssize_t size, Py_ssize_t at) noexcept nogil:
    """As in PostgreSQL, an operator stops at a comment, and ends in + or - only if it has a special character."""
    cdef Py_ssize_t start = at
    cdef bint is_special = False
    while at < size and _is(s[at], CLASS_OPERATOR):
        if at > start and at + 1 < size and ((s[at] == c'-' and s[at + 1] == c'-')
                                             or (s[at] == c'/' and s[at + 1] == c'*')):
            break
        is_special = is_special or _is(s[at], CLASS_SPECIAL)
        at += 1
    while not is_special and at > start + 1 and (s[at - 1] == c'-' or s[at - 1] == c'+'):
        at -= 1
    return at


cdef int _next(const unsigned char *s, Py_ssize_t size, Py_ssize_t at, Token *token) noexcept nogil:
    """The token at or after `at`, or END. An unterminated one runs to the end of the text."""
    cdef Py_ssize_t stop, quote
    cdef unsigned char c
    while at < size:
        if _is(s[at], CLASS_SPACE):
            at += 1
            continue
        stop = _after_comment(s, size, at)
        if stop < 0:                                         # the parser will report it
            token.kind, token.start, token.stop = KIND_ESCAPED, at, size
            return KIND_ESCAPED
        if stop == at:
            break
        at = stop
    token.start = at
    if at >= size:
        token.kind, token.stop = END, at
        return END
    c = s[at]
    if _is(c, CLASS_LETTER):
        quote = at + 1
        if (c | 32) == c'u' and quote + 1 < size and s[quote] == c'&' and s[quote + 1] in (c"'", c'"'):
            quote += 1
        if quote < size and s[quote] == c"'" and (c | 32) in (c'e', c'b', c'x', c'n', c'u') and (
                quote == at + 1 or (c | 32) == c'u'):
            token.kind = KIND_ESCAPED
            stop = _after_quote(s, size, quote + 1, c"'", (c | 32) == c'e')
        elif quote == at + 2 and s[quote] == c'"':
            token.kind = KIND_NAME
            stop = _after_quote(s, size, quote + 1, c'"', False)
        else:
            token.kind, stop = KIND_WORD, at + 1
            while stop < size and (_is(s[stop], CLASS_LETTER | CLASS_DIGIT) or s[stop] == c'$'):
                stop += 1
    elif c == c"'" or c == c'"':
        token.kind = KIND_TEXT if c == c"'" else KIND_NAME
        stop = _after_quote(s, size, at + 1, c, False)
    elif _is(c, CLASS_DIGIT) or (c == c'.' and at + 1 < size and _is(s[at + 1], CLASS_DIGIT)):
        token.kind, stop = KIND_NUMBER, _after_number(s, size, at)
    elif c == c'$':
        token.kind, stop = KIND_ESCAPED, _after_dollars(s, size, at)
        if stop == 0:
            token.kind, stop = KIND_PARAMETER, at + 1
            while stop < size and _is(s[stop], CLASS_DIGIT):
                stop += 1
    elif _is(c, CLASS_OPERATOR):
        token.kind, stop = KIND_OPERATOR, _after_operator(s, size, at)
    else:
        token.kind, stop = KIND_MARK, at + (2 if c == c':' and at + 1 < size and s[at + 1] == c':' else 1)
    token.stop = size if stop < 0 or stop > size else stop
    return token.kind


def tokens(str text not None):
    cdef Py_ssize_t size
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token
    cdef Py_ssize_t at = 0
    cdef list result = []
    while _next(s, size, at, &token) != END:
        result.append((token.kind, token.start, token.stop))
        at = token.stop
    return result


def statements(str text not None):
    cdef Py_ssize_t size
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token
    cdef Py_ssize_t at = 0, start = -1, stop = 0
    cdef Py_ssize_t depth = 0        # in the body of a routine: BEGIN ATOMIC and each CASE wait for their END
    cdef bint is_definition = False, follows_begin = False
    cdef list result = []
    while _next(s, size, at, &token) != END:
        if start < 0:
            is_definition = _is_word(s, &token, "create", 6)
        elif is_definition:
            if depth:
                depth += _is_word(s, &token, "case", 4) - _is_word(s, &token, "end", 3)
            elif follows_begin and _is_word(s, &token, "atomic", 6):
                depth = 1
            follows_begin = _is_word(s, &token, "begin", 5)
        if token.kind == KIND_MARK and s[token.start] == c';' and not depth:
            if start >= 0:
                result.append((start, stop))
            start = -1
        else:
            start, stop = token.start if start < 0 else start, token.stop
        at = token.stop
    if start >= 0:
        result.append((start, stop))
    return result


# -------------------------------------------------------------------- constants

cdef object _text_value(const unsigned char *s, Token *token):
    """The value of a plain text constant; None if it is unterminated."""
    cdef Py_ssize_t size = token.stop - token.start - 2
    cdef const char *inner = <const char *> s + token.start + 1
    if size < 0 or s[token.stop - 1] != c"'":
        return None
    value = PyUnicode_DecodeUTF8(inner, size, NULL)
    return value if memchr(inner, c"'", size) == NULL else value.replace("''", "'")


cdef object _escaped_value(const unsigned char *s, Token *token):
    """The value of E'...'; None if it is unterminated, or has an escape by number, which the parser must check."""
    cdef Py_ssize_t at = token.start + 2, end = token.stop - 1, size = 0
    cdef bytearray room = bytearray(token.stop - token.start)
    cdef char *value = room
    cdef unsigned char c
    if end < at or s[end] != c"'":
        return None
    while at < end:
        c = s[at]
        if c == c"'" or c == c'\\':
            at += 1
            if at == end:
                return None
        if c == c'\\':
            c = s[at]
            if c'0' <= c <= c'7' or c in (c'x', c'u', c'U', c'v') or c >= 128:
                return None
            c = 8 if c == c'b' else 12 if c == c'f' else 10 if c == c'n' else 13 if c == c'r' else 9 if c == c't' else c
        value[size] = c
        size += 1
        at += 1
    return PyUnicode_DecodeUTF8(value, size, NULL)


cdef object _number_value(const unsigned char *s, Token *token, bint is_negative, unsigned char *kind):
    """An int or a Decimal, and its class: i for 32 bits, l for 64, d; None: it is spelled otherwise."""
    cdef Py_ssize_t i, size = token.stop - token.start
    cdef long long value = 0
    cdef bint is_whole = size <= DIGITS_MAX
    for i in range(token.start, token.stop):
        if _is(s[i], CLASS_DIGIT):
            if is_whole:
                value = value * 10 + (s[i] - c'0')
        elif s[i] == c'.':
            is_whole = False
        else:
            return None
    if is_whole:
        kind[0] = c'i' if value - is_negative < 2147483648 else c'l'
        return -value if is_negative else value
    text = s[token.start:token.stop].decode("ascii")
    if "." not in text:
        return None
    kind[0] = c'd'
    return Decimal("-" + text if is_negative and text.strip("0.") else text)         # a numeric has no negative zero


cdef bint _is_word(const unsigned char *s, Token *token, const char *word, Py_ssize_t size) noexcept nogil:
    """Whether a token is `word`, which is in lower case."""
    cdef Py_ssize_t i
    if token.kind != KIND_WORD or token.stop - token.start != size:
        return False
    for i in range(size):
        if (s[token.start + i] | 32) != <unsigned char> word[i]:
            return False
    return True


cdef object _NOTHING = object()


cdef object _constant(const unsigned char *s, Py_ssize_t size, Token *token, bint may_be_signed, unsigned char *kind):
    """The value of the constant that begins with `token`, which is extended over it; _NOTHING if there is none."""
    cdef Token number
    cdef object value
    if token.kind == KIND_TEXT:
        kind[0] = c't'
        value = _text_value(s, token)
    elif token.kind == KIND_ESCAPED and (s[token.start] | 32) == c'e':
        kind[0] = c't'
        value = _escaped_value(s, token)
    elif token.kind == KIND_NUMBER:
        value = _number_value(s, token, False, kind)
    elif may_be_signed and token.kind == KIND_OPERATOR and token.stop == token.start + 1 and (
            s[token.start] == c'-') and (
            _next(s, size, token.stop, &number) == KIND_NUMBER and number.start == token.stop):
        value = _number_value(s, &number, True, kind)
        if value is not None:
            token.stop = number.stop
    else:
        return _NOTHING
    return _NOTHING if value is None else value


cdef object _value(const unsigned char *s, Py_ssize_t size, Token *token):
    """_constant() in a list, where NULL, TRUE and FALSE count as constants, too."""
    cdef unsigned char kind = 0
    if token.kind != KIND_WORD:
        return _constant(s, size, token, True, &kind)
    if _is_word(s, token, "null", 4):
        return None
    return True if _is_word(s, token, "true", 4) else False if _is_word(s, token, "false", 5) else _NOTHING


cdef object _parameter(const unsigned char *s, Token *token):
    if token.kind != KIND_PARAMETER or not 1 < token.stop - token.start <= DIGITS_MAX:
        return _NOTHING
    return int((<const char *> s)[token.start + 1:token.stop])


cdef inline bint _is_mark(const unsigned char *s, Token *token, char mark) noexcept nogil:
    return token.kind == KIND_MARK and s[token.start] == mark and token.stop == token.start + 1


cdef list _list(const unsigned char *s, Py_ssize_t size, Token *token):
    """The constants in the parentheses that `token` opens; `token` becomes the closing one. None if they hold anything
    else."""
    cdef list items = []
    if not _is_mark(s, token, c'('):
        return None
    while True:
        _next(s, size, token.stop, token)
        if (value := _value(s, size, token)) is _NOTHING:
            return None
        items.append(value)
        _next(s, size, token.stop, token)
        if not _is_mark(s, token, c','):
            return items if _is_mark(s, token, c')') else None


cdef tuple _row(const unsigned char *s, Py_ssize_t size, Token *token, list forms, bint is_first, bint of_parameters):
    """_list() for a row of VALUES. A text may have a cast there, and a cell may be a word such as DEFAULT, if all rows
    agree in that. `forms` has each column's text with ROW_VALUE for its constant, or None while it has only had
    NULL. `of_parameters`: the numbers of parameters take the place of the constants."""
    cdef list values = []
    cdef Py_ssize_t column = 0
    if not _is_mark(s, token, c'('):
        return None
    while True:
        _next(s, size, token.stop, token)
        if (value := _parameter(s, token) if of_parameters else _value(s, size, token)) is not _NOTHING:
            values.append(value)
            form = None if value is None else _PLAIN_FORM
        elif token.kind == KIND_WORD:
            form = <bytes> (<const char *> s)[token.start:token.stop]
        else:
            return None
        _next(s, size, token.stop, token)
        if token.kind == KIND_MARK and token.stop == token.start + 2:                            # ::
            if type(value) is not (int if of_parameters else str):
                return None
            if _next(s, size, token.stop, token) != KIND_WORD:
                return None
            form = _PLAIN_FORM + b"::" + <bytes> (<const char *> s)[token.start:token.stop]
            _next(s, size, token.stop, token)
        if is_first:
            forms.append(form)
        elif column == PyList_GET_SIZE(forms):
            return None
        elif form is not forms[column] and form != forms[column]:
            if form is not None and forms[column] is not None:
                return None
            forms[column] = form or forms[column]
            if not (<bytes> forms[column]).startswith(_PLAIN_FORM):                              # NULL beside a word
                return None
        column += 1
        if not _is_mark(s, token, c','):
            return tuple(values) if _is_mark(s, token, c')') and column == PyList_GET_SIZE(forms) else None


cdef list _rows(const unsigned char *s, Py_ssize_t size, Py_ssize_t *at, Buffer *shape, bint of_parameters):
    """The constants of the rows after VALUES, if there are several, and nothing else tells them apart; else None. `at`
    is moved past them, and one row is added to the shape."""
    cdef Token token
    cdef Py_ssize_t stop
    cdef list rows = [], forms = []
    token.stop = at[0]
    while not rows or _is_mark(s, &token, c','):
        _next(s, size, token.stop, &token)
        if not (row := _row(s, size, &token, forms, not rows, of_parameters)):
            return None
        rows.append(row)
        stop = token.stop
        _next(s, size, stop, &token)
    forms = [form or _PLAIN_FORM for form in forms]
    if len(rows) < (2 if forms.count(_PLAIN_FORM) == len(forms) else MANY_ROWS) or not _ends_insert(s, size, token):
        return None
    written = b" (" + b", ".join(forms) + b")"
    raise_if(buffer_append(shape, <const char *> <bytes> written, len(written)))
    at[0] = stop
    return rows


cdef bint _ends_insert(const unsigned char *s, Py_ssize_t size, Token token) except -1:
    """Whether the rest of the text is at most ON CONFLICT and RETURNING, without constants and parameters."""
    cdef unsigned char kind = 0
    if _is_word(s, &token, "on", 2) or _is_word(s, &token, "returning", 9):
        while token.kind != END and not _is_mark(s, &token, c';'):
            if token.kind == KIND_PARAMETER or _constant(s, size, &token, False, &kind) is not _NOTHING:
                return False
            _next(s, size, token.stop, &token)
    while _is_mark(s, &token, c';'):
        _next(s, size, token.stop, &token)
    return token.kind == END


cdef inline bint _may_be_signed(const unsigned char *s, Token *before) noexcept nogil:
    """Whether a - after that token is the sign of a number."""
    return before.kind == KIND_OPERATOR or (before.kind == KIND_MARK and s[before.start] in (c'(', c','))


def constants(str text not None):
    cdef Py_ssize_t size, at = 0, start
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token, last
    cdef unsigned char kind = 0
    cdef list result = []
    last.kind = END
    while _next(s, size, at, &token) != END:
        start = token.start
        if _constant(s, size, &token, _may_be_signed(s, &last), &kind) is not _NOTHING:
            result.append((start, token.stop))
        at, last = token.stop, token
    return result


def lists(str text not None, Py_ssize_t least):
    cdef Py_ssize_t size, at = 0
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token, last, end
    cdef list result = [], items
    last.kind = END
    while _next(s, size, at, &token) != END:
        if _is_word(s, &last, "in", 2):
            end = token
            items = _list(s, size, &end)
            if items is not None and PyList_GET_SIZE(items) >= least:
                result.append((token.stop, end.start, items))
                token = end
        at, last = token.stop, token
    return result


def lift(str text not None, *, bint of_parameters=False):
    cdef Py_ssize_t size, at = 0, copied = 0
    cdef const unsigned char *s = <const unsigned char *> PyUnicode_AsUTF8AndSize(text, &size)
    cdef Token token, last
    cdef Buffer shape
    cdef char storage[SHAPE_BYTES]
    cdef unsigned char kind = 0
    cdef list values = [], rows = None
    cdef bint awaits_rows = False
    if memchr(s, LIFTED, size) != NULL or memchr(s, 0, size) != NULL:
        return None
    last.kind = END
    buffer_init(&shape, storage, SHAPE_BYTES)
    try:
        while _next(s, size, at, &token) != END:
            if token.kind == KIND_TEXT and (last.kind == KIND_TEXT or last.kind == KIND_ESCAPED):
                return None                                  # one text over several lines
            if last.kind == END:
                awaits_rows = _is_word(s, &token, "insert", 6)
            # blanks and comments between two tokens mean one blank
            if at and token.start > at:
                raise_if(buffer_byte(&shape, c' '))
            copied = token.start
            value = _constant(s, size, &token, _may_be_signed(s, &last), &kind)
            if value is _NOTHING:
                raise_if(buffer_append(&shape, <const char *> s + copied, token.stop - copied))
            else:
                values.append(value)
                raise_if(buffer_byte(&shape, LIFTED))
                raise_if(buffer_byte(&shape, kind))
            at, last = token.stop, token
            if not awaits_rows:
                continue
            if _is_word(s, &token, "values", 6):
                rows, awaits_rows = _rows(s, size, &at, &shape, of_parameters), False
            elif values or token.kind == KIND_PARAMETER or _is_mark(s, &token, c';') or _begins_query(s, &token):
                awaits_rows = False
        return PyUnicode_DecodeUTF8(<const char *> shape.data, shape.size, NULL), values, rows
    finally:
        buffer_free(&shape)


cdef inline bint _begins_query(const unsigned char *s, Token *token) noexcept:
    return _is_word(s, token, "select", 6) or _is_word(s, token, "with", 4) or _is_word(s, token, "table", 5)


cdef inline int raise_if(int status) except -1:
    return raise_status(status) if status < 0 else 0
