"""The reads of a statement that changes or locks rows while its query is still running.

All parts of a statement see the tables as they were when it began. While a scan reads, the transaction's write set is
exchanged for a view that shares the index of the writes, and counts those of the statement as rolled back. Nothing may
write below such a scan, so subqueries and users' functions stand above it (query/executors/rows/changes.py). A STABLE
function has such a view for the time of its call (query/state/earlier_view.py), and a cursor whenever it
computes more rows (query/executors/rows/paused.py).
"""
cimport cython
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, realloc
from libc.string cimport memset

from phantomdb.core._ext.storage.cursors cimport Cursor, Gaps, VersionRef, compare_keys, gaps_free
from phantomdb.core._ext.storage.engine cimport is_inherited
from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE
from phantomdb.core._ext.support cimport checked, raise_status
from phantomdb.core._ext.storage.transactions cimport TransactionCore, is_holding
from phantomdb.core._ext.storage.concurrency cimport (WRITE_SET_LINEAR_OPERATIONS, WRITE_SET_OPERATION_BYTES, Undone,
                                                      WriteSet, undone_interval, write_set_count, write_set_cursor,
                                                      write_set_get, write_set_mark)


def is_deleted_since(TransactionCore core not None, bytes key not None, uint64_t mark):
    cdef VersionRef version
    cdef Cursor *cursor
    cdef int status
    core.require_open()
    cdef WriteSet *writes = core.writes
    status = write_set_get(writes, key, len(key), key_hash(<const char *> key, len(key)), &version)
    if status < 0:
        raise_status(status)
    if status == 0 or version.ts <= mark:
        return False
    checked(write_set_cursor(writes, &cursor))
    try:
        status = cursor.seek(cursor, key, len(key))
        while status == 1 and cursor.ts > mark and compare_keys(cursor.key, cursor.key_size, key, len(key)) == 0:
            if cursor.kind == KIND_DELETE and not undone_interval(writes.undone, writes.undone_count, cursor.ts):
                return True
            status = cursor.next(cursor)
        if status < 0:
            raise_status(status)
        return False
    finally:
        cursor.free(cursor)


@cython.final
cdef class EarlierWrites:
    """The writes of a transaction up to the last call of begin()."""

    cdef WriteSet view               # owns `undone` and `gaps`, and borrows the rest
    cdef uint64_t mark
    cdef bint has_writes
    cdef WriteSet *all_writes        # during call_as_of()

    def __dealloc__(self):
        free(self.view.undone)
        gaps_free(self.view.gaps)

    def begin(self, TransactionCore core not None):
        core.require_open()
        free(self.view.undone)
        gaps_free(self.view.gaps)
        memset(&self.view, 0, sizeof(WriteSet))
        self.mark, self.has_writes = write_set_mark(core.writes), write_set_count(core.writes) > 0

    def is_written_since(self, TransactionCore core not None, bytes key not None):
        cdef VersionRef version
        cdef int status
        core.require_open()
        if write_set_mark(core.writes) == self.mark:
            return False
        status = write_set_get(core.writes, key, len(key), key_hash(<const char *> key, len(key)), &version)
        if status < 0:
            raise_status(status)
        return status == 1 and version.ts > self.mark

    def call_as_of(self, TransactionCore core not None, uint64_t mark, call):
        core.require_open()
        if is_holding(core) and core.writes.runs != NULL:    # a read locks the writes, and must find all
            return call()
        self.mark, self.has_writes = mark, True
        self.follow(core.writes)
        self.all_writes, core.writes = core.writes, &self.view
        try:
            return call()
        finally:
            core.writes, self.all_writes = self.all_writes, NULL

    def call_with_all(self, TransactionCore core not None, call):
        if core.writes != &self.view:
            return call()
        core.writes = self.all_writes
        try:
            return call()
        finally:
            self.follow(self.all_writes)
            core.writes = &self.view

    cdef int follow(self, WriteSet *writes) except -1:
        """Points the view at the present memory of `writes`."""
        cdef Gaps *gaps = self.view.gaps
        cdef Undone *undone
        cdef Cursor *cursor
        cdef size_t count = 0
        cdef int status
        if not self.has_writes:
            return 0
        # A cursor completes and sorts the index, so reads of the view have nothing left to change in it.
        status = write_set_cursor(writes, &cursor)
        if status < 0:
            raise_status(status)
        cursor.free(cursor)
        undone = <Undone *> realloc(self.view.undone, (writes.undone_count + 1) * sizeof(Undone))
        if undone == NULL:
            raise MemoryError
        while count < writes.undone_count and writes.undone[count].after < self.mark:
            undone[count] = writes.undone[count]
            count += 1
        undone[count].after, undone[count].until = self.mark, writes.last_sequence
        self.view = writes[0]
        self.view.undone, self.view.undone_count, self.view.gaps = undone, count + 1, gaps
        # only reads by the index skip what is undone
        self.view.operation_count = max(writes.operation_count, <uint64_t> WRITE_SET_LINEAR_OPERATIONS + 1)
        # it is full, so that a write is refused and cannot reach the borrowed memory
        self.view.limit_bytes = self.view.payload_size + self.view.operation_count * WRITE_SET_OPERATION_BYTES
        self.view.folder = NULL
        return 0


@cython.final
@cython.no_gc_clear                  # __dealloc__ needs the engine
cdef class EarlierState:
    """A transaction's snapshot and writes as they are now."""

    cdef TransactionCore core        # None: released
    cdef uint64_t snapshot_ts
    cdef EarlierWrites writes

    def __init__(self, TransactionCore core not None):
        self.writes = EarlierWrites()
        self.writes.begin(core)
        checked(core.engine.open_snapshot(core.snapshot_ts, &self.snapshot_ts))
        self.core = core

    def __dealloc__(self):
        self.close()

    def release(self):
        self.close()

    cdef void close(self) noexcept:
        if self.core is not None and not is_inherited(self.core.engine):
            self.core.engine.close_snapshot(self.snapshot_ts)
        self.core = None

    def call(self, function):
        cdef TransactionCore core = self.core
        if core is None:
            raise ValueError("the state has been released")
        core.require_open()
        cdef WriteSet *writes = core.writes
        cdef uint64_t snapshot_ts = core.snapshot_ts
        self.writes.follow(writes)
        core.writes, core.snapshot_ts = &self.writes.view, self.snapshot_ts
        try:
            return function()
        finally:
            core.writes, core.snapshot_ts = writes, snapshot_ts


@cython.final
cdef class EarlierRows(Operator):
    """The rows of a scan without what has been written since `earlier` began."""

    cdef Operator source
    cdef EarlierWrites earlier

    def __init__(self, Operator source not None, EarlierWrites earlier not None):
        self.source, self.earlier = source, earlier

    cdef int start(self, Execution execution) except -1:
        return self.step(execution, True)

    cdef int next(self, Execution execution) except -1:
        return self.step(execution, False)

    cdef int step(self, Execution execution, bint starts) except -1:
        cdef TransactionCore core = execution.core
        cdef WriteSet *writes
        core.require_open()
        writes = core.writes
        if write_set_mark(writes) != self.earlier.mark:
            self.earlier.follow(writes)
            core.writes = &self.earlier.view
        try:
            return start(self.source, execution) if starts else pull(self.source, execution)
        finally:
            core.writes = writes

    cdef int finish(self) except -1:
        return self.source.finish()


@cython.final
cdef class UntrackedRows(Operator):
    """The rows of `source`, whose reads the commit does not validate."""

    cdef Operator source

    def __init__(self, Operator source not None):
        self.source = source

    cdef int start(self, Execution execution) except -1:
        return self.step(execution, True)

    cdef int next(self, Execution execution) except -1:
        return self.step(execution, False)

    cdef int step(self, Execution execution, bint starts) except -1:
        cdef TransactionCore core = execution.core
        cdef bint tracks_reads = core.tracks_reads
        core.tracks_reads = False
        try:
            return start(self.source, execution) if starts else pull(self.source, execution)
        finally:
            core.tracks_reads = tracks_reads

    cdef int finish(self) except -1:
        return self.source.finish()
