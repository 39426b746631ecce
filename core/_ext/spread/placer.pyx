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
from ..storage.spread cimport AREA_BYTES, PLACED_PREFIX, SLOTS_PER_TREE, TABLES_PREFIX, TREE_COUNT, Spread, id_of
from ..storage.status cimport raise_status
from ..storage.sstable.format cimport Buffer, buffer_free
from ..storage.transactions.transaction cimport TransactionCore
from .batches cimport add_operation, add_reads, take_bytes
from .placement cimport Rule

from .leading import Checks

cdef uint64_t IN_ROOT = <uint64_t> 1 << TREE_COUNT       # beside the bits of trees
cdef object _checks = Checks

cdef enum:
    SMALL_BYTES = 32 << 10           # of the reads or writes that a node's loop validates without a thread


cdef inline int checked(int status) except -1:
    return raise_status(status) if status < 0 else 0


cdef inline int add(Buffer *out, const Operation *operation) except -1:
    return checked(add_operation(out, operation.kind, operation.slot, operation.key, operation.key_size,
                                 operation.value, operation.value_size))


cdef inline int first_tree(uint64_t trees) noexcept:
    cdef int tree = 0
    while not trees >> tree & 1:
        tree += 1
    return tree


@cython.final
cdef class SmallCommit:
    """What the leader of `group` needs to commit a transaction."""
    cdef readonly int group
    cdef readonly uint32_t trees
    cdef readonly uint64_t snapshot
    cdef readonly bytes writes
    cdef readonly object checks, root_checks


@cython.final
cdef class Placer:
    """Places the keys of one root by its `rules` (core/storage/spread/rules.py). Any thread may call it."""
    cdef Engine engine
    cdef object rules
    cdef tuple newest                # (the engine's count of changes, {id: its rule then})

    def __cinit__(self, Engine engine not None, rules):
        self.engine, self.rules, self.newest = engine, rules, (-1, {})

    cdef Rule rule_of(self, uint32_t number, uint64_t snapshot):
        cdef Spread *spread = <Spread *> self.engine.spread
        cdef object changes = load_u64(&spread.rule_changes)
        cdef dict known
        if snapshot < load_u64(&spread.rules_ts):
            return self.rules.of(number, snapshot)
        seen, known = self.newest
        if seen != changes:
            known = {}
            self.newest = changes, known
        if number not in known:
            known[number] = self.rules.of(number, snapshot)
        return known[number]

    cdef uint64_t place(self, Operation *operation, uint64_t snapshot) except 0:
        """A bit for each tree that the operation may touch, and IN_ROOT. A key of a group gets its slot."""
        cdef const char *key = operation.key
        cdef Rule rule
        if operation.kind == KIND_RANGE_DELETE:
            return self.rules.trees_of(key[:operation.key_size], operation.value[:operation.value_size], snapshot)
        if key[0] == <char> PLACED_PREFIX:
            operation.slot = <uint8_t> key[operation.key_size - 1] % TREE_COUNT * SLOTS_PER_TREE | 1
        elif key[0] == <char> TABLES_PREFIX and operation.key_size >= AREA_BYTES and (
                rule := self.rule_of(id_of(key), snapshot)) is not None:
            rule.measure(key, operation.key_size, &operation.slot)
        else:
            return IN_ROOT
        return <uint64_t> 1 << operation.slot // SLOTS_PER_TREE

    def slot_of(self, bytes key not None, uint64_t snapshot):
        """The slot of an internal key in its group; 0: it lies in the root."""
        cdef Operation operation = Operation(KIND_DELETE, 0, key, len(key), NULL, 0)
        return 0 if not key or self.place(&operation, snapshot) == IN_ROOT else operation.slot

    def written_tree(self, TransactionCore core not None):
        """As TransactionCore.written_tree(), by the writes that are in memory."""
        cdef const char *p = core.writes.payload
        cdef const char *end = p + core.writes.payload_size
        cdef Operation operation
        cdef uint64_t trees = 0
        while p != end and not trees & IN_ROOT:
            p = operation_get(p, end, &operation)
            trees |= self.place(&operation, core.snapshot_ts)
        return -1 if trees & IN_ROOT or not trees else first_tree(trees)

    def small_commit(self, TransactionCore core not None, bytes owners not None):
        """None: the transaction is large, has claims, writes more than one group, or reads anything but that group and
        the root. `owners`: the group of each tree."""
        cdef Buffer all_reads = Buffer(NULL, 0, 0), reads = Buffer(NULL, 0, 0), root_reads = Buffer(NULL, 0, 0)
        cdef Buffer writes = Buffer(NULL, 0, 0)
        cdef const char *p = core.writes.payload
        cdef const char *end = p + core.writes.payload_size
        cdef uint64_t trees = 0, its_trees, snapshot = core.snapshot_ts
        cdef Operation operation
        cdef SmallCommit commit
        cdef int tree
        if (core.claims != NULL or core.writes.runs != NULL or not 0 < core.writes.payload_size <= SMALL_BYTES
                or core.reads.arena_size > SMALL_BYTES or len(owners) != TREE_COUNT):
            return None
        try:
            while p != end:
                p = operation_get(p, end, &operation)
                trees |= self.place(&operation, snapshot)
                if trees & IN_ROOT or operation.kind == KIND_POINTER:
                    return None
                add(&writes, &operation)
            checked(add_reads(&all_reads, core.reads, True))
            p, end = all_reads.data, all_reads.data + all_reads.size
            while p != end:
                p = operation_get(p, end, &operation)
                its_trees = self.place(&operation, snapshot)
                add(&root_reads if its_trees == IN_ROOT else &reads, &operation)
                trees |= 0 if its_trees == IN_ROOT else its_trees
            if trees & IN_ROOT:
                return None
            commit = SmallCommit.__new__(SmallCommit)
            commit.group, commit.trees, commit.snapshot = owners[first_tree(trees)], trees, snapshot
            for tree in range(TREE_COUNT):
                if trees >> tree & 1 and owners[tree] != commit.group:
                    return None
            commit.writes = writes.data[:writes.size]
            commit.checks = _checks(snapshot, take_bytes(&reads, 0), commit.writes, not core.tracks_reads, 0, trees)
            commit.root_checks = _checks(snapshot, take_bytes(&root_reads, 0), b"", False)
            return commit
        finally:
            buffer_free(&all_reads)
            buffer_free(&reads)
            buffer_free(&root_reads)
            buffer_free(&writes)
