# BEGIN, COMMIT and ROLLBACK of a session; see session_transactions.pyx.
from ..storage.transactions.key_transaction cimport KeyTransactionFields
from .session_fields cimport RowsFields, SessionFields

cdef class SessionTransactions(SessionFields):
    cdef int begin_at(self, object isolation, object read_only, bint is_optimistic) except -1
    cdef int open(self, object isolation, bint is_optimistic) except -1
    cdef RowsFields start(self, KeyTransactionFields transaction)
    cdef int commit_open(self) except -1
    cdef int roll_back_open(self) except -1
    cdef int end(self, bint is_committed) except -1

# Commits outside the budget of the thread, since a commit must not fail halfway.
cdef int commit_whole(KeyTransactionFields transaction) except -1
