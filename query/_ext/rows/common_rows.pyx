"""WITH in the row executor: the rows of a query are computed when a scan first asks for them, and kept for other scans.

So a LIMIT above the scans ends a recursion, and leaves the later rows of a locking query unlocked.
"""
cimport cython

from phantomdb.query._ext.rows.spilling cimport KeyCounts, Spool, new_spool


@cython.final
cdef class CommonRows:
    """The rows of a WITH query so far. `outputs`: the positions of its columns in the frame."""

    cdef Operator source             # None: the rows are set from outside, as `latest`
    cdef tuple outputs
    cdef Spool rows                  # None: not started
    cdef Py_ssize_t first, stop      # as `latest`: the part of `rows` that is read
    cdef Operator running            # `source` or `step`; None: all rows are there
    cdef Operator step               # of WITH RECURSIVE, or None
    cdef tuple step_outputs
    cdef CommonRows latest           # what the step reads: the rows of the round before
    cdef Py_ssize_t round_start      # in `rows`
    cdef list functions              # UNION: a key function or None for each column; None: UNION ALL
    cdef KeyCounts seen
    cdef object limit_rounds         # gets the number of each round, and may raise; or None
    cdef size_t round_count

    def __init__(self, Operator source, outputs):
        self.source, self.outputs = source, tuple(outputs)

    def repeat(self, Operator step not None, outputs, CommonRows latest not None, functions, limit_rounds=None):
        self.limit_rounds = limit_rounds
        self.step, self.step_outputs, self.latest, self.functions = step, tuple(outputs), latest, functions

    cdef tuple row_at(self, Py_ssize_t index, Execution execution):
        """None: there are not so many."""
        if self.source is None:
            return <tuple> self.rows.at(self.first + index) if self.first + index < self.stop else None
        if self.rows is None:
            self.rows, self.running, self.round_start, self.round_count = new_spool("with"), self.source, 0, 0
            self.seen = None if self.functions is None else KeyCounts("distinct")
            start(self.source, execution)
        while index >= self.rows.count():
            if self.running is None:
                return None
            self.advance(execution)
        return <tuple> self.rows.at(index)

    cdef int advance(self, Execution execution) except -1:
        cdef tuple row
        if pull(self.running, execution):
            execution.count_row()
            row = pick(execution.frame, self.outputs if self.running is self.source else self.step_outputs)
            if self.seen is None or self.is_new(row):
                self.rows.append(row)
        elif self.step is not None and self.round_start < self.rows.count():
            self.round_count += 1
            if self.limit_rounds is not None:
                self.limit_rounds(self.round_count)
            if execution.check is not None:
                execution.check()                           # each round may take longer than the last
            self.latest.rows, self.latest.first, self.latest.stop = self.rows, self.round_start, self.rows.count()
            self.running, self.round_start = self.step, self.rows.count()
            start(self.step, execution)
        else:
            self.running = None
        return 0

    cdef bint is_new(self, tuple row) except -1:
        return not self.seen.add(tuple([value if value is None or function is None else as_key(function(value))
                                        for value, function in zip(row, self.functions)]))

    cdef int forget(self) except -1:
        if self.rows is None:
            return 0
        self.rows = self.running = self.seen = None
        try:
            self.source.finish()
        finally:
            if self.step is not None:
                self.latest.rows, self.latest.stop = None, 0
                self.step.finish()
        return 0


@cython.final
cdef class CommonScanRows(Operator):
    """The rows of `table`, at `base` of the frame."""

    cdef CommonRows table
    cdef Py_ssize_t base
    cdef Py_ssize_t row_next
    cdef size_t given_count          # over all starts

    def __init__(self, CommonRows table not None, Py_ssize_t base):
        self.table, self.base = table, base

    cdef int start(self, Execution execution) except -1:
        self.row_next = 0
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef tuple row = self.table.row_at(self.row_next, execution)
        if row is None:
            return 0
        self.given_count += 1
        if self.given_count % CHECK_ROWS == 0 and execution.check is not None:
            execution.check()                               # a join of such scans reads no table
        fill(execution.frame, self.base, row)
        self.row_next += 1
        return 1


@cython.final
cdef class WithRows(Operator):
    """The rows of `source`. Each start computes the `tables` anew."""

    cdef Operator source
    cdef tuple tables

    def __init__(self, Operator source not None, tables):
        self.source, self.tables = source, tuple(tables)

    cdef int start(self, Execution execution) except -1:
        self.forget()
        return start(self.source, execution)

    cdef int next(self, Execution execution) except -1:
        return pull(self.source, execution)

    cdef int forget(self) except -1:
        cdef CommonRows table
        for table in self.tables:
            table.forget()
        return 0

    cdef int finish(self) except -1:
        try:
            return self.source.finish()
        finally:
            self.forget()
