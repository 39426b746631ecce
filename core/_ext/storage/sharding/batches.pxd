# Reads and writes as batches (batch.pxd), the form in which they travel. A read of a key is a delete, a read of a range
# a range delete. A key with other flags than READ_VALUE, or with a lock, is a put of two bytes: its flags, and the
# modes of its lock.
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport Operation
from phantomdb.core._ext.storage.concurrency cimport ReadSet
from phantomdb.core._ext.storage.sstable cimport HeapBuffer

cdef int add_operation(HeapBuffer *out, int kind, uint32_t hash_prefix, const char *key, size_t key_size,
                       const char *value, size_t value_size) noexcept nogil
cdef int add_reads(HeapBuffer *out, const ReadSet *reads, bint with_keys) noexcept nogil
cdef int add_locks(HeapBuffer *out, const ReadSet *locked) noexcept nogil
# operation_get() for bytes from another node: it raises if they are malformed, or point into a value file.
cdef const char *next_operation(const char *p, const char *end, Operation *out) except NULL
# The buffer's bytes, or the exception of a status below 0. It frees the buffer.
cdef bytes take_bytes(HeapBuffer *buffer, int status)
