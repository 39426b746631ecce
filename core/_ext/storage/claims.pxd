# Claims: the locks of open transactions at "read committed", which keep others from committing conflicting writes.
#
#   transaction 17    exclusive    keys that nobody else may write, and ranges in which nothing may change
#                     referenced   keys that nobody else may delete: parents of foreign keys
#                     shared       its reads, if it locks them: others may read these keys but not write them
#
# Each statement of such a transaction is validated when it ends, and then claims its writes and the reads that they
# depend on. So nothing is left to validate at the commit, and the commit cannot be refused.
#
# Guarded by the engine's commit_mutex.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from .read_set cimport ReadSet

cdef struct Claims:                  # of one transaction
    uint64_t number                  # of the transaction; not 0
    ReadSet *exclusive
    ReadSet *referenced
    ReadSet *shared
    bint locks_reads                 # `shared` has all its reads, and `referenced` is empty
    Claims *next
    bint is_listed                   # they are in the engine's list

cdef Claims *claims_new(uint64_t number) noexcept nogil                        # NULL: no memory
cdef void claims_free(Claims *claims) noexcept nogil                           # NULL is fine
# Adds a statement's writes (batch.pxd) and validated reads. CONFLICT, as for claims_check(), if the statement locks a
# key that another transaction in the list at `first` has written; nothing is added then.
cdef int claims_add(const Claims *first, Claims *claims, const ReadSet *reads, const char *payload, size_t size
                    ) noexcept nogil
# CONFLICT if an operation violates the claims of a transaction other than `own` in the list at `first`. The error
# detail's offset is then that transaction's number.
cdef int claims_check(const Claims *first, const Claims *own, const char *payload, size_t size) noexcept nogil
# The number of the transaction, other than `own`, that holds a key; 0: none.
cdef uint64_t claims_holder(const Claims *first, const Claims *own, const char *key, size_t key_size) noexcept nogil
