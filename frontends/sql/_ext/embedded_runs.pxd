# The runs of the statements and expressions in the body of a routine.
from phantomdb.query._ext.values cimport RowExpression


cdef class PlanFields:
    cdef readonly object version, scope
    cdef readonly list types
    cdef public object bound, row, type
    cdef public RowExpression arguments, evaluate
    cdef public bint is_volatile, needs_context
    cdef bint is_brief               # may_run_inline() has said so
    cpdef bint fits(self, FrameFields frame) except -1

cdef class StatementRuns:
    cdef public list _plans
    cdef public bint _is_planned
    cpdef PlanFields _plan(self, FrameFields frame)
    cpdef tuple _run(self, FrameFields frame, PlanFields planned)
    cpdef tuple run(self, FrameFields frame)

cdef class ExpressionRuns(StatementRuns):
    cdef public Py_ssize_t _slot
    cdef public bint _is_null
    cdef public object _unknown
    cdef tuple compute(self, FrameFields frame)
    cdef bint is_true(self, FrameFields frame) except -1
