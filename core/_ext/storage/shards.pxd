# What an engine knows of sharded keys (core/storage/sharding/). It lies behind the pointer `Engine.sharding`.
#
#   the root    rules     rows `h | id`: which areas of keys lie in groups, and by which fields
#               stamps    from the cluster's time, and never within a range that a timestamp grant has reserved
#   a group     stamps    within the range of its newest grant, in its own lane: stamp / 2 mod 32 = its number
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.support cimport commit_clock, load_u64, monotonic_ns

cdef enum:
    HASH_SLOT_COUNT = 32
    PREFIXES_PER_HASH_SLOT = 2048
    TIMESTAMP_RANGE_SIZE = 64 << 8              # 64 microseconds, in timestamps
    RULED_BITS = 1024
    AREA_BYTES = 5                   # the prefix that all keys of one area share: keyspace and id

cdef enum:                           # keyspaces
    RULES_PREFIX = 0x68              # h: in the root
    LATE_PREFIX = 0x6C               # l: late.pxd
    PLACED_PREFIX = 0x73             # s: a key's last byte is its hash slot
    TABLES_PREFIX = 0x74             # t: a key's hash slot follows from the rule of its id

cdef enum:                           # statuses beside those of status.pxd
    MUST_WAIT = -31                  # for a prepared transaction to end, or for an entry to gain its majority
    NEEDS_GRANT = -32                 # a group has used up its timestamp range
    INTENTS_LOST = -33                # the intents of a transaction ended with their leader's term

cdef struct Sharding:
    # written under the commit lock
    uint64_t floor_ts                # the next stamp is at least this
    uint64_t limit_ts                # a group's stamps are below this
    bint is_group
    uint32_t lane
    uint8_t ruled[RULED_BITS >> 3]   # bit id mod RULED_BITS: such an id may have a rule
    uint64_t rules_ts                # no rule has changed since
    uint64_t rule_changes
    # written under the snapshot lock
    uint64_t known_ts                # the newest snapshot from the router; it may be above visible_ts
    uint64_t kept_ts                 # snapshots on other nodes need the versions from here on; 0: none do
    # written without a lock
    uint64_t epoch_ns                # the cluster's time of day less the monotonic clock; 0: the machine's time counts

# The time of day in the form of commit_clock(). An epoch before 1970 wraps around, and so does the sum.
cdef inline uint64_t stamp_clock(const Sharding *sharding) noexcept nogil:
    cdef uint64_t us, epoch_ns = load_u64(<uint64_t *> &sharding.epoch_ns)
    if epoch_ns == 0:
        return commit_clock()
    us = (monotonic_ns() + epoch_ns) // 1000
    return us // 1000 << 18 | us % 1000 << 8

# The timestamp for the commit after `last_ts`; 0: the grant's range is used up.
cdef inline uint64_t next_stamp(const Sharding *sharding, uint64_t last_ts) noexcept nogil:
    cdef uint64_t ts = max(last_ts + 2, sharding.floor_ts)
    cdef uint64_t now
    if not sharding.is_group:
        now = stamp_clock(sharding)
        return max(ts, now)
    ts += 2 * ((sharding.lane - (ts >> 1)) & (HASH_SLOT_COUNT - 1))
    return ts if ts < sharding.limit_ts else 0

# Of a key that has at least AREA_BYTES.
cdef inline uint32_t id_of(const char *key) noexcept nogil:
    cdef const uint8_t *p = <const uint8_t *> key
    return <uint32_t> p[1] << 24 | <uint32_t> p[2] << 16 | <uint32_t> p[3] << 8 | p[4]

cdef inline void note_rule(Sharding *sharding, const char *key, size_t key_size, uint64_t ts) noexcept nogil:
    if key_size >= AREA_BYTES:
        sharding.ruled[id_of(key) % RULED_BITS >> 3] |= 1 << (id_of(key) & 7)
    sharding.rules_ts = max(sharding.rules_ts, ts)
    sharding.rule_changes += 1

cdef inline bint may_have_rule(const Sharding *sharding, uint32_t number) noexcept nogil:
    return sharding.ruled[number % RULED_BITS >> 3] >> (number & 7) & 1

# False if the key certainly lies in the root.
cdef inline bint may_be_sharded(const Sharding *sharding, const char *key, size_t key_size) noexcept nogil:
    if key[0] == <char> TABLES_PREFIX:
        return key_size >= AREA_BYTES and may_have_rule(sharding, id_of(key))
    return key[0] == <char> PLACED_PREFIX

# False if all of [start, stop), a range within one keyspace, certainly lies in the root.
cdef inline bint may_reach_groups(const Sharding *sharding, const char *start, size_t start_size, const char *stop,
                                  size_t stop_size) noexcept nogil:
    cdef uint32_t number, last
    if start[0] != <char> TABLES_PREFIX:
        return start[0] == <char> PLACED_PREFIX
    if stop == NULL or min(start_size, stop_size) < AREA_BYTES or stop[0] != start[0]:
        return True
    number, last = id_of(start), id_of(stop)
    if stop_size == AREA_BYTES and last > number:
        last -= 1
    while number < last and number - id_of(start) < RULED_BITS and not may_have_rule(sharding, number):
        number += 1
    return may_have_rule(sharding, number)
