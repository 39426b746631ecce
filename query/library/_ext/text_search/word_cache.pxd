# The lexemes of the words that an analyzer has seen.
cimport cython
from libc.stdint cimport uint8_t, uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer

cdef enum:
    CACHED_BYTES_MAX = 64            # of a word and of its lexeme

@cython.final
cdef class WordCache:
    cdef uint32_t *slots
    cdef size_t slot_count, count
    cdef Buffer records

    # Returns the size of the word's lexeme in one byte, followed by the lexeme, or NULL. It is valid until add().
    cdef const uint8_t *get(self, const char *word, size_t size) noexcept
    cdef int add(self, bytes word, bytes lexeme) except -1
