# What row_locks.pyx does to the intents of one transaction. The last two need the engine's commit_mutex.
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage.concurrency cimport Intents

cdef uint32_t bit_of(int row_mode) except 0                 # from a RowMode to FOR_UPDATE and the like
cdef Intents *intents_of(TransactionCore core, uint64_t number) except NULL   # it makes them if there are none
cdef tuple marks_of(const Intents *intents)
cdef int return_to(Intents *intents, tuple marks) except -1
cdef void unlock(Intents *intents, const char *key, size_t key_size, uint32_t mode) noexcept nogil
