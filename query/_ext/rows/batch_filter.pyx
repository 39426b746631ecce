"""FilterBatches: a filter whose test sees many rows at once, but never more than the nodes above will ask for.

The locks of FOR UPDATE are such a test in a cluster: a trip for each row is slow, and a row too many would be locked.
"""
cimport cython

cdef enum:
    BATCH_ROWS_MAX = 1024


@cython.final
cdef class FilterBatches(Operator):
    """See the stub."""

    cdef Operator source
    cdef tuple positions
    cdef object test, wanted
    cdef Py_ssize_t remaining        # of the wanted rows
    cdef bint has_more               # `source` has not ended
    cdef object batch                # an iterator over (row, whether it passes)

    def __init__(self, Operator source not None, positions, test, wanted):
        self.source, self.positions, self.test, self.wanted = source, tuple(positions), test, wanted

    cdef int start(self, Execution execution) except -1:
        self.remaining, self.has_more, self.batch = self.wanted(execution.frame), True, ()
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        while True:
            for row, passes in self.batch:
                restore(execution.frame, self.positions, row)   # `source` expects its last row there, passing or not
                if passes:
                    self.remaining -= 1
                    return 1
            if not self.has_more:
                return 0
            self.take_batch(execution)

    cdef int take_batch(self, Execution execution) except -1:
        cdef Py_ssize_t count = max(1, min(self.remaining, <Py_ssize_t> BATCH_ROWS_MAX))
        cdef list rows = []
        while len(rows) < count and pull(self.source, execution):
            rows.append(pick(execution.frame, self.positions))
        self.has_more, self.batch = len(rows) == count, zip(rows, self.test(rows))
        return 0

    cdef int finish(self) except -1:
        self.batch = ()
        return self.source.finish()
