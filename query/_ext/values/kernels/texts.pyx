"""The functions on text: joining, cutting, padding, case. Lengths count characters, positions begin at 1.

Case is changed letter by letter, so that a text keeps its length in every language. No watchdog can interrupt compiled
code, so the loops over letters look for a cancellation themselves.
"""
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.unicode cimport PyUnicode_4BYTE_KIND, PyUnicode_FromKindAndData

from phantomdb.query._ext.support cimport after_call
from phantomdb.core._ext.support cimport admitted, is_inline, require_thread

from phantomdb.query.errors import InvalidParameterValue, NullValueNotAllowed, SubstringError
from phantomdb.query.values.lengths import LENGTH_MAX as _LENGTH_MAX, limited

from phantomdb.core._ext.support import INLINE_LENGTH_MAX as _INLINE_LENGTH_MAX

cdef extern from "Python.h":
    Py_ssize_t PyUnicode_Find(object text, object sought, Py_ssize_t start, Py_ssize_t end, int direction) except -2
    object PyUnicode_Substring(object text, Py_ssize_t start, Py_ssize_t end)
    Py_ssize_t PyUnicode_Tailmatch(object text, object part, Py_ssize_t start, Py_ssize_t end, int side) except -1
    Py_UCS4 PyUnicode_ReadChar(object text, Py_ssize_t index) except? 0xFFFFFFFF

cdef enum:
    CHECKED_LETTERS = 0xFFFF         # between two looks for a cancellation; a mask

cdef enum Case:
    LOWER, UPPER, TITLE

cdef long long MOST_LENGTH = _LENGTH_MAX, MOST_INLINE = _INLINE_LENGTH_MAX


cdef inline long long within_limit(long long length) except? -1:
    if length > MOST_INLINE and (length > MOST_LENGTH or is_inline()):
        limited(length)
    return length


# -------------------------------------------------------------------- joining

def concatenate(first, second):
    within_limit(len(first) + len(second))
    return first + second


def concatenate_values(write_first, write_second, first, second):
    return write_first(first) + write_second(second)


def concat_ws(tuple writers not None, separator, *values):
    cdef list pieces = []
    cdef long long length = 0
    cdef Py_ssize_t at
    if separator is None:
        return None
    if len(values) > len(writers):
        raise TypeError("a value has no writer")
    for at in range(len(values)):
        if values[at] is not None:
            text = writers[at](values[at])
            length = within_limit(length + len(text) + (len(separator) if pieces else 0))
            pieces.append(text)
    return separator.join(pieces)


def join_items(write, items, separator, null_text=None):
    cdef list pieces = []
    cdef long long length = 0
    if items is None or separator is None:
        return None
    for item in items:
        if (text := null_text if item is None else after_call(write(item))) is not None:
            length = within_limit(length + len(text) + (len(separator) if pieces else 0))
            pieces.append(text)
    return separator.join(pieces)


def format_values(parse, quote_ident, quote_literal, tuple writers not None, template, *values):
    cdef list pieces = []
    cdef long long length = 0
    cdef tuple specifier
    if template is None:
        return None
    specifiers, rest = parse(template, len(values))
    for item in specifiers:
        specifier = <tuple> item     # a named one
        before, kind, at, is_left, width, width_value = (
            specifier[0], specifier[1], specifier[2], specifier[3], specifier[4], specifier[5])
        if width_value is not None:
            given = values[width_value] or 0
            if not isinstance(given, int):
                raise InvalidParameterValue("the width of format() must be an integer")
            is_left, width = is_left or given < 0, abs(given)
        if values[at] is not None:
            text = writers[at](values[at])
            text = text if kind == "s" else quote_ident(text) if kind == "I" else quote_literal(text)
        elif kind == "I":
            raise NullValueNotAllowed("null values cannot be formatted as an SQL identifier")
        else:
            text = "NULL" if kind == "L" else ""
        if width:
            text = text.ljust(limited(width)) if is_left else text.rjust(limited(width))
        length = within_limit(length + len(text)) + len(before)
        pieces.append(before)
        pieces.append(text)
    within_limit(length + len(rest))
    pieces.append(rest)
    return "".join(pieces)


# -------------------------------------------------------------------- case

cdef object by_letter(object text, Case case):
    cdef Py_ssize_t length = len(text), at
    cdef Py_UCS4 letter
    cdef bint is_upper = case != LOWER
    cdef Py_UCS4 *letters = <Py_UCS4 *> PyMem_Malloc(sizeof(Py_UCS4) * length + 1)
    if letters == NULL:
        raise MemoryError()
    try:
        for at in range(length):
            letters[at] = letter = PyUnicode_ReadChar(text, at)
            if letter >= 128:
                changed = (<object> letter).upper() if is_upper else (<object> letter).lower()
                if len(changed) == 1:
                    letters[at] = PyUnicode_ReadChar(changed, 0)
            elif "a" <= letter <= "z" if is_upper else "A" <= letter <= "Z":
                letters[at] = <int> letter ^ 32
            if case == TITLE:
                is_upper = not letter.isalnum()
            if at & CHECKED_LETTERS == CHECKED_LETTERS:
                after_call(None)
        return PyUnicode_FromKindAndData(PyUnicode_4BYTE_KIND, letters, length)
    finally:
        PyMem_Free(letters)


def lower(text):
    changed = text.lower()           # in which a sigma depends on its position in the word
    return changed if len(changed) == len(text) and "\u03c2" not in changed else by_letter(text, LOWER)


def upper(text):
    changed = text.upper()
    return changed if len(changed) == len(text) else by_letter(text, UPPER)


def initcap(text):
    return by_letter(text, TITLE)


# -------------------------------------------------------------------- parts

cdef inline object part_of(object text, long long start, long long stop):
    start, stop = max(start, 0), max(stop, 0)
    return PyUnicode_Substring(text, start, stop) if isinstance(text, str) else text[start:stop]


def substring(text, long long start, length=None):
    if length is None:
        return part_of(text, start - 1, len(text))
    if length < 0:
        raise SubstringError
    return part_of(text, start - 1, start - 1 + <long long> length)


def left(text, long long n):
    return part_of(text, 0, n if n >= 0 else len(text) + n)


def right(text, long long n):
    return part_of(text, len(text) - n if n >= 0 else -n, len(text))


def position(text, sought):
    return PyUnicode_Find(text, sought, 0, len(text), 1) + 1


def split(text, separator, null_text=None):
    if not text:
        return None if text is None else []
    pieces = list(text) if separator is None else text.split(separator) if separator else [text]
    return pieces if null_text is None else [None if piece == null_text else piece for piece in pieces]


def split_part(text, delimiter, long long n):
    cdef Py_ssize_t start = 0, stop, length = len(text), step = len(delimiter)
    if n == 0:
        raise InvalidParameterValue("field position must not be zero")
    if n < 0:                        # delimiters that overlap are found from the left
        n += 2 + (text.count(delimiter) if step else 0)
    while n > 0:
        stop = PyUnicode_Find(text, delimiter, start, length, 1) if step else -1
        if n == 1:
            return PyUnicode_Substring(text, start, length if stop < 0 else stop)
        if stop < 0:
            break
        start, n = stop + step, n - 1
    return ""


# -------------------------------------------------------------------- padding, trimming, replacing

cdef object padded(object text, long long length, object fill, bint is_left):
    cdef long long count = length - len(text), size = len(fill)
    within_limit(length if size else 0)
    if count <= 0 or not size:
        return part_of(text, 0, length)
    padding = part_of(fill * <object> ((count + size - 1) // size), 0, count)
    return padding + text if is_left else text + padding


def lpad(text, length, fill=" "):
    return padded(text, length, fill, True)


def rpad(text, length, fill=" "):
    return padded(text, length, fill, False)


def replace(text, old, new):
    if len(new) > len(old) > 0:
        within_limit(len(text) + <long long> text.count(old) * (len(new) - len(old)))
    return text.replace(old, new) if old else text


def replace_matches(text, matches, tuple template not None):
    cdef list pieces = []
    cdef long long length = 0
    cdef Py_ssize_t last = 0, start, stop
    for match in matches:
        start, stop = after_call(admitted(match).span())
        pieces.append(part_of(text, last, start))
        length, last = length + start - last, stop
        for piece in template:
            pieces.append(piece := match[piece] or "" if type(piece) is int else piece)
            length = within_limit(length + len(piece))
    pieces.append(part_of(text, last, len(text)))
    return "".join(pieces)


def split_at_matches(text, matches):
    cdef list parts = []
    cdef Py_ssize_t last = 0, start, stop
    for match in matches:
        start, stop = after_call(match.span())
        if start != stop or (start != last and start != len(text)):
            parts.append(part_of(text, last, start))
            last = stop
    parts.append(part_of(text, last, len(text)))
    return parts


def trim(bint from_left, bint from_right, text, unwanted=" "):
    # strip() would search all unwanted characters for each one that it removes.
    cdef Py_ssize_t start = 0, stop = len(text)
    if len(unwanted) > 256:
        unwanted = set(unwanted)
    while from_left and start < stop and text[start] in unwanted:
        start += 1
        if start & CHECKED_LETTERS == 0:
            after_call(None)
    while from_right and start < stop and text[stop - 1] in unwanted:
        stop -= 1
        if stop & CHECKED_LETTERS == 0:
            after_call(None)
    return part_of(text, start, stop)


# -------------------------------------------------------------------- LIKE

def like(bint is_negated, text, tuple compiled not None):
    test, is_long = compiled
    if is_long:
        require_thread()
    return bool(test(text)) != is_negated


def has_end(int side, part, text):
    return PyUnicode_Tailmatch(text, part, 0, len(text), side) == 1


def has_part(part, text):
    return part in text


def apply_folded(test, text):
    return test(folded(text))


cpdef object folded(object text):
    return text.lower() if text.isascii() else lower(text.replace("\N{LATIN CAPITAL LETTER I WITH DOT ABOVE}", "i"))
