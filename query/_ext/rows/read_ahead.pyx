"""ReadAhead: the outer side of a loop whose inner side reads a sharded table.

It takes a batch of outer rows, and rehearses the inner reads for all of them, so that the groups are asked once
(core/storage/sharding/fetching.py). Then it gives the rows one by one, and the loop finds what it needs at hand.
"""
cimport cython
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.engine cimport routing_of

cdef enum:
    MOST_ROWS = 1024
    GROWTH = 4


@cython.final
cdef class ReadAhead(Operator):
    """The rows of `outer`, whose columns are at `positions`. `inner`: operators that will be started for each; they
    must keep nothing from one start to the next, and only read. The first batch has `first_rows`. `scans`: how many
    of theirs may each need the rows of the one before. `is_validated`: what they read ahead counts as read."""

    cdef Operator outer
    cdef tuple positions
    cdef tuple inner
    cdef int scans
    cdef bint is_validated
    cdef Py_ssize_t first_rows
    cdef Py_ssize_t batch_rows       # 0: `outer` has no more
    cdef list rows
    cdef Py_ssize_t row_next
    cdef Execution execution         # during a rehearsal

    def __init__(self, Operator outer not None, positions, inner, Py_ssize_t first_rows=MOST_ROWS, int scans=1,
                 bint is_validated=False):
        self.is_validated = is_validated
        self.outer, self.positions, self.inner, self.scans = outer, tuple(positions), tuple(inner), scans
        self.first_rows = max(1, min(first_rows, <Py_ssize_t> MOST_ROWS))

    cdef int start(self, Execution execution) except -1:
        self.rows, self.row_next, self.batch_rows = [], 0, self.first_rows
        return start(self.outer, execution)

    cdef int next(self, Execution execution) except -1:
        if self.row_next == len(self.rows) and not self.take_batch(execution):
            return 0
        restore(execution.frame, self.positions, self.rows[self.row_next])
        self.row_next += 1
        return 1

    cdef bint take_batch(self, Execution execution) except -1:
        """The frame has the last row that `outer` gave, as `outer` expects."""
        self.rows, self.row_next = [], 0
        while len(self.rows) < self.batch_rows and pull(self.outer, execution):
            self.rows.append(pick(execution.frame, self.positions))
        self.batch_rows = min(GROWTH * self.batch_rows, <Py_ssize_t> MOST_ROWS) if (
            len(self.rows) == self.batch_rows) else 0
        if len(self.rows) > 1:
            self.rehearse(execution)
        return len(self.rows) != 0

    cdef int rehearse(self, Execution execution) except -1:
        """It is not measured, and mostly not validated."""
        cdef bint is_profiled = execution.is_profiled
        cdef bint tracks_reads = execution.core is not None and execution.core.tracks_reads and not self.is_validated
        execution.is_profiled, self.execution = False, execution
        if tracks_reads:
            execution.core.tracks_reads = False
        try:
            routing_of(execution.engine).fetching.rehearse(
                self._read, [(row, inner) for row in self.rows for inner in self.inner], execution.snapshot, self.scans)
        finally:
            execution.is_profiled, self.execution = is_profiled, None
            if tracks_reads:
                execution.core.tracks_reads = True
        return 0

    def _read(self, tuple item):
        """Its rows count only while it runs, so that a long one can still be cancelled."""
        cdef Operator inner = item[1]
        cdef uint64_t read_count = self.execution.read_count, next_check = self.execution.next_check
        restore(self.execution.frame, self.positions, item[0])
        try:
            inner.start(self.execution)
            inner.next(self.execution)
        finally:
            self.execution.read_count, self.execution.next_check = read_count, next_check
            inner.finish()

    cdef int finish(self) except -1:
        self.rows = None
        return self.outer.finish()
