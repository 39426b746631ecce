"""The operators ->, ->> and @> over whole columns of jsonb and json, without a Python object for each row.

A column of values is (offsets, data), as Arrow has it; `present` has a byte for each row, which is 0 where an argument
is NULL. Each function decides the usual cases itself, and calls `define`, the operator's definition, with the bytes of
both arguments for any other row. So the definition alone knows how a float is written, or which numbers are equal.
"""
cimport cython
from libc.stdint cimport int32_t, int64_t, uint8_t, uint64_t
from libc.string cimport memchr, memcmp

from ...storage.status cimport raise_status
from ...text.json_text cimport MARK_START, Scan, next_part, scan_open
from ...values.document cimport MAX_DOCUMENT_DEPTH, Container, container_find, container_open, container_piece
from ...values.scalars cimport (VALUE_ARRAY, VALUE_BOOL, VALUE_DECIMAL, VALUE_INT, VALUE_JSON, VALUE_NULL, VALUE_TEXT,
                                Buffer, buffer_append, buffer_byte, buffer_free, buffer_init, digits_append, int_get,
                                is_scalar, number_text)

cdef enum:                           # what a row gives; a negative status of the codecs leaves it undecided, too
    NO = 0                           # false, or NULL
    YES = 1
    UNDECIDED = -1

cdef struct Bytes:
    const char *p
    size_t size

ctypedef int (*FieldOf)(Bytes document, Bytes key, bint as_text, Buffer *out) noexcept nogil


@cython.final
cdef class _Column:
    cdef const int32_t[::1] offsets
    cdef const uint8_t[::1] data

    def __init__(self, tuple column not None, Py_ssize_t count):
        cdef Py_ssize_t row
        self.offsets, self.data = column
        if self.offsets.shape[0] != count + 1:
            raise ValueError("the columns differ in length")
        for row in range(count):
            if not 0 <= self.offsets[row] <= self.offsets[row + 1] <= self.data.shape[0]:
                raise ValueError("the offsets do not fit the values")

    @cython.boundscheck(False)
    cdef inline Bytes at(self, Py_ssize_t row) noexcept:
        if self.offsets[row] == self.offsets[row + 1]:
            return Bytes(b"", 0)
        return Bytes(<const char *> &self.data[self.offsets[row]], self.offsets[row + 1] - self.offsets[row])


cdef inline int _written(int status) noexcept nogil:
    return YES if status == 0 else UNDECIDED


# -------------------------------------------------------------------- fields

cdef int _scalar_text(Bytes value, Buffer *out) noexcept nogil:
    """The result of ->> for a value of jsonb."""
    cdef int kind = <uint8_t> value.p[0]
    cdef int64_t whole = 0
    cdef size_t at, start = out.size
    if kind == VALUE_NULL:
        return NO
    if kind == VALUE_TEXT:
        return _written(buffer_append(out, value.p + 1, value.size - 1))
    if kind == VALUE_DECIMAL:
        if number_text(value.p + 1, value.size - 1, out) < 0:
            return UNDECIDED
        for at in range(start, out.size):                    # an exponent, a sign or a name has rules of its own
            if out.data[at] != c'.' and not c'0' <= out.data[at] <= c'9':
                return UNDECIDED
        return YES
    if (kind != VALUE_BOOL and kind != VALUE_INT) or int_get(value.p + 1, value.size - 1, &whole) < 0:
        return UNDECIDED
    if kind == VALUE_BOOL:
        return _written(buffer_append(out, b"true", 4) if whole else buffer_append(out, b"false", 5))
    if whole < 0 and buffer_byte(out, c'-') < 0:
        return UNDECIDED
    return _written(digits_append(out, 0 - <uint64_t> whole if whole < 0 else <uint64_t> whole))


cdef int _document_field(Bytes document, Bytes key, bint as_text, Buffer *out) noexcept nogil:
    cdef Container container
    cdef Bytes value
    cdef int found
    if document.size and is_scalar(<uint8_t> document.p[0]):
        return NO
    if container_open(document.p, document.size, &container) < 0:
        return UNDECIDED
    if container.kind != VALUE_JSON:
        return NO
    if (found := container_find(&container, key.p, key.size, &value.p, &value.size)) != YES:
        return found
    if not value.size:
        return UNDECIDED
    return _scalar_text(value, out) if as_text else _written(buffer_append(out, value.p, value.size))


cdef int _text_field(Bytes document, Bytes key, bint as_text, Buffer *out) noexcept nogil:
    """The last value of the key counts."""
    cdef Scan scan
    cdef Bytes value = Bytes(NULL, 0)
    cdef bint is_wanted
    if scan_open(&scan, document.p, document.size) != c'{':
        return NO
    while next_part(&scan):
        if memchr(scan.part, c'\\', scan.size) != NULL:
            return UNDECIDED
        is_wanted = scan.size == key.size + 2 and memcmp(scan.part + 1, key.p, key.size) == 0
        if next_part(&scan) and is_wanted:
            value = Bytes(scan.part, scan.size)
    if value.p == NULL or (as_text and value.size == 4 and memcmp(value.p, b"null", 4) == 0):
        return NO
    if as_text and (memchr(value.p, MARK_START, value.size) != NULL or memchr(value.p, c'\\', value.size) != NULL):
        return UNDECIDED
    if as_text and value.p[0] == c'"' and value.size > 1:
        value = Bytes(value.p + 1, value.size - 2)
    return _written(buffer_append(out, value.p, value.size))


def fields(tuple documents, tuple keys, const uint8_t[::1] present, bint is_jsonb, bint as_text, define):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column left = _Column(documents, count), right = _Column(keys, count)
    cdef bytearray offsets = bytearray(4 * (count + 1)), valid = bytearray(count)
    cdef int32_t *ends = <int32_t *> <char *> offsets
    cdef char *is_valid = valid
    cdef FieldOf field_of = _document_field if is_jsonb else _text_field
    cdef Bytes document, key
    cdef Buffer out
    cdef int outcome
    buffer_init(&out, NULL, 0)
    try:
        for row in range(count):
            document, key = left.at(row), right.at(row)
            outcome = field_of(document, key, as_text, &out) if present[row] else NO
            if outcome < 0:
                out.size = ends[row]
                value = define(document.p[:document.size], key.p[:key.size])
                outcome = value is not None
                if outcome and (status := buffer_append(&out, <bytes?> value, len(value))) < 0:
                    raise_status(status)
            if out.size >> 31:
                raise OverflowError("the values are too long for one column")
            is_valid[row], ends[row + 1] = outcome, out.size
        return valid, offsets, out.data[:out.size] if out.size else b""
    finally:
        buffer_free(&out)


# -------------------------------------------------------------------- containment

cdef int _scalars_equal(Bytes one, Bytes other) noexcept nogil:
    cdef int kind = <uint8_t> one.p[0], other_kind = <uint8_t> other.p[0]
    cdef int64_t whole = 0, other_whole = 0
    if kind > VALUE_TEXT or other_kind > VALUE_TEXT:
        return UNDECIDED
    if kind == other_kind and (kind == VALUE_INT or kind == VALUE_BOOL):
        if int_get(one.p + 1, one.size - 1, &whole) < 0 or int_get(other.p + 1, other.size - 1, &other_whole) < 0:
            return UNDECIDED
        return whole == other_whole
    if VALUE_INT <= kind <= VALUE_DECIMAL and VALUE_INT <= other_kind <= VALUE_DECIMAL:
        return UNDECIDED
    return one.size == other.size and memcmp(one.p, other.p, one.size) == 0


cdef int _has_item(const Container *items, Bytes part, int depth) noexcept nogil:
    cdef Bytes item
    cdef uint64_t index
    cdef int outcome
    for index in range(items.piece_count):
        if container_piece(items, index, &item.p, &item.size) < 0:
            return UNDECIDED
        if (outcome := _contains(item, part, depth)) != NO:
            return outcome
    return NO


cdef int _contains(Bytes document, Bytes part, int depth) noexcept nogil:
    cdef Container whole, wanted
    cdef Bytes name, value, piece
    cdef uint64_t index = 0
    cdef int outcome = YES
    if not document.size or not part.size or depth > MAX_DOCUMENT_DEPTH:
        return UNDECIDED
    if is_scalar(<uint8_t> document.p[0]):
        return _scalars_equal(document, part) if is_scalar(<uint8_t> part.p[0]) else NO
    if container_open(document.p, document.size, &whole) < 0:
        return UNDECIDED
    if is_scalar(<uint8_t> part.p[0]):                       # only the outermost array contains a scalar
        return _has_item(&whole, part, 1) if depth == 0 and whole.kind == VALUE_ARRAY else NO
    if container_open(part.p, part.size, &wanted) < 0:
        return UNDECIDED
    if whole.kind != wanted.kind:
        return NO
    while outcome == YES and index < wanted.piece_count:
        if wanted.kind == VALUE_JSON:
            if container_piece(&wanted, index, &name.p, &name.size) < 0:
                return UNDECIDED
            index += 1
        if container_piece(&wanted, index, &piece.p, &piece.size) < 0:
            return UNDECIDED
        index += 1
        if wanted.kind == VALUE_ARRAY:
            outcome = _has_item(&whole, piece, depth + 1)
        elif (outcome := container_find(&whole, name.p, name.size, &value.p, &value.size)) == YES:
            outcome = _contains(value, piece, depth + 1)
    return outcome


def containing(tuple documents, tuple parts, const uint8_t[::1] present, define):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column left = _Column(documents, count), right = _Column(parts, count)
    cdef bytearray results = bytearray(count)
    cdef char *is_true = results
    cdef Bytes document, part
    cdef int outcome
    for row in range(count):
        document, part = left.at(row), right.at(row)
        outcome = _contains(document, part, 0) if present[row] else NO
        is_true[row] = outcome if outcome >= 0 else bool(define(document.p[:document.size], part.p[:part.size]))
    return results
