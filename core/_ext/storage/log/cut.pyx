"""Cuts off the end of the log: the uncommitted entries of a leader that has lost its leadership.

    segment 7                        segment 8 (new)
    | rec | rec | rec | 0000000000|  | rec | ...
                      ^ cut          start_lsn = cut

The cut is the header of a new segment: recovery reads segment 7 only up to the start of segment 8. That is one write,
so a crash leaves either the old log or the new one. Once the header is on disk, the old end is erased: if two parts of
the log had the same positions, neither could prove that the other is damaged.

A cut in an older segment first removes the newer ones, from the last to the first, so that a crash in between leaves no
gap. If one of them was itself a cut, a crash may have left the old end in its predecessor; that end must be erased
before the segment is removed.
"""
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.stddef cimport size_t
from libc.string cimport memset

from phantomdb.core._ext.storage.disk cimport (OPEN_WRITE, FileHandle, file_close, file_pwrite, file_sync, fs_open,
                                               fs_sync_dir)
from phantomdb.core._ext.support cimport (INVALID, NOT_FOUND, NO_MEMORY, NO_OFFSET, fail, mutex_lock, mutex_unlock,
                                          store_u32, store_u64)

cdef enum:
    ERASED_BYTES = 1 << 18           # at a time


cdef int log_has_tail(Log *log, uint64_t number, uint64_t lsn) noexcept nogil:
    cdef SegmentReader reader
    cdef LogRecord record
    cdef int status
    memset(&reader, 0, sizeof(SegmentReader))
    status = log_reader_open(&reader, log.pool.fs, log.pool.directory, number)
    if status == 0 and reader.header_valid:
        status = log_reader_record(&reader, LOG_HEADER_BYTES + (lsn - reader.header.start_lsn), &record)
    log_reader_close(&reader)
    return status


# Overwrites the segment with zeros from position `lsn` to `end_lsn`, and syncs it.
cdef int _erase_tail(Log *log, const Segment *segment, uint64_t lsn, uint64_t end_lsn) noexcept nogil:
    cdef char path[LOG_PATH_BYTES]
    cdef uint64_t offset = LOG_HEADER_BYTES + (lsn - segment.start_lsn)
    cdef uint64_t end = min(segment.size, LOG_HEADER_BYTES + (end_lsn - segment.start_lsn))
    cdef FileHandle *file = NULL
    cdef char *zeros = <char *> calloc(1, ERASED_BYTES)
    cdef int status = log_path(log.pool.directory, segment.number, path)
    if zeros == NULL:
        return fail(NO_MEMORY, NULL, log.pool.directory, <uint64_t> NO_OFFSET)
    if status == 0:
        status = fs_open(log.pool.fs, path, OPEN_WRITE, &file)
    while status == 0 and offset < end:
        status = file_pwrite(file, zeros, <size_t> min(end - offset, <uint64_t> ERASED_BYTES), offset)
        offset += ERASED_BYTES
    if status == 0:
        status = file_sync(file)
    file_close(file)
    free(zeros)
    return status


# Removes the current segment and makes the one before it, `previous`, the current one.
cdef int _drop_current(Log *log, Segment *previous) noexcept nogil:
    cdef Segment *dropped = log.current
    cdef int status = log_has_tail(log, previous.number, dropped.start_lsn)
    if status == 1:
        status = file_sync(dropped.file) if dropped.file != NULL else 0      # its header must be durable first
        if status == 0:
            status = _erase_tail(log, previous, dropped.start_lsn, <uint64_t> HIGHEST_LSN)
    if status == 0:
        status = segments_unlink(&log.pool, dropped.number)
    if status == 0:                  # the removal must be durable before its number is reused
        status = fs_sync_dir(log.pool.fs, log.pool.directory)
    if status < 0:
        return status
    mutex_lock(&log.mutex)
    previous.next = NULL
    log.current = previous
    mutex_unlock(&log.mutex)
    segment_free(dropped)            # not a spare: its stale records would be valid when its number is reused
    return 0


# Syncs all segments, the new one included.
cdef int _sync(Log *log) noexcept nogil:
    cdef Segment *segment = log.oldest
    cdef int status = 0
    while segment != NULL and status == 0:
        if segment.file != NULL:
            status = file_sync(segment.file)
        segment = segment.next
    if status < 0:
        return status
    segment = log.oldest
    while segment != NULL:
        segment.header_synced = True
        segment.synced_lsn = log.end_lsn if segment == log.current else segment.end_lsn
        segment = segment.next
    if log.syncs_commits:            # otherwise the records' values may not be on disk
        store_u64(&log.durable_lsn, log.end_lsn)
    return 0


# The caller holds the pool's lock and has set `syncing`.
cdef int _cut(Log *log, Segment *segment, uint64_t lsn) noexcept nogil:
    cdef Segment *previous
    cdef uint64_t old_end = log.end_lsn if segment == log.current else segment.end_lsn
    cdef int status = 0
    if segment != log.current:
        segment_free(log.pool.prepared)
        log.pool.prepared = NULL
        status = segments_unlink(&log.pool, log.current.number + 1)      # or the leftover of a failed attempt
        if status == NOT_FOUND:
            status = 0
        while status == 0 and log.current != segment:
            previous = segment
            while previous.next != log.current:
                previous = previous.next
            status = _drop_current(log, previous)
        if status == 0:
            status = segments_prepare(&log.pool, segment.number + 1, log.pool.segment_bytes, not log.syncs_commits)
    if status < 0:
        return status
    mutex_lock(&log.mutex)
    segment.synced_lsn = min(segment.synced_lsn, lsn)
    store_u64(&log.durable_lsn, min(log.durable_lsn, lsn))
    store_u64(&log.end_lsn, lsn)
    mutex_unlock(&log.mutex)
    status = log_begin_prepared(log)
    store_u32(&log.cuts, log.cuts + 1)
    if status == 0:
        status = _sync(log)
    return _erase_tail(log, segment, lsn, old_end) if status == 0 else status


cdef int log_cut(Log *log, uint64_t lsn) noexcept nogil:
    cdef Segment *segment
    cdef int status = 0
    if lsn == log.end_lsn:
        return 0
    segments_lock(&log.pool)         # keeps the list of segments from changing
    segment = log.oldest
    if lsn < segment.start_lsn or lsn > log.end_lsn:
        status = fail(INVALID, "the log does not reach that position", log.pool.directory, lsn)
    while segment.next != NULL and segment.next.start_lsn <= lsn:  # a segment that begins there may itself be a cut
        segment = segment.next
    if status == 0 and segment == log.current:           # nothing has happened if this fails
        status = segments_prepare(&log.pool, segment.number + 1, log.pool.segment_bytes, not log.syncs_commits)
    if status == 0:
        status = log_begin_syncing(log)
        if status == 0:
            status = log_end_syncing(log, _cut(log, segment, lsn))
    segments_unlock(&log.pool)
    return status
