"""The runs of the statements and expressions in the body of a routine. routines/embedded.py binds them.

Each run looks for the plan that fits its catalog, its scope and the present types of its variables.
"""
from phantomdb.core._ext.support cimport is_inline, require_thread


cdef class PlanFields:
    """The stub says what the fields mean."""

    def __init__(self, FrameFields frame not None):
        self.version, self.scope, self.types = frame.catalog().version, frame.scope(), []

    cpdef bint fits(self, FrameFields frame) except -1:
        if self.scope is not (scope := frame.scope()) and self.scope != scope:
            return False
        for slot, type_ in self.types:
            if (own := frame.types[slot]) is not type_ and (own != type_ or own.name != type_.name):
                return False
        return True


cdef class StatementRuns:
    cpdef PlanFields _plan(self, FrameFields frame):
        cdef PlanFields planned
        version = frame.catalog().version
        for planned in self._plans:
            if planned.version == version and PlanFields.fits(planned, frame):
                return planned
        return self._new_plan(frame, None)

    cpdef tuple run(self, FrameFields frame):
        if not self._is_planned:
            return self._run_unplanned(frame)
        result, planned = self._run(frame, self._plan(frame))
        return result, (<PlanFields> planned).row

    cpdef tuple _run(self, FrameFields frame, PlanFields planned):
        cdef dict mismatches = None
        session = frame.session
        call_stack = session.call_stack
        while True:
            bound, arguments = planned.bound, planned.arguments.value(frame.values)
            if planned.is_volatile:
                call_stack.volatile_steps += 1
            if call_stack.read_relations is not None:
                call_stack.read_relations.update(bound.used)
            try:
                if not bound.fields or frame.sql.has_known_fields(bound):
                    return bound.execute(session, arguments), planned
            except self.REBINDING as error:
                mismatches = self._counted(error, mismatches)
            planned = self._new_plan(frame, mismatches)


cdef class ExpressionRuns(StatementRuns):
    def value(self, FrameFields frame not None):
        return self.compute(frame)

    def holds(self, FrameFields frame not None):
        return self.is_true(frame)

    cdef tuple compute(self, FrameFields frame):
        cdef PlanFields planned
        if self._slot >= 0:
            type_ = frame.types[self._slot]
            return frame.values[self._slot], self._unknown if type_ is None else type_
        if self._is_null:
            return None, self._unknown
        planned = StatementRuns._plan(self, frame)
        if planned.evaluate is None:
            return self._value_of_query(frame, planned)
        if not planned.is_brief and is_inline():
            planned.is_brief = planned.may_run_inline() or require_thread()
        if planned.needs_context:
            return self._value_in_context(frame, planned), planned.type
        return planned.evaluate.value(frame.values), planned.type

    cdef bint is_true(self, FrameFields frame) except -1:
        value, type_ = self.compute(frame)
        return (value if value is None or type(value) is bool else self._as_boolean(value, type_)) is True
