"""The results of a STABLE function within one run, by its arguments (query/plans/repeated_calls.py)."""
cimport cython

from datetime import date as _date
from uuid import UUID as _UUID

from phantomdb.query._ext.values cimport RowExpression

cdef enum:
    ENTRY_BYTES = 200                # without the contents of texts

# No function can tell two equal values of one of these classes apart, as it can 1.0 and 1.00, or 0.0 and -0.0.
cdef frozenset EXACT = frozenset({int, str, bool, bytes, _UUID, _date, type(None)})
cdef object UNKNOWN = object()


cpdef tuple exact_key(values):
    cdef list key = []
    for value in values:
        if type(value) not in EXACT:
            return None
        key.append(value)
        key.append(type(value))
    return tuple(key)


cdef inline Py_ssize_t text_size(value) except -1:
    return len(value) if isinstance(value, (str, bytes)) else 0


@cython.final
cdef class _Results:
    cdef dict by_key
    cdef Py_ssize_t size
    cdef object counter

    def __cinit__(self, counter):
        self.by_key, self.counter = {}, counter

    cdef int add(self, tuple key, result, Py_ssize_t most_bytes) except -1:
        cdef Py_ssize_t size = ENTRY_BYTES + text_size(result)
        for value in key:
            size += text_size(value)
        if self.size + size > most_bytes:
            self.by_key, self.size = {}, 0
        self.by_key[key] = result
        self.size += size
        return 0


@cython.final
cdef class KeptCall(RowExpression):
    """The stub says what the arguments mean."""

    cdef object function, find_counter
    cdef tuple arguments, varying
    cdef dict kept
    cdef bint is_strict
    cdef Py_ssize_t most_bytes

    def __init__(self, function, arguments, varying, bint is_strict, dict kept not None, Py_ssize_t most_bytes,
                 find_counter):
        self.function, self.varying, self.is_strict = function, tuple(varying), is_strict
        self.arguments = tuple([<RowExpression?> argument for argument in arguments])
        self.kept, self.most_bytes, self.find_counter = kept, most_bytes, find_counter

    cdef object value(self, object row):
        cdef list values = [(<RowExpression> argument).value(row) for argument in self.arguments]
        cdef _Results results
        if self.is_strict:
            for value in values:
                if value is None:
                    return None
        cdef tuple key = exact_key([values[position] for position in self.varying])
        if key is None:
            return self.function(*values)
        if (results := self.kept.get(self)) is None:
            results = self.kept[self] = _Results(self.find_counter())
        if results.counter is None:
            return self.function(*values)
        result = results.by_key.get(key, UNKNOWN)
        if result is UNKNOWN:
            before = results.counter.volatile_steps
            result = self.function(*values)
            # The size of a container is not known at a glance, and a caller may change it.
            if before == results.counter.volatile_steps and not isinstance(result, (list, tuple, dict)):
                results.add(key, result, self.most_bytes)
        return result
