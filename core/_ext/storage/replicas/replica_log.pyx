"""Reads and writes the entries of a replicated engine, in its log and memtables. For replication.pyx.

A follower appends entries as a commit would, but never waits for room: the flush that would make room may itself be
waiting for these entries to be committed. A cut removes entries from the log first, then from memory.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport (MAX_MEMTABLES, MAX_PARTITIONS, Operation, guard_enter, guard_exit,
                                          operation_get)
from phantomdb.core._ext.storage.sstable cimport KIND_RANGE_DELETE, HeapBuffer, heap_free, heap_reserve
from phantomdb.core._ext.storage.engine cimport WORK_LOG, Engine, late_add_room, quorum_resolve, quorum_waiting
from phantomdb.core._ext.storage.log cimport (LOG_HEADER_BYTES, Log, LogCursor, NewRecord, log_append, log_append_some,
                                              log_current_segment, log_cursor_close, log_cursor_next, log_cursor_open,
                                              log_cut, log_end_lsn, log_oldest_segment, log_record_bytes,
                                              log_wait_durable, segment_grain, segments_lock, segments_prepare,
                                              segments_unlock)
from phantomdb.core._ext.storage.memtable cimport memtable_entry_bytes
from phantomdb.core._ext.support cimport (CLOSED, FAILED, FEED_LOST, INVALID, NOT_LEADER, NO_OFFSET, fail, get_u64,
                                          load_u32, load_u64, mutex_lock, mutex_unlock, put_u64, sleep_us, store_u32)
from phantomdb.core._ext.storage.tree cimport Partition

cdef enum:
    RECORDS_A_WRITE = 64

cdef uint64_t ALL = 0xFFFFFFFFFFFFFFFF


# ---- reading the log -----------------------------------------------------------------------------

cdef int replica_next(Engine engine, LogCursor *cursor) noexcept nogil:
    cdef int status = log_cursor_next(cursor, log_end_lsn(engine.log))
    if status < 0 and cursor.reader.header.number < log_oldest_segment(engine.log):
        return fail(FEED_LOST, NULL, NULL, <uint64_t> NO_OFFSET)
    return status


cdef int replica_enter(Engine engine, uint64_t segment, LogCursor **out) noexcept nogil:
    cdef int status
    log_cursor_close(out[0])
    out[0] = NULL
    status = log_cursor_open(&engine.file_system.handle, engine.log.pool.directory, segment, out)
    return replica_next(engine, out[0]) if status == 0 else status


# Indexes grow from segment to segment.
cdef int replica_find(Engine engine, uint64_t after, LogCursor **out) noexcept nogil:
    cdef uint64_t low = log_oldest_segment(engine.log)
    cdef uint64_t high = log_current_segment(engine.log)
    cdef uint64_t middle
    cdef int status
    while low < high:                # find the last segment that begins at or before `after`
        middle = high - (high - low) // 2
        status = replica_enter(engine, middle, out)
        if status < 0:
            return status
        if status == 1 and out[0].record.commit_ts <= after:
            low = middle
        else:
            high = middle - 1
    status = replica_enter(engine, low, out)
    while status == 1 and out[0].record.commit_ts <= after:
        status = replica_next(engine, out[0])
    return status


# ---- writing -------------------------------------------------------------------------------------

cdef int _make_room(Engine engine, const char *payload, size_t size) noexcept nogil:
    cdef size_t needed[MAX_PARTITIONS]
    cdef const char *p = payload
    cdef const char *end = payload + size
    cdef Partition *partition
    cdef Operation operation
    cdef uint32_t i
    cdef int status = 0
    for i in range(engine.partition_count):
        needed[i] = 0
    while p != end:
        p = operation_get(p, end, &operation)
        if operation.kind != KIND_RANGE_DELETE:
            needed[engine.partition_of(operation.hash_prefix)] += memtable_entry_bytes(operation.key_size,
                                                                                       operation.value_size)
        else:
            late_add_room(&operation, needed, engine.partition_count)
    for i in range(engine.partition_count):
        partition = &engine.view.partitions[i]
        if status == 0 and partition.memtables[0].used + needed[i] > partition.memtables[0].capacity:
            status = engine._rotate(i, max(engine.memtable_bytes, needed[i] + needed[i] // 4))
    return status


cdef bint replica_is_behind(Engine engine) noexcept nogil:
    cdef Partition *partition
    cdef uint32_t i
    for i in range(engine.partition_count):
        partition = &engine.view.partitions[i]
        if partition.memtable_count > MAX_MEMTABLES and \
                partition.memtables[partition.memtable_count - MAX_MEMTABLES].max_ts <= engine.visible_ts:
            return True
    return False


# Reserves log space for all these entries, so that appending cannot run out of it halfway.
cdef int _reserve(Engine engine, const char *entries, size_t size) noexcept nogil:
    cdef Log *log = engine.log
    cdef const char *end = entries + size
    cdef uint64_t needed = 0
    cdef int status
    while entries < end:
        needed += log_record_bytes(get_u64(entries + 8))
        entries += ENTRY_HEADER_BYTES + get_u64(entries + 8)
    if needed <= log.current.size - log.offset:
        return 0
    segments_lock(&log.pool)
    status = segments_prepare(&log.pool, log.current.number + 1,
                              max(log.pool.segment_bytes, segment_grain(LOG_HEADER_BYTES + needed)), False)
    segments_unlock(&log.pool)
    return status


# Adds a record that is in the log's current segment to the memtables.
cdef int _apply(Engine engine, const NewRecord *record) noexcept nogil:
    cdef int status = _make_room(engine, record.payload, record.size)
    if status == 0:
        status = engine._apply(record.payload, record.size, record.commit_ts)
    if status == 0:                  # a part of an entry must not become visible
        engine.last_ts = record.commit_ts
    return status


# Appends up to `most` entries with one write, and moves `entries` past those that the log has taken.
cdef int _append_some(Engine engine, const char **entries, const char *end, int most) noexcept nogil:
    cdef NewRecord records[RECORDS_A_WRITE]
    cdef const char *p = entries[0]
    cdef int count = 0, status = 0, i
    while p != end and count < most:
        records[count] = NewRecord(p + ENTRY_HEADER_BYTES, get_u64(p + 8), get_u64(p))
        p += ENTRY_HEADER_BYTES + records[count].size
        count += 1
    count = log_append_some(engine.log, records, count)
    if count < 0:
        return count
    entries[0] = records[count - 1].payload + records[count - 1].size
    if engine.log.current.number != engine.log_segment:
        engine.log_segment = engine.log.current.number
        engine.wake(WORK_LOG)
    for i in range(count):
        status = status or _apply(engine, &records[i])
    return status


cdef int replica_append(Engine engine, const char *entries, size_t size) noexcept nogil:
    cdef const char *p = entries
    cdef int status = _reserve(engine, entries, size)
    # The first entry has a write of its own: if the disk refuses that one, the log can still go on later.
    while p != entries + size and status == 0:
        status = _append_some(engine, &p, entries + size, 1 if p == entries else RECORDS_A_WRITE)
    if status < 0 and p != entries:  # log and memtables may disagree; only reopening makes them agree again
        store_u32(&engine.failed, 1)
    return status


cdef int replica_check(Engine engine) noexcept nogil:
    cdef int status = engine.check_usable()
    return fail(FAILED, NULL, NULL, <uint64_t> NO_OFFSET) if status == 0 and load_u32(&engine.failed) else status


cdef uint64_t replica_last(Engine engine) noexcept nogil:
    return max(load_u64(&engine.last_ts), engine.quorum.last_mark)


cdef int replica_append_mark(Engine engine, const char *mark, size_t size, uint64_t index) noexcept nogil:
    cdef uint64_t end_lsn = 0
    cdef HeapBuffer payload
    cdef int status
    payload.data, payload.size, payload.capacity = NULL, 0, 0
    status = heap_reserve(&payload, 8 + size)
    if status == 0:
        put_u64(payload.data, replica_last(engine))
        memcpy(payload.data + 8, mark, size)
        status = log_append(engine.log, payload.data, 8 + size, index, &end_lsn)
    heap_free(&payload)
    if status == 0:
        engine.quorum.last_mark = index
        engine.last_ts = index - 1                          # later commits get larger timestamps
    return status


cdef int replica_sync(Engine engine) noexcept nogil:
    cdef uint32_t token = guard_enter(engine.guard)
    cdef int status = engine.check_usable()
    if status == 0:
        status = log_wait_durable(engine.log, log_end_lsn(engine.log))
    guard_exit(engine.guard, token)
    if status == INVALID:            # cut meanwhile: another sync is due
        return 0
    if status < 0 and status != CLOSED:
        store_u32(&engine.failed, 1)
    return status


cdef int replica_cut(Engine engine, uint64_t after, uint64_t last_mark, uint64_t *removed_bytes) noexcept nogil:
    cdef LogCursor *cursor = NULL
    cdef int status
    mutex_lock(&engine.commit_mutex)
    while load_u32(&engine.finishing) != quorum_waiting(engine.quorum):      # commits are entering or leaving the wait
        sleep_us(20)
    status = replica_check(engine)
    if status == 0:
        status = replica_find(engine, after, &cursor)
    if status == 1:
        removed_bytes[0] = log_end_lsn(engine.log) - cursor.record.lsn
        status = log_cut(engine.log, cursor.record.lsn)
        if status == 0:
            status = take_back(engine, after)
            if status < 0:           # log and memtables disagree; only reopening makes them agree again
                store_u32(&engine.failed, 1)
            engine.last_ts = after & ~<uint64_t> 1
            engine.quorum.last_mark = last_mark
    log_cursor_close(cursor)
    mutex_unlock(&engine.commit_mutex)
    if status == 0:
        quorum_resolve(engine.quorum, after, ALL, NOT_LEADER)
    return status
