# An entry of a text index as the cache holds it, and a piece of a list of them.
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp

cdef enum:
    HEAD_BYTES = 8

cdef struct Posting:
    uint64_t head                    # the first bytes of the row key, as a number that compares as they do
    const uint8_t *key               # the row key; behind it the positions, as a tsvector has them
    uint32_t key_size
    uint32_t position_count
    uint32_t count                   # how often the text has the lexeme
    uint32_t length                  # of the text, in words

cdef class Postings:
    cdef Posting *items              # in one block with the bytes that they point to
    cdef size_t count
    cdef dict list_starts            # of several lists: the first item of each, by the end of its lexeme
    cdef readonly size_t nbytes

# Returns a piece without items, with room for `count` of them and for `size` bytes at `data`.
cdef Postings new_postings(size_t count, size_t size, uint8_t **data)

# Compares row keys. None of them is the beginning of another.
cdef inline int compare_rows(const Posting *one, const Posting *other) noexcept nogil:
    if one.head != other.head:
        return -1 if one.head < other.head else 1
    if one.key_size <= HEAD_BYTES or other.key_size <= HEAD_BYTES:
        return 0
    return memcmp(one.key + HEAD_BYTES, other.key + HEAD_BYTES, min(one.key_size, other.key_size) - HEAD_BYTES)
