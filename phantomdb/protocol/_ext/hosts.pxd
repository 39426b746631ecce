# The server as a plug-in's conversation sees it; see hosts.pyx.
from phantomdb.core._ext.rows.rows_fields cimport RowsFields
from phantomdb.core._ext.storage.replicas.replication cimport Replica
from .admitting cimport ClientFields

cdef class HostFields:
    cdef public object ending, _keys, _has_leases, _term
    cdef public Replica _replica
    cdef public object _session
    cdef public ClientFields _client
    cdef readonly object _running
    cdef public set _working
    cdef public Py_ssize_t _generation
    cdef public bint _has_term, _has_request, _is_cancelled
    # Of the open transaction, or None.
    cdef RowsFields rows(self)
    cdef bint may_answer(self, bint has_grant) except -1
    cdef void set_request(self, bint has_request) noexcept
    cdef int follow_transaction(self) except -1
