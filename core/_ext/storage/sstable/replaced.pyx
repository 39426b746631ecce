"""The garbage of a sorted table: the versions that newer ones of the same table have replaced or deleted."""
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy

from phantomdb.core._ext.storage.cursors cimport Cursor, compare_keys
from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.storage.value_log cimport ValuePointer

cdef enum:
    READAHEAD_BYTES = 131072

cdef struct Bucket:                  # of a histogram: what became obsolete after `ts`, and up to that of the next
    uint64_t ts
    uint64_t table_bytes
    uint64_t value_bytes


cdef int count_versions(Cursor *source, Bucket *buckets, size_t count) noexcept nogil:
    cdef HeapBuffer key = HeapBuffer(NULL, 0, 0)
    cdef ValuePointer pointer
    cdef uint64_t newer_ts = 0, ended_ts
    cdef size_t at
    cdef int status = source.seek_first(source)
    while status == 1:
        if newer_ts and compare_keys(key.data, key.size, source.key, source.key_size) == 0:
            ended_ts = newer_ts
        else:
            ended_ts = source.ts if source.kind == KIND_DELETE else 0
            status = heap_set(&key, source.key, source.key_size)
        at = count if ended_ts else 0
        while at and buckets[at - 1].ts >= ended_ts:
            at -= 1
        if at:
            buckets[at - 1].table_bytes += source.key_size + source.value_size
            if source.kind == KIND_POINTER and source.value_size == sizeof(ValuePointer):
                memcpy(&pointer, source.value, sizeof(ValuePointer))
                buckets[at - 1].value_bytes += pointer.value_size
        newer_ts = source.ts
        if status >= 0:
            status = source.next(source)
    heap_free(&key)
    return status


def replaced_bytes(TableHandle table not None, timestamps):
    """For each of the ascending timestamps, the bytes of the versions that a commit after it has made obsolete, as
    (in the table before compression, in value files)."""
    cdef size_t count = len(timestamps), at
    cdef Bucket *buckets = <Bucket *> calloc(count + 1, sizeof(Bucket))
    cdef Cursor *source = own_table_cursor(table.table, READAHEAD_BYTES)
    cdef int status
    try:
        if buckets == NULL or source == NULL:
            raise MemoryError()
        for at in range(count):
            buckets[at].ts = timestamps[at]
        with nogil:
            status = count_versions(source, buckets, count)
        checked(status)
        for at in range(count, 0, -1):
            buckets[at - 1].table_bytes += buckets[at].table_bytes
            buckets[at - 1].value_bytes += buckets[at].value_bytes
        return [(buckets[at].table_bytes, buckets[at].value_bytes) for at in range(count)]
    finally:
        if source != NULL:
            source.free(source)
        free(buckets)
