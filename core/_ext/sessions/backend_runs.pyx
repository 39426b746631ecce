"""Shows a statement of the general path to other sessions while it runs, and counts it when it has ended.

BackendRuns is the base of Backend (core/activity/backends.py).
"""
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.time cimport perf_counter, time

from .statement_statistics cimport BackendFields, HistoryFields, StatementStatistics
from .statement_statistics import unclaimed as _unclaimed

cdef enum:
    KEPT_CHARACTERS = 4096

TEXT_MAX = KEPT_CHARACTERS
cdef dict unclaimed = _unclaimed


cdef class Statement:
    """One run of a statement."""

    cdef public object language, text, error, cancellation, request, inner_definitions, report
    cdef public double started_s, clock_s, duration_s
    cdef public long long rows
    cdef public bint changes_definitions, is_repeated, is_transaction

    def __init__(self, language, text, cancellation, request):
        self.begin(language, text, cancellation, request)

    cdef int begin(self, language, text, cancellation, request) except -1:
        self.language, self.cancellation, self.request, self.error = language, cancellation, request, ""
        self.text = text if len(text) <= KEPT_CHARACTERS else text[:KEPT_CHARACTERS]
        self.started_s, self.clock_s = time(), perf_counter()
        self.is_transaction = True
        return 0


cdef class BackendRuns(BackendFields):
    """Its subclass has `_note_error()`, `require_alive()` and `_let_go()`."""

    cdef public Statement last
    cdef type cancellation_class

    def __init__(self, HistoryFields history not None, type cancellation_class not None):
        self.history, self.cancellation_class = history, cancellation_class

    def run(self, session, language, text, function, *arguments, **named):
        if self.statement is not None:
            return function(*arguments, **named)
        statement = self.begun(session, language, text)
        try:
            if self.is_terminated:
                self.require_alive()
            result = function(*arguments, **named)
            if language == "sql":
                statement.rows = getattr(result, "row_count", statement.rows)
            return result
        except BaseException as error:
            self._note_error(statement, error)
            raise
        finally:
            self.end(session, statement)

    def begin(self, session, language, text):
        return self.begun(session, language, text)

    def finish(self, session, Statement statement not None):
        self.end(session, statement)

    cdef Statement begun(self, session, language, text):
        cdef Statement statement = Statement.__new__(Statement)
        if unclaimed:                # the trips since the last statement are not this one's
            unclaimed.pop(<unsigned long> PyThread_get_thread_ident(), None)
        cancellation = request = session.within
        if request is None:
            session.within = cancellation = self.cancellation_class()
        statement.begin(language, text, cancellation, request)
        self.statement = statement
        return statement

    cdef int end(self, session, Statement statement) except -1:
        if session.within is statement.cancellation:
            session.within = statement.request
        statement.duration_s, statement.report = perf_counter() - statement.clock_s, None
        self.last, self.statement, self.fast_text = statement, None, None
        self.count += 1
        if statement.is_transaction and not statement.is_repeated and not session.in_transaction:
            self.count_transaction(session, not statement.error)
        if self.is_terminated:
            self.is_terminated = not statement.error         # else the next statement tells the client
            self._let_go()
        if not self.is_counted(session, statement):
            self.history.note(statement, session, self)
        return 0

    cdef bint is_counted(self, session, Statement statement) except -1:
        """Does all of History.note() for a statement that has run lately, and leaves nothing but its numbers."""
        cdef HistoryFields history = self.history
        cdef StatementStatistics statistics
        if (statement.error or statement.is_repeated or statement.changes_definitions or history.trace is not None
                or statement.duration_s >= history.slow_s
                or (unclaimed and <unsigned long> PyThread_get_thread_ident() in unclaimed)):
            return False
        key = history.source(session, self, statement.language), statement.text
        if (statistics := history._recent.get(key)) is None:
            return False
        statistics.note(statement.duration_s, statement.rows)
        return True
