# One write of a transaction, and whether its key is free.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.transactions cimport TransactionCore

# Hashes of the keys that one call has written. Looking up a key in a transaction's writes requires an index over them.
# A call that began with an empty write set can avoid that: a key whose hash is not here has not been written.
cdef struct WrittenKeys:
    uint64_t *slots                  # 0: free
    size_t size                      # a power of two, or 0
    size_t count

cdef int written_keys_add(WrittenKeys *written, uint64_t hash_value) except -1
# Whether a key that is about to be written exists. The commit validates the answer. `written` may be NULL.
cdef bint is_taken(TransactionCore core, const char *key, size_t key_size, WrittenKeys *written) except -1
# One write (block.pxd has the kinds) at an internal key; a large value goes to the value log.
cdef int add(TransactionCore core, int kind, const char *key, size_t key_size, const char *value,
             size_t value_size) except -1
