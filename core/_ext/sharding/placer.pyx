"""Where one key lies, and the commit of a transaction that stays within one group.

Most statements are about one row. Dividing their reads and writes into a part for each group (placement.pyx) and
encoding these for the network would cost more than the statement does.
"""
cimport cython
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from ..storage.batch cimport Operation, operation_get
from ..storage.sstable.block cimport KIND_DELETE, KIND_POINTER, KIND_RANGE_DELETE
from ..storage.engine cimport Engine
from ..storage.platform cimport load_u64
from ..storage.sharding cimport (AREA_BYTES, PLACED_PREFIX, PREFIXES_PER_HASH_SLOT, TABLES_PREFIX, HASH_SLOT_COUNT,
                                 Sharding, id_of)
from ..storage.status cimport raise_status
from ..storage.sstable.format cimport Buffer, buffer_free
from ..storage.transactions.transaction cimport TransactionCore
from .batches cimport add_operation, add_reads, take_bytes
from .placement cimport Rule

from .leading import Checks

cdef uint64_t IN_ROOT = <uint64_t> 1 << HASH_SLOT_COUNT       # beside the bits of hash slots
cdef object _checks = Checks

cdef enum:
    SMALL_BYTES = 32 << 10           # of the reads or writes that a node's loop validates without a thread


cdef inline int checked(int status) except -1:
    return raise_status(status) if status < 0 else 0


cdef inline int add(Buffer *out, const Operation *operation) except -1:
    return checked(add_operation(out, operation.kind, operation.hash_prefix, operation.key, operation.key_size,
                                 operation.value, operation.value_size))


cdef inline int first_hash_slot(uint64_t hash_slots) noexcept:
    cdef int hash_slot = 0
    while not hash_slots >> hash_slot & 1:
        hash_slot += 1
    return hash_slot


@cython.final
cdef class SmallCommit:
    """What the leader of `group` needs to commit a transaction."""
    cdef readonly int group
    cdef readonly uint32_t hash_slots
    cdef readonly uint64_t snapshot
    cdef readonly bytes writes
    cdef readonly object checks, root_checks


@cython.final
cdef class Placer:
    """Places the keys of one root by its `rules` (core/storage/sharding/rules.py). Thread-safe."""
    cdef Engine engine
    cdef object rules
    cdef tuple newest                # (the engine's count of changes, {id: its rule then})

    def __cinit__(self, Engine engine not None, rules):
        self.engine, self.rules, self.newest = engine, rules, (-1, {})

    cdef Rule rule_of(self, uint32_t number, uint64_t snapshot):
        cdef Sharding *sharding = <Sharding *> self.engine.sharding
        cdef object changes = load_u64(&sharding.rule_changes)
        cdef dict cached
        if snapshot < load_u64(&sharding.rules_ts):
            return self.rules.of(number, snapshot)
        seen, cached = self.newest
        if seen != changes:
            cached = {}
            self.newest = changes, cached
        if number not in cached:
            cached[number] = self.rules.of(number, snapshot)
        return cached[number]

    cdef uint64_t place(self, Operation *operation, uint64_t snapshot) except 0:
        """A bit for each hash slot that the operation may touch, and IN_ROOT. A key of a group gets its hash prefix."""
        cdef const char *key = operation.key
        cdef Rule rule
        if operation.kind == KIND_RANGE_DELETE:
            return self.rules.hash_slots_of(key[:operation.key_size], operation.value[:operation.value_size], snapshot)
        if key[0] == <char> PLACED_PREFIX:
            operation.hash_prefix = <uint8_t> key[operation.key_size - 1] % HASH_SLOT_COUNT * PREFIXES_PER_HASH_SLOT | 1
        elif key[0] == <char> TABLES_PREFIX and operation.key_size >= AREA_BYTES and (
                rule := self.rule_of(id_of(key), snapshot)) is not None:
            rule.measure(key, operation.key_size, &operation.hash_prefix)
        else:
            return IN_ROOT
        return <uint64_t> 1 << operation.hash_prefix // PREFIXES_PER_HASH_SLOT

    def hash_prefix_of(self, bytes key not None, uint64_t snapshot):
        """The hash prefix of an internal key in its group; 0: it lies in the root."""
        cdef Operation operation = Operation(KIND_DELETE, 0, key, len(key), NULL, 0)
        return 0 if not key or self.place(&operation, snapshot) == IN_ROOT else operation.hash_prefix

    def written_hash_slot(self, TransactionCore core not None):
        """As TransactionCore.written_hash_slot(), by the writes that are in memory."""
        cdef const char *p = core.writes.payload
        cdef const char *end = p + core.writes.payload_size
        cdef Operation operation
        cdef uint64_t hash_slots = 0
        while p != end and not hash_slots & IN_ROOT:
            p = operation_get(p, end, &operation)
            hash_slots |= self.place(&operation, core.snapshot_ts)
        return -1 if hash_slots & IN_ROOT or not hash_slots else first_hash_slot(hash_slots)

    def small_commit(self, TransactionCore core not None, bytes owners not None):
        """None: the transaction is large, has intents, writes more than one group, or reads anything but that group and
        the root. `owners`: the group of each hash slot."""
        cdef Buffer all_reads = Buffer(NULL, 0, 0), reads = Buffer(NULL, 0, 0), root_reads = Buffer(NULL, 0, 0)
        cdef Buffer writes = Buffer(NULL, 0, 0)
        cdef const char *p = core.writes.payload
        cdef const char *end = p + core.writes.payload_size
        cdef uint64_t hash_slots = 0, its_hash_slots, snapshot = core.snapshot_ts
        cdef Operation operation
        cdef SmallCommit commit
        cdef int hash_slot
        if (core.intents != NULL or core.writes.runs != NULL or not 0 < core.writes.payload_size <= SMALL_BYTES
                or core.reads.arena_size > SMALL_BYTES or len(owners) != HASH_SLOT_COUNT):
            return None
        try:
            while p != end:
                p = operation_get(p, end, &operation)
                hash_slots |= self.place(&operation, snapshot)
                if hash_slots & IN_ROOT or operation.kind == KIND_POINTER:
                    return None
                add(&writes, &operation)
            checked(add_reads(&all_reads, core.reads, True))
            p, end = all_reads.data, all_reads.data + all_reads.size
            while p != end:
                p = operation_get(p, end, &operation)
                its_hash_slots = self.place(&operation, snapshot)
                add(&root_reads if its_hash_slots == IN_ROOT else &reads, &operation)
                hash_slots |= 0 if its_hash_slots == IN_ROOT else its_hash_slots
            if hash_slots & IN_ROOT:
                return None
            commit = SmallCommit.__new__(SmallCommit)
            commit.group, commit.hash_slots, commit.snapshot = owners[first_hash_slot(hash_slots)], hash_slots, snapshot
            for hash_slot in range(HASH_SLOT_COUNT):
                if hash_slots >> hash_slot & 1 and owners[hash_slot] != commit.group:
                    return None
            commit.writes = writes.data[:writes.size]
            commit.checks = _checks(snapshot, take_bytes(&reads, 0), commit.writes, not core.tracks_reads, 0,
                                    hash_slots)
            commit.root_checks = _checks(snapshot, take_bytes(&root_reads, 0), b"", False)
            return commit
        finally:
            buffer_free(&all_reads)
            buffer_free(&reads)
            buffer_free(&root_reads)
            buffer_free(&writes)
