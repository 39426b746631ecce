"""Decides which versions a compaction must keep, and which no reader can see any more.

Readers use the open snapshots S and any timestamp from the horizon H on (AS OF reaches back that far). A version of a
key is needed if one of them sees it, that is, if a reader's timestamp falls between it and the next newer version:

    time          10        20        30        40        50
    versions      v1        v2        v3        v4        v5
    readers                      S=27           H=42 ------------------>
                  [ gone   )[ stays  )[ gone   )[ stays  )[ stays ......

A range tombstone over a key counts as a newer version of it, and ends all older versions. Four more rules save space.
The first three apply only where no deeper level has a table over the key ("bottommost"), so that no older version can
be below:

    a delete            is dropped if it is not newer than H and no older version of the key stays
    a range tombstone   is dropped, with all that it hides, if it is not newer than `floor` = min(H, all of S)
    the only version    gets timestamp 0 if it is not newer than `floor`. No reader can tell, since all are at
                        `floor` or later, and a block of zeros stores no timestamps at all. This excludes
                        versions under a tombstone that stays, which would then seem newer than the version.
    equal tombstones    of two over the same range, the older is dropped if no reader is between them
"""
cimport cython

from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free

from phantomdb.core._ext.storage.cursors cimport (RangeTombstone, TombstoneSearch, compare_keys, fragment_ends_before,
                                                  fragment_search, tombstone_index_extend, tombstone_index_free,
                                                  tombstones_find)
from phantomdb.core._ext.storage cimport LATE_PREFIX


cdef void *_allocate(size_t size) except NULL:
    cdef void *memory = calloc(1, size + 1)
    if memory == NULL:
        raise MemoryError
    return memory


cdef inline void _cover_add(Cover *cover, const RangeTombstone *tombstone) noexcept:
    cover.tombstones[cover.count] = tombstone[0]
    cover.count += 1


cdef void _cover_free(Cover *cover) noexcept:
    free(cover.tombstones)
    tombstone_index_free(cover.index)


cdef inline uint64_t _deleted_at(Cover *cover, const char *key, size_t key_size, uint64_t snapshot) noexcept nogil:
    """The timestamp of the newest tombstone over the key that `snapshot` sees; 0: there is none."""
    cdef TombstoneSearch search
    if cover.count and (snapshot != cover.snapshot or fragment_ends_before(&cover.fragment, key, key_size)):
        search = fragment_search(key, key_size, snapshot)
        tombstones_find(cover.index, cover.tombstones, cover.count, &search)
        cover.fragment, cover.snapshot = search.fragment, snapshot
    return cover.fragment.ts


@cython.final
cdef class Retention:
    """The rule for one compaction: snapshots, horizon, (smallest, largest) of deeper tables, (start, stop, ts)."""

    def __cinit__(self, snapshots, uint64_t horizon, deeper=(), tombstones=()):
        cdef list ranges = _merged_ranges(deeper), ascending = sorted(snapshots)
        cdef bytes smallest, largest
        cdef size_t i
        self.horizon = self.floor_ts = horizon
        self.snapshots = <uint64_t *> _allocate(len(ascending) * sizeof(uint64_t))
        self.snapshot_count = len(ascending)
        for i in range(self.snapshot_count):
            self.snapshots[i] = ascending[i]
        if self.snapshot_count and self.snapshots[0] < horizon:
            self.floor_ts = self.snapshots[0]
        self.deeper = <KeyRange *> _allocate(len(ranges) * sizeof(KeyRange))
        self.deeper_count = len(ranges)
        for i in range(self.deeper_count):
            smallest, largest = ranges[i]
            self.deeper[i] = KeyRange(smallest, largest, <uint32_t> len(smallest), <uint32_t> len(largest))
        self.keep_alive = [ranges]
        self.set_tombstones(self.needed_tombstones(tombstones))

    def __dealloc__(self):
        free(self.snapshots)
        free(self.deeper)
        free(self.tombstones)
        _cover_free(&self.old)
        _cover_free(&self.kept)

    cdef int set_tombstones(self, list tombstones) except -1:
        cdef bytes start, stop
        cdef uint64_t ts
        cdef size_t i
        self.tombstones = <RangeTombstone *> _allocate(len(tombstones) * sizeof(RangeTombstone))
        self.old.tombstones = <RangeTombstone *> _allocate(len(tombstones) * sizeof(RangeTombstone))
        self.kept.tombstones = <RangeTombstone *> _allocate(len(tombstones) * sizeof(RangeTombstone))
        self.tombstone_count = len(tombstones)
        self.keep_alive.append(tombstones)
        for i in range(self.tombstone_count):
            start, stop, ts = tombstones[i]
            self.tombstones[i] = RangeTombstone(<char *> start, <char *> stop, <uint32_t> len(start),
                                                <uint32_t> len(stop), ts)
            if ts <= self.horizon:
                _cover_add(&self.old, &self.tombstones[i])
            if self.needs_tombstone(&self.tombstones[i]):
                _cover_add(&self.kept, &self.tombstones[i])
        self.old.index = tombstone_index_extend(NULL, self.old.tombstones, self.old.count)
        self.kept.index = tombstone_index_extend(NULL, self.kept.tombstones, self.kept.count)
        return 0

    def needed_tombstones(self, tombstones):
        """The tombstones sorted by start, except those that a newer one over the same range replaces for every
        reader."""
        cdef uint64_t newer_ts
        needed = []
        newest = {}
        for start, stop, ts in sorted(tombstones, key=lambda tombstone: -tombstone[2]):
            newer_ts = newest.get((start, stop), <uint64_t> INFINITE_TS)
            newest[start, stop] = ts
            if self.has_reader(ts, newer_ts):
                needed.append((start, stop, ts))
        return sorted(needed)

    cdef uint64_t first_reader(self, uint64_t ts) noexcept nogil:
        cdef size_t low = 0, high = self.snapshot_count, middle
        if ts >= self.horizon:
            return ts
        while low < high:
            middle = (low + high) // 2
            if self.snapshots[middle] < ts:
                low = middle + 1
            else:
                high = middle
        return min(self.snapshots[low], self.horizon) if low < self.snapshot_count else self.horizon

    cdef bint has_reader(self, uint64_t ts, uint64_t newer_ts) noexcept nogil:
        return newer_ts > self.horizon or self.first_reader(ts) < newer_ts

    cdef bint needs_tombstone(self, const RangeTombstone *tombstone) noexcept nogil:
        cdef size_t low = 0, high = self.deeper_count, middle
        if tombstone.ts > self.floor_ts:
            return True
        while low < high:                # the first deeper range that does not end before the tombstone
            middle = (low + high) // 2
            if compare_keys(self.deeper[middle].largest, self.deeper[middle].largest_size,
                            tombstone.start, tombstone.start_size) < 0:
                low = middle + 1
            else:
                high = middle
        return low < self.deeper_count and compare_keys(
            self.deeper[low].smallest, self.deeper[low].smallest_size, tombstone.stop, tombstone.stop_size) < 0

    cdef void begin_key(self, const char *key, size_t key_size) noexcept nogil:
        cdef const KeyRange *deeper
        self.key, self.key_size, self.newer_ts = key, key_size, <uint64_t> INFINITE_TS
        while self.deeper_at < self.deeper_count:
            deeper = &self.deeper[self.deeper_at]
            if compare_keys(deeper.largest, deeper.largest_size, key, key_size) >= 0:
                break
            self.deeper_at += 1
        self.bottommost = self.deeper_at == self.deeper_count or compare_keys(
            key, key_size, self.deeper[self.deeper_at].smallest, self.deeper[self.deeper_at].smallest_size) < 0
        if key_size == 2 and key[0] == <char> LATE_PREFIX:   # its timestamp is a position in the log: late.pxd
            self.bottommost = False

    cdef bint needs_version(self, uint64_t ts) noexcept nogil:
        cdef uint64_t newer_ts = self.newer_ts
        self.newer_ts = ts
        if not self.has_reader(ts, newer_ts):
            return False
        # A tombstone that hides the version from its first reader hides it from all.
        return ts >= self.horizon or self.old.count == 0 or _deleted_at(
            &self.old, self.key, self.key_size, self.first_reader(ts)) <= ts

    cdef bint may_forget_ts(self, uint64_t ts) noexcept nogil:
        return ts <= self.floor_ts and self.bottommost and _deleted_at(
            &self.kept, self.key, self.key_size, <uint64_t> INFINITE_TS) == 0


def _merged_ranges(ranges):
    """Inclusive key ranges, in any order, as disjoint ascending ones."""
    merged = []
    for smallest, largest in sorted(ranges):
        if merged and smallest <= merged[len(merged) - 1][1]:
            before, end = merged.pop()
            merged.append((before, max(end, largest)))
        else:
            merged.append((smallest, largest))
    return merged


def joined_tombstones(tombstones, bytes start=None, bytes stop=None):
    """Clips tombstones to [start, stop), and rejoins the pieces that earlier compactions cut apart."""
    clipped = [(ts, low if start is None else max(low, start), high if stop is None else min(high, stop))
               for low, high, ts in tombstones]
    joined = []
    for ts, low, high in sorted(clipped):
        if low >= high:
            continue
        if joined and joined[len(joined) - 1][2] == ts and low <= joined[len(joined) - 1][1]:
            before, end, ts = joined.pop()
            joined.append((before, max(end, high), ts))
        else:
            joined.append((low, high, ts))
    return joined
