# Expressions over a row, as trees of objects that other extensions call without going through Python.
cimport cython
from cpython.object cimport PyObject

cdef class RowExpression:
    # The value for `row`, a list, a tuple or another sequence.
    cdef object value(self, object row)

cdef class ColumnValue(RowExpression):
    cdef readonly Py_ssize_t position

cdef class Constant(RowExpression):
    cdef readonly object constant

@cython.final
cdef class EvaluationContext:
    cdef public object parameters, subquery, rows
    cdef readonly dict kept
    cpdef end_run(self)

cdef struct ParameterRule:
    PyObject *value_class            # exactly this one; NULL: any
    bint is_free
    int bits
    int zone                         # 1: a timestamp must have a time zone; 0: it must not; -1: not checked

@cython.final
cdef class ParameterTypes:
    cdef list value_classes
    cdef list takers
    cdef public bint is_trusting     # the caller knows the types, so nothing is tested
    cdef Py_ssize_t count
    cdef ParameterRule *rules
    # The parameters to use; None: they do not fit.
    cdef object values(self, object parameters)

# The values of the expressions for a row.
cdef tuple computed(tuple expressions, object row)
# Whether a row passes CHECK constraints: NULL counts as passing.
cdef bint none_is_false(tuple tests, object row) except -1
