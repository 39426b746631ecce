"""Validation of transactions whose writes are partly on disk.

    run      entries --in parts, as operations without values--> Engine.check_writes
    memory   payload -------------------------------------------> the same

At "read committed" the writes are locked first, by ranges, and then checked, so no commit in between is missed.
"""
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free

from ..batch cimport operation_put, operation_size
from ..sstable.block cimport KIND_DELETE, KIND_RANGE_DELETE
from ..cursors.cursor cimport Cursor
from ..engine cimport Engine, Validation
from ..hashing cimport key_hash, prefix_of_hash
from ..keys cimport PREFIX_BYTES
from ..owned_bytes cimport OwnedBytes, key_after, owned_set
from .runs cimport Run
from ..status cimport NO_MEMORY, NO_OFFSET, fail
from ..sstable.cursor cimport tables_cursor
from ..sstable.format cimport Buffer, buffer_free, buffer_reserve
from .write_set cimport WRITE_SET_AREA_BYTES, WriteSet, undone_interval, write_set_payload

cdef enum:
    PART_BYTES = 65536
    READAHEAD_BYTES = 131072


cdef int _add(Buffer *out, int kind, const char *key, size_t key_size, const char *stop,
              size_t stop_size) noexcept nogil:
    cdef size_t size = operation_size(key_size, stop_size)
    cdef uint64_t hash_prefix = 0
    if buffer_reserve(out, size) < 0:
        return fail(NO_MEMORY, "validation", NULL, <uint64_t> NO_OFFSET)
    if kind != KIND_RANGE_DELETE:
        hash_prefix = prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES))
    operation_put(out.data + out.size, kind, hash_prefix, key, key_size, stop, stop_size)
    out.size += size
    return 0


cdef int _check_part(Engine engine, Validation *validation, Buffer *part) noexcept nogil:
    cdef int status = engine.check_writes(validation, part.data, part.size)
    validation.reads = NULL                                 # reads are checked only once
    part.size = 0
    return status


cdef int _check_run(Engine engine, const WriteSet *writes, Run *run, uint64_t mark, Validation *validation,
                    Buffer *part) noexcept nogil:
    cdef Cursor *source = tables_cursor(&run.table, 1, 0, READAHEAD_BYTES)
    cdef int moved, status = 0
    if source == NULL:
        return fail(NO_MEMORY, "validation", NULL, <uint64_t> NO_OFFSET)
    moved = source.seek_first(source)
    while moved == 1 and status == 0:
        if source.ts > mark and undone_interval(writes.undone, writes.undone_count, source.ts) == 0:
            status = _add(part, KIND_DELETE, source.key, source.key_size, NULL, 0)
            if status == 0 and part.size >= <size_t> PART_BYTES:
                status = _check_part(engine, validation, part)
        if status == 0:
            moved = source.next(source)
    source.free(source)
    return min(moved, 0) if status == 0 else status


cdef int check_spilled(Engine engine, WriteSet *writes, uint64_t mark, Validation *validation) noexcept nogil:
    cdef Buffer part
    cdef const char *data
    cdef size_t size, i
    cdef int status
    part.data, part.size, part.capacity = NULL, 0, 0
    write_set_payload(writes, &data, &size)
    status = engine.check_writes(validation, data, size)
    validation.reads = NULL
    if writes.runs != NULL and (validation.written_keys or engine.intents != NULL):
        for i in range(writes.runs.count):
            if status == 0 and writes.runs.runs[i].last > mark:
                status = _check_run(engine, writes, &writes.runs.runs[i], mark, validation, &part)
        if status == 0 and part.size:
            status = _check_part(engine, validation, &part)
    buffer_free(&part)
    return status


cdef int _add_range(Buffer *out, const OwnedBytes *first, const Cursor *last) noexcept nogil:
    cdef OwnedBytes stop
    cdef int status
    stop.data, stop.capacity = NULL, 0
    status = owned_set(&stop, last.key, last.key_size)
    if status == 0:
        status = _add(out, KIND_RANGE_DELETE, first.data, first.size, key_after(&stop), stop.size + 1)
    free(stop.data)
    return status


# The first and the last key of each table or index in a run, as range deletes.
cdef int _add_ranges(Run *run, Buffer *out) noexcept nogil:
    cdef Cursor *source = tables_cursor(&run.table, 1, 0, 0)
    cdef OwnedBytes first, next_area
    cdef size_t size
    cdef int moved, status = 0
    if source == NULL:
        return fail(NO_MEMORY, "claims", NULL, <uint64_t> NO_OFFSET)
    first.data, first.capacity, next_area.data, next_area.capacity = NULL, 0, NULL, 0
    moved = source.seek_first(source)
    while moved == 1 and status == 0:
        status = owned_set(&first, source.key, source.key_size)
        size = min(first.size, <size_t> WRITE_SET_AREA_BYTES)
        if status == 0:
            status = owned_set(&next_area, first.data, size)
        while status == 0 and size and next_area.data[size - 1] == <char> 0xFF:
            size -= 1                                       # carry: the next prefix is shorter
        if status == 0 and size:
            next_area.data[size - 1] += 1
            moved = source.seek_before(source, next_area.data, size)
        elif status == 0:
            moved = source.seek_last(source)
        if moved == 1 and status == 0:
            status = _add_range(out, &first, source)
            moved = source.seek(source, next_area.data, size) if size else 0
    free(first.data)
    free(next_area.data)
    source.free(source)
    return min(moved, 0) if status == 0 else status


cdef int validate_and_lock_spilled(Engine engine, WriteSet *writes, uint64_t mark,
                                   Validation *validation) noexcept nogil:
    cdef Buffer ranges
    cdef const char *data
    cdef size_t size, i
    cdef int status = 0
    ranges.data, ranges.size, ranges.capacity = NULL, 0, 0
    for i in range(writes.runs.count):
        if status == 0 and writes.runs.runs[i].last > mark:
            status = _add_ranges(&writes.runs.runs[i], &ranges)
    if status == 0:
        status = engine.add_intents(validation.own, validation.reads, ranges.data, ranges.size)
    buffer_free(&ranges)
    write_set_payload(writes, &data, &size)
    if status == 0:
        status = engine.add_intents(validation.own, validation.reads, data, size)
    return check_spilled(engine, writes, mark, validation) if status == 0 else status
