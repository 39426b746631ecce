"""The locks on rows (intents.pxd).

A test that may read spilled keys returns 1, 0, or the status of a failed read.
"""
from libc.stdint cimport UINT64_MAX, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from phantomdb.core._ext.storage cimport (AREA_BYTES, Operation, PyThreadState, key_hash, operation_get, release_gil,
                                          restore_gil)
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.cursors cimport compare_keys
from phantomdb.core._ext.support cimport (CONFLICT, INVALID, NO_OFFSET, error_detail, fail, mutex_lock, mutex_trylock,
                                          mutex_unlock)

cdef size_t NO_LIMIT = <size_t> 1 << 40  # intents stem from reads and writes, which have their own limits

cdef enum:
    MEMTABLE_PARTS = 4               # the keys of a set take up to one part in so many of a memtable's size


cdef Intents *intents_new(uint64_t number) noexcept nogil:
    cdef Intents *intents = <Intents *> calloc(1, sizeof(Intents))
    if intents == NULL:
        return NULL
    intents.number = number
    intents.exclusive = read_set_new(NO_LIMIT, NO_LIMIT)
    intents.deleted = read_set_new(NO_LIMIT, NO_LIMIT)
    intents.referenced = read_set_new(NO_LIMIT, NO_LIMIT)
    intents.shared = read_set_new(NO_LIMIT, NO_LIMIT)
    intents.locked = read_set_new(NO_LIMIT, NO_LIMIT)
    if (intents.exclusive == NULL or intents.deleted == NULL or intents.referenced == NULL or intents.shared == NULL
            or intents.locked == NULL):
        intents_free(intents)
        return NULL
    return intents


cdef void intents_free(Intents *intents) noexcept nogil:
    if intents != NULL:
        spilled_free(intents.exclusive)
        spilled_free(intents.deleted)
        read_set_free(intents.exclusive)
        read_set_free(intents.deleted)
        read_set_free(intents.referenced)
        read_set_free(intents.shared)
        read_set_free(intents.locked)
        free(intents)


# ---- one set

cdef inline bint _is_empty(const ReadSet *keys) noexcept nogil:
    return keys.key_count == 0 and keys.range_count == 0 and keys.spilled == NULL


cdef inline int _has_key(const ReadSet *keys, const char *key, size_t key_size, uint64_t hash_value) noexcept nogil:
    if keys.key_count and read_set_has_key(keys, key, key_size, hash_value):
        return 1
    return 0 if keys.spilled == NULL else spilled_has_key(keys, key, key_size, hash_value)


cdef inline int _has(const ReadSet *keys, const char *key, size_t key_size, uint64_t hash_value) noexcept nogil:
    if keys.range_count and read_set_has_range(keys, key, key_size):
        return 1
    return _has_key(keys, key, key_size, hash_value)


# No key is added twice, so that their number does not depend on when they spill: a worker's copy has the same marks.
cdef inline int _add_key(ReadSet *keys, const Operation *write, uint64_t hash_value) noexcept nogil:
    cdef int found = 0 if keys.spilled == NULL else spilled_has_key(keys, write.key, write.key_size, hash_value)
    return min(found, 0) if found else read_set_add_key(keys, write.key, write.key_size, hash_value, write.hash_prefix)


cdef inline uint32_t _flags(const ReadSet *keys, const char *key, size_t key_size, uint64_t hash_value) noexcept nogil:
    cdef const ReadKey *found = read_set_find(keys, key, key_size, hash_value) if keys.key_count else NULL
    return 0 if found == NULL else found.flags


# Whether the range contains exactly this key.
cdef inline bint _is_one_key(const char *key, size_t key_size, const char *stop, size_t stop_size) noexcept nogil:
    return stop != NULL and stop_size == key_size + 1 and stop[key_size] == 0 and memcmp(stop, key, key_size) == 0


# Whether one of the locked ranges contains all of [start, stop).
cdef bint _covers_range(const ReadSet *keys, const char *start, size_t start_size, const char *stop,
                   size_t stop_size) noexcept nogil:
    cdef const char *key
    cdef const char *last
    cdef size_t key_size, last_size, i
    for i in range(read_set_range_count(keys)):
        read_set_range(keys, i, &key, &key_size, &last, &last_size)
        if compare_keys(key, key_size, start, start_size) <= 0 and (last == NULL or (
                stop != NULL and compare_keys(stop, stop_size, last, last_size) <= 0)):
            return True
    return False


# Whether [start, stop) contains a locked key, or overlaps a locked range.
cdef int _is_range_held(const ReadSet *keys, const char *start, size_t start_size, const char *stop,
                        size_t stop_size) noexcept nogil:
    cdef const char *key
    cdef const char *last
    cdef size_t key_size, last_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    for i in range(read_set_key_count(keys)):
        read_set_key(keys, i, &key, &key_size, &hash_value, &hash_prefix)
        if keys.keys[i].flags and compare_keys(start, start_size, key, key_size) <= 0 and (
                stop == NULL or compare_keys(key, key_size, stop, stop_size) < 0):
            return True
    for i in range(read_set_range_count(keys)):
        read_set_range(keys, i, &key, &key_size, &last, &last_size)
        if (stop == NULL or compare_keys(key, key_size, stop, stop_size) < 0) and (
                last == NULL or compare_keys(start, start_size, last, last_size) < 0):
            return True
    return 0 if keys.spilled == NULL else spilled_has_key_in(keys, start, start_size, stop, stop_size)


# The bit of a key's table or index in Intents.written_areas.
cdef inline uint64_t _area_of(const char *key, size_t key_size) noexcept nogil:
    return <uint64_t> 1 << (<uint8_t> key[AREA_BYTES - 1] & 63) if key_size >= <size_t> AREA_BYTES else UINT64_MAX


# ---- one transaction

cdef bint intents_cover(const Intents *intents, const char *key, size_t key_size, const char *stop,
                        size_t stop_size) noexcept nogil:
    return _has_written(intents, key, key_size, stop, stop_size) != 0


cdef int _has_written(const Intents *intents, const char *key, size_t key_size, const char *stop,
                      size_t stop_size) noexcept nogil:
    if stop == NULL or _is_one_key(key, key_size, stop, stop_size):
        return _has(intents.exclusive, key, key_size, key_hash(key, key_size))
    if (min(key_size, stop_size) >= <size_t> AREA_BYTES and memcmp(key, stop, AREA_BYTES) == 0
            and not intents.written_areas & _area_of(key, key_size)):
        return False
    if compare_keys(key, key_size, stop, stop_size) >= 0:
        return False
    return _is_range_held(intents.exclusive, key, key_size, stop, stop_size)


cdef uint32_t intents_modes(const Intents *intents, const char *key, size_t key_size,
                            uint64_t hash_value) noexcept nogil:
    cdef uint32_t modes = _flags(intents.locked, key, key_size, hash_value)
    if _has(intents.exclusive, key, key_size, hash_value):
        modes |= FOR_UPDATE if _has(intents.deleted, key, key_size, hash_value) else FOR_NO_KEY_UPDATE
    if intents.locks_reads and _has(intents.shared, key, key_size, hash_value):
        modes |= FOR_SHARE
    if _flags(intents.referenced, key, key_size, hash_value) & READ_EXISTS:
        modes |= FOR_KEY_SHARE
    return modes


cdef inline uint32_t _conflicting(uint32_t mode) noexcept nogil:
    if mode == FOR_KEY_SHARE:
        return FOR_UPDATE
    if mode == FOR_SHARE:
        return FOR_UPDATE | FOR_NO_KEY_UPDATE
    return FOR_UPDATE | FOR_NO_KEY_UPDATE | FOR_SHARE | (FOR_KEY_SHARE if mode == FOR_UPDATE else 0)


cdef inline int _stops_write(const Intents *intents, const char *key, size_t key_size, uint64_t hash_value,
                             bint deletes) noexcept nogil:
    if (_has(intents.shared, key, key_size, hash_value)
            or _flags(intents.locked, key, key_size, hash_value) & _conflicting(
                FOR_UPDATE if deletes else FOR_NO_KEY_UPDATE)
            or (intents.locked.range_count and read_set_has_range(intents.locked, key, key_size))
            or (deletes and read_set_has_key(intents.referenced, key, key_size, hash_value))):
        return 1
    return _has(intents.exclusive, key, key_size, hash_value)


cdef int _stops_range_delete(const Intents *intents, const Operation *range_delete) noexcept nogil:
    cdef const char *start = range_delete.key
    cdef const char *stop = range_delete.value
    cdef size_t start_size = range_delete.key_size, stop_size = range_delete.value_size
    return (_is_range_held(intents.exclusive, start, start_size, stop, stop_size)
            or _is_range_held(intents.referenced, start, start_size, stop, stop_size)
            or _is_range_held(intents.shared, start, start_size, stop, stop_size)
            or _is_range_held(intents.locked, start, start_size, stop, stop_size))


# Whether the transaction has written to a range of `reads`, or has written one of their keys. With `only_deletes`, a
# key counts only if it was deleted.
cdef int _has_changed(const Intents *intents, const ReadSet *reads, bint only_deletes) noexcept nogil:
    cdef const ReadSet *keys = intents.deleted if only_deletes else intents.exclusive
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef int found = 0
    for i in range(0 if _is_empty(keys) else read_set_key_count(reads)):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        found = found or _has(keys, key, key_size, hash_value)
    for i in range(read_set_range_count(reads)):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        found = found or (_has_written(intents, key, key_size, stop, stop_size) if stop != NULL
                          else _is_range_held(intents.exclusive, key, key_size, NULL, 0))
    return found


# Whether the transaction has deleted one of the parents in `reads`, or locked it FOR UPDATE.
cdef int _holds_parent(const Intents *intents, const ReadSet *reads) noexcept nogil:
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef int found = 0
    if _is_empty(intents.deleted) and not intents.locked.flags & FOR_UPDATE:
        return False
    for i in range(read_set_key_count(reads)):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        if found == 0 and reads.keys[i].flags & READ_EXISTS:
            if _flags(intents.locked, key, key_size, hash_value) & FOR_UPDATE:
                return True
            found = _has(intents.deleted, key, key_size, hash_value)
    for i in range(read_set_range_count(reads) if reads.joined_flags & READ_EXISTS else 0):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        found = found or _is_range_held(intents.deleted, key, key_size, stop, stop_size)
    return found


cdef int _add_writes(Intents *intents, const char *p, const char *end) noexcept nogil:
    cdef Operation operation
    cdef uint64_t hash_value
    cdef size_t index
    cdef int status = 0
    while p != end and status == 0:
        p = operation_get(p, end, &operation)
        if p == NULL:
            return fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET)
        if operation.kind == KIND_RANGE_DELETE:
            intents.written_areas = UINT64_MAX
            status = (read_set_begin_range(intents.exclusive, operation.key, operation.key_size, operation.value,
                                           operation.value_size, &index)
                      or read_set_begin_range(intents.deleted, operation.key, operation.key_size, operation.value,
                                              operation.value_size, &index))
            continue
        hash_value = key_hash(operation.key, operation.key_size)
        intents.written_areas |= _area_of(operation.key, operation.key_size)
        status = _add_key(intents.exclusive, &operation, hash_value)
        if status == 0 and operation.kind == KIND_DELETE:
            status = _add_key(intents.deleted, &operation, hash_value)
    return status


cdef int _add_reads(Intents *intents, const ReadSet *reads) noexcept nogil:
    cdef ReadSet *keys = intents.shared if intents.locks_reads else intents.referenced
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i, index
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef int status = 0
    for i in range(read_set_range_count(reads)):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        if status == 0 and not _covers_range(intents.shared, key, key_size, stop, stop_size):
            status = read_set_begin_range(intents.shared, key, key_size, stop, stop_size, &index)
    for i in range(read_set_key_count(reads)):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        if status == 0 and (intents.locks_reads or reads.keys[i].flags & READ_EXISTS
                            or _has_key(intents.exclusive, key, key_size, hash_value) != 1):
            status = read_set_flag_key(keys, key, key_size, hash_value, hash_prefix, reads.keys[i].flags)
    return status


# ---- to disk

cdef bint intents_are_large(const Intents *intents, uint64_t memtable_bytes) noexcept nogil:
    return (spill_is_due(intents.exclusive, memtable_bytes // MEMTABLE_PARTS)
            or spill_is_due(intents.deleted, memtable_bytes // MEMTABLE_PARTS))


# Takes the mutex, and returns a set of `own`; NULL if that has ended. A caller that has the GIL keeps it afterwards.
cdef ReadSet *_lock_set(Intents **first, Intents *own, mutex_t *mutex, bint is_deleted) noexcept nogil:
    cdef PyThreadState *state
    if not mutex_trylock(mutex):
        state = release_gil()
        mutex_lock(mutex)
        restore_gil(state)
    cdef Intents *listed = own if first == NULL else first[0]
    while listed != own and listed != NULL:
        listed = listed.next
    return NULL if listed == NULL else own.deleted if is_deleted else own.exclusive


cdef void intents_spill(Intents **first, Intents *own, mutex_t *mutex, const RunFolder *folder,
                        uint64_t memtable_bytes) noexcept nogil:
    cdef PyThreadState *state
    cdef ReadSet *keys
    cdef Spill spill
    cdef int is_deleted, status
    for is_deleted in range(2):
        keys = _lock_set(first, own, mutex, is_deleted)
        if keys == NULL or not spill_is_due(keys, memtable_bytes // MEMTABLE_PARTS):
            mutex_unlock(mutex)
            continue
        status = spill_begin(&spill, keys)
        mutex_unlock(mutex)
        state = release_gil()
        status = status or spill_write(&spill, folder)
        restore_gil(state)
        keys = _lock_set(first, own, mutex, is_deleted)
        if keys != NULL and status >= 0:
            spill_install(&spill, keys)
        mutex_unlock(mutex)
        spill_free(&spill)
        error_detail().status = 0


# ---- all transactions

# The status for what a test has found in the intents of `holder`.
cdef inline int _refuse(int found, const Intents *holder, const char *message) noexcept nogil:
    return found if found < 0 else fail(CONFLICT, message, NULL, holder.number)


cdef int intents_add(const Intents *first, Intents *intents, const ReadSet *reads, const char *payload, size_t size
                    ) noexcept nogil:
    cdef const Intents *other = first
    cdef int found
    while other != NULL:
        if other != intents and (found := _has_changed(other, reads, not intents.locks_reads)):
            return _refuse(found, other, "another open transaction has changed a row that this one locks; run it again")
        other = other.next
    return _add_writes(intents, payload, payload + size) or _add_reads(intents, reads)


cdef int intents_check(const Intents *first, const Intents *own, const char *payload, size_t size) noexcept nogil:
    cdef const char *p
    cdef const char *end = payload + size
    cdef const Intents *intents = first
    cdef Operation operation
    cdef int found
    while intents != NULL:
        p = payload if intents != own else end
        while p != end:
            p = operation_get(p, end, &operation)
            if p == NULL:
                return fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET)
            found = _stops_range_delete(intents, &operation) if operation.kind == KIND_RANGE_DELETE else _stops_write(
                intents, operation.key, operation.key_size, key_hash(operation.key, operation.key_size),
                operation.kind == KIND_DELETE)
            if found:
                return _refuse(found, intents,
                               "another open transaction holds a row that this one changes; run it again")
        intents = intents.next
    return 0


cdef int intents_check_reads(const Intents *first, const Intents *own, const ReadSet *reads) noexcept nogil:
    cdef const Intents *intents = first
    cdef int found
    while intents != NULL:
        if intents != own and intents.is_committing and (found := _has_changed(intents, reads, False)):
            return _refuse(found, intents,
                           "another transaction is committing a change of what this one read; run it again")
        if intents != own and reads.flags & READ_EXISTS and (found := _holds_parent(intents, reads)):
            return _refuse(found, intents, "another open transaction holds a row that this one refers to; run it again")
        intents = intents.next
    return 0


cdef uint64_t intents_holder_for(const Intents *first, const Intents *own, const char *key, size_t key_size,
                                 uint32_t mode) noexcept nogil:
    cdef const Intents *intents = first
    cdef uint64_t hash_value = key_hash(key, key_size)
    while intents != NULL:
        if intents != own and intents_modes(intents, key, key_size, hash_value) & _conflicting(mode):
            return intents.number
        intents = intents.next
    return 0


cdef uint64_t intents_holder(const Intents *first, const Intents *own, const char *key, size_t key_size) noexcept nogil:
    cdef const Intents *intents = first
    cdef uint64_t hash_value = key_hash(key, key_size)
    while intents != NULL:
        if intents != own and _stops_write(intents, key, key_size, hash_value, False):
            return intents.number
        intents = intents.next
    return 0


cdef int intents_lock(const Intents *first, Intents *own, const char *key, size_t key_size,
                      uint32_t mode) noexcept nogil:
    cdef uint64_t holder = intents_holder_for(first, own, key, key_size, mode)
    if holder:
        return fail(CONFLICT, "another open transaction holds a row that this one locks", NULL, holder)
    return read_set_flag_key(own.locked, key, key_size, key_hash(key, key_size), 0, mode)
