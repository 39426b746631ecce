"""Scans: rows of a range in key order, gathered without the GIL.

    view, pinned --> a cursor for each source --> merge --> read cursor --> buffer of rows --> (key, value)

Rows are buffered in batches, which start small for the sake of short scans, and then grow. A scan's view and timestamp
decide what it sees; both are taken when it begins. A range of a sharded table has one more source for each group that
may have rows of it.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc, realloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage.sstable cimport KIND_POINTER
from phantomdb.core._ext.storage.cursors cimport (Cursor, DeadKeys, RangeTombstone, gaps_add, gaps_new, merge_cursor,
                                                  watermarks_find)
from phantomdb.core._ext.storage cimport HASH_SLOT_COUNT, guard_enter, guard_exit
from phantomdb.core._ext.codec cimport MAX_VALUE_BYTES, PREFIX_BYTES, Key, bound_build, key_free
from phantomdb.core._ext.support cimport CORRUPTION, NO_MEMORY, NO_OFFSET, fail, load_ptr, load_u64, raise_status
from phantomdb.core._ext.storage.tree cimport (ReadCursor, View, read_cursor_add_watermark, read_cursor_free,
                                               read_cursor_new, read_cursor_next, view_release, view_retain,
                                               view_source_limit, view_sources)
from phantomdb.core._ext.storage.value_log cimport ValuePointer, value_log_read

cdef enum:
    SCAN_FIRST_ROWS = 24
    SCAN_FIRST_BYTES = 1024          # malloc keeps blocks up to this size at hand
    SCAN_SPARE_BYTES = 65536         # a larger buffer is not kept for the next scan
    SCAN_MAX_ROWS = 512
    SCAN_LEAST_ROWS = 128            # that there is room for, so that the spare memory suits most scans as it is
    SCAN_BUFFER_BYTES = 262144       # a refill stops when it holds this much
    SCAN_CACHED_BLOCKS = 64          # blocks a scan may add to the cache
    SCAN_READAHEAD_BYTES = 131072

cdef struct ScanMemory:
    char *buffer
    size_t capacity
    Row *rows

# What the last scan left to the next, which would spend a twentieth of a short range in malloc. Guarded by the GIL.
cdef ScanMemory _spare


@cython.no_gc_clear                  # __dealloc__ needs the engine, even when a cycle is collected
cdef class Scan:
    """Iterator of (key, value) in key order; made by `scan()`. It sees the rows of the moment it began."""

    def __init__(self):
        raise TypeError("a Scan is made by scan()")

    def __cinit__(self):
        self.buffer, self.buffer_capacity, self.rows = _spare.buffer, _spare.capacity, _spare.rows
        _spare.buffer, _spare.capacity, _spare.rows = NULL, 0, NULL

    def __dealloc__(self):
        self.release()
        forget_pairs()
        if _spare.rows == NULL and self.rows != NULL and self.buffer_capacity <= SCAN_SPARE_BYTES:
            _spare.buffer, _spare.capacity, _spare.rows = self.buffer, self.buffer_capacity, self.rows
        else:
            free(self.buffer)
            free(self.rows)

    cdef void release(self) noexcept:
        if self.engine is not None and is_inherited(self.engine):
            return
        read_cursor_free(self.cursor)
        self.cursor = NULL
        if self.view != NULL:
            view_release(self.view)
            self.view = NULL

    def close(self):
        """Releases the scan's resources and ends it."""
        if self.is_filling:
            raise ValueError("the scan is being read by another thread")
        self.is_at_end = True
        self.row_next = self.row_count
        self.release()

    def __iter__(self):
        return self

    def __length_hint__(self):
        """Lets list() make room for a short range at once."""
        cdef uint64_t most = self.row_count - self.row_next + (0 if self.is_at_end else self.remaining)
        return most if self.remaining <= SCAN_MAX_ROWS else 0

    def __next__(self):
        if self.is_filling:                                 # a refill may reallocate rows and buffer
            raise ValueError("the scan is being read by another thread")
        if self.row_next == self.row_count:
            if self.is_at_end or self.refill() == 0:
                raise StopIteration
        return Scan.take_row(self)

    cdef object take_row(self):
        """The next gathered row as a (key, value) tuple."""
        cdef Row *row = &self.rows[self.row_next]
        self.row_next += 1
        return pair_of(PyBytes_FromStringAndSize(self.buffer + row.key_offset, row.key_size),
                       PyBytes_FromStringAndSize(self.buffer + row.value_offset, row.value_size))

    cdef int append_row(self) noexcept nogil:
        """Appends the cursor's row to the buffer. Returns 0 or a status."""
        cdef ReadCursor *cursor = self.cursor
        cdef Row *row = &self.rows[self.row_count]
        cdef ValuePointer pointer
        cdef size_t value_size = cursor.value_size, capacity
        cdef char *grown
        if cursor.kind == KIND_POINTER:
            if cursor.value_size != sizeof(ValuePointer):
                return fail(CORRUPTION, "a value pointer has a wrong size", NULL, <uint64_t> NO_OFFSET)
            memcpy(&pointer, cursor.value, sizeof(ValuePointer))
            value_size = pointer.value_size
            if value_size > MAX_VALUE_BYTES:
                return fail(CORRUPTION, "a value pointer names an impossible size", NULL, <uint64_t> NO_OFFSET)
        if self.buffer_size + cursor.key_size + value_size > self.buffer_capacity:
            capacity = self.buffer_size + cursor.key_size + value_size
            capacity = <size_t> SCAN_FIRST_BYTES if capacity <= SCAN_FIRST_BYTES else capacity * 2 + 4096
            grown = <char *> realloc(self.buffer, capacity)
            if grown == NULL:
                return fail(NO_MEMORY, "scan", NULL, <uint64_t> NO_OFFSET)
            self.buffer, self.buffer_capacity = grown, capacity
        row.key_size = cursor.key_size - PREFIX_BYTES
        row.key_offset = self.buffer_size
        memcpy(self.buffer + self.buffer_size, cursor.key + PREFIX_BYTES, row.key_size)
        self.buffer_size += row.key_size
        row.value_size = <uint32_t> value_size
        row.value_offset = self.buffer_size
        self.buffer_size += value_size
        self.row_count += 1
        if cursor.kind == KIND_POINTER:
            return value_log_read(self.engine.values, &pointer, self.buffer + row.value_offset)
        memcpy(self.buffer + row.value_offset, cursor.value, value_size)
        return 0

    cdef int fill(self) noexcept nogil:
        """Appends rows up to `row_goal` or the buffer's limit. Runs inside the guard, without the GIL."""
        cdef int moved
        cdef int status = self.engine.check_usable()
        if status < 0:
            return status
        while self.row_count < self.row_goal and self.buffer_size < SCAN_BUFFER_BYTES:
            if self.remaining == 0:
                self.is_at_end = True
                return 0
            moved = read_cursor_next(self.cursor)
            if moved <= 0:
                self.is_at_end = True
                if moved == 0 and self.own == NULL and self.pages is None and not is_speculative(
                        self.engine, self.cursor.dead.snapshot):             # uncommitted writes may hide old rows
                    read_cursor_add_watermark(self.cursor, &self.engine.watermarks)
                return moved
            status = Scan.append_row(self)
            if status < 0:
                return status
            self.remaining -= 1
        return 0

    cdef void set_own_writes(self, WriteSet *own) noexcept nogil:
        self.own, self.own_sequence = own, own.last_sequence
        if self.pages is None:
            self.cursor.dead.gaps = own.gaps

    cdef void learn_gap(self) noexcept nogil:
        """Records the dead keys that the cursor has passed as a gap, which later scans can skip."""
        cdef DeadKeys *dead = &self.cursor.dead
        dead.is_new = False
        if self.own == NULL:
            self.engine.learn_gap(dead)
        elif self.own.last_sequence == self.own_sequence:    # otherwise the range may have been written since
            if self.own.gaps == NULL:
                self.own.gaps = gaps_new()
            if self.own.gaps != NULL:
                gaps_add(self.own.gaps, &dead.start, &dead.stop, dead.snapshot)

    cdef int gather(self) noexcept nogil:
        """Replaces the buffered rows by the next; returns their number or a status. The caller sets `is_filling`."""
        cdef int status
        cdef Row *grown
        cdef bint is_first = self.row_count == 0
        self.row_count = self.row_next = 0
        self.buffer_size = 0
        if self.rows == NULL or self.row_goal > SCAN_LEAST_ROWS:
            grown = <Row *> realloc(self.rows, max(self.row_goal, <uint32_t> SCAN_LEAST_ROWS) * sizeof(Row))
            if grown == NULL:
                return fail(NO_MEMORY, "scan", NULL, <uint64_t> NO_OFFSET)
            self.rows = grown
        self.token = guard_enter(self.engine.guard)
        status = self.fill()
        if is_first and self.cursor.dead.is_new and status == 0 and self.pages is None:    # a long scan has other costs
            self.learn_gap()
        guard_exit(self.engine.guard, self.token)
        if self.row_goal < SCAN_MAX_ROWS:
            self.row_goal *= 2
        if status < 0:
            self.row_count = 0
            self.is_at_end = True
            return status
        return self.row_count

    cdef int refill(self) except -1:
        """Returns the number of rows now in the buffer."""
        cdef int status
        if self.is_filling:
            raise ValueError("the scan is being read by another thread")
        if self.owner is not None:
            self.owner.check_open()
        self.is_filling = True
        with nogil:
            status = self.gather()
        self.is_filling = False
        if status < 0:
            raise_status(status)
        if status == 0:
            self.release()
        return status

    cdef int64_t skip_rows(self, uint64_t count) except -1:
        cdef uint64_t skipped = 0
        cdef int moved = 1
        if self.is_filling or self.row_next != self.row_count:
            raise ValueError("rows cannot be skipped while the scan has buffered rows or is being read")
        if self.owner is not None:
            self.owner.check_open()
        count = min(count, self.remaining)
        self.is_filling = True
        with nogil:
            self.token = guard_enter(self.engine.guard)
            moved = 0 if self.is_at_end else self.engine.check_usable()
            if moved == 0 and not self.is_at_end:
                moved = 1
            while moved == 1 and skipped < count:
                moved = read_cursor_next(self.cursor)
                skipped += moved == 1
            guard_exit(self.engine.guard, self.token)
        self.is_filling = False
        self.remaining -= skipped
        if moved <= 0:
            self.is_at_end = True
        return raise_status(moved) if moved < 0 else <int64_t> skipped


cdef int pin_view(Engine engine, Scan scan, uint64_t *snapshot) noexcept nogil:
    cdef uint32_t token = guard_enter(engine.guard)
    cdef int status = engine.check_usable()
    cdef bint is_pinned = snapshot[0] != 0
    cdef View *view
    cdef View *newer
    if status == 0:
        newer = <View *> load_ptr(<void **> &engine.view)
        view = NULL
        while view != newer:                                # else an ingest up to that time may not be in the view
            view = newer
            if not is_pinned:
                snapshot[0] = load_u64(&engine.visible_ts)  # after the view: see engine.pyx
            newer = <View *> load_ptr(<void **> &engine.view)
        scan.view = view_retain(view)
    guard_exit(engine.guard, token)
    return status


cdef int scan_sources(Scan scan, View *view, Cursor *extra, const RangeTombstone *extra_tombstones,
                      size_t extra_tombstone_count, Key *start, Key *stop, bint reverse, uint64_t snapshot,
                      bint is_short) noexcept nogil:
    """Builds the cursor stack of a scan over `view`, which is the scan's or some of its partitions. Takes ownership
    of `extra`, even on failure."""
    cdef size_t limit = view_source_limit(view) + 1
    cdef Cursor **sources = <Cursor **> malloc(limit * sizeof(Cursor *))
    cdef Cursor *merged
    cdef int count = 0, extra_count = 0
    cdef uint64_t watermark_ts = watermarks_find(&scan.engine.watermarks, start.data, start.size, stop.data, stop.size,
                                                 snapshot)
    # The floor is read after the view, so it covers the view's compactions.
    if watermark_ts <= load_u64(&scan.engine.gc_floor_ts) or scan.pages is not None:
        watermark_ts = 0
    if sources == NULL:
        if extra != NULL:
            extra.free(extra)
        return fail(NO_MEMORY, "scan", NULL, <uint64_t> NO_OFFSET)
    if extra != NULL:
        sources[0] = extra
        extra_count = 1
    count = view_sources(view, start.data, start.size, stop.data, stop.size, watermark_ts, SCAN_CACHED_BLOCKS,
                         0 if is_short else SCAN_READAHEAD_BYTES, sources + extra_count)
    if count < 0:
        if extra != NULL:
            extra.free(extra)
        free(sources)
        return count
    merged = merge_cursor(sources, count + extra_count)
    free(sources)
    if merged == NULL:
        return fail(NO_MEMORY, "scan", NULL, <uint64_t> NO_OFFSET)
    scan.cursor = read_cursor_new(merged, snapshot, view, extra_tombstones, extra_tombstone_count, start.data,
                                  start.size, stop.data, stop.size, reverse)
    if scan.cursor == NULL:
        return fail(NO_MEMORY, "scan", NULL, <uint64_t> NO_OFFSET)
    scan.cursor.watermark_ts = watermark_ts
    if extra_count == 0 and extra_tombstone_count == 0:
        scan.cursor.dead.gaps = scan.engine.gaps
    return 0


cdef Cursor *with_pages(Scan scan, Cursor *extra, uint64_t ts) except NULL:
    """One source of `extra`, which may be NULL, and the scan's pages. Takes ownership of `extra`, even on failure."""
    cdef Cursor *sources[HASH_SLOT_COUNT + 1]
    cdef size_t count = extra != NULL
    sources[0] = extra
    for fetch in scan.pages[:HASH_SLOT_COUNT]:
        sources[count] = pages_cursor(scan.engine, &scan.token, <void *> fetch, ts)
        count += 1
    extra = merge_cursor(sources, count)
    if extra == NULL:
        raise MemoryError()
    return extra


cdef Scan open_local_scan(Engine engine, bytes start, bytes stop, bint reverse, uint64_t snapshot, uint32_t first,
                          uint32_t count, bint is_short):
    cdef Scan scan = Scan.__new__(Scan)
    cdef Key low, high
    cdef View some
    cdef int status
    low.data, low.size, high.data, high.size = start, len(start), stop, len(stop)
    scan.engine, scan.remaining, scan.row_goal = engine, <uint64_t> -1, SCAN_MAX_ROWS
    status = pin_view(engine, scan, &snapshot)
    if status == 0:
        some = scan.view[0]
        some.partitions, some.partition_count = some.partitions + first, count
        status = scan_sources(scan, &some, NULL, NULL, 0, &low, &high, reverse, snapshot, is_short)
    if status < 0:
        raise_status(status)
    return scan


cdef Scan open_scan(Engine engine, uint8_t prefix, object start, object stop, bint reverse, object limit,
                    uint64_t snapshot, Cursor *extra, const RangeTombstone *extra_tombstones,
                    size_t extra_tombstone_count):
    cdef Scan scan = Scan.__new__(Scan)
    cdef Key low, high
    cdef View some
    cdef Cursor *own
    cdef bint is_in_root = True
    cdef int status
    low.data = low.storage
    high.data = high.storage
    scan.engine = engine
    scan.remaining = <uint64_t> -1
    if limit is not None:
        if limit < 0:
            raise ValueError("limit must not be negative")
        scan.remaining = limit
    scan.row_goal = SCAN_FIRST_ROWS
    if limit is not None and limit < SCAN_MAX_ROWS:
        scan.row_goal = limit if limit else 1
    try:
        bound_build(&low, prefix, start, False)
        bound_build(&high, prefix, stop, True)
        if routes_range(engine, low.data, low.size, high.data, high.size):
            snapshot, scan.pages, is_in_root = routing_of(engine).scan(low.data[:low.size], high.data[:high.size],
                                                                       reverse, limit, snapshot)
            if scan.pages is not None:
                own, extra = extra, NULL
                extra = with_pages(scan, own, snapshot & ~<uint64_t> 1)
        status = pin_view(engine, scan, &snapshot)
        if status == 0:
            some = scan.view[0]
            if not is_in_root:
                some.partition_count, some.tombstone_count, some.tombstone_index = 0, 0, NULL
            status = scan_sources(scan, &some, extra, extra_tombstones, extra_tombstone_count, &low, &high, reverse,
                                  snapshot, limit is not None and limit <= 1000)
            extra = NULL
    finally:
        if extra != NULL:
            extra.free(extra)
        key_free(&low)
        key_free(&high)
    if status < 0:
        raise_status(status)
    return scan
