"""The variables of a routine as the parameters of one of its statements (frontends/sql/routines/embedded.py)."""
cimport cython

from phantomdb.query._ext.values cimport RowExpression

WHOLE, IS_NULL = -1, -2              # instead of the position of a field


@cython.final
cdef class Arguments(RowExpression):
    """From the values of a frame to the list of the parameters, or to the value of `expression` over that list."""

    cdef tuple inputs
    cdef RowExpression expression

    def __init__(self, inputs, RowExpression expression=None):
        self.inputs, self.expression = tuple([(slot, field) for slot, field in inputs]), expression

    cdef object value(self, object row):
        cdef list arguments = []
        cdef Py_ssize_t position
        for slot, field in self.inputs:
            value, position = row[slot], field
            arguments.append(value if position == -1 else value is None if position == -2 else value and value[field])
        return arguments if self.expression is None else self.expression.value(arguments)
