"""The calls of a function, from its arguments to its result: the base of Entry (routines/run.py)."""
from phantomdb.query._ext.rows.spilling cimport Spool, new_spool


cdef inline bint has_null(arguments) except -1:
    for argument in arguments:
        if argument is None:
            return True
    return False


cdef class FunctionRuns:
    """The stub says what the fields mean."""

    cdef public object _frame_class, _result, _body, _stored
    cdef public list _types, _declared
    cdef public bint _is_strict, _is_set, _is_scalar, _takes_as_passed, _has_domains, _has_own_terms

    cpdef call(self, sql, arguments, columns):
        if self._is_strict and has_null(arguments):
            values = [] if self._is_set else [None]
        else:
            values = self.results(sql, arguments)
        return values[0] if columns is None and self._is_scalar else self._shaped(values, columns)

    cdef object results(self, sql, arguments):
        values = [False, *(arguments if self._takes_as_passed else self._held(arguments)), *self._declared]
        cdef FrameFields frame = self._frame_class(sql, values, self._types[:], self._result)
        if self._is_set:
            frame.returned = new_spool("function")
        if self._has_domains:
            self._guard(frame)
        FunctionRuns.run(self, frame, "")
        if self._has_domains or not (self._is_set or frame.returned):
            self._complete(frame)
        return (<Spool> frame.returned).contents() if type(frame.returned) is Spool else frame.returned

    cpdef run(self, FrameFields frame, author):
        cdef list frames = frame.sql.frames
        frame.function = self._stored
        frames.append(frame)
        try:
            if self._has_own_terms or author:
                self._run_on_terms(frame, author)
            else:
                self._body(frame)
        except self.PLACED as error:
            self._place(error, frame)
            raise
        finally:
            frames.pop()
