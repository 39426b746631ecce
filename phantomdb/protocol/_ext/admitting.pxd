# The way of a request through the admission; see admitting.pyx.
cimport cython

from .turn_taking cimport Turn, TurnsFields

@cython.final
cdef class Counters:
    cdef dict tallies                # by series
    cpdef note(self, tuple series, double duration_s)

cdef class ClientFields:
    cdef readonly object _admission, limits, protocol, _awaits_login
    cdef readonly Turn _turn
    cdef public object caller, origin
    cdef public bint is_closed, _is_late
    cdef public Py_ssize_t _requests
    cdef Counters counters
    cdef TurnsFields turns
    cdef set holders                 # of the quota of transactions
    cdef object thread, transaction, stop_timer, memory_bytes, last_caller
    cdef bint has_time_limit, is_reader      # the second is of `last_caller`
    # As run(). `is_known`: the caller's key needs no check.
    cdef object admit(self, route, work, cancellation, kind, may_hold_locks, bint is_known)
    cdef int begin(self, cancellation, kind, may_hold_locks) except -1
    cdef int end(self) except -1
    cdef int count(self, route, status, double duration_s) except -1
    cdef int count_transaction(self, bint is_inside) except -1
