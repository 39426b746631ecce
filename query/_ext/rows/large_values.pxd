# The tags that stand for large values before a record, and the reading of these values. Layout: docs/formats.md.
cimport cython
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor
from phantomdb.core._ext.storage.engine cimport Engine, Scan
from phantomdb.core._ext.support cimport get_u16, get_u32
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport ValueBytes

cdef enum:
    TAG_MARK = 3                     # the first byte of a tag, and of no record
    TAG_BYTES = 15                   # mark, field, size, hash
    UNREAD = -1                      # as the size of ValueBytes: its `data` is an UnreadValue

cdef struct UnreadValue:             # a large value of a row that a transaction changes; it borrows all
    void *core
    const char *tag
    const char *key                  # the whole key of the row
    size_t key_size

cdef inline bint has_tag(const char *stored, size_t size) noexcept nogil:
    return size > TAG_BYTES and stored[0] == TAG_MARK

# The bytes before the record of a stored row.
cdef inline size_t tags_size(const char *stored, size_t size) noexcept nogil:
    cdef size_t at = 0
    while has_tag(stored + at, size - at):
        at += TAG_BYTES
    return at

cdef inline uint32_t tag_field(const char *tag) noexcept nogil:
    return get_u16(tag + 1)

cdef inline size_t tag_value_size(const char *tag) noexcept nogil:
    return get_u32(tag + 3)

# The bytes of a stored row together with its large values.
cdef inline size_t size_with_values(const char *stored, size_t size) noexcept nogil:
    cdef size_t at = 0, total = size
    while has_tag(stored + at, size - at):
        total += tag_value_size(stored + at)
        at += TAG_BYTES
    return total

cdef inline bint is_unread(const ValueBytes *value) noexcept nogil:
    return value.size == <size_t> UNREAD

cdef bytes tag_of(uint32_t field, bytes value)
# The key of a large value. Like `key`, the whole key of its row, it lacks the prefix of the keyspace.
cdef bytes value_key(bytes key, uint32_t field)
# The record with other bytes, or None for NULL, in some of its fields.
cdef bytes with_fields(const char *record, size_t size, dict changed)
cdef bytes read_unread(const ValueBytes *value)

@cython.final
cdef class LargeValues:
    cdef Engine engine
    cdef uint64_t snapshot
    cdef TransactionCore core        # None: there are no own writes to look at
    cdef Scan scan                   # that has given the rows, or None
    cdef Cursor *own                 # over all versions of the own writes; NULL until one is needed
    # The value of a tag of the row at a whole key. find() returns None where read() raises CorruptionError.
    cdef bytes find(self, bytes key, const char *tag)
    cdef bytes read(self, bytes key, const char *tag)
    cpdef bytes record(self, bytes key, bytes stored, fields=*)
