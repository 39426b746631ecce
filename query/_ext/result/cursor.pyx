"""The calls of a DB-API cursor that come with every statement. phantomdb/dbapi/connection.py has the others."""
cimport cython
from cpython.object cimport PyObject

from copy import deepcopy
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from uuid import UUID

cdef enum:
    MAX_STATEMENTS = 1000
    MAX_ROWS = 1000                  # of a result that is kept for comparison


cdef inline bint has_names(ResultFields result) except -1:
    return len(<tuple> result.names) != 0 if type(result.names) is tuple else bool(result.names)


cdef frozenset IMMUTABLE = frozenset((type(None), bool, int, float, str, bytes, Decimal, date, datetime, time,
                                      timedelta, UUID))


cpdef object copied(value):
    """A deep copy of parameters or rows, which the program may change later. Raises TypeError for what cannot be
    copied, such as a file, and for a data frame, which may be large."""
    kind = type(value)
    if kind in IMMUTABLE:
        return value
    if kind is tuple:
        for item in <tuple> value:
            if type(item) not in IMMUTABLE:
                return tuple([copied(one) for one in <tuple> value])
        return value
    if kind is list:
        return [copied(item) for item in <list> value]
    if kind is dict:
        return {key: copied(item) for key, item in (<dict> value).items()}
    if kind is memoryview:
        return value.tobytes()
    if hasattr(kind, "__arrow_c_stream__"):
        raise TypeError("a data frame is not copied")
    return deepcopy(value)


cdef class KeptCalls:
    """The base of History (phantomdb/dbapi/repetition.py), which has `recovered(error, call)`."""

    cdef public list calls

    cpdef object run(self, execute, operation, parameters):
        try:
            result = execute(operation, parameters)
        except BaseException as error:
            result = self.recovered(error, partial(execute, operation, parameters))
        if self.calls is not None and len(self.calls) < MAX_STATEMENTS and (type(result) is int or (
                (<ResultFields?> result)._source is None and (<ResultFields> result).row_count <= MAX_ROWS)):
            try:
                rows = None if type(result) is int else copied((<ResultFields> result)._rows)
                self.calls.append((execute, operation, copied(parameters), result, rows))
            except Exception:                            # whatever a class's own copying raises
                self.calls = None
        else:
            self.calls = None
        return result


@cython.auto_pickle(True)            # for copy.copy()
cdef class ResultCursor:
    """Its subclass has `_refuse()`, `_rows()` and `_raise(error)`."""

    cdef readonly object connection
    cdef public ResultFields _result
    cdef public object rowcount, arraysize
    cdef public bint _is_closed
    cdef object __weakref__

    def __init__(self, connection not None):
        self.connection, self.rowcount, self.arraysize = connection, -1, 1

    @property
    def description(self):
        """(name, type, None, None, precision, scale, None) of each column; None for a statement without rows."""
        cdef ResultFields result = self._result
        if result is None or (result._source is None and not has_names(result)):
            return None
        if result.described:
            return result.described[:]
        columns = [(name, type_, None, None, type_.precision, type_.scale, None)
                   for name, type_ in zip(result.names, result.types)]
        if result.described is not None:
            result.described[:] = columns
        return columns

    def execute(self, operation, parameters=()):
        """Runs a statement and returns the cursor. Raises the errors of PEP 249."""
        cdef ResultFields result
        connection = self.connection
        if self._is_closed or connection is None or connection._database is None:
            self._refuse()
        recycle(<PyObject *> self._result)
        self._result, self.rowcount = None, -1
        try:
            sql, history = connection._sql, None
            if not connection._autocommit:
                if not connection._session.in_transaction:
                    connection._begin_for(operation)
                history = connection._history
            if history is not None:
                result = (<KeptCalls?> history).run(sql.execute_stored, operation, parameters)
            elif isinstance(sql, TextRuns):
                result = (<TextRuns> sql).run_text(operation, parameters)
            else:
                result = sql.execute_stored(operation, parameters)
        except Exception as error:
            self._raise(error)
            raise
        self._result, self.rowcount = result if result.is_plain else result.for_programs(), result.row_count
        return self

    def fetchall(self):
        """The rows that are left."""
        cdef ResultFields result = self._result
        if result is None or self.connection is None or not has_names(result) or self.connection._database is None:
            result = self._rows()
        try:
            return result.fetchall()
        except Exception as error:
            self._raise(error)
            raise

    def close(self):
        """Closing twice is fine."""
        self._result, self._is_closed = None, True
