"""The locks that a transaction of another node asks for (locking.pxd)."""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.concurrency cimport (intents_cover, intents_holder_for, read_set_begin_range,
                                                      read_set_flag_key, read_set_key, read_set_range,
                                                      read_set_range_count)
from phantomdb.core._ext.storage.transactions cimport unlock

PREPARED = <uint64_t> 1 << 63


cdef inline size_t key_count(const ReadSet *keys) noexcept nogil:
    return 0 if keys == NULL else keys.key_count


cdef uint64_t holder_of_locks(const Intents *first, const Intents *own, const ReadSet *keys,
                              const ReadSet *ranges, bint are_locked) noexcept nogil:
    cdef const Intents *other = first
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value, holder = 0
    cdef uint32_t hash_prefix
    cdef bint is_met
    for i in range(key_count(keys)):
        read_set_key(keys, i, &key, &key_size, &hash_value, &hash_prefix)
        holder = holder or intents_holder_for(first, own, key, key_size, keys.keys[i].flags)
    while other != NULL and holder == 0:
        is_met = other.number == PREPARED or (are_locked and other != own)
        for i in range(read_set_range_count(ranges) if is_met else 0):
            read_set_range(ranges, i, &key, &key_size, &stop, &stop_size)
            if intents_cover(other, key, key_size, stop, stop_size):
                return other.number
        other = other.next
    return holder


cdef int copy_locks(Intents *intents, const ReadSet *keys) noexcept nogil:
    cdef const char *key
    cdef size_t key_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef int status = 0
    for i in range(key_count(keys)):
        read_set_key(keys, i, &key, &key_size, &hash_value, &hash_prefix)
        status = status or read_set_flag_key(intents.locked, key, key_size, hash_value, hash_prefix, keys.keys[i].flags)
    return status


cdef void unlock_keys(Intents *intents, const ReadSet *keys) noexcept nogil:
    cdef const char *key
    cdef size_t key_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    for i in range(key_count(keys)):
        read_set_key(keys, i, &key, &key_size, &hash_value, &hash_prefix)
        unlock(intents, key, key_size, keys.keys[i].flags)


cdef int lock_ranges(Intents *intents, const ReadSet *ranges, bint keeps) noexcept nogil:
    cdef const char *start
    cdef const char *stop
    cdef size_t start_size, stop_size, i, index
    cdef int status = 0
    if not keeps:
        intents.locked.range_count = 0
    for i in range(read_set_range_count(ranges)):
        read_set_range(ranges, i, &start, &start_size, &stop, &stop_size)
        status = status or read_set_begin_range(intents.locked, start, start_size, stop, stop_size, &index)
    return status
