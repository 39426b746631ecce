"""The change feed: committed batches in commit order, first from the retained past, then live.

    from_ts ----- catch up ----- T ------------ log ------------> now ... live
                  versions in (from_ts, T]      records, up to visible_ts

The feed reads the log, whose records are the batches in order. If the log no longer reaches back to `from_ts`, the feed
rebuilds the batches from the versions within the retention window (versions.pyx). A feed pins its log segment and
registers its position like a snapshot, so nothing that it still needs is collected.

Batches added by ingest() are not in the log. The engine lists them, and the feed reads each from the tables once it has
returned all earlier records.

A batch is built by appends alone, so a reader may have it built in a collection that spills to a file. Such a
collection also takes the batches of a window, once they are sorted.
"""
from bisect import bisect_right
from collections import defaultdict
from operator import itemgetter
from os import getpid
from threading import Lock

cimport cython
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp

from phantomdb.core._ext.storage cimport Operation, guard_enter, guard_exit, operation_get
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_PUT, KIND_RANGE_DELETE
from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.storage.log cimport (Log, LogCursor, log_current_segment, log_cursor_close, log_cursor_next,
                                              log_cursor_open, log_cursor_refresh, log_end_lsn, log_oldest_segment,
                                              log_pin, log_unpin, segments_lock, segments_unlock)
from phantomdb.core._ext.support cimport (CLOSED, FEED_LOST, NO_OFFSET, add_u32, condition_wait_ms, fail, load_u32,
                                          load_u64, monotonic_ns, mutex_lock, mutex_unlock, raise_status, sub_u32)
from phantomdb.core._ext.storage.tree cimport Partition


cdef enum:
    SYNC_WAIT_MS = 10                # polling interval while waiting for a sync in progress
    SMALL_BYTES = 1 << 20            # of a batch that a window takes in as a list

# A process sorts one window at a time, so that a crowd of readers holds no more. By process, because of forks.
cdef object window_locks = defaultdict(Lock)


# The oldest segment that may hold an entry without a majority. The caller holds the commit lock.
cdef uint64_t _uncommitted_segment(Engine engine) noexcept nogil:
    cdef uint64_t segment = log_current_segment(engine.log)
    cdef Partition *partition
    cdef uint32_t i, j
    for i in range(engine.partition_count):
        partition = &engine.view.partitions[i]
        for j in range(partition.memtable_count):
            if partition.memtables[j].max_ts > load_u64(&engine.visible_ts):
                segment = min(segment, partition.memtables[j].first_log_segment)
    return max(segment, log_oldest_segment(engine.log))


cdef bint is_small(object changes) except -1:
    cdef uint64_t size = 0
    for write in changes:
        size += change_bytes(write)
        if size > SMALL_BYTES:
            return False
    return True


@cython.no_gc_clear                  # __dealloc__ needs the engine, even in a garbage cycle
cdef class FeedCursor:
    """Batches of one keyspace as (timestamp, [(key, value or None, stop or None), ...]); `stop` marks a range
    delete of [key, stop). For one thread at a time; core/storage/feed.py is what programs use."""

    cdef readonly Engine engine
    cdef uint8_t prefix
    cdef LogCursor *cursor
    cdef uint64_t pinned_segment
    cdef bint is_pinned
    cdef bint has_record                 # cursor.record was read but is not yet visible
    cdef uint32_t cuts                   # Log.cuts as the cursor last saw it
    cdef readonly uint64_t position_ts   # all batches up to here were returned; for a new feed, its start
    cdef bint is_registered
    cdef bint is_watching                # counted in engine.watchers
    cdef object caught_up                # an iterator over the batches taken from versions; None: none left
    cdef readonly uint64_t window_ts     # the last of them, if versions up to the position remain; else 0
    cdef bint is_window_registered
    cdef uint64_t max_batch_bytes        # as a list
    cdef object new_batch                # makes the collection for the changes of a batch
    cdef object beginnings               # of the keys that the reader needs; None: it needs all
    cdef size_t beginning_size
    cdef size_t whole_bytes              # of each batch, which are read without a look at `beginnings`
    cdef bytes beginning                 # of the last key that next_batch() has looked at
    cdef bint is_beginning_needed

    def __cinit__(self, Engine engine not None, uint8_t prefix, object from_ts, uint64_t complete_from_ts,
                  uint64_t max_batch_bytes=<uint64_t> -1, new_batch=list):
        """`complete_from_ts`: the log holds every batch after this timestamp."""
        cdef int status
        self.engine, self.prefix, self.max_batch_bytes, self.new_batch = engine, prefix, max_batch_bytes, new_batch
        self.is_watching = True
        add_u32(&engine.watchers, 1)
        self._pin(from_ts is not None and complete_from_ts <= from_ts)
        with nogil:
            status = engine.open_snapshot(0, &self.position_ts)          # the present, protected from collection
        if status < 0:
            raise_status(status)
        self.is_registered = True
        if from_ts is not None and from_ts < self.position_ts:
            if complete_from_ts <= from_ts:
                self.position_ts, until = from_ts, self.position_ts
                engine.close_snapshot(until)
                with nogil:
                    status = engine.open_snapshot(self.position_ts, &self.position_ts)
                # The versions may be too old to protect; the log has the batches anyway.
                if status < 0:
                    self.is_registered = False
            else:
                self._catch_up(from_ts)

    def narrow(self, beginnings not None, size_t size, size_t whole_bytes):
        self.beginnings, self.beginning_size, self.whole_bytes = beginnings, size, whole_bytes

    cdef bint is_needed(self, const char *key, size_t key_size) except -1:
        """Whether the reader needs the change of an internal key."""
        if self.beginnings is None or key_size < PREFIX_BYTES + self.beginning_size:
            return True
        key += PREFIX_BYTES
        if self.beginning is None or memcmp(key, <const char *> self.beginning, self.beginning_size):
            self.beginning = key[:self.beginning_size]
            self.is_beginning_needed = self.beginning in self.beginnings
        return self.is_beginning_needed

    def __dealloc__(self):
        if self.engine is not None:
            self.close()

    cdef int _pin(self, bint from_oldest) except -1:
        """Positions the cursor at the start of the oldest or the current segment. Returns only when all commits in
        older segments are visible, so that a feed starting now cannot miss a commit that is waiting for its sync."""
        cdef bytes path = self.engine.directory.encode()
        cdef const char *directory = path
        cdef uint64_t appended_ts = 0
        cdef uint32_t token
        cdef int status
        with nogil:
            token = guard_enter(self.engine.guard)          # close() waits for readers in the guard
            mutex_lock(&self.engine.commit_mutex)
            status = self.engine.check_usable()
            if status == 0:
                if self.engine.quorum == NULL:              # waiting for a majority could take long
                    appended_ts = self.engine.last_ts
                if from_oldest:
                    self.pinned_segment = log_oldest_segment(self.engine.log)
                elif self.engine.quorum != NULL:
                    self.pinned_segment = _uncommitted_segment(self.engine)
                else:
                    self.pinned_segment = log_current_segment(self.engine.log)
                status = log_pin(self.engine.log, self.pinned_segment)
                self.is_pinned = status == 0
            mutex_unlock(&self.engine.commit_mutex)
            if status == 0:
                status = log_cursor_open(&self.engine.file_system.handle, directory, self.pinned_segment, &self.cursor)
            guard_exit(self.engine.guard, token)
            if status == 0:
                mutex_lock(&self.engine.work_mutex)
                while (load_u64(&self.engine.visible_ts) < appended_ts and not load_u32(&self.engine.failed)
                       and self.engine.check_usable() == 0):
                    condition_wait_ms(&self.engine.commit_condition, &self.engine.work_mutex, SYNC_WAIT_MS)
                mutex_unlock(&self.engine.work_mutex)
        if status < 0:
            raise_status(status)
        return 0

    cdef void _unpin(self) noexcept nogil:
        cdef uint32_t token = guard_enter(self.engine.guard)
        if self.is_pinned and self.engine.check_usable() == 0:
            log_unpin(self.engine.log, self.pinned_segment)
        guard_exit(self.engine.guard, token)
        self.is_pinned = False

    def close(self):
        """Releases the pinned log segment and versions."""
        if is_inherited(self.engine):
            return
        log_cursor_close(self.cursor)
        self.cursor, self.caught_up = NULL, None
        with nogil:                                         # the holder of the log's lock may wait for the GIL
            self._unpin()
        self._end_window_at(0)
        if self.is_registered:
            self.engine.close_snapshot(self.position_ts)
            self.is_registered = False
        if self.is_watching:
            self.is_watching = False
            sub_u32(&self.engine.watchers, 1)

    cdef int _end_window_at(self, uint64_t ts) except -1:
        """Registers `ts` like a snapshot in place of the last window's end, so that the later versions stay."""
        cdef uint64_t registered
        cdef bint is_registered = ts and self.engine.open_snapshot(ts, &registered) == 0
        if self.is_window_registered:
            self.engine.close_snapshot(self.window_ts)
        self.window_ts, self.is_window_registered = ts, is_registered
        return 0

    cdef int _catch_up(self, uint64_t after) except -1:
        """Takes the next window of the batches up to the position."""
        with window_locks[getpid()]:
            start, stop = bytes((self.prefix,)), bytes((self.prefix + 1,))
            reached, batches = Versions(self.engine, start, stop, after, self.position_ts).window(1, self.new_batch)
            window = self.new_batch()
            batches.reverse()
            while batches:
                ts, changes = batches.pop()
                window.append((ts, list(changes) if is_small(changes) else changes))
        self.caught_up = iter(window)
        return self._end_window_at(reached if reached < self.position_ts else 0)

    cdef object _ingested(self, uint64_t ts, bytes first, bytes last):
        """The changes of an ingest, whose internal keys reach from `first` to `last`."""
        cdef Versions versions = Versions(self.engine, max(first, bytes((self.prefix,))),
                                          min(last + b"\0", bytes((self.prefix + 1,))), ts - 1, ts)
        cdef object changes = self.new_batch()
        cdef uint64_t size = 0
        for _, write in versions.range_deletes():
            changes.append(write)
        while versions.advance():
            if not size or self.is_needed(versions.merged.key, versions.merged.key_size):
                changes.append(write := versions.write())
                size += change_bytes(write)
                if size > self.max_batch_bytes:
                    self._refuse()
        return changes

    cdef object _value(self, const Operation *operation, uint64_t ts):
        """The value that a record wrote. It is read through the version, since its value file may have been
        collected."""
        if operation.kind == KIND_PUT:
            return operation.value[:operation.value_size]
        key = operation.key[PREFIX_BYTES:operation.key_size]
        return read_key(self.engine, self.prefix, key, ts)

    cdef int _refuse(self) except -1:
        fail(FEED_LOST, "a commit is too large for the change feed; read a snapshot and watch from "
             "its timestamp", NULL, <uint64_t> NO_OFFSET)
        return raise_status(FEED_LOST)

    cdef object _operations(self):
        """The changes of the current record that belong to this keyspace."""
        cdef const char *p = self.cursor.record.payload
        cdef const char *end = p + self.cursor.record.payload_size
        cdef Operation operation
        cdef object changes = self.new_batch()
        cdef uint64_t size = 0
        while p != end:
            p = operation_get(p, end, &operation)
            if p == NULL:
                raise ValueError("a log record holds a malformed batch")
            if operation.key_size == 0 or <uint8_t> operation.key[0] != self.prefix:
                continue
            if size > self.whole_bytes and not (operation.kind == KIND_RANGE_DELETE
                                                or self.is_needed(operation.key, operation.key_size)):
                continue
            size += CHANGE_BYTES + operation.key_size + operation.value_size
            if size > self.max_batch_bytes:
                self._refuse()
            key = operation.key[PREFIX_BYTES:operation.key_size]
            if operation.kind == KIND_RANGE_DELETE:
                changes.append((key, None, operation.value[PREFIX_BYTES:operation.value_size]))
            elif operation.kind == KIND_DELETE:
                changes.append((key, None, None))
            else:
                changes.append((key, self._value(&operation, self.cursor.record.commit_ts), None))
        return changes

    cdef int _move_position(self, uint64_t ts) except -1:
        cdef uint64_t registered
        cdef int status
        # Open the new snapshot before closing the old one, or a compaction in between would protect neither.
        status = self.engine.open_snapshot(ts, &registered)
        if self.is_registered:
            self.engine.close_snapshot(self.position_ts)
        self.is_registered = status == 0
        self.position_ts = ts
        return 0

    cdef tuple _next_ingest(self, uint64_t visible):
        """The first ingest after the position, if `visible` includes it."""
        cdef list ingests = self.engine.ingests
        if not ingests or ingests[len(ingests) - 1][0] <= self.position_ts:
            return None
        ingest = ingests[bisect_right(ingests, self.position_ts, key=itemgetter(0))]
        return ingest if ingest[0] <= visible else None

    def next_batch(self):
        """The next committed batch, or None when there is none yet."""
        cdef uint64_t visible, ingest_ts
        cdef uint32_t token
        cdef tuple ingest
        cdef int status = self.engine.check_usable()
        if status < 0:
            raise_status(status)
        if self.cursor == NULL:
            fail(CLOSED, "the feed is closed", NULL, <uint64_t> NO_OFFSET)
            raise_status(CLOSED)
        self.beginning = None                               # `beginnings` may have changed
        while True:
            if self.caught_up is not None and (batch := next(self.caught_up, None)) is not None:
                return batch
            self.caught_up = None
            if self.window_ts:
                self._catch_up(self.window_ts)
                continue
            visible = load_u64(&self.engine.visible_ts)
            ingest = self._next_ingest(visible)
            if not self.has_record or self.engine.quorum != NULL:
                with nogil:
                    token = guard_enter(self.engine.guard)  # close() waits for readers in the guard
                    status = self.engine.check_usable()
                    if status == 0:
                        status = self._next_record()
                    guard_exit(self.engine.guard, token)
                if status < 0:
                    raise_status(status)
            if ingest is not None:
                ingest_ts, first, last = ingest
                if not self.has_record or self.cursor.record.commit_ts > ingest_ts:
                    is_met = <uint8_t> first[0] <= self.prefix <= <uint8_t> last[0]
                    changes = self._ingested(ingest_ts, first, last) if is_met else None
                    self._move_position(ingest_ts)
                    if changes:
                        return ingest_ts, changes
                    continue
            if not self.has_record or self.cursor.record.commit_ts > visible:
                return None
            self.has_record = False
            if self.cursor.record.commit_ts <= self.position_ts or self.cursor.record.commit_ts & 1:     # a mark
                continue
            changes = self._operations()
            self._move_position(self.cursor.record.commit_ts)
            if changes:
                return self.position_ts, changes

    cdef int _next_record(self) noexcept nogil:
        """Like log_cursor_next, but passes the records up to the position. A new feed has up to a segment of those, and
        taking the GIL after each would make it wait for every other thread."""
        cdef int status
        while True:
            if self.engine.quorum != NULL:
                status = self._next_of_replica()
            else:
                status = log_cursor_next(self.cursor, log_end_lsn(self.engine.log))
            if status != 1:
                return status
            self._follow_segment()
            self.has_record = self.cursor.record.commit_ts > self.position_ts
            if self.has_record:
                return status

    cdef int _next_of_replica(self) noexcept nogil:
        """Like log_cursor_next. Uncommitted entries may be cut off the log; the cursor then discards its read-ahead."""
        cdef Log *log = self.engine.log
        cdef int status = 0
        segments_lock(&log.pool)                            # prevents a concurrent cut
        if self.cuts != log.cuts:
            self.cuts = log.cuts
            if self.has_record:
                self.has_record = False
                self.cursor.next_lsn = self.cursor.record.lsn
            status = log_cursor_refresh(self.cursor)
        if status == 0 and not self.has_record:
            status = log_cursor_next(self.cursor, log_end_lsn(log))
        segments_unlock(&log.pool)
        return status

    cdef void _follow_segment(self) noexcept nogil:
        """Moves the pin when the cursor has entered another segment."""
        cdef uint64_t segment = self.cursor.reader.header.number
        if segment != self.pinned_segment:
            if log_pin(self.engine.log, segment) == 0:
                log_unpin(self.engine.log, self.pinned_segment)
                self.pinned_segment = segment

    def hurry(self):
        """Does nothing: wait() notices a newer snapshot of this engine by itself."""

    def wait(self, uint64_t timeout_ms):
        """Waits until a batch newer than the last one may be available, or until the timeout."""
        cdef uint64_t deadline = monotonic_ns() + timeout_ms * 1000000
        with nogil:
            mutex_lock(&self.engine.work_mutex)
            while (load_u64(&self.engine.visible_ts) <= self.position_ts and monotonic_ns() < deadline
                   and self.engine.check_usable() == 0):
                condition_wait_ms(&self.engine.commit_condition, &self.engine.work_mutex,
                                  (deadline - monotonic_ns()) // 1000000 + 1)
            mutex_unlock(&self.engine.work_mutex)
