"""Reads of the groups that this node leads, from the root's engine straight into the group's.

    key --> its hash slot --> that slot's leader, if it is here and has its lease --> the row
                          '-> else core/storage/sharding/fetching.py

A tenant's statement reads dozens of keys and ranges, and Python's interpreter would cost more than each of them.
"""
cimport cython
from libc.stdint cimport uint32_t, uint64_t

from weakref import ref

from ..storage.sharding cimport HASH_SLOT_COUNT, PREFIXES_PER_HASH_SLOT

cdef enum:
    READS_PER_REQUEST = 32           # so many local reads count as one request in the load of their group
    FIRST_ROWS = 256                 # as in core/storage/sharding/pages.py


@cython.final
cdef class _OnePage:
    """Gives its page, and then the empty one that ends a scan."""
    cdef bytes page

    def __call__(self):
        page, self.page = self.page, b""
        return page


@cython.final
cdef class LocalReads:
    cdef object router, placer, fetching, present
    cdef tuple refusals
    cdef list leaders                # by hash slot: a weak reference to the participant that has answered last
    cdef uint32_t reads_left[HASH_SLOT_COUNT]                # until the router is asked again

    def __cinit__(self, router, placer, fetching, present, tuple refusals not None):
        self.router, self.placer, self.fetching, self.present = router, placer, fetching, present
        self.refusals, self.leaders = refusals, [None] * HASH_SLOT_COUNT

    cdef object leader_of(self, uint32_t hash_slot):
        """The participant that has the hash slot, if this node leads its group under a lease; else None."""
        cdef bytes owners
        if self.reads_left[hash_slot]:
            self.reads_left[hash_slot] -= 1
            if (participant := self.leaders[hash_slot]()) is not None and participant.has_lease():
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
        hash_prefix = self.placer.hash_prefix_of(key, snapshot)
        if not hash_prefix:
            return False
        hash_slot = hash_prefix // PREFIXES_PER_HASH_SLOT
        if (participant := self.leader_of(hash_slot)) is not None:
            try:
                value = participant.row(key, hash_prefix, snapshot)
            except self.refusals:
                self.reads_left[hash_slot] = 0
            else:
                self.fetching.local_hash_slots |= <uint64_t> 1 << hash_slot
                return value
        return self.fetching.read(key, snapshot)

    def scan(self, bytes start not None, bytes stop not None, bint is_reverse, limit, uint64_t snapshot):
        cdef uint64_t rows_max = FIRST_ROWS if limit is None else max(1, min(limit + is_reverse, FIRST_ROWS))
        cdef _OnePage only
        cdef int hash_slot
        snapshot = snapshot or self.present()
        even = snapshot & ~<uint64_t> 1
        hash_slot = self.placer.hash_slot_of_range(start, stop, even)
        first = None
        if hash_slot >= 0 and (participant := self.leader_of(hash_slot)) is not None:
            try:
                rows, last_key = participant.page(start, stop, is_reverse, even, hash_slot, rows_max)
            except self.refusals:
                self.reads_left[hash_slot] = 0
            else:
                self.fetching.local_hash_slots |= <uint64_t> 1 << hash_slot
                if last_key is None:
                    only = _OnePage.__new__(_OnePage)
                    only.page = rows
                    return snapshot, [only], False
                first = rows, last_key
        return snapshot, *self.fetching.scan(start, stop, is_reverse, limit, even, first)

    def elsewhere(self, keys, ranges, uint64_t snapshot):
        cdef uint64_t asked = 0, led = 0
        cdef uint32_t hash_prefix
        cdef int hash_slot
        cdef list far_keys = [], far_ranges = []
        for key in keys:
            hash_prefix = self.placer.hash_prefix_of(key, snapshot)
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
