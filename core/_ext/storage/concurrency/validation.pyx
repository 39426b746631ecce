"""Backward validation: a transaction's reads, or its writes, against the versions that are newer than its snapshot, and
against the intents of others."""
from libc.stdint cimport UINT64_MAX, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport (AREA_BYTES, RULES_PREFIX, TABLES_PREFIX, Operation, OwnedBytes, Sharding,
                                          key_hash, may_be_sharded, may_reach_groups, operation_get)
from phantomdb.core._ext.storage.sstable cimport KIND_RANGE_DELETE
from phantomdb.core._ext.storage.cursors cimport VersionRef, gaps_find
from phantomdb.core._ext.support cimport CONFLICT, NO_OFFSET, fail
from phantomdb.core._ext.storage.tree cimport view_changed_key, view_changed_range, view_get


cdef inline uint32_t _partition_of(const View *view, uint32_t hash_prefix) noexcept nogil:
    return (hash_prefix * view.partition_count) >> 16


cdef int _is_gone(View *view, uint32_t hash_prefix, const char *key, size_t key_size, uint64_t hash_value,
                  bint may_block) noexcept nogil:
    cdef VersionRef newest
    cdef int found = view_get(view, _partition_of(view, hash_prefix), key, key_size, hash_value, UINT64_MAX, may_block,
                              &newest)
    return found == 0 if found in (0, 1) else found


cdef int _changed_reads(View *view, Gaps *gaps, const ReadSet *reads, uint64_t since, bint may_block) noexcept nogil:
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef OwnedBytes edge
    cdef int changed = 0
    for i in range(read_set_key_count(reads)):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        changed = view_changed_key(view, _partition_of(view, hash_prefix), key, key_size, hash_value, since, may_block)
        if changed == 1 and reads.keys[i].flags == READ_EXISTS:
            changed = _is_gone(view, hash_prefix, key, key_size, hash_value, may_block)
        if changed != 0:
            return changed
    if read_set_range_count(reads) == 0:
        return 0
    edge.data, edge.capacity = NULL, 0
    for i in range(read_set_range_count(reads)):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        if gaps_find(gaps, key, key_size, since, False, &edge):      # skip an empty range
            key, key_size = edge.data, edge.size
        changed = view_changed_range(view, key, key_size, stop, stop_size, since)
        if changed != 0:
            break
    free(edge.data)
    return changed


cdef int _changed_writes(View *view, const char *p, const char *end, uint64_t since, bint may_block) noexcept nogil:
    cdef Operation operation
    cdef int changed = 0
    while p != end and changed == 0:
        p = operation_get(p, end, &operation)
        if operation.kind == KIND_RANGE_DELETE:
            changed = view_changed_range(view, operation.key, operation.key_size, operation.value,
                                         operation.value_size, since)
        else:
            changed = view_changed_key(view, _partition_of(view, operation.hash_prefix), operation.key,
                                       operation.key_size, key_hash(operation.key, operation.key_size), since,
                                       may_block)
    return changed


cdef int _changed_rule(View *view, const Sharding *sharding, const char *key, size_t key_size, const char *stop,
                       size_t stop_size, uint64_t since) noexcept nogil:
    """Whether the rule of a key's table has changed, or with `stop` that of a table in the range."""
    cdef char first[AREA_BYTES]
    cdef char last[AREA_BYTES + 1]
    cdef size_t last_size = AREA_BYTES + 1
    if key[0] != <char> TABLES_PREFIX or key_size < AREA_BYTES or not (
            may_be_sharded(sharding, key, key_size) if stop == NULL
            else may_reach_groups(sharding, key, key_size, stop, stop_size)):
        return 0
    memcpy(first, key, AREA_BYTES)
    memcpy(last, stop if stop_size >= AREA_BYTES else key, AREA_BYTES)
    first[0] = last[0] = <char> RULES_PREFIX
    last[AREA_BYTES] = <char> 0xFF
    if stop_size == AREA_BYTES:
        last_size = AREA_BYTES
    return view_changed_range(view, first, AREA_BYTES, last, last_size, since)


cdef int _changed_rules(View *view, const Sharding *sharding, const ReadSet *reads, const char *p, const char *end,
                        uint64_t since) noexcept nogil:
    """Whether a table that was read or written has moved, or has versions that are decided but not yet here."""
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef Operation operation
    cdef int changed = 0
    for i in range(read_set_key_count(reads) if reads != NULL else 0):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        changed = changed or _changed_rule(view, sharding, key, key_size, NULL, 0, since)
    for i in range(read_set_range_count(reads) if reads != NULL else 0):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        changed = changed or _changed_rule(view, sharding, key, key_size, stop, stop_size, since)
    while p != end and changed == 0:
        p = operation_get(p, end, &operation)
        changed = _changed_rule(view, sharding, operation.key, operation.key_size, NULL, 0, since)
    return changed


cdef int validate(View *view, Gaps *gaps, const Intents *intents, const void *sharding, const Validation *validation,
                  const char *payload, size_t size, bint may_block) noexcept nogil:
    cdef int changed = 0
    if intents != NULL:
        changed = intents_check(intents, validation.own, payload, size)
        if changed == 0 and validation.reads != NULL:
            changed = intents_check_reads(intents, validation.own, validation.reads)
    if changed == 0 and validation.reads != NULL:
        changed = _changed_reads(view, gaps, validation.reads, validation.since, may_block)
    if changed == 0 and validation.written_keys:
        changed = _changed_writes(view, payload, payload + size, validation.since, may_block)
    if changed == 0 and (<const Sharding *> sharding).rules_ts > validation.since:
        changed = _changed_rules(view, <const Sharding *> sharding, validation.reads, payload, payload + size,
                                 validation.since)
    return fail(CONFLICT, NULL, NULL, <uint64_t> NO_OFFSET) if changed == 1 else changed
