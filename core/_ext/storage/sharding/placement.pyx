"""Which hash slot a key of a sharded table lies in, and batches divided by group.

    key      t | id | column 1 | column 2 | column 3 ...
    rule               skip       hash       (the rest does not count)

A rule has three bytes for each key column up to the last that is hashed: its kind, its flags, and its place among the
hashed columns, from 1; 0 if it is skipped. The hash is over those columns in their ascending form, so a row meets its
index entries, and a customer its orders. Bytes that are no such key are hashed whole.

A second rule may follow, for the keys that have NULL in a column of the first. A column may be *wrapped*: bytes that
hold the key of a value, which is then what is hashed. If they may be a digest of that key, the second rule holds too.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp

from phantomdb.core._ext.storage cimport (AREA_BYTES, HASH_SLOT_COUNT, PLACED_PREFIX, PREFIXES_PER_HASH_SLOT,
                                          TABLES_PREFIX, Operation, id_of, key_hash, operation_get, operation_put,
                                          operation_size, prefix_of_hash)
from phantomdb.core._ext.storage.sstable cimport KIND_RANGE_DELETE
from phantomdb.core._ext.support cimport CORRUPTION, INVALID, NO_MEMORY, NO_OFFSET, checked, fail, raise_status
from phantomdb.core._ext.codec cimport (FIELD_NULL, KEY_NULL_FIRST, KEY_NULL_LAST, VALUE_ANY, VALUE_BOOL, VALUE_BYTES,
                                        VALUE_UUID, Buffer, buffer_append, buffer_free, buffer_init, buffer_reserve,
                                        key_read)

cdef enum:
    STACK_BYTES = 256
    IN_ROOT = HASH_SLOT_COUNT             # beside the numbers of the groups
    DESCENDING = 1                   # flags of a column
    NULLS_FIRST = 2
    BEGINS_SECOND_RULE = 4
    WRAPPED = 8
    DIGEST_BYTES = 16
    MEMTABLE_ENTRY_BYTES = 96        # the most that a write takes there beside its key and value


@cython.final
cdef class Rule:
    """The rule of one table or index. CorruptionError: `data` is none."""

    def __cinit__(self, bytes data not None):
        cdef uint32_t i
        cdef list starts = [at for at in range(3, len(data) - 1, 3) if data[at + 1] & BEGINS_SECOND_RULE]
        if len(starts) == 1:
            data, self.for_nulls = data[:starts[0]], Rule(data[starts[0]:])
        cdef list places = [place for place in data[2::3] if place]
        if (len(data) % 3 or len(data) > 3 * MAX_COLUMNS or not places or len(starts) > 1
                or sorted(places) != list(range(1, len(places) + 1))
                or (self.for_nulls is None and any([flags & WRAPPED for flags in data[1::3]]))
                or not VALUE_BOOL <= min(data[::3]) <= max(data[::3]) <= VALUE_ANY):
            checked(fail(CORRUPTION, "the rule of a sharded table cannot be read", NULL, <uint64_t> NO_OFFSET))
        self.count, self.hashed_count = len(data) // 3, len(places)
        for i in range(self.count):
            self.wrapped[i] = <uint8_t> data[3 * i] if data[3 * i + 1] & WRAPPED else 0
            self.columns[i].kind = VALUE_BYTES if self.wrapped[i] else <uint8_t> data[3 * i]
            self.columns[i].mask = 0xFF if data[3 * i + 1] & DESCENDING else 0
            self.columns[i].null_byte = KEY_NULL_FIRST if data[3 * i + 1] & NULLS_FIRST else KEY_NULL_LAST
            if data[3 * i + 2]:
                self.hashed[<uint8_t> data[3 * i + 2] - 1] = i

    cdef Py_ssize_t measure(self, const char *key, size_t size, uint32_t *hash_prefix) except -1:
        """Finds the key's hash prefix, and returns how many of its bytes decide it; 0 if they are not all there. The
        hash prefix is odd, since 0 stands for one that was not computed."""
        cdef const char *edges[MAX_COLUMNS + 1]
        cdef const char *wrapper
        cdef char storage[STACK_BYTES]
        cdef Buffer value, ends
        cdef size_t before, at
        cdef uint32_t i, column
        cdef int status = 0
        buffer_init(&value, storage, STACK_BYTES)
        buffer_init(&ends, NULL, 0)
        try:
            edges[0] = key + AREA_BYTES
            for i in range(self.count):
                value.size, edges[i + 1] = 0, edges[i]
                status = key_read(&self.columns[i], &edges[i + 1], key + size, &value, &ends)
                if status == NO_MEMORY:
                    raise_status(status)
                if self.for_nulls is not None and (status == FIELD_NULL or (
                        value.size == DIGEST_BYTES and self.wrapped[i] and self.wrapped[i] != VALUE_UUID)):
                    return self.for_nulls.measure(key, size, hash_prefix)
                if status < 0:
                    hash_prefix[0] = prefix_of_hash(key_hash(key + AREA_BYTES, size - AREA_BYTES)) | 1
                    return 0
            value.size = 0
            for i in range(self.hashed_count):
                column, before = self.hashed[i], value.size
                if self.wrapped[column]:
                    wrapper = edges[column]
                    checked(key_read(&self.columns[column], &wrapper, key + size, &value, &ends))
                    continue
                checked(buffer_append(&value, edges[column], edges[column + 1] - edges[column]))
                for at in range(before, value.size if self.columns[column].mask else 0):
                    value.data[at] = ~value.data[at]
            hash_prefix[0] = prefix_of_hash(key_hash(value.data, value.size)) | 1
            return edges[self.count] - key
        finally:
            buffer_free(&value)
            buffer_free(&ends)

    @property
    def has_wrapped_columns(self):
        return self.wrapped[self.hashed[0]] != 0

    def hash_slot_of(self, bytes key not None):
        """The hash slot of an internal key."""
        cdef uint32_t hash_prefix
        if len(key) < AREA_BYTES:
            raise ValueError("the key has no id")
        self.measure(key, len(key), &hash_prefix)
        return hash_prefix // PREFIXES_PER_HASH_SLOT

    def hash_slot_of_range(self, bytes start not None, bytes stop not None):
        """The hash slot that has all keys of [start, stop), if the bounds agree in the hashed columns; else -1."""
        cdef uint32_t hash_prefix
        cdef Py_ssize_t size = self.measure(start, len(start), &hash_prefix) if len(start) >= AREA_BYTES else 0
        cdef bytes shared = start[:size].rstrip(b"\xff")
        if size and stop <= shared[:len(shared) - 1] + bytes((shared[len(shared) - 1] + 1,)):
            return hash_prefix // PREFIXES_PER_HASH_SLOT
        return -1


def rule_bytes(columns, bint is_wrapped=False):
    """The stored form of a rule: (kind, is descending, NULLs are first, place among the hashed columns or 0) for each
    column of the key. `is_wrapped`: the hashed ones are, and their kinds are those of the values."""
    cdef list needed = list(columns)
    cdef int flag = WRAPPED if is_wrapped else 0
    while needed and not needed[len(needed) - 1][3]:
        needed.pop()
    return b"".join([
        bytes((kind, DESCENDING * is_descending | NULLS_FIRST * nulls_first | (flag if place else 0), place))
        for kind, is_descending, nulls_first, place in needed])


def with_rule_for_nulls(bytes rule not None, bytes for_nulls not None):
    """The stored form of a rule whose keys follow `for_nulls` if one of its columns is NULL."""
    return rule + for_nulls[:1] + bytes((ord(for_nulls[1:2]) | BEGINS_SECOND_RULE,)) + for_nulls[2:]


cdef struct Share:                   # of one group
    Buffer operations
    uint32_t hash_slots
    size_t count


cdef int add_to_share(Share *share, const Operation *operation) except -1:
    checked(buffer_reserve(&share.operations, operation_size(operation.key_size, operation.value_size)))
    share.operations.size = operation_put(
        share.operations.data + share.operations.size, operation.kind, operation.hash_prefix, operation.key,
        operation.key_size, operation.value, operation.value_size) - share.operations.data
    share.count += 1
    return 0


cdef int add_range(Share *shares, const Operation *operation, uint64_t hash_slots, const uint8_t *owners) except -1:
    cdef uint64_t served = 0
    cdef uint32_t hash_slot, group
    for hash_slot in range(HASH_SLOT_COUNT + 1):
        if hash_slots >> hash_slot & 1:
            group = owners[hash_slot] if hash_slot < HASH_SLOT_COUNT else <uint32_t> IN_ROOT
            shares[group].hash_slots |= <uint32_t> (<uint64_t> 1 << hash_slot)
            if not served >> group & 1:
                served |= <uint64_t> 1 << group
                add_to_share(&shares[group], operation)
    return 0


def divide(bytes batch not None, bytes owners not None, rule_of, hash_slots_of_range):
    """{group: (its operations, a bit for each of its hash slots that they touch, their bytes in a memtable)}; -1 is the
    root. `owners`: the group of each hash slot, or empty. rule_of(id): a Rule, or None for the root.
    hash_slots_of_range(start, stop): a bit for each hash slot, and the next one for the root."""
    cdef Share shares[HASH_SLOT_COUNT + 1]
    cdef const char *p = batch
    cdef const char *end = p + len(batch)
    cdef const char *area = NULL
    cdef const uint8_t *groups = owners
    cdef Operation operation
    cdef Rule rule = None
    cdef uint32_t group, hash_slot
    cdef bint is_placed
    if owners and (len(owners) != HASH_SLOT_COUNT or max(owners) >= HASH_SLOT_COUNT):
        raise ValueError("each tree must have a group")
    for group in range(HASH_SLOT_COUNT + 1):
        buffer_init(&shares[group].operations, NULL, 0)
        shares[group].hash_slots = shares[group].count = 0
    try:
        while p != end:
            p = operation_get(p, end, &operation)
            if p == NULL or operation.key_size == 0:
                checked(fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET))
            if operation.kind == KIND_RANGE_DELETE and owners:
                add_range(shares, &operation, hash_slots_of_range(operation.key[:operation.key_size],
                                                                  operation.value[:operation.value_size]), groups)
                continue
            is_placed = False
            if owners and operation.key[0] == <char> PLACED_PREFIX:
                is_placed = True
                operation.hash_prefix = (<uint8_t> operation.key[operation.key_size - 1] % HASH_SLOT_COUNT
                                         * PREFIXES_PER_HASH_SLOT | 1)
            elif owners and operation.key[0] == <char> TABLES_PREFIX and operation.key_size >= AREA_BYTES:
                if area == NULL or memcmp(area, operation.key, AREA_BYTES):
                    area, rule = operation.key, rule_of(id_of(operation.key))
                is_placed = rule is not None
                if is_placed:
                    rule.measure(operation.key, operation.key_size, &operation.hash_prefix)
            hash_slot = operation.hash_prefix // PREFIXES_PER_HASH_SLOT
            group = groups[hash_slot] if is_placed else <uint32_t> IN_ROOT
            shares[group].hash_slots |= <uint32_t> is_placed << hash_slot
            add_to_share(&shares[group], &operation)
        return {-1 if group == IN_ROOT else <int> group: (
            PyBytes_FromStringAndSize(shares[group].operations.data, shares[group].operations.size),
            shares[group].hash_slots, shares[group].operations.size + shares[group].count * MEMTABLE_ENTRY_BYTES)
            for group in range(HASH_SLOT_COUNT + 1) if shares[group].count}
    finally:
        for group in range(HASH_SLOT_COUNT + 1):
            buffer_free(&shares[group].operations)
