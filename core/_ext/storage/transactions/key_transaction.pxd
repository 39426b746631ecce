# The beginning and the end of a KeyTransaction; see key_transaction.pyx.

cdef class KeyTransactionFields:
    cdef public TransactionCore core
    cdef public HolderFields holder
    cdef public object isolation, term
    cdef public bytes _draft_key
    cdef public bint is_pessimistic, renews, is_holding, is_programs, is_passing, _changes_catalog
    cdef int make_pessimistic(self) except -1
