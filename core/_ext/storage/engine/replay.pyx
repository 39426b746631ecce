"""Opens an engine by replaying its log into memtables.

A commit's writes are checked before any of them is applied. A record whose large values are missing counts as torn, or
as corrupt if it had been synced (log/recovery.pyx). A partition skips the records that its tables already have.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stdlib cimport calloc, free, malloc, realloc
from libc.stddef cimport size_t
from libc.string cimport memcpy

from cpython.bytes cimport PyBytes_FromStringAndSize

from phantomdb.core._ext.storage cimport Operation, operation_get
from phantomdb.core._ext.storage.sstable cimport KIND_POINTER
from phantomdb.core._ext.codec cimport MAX_VALUE_BYTES
from phantomdb.core._ext.storage.log cimport log_current_segment, log_open
from phantomdb.core._ext.storage.memtable cimport Memtable
from phantomdb.core._ext.support cimport (CORRUPTION, NOT_FOUND, NO_MEMORY, NO_OFFSET, error_detail, fail, get_u64,
                                          mutex_lock, mutex_unlock, raise_status, store_u32)
from phantomdb.core._ext.storage.value_log cimport ValuePointer, value_log_adopt, value_log_read, value_log_sync


cdef int _check_value(Engine engine, const Operation *operation) noexcept nogil:
    """1: the value-log record behind a replayed pointer is not there (lost with unsynced data)."""
    cdef ValuePointer pointer
    cdef char *buffer
    cdef uint64_t *grown
    cdef int status
    if operation.value_size != sizeof(ValuePointer):
        return 1
    memcpy(&pointer, operation.value, sizeof(ValuePointer))
    if pointer.value_size > MAX_VALUE_BYTES:
        return 1
    buffer = <char *> malloc(pointer.value_size + 1)
    if buffer == NULL:
        return fail(NO_MEMORY, "replay", NULL, <uint64_t> NO_OFFSET)
    status = value_log_read(engine.values, &pointer, buffer)
    free(buffer)
    if status == CORRUPTION or status == NOT_FOUND:
        engine.missing_value = error_detail()[0]
        return 1
    if status < 0:
        return status
    if engine.replayed_value_count and \
            engine.replayed_values[engine.replayed_value_count - 1] == pointer.file_number:
        return 0
    grown = <uint64_t *> realloc(engine.replayed_values, (engine.replayed_value_count + 1) * sizeof(uint64_t))
    if grown == NULL:
        return fail(NO_MEMORY, "replay", NULL, <uint64_t> NO_OFFSET)
    engine.replayed_values = grown
    grown[engine.replayed_value_count] = pointer.file_number
    engine.replayed_value_count += 1
    return 0


cdef int _keep_mark(Engine engine, uint64_t index, const char *payload, size_t size) noexcept with gil:
    """Collects a mark for replication.pyx, which wrote it."""
    try:
        engine.marks.append((index, get_u64(payload), PyBytes_FromStringAndSize(payload + 8, size - 8)))
        engine.last_ts = max(engine.last_ts, index - 1)
        return 0
    except BaseException:
        return fail(NO_MEMORY, "replay", NULL, <uint64_t> NO_OFFSET)


cdef int _replay(void *context, uint64_t segment, uint64_t lsn, uint64_t ts, const char *payload,
                 size_t size) noexcept nogil:
    return _replay_record(<Engine> context, segment, ts, payload, size)


cdef int _replay_record(Engine engine, uint64_t segment, uint64_t ts, const char *payload, size_t size) noexcept nogil:
    """Applies one log record to the memtables; called by one thread while the log is opened."""
    cdef const char *p = payload
    cdef const char *end = payload + size
    cdef Operation operation
    cdef Memtable *active
    cdef uint32_t partition
    cdef int status
    if ts & 1:
        if size < 8:
            return fail(CORRUPTION, "log record holds a malformed mark", NULL, <uint64_t> NO_OFFSET)
        return _keep_mark(engine, ts, payload, size)
    partition = 0
    while partition < engine.partition_count and engine._is_flushed(partition, ts):
        partition += 1
    if partition == engine.partition_count:                 # typical of a log that is kept for other nodes
        engine.last_ts = max(engine.last_ts, ts)
        return 0
    while p != end:                                         # check the whole record before applying any of it
        p = operation_get(p, end, &operation)
        if p == NULL:
            return fail(CORRUPTION, "log record holds a malformed batch", NULL, <uint64_t> NO_OFFSET)
        if operation.kind == KIND_POINTER and not engine._is_flushed(engine.partition_of(operation.hash_prefix), ts):
            status = _check_value(engine, &operation)
            if status != 0:
                return status
    status = engine._room_for_batch(payload, size, False)
    if status < 0:
        return status
    for partition in range(engine.partition_count):
        active = engine.view.partitions[partition].memtables[0]
        if active.first_log_segment == 0:
            active.first_log_segment = segment
    status = engine._apply(payload, size, ts)
    if status == 0:
        engine.last_ts = max(engine.last_ts, ts)
    return status


def recover(Engine engine not None, uint64_t first_segment, flushed_ts not None, uint64_t segment_bytes):
    """Replays the log from `first_segment` into memtables and opens it for writing. `flushed_ts`: for each partition
    the timestamp of the log's last record whose writes are in tables already. Returns the value files that the log
    points into."""
    cdef int status = 0
    cdef uint32_t i
    cdef size_t k
    cdef bytes path = engine.directory.encode()
    cdef const char *path_chars = path
    cdef bint syncs_commits = engine.durability == DURABILITY_COMMIT
    engine.flushed_ts = <uint64_t *> calloc(engine.partition_count, sizeof(uint64_t))
    if engine.flushed_ts == NULL:
        raise MemoryError()
    for i, ts in enumerate(flushed_ts):
        engine.flushed_ts[i] = ts
    with nogil:
        mutex_lock(&engine.commit_mutex)
        for i in range(engine.partition_count):
            status = engine._rotate(i, engine.memtable_bytes)
            if status < 0:
                break
        mutex_unlock(&engine.commit_mutex)
        if status == 0:
            status = log_open(&engine.file_system.handle, path_chars, first_segment, segment_bytes,
                              syncs_commits, _replay, <void *> engine, &engine.log)
    free(engine.flushed_ts)
    engine.flushed_ts = NULL                                # from here on everything is new
    if status == CORRUPTION and engine.missing_value.status < 0:
        error_detail()[0] = engine.missing_value            # the log record is intact, but its value is not
        error_detail().status = CORRUPTION
    # The values of a killed process may be only in the page cache. Sync them before the log or tables that point to
    # them count as durable.
    with nogil:
        for k in range(engine.replayed_value_count):
            if status == 0:
                status = value_log_adopt(engine.values, engine.replayed_values[k])
        if status == 0:
            status = value_log_sync(engine.values)
    if status < 0:
        raise_status(status)
    for i in range(engine.partition_count):                 # memtables without replayed writes begin here
        if engine.view.partitions[i].memtables[0].first_log_segment == 0:
            engine.view.partitions[i].memtables[0].first_log_segment = log_current_segment(engine.log)
    engine.visible_ts = engine.last_ts
    store_u32(&engine.closed, 0)
    return sorted({engine.replayed_values[i] for i in range(engine.replayed_value_count)})
