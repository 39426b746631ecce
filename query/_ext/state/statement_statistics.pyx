"""The statistics of pg_stat_statements, and what a fast statement needs to add to them without Python's interpreter.

    HistoryFields    base of History (query/activity/history.py)
    BackendFields    base of Backend (query/activity/backends.py)

No Python code runs between finding a statement's statistics and changing them, so the GIL is the only lock needed.
"""
cimport cython
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.time cimport perf_counter
from libc.math cimport INFINITY

from phantomdb.core._ext.support cimport coarse_unix_ms, monotonic_ns

cdef dict unclaimed                  # a fast statement of a thread that is in it is noted in full
from phantomdb.core.support.traffic import unclaimed


cdef double monotonic_s() noexcept:
    return monotonic_ns() * 1e-9


@cython.final
cdef class StatementStatistics:
    def __cinit__(self):
        self.min_s = INFINITY

    cpdef void note(self, double duration_s, long long rows) noexcept:
        self.calls += 1
        self.rows += max(rows, 0)
        self.total_s += duration_s
        self.squares += duration_s * duration_s
        self.min_s, self.max_s = min(self.min_s, duration_s), max(self.max_s, duration_s)

    def add(self, StatementStatistics other not None):
        self.calls, self.errors = self.calls + other.calls, self.errors + other.errors
        self.rows += other.rows
        self.total_s, self.squares = self.total_s + other.total_s, self.squares + other.squares
        self.min_s, self.max_s = min(self.min_s, other.min_s), max(self.max_s, other.max_s)


@cython.final
cdef class TransactionCounts:
    """Of one database."""


cdef class HistoryFields:
    """History says what they mean."""

    def __cinit__(self):
        self._fast, self.transactions = {}, {}

    cpdef tuple source(self, session, backend, str language):
        is_user = backend.is_user                            # an application has too many users to tell apart
        identity = session.identity
        is_inner = backend.statement is not None             # a statement is counted when it has ended
        return "" if is_user else identity.user, identity.role, is_user, session.name, is_inner, language

    cdef dict fast_statistics(self, tuple source):
        statistics = self._fast.get(source)
        return self._fast.setdefault(source, {}) if statistics is None else statistics


cdef class BackendFields:
    def __cinit__(self):
        self.sent = self.query_text = ""

    def __init__(self, HistoryFields history not None):
        self.history = history

    cpdef int count_transaction(self, session, bint is_committed) except -1:
        if self.transactions is None:
            database = session.database_id()
            if not database:
                return 0
            self.transactions = self.history.transactions.setdefault(database, TransactionCounts())
        if is_committed:
            self.transactions.commits += 1
        else:
            self.transactions.rollbacks += 1
        if self.statement is not None:
            self.statement.is_transaction = False
        return 0

    cdef int note_fast(self, session, scope, str language, str text, double duration_s, long long rows) except -1:
        """Counts a statement that has succeeded on a fast path. `scope`: the session's."""
        cdef StatementStatistics statistics
        if (self.history.trace is not None or duration_s >= self.history.slow_s
                or (unclaimed and <unsigned long> PyThread_get_thread_ident() in unclaimed)):
            self.note_in_full(session, language, text, perf_counter() - duration_s, duration_s, rows)
            return 0
        if scope is not self.scope or language is not self.fast_language:
            self.statistics = self.history.fast_statistics(self.history.source(session, self, language))
            self.scope, self.fast_language = scope, language
        self.fast_text, self.fast_ended_s = text, coarse_unix_ms() * 1e-3
        self.count += 1
        statistics = self.statistics.get(text)
        if statistics is None:
            self.history.make_room()
            statistics = self.statistics.setdefault(text, StatementStatistics())
        statistics.note(duration_s, rows)
        return 0
