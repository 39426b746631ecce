# What lasts as long as one statement.

cdef class CancellationFields:
    cdef public object deadline
    cdef public bint is_cancelled
    cdef readonly CancellationFields _within
    cdef readonly list _callbacks, _inner
    cdef int begin(self, timeout_s, CancellationFields within) except -1
    cdef int end(self) except -1
    cdef int require_running(self) except -1

cdef class RepetitionFields:
    cdef public object depth
    cdef public Py_ssize_t count
    cdef public bint is_stale, has_new_locks
    cdef readonly object _session, _transaction
    cdef readonly RepetitionFields _outer
    cdef public list _cursors, _locks, _taken, _dropped, _released, _released_before
    cdef readonly dict _dropped_locks
    cdef int begin(self) except -1
    cdef int end(self) except -1
