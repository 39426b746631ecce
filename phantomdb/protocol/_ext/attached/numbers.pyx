"""Blocks of sequences in a file that all processes map, so that each takes the next value without a request.

    slot := state | sequence | definition | increment | last          state := generation << 32 | values left

The generation is odd while the block is on offer. Only the owner changes it, and the other fields while it is even. So
whoever swaps the state that it has read has also read the fields that belong to it.
"""
cimport cython
from libc.errno cimport errno
from libc.stdint cimport int64_t, uint32_t, uint64_t
from posix.mman cimport MAP_FAILED, MAP_SHARED, PROT_READ, PROT_WRITE, mmap, munmap

from phantomdb.core._ext.support cimport fail_errno, load_u64, raise_status, store_u64

cdef enum:
    SLOT_COUNT = 1024

cdef struct Slot:
    uint64_t state                   # atomic
    uint64_t sequence
    uint64_t definition
    int64_t increment
    int64_t last
    uint64_t padding[3]              # to a cache line

FILE_BYTES = SLOT_COUNT * sizeof(Slot)
BLOCK_MAX = 1 << 30


cdef inline bint offers(const Slot *slot, uint64_t state, uint64_t sequence, uint64_t definition) noexcept:
    return state >> 32 & 1 and slot.sequence == sequence and slot.definition == definition


cdef inline int64_t value_before(const Slot *slot, uint64_t count) noexcept:
    return <int64_t> (<uint64_t> slot.last - count * <uint64_t> slot.increment)


@cython.final
cdef class SharedNumbers:
    """The file at `descriptor`, which has FILE_BYTES. A block belongs to a sequence's id and a hash of its
    definition."""
    cdef Slot *slots

    def __cinit__(self, int descriptor):
        cdef void *mapping = mmap(NULL, SLOT_COUNT * sizeof(Slot), PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0)
        if mapping == MAP_FAILED:
            raise_status(fail_errno(errno, "the shared blocks of sequences", NULL))
        self.slots = <Slot *> mapping

    def __dealloc__(self):
        if self.slots != NULL:
            munmap(self.slots, SLOT_COUNT * sizeof(Slot))

    def take(self, uint64_t sequence, uint64_t definition, uint64_t count=1):
        """The first of the next `count` values, or None if fewer are on offer."""
        cdef Slot *slot = &self.slots[sequence % SLOT_COUNT]
        cdef uint64_t state
        cdef int64_t value
        while True:
            state = load_u64(&slot.state)
            if not offers(slot, state, sequence, definition) or <uint32_t> state < count:
                return None
            value = value_before(slot, <uint32_t> state - 1)
            if swap_u64(&slot.state, state, state - count):
                return value

    def take_back(self, uint64_t sequence, uint64_t definition, int64_t value):
        """Offers a value again, if it is the last that was taken."""
        cdef Slot *slot = &self.slots[sequence % SLOT_COUNT]
        cdef uint64_t state = load_u64(&slot.state)
        if offers(slot, state, sequence, definition) and value_before(slot, <uint32_t> state) == value:
            swap_u64(&slot.state, state, state + 1)

    def offer(self, uint64_t sequence, uint64_t definition, int64_t increment, int64_t last, uint32_t count):
        """For the owner. Offers `count` values that end with `last`, in place of what the slot had. Returns their
        generation."""
        cdef Slot *slot = &self.slots[sequence % SLOT_COUNT]
        cdef uint64_t generation = load_u64(&slot.state) >> 32
        self.withdraw(sequence, generation)
        generation = <uint32_t> ((generation + 2) | 1)
        slot.sequence, slot.definition, slot.increment, slot.last = sequence, definition, increment, last
        store_u64(&slot.state, generation << 32 | count)
        return generation

    def withdraw(self, uint64_t sequence, uint64_t generation):
        """For the owner. Ends an offer, and returns how many of its values were left."""
        cdef Slot *slot = &self.slots[sequence % SLOT_COUNT]
        cdef uint64_t state
        while True:
            state = load_u64(&slot.state)
            if state >> 32 != generation or not generation & 1:
                return 0
            if swap_u64(&slot.state, state, (generation + 1) << 32):
                return <uint32_t> state
