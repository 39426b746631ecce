# A connection whose requests the server's loop answers itself where it can.
from phantomdb.core._ext.sessions.session_fields cimport RowsFields, SessionFields
from .sending cimport Sender

cdef class HostFields:
    cdef public object ending, _keys, _replica, _member, _term
    cdef public SessionFields _session
    cdef public Py_ssize_t _generation
    cdef public bint _has_term
    # Of the open transaction, or None.
    cdef RowsFields rows(self)
    cdef bint may_answer(self, bint has_grant) except -1

cdef class Answering(Sender):
    cdef public HostFields _host
    cdef public object _own_answer, _end_commit
    cdef public bytes _held, _committing
    cdef public Py_ssize_t _fast_count
    cdef public bint _is_busy, _is_ending
    cdef object would_block
    cdef int take_bytes(self, bytes data) except -1
    # The caller of these three holds the mutex. False: the bytes need a thread.
    cdef bint take_at_once(self, bytes data) except -1
    cdef object answer(self, bytes data, bint has_grant)
    cdef int put_answer(self, answer) except -1
