# Watermarks: for a range of keys, a timestamp that none of its rows is older than. After all rows of a table have been
# updated or replaced, a scan would otherwise step over each old version until a compaction drops it.
#
#   memtable    a@30 b@30 c@30          a scan reaches the end of the range, and its oldest row was of 20:
#   table       a@20 b@20 c@20 d@20     later scans leave out the last source
#   table       a@10 b@10 c@10 d@10
#
# No write invalidates a watermark, because every later version is newer. A compaction does: it may set timestamps up to
# the engine's `gc_floor_ts` to 0 (retention.pyx).
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.core._ext.support cimport load_u32, mutex_t, mutex_trylock, mutex_unlock, store_u32

cdef enum:
    MOST_WATERMARKS = 16
    WATERMARK_KEY_BYTES = 32         # the bounds of a table or an index are far shorter

cdef struct Watermark:
    uint64_t ts
    uint64_t since                   # it holds for snapshots from this one on
    size_t start_size
    size_t stop_size
    char start[WATERMARK_KEY_BYTES]
    char stop[WATERMARK_KEY_BYTES]

cdef struct Watermarks:
    mutex_t mutex                    # only ever tried: a scan that does not get it reads all sources
    uint32_t count                   # atomic
    uint32_t next_victim
    Watermark items[MOST_WATERMARKS]

# The highest watermark that holds for all of [start, stop) at `snapshot`; 0: there is none.
cdef inline uint64_t watermarks_find(Watermarks *watermarks, const char *start, size_t start_size, const char *stop,
                                     size_t stop_size, uint64_t snapshot) noexcept nogil:
    cdef const Watermark *watermark
    cdef uint64_t ts = 0
    cdef uint32_t i
    if load_u32(&watermarks.count) == 0 or not mutex_trylock(&watermarks.mutex):
        return 0
    for i in range(watermarks.count):
        watermark = &watermarks.items[i]
        if (watermark.ts > ts and watermark.since <= snapshot
                and compare_keys(watermark.start, watermark.start_size, start, start_size) <= 0
                and compare_keys(stop, stop_size, watermark.stop, watermark.stop_size) <= 0):
            ts = watermark.ts
    mutex_unlock(&watermarks.mutex)
    return ts

# Records that no row of [start, stop) is older than `ts` at the snapshot `since`. It replaces the watermark of the same
# range, or if all entries are in use, each of them in turn.
cdef inline void watermarks_add(Watermarks *watermarks, const char *start, size_t start_size, const char *stop,
                                size_t stop_size, uint64_t ts, uint64_t since) noexcept nogil:
    cdef Watermark *watermark
    cdef uint32_t i = 0
    if max(start_size, stop_size) > WATERMARK_KEY_BYTES or not mutex_trylock(&watermarks.mutex):
        return
    while i < watermarks.count and (
            compare_keys(watermarks.items[i].start, watermarks.items[i].start_size, start, start_size)
            or compare_keys(watermarks.items[i].stop, watermarks.items[i].stop_size, stop, stop_size)):
        i += 1
    if i == <uint32_t> MOST_WATERMARKS:
        i = watermarks.next_victim
        watermarks.next_victim = (i + 1) % <uint32_t> MOST_WATERMARKS
    elif i == watermarks.count:
        store_u32(&watermarks.count, i + 1)
    watermark = &watermarks.items[i]
    watermark.ts, watermark.since, watermark.start_size, watermark.stop_size = ts, since, start_size, stop_size
    memcpy(watermark.start, start, start_size)
    memcpy(watermark.stop, stop, stop_size)
    mutex_unlock(&watermarks.mutex)
