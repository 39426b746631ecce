# The slots of a memtable's hash table, and how a read of several keys prefetches what they lead to.
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.support cimport load_u64, prefetch, relaxed_u32

cdef enum:
    LINE_BYTES = 64                  # of the processor's caches

cdef inline uint64_t *slot_of(const Memtable *memtable, uint64_t hash_value) noexcept nogil:
    return &memtable.slots[<uint32_t> hash_value & memtable.slot_mask]

# The key's bit in its slot.
cdef inline uint64_t tag_of(uint64_t hash_value) noexcept nogil:
    return (<uint64_t> 1) << (32 + ((hash_value >> 32) & 31))

# Follows memtable_prefetch(), which fetches the slot: the first node of its chain, and in a later call that node's
# newest version.
cdef inline void prefetch_entry(const Memtable *memtable, uint64_t hash_value, bint has_node) noexcept nogil:
    cdef uint64_t chain = load_u64(slot_of(memtable, hash_value))
    cdef Node *node = node_at(memtable.arena, <uint32_t> chain)
    cdef const char *start = <const char *> node
    if chain & tag_of(hash_value):
        if has_node:
            start = <const char *> version_at(memtable.arena, relaxed_u32(&node.newest))
        prefetch(start)
        prefetch(start + LINE_BYTES)
