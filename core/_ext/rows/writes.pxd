# One write of a transaction, and whether its key is free.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from ..storage.transaction cimport TransactionCore

# Hashes of the keys that one call has written. To look for a key among all own writes of a transaction costs an index
# over them; a call that began with none knows better: a key with another hash is none of them.
cdef struct WrittenKeys:
    uint64_t *slots                  # 0: free
    size_t size                      # a power of two, or 0
    size_t count

cdef int written_keys_add(WrittenKeys *written, uint64_t hash_value) except -1
# Whether there is something at a key that is to be written now. The commit validates it. `written`: or NULL.
cdef bint is_taken(TransactionCore core, const char *key, size_t key_size, WrittenKeys *written) except -1
# One write (block.pxd has the kinds) at an internal key; a large value goes to the value log.
cdef int add(TransactionCore core, int kind, const char *key, size_t key_size, const char *value,
             size_t value_size) except -1
