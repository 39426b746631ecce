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
    # Of a transaction in several groups, which may be decided elsewhere at any moment (core/_ext/spread/):
    bint is_committing               # nobody who has read what it writes may commit now
    bint is_optimistic               # it was prepared without waiting for the claims on what it has read
    uint64_t prepared_ts             # readers from here on wait for its writes; 0: none do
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
# The same for reads, against the writes of those that are committing.
cdef int claims_check_reads(const Claims *first, const Claims *own, const ReadSet *reads) noexcept nogil
# Whether one transaction has an exclusive claim on a key (`stop` NULL), or on something in [key, stop).
cdef bint claims_cover(const Claims *claims, const char *key, size_t key_size, const char *stop,
                       size_t stop_size) noexcept nogil
# The number of the transaction, other than `own`, that holds a key; 0: none.
cdef uint64_t claims_holder(const Claims *first, const Claims *own, const char *key, size_t key_size) noexcept nogil
