# Entries of an index that are written in the order of their keys.
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport Buffer

cdef enum:
    ENTRIES_BYTES = 4194304          # of entries that are sorted at once

cdef struct Entry:                   # its key and value are among those of others in a buffer
    uint64_t order                   # the first 8 bytes after the index's prefix, as a number
    const char *key                  # the value follows it
    uint32_t key_size
    uint32_t value_size

# The first 8 bytes of a key as a number. A larger key never has a smaller one.
cdef inline uint64_t key_order(const char *key, size_t size) noexcept nogil:
    cdef uint64_t order = 0
    cdef size_t at
    for at in range(8):
        order = order << 8 | (<uint8_t> key[at] if at < size else 0)
    return order

# The Entry, without a value, of the key at the end of `bytes`. It begins at `start`, with a prefix of `skipped` bytes.
cdef Entry last_entry(const Buffer *bytes, size_t start, size_t skipped) noexcept nogil
cdef int delete_sorted(TransactionCore core, const Buffer *bytes, Buffer *entries) except -1
# `is_unique`: a value is a row key, and the result is False if another row has taken the key.
cdef bint put_sorted(TransactionCore core, const Buffer *bytes, Buffer *entries, bint is_unique) except -1
