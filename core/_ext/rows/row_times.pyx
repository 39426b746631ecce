"""now(), and its conversion to a timestamp without a zone: what most defaults and triggers compute for each row.

`context` gives the statement's context (core/context.py), or None. All but the common case goes to `function`.
"""
cimport cython
from cpython.datetime cimport (datetime, datetime_day, datetime_hour, datetime_microsecond, datetime_minute,
                               datetime_month, datetime_new, datetime_second, datetime_tzinfo, datetime_year, get_utc,
                               import_datetime)

from .row_expressions cimport RowExpression

import_datetime()


@cython.final
cdef class TransactionTime(RowExpression):
    """The start of the transaction."""

    cdef object context, function

    def __init__(self, context, function):
        self.context, self.function = context, function

    cdef object value(self, object row):
        running = self.context()
        return self.function() if running is None else running.now


@cython.final
cdef class LocalTime(RowExpression):
    """What clocks in the session's zone show at a moment."""

    cdef object context, function
    cdef RowExpression moment

    def __init__(self, context, function, RowExpression moment not None):
        self.context, self.function, self.moment = context, function, moment

    cdef object value(self, object row):
        cdef object moment = self.moment.value(row)
        if type(moment) is not datetime or datetime_tzinfo(moment) is not get_utc() or (
                running := self.context()) is None or running.timezone != "UTC":
            return self.function(moment)
        return datetime_new(datetime_year(moment), datetime_month(moment), datetime_day(moment), datetime_hour(moment),
                            datetime_minute(moment), datetime_second(moment), datetime_microsecond(moment), None)
