"""The rows of a ranking for a reader that may need any number of them, as SKIP LOCKED does."""
cimport cython

cdef enum:
    ROUND_GROWTH = 4


@cython.final
cdef class RankedRounds(Operator):
    """`source` gives the best rows in their order, and at least as many as the slot `count` says, if there are so many.
    When these are used up it starts again, for more.

    An approximate ranking may then find a better row than before. So the rows that were given already are known by the
    slots `keys`, and not by their places. Rows with the same keys must come in the same order each time."""

    cdef Operator source
    cdef tuple keys
    cdef Py_ssize_t count, first_count, round_count, left_count
    cdef dict given                  # the number of rows, by their keys
    cdef dict repeated               # ... that this round has yet to pass

    def __init__(self, Operator source not None, Py_ssize_t count, Py_ssize_t first_count, keys):
        self.source, self.count, self.first_count, self.keys = source, count, first_count, tuple(keys)

    cdef int start(self, Execution execution) except -1:
        self.given = {}
        return self.start_round(execution, self.first_count)

    cdef int start_round(self, Execution execution, Py_ssize_t count) except -1:
        self.round_count = self.left_count = count
        self.repeated = self.given.copy()
        execution.frame[self.count] = count
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        while True:
            if self.left_count == 0:
                self.start_round(execution, self.round_count * ROUND_GROWTH)
            if not pull(self.source, execution):
                return 0
            self.left_count -= 1
            keys = pick(execution.frame, self.keys)
            if not self.repeated.get(keys):
                self.given[keys] = self.given.get(keys, 0) + 1
                return 1
            self.repeated[keys] -= 1

    cdef int finish(self) except -1:
        self.given = self.repeated = None
        return self.source.finish()
