"""The base of Result (core/query/result): what each statement needs to make one, and to hand out its rows."""
cimport cython

from importlib import import_module

cdef object _plain_types = None      # the latest that were found plain; a statement's results share their tuple
cdef object _converted = None


@cython.auto_pickle(True)            # users copy and pickle results
cdef class ResultFields:
    """Its subclass has `_all()`."""

    cpdef list fetchall(self):
        """The rows not yet fetched."""
        cdef object rows = self._all() if self._rows is None else self._rows
        cdef Py_ssize_t at = self._at
        self._at = len(rows)
        return (<list> rows)[at:] if type(rows) is list else list(rows[at:])

    def for_programs(self):
        """The result with the Python classes of its data types: core/query/result/converted.py."""
        global _converted
        if self.is_plain or are_plain(self.types):
            return self
        if _converted is None:
            _converted = import_module("phantomdb.core.query.result.converted").converted
        return _converted(self)


cdef bint are_plain(types) except -1:
    global _plain_types
    if types is _plain_types:
        return True
    for type_ in types:
        while type_.element is not None:
            type_ = type_.element
        if not type_.is_primitive:
            return False
    _plain_types = types
    return True
