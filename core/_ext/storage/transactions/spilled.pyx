"""Validation of large transactions.

    runs and memory --in key order, in parts, as operations without values--> Engine.validate_and_lock

Each part takes the commit lock for a moment only, and is locked as it is checked, so no commit in between is missed.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport TABLES_PREFIX, key_hash, operation_put, operation_size, prefix_of_hash
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_PUT, KIND_RANGE_DELETE, HeapBuffer, heap_free,
                                                  heap_reserve)
from phantomdb.core._ext.storage.cursors cimport Cursor, RangeTombstone, VersionRef
from phantomdb.core._ext.storage.engine cimport Engine, Validation
from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.support cimport CONFLICT, NO_MEMORY, NO_OFFSET, ErrorDetail, error_detail, fail
from phantomdb.core._ext.storage.concurrency cimport (READ_VALUE, READ_WRITTEN, ReadKey, ReadSet, WriteSet,
                                                      read_set_add_key, read_set_filter, read_set_free, read_set_new,
                                                      undone_interval, write_set_cursor, write_set_get,
                                                      write_set_tombstones)

cdef enum:
    PART_BYTES = 32768

cdef struct Parts:                   # a walk over the writes after a mark
    WriteSet *writes
    uint64_t mark
    bint skips_tables
    Cursor *source
    int moved                        # the result of the source's last move
    HeapBuffer part


cdef inline uint32_t _hash_prefix_of(const char *key, size_t key_size) noexcept nogil:
    return prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES))


cdef inline bint _counts(const WriteSet *writes, uint64_t mark, uint64_t sequence) noexcept nogil:
    return sequence > mark and undone_interval(writes.undone, writes.undone_count, sequence) == 0


cdef int _add(HeapBuffer *out, int kind, const char *key, size_t key_size, const char *stop,
              size_t stop_size) noexcept nogil:
    cdef size_t size = operation_size(key_size, stop_size)
    if heap_reserve(out, size) < 0:
        return fail(NO_MEMORY, "validation", NULL, <uint64_t> NO_OFFSET)
    operation_put(out.data + out.size, kind, 0 if kind == KIND_RANGE_DELETE else _hash_prefix_of(key, key_size), key,
                  key_size, stop, stop_size)
    out.size += size
    return 0


# The first part has the range deletes, and may be empty.
cdef int _first_part(Parts *parts) noexcept nogil:
    cdef const RangeTombstone *deleted
    cdef size_t count, i
    cdef int status = write_set_tombstones(parts.writes, &deleted, &count)
    for i in range(count):
        if status == 0 and deleted[i].ts > parts.mark:
            status = _add(&parts.part, KIND_RANGE_DELETE, deleted[i].start, deleted[i].start_size, deleted[i].stop,
                          deleted[i].stop_size)
    status = status or write_set_cursor(parts.writes, &parts.source)
    if status == 0:
        parts.moved = parts.source.seek_first(parts.source)
    return status or min(parts.moved, 0)


cdef int _next_part(Parts *parts) noexcept nogil:
    cdef Cursor *source = parts.source
    cdef char after_tables = TABLES_PREFIX + 1
    cdef int status = 0
    parts.part.size = 0
    while parts.moved == 1 and status == 0 and parts.part.size < <size_t> PART_BYTES:
        if parts.skips_tables and source.key[0] == <char> TABLES_PREFIX:
            parts.moved = source.seek(source, &after_tables, 1)
            continue
        if _counts(parts.writes, parts.mark, source.ts):
            status = _add(&parts.part, KIND_DELETE if source.kind == KIND_DELETE else KIND_PUT, source.key,
                          source.key_size, NULL, 0)
        parts.moved = source.next(source)
    return status or min(parts.moved, 0)


cdef void _end_parts(Parts *parts) noexcept nogil:
    if parts.source != NULL:
        parts.source.free(parts.source)
    heap_free(&parts.part)


cdef int validate_and_lock_spilled(Engine engine, WriteSet *writes, uint64_t mark,
                                   Validation *validation) noexcept nogil:
    cdef Parts parts = Parts(writes, mark, False, NULL, 0, HeapBuffer(NULL, 0, 0))
    cdef ReadSet *no_reads = read_set_new(0, 0)
    cdef ErrorDetail conflict
    cdef int status = _first_part(&parts) if no_reads != NULL else NO_MEMORY
    conflict.status = 0
    while status == 0:
        if validation.reads == NULL:
            validation.reads = no_reads
        if conflict.status == 0:
            status = engine.validate_and_lock(validation, parts.part.data, parts.part.size, True)
        if status == CONFLICT and not validation.own.only_locks:
            conflict, status = error_detail()[0], 0
        if conflict.status:
            status = engine.add_intents(validation.own, validation.reads, parts.part.data, parts.part.size)
        if status < 0 or parts.moved == 0:
            break
        validation.reads, status = NULL, _next_part(&parts)  # reads are checked only once
    _end_parts(&parts)
    read_set_free(no_reads)
    if status == 0 and conflict.status:
        error_detail()[0], status = conflict, CONFLICT
    return status


cdef int check_locked(Engine engine, WriteSet *writes, Validation *validation) noexcept nogil:
    cdef Parts parts = Parts(writes, 0, True, NULL, 0, HeapBuffer(NULL, 0, 0))
    cdef int status = _first_part(&parts) or engine.check_writes(validation, parts.part.data, parts.part.size)
    validation.reads = NULL
    while status == 0 and parts.moved == 1 and validation.written_keys:
        status = _next_part(&parts) or engine.check_writes(validation, parts.part.data, parts.part.size)
    _end_parts(&parts)
    return status


# ---- reads of keys that it has written

cdef int _is_only_read(void *context, const char *key, const ReadKey *read) noexcept nogil:
    cdef WriteSet *writes = <WriteSet *> context
    cdef VersionRef version
    cdef int found = write_set_get(writes, key, read.size, read.hash_value, &version) if read.flags == READ_VALUE else 0
    if found == 1:                   # restore_written_reads() would not find a key under a range delete
        return version.kind == KIND_DELETE and writes.has_range_deletes
    return found or 1


cdef int drop_written_reads(ReadSet *reads, WriteSet *writes) noexcept nogil:
    cdef size_t count = reads.key_count
    cdef int status = read_set_filter(reads, _is_only_read, writes)
    if reads.key_count < count:
        reads.flags |= READ_WRITTEN
        reads.joined_flags |= READ_WRITTEN
    return status


cdef int restore_written_reads(ReadSet *reads, WriteSet *writes, uint64_t mark) noexcept nogil:
    cdef Cursor *source = NULL
    cdef int status = write_set_cursor(writes, &source)
    if status < 0:
        return status
    cdef int moved = source.seek_first(source)
    while moved == 1 and status == 0:
        if _counts(writes, mark, source.ts):
            status = read_set_add_key(reads, source.key, source.key_size, key_hash(source.key, source.key_size),
                                      _hash_prefix_of(source.key, source.key_size))
        moved = source.next(source)
    source.free(source)
    return status or min(moved, 0)
