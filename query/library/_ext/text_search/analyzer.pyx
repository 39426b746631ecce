"""Turns a text into lexemes with positions.

    The  tea-cups  <b>broke</b>      tokens
    1    2 3 4     5                 positions: a stop word has one, but blanks and markup have none
         tea-cup tea cup  broke      lexemes

What a word becomes is decided by a function in Python, whose answers are cached. Other tokens, such as numbers and
addresses, are only put into lower case.
"""
cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc
from cpython.unicode cimport PyUnicode_Substring
from libc.stdint cimport uint8_t, uint64_t
from libc.stdlib cimport qsort

from phantomdb.core._ext.codec cimport Buffer, buffer_append, buffer_free, buffer_init

cdef enum:
    WORD_KINDS = (1 << ASCII_WORD | 1 << WORD | 1 << ASCII_COMPOUND | 1 << COMPOUND | 1 << ASCII_PART | 1 << PART)
    SKIPPED_KINDS = 1 << BLANK | 1 << TAG | 1 << PROTOCOL | 1 << ENTITY
    POSITIONS_PER_LEXEME_MAX = 255
    INSERTION_SORT_MAX = 64
    OWN_BYTES = 384

cdef struct Occurrence:
    uint64_t head                    # the first bytes of the lexeme, which decide most comparisons
    const uint8_t *lexeme
    int size
    int position


cdef inline int compare_occurrences(const void *left_one, const void *right_one) noexcept nogil:
    cdef const Occurrence *left = <const Occurrence *> left_one
    cdef const Occurrence *right = <const Occurrence *> right_one
    if left.head != right.head:
        return -1 if left.head < right.head else 1
    return compare_lexemes(left.lexeme, left.size, right.lexeme, right.size) or left.position - right.position


cdef void sort_occurrences(Occurrence *items, Py_ssize_t count) noexcept nogil:
    cdef Py_ssize_t index, at
    cdef Occurrence item
    if count > INSERTION_SORT_MAX:
        qsort(items, count, sizeof(Occurrence), compare_occurrences)
        return
    for index in range(1, count):
        item, at = items[index], index
        while at and compare_occurrences(&item, items + at - 1) < 0:
            items[at] = items[at - 1]
            at -= 1
        items[at] = item


@cython.final
cdef class Occurrences:
    """The lexemes of some texts, in their order."""
    cdef Occurrence *items
    cdef Py_ssize_t count, capacity
    cdef int position                # of the latest token
    cdef Buffer lexemes              # one after the other
    cdef char storage[OWN_BYTES]

    def __cinit__(self):
        buffer_init(&self.lexemes, self.storage, OWN_BYTES)

    def __dealloc__(self):
        PyMem_Free(self.items)
        buffer_free(&self.lexemes)

    cdef int add(self, const uint8_t *data, Py_ssize_t size) except -1:
        """Gives the next position to a lexeme, which is empty for a stop word."""
        cdef void *grown
        cdef Py_ssize_t index
        cdef uint64_t head = 0
        self.position += 1
        if not size:
            return 0
        if self.count == self.capacity:
            grown = PyMem_Realloc(self.items, (2 * self.capacity + 128) * sizeof(Occurrence))
            if grown == NULL:
                raise MemoryError
            self.items, self.capacity = <Occurrence *> grown, 2 * self.capacity + 128
        for index in range(min(size, 8)):
            head |= <uint64_t> data[index] << (56 - 8 * index)
        if buffer_append(&self.lexemes, <const char *> data, size) < 0:
            raise MemoryError
        self.items[self.count] = Occurrence(head, NULL, size, self.position)
        self.count += 1
        return 0

    cdef void finish(self) noexcept:
        """Points the items to their lexemes, which no longer move."""
        cdef const uint8_t *data = <const uint8_t *> self.lexemes.data
        cdef Py_ssize_t index
        for index in range(self.count):
            self.items[index].lexeme = data
            data += self.items[index].size

    cdef bytes tsvector(self):
        cdef Entry *entries = <Entry *> PyMem_Malloc(self.count * (sizeof(Entry) + 2) + 1)
        if entries == NULL:
            raise MemoryError
        cdef uint8_t *positions = <uint8_t *> (entries + self.count)
        cdef Entry *entry = NULL
        cdef const Occurrence *item
        cdef Py_ssize_t index, count = 0
        cdef int position, previous = 0
        self.finish()
        sort_occurrences(self.items, self.count)
        for index in range(self.count):
            item = self.items + index
            position = min(item.position, <int> POSITION_MAX)
            if entry == NULL or compare_lexemes(entry.lexeme, entry.size, item.lexeme, item.size):
                entry = entries + count
                entry[0] = Entry(item.lexeme, item.size, positions, 0)
                count += 1
            elif position == previous or entry.count == POSITIONS_PER_LEXEME_MAX:
                continue
            positions[0], positions[1] = position & 255, position >> 8
            positions += 2
            entry.count += 1
            previous = position
        try:
            return vector_of(entries, count)
        finally:
            PyMem_Free(entries)


cpdef str lower(str token):
    """Lower case character by character: unlike str.lower(), it knows no final sigma and adds no dot to an i."""
    return token.lower() if token.isascii() else token.replace("İ", "i").replace("Σ", "σ").lower()


@cython.final
cdef class Analyzer:
    """`stem` gets a word in lower case, and returns its lexeme, or "" for a stop word. With `takes_tokens` it decides
    on all: it gets the kind and the text of each token but blanks, and may also return None to skip it."""
    cdef object _stem
    cdef bint _takes_tokens
    cdef WordCache _cache

    def __cinit__(self, stem, bint takes_tokens=False):
        self._stem, self._takes_tokens, self._cache = stem, takes_tokens, WordCache()

    cpdef bytes lexeme(self, int kind, str token):
        """The lexeme of a token. It is empty for a stop word, and None for a token that has no position."""
        cdef const uint8_t *cached
        cdef bytes word, found
        if not 0 < kind <= ENTITY or kind == BLANK or (SKIPPED_KINDS >> kind & 1 and not self._takes_tokens):
            return None
        if 4 * len(token) > LEXEME_BYTES_MAX and len(token.encode()) > LEXEME_BYTES_MAX:
            return None
        if self._takes_tokens:
            found = None if (given := self._stem(kind, token)) is None else (<str?> given).encode()
            return found if found is not None and len(found) <= LEXEME_BYTES_MAX else None
        token = lower(token)
        found = word = token.encode()
        if WORD_KINDS >> kind & 1:
            if (cached := self._cache.get(word, len(word))) != NULL:
                return cached[1:1 + cached[0]]
            found = (<str?> self._stem(token)).encode()
            self._cache.add(word, found)
        return found if len(found) <= LEXEME_BYTES_MAX else None

    cdef inline const uint8_t *_cached_ascii(self, Parser parser) noexcept:
        """What the cache has for the parser's token, which consists of ASCII letters. It makes no object."""
        cdef char word[CACHED_BYTES_MAX]
        cdef Py_ssize_t at, size = parser.end - parser.start
        if size > CACHED_BYTES_MAX:
            return NULL
        for at in range(size):
            word[at] = parser._text[parser.start + at] | 0x20
        return self._cache.get(word, size)

    cdef int _analyse(self, str text, Occurrences found) except -1:
        cdef Parser parser = Parser(text)
        cdef const uint8_t *cached
        cdef bytes lexeme
        cdef int kind = parser.advance()
        while kind != NO_TOKEN:
            if kind == ASCII_WORD and (cached := self._cached_ascii(parser)) != NULL:
                found.add(cached + 1, cached[0])
            elif kind != BLANK:
                lexeme = self.lexeme(kind, PyUnicode_Substring(text, parser.start, parser.end))
                if lexeme is not None:
                    found.add(lexeme, len(lexeme))
            kind = parser.advance()
        return 0

    def lexemes(self, str text not None):
        """Each lexeme with its position, in the order of the text."""
        cdef Occurrences found = Occurrences()
        cdef Occurrence item
        self._analyse(text, found)
        found.finish()
        return [(item.lexeme[:item.size], item.position) for item in found.items[:found.count]]

    def tsvector(self, texts, int gap=1):
        """The tsvector of some texts. `gap` positions stay free between them, so that no phrase spans two."""
        cdef Occurrences found = Occurrences()
        cdef Py_ssize_t before
        for text in texts:
            before = found.count
            self._analyse(text, found)
            if found.count > before:
                found.position += gap
        return found.tsvector()
