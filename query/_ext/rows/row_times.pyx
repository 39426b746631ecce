"""now(): what most defaults and triggers compute for each row.

`context` gives the statement's context (query/context.py), or None.
"""
cimport cython

from phantomdb.query._ext.values cimport RowExpression


@cython.final
cdef class TransactionTime(RowExpression):
    """The start of the transaction."""

    cdef object context, function

    def __init__(self, context, function):
        self.context, self.function = context, function

    cdef object value(self, object row):
        running = self.context()
        return self.function() if running is None else running.now
