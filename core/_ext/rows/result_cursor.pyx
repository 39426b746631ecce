"""The calls of a DB-API cursor that come with every statement. phantomdb/dbapi_connection.py has the others."""


cdef class ResultCursor:
    """Its subclass has `_refuse()`, `_rows()` and `_raise(error)`."""

    cdef public object connection, _result, rowcount, arraysize
    cdef public bint _is_closed
    cdef object __weakref__

    def __init__(self, connection):
        self.connection, self.rowcount, self.arraysize = connection, -1, 1

    @property
    def description(self):
        """(name, type, None, None, precision, scale, None) of each column; None for a statement without rows."""
        cdef object result = self._result
        cdef Py_ssize_t i
        cdef list columns
        if result is None:
            return None
        names = result.names
        if not names and result._source is None:
            return None
        types, columns = result.types, []
        for i in range(len(names)):
            type_ = types[i]
            columns.append((names[i], type_, None, None, type_.precision, type_.scale, None))
        return columns

    def execute(self, operation, parameters=()):
        """Runs a statement and returns the cursor. Raises the errors of PEP 249."""
        cdef object connection = self.connection
        if self._is_closed or connection._database is None:
            self._refuse()
        self._result, self.rowcount = None, -1
        try:
            if connection._autocommit or (connection._history is None and connection._session.all_rows is not None):
                result = connection._sql.execute(operation, parameters)
            else:
                result = connection._run(operation, parameters)
        except Exception as error:
            self._raise(error)
            raise
        self._result, self.rowcount = result, result.row_count
        return self

    def fetchall(self):
        """The rows that are left."""
        cdef object result = self._result
        if result is None or not result.names or self.connection._database is None:
            result = self._rows()
        try:
            return result.fetchall()
        except Exception as error:
            self._raise(error)
            raise

    def close(self):
        """Closing twice is fine."""
        self._result, self._is_closed = None, True
