# Has anything that a transaction relied on changed since its snapshot?
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Gaps
from phantomdb.core._ext.storage.tree cimport View

# What a commit must check under the commit lock.
cdef struct Validation:
    uint64_t since                   # the transaction's snapshot
    ReadSet *reads                   # serializable: what it read. NULL: nothing to check
    bint written_keys                # snapshot isolation: the keys it writes
    Intents *own                      # "read committed": the transaction's own intents, or NULL
    uint64_t term                    # Quorum.term when the transaction began; 0 without a quorum

# Inside the guard. 0, CONFLICT, or BUSY if it needs the disk but may not block. `sharding`: Engine.sharding.
cdef int validate(View *view, Gaps *gaps, const Intents *intents, const void *sharding, const Validation *validation,
                  const char *payload, size_t size, bint may_block) noexcept nogil
