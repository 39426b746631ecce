# Late versions: writes that are older than the log entry that carries them. A prepared transaction is decided in
# another group, at timestamp c; the entry that resolves its intents has a larger index i, but its versions must bear c.
#
#   payload   | begin(c, first key) | operations at c ... | end | operations at i ... |
#
# `begin` and `end` are range deletes of an empty range, with the hash prefix LATE_HASH_PREFIX. A large transaction is
# resolved by several entries in key order, and `first key` is where this one continues.
#
# Flushes, recovery and the order of level 0 take the newest timestamp in a memtable or table for its position in the
# log. So each memtable that gets late versions also gets a row at i: `l | partition` -> c, first key. By the same
# rows take_back.pyx finds the late versions of entries that are cut.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage cimport LATE_PREFIX, Operation, key_hash
from phantomdb.core._ext.storage.sstable cimport KIND_PUT
from phantomdb.core._ext.storage.cursors cimport bswap64
from phantomdb.core._ext.storage.memtable cimport Memtable, memtable_entry_bytes, memtable_insert
from phantomdb.core._ext.support cimport get_u64

cdef enum:
    LATE_HASH_PREFIX = 1
    LATE_KEY_BYTES = 2
    LATE_TS_BYTES = 8                # big-endian, so that the value sorts before the operation's key, FF

# c, from the value of `begin` or of a row; 0 for `end`.
cdef inline uint64_t late_timestamp(const char *value, size_t value_size) noexcept nogil:
    return bswap64(get_u64(value)) if value_size >= LATE_TS_BYTES else 0

cdef inline void late_key(char *key, uint32_t partition) noexcept nogil:
    key[0], key[1] = <char> LATE_PREFIX, <char> partition

# Adds to the room that each partition needs, for a range delete that is a `begin`.
cdef inline void late_add_room(const Operation *operation, size_t *needed, uint32_t partition_count) noexcept nogil:
    cdef uint32_t i
    if operation.hash_prefix == LATE_HASH_PREFIX and operation.value_size:
        for i in range(partition_count):
            needed[i] += memtable_entry_bytes(LATE_KEY_BYTES, operation.value_size)

# Called before each late version goes into a memtable.
cdef inline int late_note(Memtable *memtable, uint32_t partition, const Operation *begin,
                          uint64_t index) noexcept nogil:
    cdef char key[LATE_KEY_BYTES]
    if memtable.max_ts == index:
        return 0
    late_key(key, partition)
    return memtable_insert(memtable, key, LATE_KEY_BYTES, key_hash(key, LATE_KEY_BYTES), index, KIND_PUT, begin.value,
                           begin.value_size)
