"""Where one key lies, and the statements and commits of a transaction that stays within one group.

Most statements are about a few rows. Dividing their reads and writes into a part for each group (placement.pyx) and
encoding these for the network would cost more than the statement does.
"""
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp

from phantomdb.core._ext.storage cimport (AREA_BYTES, HASH_SLOT_COUNT, PLACED_PREFIX, PREFIXES_PER_HASH_SLOT,
                                          TABLES_PREFIX, Operation, Sharding, id_of, key_hash, operation_get,
                                          prefix_of_hash)
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE, HeapBuffer,
                                                  heap_free)
from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.support cimport checked, load_u64
from phantomdb.core._ext.storage.concurrency cimport READ_EXISTS
from phantomdb.core._ext.storage.transactions cimport TransactionCore, is_holding, is_pessimistic

cdef uint64_t ROOT_BIT = <uint64_t> 1 << HASH_SLOT_COUNT       # beside the bits of hash slots

cdef enum:
    SMALL_BYTES = 32 << 10           # of the reads or writes that a node's loop validates without a thread
    CATALOG_PREFIX = 0x63            # c: the keyspace of definitions
    RECEIPTS_PREFIX = 0x72           # r: that of the fences of clients' sessions


cdef inline int add(HeapBuffer *out, const Operation *operation) except -1:
    return checked(add_operation(out, operation.kind, operation.hash_prefix, operation.key, operation.key_size,
                                 operation.value, operation.value_size))


cdef inline int first_hash_slot(uint64_t hash_slots) noexcept:
    cdef int hash_slot = 0
    while not hash_slots >> hash_slot & 1:
        hash_slot += 1
    return hash_slot


cdef inline int group_of(uint64_t hash_slots, const uint8_t *owners) noexcept:
    """The group that has all these hash slots; -1: there is none. A group's hash slots are a run."""
    cdef int group = owners[first_hash_slot(hash_slots)]
    cdef int last = HASH_SLOT_COUNT - 1
    while not hash_slots >> last & 1:
        last -= 1
    return group if owners[last] == group else -1


cdef inline bytes bytes_of(const HeapBuffer *buffer):
    return buffer.data[:buffer.size] if buffer.size else b""


@cython.final
cdef class _Divided:
    """The reads and writes of a transaction, as batches."""

    def __dealloc__(self):
        heap_free(&self.writes)
        heap_free(&self.reads)
        heap_free(&self.root_reads)
        heap_free(&self.scratch)


cdef bint needs_no_intents(_Divided divided, SmallStatement statement) except -1:
    """Whether the reads of the root are only those of parents, definitions and the fences of sessions. If so, the
    statement gets them. A key that must stay as it is was read as a range. It becomes a read of the key, and joins
    `definitions` or `fences`."""
    cdef const char *p = divided.root_reads.data
    cdef const char *end = p + divided.root_reads.size
    cdef Operation read
    divided.scratch.size, statement.definitions, statement.fences = 0, [], []
    while p != end:
        p = operation_get(p, end, &read)
        if read.key[0] not in (<char> CATALOG_PREFIX, <char> RECEIPTS_PREFIX):
            if read.kind != KIND_PUT or read.value[0] != READ_EXISTS:
                return False
        elif read.kind == KIND_RANGE_DELETE:
            if not is_one_key(&read):
                return False
            if read.key[0] == <char> CATALOG_PREFIX:
                statement.definitions.append(id_of(read.key + read.key_size - AREA_BYTES))
            else:
                statement.fences.append(read.key[:read.key_size])
            read.kind, read.value_size = KIND_DELETE, 0
            read.hash_prefix = prefix_of_hash(key_hash(read.key + PREFIX_BYTES, read.key_size - PREFIX_BYTES))
        add(&divided.scratch, &read)
    statement.root_reads = bytes_of(&divided.scratch)
    return True


cdef inline bint is_one_key(const Operation *bounds) noexcept:
    return (bounds.key_size > AREA_BYTES and bounds.value_size == bounds.key_size + 1
            and bounds.value[bounds.key_size] == 0 and memcmp(bounds.key, bounds.value, bounds.key_size) == 0)


@cython.final
cdef class SmallStatement:
    """What the leader of `group` needs to validate and lock a statement."""

    def __cinit__(self):
        self.checks, self.root_checks = Checks(0, b"", b"", False), Checks(0, b"", b"", False)


@cython.final
cdef class SmallCommit:
    """What the leader of `group` needs to commit a transaction."""


@cython.final
cdef class Placer:
    """Places the keys of one root by its `rules` (core/storage/sharding/rules.py). Thread-safe."""

    def __cinit__(self, Engine engine not None, rules):
        self.engine, self.rules, self.newest = engine, rules, {}

    cdef Rule rule_of(self, uint32_t number, uint64_t snapshot):
        cdef Sharding *sharding = <Sharding *> self.engine.sharding
        cdef uint64_t changes = load_u64(&sharding.rule_changes)
        cdef dict cached
        if snapshot < load_u64(&sharding.rules_ts):
            return self.rules.of(number, snapshot)
        if self.rule_changes != changes:
            self.newest, self.rule_changes = {}, changes
        cached = self.newest
        if (rule := cached.get(number, False)) is False:
            rule = cached[number] = self.rules.of(number, snapshot)
        return rule

    cdef uint64_t place(self, Operation *operation, uint64_t snapshot) except 0:
        """A bit for each hash slot that the operation may touch, and ROOT_BIT. A group's key gets its hash prefix."""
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
            return ROOT_BIT
        return <uint64_t> 1 << operation.hash_prefix // PREFIXES_PER_HASH_SLOT

    def hash_prefix_of(self, bytes key not None, uint64_t snapshot):
        """The hash prefix of an internal key in its group; 0: it lies in the root."""
        return self.prefix_of(key, snapshot)

    cdef int prefix_of(self, bytes key, uint64_t snapshot) except -1:
        cdef Operation operation = Operation(KIND_DELETE, 0, key, len(key), NULL, 0)
        return 0 if not key or self.place(&operation, snapshot) == ROOT_BIT else operation.hash_prefix

    def hash_slot_of_range(self, bytes start not None, bytes stop not None, uint64_t snapshot):
        """The hash slot that has all keys of [start, stop); -1: there is none."""
        cdef const char *key = start
        cdef Rule rule
        if len(start) <= AREA_BYTES or key[0] != <char> TABLES_PREFIX or start >= stop:
            return -1
        rule = self.rule_of(id_of(key), snapshot)
        return -1 if rule is None else rule.hash_slot_of_range(start, stop)

    cdef int written_hash_slot(self, TransactionCore core) except -2:
        """As TransactionCore.written_hash_slot(), by the writes that are in memory."""
        cdef const char *p = core.writes.payload
        cdef const char *end = p + core.writes.payload_size
        cdef Operation operation
        cdef uint64_t hash_slots = 0
        while p != end and not hash_slots & ROOT_BIT:
            p = operation_get(p, end, &operation)
            hash_slots |= self.place(&operation, core.snapshot_ts)
        return -1 if hash_slots & ROOT_BIT or not hash_slots else first_hash_slot(hash_slots)

    cdef _Divided take_spare(self):
        """Returns empty batches. Put them back as `spare`, so that the next statement allocates no memory."""
        cdef _Divided divided = _Divided.__new__(_Divided) if self.spare is None else self.spare
        self.spare = None
        divided.writes.size = divided.reads.size = divided.root_reads.size = divided.scratch.size = 0
        divided.hash_slots = 0
        return divided

    cdef bint divide(self, TransactionCore core, size_t start, bint has_values, _Divided out) except -1:
        """Places the transaction's reads, and its writes from byte `start` on. False: they are too large, or the root
        has some of the writes or a part of a range."""
        cdef const char *p = core.writes.payload + start
        cdef const char *end = core.writes.payload + core.writes.payload_size
        cdef uint64_t hash_slots
        cdef Operation operation
        if core.writes.runs != NULL or end - p > SMALL_BYTES or core.reads.arena_size > SMALL_BYTES:
            return False
        while p != end:
            p = operation_get(p, end, &operation)
            out.hash_slots |= self.place(&operation, core.snapshot_ts)
            if not has_values and operation.kind in (KIND_PUT, KIND_POINTER):
                operation.kind, operation.value_size = KIND_PUT, 0
            if out.hash_slots & ROOT_BIT or operation.kind == KIND_POINTER:
                return False
            add(&out.writes, &operation)
        checked(add_reads(&out.scratch, core.reads, True))
        p, end = out.scratch.data, out.scratch.data + out.scratch.size
        while p != end:
            p = operation_get(p, end, &operation)
            hash_slots = self.place(&operation, core.snapshot_ts)
            add(&out.root_reads if hash_slots == ROOT_BIT else &out.reads, &operation)
            out.hash_slots |= 0 if hash_slots == ROOT_BIT else hash_slots
        return not out.hash_slots & ROOT_BIT

    cdef bint small_statement(self, TransactionCore core, bytes owners, SmallStatement statement) except -1:
        """Makes `statement` the one that a pessimistic transaction is ending. `owners`: the group of each hash slot.

        False: the statement is large, or its keys do not all lie in one group, apart from its `root_reads`; or the
        transaction locks its reads, or has intents in this engine."""
        if not is_pessimistic(core) or is_holding(core) or core.intents.is_listed or len(owners) != HASH_SLOT_COUNT:
            return False
        cdef _Divided divided = self.take_spare()
        try:
            if not (self.divide(core, core.validated_bytes, False, divided) and divided.hash_slots
                    and needs_no_intents(divided, statement)):
                return False
            statement.group = group_of(divided.hash_slots, owners)
            if statement.group < 0:
                return False
            statement.hash_slots, statement.holder = divided.hash_slots, core.intents.number
            statement.snapshot = core.snapshot_ts
            statement.checks.reset(core.snapshot_ts, bytes_of(&divided.reads), bytes_of(&divided.writes), True,
                                   statement.holder, statement.hash_slots)
            statement.root_checks.reset(core.snapshot_ts, statement.root_reads, b"", False, 0, 0)
            return True
        finally:
            self.spare = divided

    cdef SmallCommit small_commit(self, TransactionCore core, bytes owners):
        """The whole transaction. For a pessimistic one the caller adds the reads of the root that have no intents.

        None: it is large, writes more than one group, or reads anything but that group and the root; or it has intents
        in this engine, a statement that is not validated, or only locks."""
        cdef SmallCommit commit = SmallCommit.__new__(SmallCommit)
        if not core.writes.payload_size or len(owners) != HASH_SLOT_COUNT:
            return None
        if core.intents != NULL:
            if (not is_pessimistic(core) or core.intents.is_listed or core.validated_bytes != core.writes.payload_size
                    or core.reads.key_count or core.reads.range_count):
                return None
            commit.holder = core.intents.number
        cdef _Divided divided = self.take_spare()
        try:
            if not self.divide(core, 0, True, divided):
                return None
            commit.group = group_of(divided.hash_slots, owners)
            if commit.group < 0:
                return None
            commit.hash_slots, commit.validates_writes = divided.hash_slots, not core.tracks_reads
            commit.snapshot = commit.root_since = core.snapshot_ts
            commit.writes, commit.reads = bytes_of(&divided.writes), bytes_of(&divided.reads)
            commit.root_reads = bytes_of(&divided.root_reads)
            return commit
        finally:
            self.spare = divided
