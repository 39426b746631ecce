# Finds range tombstones by key. Each TRUNCATE and DROP leaves some for the time of the retention, so a suite of tests
# piles up thousands, as does a queue that is trimmed by ranges, and no read may go through them all.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t


cdef struct TombstoneIndex           # immutable; of the first entries of an array, which its owner passes to each call

# A key range in which the newest tombstone is the same for all keys, so that a scan need not search for each.
cdef struct Fragment:
    const char *start                # NULL: open; the keys are borrowed from tombstones
    size_t start_size
    const char *stop                 # NULL: open
    size_t stop_size
    uint64_t ts                      # 0: no tombstone covers it

cdef struct TombstoneSearch:         # for those with after < ts <= snapshot that meet a range
    const char *start                # NULL: open
    size_t start_size
    const char *stop                 # NULL: open
    size_t stop_size
    bint includes_stop
    uint64_t after
    uint64_t snapshot
    int wants
    RangeTombstone *found            # the caller frees it, also after a failure; the keys are borrowed
    size_t count
    size_t capacity
    Fragment fragment

cdef enum:                           # what a search wants
    WANTS_ANY = 0                    # only whether there is one
    WANTS_NEWEST = 1                 # the `fragment` around one key: see fragment_search()
    WANTS_ALL = 2                    # in `found`

cdef inline TombstoneSearch tombstone_search(const char *start, size_t start_size, const char *stop, size_t stop_size,
                                             uint64_t after, uint64_t snapshot, int wants) noexcept nogil:
    cdef TombstoneSearch search
    search.start, search.start_size, search.stop, search.stop_size = start, start_size, stop, stop_size
    search.includes_stop, search.after, search.snapshot, search.wants = False, after, snapshot, wants
    search.found, search.count, search.capacity = NULL, 0, 0
    search.fragment = Fragment(NULL, 0, NULL, 0, 0)
    return search

# A search for the newest tombstone over `key` that `snapshot` sees. It cannot fail, and may go through several arrays.
cdef inline TombstoneSearch fragment_search(const char *key, size_t key_size, uint64_t snapshot) noexcept nogil:
    cdef TombstoneSearch search = tombstone_search(key, key_size, key, key_size, 0, snapshot, WANTS_NEWEST)
    search.includes_stop = True
    return search

cdef inline bint fragment_ends_before(const Fragment *fragment, const char *key, size_t key_size) noexcept nogil:
    return fragment.stop != NULL and compare_keys(fragment.stop, fragment.stop_size, key, key_size) <= 0

cdef inline bint fragment_starts_behind(const Fragment *fragment, const char *key, size_t key_size) noexcept nogil:
    return fragment.start != NULL and compare_keys(fragment.start, fragment.start_size, key, key_size) > 0

# An index for an array that has grown to `count` entries: `index` itself, which may be NULL, or a new one that owns it.
# Readers of `index` are not disturbed. Without memory for a new one searches are slower, but still right.
cdef TombstoneIndex *tombstone_index_extend(TombstoneIndex *index, const RangeTombstone *tombstones,
                                            uint32_t count) noexcept nogil
# For a copy of the array, without sorting again; NULL if there is no memory.
cdef TombstoneIndex *tombstone_index_copy(const TombstoneIndex *index) noexcept nogil
cdef void tombstone_index_free(TombstoneIndex *index) noexcept nogil
# Searches an array with at least the entries that `index` was made for. 1: WANTS_ANY has found one; else 0 or a status.
cdef int tombstones_find(const TombstoneIndex *index, const RangeTombstone *tombstones, size_t count,
                         TombstoneSearch *search) noexcept nogil
