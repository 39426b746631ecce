"""Operators and casts over whole columns of jsonb and json, without a Python object for each row.

A column of values is (offsets, data), as Arrow has it; `present` has a byte for each row, which is 0 where an argument
is NULL. Each function decides the usual cases itself, and calls `define`, the operator's definition, with the bytes of
its arguments for any other row. So the definition alone knows how an exponent is written, or which numbers are equal.
"""
cimport cython
from libc.stdint cimport int32_t, int64_t, uint8_t, uint64_t
from libc.stdlib cimport qsort
from libc.string cimport memchr, memcmp

from phantomdb.core._ext.support cimport checked, raise_status
from phantomdb.query._ext.text cimport MARK_START, JsonScan, next_part, scan_open, string_append, text_to_document
from phantomdb.core._ext.codec cimport (MAX_DOCUMENT_DEPTH, VALUE_ARRAY, VALUE_BOOL, VALUE_DECIMAL, VALUE_FLOAT,
                                        VALUE_INT, VALUE_JSON, VALUE_NULL, VALUE_TEXT, Buffer, Container, buffer_append,
                                        buffer_byte, buffer_free, buffer_init, container_find, container_open,
                                        container_piece, digits_append, float_get, float_text, int_get, is_scalar,
                                        number_text)

cdef enum:
    STEPS_PER_BYTE = 64              # of a containment test; a longer one is left to the definition, which can be ended
    STEPS_PER_CHECK = 1 << 20
    INDEX_DIGITS_MAX = 9
    FLOAT_CHARACTERS_MAX = 16        # a cast to numeric keeps 15 digits of a float

cdef enum:                           # what a row gives; a negative status of the codecs leaves it undecided, too
    NO = 0                           # false, or NULL
    YES = 1
    UNDECIDED = -1

cdef struct Bytes:
    const char *p
    size_t size

cdef struct Reach:                   # what a step goes into, and what it gives
    bint objects
    bint arrays
    bint as_text

cdef struct Steps:                   # comparisons, over all rows
    uint64_t count
    uint64_t limit                   # the count at which the current row is left undecided
    void *check                      # borrowed: a function, or None

ctypedef int (*PartOf)(Bytes document, Bytes step, Reach reach, Buffer *out) noexcept nogil
ctypedef int (*Test)(Bytes document, Bytes other, Steps *steps) except? -2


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


@cython.final
cdef class _Results:
    """A column of texts or documents that is being written, row by row, into `out`."""

    cdef Buffer out
    cdef bytearray offsets, valid

    def __cinit__(self, Py_ssize_t count):
        buffer_init(&self.out, NULL, 0)
        self.offsets, self.valid = bytearray(4 * (count + 1)), bytearray(count)

    def __dealloc__(self):
        buffer_free(&self.out)

    cdef inline int end_row(self, Py_ssize_t row, bint is_valid) except -1:
        if self.out.size >> 31:
            raise OverflowError("the values are too long for one column")
        (<char *> self.valid)[row], (<int32_t *> <char *> self.offsets)[row + 1] = is_valid, self.out.size
        return 0

    cdef int put_row(self, Py_ssize_t row, bytes value) except -1:
        """Replaces what has been written for the row."""
        self.out.size = (<int32_t *> <char *> self.offsets)[row]
        if value is not None and (status := buffer_append(&self.out, value, len(value))) < 0:
            raise_status(status)
        return self.end_row(row, value is not None)

    cdef tuple column(self):
        return self.valid, self.offsets, self.out.data[:self.out.size] if self.out.size else b""


# -------------------------------------------------------------------- casts

def documents_of(tuple texts, const uint8_t[::1] present, define):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column column = _Column(texts, count)
    cdef _Results results = _Results(count)
    cdef Bytes text
    cdef Buffer ends
    buffer_init(&ends, NULL, 0)
    try:
        for row in range(count):
            text = column.at(row)
            if present[row] and text_to_document(text.p, text.size, &results.out, &ends) < 0:
                results.put_row(row, define(text.p[:text.size]))
            else:
                results.end_row(row, present[row])
        return results.column()
    finally:
        buffer_free(&ends)


def number_texts(tuple documents, const uint8_t[::1] present):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column column = _Column(documents, count)
    cdef _Results results = _Results(count)
    cdef Bytes value
    cdef size_t start
    for row in range(count):
        value, start = column.at(row), results.out.size
        if (
            present[row] and value.size and value.p[0] != VALUE_TEXT and _scalar_text(value, &results.out) == YES
            and (value.p[0] != VALUE_FLOAT or results.out.size - start <= FLOAT_CHARACTERS_MAX)
        ):
            results.end_row(row, True)
        else:
            results.put_row(row, None)
    return results.column()


# -------------------------------------------------------------------- fields and elements

cdef int _plain_number(int status, const Buffer *out, size_t start) noexcept nogil:
    """The outcome of writing a number at `start`. An exponent or a name has rules of its own."""
    cdef size_t at
    for at in range(start, out.size):
        if out.data[at] not in b"-.0123456789":
            return UNDECIDED
    return _written(status)


cdef int _scalar_text(Bytes value, Buffer *out) noexcept nogil:
    """The result of ->> for a value of jsonb."""
    cdef int kind = <uint8_t> value.p[0]
    cdef int64_t whole = 0
    cdef double real = 0
    cdef size_t start = out.size
    if kind == VALUE_NULL:
        return NO
    if kind == VALUE_TEXT:
        return _written(buffer_append(out, value.p + 1, value.size - 1))
    if kind == VALUE_DECIMAL:
        return _plain_number(number_text(value.p + 1, value.size - 1, out), out, start)
    if kind == VALUE_FLOAT and float_get(value.p + 1, value.size - 1, &real) == 0:
        return _plain_number(float_text(real, out), out, start)
    if (kind != VALUE_BOOL and kind != VALUE_INT) or int_get(value.p + 1, value.size - 1, &whole) < 0:
        return UNDECIDED
    if kind == VALUE_BOOL:
        return _written(buffer_append(out, b"true", 4) if whole else buffer_append(out, b"false", 5))
    if whole < 0 and buffer_byte(out, c'-') < 0:
        return UNDECIDED
    return _written(digits_append(out, 0 - <uint64_t> whole if whole < 0 else <uint64_t> whole))


cdef int64_t _index_of(Bytes step) noexcept nogil:
    """UNDECIDED: the step is more than a few digits."""
    cdef int64_t index = 0
    cdef size_t at
    if not 0 < step.size <= INDEX_DIGITS_MAX:
        return UNDECIDED
    for at in range(step.size):
        if not c'0' <= step.p[at] <= c'9':
            return UNDECIDED
        index = index * 10 + (step.p[at] - c'0')
    return index


cdef int _document_part(Bytes document, Bytes step, Reach reach, Buffer *out) noexcept nogil:
    cdef Container container
    cdef Bytes value
    cdef int64_t index
    cdef int found
    if document.size and is_scalar(<uint8_t> document.p[0]):
        return NO if reach.objects else UNDECIDED            # for -> with a number it is its own element
    if container_open(document.p, document.size, &container) < 0:
        return UNDECIDED
    if not (reach.objects if container.kind == VALUE_JSON else reach.arrays):
        return NO
    if container.kind == VALUE_JSON:
        if (found := container_find(&container, step.p, step.size, &value.p, &value.size)) != YES:
            return found
    elif (index := _index_of(step)) >= <int64_t> container.piece_count:
        return NO
    elif index < 0 or container_piece(&container, index, &value.p, &value.size) < 0:
        return UNDECIDED
    if not value.size:
        return UNDECIDED
    return _scalar_text(value, out) if reach.as_text else _written(buffer_append(out, value.p, value.size))


cdef int _text_part(Bytes document, Bytes step, Reach reach, Buffer *out) noexcept nogil:
    """The last value of a key counts."""
    cdef JsonScan scan
    cdef Bytes value = Bytes(NULL, 0)
    cdef char first = scan_open(&scan, document.p, document.size)
    cdef int64_t index
    cdef bint is_wanted
    if first == c'{' and reach.objects:
        while next_part(&scan):
            if memchr(scan.part, c'\\', scan.size) != NULL:
                return UNDECIDED
            is_wanted = scan.size == step.size + 2 and memcmp(scan.part + 1, step.p, step.size) == 0
            if next_part(&scan) and is_wanted:
                value = Bytes(scan.part, scan.size)
    elif first == c'[' and reach.arrays:
        if (index := _index_of(step)) < 0:
            return UNDECIDED
        while index >= 0 and next_part(&scan):
            index -= 1
        if index < 0:
            value = Bytes(scan.part, scan.size)
    if value.p == NULL or (reach.as_text and value.size == 4 and memcmp(value.p, b"null", 4) == 0):
        return NO
    if reach.as_text and value.p[0] == c'"':
        return _written(string_append(&value.p, value.p + value.size, out))
    if reach.as_text and memchr(value.p, MARK_START, value.size) != NULL:
        return UNDECIDED
    return _written(buffer_append(out, value.p, value.size))


def parts(
    tuple documents, tuple steps, const uint8_t[::1] present, define, *, bint is_jsonb, bint objects, bint arrays,
    bint as_text
):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column left = _Column(documents, count), right = _Column(steps, count)
    cdef _Results results = _Results(count)
    cdef PartOf part_of = _document_part if is_jsonb else _text_part
    cdef Reach reach = Reach(objects, arrays, as_text)
    cdef Bytes document, step
    cdef int outcome
    for row in range(count):
        document, step = left.at(row), right.at(row)
        outcome = part_of(document, step, reach, &results.out) if present[row] else NO
        if outcome < 0:
            results.put_row(row, define(document.p[:document.size], step.p[:step.size]))
        else:
            results.end_row(row, outcome)
    return results.column()


# -------------------------------------------------------------------- kinds, lengths and members of jsonb

cdef dict _KINDS = {
    VALUE_NULL: b"null", VALUE_BOOL: b"boolean", VALUE_INT: b"number", VALUE_FLOAT: b"number",
    VALUE_DECIMAL: b"number", VALUE_TEXT: b"string", VALUE_JSON: b"object", VALUE_ARRAY: b"array",
}

cdef struct Member:
    Bytes key
    Bytes value


cdef int _kind(Bytes document, Container *container) noexcept nogil:
    """Also opens an object or an array."""
    if document.size and is_scalar(<uint8_t> document.p[0]):
        return <uint8_t> document.p[0]
    return UNDECIDED if container_open(document.p, document.size, container) < 0 else container.kind


def kinds(tuple documents, const uint8_t[::1] present, define):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column column = _Column(documents, count)
    cdef _Results results = _Results(count)
    cdef Container container
    cdef Bytes document
    for row in range(count):
        document = column.at(row)
        if present[row]:
            results.put_row(row, _KINDS.get(_kind(document, &container)) or define(document.p[:document.size]))
        else:
            results.end_row(row, False)
    return results.column()


def member_offsets(tuple documents, const uint8_t[::1] present, define, *, bint objects):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column column = _Column(documents, count)
    cdef bytearray offsets = bytearray(4 * (count + 1))
    cdef Container container
    cdef Bytes document
    cdef int32_t total = 0               # each member takes a byte of a column whose offsets have 32 bits
    for row in range(count):
        if present[row]:
            document = column.at(row)
            if _kind(document, &container) != (VALUE_JSON if objects else VALUE_ARRAY):
                define(document.p[:document.size])
                raise ValueError("a document has no such members")
            total += <int32_t> (container.piece_count // 2 if objects else container.piece_count)
        (<int32_t *> <char *> offsets)[row + 1] = total
    return offsets


cdef int _key_order(const void *one, const void *other) noexcept nogil:
    cdef Bytes key = (<const Member *> one).key, other_key = (<const Member *> other).key
    if key.size != other_key.size:
        return -1 if key.size < other_key.size else 1
    return memcmp(key.p, other_key.p, key.size)


cdef int _list_members(Bytes document, Buffer *out) except -1:
    """Replaces `out` by a Member for each element, or for each field in jsonb's order."""
    cdef Container container
    cdef Member member = Member(Bytes(NULL, 0), Bytes(NULL, 0))
    cdef uint64_t index = 0
    out.size = 0
    checked(container_open(document.p, document.size, &container))
    while index < container.piece_count:
        if container.kind == VALUE_JSON:
            checked(container_piece(&container, index, &member.key.p, &member.key.size))
            index += 1
        checked(container_piece(&container, index, &member.value.p, &member.value.size))
        index += 1
        checked(buffer_append(out, <const char *> &member, sizeof(Member)))
    if container.kind == VALUE_JSON and out.size:
        qsort(out.data, out.size // sizeof(Member), sizeof(Member), _key_order)
    return 0


def members(tuple documents, const uint8_t[::1] present, define, text_of, *, bint objects, bint keys):
    cdef bytearray offsets = member_offsets(documents, present, define, objects=objects)
    cdef Py_ssize_t count = present.shape[0], row, number = 0
    cdef _Column column = _Column(documents, count)
    cdef _Results results = _Results((<int32_t *> <char *> offsets)[count])
    cdef Buffer listed
    cdef Bytes part
    cdef size_t index
    cdef int outcome
    buffer_init(&listed, NULL, 0)
    try:
        for row in range(count):
            if not present[row]:
                continue
            _list_members(column.at(row), &listed)
            for index in range(listed.size // sizeof(Member)):
                part = (<Member *> listed.data)[index].key if keys else (<Member *> listed.data)[index].value
                if keys or text_of is None:
                    checked(buffer_append(&results.out, part.p, part.size))
                    results.end_row(number, True)
                elif part.size and (outcome := _scalar_text(part, &results.out)) >= 0:
                    results.end_row(number, outcome)
                else:
                    results.put_row(number, text_of(part.p[:part.size]))
                number += 1
        return offsets, results.column()
    finally:
        buffer_free(&listed)


# -------------------------------------------------------------------- containment and keys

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


cdef int _has_item(const Container *items, Bytes part, int depth, Steps *steps) except? -2:
    cdef Bytes item
    cdef uint64_t index
    cdef int outcome
    for index in range(items.piece_count):
        if container_piece(items, index, &item.p, &item.size) < 0:
            return UNDECIDED
        if (outcome := _contains(item, part, depth, steps)) != NO:
            return outcome
    return NO


cdef int _contains(Bytes document, Bytes part, int depth, Steps *steps) except? -2:
    cdef Container whole, wanted
    cdef Bytes name, value, piece
    cdef uint64_t index = 0
    cdef int outcome = YES
    steps.count += 1
    if steps.count % STEPS_PER_CHECK == 0 and <object> steps.check is not None:
        (<object> steps.check)()
    if not document.size or not part.size or depth > MAX_DOCUMENT_DEPTH or steps.count > steps.limit:
        return UNDECIDED
    if is_scalar(<uint8_t> document.p[0]):
        return _scalars_equal(document, part) if is_scalar(<uint8_t> part.p[0]) else NO
    if container_open(document.p, document.size, &whole) < 0:
        return UNDECIDED
    if is_scalar(<uint8_t> part.p[0]):                       # only the outermost array contains a scalar
        return _has_item(&whole, part, 1, steps) if depth == 0 and whole.kind == VALUE_ARRAY else NO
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
            outcome = _has_item(&whole, piece, depth + 1, steps)
        elif (outcome := container_find(&whole, name.p, name.size, &value.p, &value.size)) == YES:
            outcome = _contains(value, piece, depth + 1, steps)
    return outcome


cdef int _has_part(Bytes document, Bytes part, Steps *steps) except? -2:
    steps.limit = steps.count + STEPS_PER_BYTE * (document.size + part.size)
    return _contains(document, part, 0, steps)


cdef int _has_key(Bytes document, Bytes key, Steps *steps) except? -2:
    cdef Container container
    cdef Bytes item = document
    cdef uint64_t index
    if document.size and is_scalar(<uint8_t> document.p[0]):
        return _is_string(item, key)
    if container_open(document.p, document.size, &container) < 0:
        return UNDECIDED
    if container.kind == VALUE_JSON:
        return container_find(&container, key.p, key.size, &item.p, &item.size)
    for index in range(container.piece_count):
        if container_piece(&container, index, &item.p, &item.size) < 0:
            return UNDECIDED
        if _is_string(item, key):
            return YES
    return NO


cdef inline bint _is_string(Bytes value, Bytes text) noexcept nogil:
    return value.size == text.size + 1 and value.p[0] == VALUE_TEXT and memcmp(value.p + 1, text.p, text.size) == 0


cdef bytearray _tested(Test test, tuple documents, tuple others, const uint8_t[::1] present, define, check):
    cdef Py_ssize_t count = present.shape[0], row
    cdef _Column left = _Column(documents, count), right = _Column(others, count)
    cdef bytearray results = bytearray(count)
    cdef char *is_true = results
    cdef Bytes document, other
    cdef Steps steps = Steps(0, 0, <void *> check)
    cdef int outcome
    for row in range(count):
        document, other = left.at(row), right.at(row)
        outcome = test(document, other, &steps) if present[row] else NO
        is_true[row] = outcome if outcome >= 0 else bool(define(document.p[:document.size], other.p[:other.size]))
    return results


def containing(tuple documents, tuple parts, const uint8_t[::1] present, define, check=None):
    return _tested(_has_part, documents, parts, present, define, check)


def having_keys(tuple documents, tuple keys, const uint8_t[::1] present, define):
    return _tested(_has_key, documents, keys, present, define, None)
