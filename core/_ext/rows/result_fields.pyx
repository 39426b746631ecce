"""The base of Result (core/query/result): what each statement needs to make one, and to hand out its rows."""
cimport cython


@cython.auto_pickle(True)            # users copy and pickle results
cdef class ResultFields:
    """Its subclass has `_all()`."""

    cpdef list fetchall(self):
        """The rows not yet fetched."""
        cdef object rows = self._all() if self._rows is None else self._rows
        cdef Py_ssize_t at = self._at
        self._at = len(rows)
        return (<list> rows)[at:] if type(rows) is list else list(rows[at:])
