# The keys of a set of intents that have left memory: runs (runs.pxd) of keys without values.
#
#   position   1 ......... 65536 | 65537 ..... 131072 | 131073 ...
#              a run               a run                ReadSet.keys
#
# A key's timestamp in its run is its position in the order of adding, so a savepoint is a number, as in memory.
# All functions but spill_write() require the lock that guards the set.
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t


cdef struct SpilledKeys:             # what ReadSet.spilled points to
    Runs runs                        # of each, the positions up to Run.last count
    uint64_t count
    uint64_t version                 # no other set has had it, and each cut changes it
    size_t failed_bytes              # what the set took when a spill last failed

cdef struct Spill:                   # a private copy of a set, from which a run is written without the lock
    char *arena
    ReadKey *keys
    size_t key_count
    SpilledKeys spilled

# 1: the key is among them. A failed read gives its status.
cdef int spilled_has_key(const ReadSet *keys, const char *key, size_t key_size, uint64_t hash_value) noexcept nogil
# The same for any key in [start, stop); `stop` NULL: to the end.
cdef int spilled_has_key_in(const ReadSet *keys, const char *start, size_t start_size, const char *stop,
                            size_t stop_size) noexcept nogil
# Keeps the first `count` spilled keys.
cdef void spilled_cut(ReadSet *keys, uint64_t count) noexcept nogil
cdef void spilled_free(ReadSet *keys) noexcept nogil

# Whether the keys in memory take more than `bytes_max`. After a failed spill they must first double.
cdef bint spill_is_due(const ReadSet *keys, size_t bytes_max) noexcept nogil
# The steps of a spill. After a failure, or if the set changes in between, the keys stay in memory.
cdef int spill_begin(Spill *spill, ReadSet *keys) noexcept nogil
cdef int spill_write(Spill *spill, const RunFolder *folder) noexcept nogil
cdef void spill_install(Spill *spill, ReadSet *keys) noexcept nogil
cdef void spill_free(Spill *spill) noexcept nogil

cdef inline uint64_t spilled_count(const ReadSet *keys) noexcept nogil:
    return 0 if keys.spilled == NULL else (<const SpilledKeys *> keys.spilled).count
