# The read by which a foreign key finds its parent.
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore

cdef bint has_parent(TransactionCore core, const char *key, size_t key_size) except -1
