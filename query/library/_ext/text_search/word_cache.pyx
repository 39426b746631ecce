"""The lexemes of the words that an analyzer has seen.

    slots     a hash table with linear probing:  offset of a record << 8 | a byte of the word's hash, never 0
    records   size, word, size, lexeme

A dict would need an object for each word of a text, and ten times the memory. This one stays in the processor's cache.
The GIL guards it. When it is full it begins anew.
"""
cimport cython
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.codec cimport buffer_append, buffer_byte, buffer_free, buffer_init, buffer_reserve

cdef enum:
    FIRST_SLOTS = 1 << 10
    RECORDS_BYTES_MAX = 4 << 20      # about 250,000 words
    PROBES_MAX = 32                  # so that words with equal hashes cannot make it slow


@cython.final
cdef class WordCache:
    def __cinit__(self):
        buffer_init(&self.records, NULL, 0)
        resize(self, FIRST_SLOTS, 0)

    def __dealloc__(self):
        free(self.slots)
        buffer_free(&self.records)

    cdef const uint8_t *get(self, const char *word, size_t size) noexcept:
        cdef uint64_t hashed = key_hash(word, size)
        cdef const uint8_t *record
        cdef uint32_t slot, probe
        for probe in range(PROBES_MAX):
            slot = self.slots[(hashed + probe) & (self.slot_count - 1)]
            if slot == 0:
                break
            record = <const uint8_t *> self.records.data + (slot >> 8)
            if slot & 255 == tag_of(hashed) and record[0] == size and memcmp(record + 1, word, size) == 0:
                return record + 1 + size
        return NULL

    cdef int add(self, bytes word, bytes lexeme) except -1:
        if max(len(word), len(lexeme)) > CACHED_BYTES_MAX:
            return 0
        if self.records.size > RECORDS_BYTES_MAX:
            resize(self, FIRST_SLOTS, 0)
        elif 2 * self.count > self.slot_count:
            resize(self, 2 * self.slot_count, self.records.size)
        cdef size_t offset = self.records.size
        if buffer_reserve(&self.records, 2 + len(word) + len(lexeme)) < 0:
            raise MemoryError()
        buffer_byte(&self.records, len(word))
        buffer_append(&self.records, word, len(word))
        buffer_byte(&self.records, len(lexeme))
        buffer_append(&self.records, lexeme, len(lexeme))
        insert(self, offset)
        return 0


cdef inline uint32_t tag_of(uint64_t hashed) noexcept nogil:
    return hashed >> 56 | 1


cdef size_t insert(WordCache cache, size_t offset) noexcept:
    """Gives a slot to the record at the offset, and returns the offset of the next."""
    cdef const uint8_t *record = <const uint8_t *> cache.records.data + offset
    cdef uint64_t hashed = key_hash(record + 1, record[0])
    cdef uint32_t *slot
    cdef uint32_t probe
    for probe in range(PROBES_MAX):
        slot = cache.slots + ((hashed + probe) & (cache.slot_count - 1))
        if slot[0] == 0:
            slot[0] = offset << 8 | tag_of(hashed)
            cache.count += 1
            break
    return offset + 2 + record[0] + record[1 + record[0]]


cdef int resize(WordCache cache, size_t slot_count, size_t kept_bytes) except -1:
    """Makes a new table for the records in the first `kept_bytes`."""
    cdef uint32_t *slots = <uint32_t *> calloc(slot_count, sizeof(uint32_t))
    cdef size_t offset = 0
    if slots == NULL:
        raise MemoryError()
    free(cache.slots)
    cache.slots, cache.slot_count, cache.count, cache.records.size = slots, slot_count, 0, kept_bytes
    while offset < kept_bytes:
        offset = insert(cache, offset)
    return 0
