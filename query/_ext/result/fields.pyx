"""The base of Result (query/result): what each statement needs to make one, and to hand out its rows."""
cimport cython
from cpython.object cimport PyTypeObject

from importlib import import_module

cdef object _plain_types = None      # the latest that were found plain; a statement's results share their tuple
cdef object _converted = None
cdef ResultFields _spare = None      # to make and free one would be a twentieth of a read by key


@cython.auto_pickle(True)            # users copy and pickle results
cdef class ResultFields:
    """Its subclass has `_all()`."""

    def __init__(self, names=(), types=(), _rows=None, _source=None, tag="", row_count=-1, _at=0):
        self.names, self.types, self._rows, self._source = names, types, _rows, _source
        self.tag, self.row_count, self._at, self._part = tag, row_count, _at, ()

    cpdef list fetchall(self):
        """The rows not yet fetched."""
        cdef object rows = self._all() if self._rows is None else self._rows
        cdef Py_ssize_t at = self._at
        self._at = len(rows)
        return (<list> rows)[at:] if type(rows) is list else list(rows[at:])

    def for_programs(self):
        """The result with the Python classes of its data types: query/result/converted.py."""
        global _converted
        if self.is_plain or are_plain(self.types):
            return self
        if _converted is None:
            _converted = import_module("phantomdb.query.result.converted").converted
        return _converted(self)


cdef class TextRuns:
    cdef object run_text(self, text, parameters):
        raise NotImplementedError


cdef ResultFields new_result(type kind):
    global _spare
    cdef ResultFields result = _spare
    if type(result) is not kind:
        return (<PyTypeObject *> kind).tp_new(kind, <PyObject *> (), NULL)
    _spare, result._at = None, 0
    return result


cdef extern from "Python.h":
    Py_ssize_t references_of "Py_REFCNT"(PyObject *value) noexcept


cdef void recycle(PyObject *result) noexcept:
    global _spare
    if result != <PyObject *> None and references_of(result) == 1 and (<ResultFields> result)._source is None:
        (<ResultFields> result)._rows = None
        _spare = <ResultFields> result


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
