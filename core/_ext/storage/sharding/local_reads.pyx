"""Reads of the groups that this node leads, from the root's engine straight into the group's.

    key --> its hash slot --> that slot's leader, if it is here and confirmed --> the row
                          '-> else core/storage/sharding/fetching.py

A tenant's statement reads dozens of keys and ranges, and Python's interpreter would cost more than each of them.
"""
cimport cython
from libc.stdint cimport uint32_t, uint64_t

from weakref import ref

from phantomdb.core._ext.storage.replicas cimport Replica
from phantomdb.core._ext.storage cimport HASH_SLOT_COUNT, PREFIXES_PER_HASH_SLOT

cdef extern from *:
    """
    static __thread uint32_t phantomdb_hash_slots_read;
    """
    uint32_t hash_slots_read "phantomdb_hash_slots_read"

cdef enum:
    READS_PER_REQUEST = 128          # in the load of a group, so many local reads count as one request
    FIRST_ROWS = 32                  # of a scan's first page, unless it has a limit
    MOST_ROWS = 4096
    GROWTH = 4
    PAGE_BYTES = 1 << 20


cdef inline void note_read(uint32_t hash_slot) noexcept:
    global hash_slots_read
    hash_slots_read |= <uint32_t> 1 << hash_slot


cdef inline bint is_confirmed(participant) except -1:
    cdef Replica replica = participant.replica
    return replica is None or replica.leased_ts() != 0 or participant.has_token()


def take_hash_slots_read():
    global hash_slots_read
    taken, hash_slots_read = hash_slots_read, 0
    return taken


@cython.final
cdef class LocalReads:
    cdef Placer placer
    cdef object router, fetching, present
    cdef tuple refusals
    cdef list leaders                # by hash slot: a weak reference to the participant that has answered last
    cdef uint32_t reads_left[HASH_SLOT_COUNT]                # until the router is asked again

    def __cinit__(self, router, Placer placer not None, fetching, present, tuple refusals not None):
        self.router, self.placer, self.fetching, self.present = router, placer, fetching, present
        self.refusals, self.leaders = refusals, [None] * HASH_SLOT_COUNT

    cdef object leader_of(self, uint32_t hash_slot):
        """The participant that has the hash slot, if this node is the confirmed leader of its group; else None."""
        cdef bytes owners
        if self.reads_left[hash_slot]:
            self.reads_left[hash_slot] -= 1
            if (participant := self.leaders[hash_slot]()) is not None and is_confirmed(participant):
                return participant
        self.reads_left[hash_slot], owners = 0, self.router.owners()
        if not owners or (participant := self.router.led(owners[hash_slot])) is None:
            return None
        self.leaders[hash_slot] = ref(participant)
        self.reads_left[hash_slot] = READS_PER_REQUEST - 1
        return participant

    def read(self, bytes key not None, uint64_t snapshot):
        cdef uint32_t hash_prefix, hash_slot
        snapshot = snapshot or self.present()
        hash_prefix = self.placer.prefix_of(key, snapshot)
        if not hash_prefix:
            return False
        hash_slot = hash_prefix // PREFIXES_PER_HASH_SLOT
        if (participant := self.leader_of(hash_slot)) is not None:
            try:
                value = (<LeadingEngine?> participant._leading).row(key, hash_prefix, snapshot)
            except self.refusals:
                self.reads_left[hash_slot] = 0
            else:
                note_read(hash_slot)
                return value
        return self.fetching.read(key, snapshot)

    def scan(self, bytes start not None, bytes stop not None, bint is_reverse, limit, uint64_t snapshot):
        cdef _LocalPages pages = _LocalPages.__new__(_LocalPages)
        snapshot = snapshot or self.present()
        pages.snapshot = snapshot & ~<uint64_t> 1
        pages.hash_slot = self.placer.hash_slot_of_range(start, stop, pages.snapshot)
        if pages.hash_slot >= 0:
            pages.reads, pages.start, pages.stop, pages.is_reverse = self, start, stop, is_reverse
            pages.rows = FIRST_ROWS if limit is None else min(limit + 1 + is_reverse, MOST_ROWS)
            pages.first = pages.read_here()
            if pages.first is not None:
                return snapshot, [pages], False
        return snapshot, *self.fetching.scan(start, stop, is_reverse, limit, pages.snapshot)

    def elsewhere(self, keys, ranges, uint64_t snapshot):
        cdef uint64_t asked = 0, led = 0
        cdef uint32_t hash_prefix
        cdef int hash_slot
        cdef list far_keys = [], far_ranges = []
        for key in keys:
            hash_prefix = self.placer.prefix_of(key, snapshot)
            if hash_prefix and not self.leads(hash_prefix // PREFIXES_PER_HASH_SLOT, &asked, &led):
                far_keys.append(key)
        for bounds in ranges:
            hash_slot = self.placer.hash_slot_of_range(bounds[0], bounds[1], snapshot)
            if hash_slot < 0 or not self.leads(hash_slot, &asked, &led):
                far_ranges.append(bounds)
        return far_keys, far_ranges

    cdef bint leads(self, uint32_t hash_slot, uint64_t *asked, uint64_t *led) except -1:
        """Whether the hash slot has its leader here. The two sets remember the answers."""
        if not asked[0] >> hash_slot & 1:
            asked[0] |= <uint64_t> 1 << hash_slot
            led[0] |= <uint64_t> (self.leader_of(hash_slot) is not None) << hash_slot
        return led[0] >> hash_slot & 1


@cython.final
cdef class _LocalPages:
    """Gives the next page of a range within one hash slot at each call, and an empty one at its end. If this node can
    no longer read the group, the rest comes from wherever its leader is."""
    cdef LocalReads reads
    cdef bytes start, stop           # of the rest; None: there is none
    cdef bytes first                 # the page that was read when the scan began, until it is taken
    cdef object fetch                # gives the pages from another node
    cdef uint64_t snapshot, rows
    cdef int hash_slot
    cdef bint is_reverse

    cdef bytes read_here(self):
        """The next page, or None."""
        if (participant := self.reads.leader_of(self.hash_slot)) is None:
            return None
        try:
            page, last_key = participant.first_rows(self.start, self.stop, self.is_reverse, self.snapshot,
                                                    self.hash_slot, self.rows, PAGE_BYTES)
        except self.reads.refusals:
            self.reads.reads_left[self.hash_slot] = 0
            return None
        note_read(self.hash_slot)
        self.rows = min(GROWTH * self.rows, <uint64_t> MOST_ROWS)
        if last_key is None:
            self.start = None
        elif self.is_reverse:
            self.stop = last_key
        else:
            self.start = last_key + b"\0"
        return page

    def __call__(self):
        page, self.first = self.first, None
        if page is None and self.fetch is None:
            if self.start is None or self.start >= self.stop:
                return b""
            if (page := self.read_here()) is None:
                (self.fetch,), _ = self.reads.fetching.scan(self.start, self.stop, self.is_reverse, None, self.snapshot)
        return self.fetch() if page is None else page
