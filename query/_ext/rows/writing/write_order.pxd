# The order marks of a table that a consumer follows. `key` is the internal key of a row that is about to be written.
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore

cdef int mark_write(TransactionCore core, RowRules rules, const char *key, size_t key_size) except -1
# mark_write() for a DELETE. `stored`: what the transaction sees at the key.
cdef int mark_delete(TransactionCore core, RowRules rules, const char *key, size_t key_size, const char *stored,
                     size_t stored_size) except -1
