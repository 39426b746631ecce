# The entries that a method packs into one piece of the cache.
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer

cdef class EntryBatch:
    cdef Buffer bytes                # key, value, key, value ...; the keys lack the prefix of the list
    cdef Buffer ends                 # size_t: 0, then where each of them ends
    cdef readonly uint32_t count

cdef inline const char *batch_item(EntryBatch batch, size_t item, size_t *size) noexcept nogil:
    cdef const size_t *ends = <const size_t *> batch.ends.data
    size[0] = ends[item + 1] - ends[item]
    return batch.bytes.data + ends[item]

cdef inline const char *batch_key(EntryBatch batch, size_t entry, size_t *size) noexcept nogil:
    return batch_item(batch, 2 * entry, size)

cdef inline const char *batch_value(EntryBatch batch, size_t entry, size_t *size) noexcept nogil:
    return batch_item(batch, 2 * entry + 1, size)
