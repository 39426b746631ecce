"""Shows a statement of the general path to other sessions while it runs, and counts it when it has ended.

BackendRuns is the base of Backend (query/activity/backends.py). A statement inside another is a part of that one. It is
also counted by itself if a program's Python has sent it, as an App's function does: an inner statement.
"""
from cpython.pythread cimport PyThread_get_thread_ident
from cpython.time cimport perf_counter, time

cdef enum:
    KEPT_CHARACTERS = 4096

TEXT_MAX = KEPT_CHARACTERS


cdef class Statement:
    """One run of a statement."""

    cdef public object language, text, error, cancellation, request, inner_definitions, report, inner, place
    cdef public double started_s, clock_s, duration_s
    cdef public long long rows
    cdef public bint changes_definitions, is_repeated, is_transaction
    cdef int program_depth           # the backend's, before it

    def __init__(self, language, text, cancellation, request):
        self.begin(language, text, cancellation, request)

    cdef int begin(self, language, text, cancellation, request) except -1:
        self.language, self.cancellation, self.request, self.error = language, cancellation, request, ""
        self.text = text if len(text) <= KEPT_CHARACTERS else text[:KEPT_CHARACTERS]
        self.started_s, self.clock_s = time(), perf_counter()
        self.is_transaction = True
        return 0


cdef class BackendRuns(BackendFields):
    """Its subclass has `_note_error()`, `_note_inner_in_full()`, `require_alive()` and `_let_go()`."""

    cdef public Statement last
    cdef public int program_depth
    cdef type cancellation_class
    cdef object inner_scope, inner_language
    cdef dict inner_statistics          # by text, of the source of the last inner statement

    def __init__(self, HistoryFields history not None, type cancellation_class not None):
        self.history, self.cancellation_class, self.program_depth = history, cancellation_class, -1

    def run(self, session, language, text, function, *arguments, **named):
        if self.statement is not None:
            if self.program_depth < 0 or self.program_depth != session.call_stack.depth:
                return function(*arguments, **named)
            return self.run_inner(session, language, text, function, arguments, named)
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

    cdef object run_inner(self, session, language, text, function, tuple arguments, dict named):
        cdef double began_s = perf_counter()
        cdef int depth = self.program_depth
        cdef Statement outer = self.statement
        cdef long long rows = 0, outer_rows = outer.rows
        self.program_depth, outer.rows = -1, 0
        try:
            result = function(*arguments, **named)
            if language == "sql":
                rows = getattr(result, "row_count", outer.rows)
        except Exception as error:
            self._note_inner_in_full(session, language, text, perf_counter() - began_s, 0, error)
            raise
        finally:
            self.program_depth, outer.rows = depth, outer_rows
        if result is not None or language != "sql":          # else it has given up, and runs again in another way
            self.note_inner(session, language, text, perf_counter() - began_s, rows)
        return result

    cpdef int note_inner(self, session, language, text, double duration_s, long long rows) except -1:
        cdef HistoryFields history = self.history
        cdef StatementStatistics statistics
        if history.trace is not None or duration_s >= history.slow_s or len(text) > KEPT_CHARACTERS:
            self._note_inner_in_full(session, language, text, duration_s, rows, None)
            return 0
        scope = session.scope
        if scope is not self.inner_scope or language is not self.inner_language:
            self.inner_statistics = history.fast_statistics(history.source(session, self, language))
            self.inner_scope, self.inner_language = scope, language
        if (statistics := self.inner_statistics.get(text)) is None:
            history.make_room()
            statistics = self.inner_statistics.setdefault(text, StatementStatistics())
        statistics.note(duration_s, rows)
        return 0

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
        self.statement, statement.program_depth, self.program_depth = statement, self.program_depth, -1
        return statement

    cdef int end(self, session, Statement statement) except -1:
        if session.within is statement.cancellation:
            session.within = statement.request
        statement.duration_s, statement.report = perf_counter() - statement.clock_s, None
        self.last, self.statement, self.fast_text = statement, None, None
        self.count, self.program_depth = self.count + 1, statement.program_depth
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
