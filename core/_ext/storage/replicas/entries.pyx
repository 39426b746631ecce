"""Entries of a replicated log on their way between nodes.

    entry := index u64 | size u64 | operations (batch.pxd)

Entries are log records, except for two things that only the writing node understands. A large value is sent itself, not
as a pointer into a value file; and the receiver computes the hash prefixes that are 0, as a database with one partition
may leave them. A received entry is checked completely before any of it is written.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport (Operation, guard_enter, guard_exit, key_hash, operation_get, operation_put,
                                          operation_size, prefix_of_hash, varint_put)
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE, HeapBuffer,
                                                  heap_reserve)
from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.codec cimport MAX_KEY_BYTES, MAX_VALUE_BYTES, PREFIX_BYTES
from phantomdb.core._ext.support cimport CORRUPTION, NOT_FOUND, get_u64, load_ptr, put_u64
from phantomdb.core._ext.storage.value_log cimport VALUE_POINTER_BYTES, ValuePointer, value_log_append, value_log_read
from phantomdb.core._ext.storage.tree cimport View, view_get


# ---- sending

# 1: the value is in `target`, 0: it is gone.
cdef int _load_value(Engine engine, const Operation *operation, const ValuePointer *pointer, uint64_t index,
                     char *target) noexcept nogil:
    cdef ValuePointer moved
    cdef VersionRef version
    cdef uint32_t token
    cdef int status = value_log_read(engine.values, pointer, target)
    if status != NOT_FOUND and status != CORRUPTION:
        return status if status < 0 else 1
    token = guard_enter(engine.guard)                       # a compaction has moved it, or dropped the version
    status = view_get(<View *> load_ptr(<void **> &engine.view), engine.partition_of(operation.hash_prefix),
                      operation.key, operation.key_size, key_hash(operation.key, operation.key_size), index, True,
                      &version)
    if status == 1 and version.kind == KIND_POINTER and version.value_size == VALUE_POINTER_BYTES:
        memcpy(&moved, version.value, VALUE_POINTER_BYTES)
        status = 0
        if moved.crc == pointer.crc and moved.value_size == pointer.value_size:
            status = value_log_read(engine.values, &moved, target)
            status = 1 if status == 0 else status
    elif status == 1:
        status = 0
    guard_exit(engine.guard, token)
    return 0 if status == NOT_FOUND else status


cdef int entry_pack(Engine engine, uint64_t index, const char *payload, size_t size, HeapBuffer *out) noexcept nogil:
    cdef size_t start = out.size
    cdef int status = _pack(engine, index, payload, size, out)
    if status != 0:
        out.size = start
    return status


cdef int _pack(Engine engine, uint64_t index, const char *payload, size_t size, HeapBuffer *out) noexcept nogil:
    cdef const char *p = payload
    cdef const char *end = payload + size
    cdef size_t start = out.size
    cdef ValuePointer pointer
    cdef Operation operation
    cdef char *target
    cdef int status = heap_reserve(out, ENTRY_HEADER_BYTES + size)
    if status < 0:
        return status
    out.size += ENTRY_HEADER_BYTES
    while p != end:
        p = operation_get(p, end, &operation)
        if p == NULL:
            return CORRUPTION
        pointer.value_size = 0
        if operation.kind == KIND_POINTER:
            if operation.value_size != VALUE_POINTER_BYTES:
                return CORRUPTION
            memcpy(&pointer, operation.value, VALUE_POINTER_BYTES)
            if pointer.value_size > MAX_VALUE_BYTES:
                return CORRUPTION
        status = heap_reserve(out, operation_size(operation.key_size, operation.value_size + pointer.value_size))
        if status < 0:
            return status
        target = out.data + out.size
        if operation.kind == KIND_POINTER:
            target = operation_put(target, KIND_PUT, operation.hash_prefix, operation.key, operation.key_size, NULL,
                                   0) - 1
            target = varint_put(target, pointer.value_size)
            status = _load_value(engine, &operation, &pointer, index, target)
            if status <= 0:
                return status if status < 0 else 1
            target += pointer.value_size
        else:
            target = operation_put(target, operation.kind, operation.hash_prefix, operation.key, operation.key_size,
                                   operation.value, operation.value_size)
        out.size = target - out.data
    put_u64(out.data + start, index)
    put_u64(out.data + start + 8, out.size - start - ENTRY_HEADER_BYTES)
    return 0


# ---- receiving

cdef const char *entry_get(const char *p, const char *end, uint64_t *index, const char **payload,
                           size_t *size) noexcept nogil:
    cdef Operation operation
    cdef const char *stop
    if end - p < ENTRY_HEADER_BYTES or get_u64(p + 8) > <uint64_t> (end - p - ENTRY_HEADER_BYTES):
        return NULL
    index[0], size[0] = get_u64(p), <size_t> get_u64(p + 8)
    p += ENTRY_HEADER_BYTES
    payload[0], stop = p, p + size[0]
    while p != stop:
        p = operation_get(p, stop, &operation)
        if (p == NULL or operation.kind == KIND_POINTER or operation.key_size < PREFIX_BYTES
                or operation.key_size > PREFIX_BYTES + MAX_KEY_BYTES + 1 or operation.value_size > MAX_VALUE_BYTES
                or (operation.kind == KIND_DELETE and operation.value_size != 0)):
            return NULL
    return p


cdef int entry_localise(Engine engine, uint64_t index, const char *payload, size_t size, HeapBuffer *out,
                        bint *has_values) noexcept nogil:
    cdef const char *p = payload
    cdef const char *end = payload + size
    cdef size_t start = out.size
    cdef char pointer[VALUE_POINTER_BYTES]
    cdef Operation operation
    cdef int status = heap_reserve(out, ENTRY_HEADER_BYTES + size + size // 8)
    if status < 0:
        return status
    out.size += ENTRY_HEADER_BYTES
    while p != end and status == 0:
        p = operation_get(p, end, &operation)
        if engine.partition_count > 1 and operation.hash_prefix == 0 and operation.kind != KIND_RANGE_DELETE:
            operation.hash_prefix = prefix_of_hash(key_hash(operation.key + PREFIX_BYTES,
                                                            operation.key_size - PREFIX_BYTES))
        if operation.kind == KIND_PUT and operation.value_size > engine.value_threshold:
            status = value_log_append(engine.values, operation.key, operation.key_size, operation.value,
                                      operation.value_size, <ValuePointer *> pointer)
            operation.kind, operation.value, operation.value_size = KIND_POINTER, pointer, VALUE_POINTER_BYTES
            has_values[0] = True
        if status == 0:
            status = heap_reserve(out, operation_size(operation.key_size, operation.value_size))
        if status == 0:
            out.size = operation_put(out.data + out.size, operation.kind, operation.hash_prefix, operation.key,
                                     operation.key_size, operation.value, operation.value_size) - out.data
    if status == 0:
        put_u64(out.data + start, index)
        put_u64(out.data + start + 8, out.size - start - ENTRY_HEADER_BYTES)
    return status
