"""The entries of text indexes: how they are written, and how the cache packs them.

    field | lexeme | row key  ->  length << 1 | has count, [count], for each position: distance << 2 | weight
    field | ""     | row key  ->  length << 1

`field` is the beginning of the keys that the index's method gives one text of a row. The numbers are varints: 7 bits a
byte, lowest first. `length` is the number of words in the text, or 0 in an index that does not rank. The count of the
lexeme is written only where it is not the number of positions, or 1 without any.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport UINT32_MAX, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memchr, memcmp, memcpy

from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail, raise_status
from phantomdb.query.library._ext.text_search cimport (POSITION_MAX, WEIGHT_SHIFT, Entry, Vector, entry_at, length_of,
                                                       open_vector, position_at)
from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_byte, buffer_free, buffer_init, put_guarded_text
from phantomdb.query._ext.rows cimport EntryBatch, batch_key, batch_value

cdef enum:
    STACK_BYTES = 256
    LIST_START_BYTES = 120           # of the objects that tell where a list begins in a piece
    POSITIONS_MAX = 255              # that to_tsvector() keeps of one lexeme


cdef int damaged() except -1:
    return raise_status(fail(CORRUPTION, "an entry of a text index is damaged", NULL, <uint64_t> NO_OFFSET))


# -------------------------------------------------------------------- writing


cdef inline int put_number(Buffer *out, uint64_t number) except -1:
    while number > 127:
        checked(buffer_byte(out, number & 127 | 128))
        number >>= 7
    return checked(buffer_byte(out, number))


cdef int add_entry(dict entries, bytes field, const Entry *entry, uint64_t count, uint64_t length,
                   bytes row_key) except -1:
    cdef char storage[STACK_BYTES]
    cdef Buffer out
    cdef bint has_count = count != <uint64_t> (entry.count or 1)
    cdef int position, previous = 0
    cdef Py_ssize_t at
    buffer_init(&out, storage, STACK_BYTES)
    try:
        checked(buffer_append(&out, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field)))
        checked(put_guarded_text(<const char *> entry.lexeme, entry.size, &out))
        checked(buffer_append(&out, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key)))
        key = PyBytes_FromStringAndSize(out.data, out.size)
        out.size = 0
        put_number(&out, min(length, <uint64_t> UINT32_MAX) << 1 | has_count)
        if has_count:
            put_number(&out, min(count, <uint64_t> UINT32_MAX))
        for at in range(entry.count):
            position = position_at(entry, at)
            put_number(&out, ((position - previous) & POSITION_MAX) << 2 | position >> WEIGHT_SHIFT)
            previous = position
        entries[key] = PyBytes_FromStringAndSize(out.data, out.size)
    finally:
        buffer_free(&out)
    return 0


cdef int add_length(dict entries, bytes field, uint64_t length, bytes row_key) except -1:
    cdef Entry nothing = Entry(<const uint8_t *> b"", 0, NULL, 0)
    return add_entry(entries, field, &nothing, 1, length, row_key)


def add_vector(dict entries not None, bytes field not None, bytes stored not None, bytes row_key not None,
               bint is_ranked, counts=None):
    cdef Vector vector
    cdef Entry entry
    cdef Py_ssize_t at
    cdef uint64_t length = 0, count
    open_vector(&vector, stored)
    if is_ranked:
        length = length_of(&vector) if counts is None else sum(counts.values())
    add_length(entries, field, length, row_key)
    for at in range(vector.count):
        entry = entry_at(&vector, at)
        count = entry.count or 1 if counts is None else counts[entry.lexeme[:entry.size]]
        if entry.size:
            add_entry(entries, field, &entry, count, length, row_key)


def add_counts(dict entries not None, bytes field not None, counts, bytes row_key not None):
    cdef uint64_t length = sum(counts.values())
    cdef Entry entry
    cdef bytes lexeme
    add_length(entries, field, length, row_key)
    for lexeme, count in counts.items():
        if lexeme:
            entry = Entry(<const uint8_t *> lexeme, len(lexeme), NULL, 0)
            add_entry(entries, field, &entry, count, length, row_key)


def may_lack_positions(bytes stored not None):
    cdef Vector vector
    cdef Entry entry
    cdef Py_ssize_t at
    open_vector(&vector, stored)
    for at in range(vector.count):
        entry = entry_at(&vector, at)
        if entry.count >= POSITIONS_MAX or (
                entry.count and position_at(&entry, entry.count - 1) & POSITION_MAX == POSITION_MAX):
            return True
    return False


def list_prefix(bytes field not None, bytes lexeme not None):
    cdef char storage[STACK_BYTES]
    cdef Buffer out
    buffer_init(&out, storage, STACK_BYTES)
    try:
        checked(buffer_append(&out, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field)))
        checked(put_guarded_text(PyBytes_AS_STRING(lexeme), PyBytes_GET_SIZE(lexeme), &out))
        return PyBytes_FromStringAndSize(out.data, out.size)
    finally:
        buffer_free(&out)


# -------------------------------------------------------------------- packing


@cython.final
cdef class Postings:
    """A piece of a list."""

    def __dealloc__(self):
        free(self.items)


cdef Postings new_postings(size_t count, size_t size, uint8_t **data):
    cdef Postings piece = Postings.__new__(Postings)
    piece.nbytes = count * sizeof(Posting) + size
    piece.items = <Posting *> malloc(piece.nbytes + 1)
    if piece.items == NULL:
        raise MemoryError()
    data[0] = <uint8_t *> (piece.items + count)
    return piece


cdef inline int read_number(const uint8_t **p, const uint8_t *end, uint64_t *out) except -1:
    cdef int shift = 0
    out[0] = 0
    while p[0] != end and shift < 35:
        out[0] |= <uint64_t> (p[0][0] & 127) << shift
        p[0] += 1
        if (p[0] - 1)[0] < 128:
            return 0
        shift += 7
    return damaged()


cdef Postings packed(EntryBatch batch, bint has_lexemes):
    cdef const uint8_t *key
    cdef const uint8_t *p
    cdef const uint8_t *end
    cdef const uint8_t *ending = NULL
    cdef uint8_t *data
    cdef size_t entry, at, key_size, size, ending_size = 0, room = 0
    cdef uint64_t number, count
    cdef uint32_t position
    cdef bint has_count
    cdef Posting *posting
    for entry in range(batch.count):
        batch_key(batch, entry, &key_size)
        batch_value(batch, entry, &size)
        room += key_size + 2 * (size - (size > 0))
    cdef Postings piece = new_postings(batch.count, room, &data)
    if has_lexemes:
        piece.list_starts = {}
    for entry in range(batch.count):
        key = <const uint8_t *> batch_key(batch, entry, &key_size)
        if has_lexemes:
            if (p := <const uint8_t *> memchr(key, 0, key_size)) == NULL:
                damaged()
            if ending == NULL or <size_t> (p - key) != ending_size or memcmp(key, ending, ending_size) != 0:
                ending, ending_size = key, p - key
                piece.list_starts[key[:ending_size].replace(b"\1\2", b"\1")] = entry    # keys escape the byte 1
                piece.nbytes += LIST_START_BYTES + ending_size
            key_size -= p + 1 - key
            key = p + 1
        posting = piece.items + entry
        posting.head, posting.key, posting.key_size = 0, data, <uint32_t> key_size
        for at in range(min(key_size, <size_t> HEAD_BYTES)):
            posting.head |= <uint64_t> key[at] << (56 - 8 * at)
        memcpy(data, key, key_size)
        data += key_size
        p = <const uint8_t *> batch_value(batch, entry, &size)
        end = p + size
        read_number(&p, end, &number)
        posting.length, has_count, posting.position_count, position = <uint32_t> (number >> 1), number & 1, 0, 0
        if has_count:
            read_number(&p, end, &count)
        while p != end:
            read_number(&p, end, &number)
            position = (position + (number >> 2)) & POSITION_MAX
            data[0], data[1] = position & 255, (position | (number & 3) << WEIGHT_SHIFT) >> 8
            data += 2
            posting.position_count += 1
        posting.count = <uint32_t> count if has_count else posting.position_count or 1
    piece.count = batch.count
    return piece


def pack_list(EntryBatch batch not None):
    return packed(batch, False)


def pack_lists(EntryBatch batch not None):
    return packed(batch, True)


@cython.final
cdef class Totals:
    """The number of some texts, and the sum of their lengths."""

    cdef uint64_t count, length

    @property
    def nbytes(self):
        return 0


def pack_totals(EntryBatch batch not None):
    cdef Totals totals = Totals.__new__(Totals)
    cdef const uint8_t *p
    cdef uint64_t number
    cdef size_t entry, size
    totals.count = batch.count
    for entry in range(batch.count):
        p = <const uint8_t *> batch_value(batch, entry, &size)
        read_number(&p, p + size, &number)
        totals.length += number >> 1
    return totals


def sum_of(tuple pieces not None):
    cdef uint64_t count = 0, length = 0
    for piece in pieces:
        count += (<Totals?> piece).count
        length += (<Totals> piece).length
    return count, length
