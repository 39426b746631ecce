# Reads and writes the stored form of a tsvector, which tsvector.pyx describes.
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memcmp

cdef enum:
    LEXEME_BYTES_MAX = 2046
    POSITION_MAX = 16383             # also the mask of a position beside its weight
    WEIGHT_SHIFT = 14
    SIZE_BITS = 11

cdef struct Vector:
    const uint8_t *directory
    const uint8_t *data
    Py_ssize_t count                 # of lexemes
    Py_ssize_t data_size

cdef struct Entry:
    const uint8_t *lexeme
    Py_ssize_t size
    const uint8_t *positions
    Py_ssize_t count                 # of positions

# Borrows the bytes. Raises ValueError if they are too few for their directory.
cdef int open_vector(Vector *vector, bytes stored) except -1
# Returns the tsvector of entries that are sorted and distinct. Raises OverflowError if it would be too long.
cdef bytes vector_of(const Entry *entries, Py_ssize_t count)
# Returns the first entry that has the lexeme, or with `is_prefix` begins with it, and in `end` the one behind the last.
cdef Py_ssize_t find(const Vector *vector, const uint8_t *lexeme, Py_ssize_t size, bint is_prefix,
                     Py_ssize_t *end) noexcept nogil
# The positions of all lexemes. One without positions counts as one.
cdef Py_ssize_t length_of(const Vector *vector) noexcept nogil


cdef inline uint32_t word_at(const uint8_t *data, Py_ssize_t index) noexcept nogil:
    data += 4 * index
    return data[0] | <uint32_t> data[1] << 8 | <uint32_t> data[2] << 16 | <uint32_t> data[3] << 24


cdef inline Entry entry_at(const Vector *vector, Py_ssize_t index) noexcept nogil:
    """An entry whose bounds are damaged is empty."""
    cdef uint32_t word = word_at(vector.directory, index)
    cdef Py_ssize_t start = word_at(vector.directory, index - 1) >> SIZE_BITS if index else 0
    cdef Py_ssize_t end = word >> SIZE_BITS, size = word & ((1 << SIZE_BITS) - 1)
    if start + size > end or end > vector.data_size:
        start = end = size = 0
    return Entry(vector.data + start, size, vector.data + start + size, (end - start - size) >> 1)


cdef inline int position_at(const Entry *entry, Py_ssize_t index) noexcept nogil:
    """weight << WEIGHT_SHIFT | position"""
    return entry.positions[2 * index] | entry.positions[2 * index + 1] << 8


cdef inline int compare_lexemes(const uint8_t *left, Py_ssize_t left_size, const uint8_t *right,
                                Py_ssize_t right_size) noexcept nogil:
    if left_size and right_size and left[0] != right[0]:
        return <int> left[0] - <int> right[0]
    return memcmp(left, right, min(left_size, right_size)) or <int> (left_size - right_size)
