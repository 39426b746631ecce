# The statistics of pg_stat_statements, and what a fast statement needs to add to them.

cimport cython

@cython.final
cdef class StatementStatistics:
    cdef public long long calls, errors, rows
    cdef public double total_s, squares, min_s, max_s
    cpdef void note(self, double duration_s, long long rows) noexcept

@cython.final
cdef class TransactionCounts:
    cdef readonly long long commits, rollbacks

cdef class HistoryFields:
    cdef readonly dict transactions
    cdef public object trace
    cdef public double slow_s
    cdef readonly dict _fast
    cpdef tuple source(self, session, backend, str language)
    cdef dict fast_statistics(self, tuple source)

cdef class BackendFields:
    cdef readonly HistoryFields history
    cdef public object statement, number, sent, query_text
    cdef public double transaction_started_s
    cdef public bint is_terminated
    cdef public str fast_language, fast_text
    cdef readonly double fast_ended_s
    cdef public unsigned long long count
    cdef object scope
    cdef dict statistics                # by text, of the source of the last fast statement
    cdef TransactionCounts transactions # of its database, from the first on
    cpdef int count_transaction(self, session, bint is_committed) except -1
    cdef int note_fast(self, session, scope, str language, str text, double duration_s, long long rows) except -1

cdef double monotonic_s() noexcept
