# Checks whether the keys of new rows are free; if they come in order, one lookup serves many.
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport Buffer
from phantomdb.query._ext.rows cimport WrittenKeys

cdef class FreeKeys:                 # of the rows that one call adds to a table
    cdef Buffer last                 # whole key of the row before; empty: there is none
    cdef Buffer next_taken           # the next existing key at or after `last`; all before it are free
    cdef bint has_looked_up          # `next_taken` is valid; if it is empty, all keys are free
    cdef uint32_t in_order           # rows since one came out of order, or a lookup did not pay off
    cdef uint32_t served             # rows that the last lookup has served
    cdef bint has_served             # a lookup has shown keys to be free, which WrittenKeys then lacks
    cdef int64_t last_number
    cdef bint is_run                 # `last` is the end of the range of the read set at run_index
    cdef size_t run_index
    cdef uint64_t reads_epoch        # of run_index
    # As is_taken(). `number`: the key's only value, where that is a whole number; else `has_number` is False.
    cdef bint is_taken(self, TransactionCore core, const char *key, size_t key_size, int64_t number, bint has_number,
                       WrittenKeys *written) except -1
    cdef int look_up(self, TransactionCore core, const char *key, size_t key_size) except -1
    cdef int remember(self, TransactionCore core, const char *key, size_t key_size, bint follows) except -1
