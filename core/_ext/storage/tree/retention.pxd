# Which versions and range tombstones a compaction must keep. See retention.pyx for the rule.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Fragment, RangeTombstone, TombstoneIndex

cdef enum:
    INFINITE_TS = 0xFFFFFFFFFFFFFFFF

cdef struct KeyRange:                # inclusive
    const char *smallest
    const char *largest
    uint32_t smallest_size
    uint32_t largest_size

cdef struct Cover:                   # some of the tombstones, for searches with ascending keys
    RangeTombstone *tombstones
    uint32_t count
    TombstoneIndex *index
    Fragment fragment                # of the last search
    uint64_t snapshot                # of the last search; 0: there was none

cdef class Retention:
    # constant
    cdef uint64_t *snapshots         # ascending
    cdef size_t snapshot_count
    cdef uint64_t horizon
    cdef uint64_t floor_ts           # no reader is older than this
    cdef KeyRange *deeper            # ascending, disjoint
    cdef size_t deeper_count
    cdef RangeTombstone *tombstones  # by start
    cdef size_t tombstone_count
    cdef list keep_alive             # Python objects whose bytes are borrowed above

    cdef Cover old                   # the tombstones up to the horizon: only those hide a version from all readers
    cdef Cover kept                  # the tombstones that stay

    # the current key
    cdef const char *key
    cdef size_t key_size
    cdef bint bottommost             # no deeper level can have an older version
    cdef uint64_t newer_ts           # of the previous version; INFINITE_TS at the newest
    cdef size_t deeper_at            # first deeper range that does not end before the key

    cdef int set_tombstones(self, list tombstones) except -1
    # Keys must come in ascending order. Each is borrowed until the next.
    cdef void begin_key(self, const char *key, size_t key_size) noexcept nogil
    # Versions of a key must come newest first.
    cdef bint needs_version(self, uint64_t ts) noexcept nogil
    # The first timestamp from `ts` on that a reader may use.
    cdef uint64_t first_reader(self, uint64_t ts) noexcept nogil
    # Whether a reader's timestamp is in [ts, newer_ts).
    cdef bint has_reader(self, uint64_t ts, uint64_t newer_ts) noexcept nogil
    # For a tombstone or a piece of one.
    cdef bint needs_tombstone(self, const RangeTombstone *tombstone) noexcept nogil
    # Whether the timestamp of this version of the current key may become 0, if it is the only one that stays.
    cdef bint may_forget_ts(self, uint64_t ts) noexcept nogil
