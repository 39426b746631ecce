# Entries of a replicated log in transit between nodes. entries.pyx describes their format.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.sstable cimport HeapBuffer

cdef enum:
    ENTRY_HEADER_BYTES = 16

# Appends a log record to `out`, with its large values inlined. 1: such a value was collected, with its version.
cdef int entry_pack(Engine engine, uint64_t index, const char *payload, size_t size, HeapBuffer *out) noexcept nogil
# Parses and checks the next entry from another node. Returns the position after it, or NULL if it is malformed.
cdef const char *entry_get(const char *p, const char *end, uint64_t *index, const char **payload,
                           size_t *size) noexcept nogil
# Appends the entry in this engine's form, with the same header: it has the hash prefixes of this engine's partitions,
# and large values go to this engine's value log.
cdef int entry_localise(Engine engine, uint64_t index, const char *payload, size_t size, HeapBuffer *out,
                        bint *has_values) noexcept nogil
