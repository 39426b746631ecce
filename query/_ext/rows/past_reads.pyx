"""AS OF SYSTEM TIME in the row executor: the reads below this operator see an earlier moment."""
cimport cython
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore


@cython.final
cdef class PastRows(Operator):
    """The rows of `source` in the read-only transaction that `begin` returns. It is called once per run."""

    cdef Operator source
    cdef object begin
    cdef TransactionCore past

    def __init__(self, Operator source not None, begin):
        self.source, self.begin = source, begin

    cdef int start(self, Execution execution) except -1:
        if self.past is None:
            self.past = self.begin()
        return self.step(execution, True)

    cdef int next(self, Execution execution) except -1:
        return self.step(execution, False)

    cdef int step(self, Execution execution, bint starts) except -1:
        cdef TransactionCore core = execution.core
        cdef uint64_t snapshot = execution.snapshot
        execution.core, execution.snapshot = self.past, self.past.snapshot_ts
        try:
            return start(self.source, execution) if starts else pull(self.source, execution)
        finally:
            execution.core, execution.snapshot = core, snapshot

    cdef int finish(self) except -1:
        try:
            return self.source.finish()
        finally:
            self.past = None
