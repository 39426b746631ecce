"""The calls of a function, from its arguments to its result: the bases of Entry (routines/run.py) and of AttemptedCalls
(routines/attempted_calls.py)."""
from functools import partial

from phantomdb.core._ext.sessions.session_fields cimport AttemptFields, RowsFields, SessionFields
from phantomdb.core._ext.sessions.statement_fields cimport CancellationFields

from .frames cimport FrameFields


cdef inline bint has_null(arguments) except -1:
    for argument in arguments:
        if argument is None:
            return True
    return False


cdef class FunctionRuns:
    """The stub says what the fields mean."""

    cdef public object _frame_class, _body, _result
    cdef public list _types, _declared
    cdef public bint _is_strict, _is_set, _is_scalar, _takes_as_passed, _has_domains

    cpdef call(self, sql, AttemptFields attempt, arguments, columns):
        cdef list values
        if self._is_strict and has_null(arguments):
            values = [] if self._is_set else [None]
        else:
            values = self.results(sql, attempt, arguments)
        return values[0] if columns is None and self._is_scalar else self._shaped(values, columns)

    cdef list results(self, sql, AttemptFields attempt, arguments):
        values = [False, *(arguments if self._takes_as_passed else self._held(arguments)), *self._declared]
        cdef FrameFields frame = self._frame_class(sql, values, self._types[:], self._result, attempt)
        if self._has_domains:
            self._guard(frame)
        if attempt is not None and attempt.is_of_call:       # it has the function's rights, and nobody sees its errors
            self._body(frame)
        else:
            self._run(frame)
        if self._has_domains or not (self._is_set or frame.returned):
            self._complete(frame)
        return frame.returned


cdef class CallAttempts:
    """The stub says what the fields mean."""

    cdef readonly object _sql
    cdef readonly SessionFields _session
    cdef readonly RowsFields _rows
    cdef public FunctionRuns _entry
    cdef public AttemptFields _attempt
    cdef public tuple _outside
    cdef public Py_ssize_t _to_pass
    cdef object enter, leave

    def __init__(self, sql, RowsFields rows not None, context):
        self._sql, self._session, self._rows, self._outside = sql, sql.session, rows, (None, None, None)
        self.enter, self.leave = context.enter, context.leave

    def call(self, arguments, bint may_write, columns):
        cdef SessionFields session = self._session
        if self._to_pass:
            self._to_pass -= 1
            return self
        if self.needs_other_rows(may_write):
            return self
        if (cancellation := (<object> session).cancellation) is not None:
            (<CancellationFields?> cancellation).require_running()
        scope, policy_values, catalog = self._outside        # each change of a setting makes new `policy_values`
        try:
            if (session.identity.policy_values is not policy_values or session.scope is not scope
                    or self._rows.catalog is not catalog):
                self._begin()
            token = self.enter(self._attempt)
            try:
                start = (<object> session.call_stack).statement_start
                if start is not None and self._function.volatility == "stable" and start.has_writes_to_hide(self._rows):
                    call = partial(self._entry.call, self._sql, self._attempt, arguments, columns)
                    return start.read(self._rows, call)
                return self._entry.call(self._sql, self._attempt, arguments, columns)
            finally:
                self.leave(token)
        except self.FALLBACK_ERRORS:
            self._give_up()
            return self

    cdef bint needs_other_rows(self, bint may_write) except -1:
        """Whether the body must not see the rows that the statement's transaction has now."""
        cdef RowsFields rows = self._rows
        call_stack = <object> self._session.call_stack
        if call_stack.earlier_view is not None:
            return True
        return may_write and not self._session.call_stack.is_enclosed and (
            rows.awaits_snapshot or rows.transaction.is_pessimistic)
