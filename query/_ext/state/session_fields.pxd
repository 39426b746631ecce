# The fields that each direct run reads; see session_fields.pyx.
from phantomdb.query._ext.rows cimport RowsFields

cdef class SettingsFields:
    cdef public object values, default_isolation, only_executor, statement_timeout_s

cdef class TransactionFields:
    cdef public RowsFields rows
    cdef public object stored_version
    cdef public bint is_read_only, is_failed, has_queried, is_admins

cdef class CallStackFields:
    cdef public Py_ssize_t depth
    cdef public bint is_enclosed
    cdef public object reads

cdef class SessionFields:
    cdef public SettingsFields settings
    cdef public TransactionFields transaction_state
    cdef public CallStackFields call_stack
    cdef public BackendFields backend
    cdef public object identity, scope
