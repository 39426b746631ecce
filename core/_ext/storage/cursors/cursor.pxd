# A cursor over versions in (key ascending, timestamp descending) order: what memtables, tables,
# levels and merges of them have in common. One struct with function pointers, no Python object.
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy, memset

from phantomdb.core._ext.support cimport get_u32, get_u64

cdef extern from *:
    uint32_t bswap32 "__builtin_bswap32"(uint32_t value) noexcept nogil
    uint64_t bswap64 "__builtin_bswap64"(uint64_t value) noexcept nogil

cdef enum:
    KEY_SLACK_BYTES = 8              # this many bytes after a cursor's key are readable, with any content

cdef struct Cursor:
    # the current entry; valid only after a move returned 1. Borrowed until the next move.
    const char *key
    const char *value
    uint32_t key_size
    uint32_t value_size
    uint64_t ts
    int kind
    # moves: 1 = on an entry, 0 = past the end, < 0 = status. They may read from disk.
    int (*seek_first)(Cursor *self) noexcept nogil
    int (*seek_last)(Cursor *self) noexcept nogil
    # first entry with key >= target (so the newest version of that key)
    int (*seek)(Cursor *self, const char *key, size_t key_size) noexcept nogil
    # last entry with key < target (so the oldest version of that key)
    int (*seek_before)(Cursor *self, const char *key, size_t key_size) noexcept nogil
    int (*next)(Cursor *self) noexcept nogil
    int (*previous)(Cursor *self) noexcept nogil
    # forward, past all versions of the current key
    int (*next_key)(Cursor *self) noexcept nogil
    void (*free)(Cursor *self) noexcept nogil          # frees the cursor and all that it owns

# A range tombstone: hides versions with ts < `ts` of keys in [start, stop).
cdef struct RangeTombstone:
    char *start
    char *stop
    uint32_t start_size
    uint32_t stop_size
    uint64_t ts

# The result of a point lookup. `value` is borrowed; each lookup function says for how long.
cdef struct VersionRef:
    int kind
    uint64_t ts
    const char *value
    uint32_t value_size

# Byte order, shorter first. Every search spends its time here, so keys are compared word by word, which is cheaper
# than a call of memcmp. The last word may overlap the one before it.
cdef inline int compare_keys(const char *a, size_t a_size, const char *b, size_t b_size) noexcept nogil:
    cdef size_t common = a_size if a_size < b_size else b_size
    cdef size_t done = 0
    cdef uint64_t x, y
    if common >= 8:
        while True:
            x = get_u64(a + done)
            y = get_u64(b + done)
            if x != y:
                return -1 if bswap64(x) < bswap64(y) else 1
            if done + 8 >= common:
                break
            done = min(done + 8, common - 8)
    elif common >= 4:
        x = <uint64_t> bswap32(get_u32(a)) << 32 | bswap32(get_u32(a + common - 4))
        y = <uint64_t> bswap32(get_u32(b)) << 32 | bswap32(get_u32(b + common - 4))
        if x != y:
            return -1 if x < y else 1
    else:
        while done < common:
            if a[done] != b[done]:
                return -1 if <uint8_t> a[done] < <uint8_t> b[done] else 1
            done += 1
    return (a_size > b_size) - (a_size < b_size)

# The first 8 bytes of a cursor's key, or of a suffix of it, as a number that compares like the bytes. Missing bytes
# count as zeros.
cdef inline uint64_t key_word(const char *key, size_t size) noexcept nogil:
    cdef uint64_t word = bswap64(get_u64(key))
    return word if size >= 8 else word >> (64 - 8 * size) << (64 - 8 * size) if size else 0

# key_word() of a key without KEY_SLACK_BYTES after it.
cdef inline uint64_t bound_word(const char *bound, size_t size) noexcept nogil:
    cdef char first[8]
    memset(first, 0, 8)
    memcpy(first, bound, min(size, <size_t> 8))
    return key_word(first, 8)

# (key, ts descending): < 0 when a comes before b
cdef inline int compare_positions(const Cursor *a, const Cursor *b) noexcept nogil:
    cdef int order = compare_keys(a.key, a.key_size, b.key, b.key_size)
    if order != 0:
        return order
    return (a.ts < b.ts) - (a.ts > b.ts)
