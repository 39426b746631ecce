"""What one store has itself, whatever lies in other groups: its changes, by its log, and its rows."""
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from phantomdb.core._ext.storage cimport Operation, guard_enter, guard_exit, operation_get
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.engine cimport (LATE_HASH_PREFIX, Engine, Scan, late_timestamp, load_value,
                                                 open_local_scan)
from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.storage.log cimport LogCursor, LogRecord, log_cursor_close, log_cursor_open, log_oldest_segment
from phantomdb.core._ext.storage.replicas cimport replica_find, replica_next
from phantomdb.core._ext.support cimport raise_status

cdef enum:
    CHANGE_BYTES = 300               # approximate memory of a change, besides its key and value


def own_rows(Engine engine not None, uint8_t prefix, bytes start not None, uint64_t snapshot, partitions=None):
    """(key, value) of a keyspace from `start` on, at a snapshot that the caller keeps open; None: in all partitions."""
    if partitions is None:
        partitions = range(engine.partition_count)
    if not 0 <= partitions.start < partitions.stop <= engine.partition_count:
        raise ValueError("the store has no such partitions")
    return open_local_scan(engine, bytes((prefix,)) + start, bytes((prefix + 1,)), False, snapshot, partitions.start,
                           len(partitions), False)


def rows_by_partition(Engine engine not None, uint8_t prefix, bytes start not None, bytes stop not None,
                      uint64_t snapshot):
    """Yields a scan of the range for each partition, at a snapshot that the caller keeps open."""
    cdef Scan scan
    for partition in range(engine.partition_count):
        scan = open_local_scan(engine, bytes((prefix,)) + start, bytes((prefix,)) + stop, False, snapshot, partition, 1,
                               False)
        scan.pages = []                                     # so it learns no gaps: other partitions have rows there
        yield scan


cdef bint is_late(const Operation *operation) noexcept nogil:
    """Whether it begins or ends late versions."""
    return (operation.kind == KIND_RANGE_DELETE and operation.hash_prefix == LATE_HASH_PREFIX
            and operation.key_size == 1 and <uint8_t> operation.key[0] == 0xFF)


cdef uint64_t oldest_version(const LogRecord *record) noexcept nogil:
    cdef Operation first
    if record.payload_size and operation_get(record.payload, record.payload + record.payload_size, &first) != NULL:
        if is_late(&first):
            return late_timestamp(first.value, first.value_size)
    return record.commit_ts


cdef class _Reading:
    cdef Engine engine
    cdef LogCursor *cursor
    cdef uint8_t prefix
    cdef uint64_t after, until, last
    cdef uint64_t segment, lsn           # where the entries after `until` begin; segment 0: not known
    cdef uint64_t size
    cdef dict batches, sizes             # by timestamp

    def __dealloc__(self):
        log_cursor_close(self.cursor)

    cdef int begin(self) noexcept nogil:
        cdef int status
        if self.segment == 0 or self.segment < log_oldest_segment(self.engine.log):
            self.segment = 0
            return replica_find(self.engine, self.after, &self.cursor)
        status = log_cursor_open(&self.engine.file_system.handle, self.engine.log.pool.directory, self.segment,
                                 &self.cursor)
        if status < 0:
            return status
        self.cursor.next_lsn = self.lsn
        return replica_next(self.engine, self.cursor)

    cdef int advance(self) noexcept nogil:
        """1: the cursor is on the next entry that may have wanted versions; 0: there is none."""
        cdef uint32_t token = guard_enter(self.engine.guard)        # close() waits for readers in the guard
        cdef int status = self.engine.check_usable()
        cdef LogRecord *record
        if status == 0:
            status = self.begin() if self.cursor == NULL else replica_next(self.engine, self.cursor)
        while status == 1:
            record = &self.cursor.record
            if record.commit_ts > self.last:
                status = 0
                break
            if record.commit_ts <= self.until:
                self.segment, self.lsn = self.cursor.reader.header.number, record.end_lsn
            elif self.segment == 0:
                self.segment, self.lsn = self.cursor.reader.header.number, record.lsn
            if record.commit_ts & 1 == 0 and self.after < record.commit_ts and oldest_version(record) <= self.until:
                break
            status = replica_next(self.engine, self.cursor)
        guard_exit(self.engine.guard, token)
        return status

    cdef int take(self, uint64_t whole_bytes) except -1:
        cdef const LogRecord *record = &self.cursor.record
        cdef const char *p = record.payload
        cdef const char *end = p + record.payload_size
        cdef uint64_t ts = record.commit_ts, size
        cdef Operation operation
        while p != end:
            p = operation_get(p, end, &operation)
            if p == NULL:
                raise ValueError("a log record holds a malformed batch")
            if is_late(&operation):
                ts = late_timestamp(operation.value, operation.value_size) or record.commit_ts
            elif self.after < ts <= self.until and operation.key_size and <uint8_t> operation.key[0] == self.prefix:
                if (writes := self.batches.setdefault(ts, [])) is None:
                    continue
                value = stop = None
                if operation.kind == KIND_RANGE_DELETE:
                    stop = operation.value[PREFIX_BYTES:operation.value_size]
                elif operation.kind != KIND_DELETE:
                    value = load_value(self.engine, operation.kind, operation.value, operation.value_size)
                writes.append((operation.key[PREFIX_BYTES:operation.key_size], value, stop))
                size = CHANGE_BYTES + operation.key_size + (0 if value is None else len(value))
                self.size += size
                self.sizes[ts] = size = size + self.sizes.get(ts, 0)
                if size > whole_bytes:
                    self.batches[ts] = None
                    self.size -= size
        return 0


def logged_changes(Engine engine not None, uint8_t prefix, uint64_t after, uint64_t until, uint64_t last, tuple place,
                   uint64_t page_bytes, uint64_t whole_bytes):
    """The versions of a keyspace in (after, until] that the entries up to `last` have, late ones at their own time.

    Returns (the timestamp up to which they are complete, which is `until` unless they exceed `page_bytes`; the batches
    as FeedCursor gives them; the place in the log from which to go on). `place`: such a one for `after` or an earlier
    timestamp, or (0, 0). A batch over `whole_bytes` has None in place of its writes."""
    cdef _Reading reading = _Reading()
    cdef int status
    reading.engine, reading.prefix, reading.batches, reading.sizes = engine, prefix, {}, {}
    reading.after, reading.until, reading.last = after, until, last
    reading.segment, reading.lsn = place
    while True:
        with nogil:
            status = reading.advance()
        if status < 0:
            raise_status(status)
        if status == 0:
            return reading.until, sorted(reading.batches.items()), (reading.segment, reading.lsn)
        reading.take(whole_bytes)
        if reading.size > page_bytes:                       # from here on only late versions count
            reading.until = min(reading.until, reading.cursor.record.commit_ts)
