"""The write-ahead log: a commit is safe once its record is.

Appending is a memory copy. A segment's file is allocated and mapped before use, so that the copy
needs no system call, survives the death of the process, and cannot meet a full disk. Where each
commit is synced, the record is written by a call instead: a store to a mapped page makes the whole
folio dirty, up to 2 MiB, and each sync would write it.

Durability is a second, separate step in which threads share the work (group commit):

    commit A   append | wait_durable: leader, fdatasync ........ | done
    commit B     append | wait_durable: waits ................... | leader, fdatasync .... | done
    commit C        append | wait_durable: waits ................ | waits ................ | done
    durable_lsn  ------------------------------------------------> A ---------------------> B, C

Segments pass through these states. Switching to a prepared segment costs the appending thread only a header of 64
bytes:

    log_prepare (background)   spare file renamed, or new file; allocated, mapped, named on disk
        | full: the next takes over
    current --> sealed, unsynced --> sealed --> log_release: spare (up to 3) or removed

Each opening begins a segment, and many programs write little. So that first segment is short, and the space that was
reserved behind the last record is returned at the close, or after a crash at the next opening.

Order on disk, which recovery (log/recovery.pyx) relies on:
- the name of a segment is on disk before a record is written to it, so a gap in the numbers is damage;
- segments dropped at recovery are gone from the disk before their numbers are used again;
- the segment before `number` stays until the header of `number` is on disk.
- a cut (log/cut.pyx) is the header of a new segment: bytes of older segments beyond its start are ignored.

Locks, outermost first: the caller's commit lock (appending), the pool's (creating and removing files,
log/segments.pyx), `mutex` (positions and the list of segments; never held during a file operation). An
append needs the pool's lock to begin a segment, so a release syncs and removes files without it.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stdlib cimport calloc, free, realloc
from libc.stddef cimport size_t
from libc.string cimport memcpy, memset

from phantomdb.core._ext.storage cimport LOG, count_birth, count_death, crc32c
from phantomdb.core._ext.storage.disk cimport (OPEN_WRITE, FileHandle, FileSystemHandle, file_close, file_pwrite,
                                               file_sync, file_truncate, fs_open, fs_sync_dir)
from phantomdb.core._ext.support cimport (FAILED, FEED_LOST, INVALID, NOT_FOUND, NO_MEMORY, NO_OFFSET, TOO_LARGE,
                                          condition_broadcast, condition_destroy, condition_init, condition_wait,
                                          error_detail, fail, load_u32, load_u64, monotonic_ns, mutex_destroy,
                                          mutex_init, mutex_lock, mutex_unlock, prefetch, put_u32, put_u64, store_u32,
                                          store_u64)

cdef enum:
    MAX_PAYLOAD_BYTES = 0xFFFFFF00
    FILL_BYTES = 1 << 18             # divides the size of ordinary segments or is larger
    FIRST_SEGMENT_BYTES = 1 << 20    # at most, of the segment that an opening begins
    PAGE_BYTES = 4096                # the smallest that a system has
    STALL_NS = 1000000               # an append that takes longer has waited
    WRITE_AHEAD_BYTES = 512          # how far ahead of its end a mapping is prefetched


# ---- segments ------------------------------------------------------------------------------------

cdef int log_begin_prepared(Log *log) noexcept nogil:
    cdef Segment *segment = log.pool.prepared
    cdef char bytes_[LOG_HEADER_BYTES]
    cdef SegmentHeader header
    cdef int status
    header.number = segment.number
    header.start_lsn = log.end_lsn
    header.durable_lsn = load_u64(&log.durable_lsn)
    header.size = segment.size
    log_header_put(bytes_, &header)
    status = file_pwrite(segment.file, bytes_, LOG_HEADER_BYTES, 0)
    if status < 0:
        return status
    segment.start_lsn = segment.synced_lsn = log.end_lsn
    mutex_lock(&log.mutex)
    if log.current == NULL:
        log.oldest = segment
    else:
        log.current.end_lsn = log.end_lsn
        log.current.next = segment
    log.current = segment
    mutex_unlock(&log.mutex)
    log.pool.prepared = NULL
    log.offset = LOG_HEADER_BYTES
    log.seed = log_seed(segment.number)
    return 0


# Starts the next segment, because the current one has no room for `record_bytes`.
cdef int _switch_segment(Log *log, uint64_t record_bytes) noexcept nogil:
    cdef uint64_t size = segment_grain(LOG_HEADER_BYTES + record_bytes)
    cdef int status
    if size < log.pool.segment_bytes:
        size = log.pool.segment_bytes
    segments_lock(&log.pool)
    status = segments_prepare(&log.pool, log.current.number + 1, size, not log.syncs_commits)
    if status == 0:
        status = log_begin_prepared(log)
    segments_unlock(&log.pool)
    return status


cdef int log_prepare(Log *log) noexcept nogil:
    cdef bint is_short, is_half_full
    cdef int status = 0
    segments_lock(&log.pool)         # `current` changes only with this lock
    is_short = log.current.size < log.pool.segment_bytes
    is_half_full = 2 * (log_end_lsn(log) - log.current.start_lsn) >= log.current.size
    if is_half_full or not is_short:
        status = segments_prepare(&log.pool, log.current.number + 1, log.pool.segment_bytes, not log.syncs_commits)
    segments_unlock(&log.pool)
    return status


# ---- appending -----------------------------------------------------------------------------------

cdef int _fail_stopped(Log *log) noexcept nogil:
    fail(FAILED, "writing stopped because a sync of the log failed; what reached the disk is unknown",
         log.pool.directory, <uint64_t> NO_OFFSET)
    error_detail().errno_value = log.failed_errno
    return FAILED


# How many bytes to write for the next record. The first sync of a reserved block must also mark the block as used,
# which costs the file system several extra writes. So the first record in each FILL_BYTES pads the rest with zeros, and
# later syncs write only data. (A bridged file has no blocks.)
cdef size_t _filled_bytes(const Log *log, size_t record_bytes) noexcept nogil:
    cdef uint64_t end = log.offset + record_bytes
    cdef uint64_t filled = (log.offset + FILL_BYTES - 1) // FILL_BYTES * FILL_BYTES
    if log.current.file.target != NULL or (end <= filled and log.offset > LOG_HEADER_BYTES):
        return record_bytes
    end = (end + FILL_BYTES - 1) // FILL_BYTES * FILL_BYTES
    return (end if end < log.current.size else log.current.size) - log.offset


cdef inline void _put_record(const Log *log, const NewRecord *record, char *target) noexcept nogil:
    cdef char header[LOG_RECORD_HEADER_BYTES]
    put_u32(header + 4, <uint32_t> record.size)
    put_u64(header + 8, record.commit_ts)
    put_u64(header + 16, load_u64(<uint64_t *> &log.durable_lsn))
    put_u32(header, crc32c(crc32c(log.seed, header + 4, LOG_RECORD_HEADER_BYTES - 4), record.payload, record.size))
    memcpy(target, header, LOG_RECORD_HEADER_BYTES)
    if record.size:
        memcpy(target + LOG_RECORD_HEADER_BYTES, record.payload, record.size)


# One write for whole records, so that a crash test sees records as steps.
cdef int _write_buffered(Log *log, const NewRecord *records, int count, size_t total_bytes) noexcept nogil:
    cdef char *buffer = log.buffer
    cdef size_t written = _filled_bytes(log, total_bytes), at = 0, end
    cdef int i
    if written > log.buffer_bytes:
        buffer = <char *> realloc(log.buffer, written)
        if buffer == NULL:
            return fail(NO_MEMORY, NULL, log.pool.directory, <uint64_t> NO_OFFSET)
        log.buffer = buffer
        log.buffer_bytes = written
    for i in range(count):
        _put_record(log, &records[i], buffer + at)
        end = at + LOG_RECORD_HEADER_BYTES + records[i].size
        at = at + log_record_bytes(records[i].size) if i + 1 < count else written
        memset(buffer + end, 0, at - end)
    return file_pwrite(log.current.file, buffer, written, log.offset)


cdef inline int _append_some(Log *log, const NewRecord *records, int count) noexcept nogil:
    cdef uint64_t total_bytes = log_record_bytes(records[0].size), room
    cdef int status = 0, taken = 1
    if load_u32(&log.failed):
        return _fail_stopped(log)
    if records[0].size > <size_t> MAX_PAYLOAD_BYTES:
        return fail(TOO_LARGE, "the transaction is over 4 GiB", NULL, <uint64_t> NO_OFFSET)
    if total_bytes > log.current.size - log.offset:
        status = _switch_segment(log, total_bytes)
        if status < 0:
            return status
    if log.current.file.map != NULL:
        prefetch(log.current.file.map + log.offset + WRITE_AHEAD_BYTES)
        prefetch(log.current.file.map + log.offset + WRITE_AHEAD_BYTES + 64)
        _put_record(log, records, log.current.file.map + log.offset)
    else:
        room = min(log.current.size - log.offset, <uint64_t> FILL_BYTES)
        while taken < count and total_bytes + log_record_bytes(records[taken].size) <= room:
            total_bytes += log_record_bytes(records[taken].size)
            taken += 1
        status = _write_buffered(log, records, taken, total_bytes)
        if status < 0:
            return status
    log.offset += total_bytes
    mutex_lock(&log.mutex)
    store_u64(&log.end_lsn, log.end_lsn + total_bytes)
    mutex_unlock(&log.mutex)
    return taken


# Only an append that makes a call or touches a new page is timed: the clock costs as much as the others do.
cdef int log_append_some(Log *log, const NewRecord *records, int count) noexcept nogil:
    cdef bint is_timed = log.current.file.map == NULL or (
        (log.offset - 1) // PAGE_BYTES != (log.offset + log_record_bytes(records[0].size) - 1) // PAGE_BYTES)
    cdef uint64_t began_ns = monotonic_ns() if is_timed else 0, taken_ns
    cdef int status = _append_some(log, records, count)
    if is_timed and (taken_ns := monotonic_ns() - began_ns) > STALL_NS:
        log.stall_ns += taken_ns
    return status


cdef int log_append(Log *log, const char *payload, size_t size, uint64_t commit_ts, uint64_t *end_lsn) noexcept nogil:
    cdef NewRecord record = NewRecord(payload, size, commit_ts)
    cdef int status = log_append_some(log, &record, 1)
    if status < 0:
        return status
    end_lsn[0] = log.end_lsn
    return 0


# ---- durability ----------------------------------------------------------------------------------

cdef int log_begin_syncing(Log *log) noexcept nogil:
    cdef int status = 0
    mutex_lock(&log.mutex)
    while log.syncing:
        condition_wait(&log.synced, &log.mutex)
    if log.failed:
        status = _fail_stopped(log)
    else:
        log.syncing = True
    mutex_unlock(&log.mutex)
    return status


cdef int log_end_syncing(Log *log, int status) noexcept nogil:
    cdef int errno_value = error_detail().errno_value if status < 0 else 0
    mutex_lock(&log.mutex)
    if status < 0:
        log.failed_errno = errno_value
        store_u32(&log.failed, 1)
    log.syncing = False
    condition_broadcast(&log.synced)
    mutex_unlock(&log.mutex)
    return _fail_stopped(log) if status < 0 else 0


# Syncs everything appended. The calling thread has set `syncing`, so the segments walked here cannot be released.
# Records beyond `requested_lsn` count as durable only in durability "commit", where values are synced before their
# record is appended; otherwise the values of the newest records may not be on disk.
cdef int _sync_to_end(Log *log, uint64_t requested_lsn) noexcept nogil:
    cdef Segment *first
    cdef Segment *segment
    cdef Segment *last
    cdef uint64_t target
    cdef int status = 0
    mutex_lock(&log.mutex)
    target = log.end_lsn if log.syncs_commits else requested_lsn
    last = log.current
    first = log.oldest
    while first != last and first.file == NULL:
        first = first.next
    mutex_unlock(&log.mutex)
    segment = first
    while segment != last and status == 0:
        if segment.synced_lsn < segment.end_lsn or not segment.header_synced:
            status = file_sync(segment.file)
        segment = segment.next
    if status == 0 and (last.synced_lsn < target or not last.header_synced):     # a cut may be the only change
        status = file_sync(last.file)
    if status < 0:
        return status
    segment = first
    while segment != last:           # sealed: no other thread uses the file
        file_close(segment.file)
        segment = segment.next
    mutex_lock(&log.mutex)
    while first != last:
        first.file = NULL
        first.synced_lsn = first.end_lsn
        first.header_synced = True
        first = first.next
    last.header_synced = True
    if last.synced_lsn < target:
        last.synced_lsn = target
    store_u64(&log.durable_lsn, target)
    mutex_unlock(&log.mutex)
    return 0


cdef int log_wait_durable(Log *log, uint64_t lsn) noexcept nogil:
    cdef int status = 0
    if load_u64(&log.durable_lsn) >= lsn:        # despite any later failure: others may already see this commit
        return 0
    mutex_lock(&log.mutex)           # `failed` must be read together with durable_lsn, which may have advanced
    while status == 0 and log.durable_lsn < lsn:
        if lsn > log.end_lsn:        # not appended yet, or cut off while this thread waited
            status = fail(INVALID, "there is nothing in the log at that position", log.pool.directory, lsn)
        elif log.failed:
            status = _fail_stopped(log)
        elif log.syncing:
            condition_wait(&log.synced, &log.mutex)
        else:
            log.syncing = True
            mutex_unlock(&log.mutex)
            status = log_end_syncing(log, _sync_to_end(log, lsn))
            mutex_lock(&log.mutex)
    mutex_unlock(&log.mutex)
    return status


cdef uint64_t log_end_lsn(Log *log) noexcept nogil:
    return load_u64(&log.end_lsn)


cdef uint64_t log_durable_lsn(Log *log) noexcept nogil:
    return load_u64(&log.durable_lsn)


cdef uint64_t log_current_segment(Log *log) noexcept nogil:
    cdef uint64_t number
    mutex_lock(&log.mutex)
    number = log.current.number
    mutex_unlock(&log.mutex)
    return number


cdef uint64_t log_oldest_segment(Log *log) noexcept nogil:
    cdef uint64_t number
    mutex_lock(&log.mutex)
    number = log.oldest.number
    mutex_unlock(&log.mutex)
    return number


cdef uint64_t log_bytes(Log *log) noexcept nogil:
    cdef uint64_t count
    mutex_lock(&log.mutex)
    count = log.end_lsn - log.oldest.start_lsn
    count += (log.current.number - log.oldest.number + 1) * LOG_HEADER_BYTES
    mutex_unlock(&log.mutex)
    return count


# ---- releasing segments --------------------------------------------------------------------------

cdef int log_pin(Log *log, uint64_t segment) noexcept nogil:
    cdef uint64_t *grown
    cdef int status = 0
    mutex_lock(&log.mutex)
    if segment < log.oldest.number:
        status = fail(FEED_LOST, NULL, log.pool.directory, <uint64_t> NO_OFFSET)
    elif log.pin_count == log.pin_capacity:
        grown = <uint64_t *> realloc(log.pins, (2 * log.pin_capacity + 8) * sizeof(uint64_t))
        if grown == NULL:
            status = fail(NO_MEMORY, NULL, log.pool.directory, <uint64_t> NO_OFFSET)
        else:
            log.pins = grown
            log.pin_capacity = 2 * log.pin_capacity + 8
    if status == 0:
        log.pins[log.pin_count] = segment
        log.pin_count += 1
    mutex_unlock(&log.mutex)
    return status


cdef void log_unpin(Log *log, uint64_t segment) noexcept nogil:
    cdef size_t i
    mutex_lock(&log.mutex)
    for i in range(log.pin_count):
        if log.pins[i] == segment:
            log.pin_count -= 1
            log.pins[i] = log.pins[log.pin_count]
            break
    mutex_unlock(&log.mutex)


# Syncs the header of segment `number`, so that recovery can begin there without the previous segment.
cdef int _sync_header(Log *log, uint64_t number) noexcept nogil:
    cdef Segment *segment
    cdef int status
    mutex_lock(&log.mutex)
    while log.syncing:
        condition_wait(&log.synced, &log.mutex)
    segment = log.oldest
    while segment.number < number and segment.next != NULL:      # a cut may have dropped it
        segment = segment.next
    if segment.header_synced:
        mutex_unlock(&log.mutex)
        return 0
    if log.failed:
        mutex_unlock(&log.mutex)
        return _fail_stopped(log)
    log.syncing = True
    mutex_unlock(&log.mutex)
    status = file_sync(segment.file)
    if status == 0:
        segment.header_synced = True
    return log_end_syncing(log, status)


# Takes the oldest segment off the list if it may be released; otherwise returns NULL.
cdef Segment *_take_released(Log *log, uint64_t limit) noexcept nogil:
    cdef Segment *segment
    mutex_lock(&log.mutex)
    segment = log.oldest
    if segment.number >= limit or (log.syncing and segment.file != NULL):
        segment = NULL               # a segment that is being synced is released next time
    else:
        log.oldest = segment.next
    mutex_unlock(&log.mutex)
    return segment


# The oldest segment that stays if those below `number` are not needed; 0 if none would be released.
cdef uint64_t _release_limit(Log *log, uint64_t number) noexcept nogil:
    cdef size_t i
    mutex_lock(&log.mutex)
    number = min(number, log.current.number)
    for i in range(log.pin_count):
        number = min(number, log.pins[i])
    if number <= log.oldest.number:
        number = 0
    mutex_unlock(&log.mutex)
    return number


cdef int log_release(Log *log, uint64_t number) noexcept nogil:
    cdef Segment *segment
    cdef uint64_t limit
    cdef bint is_spare
    cdef int status = 0
    while status == 0 and (limit := _release_limit(log, number)):
        if (status := _sync_header(log, limit)) < 0:
            break
        segment = NULL
        segments_lock(&log.pool)
        if limit := _release_limit(log, number):                 # a pin or a cut may have come meanwhile
            status = _sync_header(log, limit)
            segment = _take_released(log, limit) if status == 0 else NULL
        is_spare = segment != NULL and segments_recycle(&log.pool, segment.number, segment.size)
        segments_unlock(&log.pool)
        if segment == NULL:
            break
        if not is_spare:
            status = segments_unlink(&log.pool, segment.number)
        segment_free(segment)
    return status


# ---- opening and closing -------------------------------------------------------------------------

cdef void _free(Log *log) noexcept nogil:
    cdef Segment *segment
    while log.oldest != NULL:
        segment = log.oldest
        log.oldest = segment.next
        segment_free(segment)
    segments_free(&log.pool)
    condition_destroy(&log.synced)
    mutex_destroy(&log.mutex)
    free(log.pins)
    free(log.buffer)
    free(log)
    count_death(LOG)


# Returns the space behind `end_lsn`, where the segment's records end, to the file system. A failure costs only space.
cdef void _trim(Log *log, Segment *segment, uint64_t end_lsn) noexcept nogil:
    cdef char path[LOG_PATH_BYTES]
    cdef uint64_t size = segment_grain(LOG_HEADER_BYTES + (end_lsn - segment.start_lsn))
    cdef FileHandle *file = segment.file
    if size >= segment.size or log_path(log.pool.directory, segment.number, path) < 0:
        return
    if file == NULL and fs_open(log.pool.fs, path, OPEN_WRITE, &file) < 0:
        return
    if file_truncate(file, size) == 0:
        segment.size = size
    if file != segment.file:
        file_close(file)


# Adds a replayed segment to the list, to be synced with the first new records: its contents may be only in the page
# cache.
cdef int _adopt(Log *log, const RecoveredSegment *recovered) noexcept nogil:
    cdef char path[LOG_PATH_BYTES]
    cdef Segment *segment = <Segment *> calloc(1, sizeof(Segment))
    cdef int status
    if segment == NULL:
        return fail(NO_MEMORY, NULL, log.pool.directory, <uint64_t> NO_OFFSET)
    if log.current == NULL:
        log.oldest = segment
    else:
        log.current.next = segment
    log.current = segment
    segment.number = recovered.number
    segment.size = recovered.size
    segment.start_lsn = segment.synced_lsn = recovered.start_lsn
    segment.end_lsn = recovered.end_lsn
    # Records that were cut off must stay in sight of the next opening (see _open): the trim is not synced.
    if log_has_tail(log, segment.number, segment.end_lsn) == 0:
        _trim(log, segment, segment.end_lsn)
    if segment.start_lsn < log.durable_lsn:
        segment.header_synced = True
        segment.synced_lsn = log.durable_lsn if log.durable_lsn < segment.end_lsn else segment.end_lsn
        if segment.synced_lsn == segment.end_lsn:
            return 0
    status = log_path(log.pool.directory, segment.number, path)
    return fs_open(log.pool.fs, path, OPEN_WRITE, &segment.file) if status == 0 else status


# `numbers`: the segments in the folder. Those in [first, number) were replayed, and `number` is to be the next.
cdef int _start(Log *log, uint64_t first, uint64_t number, const uint64_t *numbers, size_t count) noexcept nogil:
    cdef uint64_t size = min(log.pool.segment_bytes, <uint64_t> FIRST_SEGMENT_BYTES)
    cdef size_t i = count
    cdef int status = 0
    # From the last to the first, so that a crash in between leaves no gap.
    while status == 0 and i > 0 and numbers[i - 1] >= number:
        i -= 1
        status = segments_unlink(&log.pool, numbers[i])
    if status == 0 and i < count:
        status = fs_sync_dir(log.pool.fs, log.pool.directory)
    while i > 0 and numbers[i - 1] >= first:
        i -= 1
    if status == 0 and i > 0 and log.oldest != NULL:
        status = _sync_header(log, log.oldest.number)
    while status == 0 and i > 0:     # released segments and spares of the last opening
        i -= 1
        status = segments_unlink(&log.pool, numbers[i])
    if status == 0:
        status = segments_prepare(&log.pool, number, size, not log.syncs_commits)
    if status == 0:
        status = log_begin_prepared(log)
    if status == 0 and log.oldest.number == number:  # no earlier segment tells where it starts
        status = _sync_header(log, number)
    return status


cdef int _open(Log *log, uint64_t first_segment, log_apply apply, void *context, Recovery *recovery,
               const uint64_t *numbers, size_t count) noexcept nogil:
    cdef uint64_t first = first_segment if first_segment > 0 else 1
    cdef size_t i
    cdef int status = log_recover(log.pool.fs, log.pool.directory, first, numbers, count, apply, context, recovery)
    if status < 0:
        return status
    while recovery.count > 0 and (recovery.segments[recovery.count - 1].start_lsn
                                  == recovery.segments[recovery.count - 1].end_lsn):
        status = 0                   # an empty segment is reused, so that reopening leaves no trail of files
        if recovery.count > 1:       # unless it is a cut: the records cut off could reappear
            status = log_has_tail(log, recovery.segments[recovery.count - 2].number, recovery.end_lsn)
        if status < 0:
            return status
        if status == 1:
            break
        recovery.count -= 1
    log.end_lsn = recovery.end_lsn
    log.durable_lsn = recovery.durable_lsn if recovery.count > 0 else recovery.end_lsn
    for i in range(recovery.count):
        status = _adopt(log, &recovery.segments[i])
        if status < 0:
            return status
    return _start(log, first, first + recovery.count, numbers, count)


cdef int log_open(FileSystemHandle *fs, const char *directory, uint64_t first_segment, uint64_t segment_bytes,
                  bint syncs_commits, log_apply apply, void *context, Log **out) noexcept nogil:
    cdef Log *log = <Log *> calloc(1, sizeof(Log))
    cdef Recovery recovery
    cdef uint64_t *numbers = NULL
    cdef size_t count = 0
    cdef int status
    out[0] = NULL
    if log == NULL:
        return fail(NO_MEMORY, NULL, directory, <uint64_t> NO_OFFSET)
    count_birth(LOG)
    mutex_init(&log.mutex)
    condition_init(&log.synced)
    log.syncs_commits = syncs_commits
    memset(&recovery, 0, sizeof(Recovery))
    status = segments_init(&log.pool, fs, directory, segment_bytes)
    if status == 0 and segment_bytes == 0:
        status = fail(INVALID, "the segment size of the log must not be 0", directory, <uint64_t> NO_OFFSET)
    if status == 0:
        status = log_list(fs, directory, &numbers, &count)
    if status == 0:
        status = _open(log, first_segment, apply, context, &recovery, numbers, count)
    log_recovery_free(&recovery)
    free(numbers)
    if status < 0:
        _free(log)
        return status
    out[0] = log
    return 0


cdef int log_close(Log *log, bint remove_all) noexcept nogil:
    cdef uint64_t oldest = log.oldest.number
    cdef uint64_t number = log.current.number
    cdef int status = 0
    if not remove_all and not log.failed:
        status = log_wait_durable(log, log.end_lsn)
        if status == 0:
            _trim(log, log.current, log.end_lsn)
    if status == 0 and (log.pool.prepared != NULL or remove_all):
        # Also removes the leftover of a failed attempt, which would look like the end of a log with a gap.
        status = segments_unlink(&log.pool, number + 1)
        if status == NOT_FOUND:
            status = 0
    if remove_all:
        # From the last to the first, so that a crash in between leaves no gap; spares do not count.
        while status == 0 and number >= oldest:
            status = segments_unlink(&log.pool, number)
            number -= 1
    while status == 0 and log.pool.spare_count > 0:
        log.pool.spare_count -= 1
        status = segments_unlink(&log.pool, log.pool.spares[log.pool.spare_count])
    if status == 0 and remove_all:
        status = fs_sync_dir(log.pool.fs, log.pool.directory)
    _free(log)
    return status
