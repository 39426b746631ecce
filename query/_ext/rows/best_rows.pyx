"""The operators around a ranked scan: one tells it when to stop, and one replaces it under a narrow condition."""
cimport cython
from libc.math cimport INFINITY, isnan, nextafter

from heapq import heappush, heapreplace

from phantomdb.query._ext.values cimport RowExpression


@cython.final
cdef class BestRows(Operator):
    """Those rows of `source` that are among the best so far, by the least `value`. The sum of `bounds`, a LIMIT and
    perhaps an OFFSET, says how many count as the best; number(value, is_count) checks each.

    The slot `rank` gets the value of each row, unless the scan has put it there. The slot `worst` has the greatest
    value with which a further row would still be wanted."""

    cdef Operator source
    cdef RowExpression value
    cdef Py_ssize_t rank, worst
    cdef tuple bounds
    cdef object number
    cdef bint keeps_ties             # a row that equals the last of the best is wanted too
    cdef Py_ssize_t count            # -1: all rows are wanted
    cdef list heap                   # the negated values of the best rows
    cdef double most                 # as in the slot `worst`

    def __init__(self, Operator source not None, RowExpression value not None, Py_ssize_t rank, Py_ssize_t worst,
                 bounds, number, bint keeps_ties):
        self.source, self.value, self.rank, self.worst = source, value, rank, worst
        self.bounds, self.number, self.keeps_ties = tuple(bounds), number, keeps_ties

    cdef int start(self, Execution execution) except -1:
        count = self.number((<RowExpression> self.bounds[0]).value(execution.frame), True)
        if count is not None and len(self.bounds) > 1:
            count += self.number((<RowExpression> self.bounds[1]).value(execution.frame), False) or 0
        self.count = -1 if count is None else min(count, 1 << 62)
        self.heap = []
        execution.frame[self.worst] = self.most = INFINITY
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        cdef list frame = execution.frame
        cdef double number
        while self.count and pull(self.source, execution):
            value = frame[self.rank]
            if value is None:
                frame[self.rank] = value = self.value.value(frame)
            if self.count < 0:
                return 1
            if value is None or isnan(number := value):      # these are sorted last
                if len(self.heap) < self.count:
                    return 1
            elif number <= self.most:
                self.add(number, frame)
                return 1
        return 0

    cdef int add(self, double value, list frame) except -1:
        if len(self.heap) < self.count:
            heappush(self.heap, -value)
        else:
            heapreplace(self.heap, -value)
        if len(self.heap) == self.count:
            value = -<double> self.heap[0]
            frame[self.worst] = self.most = value if self.keeps_ties else nextafter(value, -INFINITY)
        return 0

    cdef int finish(self) except -1:
        self.heap = None
        return self.source.finish()


@cython.final
cdef class AdaptiveScan(Operator):
    """The rows of `narrow` if `counted` has at most `most` rows, else those of `ranked`. A row of `narrow` is copied
    from the slots `sources` to those of `ranked`, which are `targets` and `rank`."""

    cdef Operator counted, narrow, ranked
    cdef tuple sources, targets
    cdef Py_ssize_t most, rank
    cdef bint is_narrow

    def __init__(self, Operator counted not None, Py_ssize_t most, Operator narrow not None, sources,
                 Operator ranked not None, targets, Py_ssize_t rank):
        self.counted, self.most, self.narrow, self.ranked = counted, most, narrow, ranked
        self.sources, self.targets, self.rank = tuple(sources), tuple(targets), rank

    cdef int start(self, Execution execution) except -1:
        start(self.counted, execution)
        cdef Py_ssize_t count = self.counted.skip(execution, self.most)
        while count <= self.most and pull(self.counted, execution):
            count += 1
        self.is_narrow = count <= self.most
        return start(self.narrow if self.is_narrow else self.ranked, execution)

    cdef int next(self, Execution execution) except -1:
        cdef list frame = execution.frame
        cdef Py_ssize_t at
        if not self.is_narrow:
            return pull(self.ranked, execution)
        if not pull(self.narrow, execution):
            return 0
        for at in range(len(self.sources)):
            frame[<Py_ssize_t> self.targets[at]] = frame[<Py_ssize_t> self.sources[at]]
        frame[self.rank] = None
        return 1

    cdef int finish(self) except -1:
        self.counted.finish()
        self.narrow.finish()
        return self.ranked.finish()
