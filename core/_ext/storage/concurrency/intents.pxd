# Intents: what an open transaction has written or locked, and others must not change. They are kept in memory beside
# the rows, so that every commit meets them. They hold keys, not values. Whoever is refused learns the number of the
# holder, and waits for it in the lock table (core/storage/locks/).
#
#   transaction 17    exclusive    what it has written: like FOR NO KEY UPDATE
#                     deleted      what of that it has deleted: like FOR UPDATE
#                     referenced   keys that nobody else may delete; the parents of foreign keys: like FOR KEY SHARE
#                     shared       ranges that nobody else may write to; all its reads, if it locks them
#                     locked       what it has asked for: keys with their modes, and the ranges of locked tables
#
# A pessimistic transaction has each statement validated when it ends, and then locks its writes and the
# reads that they depend on. So nothing is left to validate at the commit, and the commit cannot be refused. An
# optimistic transaction has only `locked`.
#
# The keys of `exclusive` and `deleted` spill to disk (spilled_keys.pxd). Where a function has no status to report a
# failed read of these, the key counts as held.
#
# Guarded by the engine's commit_mutex.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.support cimport mutex_t

cdef enum:                           # the modes of a row's lock, as bits
    FOR_KEY_SHARE = 1
    FOR_SHARE = 2
    FOR_NO_KEY_UPDATE = 4
    FOR_UPDATE = 8

cdef struct Intents:                  # of one transaction
    uint64_t number                  # of the transaction; not 0
    ReadSet *exclusive
    ReadSet *deleted
    ReadSet *referenced
    ReadSet *shared
    ReadSet *locked
    uint64_t written_areas           # a bit for each table or index in `exclusive`; several share one
    bint locks_reads                 # `shared` has all its reads, and `referenced` is empty
    bint only_locks                  # it is optimistic: its commit is validated
    # Of a transaction in several groups, which may be decided elsewhere at any moment (core/_ext/storage/sharding/):
    bint is_committing               # nobody who has read what it writes may commit now
    bint is_optimistic               # it was prepared without waiting for the intents on what it has read
    uint64_t prepared_ts             # readers from here on wait for its writes; 0: none do
    Intents *next
    bint is_listed                   # they are in the engine's list

cdef Intents *intents_new(uint64_t number) noexcept nogil                        # NULL: no memory
cdef void intents_free(Intents *intents) noexcept nogil                           # NULL is fine
# Adds a statement's writes (batch.pxd) and validated reads. CONFLICT, as for intents_check(), if another transaction in
# the list at `first` has deleted a key or written to a range that the statement relies on; nothing is added then.
cdef int intents_add(const Intents *first, Intents *intents, const ReadSet *reads, const char *payload, size_t size
                    ) noexcept nogil
# Whether intents_spill() has work, in an engine whose memtables have this size.
cdef bint intents_are_large(const Intents *intents, uint64_t memtable_bytes) noexcept nogil
# Moves the keys of large intents to disk; if that fails, they stay. It takes `mutex` itself, but not while it writes,
# and releases the GIL. It does nothing unless `own` is in the list at `first`, so another thread may free it meanwhile.
# `first` NULL: they are private.
cdef void intents_spill(Intents **first, Intents *own, mutex_t *mutex, const RunFolder *folder,
                        uint64_t memtable_bytes) noexcept nogil
# CONFLICT if an operation violates the intents of a transaction other than `own` in the list at `first`. The error
# detail's offset is then that transaction's number.
cdef int intents_check(const Intents *first, const Intents *own, const char *payload, size_t size) noexcept nogil
# The same for reads: the parents of foreign keys against FOR UPDATE, all against the writes of those that commit.
cdef int intents_check_reads(const Intents *first, const Intents *own, const ReadSet *reads) noexcept nogil
# Whether one transaction has written a key (`stop` NULL), or something in [key, stop).
cdef bint intents_cover(const Intents *intents, const char *key, size_t key_size, const char *stop,
                        size_t stop_size) noexcept nogil
# The modes in which one transaction holds a key, by its locks and by its writes.
cdef uint32_t intents_modes(const Intents *intents, const char *key, size_t key_size,
                            uint64_t hash_value) noexcept nogil
# The number of a transaction, other than `own`, that keeps a key from being locked in `mode`; 0: none.
cdef uint64_t intents_holder_for(const Intents *first, const Intents *own, const char *key, size_t key_size,
                                 uint32_t mode) noexcept nogil
# The number of a transaction, other than `own`, that keeps a key from being written; 0: none.
cdef uint64_t intents_holder(const Intents *first, const Intents *own, const char *key, size_t key_size) noexcept nogil
# Locks a key in `mode`. CONFLICT as for intents_check().
cdef int intents_lock(const Intents *first, Intents *own, const char *key, size_t key_size,
                      uint32_t mode) noexcept nogil
