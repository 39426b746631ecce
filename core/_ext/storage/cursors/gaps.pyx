"""Key ranges that are known to be empty (gaps.pxd)."""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport OwnedBytes, owned_set
from phantomdb.core._ext.support cimport (load_u32, mutex_destroy, mutex_init, mutex_lock, mutex_trylock, mutex_unlock,
                                          store_u32)


cdef Gaps *gaps_new() noexcept nogil:
    cdef Gaps *gaps = <Gaps *> calloc(1, sizeof(Gaps))
    if gaps != NULL:
        mutex_init(&gaps.mutex)
    return gaps


cdef void gaps_free(Gaps *gaps) noexcept nogil:
    if gaps != NULL:
        gaps_clear(gaps)
        mutex_destroy(&gaps.mutex)
        free(gaps)


cdef void gaps_clear(Gaps *gaps) noexcept nogil:
    cdef uint32_t i
    if gaps == NULL or load_u32(&gaps.count) == 0:
        return
    mutex_lock(&gaps.mutex)
    for i in range(gaps.count):
        free(gaps.gaps[i].keys)
    store_u32(&gaps.count, 0)
    mutex_unlock(&gaps.mutex)


cdef void dead_keys_free(DeadKeys *dead) noexcept nogil:
    free(dead.edge.data)
    free(dead.start.data)
    free(dead.stop.data)


cdef inline bint _has(const Gap *gap, const char *key, size_t key_size, uint64_t word) noexcept nogil:
    return (gap.start_word <= word <= gap.stop_word
            and compare_keys(gap.keys, gap.start_size, key, key_size) <= 0
            and compare_keys(key, key_size, gap.keys + gap.start_size, gap.stop_size) < 0)


cdef bint gaps_find(Gaps *gaps, const char *key, size_t key_size, uint64_t snapshot, bint reverse,
                    OwnedBytes *edge) noexcept nogil:
    cdef uint64_t word
    cdef const Gap *gap
    cdef uint32_t i
    cdef bint is_found = False
    if load_u32(&gaps.count) == 0 or not mutex_trylock(&gaps.mutex):
        return False
    word = bound_word(key, key_size)
    for i in range(gaps.count):
        gap = &gaps.gaps[i]
        if gap.since <= snapshot and _has(gap, key, key_size, word):
            if reverse:
                is_found = owned_set(edge, gap.keys, gap.start_size) == 0
            else:
                is_found = owned_set(edge, gap.keys + gap.start_size, gap.stop_size) == 0
            break
    mutex_unlock(&gaps.mutex)
    return is_found


# Overwrites `gap`; False: no memory. The caller holds the lock.
cdef bint _set(Gap *gap, const char *start, size_t start_size, const char *stop, size_t stop_size,
               uint64_t since) noexcept nogil:
    cdef char *keys = <char *> malloc(start_size + stop_size + 8)       # compare_keys reads words
    if keys == NULL:
        return False
    memcpy(keys, start, start_size)
    memcpy(keys + start_size, stop, stop_size)
    gap.keys, gap.since = keys, since
    gap.start_size, gap.stop_size = <uint32_t> start_size, <uint32_t> stop_size
    gap.start_word, gap.stop_word = bound_word(start, start_size), bound_word(stop, stop_size)
    return True


cdef void _put(Gaps *gaps, const char *start, size_t start_size, const char *stop, size_t stop_size,
               uint64_t since) noexcept nogil:
    cdef Gap gap
    cdef uint32_t index = gaps.count
    if compare_keys(start, start_size, stop, stop_size) >= 0 or not _set(&gap, start, start_size, stop, stop_size,
                                                                         since):
        return
    if index == <uint32_t> MAX_GAPS:
        index = gaps.next_victim
        gaps.next_victim = (index + 1) % <uint32_t> MAX_GAPS
        free(gaps.gaps[index].keys)
    else:
        store_u32(&gaps.count, index + 1)
    gaps.gaps[index] = gap


cdef void gaps_cut(Gaps *gaps, const char *key, size_t key_size) noexcept nogil:
    cdef uint64_t word
    cdef Gap old
    cdef OwnedBytes after
    cdef uint32_t i = gaps.count
    if i == 0:
        return
    word = bound_word(key, key_size)
    while i:
        i -= 1
        if not _has(&gaps.gaps[i], key, key_size, word):
            continue
        mutex_lock(&gaps.mutex)
        old = gaps.gaps[i]
        gaps.gaps[i] = gaps.gaps[gaps.count - 1]
        store_u32(&gaps.count, gaps.count - 1)
        after.data, after.capacity = NULL, 0
        if owned_set(&after, key, key_size) == 0:
            after.data[key_size] = 0                        # the next possible key
            _put(gaps, after.data, key_size + 1, old.keys + old.start_size, old.stop_size, old.since)
        if gaps.count < <uint32_t> MAX_GAPS:
            _put(gaps, old.keys, old.start_size, key, key_size, old.since)
        free(after.data)
        free(old.keys)
        mutex_unlock(&gaps.mutex)
        return                                              # gaps are disjoint


cdef void gaps_add(Gaps *gaps, const OwnedBytes *start, const OwnedBytes *stop, uint64_t since) noexcept nogil:
    cdef const char *low = start.data
    cdef const char *high = stop.data
    cdef size_t low_size = start.size, high_size = stop.size
    cdef Gap joined[MAX_GAPS]
    cdef const Gap *gap
    cdef uint32_t i = gaps.count, count = 0
    if compare_keys(low, low_size, high, high_size) >= 0:
        return
    mutex_lock(&gaps.mutex)
    while i:                                                # merge the gaps that touch the new one
        i -= 1
        gap = &gaps.gaps[i]
        if (compare_keys(gap.keys, gap.start_size, high, high_size) > 0
                or compare_keys(low, low_size, gap.keys + gap.start_size, gap.stop_size) > 0):
            continue
        joined[count] = gap[0]
        gap = &joined[count]
        count += 1
        gaps.gaps[i] = gaps.gaps[gaps.count - 1]
        store_u32(&gaps.count, gaps.count - 1)
        since = max(since, gap.since)
        if compare_keys(gap.keys, gap.start_size, low, low_size) < 0:
            low, low_size = gap.keys, gap.start_size
        if compare_keys(gap.keys + gap.start_size, gap.stop_size, high, high_size) > 0:
            high, high_size = gap.keys + gap.start_size, gap.stop_size
    _put(gaps, low, low_size, high, high_size, since)
    for i in range(count):
        free(joined[i].keys)
    mutex_unlock(&gaps.mutex)
