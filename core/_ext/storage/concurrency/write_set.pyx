"""The own writes of one transaction: appended for commit, indexed for reading one's own writes.

A transaction's writes are private until it commits, so they live in plain memory, in two forms. The *payload* is the
encoded batch of batch.pxd in call order; commit hands it to the log unchanged. The *index* is a memtable over the same
operations, with sequence numbers in place of commit timestamps; it exists only if the transaction reads its own writes.
(RocksDB keeps the same pair as `WriteBatchWithIndex`, but indexes at every write.)

    add ------> payload            get  few operations: ask the filter, walk the payload; the last match counts
                   |                    more: catch up the index, ask it
                   | catch up      scan    catch up the index, cursor over it
                   v               rollback   cut the payload; remember what the index has of it
                 index

Catching up inserts the operations added since the last time. When the index is full, a larger one is built from the
payload; cursors keep the old one alive. A rollback cuts the payload but keeps the index, and records the undone
sequence numbers, which are never reused; so frequent rollbacks do not rebuild the index each time. When memory is full,
the writes spill to disk as a run, sorted by the index, and payload and index start again. The payload keeps only what
each write consults: range deletes and the largest keys. The large payloads of a process together may take twice the
limit of one; beyond that a transaction spills early.

Point reads need only the index's hash table, so the index is sorted when the first cursor is made. Many transactions
never make one, because they scan only tables and indexes that they have not written.
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdio cimport snprintf
from libc.stdlib cimport calloc, free, realloc
from libc.string cimport memcmp, memset

from phantomdb.core._ext.support cimport (CORRUPTION, INVALID, NO_MEMORY, NO_OFFSET, OK, TOO_LARGE, WRITE_SET_FULL,
                                          add_u64, counted_free, counted_realloc, fail, load_u64, raise_status, sub_u64)
from phantomdb.core._ext.storage cimport (WRITE_SET, Operation, PyThreadState, count_birth, count_death, key_hash,
                                          operation_get, operation_put, operation_size, prefix_of_hash, release_gil,
                                          restore_gil, varint_size)
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.cursors cimport (Cursor, RangeTombstone, TombstoneSearch, VersionRef, compare_keys,
                                                  fragment_search, gaps_clear, gaps_cut, gaps_free)
from phantomdb.core._ext.storage.memtable cimport (memtable_add_tombstone, memtable_cursor, memtable_find_tombstones,
                                                   memtable_get, memtable_insert, memtable_new, memtable_release)

cdef uint64_t LAST_SEQUENCE = <uint64_t> 0xFFFFFFFFFFFFFFFF
cdef size_t REUSED_WRITE_BYTES = 65536                         # by write_set_clear
cdef size_t FIRST_PAYLOAD_BYTES = 1024                  # malloc keeps blocks up to this size at hand
cdef size_t FREE_PAYLOAD_BYTES = 1 << 20                # that a write set may keep whatever the others have
cdef size_t FIELD_BYTES_MAX = <size_t> 0xFFFFFFFF        # sizes in an operation have 32 bits
cdef uint64_t INDEX_BYTES_MAX = <uint64_t> 1 << 35       # what a memtable can address
cdef uint64_t large_bytes = 0                           # the capacities of all payloads beyond FREE_PAYLOAD_BYTES


cdef WriteSet *write_set_new(size_t limit_bytes, const RunFolder *folder) noexcept nogil:
    cdef WriteSet *write_set = <WriteSet *> calloc(1, sizeof(WriteSet))
    if write_set != NULL:
        count_birth(WRITE_SET)
        write_set.limit_bytes = limit_bytes
        write_set.next_step = WRITE_SET_STEP_BYTES
        write_set.folder = folder
    return write_set


cdef void _drop_index(WriteSet *write_set) noexcept nogil:
    if write_set.index != NULL:
        memtable_release(write_set.index)
    write_set.index = NULL
    write_set.indexed_bytes = write_set.indexed_steps = 0
    write_set.indexed_sequence = 0
    if write_set.runs == NULL:
        write_set.undone_count = 0


cdef inline void _count_capacity(size_t old, size_t new) noexcept nogil:
    if old > FREE_PAYLOAD_BYTES:
        sub_u64(&large_bytes, old)
    if new > FREE_PAYLOAD_BYTES:
        add_u64(&large_bytes, new)


# Whether `more` bytes would double a large payload although others leave no room for that.
cdef inline bint _is_crowded(const WriteSet *write_set, size_t more) noexcept nogil:
    cdef size_t capacity = write_set.payload_capacity
    if more <= capacity - write_set.payload_size or capacity < FREE_PAYLOAD_BYTES:
        return False
    cdef uint64_t others = load_u64(&large_bytes) - (capacity if capacity > FREE_PAYLOAD_BYTES else 0)
    return others != 0 and others + 2 * capacity > 2 * write_set.limit_bytes


cdef void write_set_free(WriteSet *write_set) noexcept nogil:
    if write_set == NULL:
        return
    _drop_index(write_set)
    counted_free(write_set.payload)
    _count_capacity(write_set.payload_capacity, 0)
    free(write_set.steps)
    free(write_set.undone)
    gaps_free(write_set.gaps)
    if write_set.runs != NULL:
        runs_free(write_set.runs)
        free(write_set.runs)
    free(write_set)
    count_death(WRITE_SET)


cdef bint write_set_clear(WriteSet *write_set) noexcept nogil:
    if (write_set.index != NULL or write_set.gaps != NULL or write_set.runs != NULL
            or write_set.payload_capacity > REUSED_WRITE_BYTES):
        return False
    write_set.payload_size = write_set.operation_count = write_set.area_count = 0
    write_set.last_sequence = write_set.step_count = 0
    write_set.next_step = WRITE_SET_STEP_BYTES
    write_set.has_range_deletes = False
    memset(write_set.filter, 0, sizeof(write_set.filter))
    return True


cdef inline size_t _filter_word(uint64_t hash_value) noexcept nogil:
    return (hash_value >> 6) % WRITE_SET_FILTER_WORDS


cdef inline uint64_t _filter_bit(uint64_t hash_value) noexcept nogil:
    return <uint64_t> 1 << (hash_value & 63)


cdef size_t _charged_bytes(const WriteSet *write_set) noexcept nogil:
    return write_set.payload_size + write_set.operation_count * WRITE_SET_OPERATION_BYTES


cdef int _fail_too_large(const WriteSet *write_set) noexcept nogil:
    cdef char message[160]
    snprintf(message, sizeof(message),
             "the transaction's writes are over the limit of %llu bytes (write_set_bytes); commit in smaller parts",
             <unsigned long long> write_set.limit_bytes)
    return fail(WRITE_SET_FULL, message, NULL, <uint64_t> NO_OFFSET)


cdef int _no_memory_for_writes() noexcept nogil:
    return fail(NO_MEMORY, NULL, NULL, <uint64_t> NO_OFFSET)


cdef int _add_step(WriteSet *write_set) noexcept nogil:
    cdef Step *grown
    cdef Step *step
    if write_set.step_count == write_set.step_capacity:
        grown = <Step *> realloc(write_set.steps, (2 * write_set.step_capacity + 8) * sizeof(Step))
        if grown == NULL:
            return _no_memory_for_writes()
        write_set.steps = grown
        write_set.step_capacity = 2 * write_set.step_capacity + 8
    step = &write_set.steps[write_set.step_count]
    step.offset, step.sequence = write_set.payload_size, write_set.last_sequence + 1
    step.count = write_set.operation_count
    write_set.step_count += 1
    write_set.next_step = write_set.payload_size + WRITE_SET_STEP_BYTES
    return OK


cdef int _reserve_payload(WriteSet *write_set, size_t more) noexcept nogil:
    cdef size_t capacity = write_set.payload_capacity
    cdef char *payload
    if more <= capacity - write_set.payload_size:
        return OK
    if capacity == 0:
        capacity = FIRST_PAYLOAD_BYTES
    while capacity - write_set.payload_size < more:
        capacity *= 2
    payload = <char *> counted_realloc(write_set.payload, capacity)
    if payload == NULL:
        return _no_memory_for_writes()
    _count_capacity(write_set.payload_capacity, capacity)
    write_set.payload = payload
    write_set.payload_capacity = capacity
    return OK


# A key's prefix, as a number that sorts like the keys.
cdef inline uint64_t _area(const char *key, size_t key_size) noexcept nogil:
    cdef uint64_t area = 0
    cdef size_t i
    for i in range(WRITE_SET_AREA_BYTES):
        area = area << 8 | (<uint8_t> key[i] if i < key_size else 0)
    return area


# `offset` is the key's in the payload. The search starts at the newest area, which is the likeliest.
cdef inline void _note_area(WriteSet *write_set, const char *key, size_t key_size, size_t offset) noexcept nogil:
    cdef uint64_t area = _area(key, key_size)
    cdef uint32_t i = write_set.area_count
    if i > WRITE_SET_AREAS:
        return
    while i:
        i -= 1
        if write_set.areas[i] == area:
            # An equal key too: a spill keeps this write in memory, where it would hide a later one in the runs.
            if write_set.largest_size[i] and compare_keys(
                    write_set.payload + write_set.largest[i], write_set.largest_size[i], key, key_size) <= 0:
                write_set.largest[i], write_set.largest_size[i] = offset, <uint32_t> key_size
            return
    if write_set.area_count < WRITE_SET_AREAS:
        i = write_set.area_count
        write_set.areas[i] = area
        write_set.largest[i], write_set.largest_size[i] = offset, <uint32_t> key_size
    write_set.area_count += 1


cdef bint write_set_ends_before(const WriteSet *write_set, const char *key, size_t key_size) noexcept nogil:
    cdef uint64_t area = _area(key, key_size)
    cdef uint32_t i
    if write_set.area_count > WRITE_SET_AREAS or write_set.has_range_deletes:
        return False
    for i in range(write_set.area_count):
        if write_set.areas[i] == area:
            return write_set.largest_size[i] != 0 and compare_keys(
                write_set.payload + write_set.largest[i], write_set.largest_size[i], key, key_size) < 0
    return True


cdef bint write_set_may_have(const WriteSet *write_set, const char *start, size_t start_size, const char *stop,
                             size_t stop_size) noexcept nogil:
    cdef uint64_t first = _area(start, start_size), last = _area(stop, stop_size)
    # a key in the area of `stop` is not before it, unless `stop` is longer than the area or ends in a zero byte
    cdef bint reaches_last = stop_size > WRITE_SET_AREA_BYTES or stop_size == 0 or stop[stop_size - 1] == 0
    cdef uint32_t i
    if write_set.area_count > WRITE_SET_AREAS:
        return True
    for i in range(write_set.area_count):
        if first <= write_set.areas[i] and (write_set.areas[i] < last or (write_set.areas[i] == last and reaches_last)):
            return True
    return False


cdef int write_set_add(WriteSet *write_set, int kind, uint32_t hash_prefix, const char *key, size_t key_size,
                       const char *value, size_t value_size) noexcept nogil:
    cdef size_t size
    cdef size_t left = write_set.limit_bytes
    cdef uint64_t hash_value
    cdef int status
    if kind < KIND_PUT or kind > KIND_RANGE_DELETE or hash_prefix > 0xFFFF:
        return fail(INVALID, "not a kind of write or not a slot", NULL, <uint64_t> NO_OFFSET)
    if key_size > FIELD_BYTES_MAX or value_size > FIELD_BYTES_MAX:
        return _fail_too_large(write_set)
    size = operation_size(key_size, value_size)
    left -= _charged_bytes(write_set)            # earlier writes stayed within the limit
    if left < size + WRITE_SET_OPERATION_BYTES or _is_crowded(write_set, size):
        status = _spill(write_set) if write_set.folder != NULL and write_set.operation_count else OK
        if status < 0:
            return status
        if _charged_bytes(write_set) + size + WRITE_SET_OPERATION_BYTES > write_set.limit_bytes:
            return _fail_too_large(write_set)
    status = _reserve_payload(write_set, size)
    if status == OK and write_set.payload_size >= write_set.next_step:
        status = _add_step(write_set)
    if status < 0:
        return status
    operation_put(write_set.payload + write_set.payload_size, kind, hash_prefix, key, key_size, value, value_size)
    write_set.payload_size += size
    write_set.operation_count += 1
    write_set.last_sequence += 1
    if write_set.operation_count <= WRITE_SET_LINEAR_OPERATIONS:
        hash_value = key_hash(key, key_size)
        write_set.filter[_filter_word(hash_value)] |= _filter_bit(hash_value)
    if write_set.gaps != NULL and kind != KIND_DELETE and kind != KIND_RANGE_DELETE:
        gaps_cut(write_set.gaps, key, key_size)
    if kind == KIND_RANGE_DELETE:
        write_set.has_range_deletes = True
    else:
        _note_area(write_set, key, key_size, write_set.payload_size - size + 3 + varint_size(key_size))
    return OK


# ---- the index

cdef int _fail_payload() noexcept nogil:
    return fail(CORRUPTION, "the transaction's own writes cannot be read back", NULL, <uint64_t> NO_OFFSET)


# A walk over the payload: its position, the sequence number of the last operation read, and the next step.
cdef struct Walk:
    const char *p
    uint64_t sequence
    size_t step


# 1: the next operation is in `out`. 0: there is none.
cdef inline int _walk(const WriteSet *write_set, Walk *walk, Operation *out) noexcept nogil:
    cdef const char *end = write_set.payload + write_set.payload_size
    if walk.p == end:
        return 0
    if walk.step < write_set.step_count and write_set.steps[walk.step].offset == <size_t> (walk.p - write_set.payload):
        walk.sequence = write_set.steps[walk.step].sequence
        walk.step += 1
    else:
        walk.sequence += 1
    walk.p = operation_get(walk.p, end, out)
    return _fail_payload() if walk.p == NULL else 1


# Inserts the operations that are not in the index yet. TOO_LARGE: it is full, some may be in already.
cdef int _index_rest(WriteSet *write_set) noexcept nogil:
    cdef Operation operation
    cdef Walk walk
    cdef int status
    walk.p = write_set.payload + write_set.indexed_bytes
    walk.sequence, walk.step = write_set.indexed_sequence, write_set.indexed_steps
    while True:
        status = _walk(write_set, &walk, &operation)
        if status <= 0:
            return status
        if operation.kind == KIND_RANGE_DELETE:
            status = memtable_add_tombstone(write_set.index, operation.key, operation.key_size,
                                            operation.value, operation.value_size, walk.sequence)
        else:
            status = memtable_insert(write_set.index, operation.key, operation.key_size,
                                     key_hash(operation.key, operation.key_size), walk.sequence,
                                     operation.kind, operation.value, operation.value_size)
        if status < 0:
            return status
        write_set.indexed_bytes = walk.p - write_set.payload
        write_set.indexed_sequence, write_set.indexed_steps = walk.sequence, walk.step


# Brings the index up to date, creating or enlarging it if needed.
cdef int _catch_up(WriteSet *write_set) noexcept nogil:
    cdef uint64_t capacity = WRITE_SET_FIRST_INDEX_BYTES
    cdef int status = TOO_LARGE
    if write_set.index != NULL:
        status = _index_rest(write_set)
    if status != TOO_LARGE:
        return status
    while capacity < _charged_bytes(write_set) * (3 if write_set.index != NULL else 2) // 2:
        capacity *= 2
    while status == TOO_LARGE and capacity <= INDEX_BYTES_MAX:
        _drop_index(write_set)
        write_set.index = memtable_new(capacity)
        if write_set.index == NULL:
            return _no_memory_for_writes()
        status = _index_rest(write_set)
        capacity *= 2
    return status


# Walks the payload; the last operation that touches the key decides.
cdef int _get_by_walk(const WriteSet *write_set, const char *key, size_t key_size, VersionRef *out) noexcept nogil:
    cdef Operation operation
    cdef Walk walk
    cdef int is_written = 0, status
    walk.p, walk.sequence, walk.step = write_set.payload, 0, 0
    while True:
        status = _walk(write_set, &walk, &operation)
        if status <= 0:
            return status if status < 0 else is_written
        if operation.kind == KIND_RANGE_DELETE:
            if (compare_keys(operation.key, operation.key_size, key, key_size) > 0
                    or compare_keys(key, key_size, operation.value, operation.value_size) >= 0):
                continue
            operation.kind = KIND_DELETE
            operation.value_size = 0
        elif operation.key_size != key_size or memcmp(operation.key, key, key_size) != 0:
            continue
        out.kind = operation.kind
        out.ts = walk.sequence
        out.value = operation.value
        out.value_size = operation.value_size
        is_written = 1


# Like memtable_get, but skips rolled-back writes.
cdef int _get_by_index(WriteSet *write_set, const char *key, size_t key_size, uint64_t hash_value,
                       VersionRef *out) noexcept nogil:
    cdef uint64_t newest = LAST_SEQUENCE
    cdef size_t interval
    cdef int status
    while True:
        status = memtable_get(write_set.index, key, key_size, hash_value, newest, out)
        interval = undone_interval(write_set.undone, write_set.undone_count, out.ts) if status == 1 else 0
        if interval == 0:
            return status
        newest = write_set.undone[interval - 1].after
        if newest == 0:
            return 0


cdef int _get_by_runs(WriteSet *write_set, const char *key, size_t key_size, uint64_t hash_value,
                      VersionRef *out) noexcept nogil:
    cdef uint64_t newest = LAST_SEQUENCE
    cdef size_t interval = 1
    cdef int status = 0
    cdef PyThreadState *state = release_gil()
    while interval:
        status = runs_get(write_set.runs, key, key_size, hash_value, newest, out)
        interval = undone_interval(write_set.undone, write_set.undone_count, out.ts) if status == 1 else 0
        if interval:
            newest = write_set.undone[interval - 1].after
    restore_gil(state)
    return status


# The range deletes in the index that count. A rollback removes its own, but a view of earlier writes has later ones.
cdef inline size_t _tombstone_count(const WriteSet *write_set) noexcept nogil:
    cdef size_t count = write_set.index.tombstone_count
    while count and undone_interval(write_set.undone, write_set.undone_count, write_set.index.tombstones[count - 1].ts):
        count -= 1
    return count


cdef int write_set_get(WriteSet *write_set, const char *key, size_t key_size, uint64_t hash_value,
                       VersionRef *out) noexcept nogil:
    cdef TombstoneSearch search
    cdef uint64_t deleted_at
    cdef size_t count
    cdef int status
    if write_set.operation_count <= WRITE_SET_LINEAR_OPERATIONS and write_set.runs == NULL:
        if write_set.filter[_filter_word(hash_value)] & _filter_bit(hash_value) or write_set.has_range_deletes:
            return _get_by_walk(write_set, key, key_size, out)
        return 0
    if write_set_ends_before(write_set, key, key_size):
        return 0
    status = _catch_up(write_set)
    if status < 0:
        return status
    status = _get_by_index(write_set, key, key_size, hash_value, out)
    if status == 0 and write_set.runs != NULL:
        status = _get_by_runs(write_set, key, key_size, hash_value, out)
    if status < 0 or (count := _tombstone_count(write_set)) == 0:
        return status
    search = fragment_search(key, key_size, write_set.index.tombstones[count - 1].ts)
    memtable_find_tombstones(write_set.index, &search)
    deleted_at = search.fragment.ts
    if deleted_at == 0 or (status and out.ts > deleted_at):
        return status
    out.kind = KIND_DELETE
    out.ts = deleted_at
    out.value = NULL
    out.value_size = 0
    return 1


cdef int write_set_cursor(WriteSet *write_set, Cursor **out) noexcept nogil:
    cdef int status = _catch_up(write_set)
    if status < 0:
        return status
    out[0] = memtable_cursor(write_set.index)
    if out[0] == NULL:
        return _no_memory_for_writes()
    return OK if write_set.runs == NULL else runs_cursor(write_set.runs, out[0], out)


# ---- to disk

cdef int _append(WriteSet *write_set, const Operation *operation) noexcept nogil:
    cdef size_t size = operation_size(operation.key_size, operation.value_size)
    cdef int status = _reserve_payload(write_set, size)
    if status == OK:
        status = _add_step(write_set)
    if status == OK:
        operation_put(write_set.payload + write_set.payload_size, operation.kind, operation.hash_prefix, operation.key,
                      operation.key_size, operation.value, operation.value_size)
        write_set.payload_size += size
        write_set.operation_count += 1
    return status


# Removes the spilled operations from the payload, except range deletes and the largest keys.
cdef int _forget_spilled(WriteSet *write_set) noexcept nogil:
    cdef WriteSet old = write_set[0]
    cdef Operation operation
    cdef Walk walk
    cdef size_t offset
    # With too many areas the largest keys are out of date, and would hide later writes of the same keys.
    cdef uint32_t area_count = old.area_count if old.area_count <= WRITE_SET_AREAS else 0, i
    cdef int status
    cdef bint is_kept
    write_set.payload, write_set.steps = NULL, NULL
    write_set.payload_size = write_set.payload_capacity = write_set.step_count = write_set.step_capacity = 0
    write_set.operation_count = 0
    walk.p, walk.sequence, walk.step = old.payload, 0, 0
    while True:
        status = _walk(&old, &walk, &operation)
        if status <= 0:
            break
        offset = operation.key - old.payload
        is_kept = operation.kind == KIND_RANGE_DELETE
        for i in range(area_count):
            if old.largest_size[i] and old.largest[i] == offset:
                is_kept = True
                write_set.largest[i] = (write_set.payload_size + 3 + varint_size(operation.key_size))
        if is_kept:
            write_set.last_sequence, write_set.next_step = walk.sequence - 1, write_set.payload_size
            status = _append(write_set, &operation)
            if status < 0:
                break
    counted_free(old.payload)
    _count_capacity(old.payload_capacity, 0)
    free(old.steps)
    write_set.last_sequence, write_set.next_step = old.last_sequence, write_set.payload_size
    write_set.spilled_count += old.operation_count - write_set.operation_count
    return status


cdef int _spill(WriteSet *write_set) noexcept nogil:
    cdef PyThreadState *state = release_gil()
    cdef Cursor *source = NULL
    cdef int status = _catch_up(write_set)
    if write_set.runs == NULL and status == OK:
        write_set.runs = <Runs *> calloc(1, sizeof(Runs))
        status = _no_memory_for_writes() if write_set.runs == NULL else OK
    if status == OK:
        source = memtable_cursor(write_set.index)
        status = _no_memory_for_writes() if source == NULL else runs_add(write_set.runs, write_set.folder, source, 0)
    if source != NULL:
        source.free(source)
    if status >= 0:
        _drop_index(write_set)
        status = _forget_spilled(write_set)
    if status >= 0:
        status = runs_join(write_set.runs, write_set.folder)
    restore_gil(state)
    return status


cdef int write_set_tombstones(WriteSet *write_set, const RangeTombstone **out, size_t *count) noexcept nogil:
    cdef int status
    out[0], count[0] = NULL, 0
    if not write_set.has_range_deletes:
        return OK
    status = _catch_up(write_set)
    if status < 0:
        return status
    out[0] = write_set.index.tombstones
    count[0] = _tombstone_count(write_set)
    return OK


# Records that the writes after `mark` are undone. The last sequence number is then one that no write has.
cdef int _note_undone(WriteSet *write_set, uint64_t mark) noexcept nogil:
    cdef size_t count = write_set.undone_count
    cdef Undone *grown
    while count and write_set.undone[count - 1].after >= mark:
        count -= 1
    if count and write_set.undone[count - 1].until >= mark:             # they touch
        count -= 1
        mark = write_set.undone[count].after
    if count == write_set.undone_capacity:
        grown = <Undone *> realloc(write_set.undone, (2 * count + 8) * sizeof(Undone))
        if grown == NULL:
            return _no_memory_for_writes()
        write_set.undone, write_set.undone_capacity = grown, 2 * count + 8
    write_set.undone[count].after, write_set.undone[count].until = mark, write_set.last_sequence
    write_set.undone_count = count + 1
    write_set.last_sequence += 1
    return OK


# Finds the payload's first operation after `mark`.
cdef int _find_mark(const WriteSet *write_set, uint64_t mark, size_t *offset, uint64_t *count) noexcept nogil:
    cdef size_t low = 0, high = write_set.step_count, middle
    cdef const Step *step
    cdef Operation operation
    cdef Walk walk
    cdef int status = 1
    while low < high:                                       # the last step up to the mark
        middle = (low + high) >> 1
        if write_set.steps[middle].sequence <= mark:
            low = middle + 1
        else:
            high = middle
    walk.p, walk.sequence, walk.step = write_set.payload, 0, 0
    count[0] = 0
    if low:
        step = &write_set.steps[low - 1]
        walk.p, walk.step, count[0] = write_set.payload + step.offset, low - 1, step.count
    while True:
        offset[0] = walk.p - write_set.payload
        status = _walk(write_set, &walk, &operation)
        if status <= 0 or walk.sequence > mark:
            return status if status < 0 else OK
        count[0] += 1


cdef int write_set_rollback(WriteSet *write_set, uint64_t mark) noexcept nogil:
    cdef uint64_t count
    cdef size_t offset
    cdef uint32_t i
    cdef int status
    if mark == write_set.last_sequence:
        return OK
    if mark > write_set.last_sequence or undone_interval(write_set.undone, write_set.undone_count, mark):
        return fail(INVALID, "not a mark of this transaction", NULL, <uint64_t> NO_OFFSET)
    status = _find_mark(write_set, mark, &offset, &count)
    if status < 0:
        return status
    gaps_clear(write_set.gaps)                              # deleted keys may be back
    if write_set.indexed_bytes > offset and write_set.index.tombstone_count:
        _drop_index(write_set)                              # its range tombstones would still apply
    if write_set.indexed_bytes > offset or write_set_is_spilled(write_set, mark):
        status = _note_undone(write_set, mark)
        if status < 0:
            return status
    elif write_set.undone_count == 0:                       # these numbers can be reused
        write_set.last_sequence = mark
    if write_set.runs != NULL:
        runs_rollback(write_set.runs, mark)
        write_set.spilled_count = min(write_set.spilled_count, mark) if write_set.runs.count else 0
    write_set.payload_size, write_set.operation_count = offset, count
    while write_set.step_count and write_set.steps[write_set.step_count - 1].offset >= offset:
        write_set.step_count -= 1
    write_set.next_step = offset                            # the next operation needs a step of its own
    write_set.indexed_bytes = min(write_set.indexed_bytes, offset)
    write_set.indexed_steps = min(write_set.indexed_steps, write_set.step_count)
    for i in range(WRITE_SET_AREAS):                        # the key may be gone
        if write_set.largest[i] >= offset:
            write_set.largest_size[i] = 0
    return OK


# ---- seen from Python

cdef class WriteSetProbe:
    """A write set that tests and tools can reach; the engine uses the C functions."""
    cdef WriteSet *_write_set

    def __cinit__(self, size_t limit_bytes=1 << 30):
        self._write_set = write_set_new(limit_bytes, NULL)
        if self._write_set == NULL:
            raise MemoryError

    def __dealloc__(self):
        write_set_free(self._write_set)

    def __len__(self):
        return write_set_count(self._write_set)

    def put(self, bytes key not None, bytes value not None, bint pointer=False):
        """Write `value`, which is a pointer into the value log when `pointer` is set."""
        self._add(KIND_POINTER if pointer else KIND_PUT, key, value)

    def delete(self, bytes key not None):
        """Delete one key."""
        self._add(KIND_DELETE, key, b"")

    def delete_range(self, bytes start not None, bytes stop not None):
        """Delete all keys in [start, stop)."""
        self._add(KIND_RANGE_DELETE, start, stop)

    cdef int _add(self, int kind, bytes key, bytes value) except -1:
        cdef uint32_t hash_prefix = prefix_of_hash(key_hash(<const char *> key, len(key)))
        cdef int status = write_set_add(self._write_set, kind, hash_prefix, key, len(key), value, len(value))
        if status < 0:
            raise_status(status)
        return 0

    def get(self, bytes key not None):
        """(kind, sequence, value) of the latest own write of `key`, or None."""
        cdef VersionRef version
        cdef int status = write_set_get(self._write_set, key, len(key), key_hash(<const char *> key, len(key)),
                                        &version)
        if status < 0:
            raise_status(status)
        return (version.kind, version.ts, version.value[:version.value_size]) if status else None

    def may_have(self, bytes start not None, bytes stop not None):
        """Whether a key from `start` up to `stop` may have been written."""
        return write_set_may_have(self._write_set, start, len(start), stop, len(stop))

    def scan(self):
        """An iterator over (key, sequence, kind, value): keys ascending, newest write first."""
        cdef WriteSetScan scan = WriteSetScan.__new__(WriteSetScan)
        cdef int status = write_set_cursor(self._write_set, &scan._cursor)
        if status < 0:
            raise_status(status)
        scan._sequence = self._write_set.last_sequence
        scan._undone = [(self._write_set.undone[i].after, self._write_set.undone[i].until)
                        for i in range(self._write_set.undone_count)]
        return scan

    def tombstones(self):
        """[(start, stop, sequence)] of the own range deletes."""
        cdef const RangeTombstone *tombstones
        cdef size_t count, i
        cdef int status = write_set_tombstones(self._write_set, &tombstones, &count)
        if status < 0:
            raise_status(status)
        return [(tombstones[i].start[:tombstones[i].start_size], tombstones[i].stop[:tombstones[i].stop_size],
                 tombstones[i].ts) for i in range(count)]

    def mark(self):
        """A number for `rollback`."""
        return write_set_mark(self._write_set)

    def rollback(self, uint64_t mark):
        """Forget all writes made since `mark` was taken."""
        cdef int status = write_set_rollback(self._write_set, mark)
        if status < 0:
            raise_status(status)

    def payload(self):
        """The encoded operations in call order, as commit logs them."""
        cdef const char *data
        cdef size_t size
        write_set_payload(self._write_set, &data, &size)
        return data[:size]

    def index_bytes(self):
        """Capacity of the index, 0 while there is none."""
        return self._write_set.index.capacity if self._write_set.index != NULL else 0


cdef class WriteSetScan:
    """Iterator of WriteSetProbe.scan: the writes that were there when it was made."""
    cdef Cursor *_cursor
    cdef uint64_t _sequence
    cdef list _undone
    cdef bint _started

    def __dealloc__(self):
        if self._cursor != NULL:
            self._cursor.free(self._cursor)

    def __iter__(self):
        return self

    def __next__(self):
        cdef Cursor *cursor = self._cursor
        cdef int status = cursor.next(cursor) if self._started else cursor.seek_first(cursor)
        self._started = True
        while status == 1 and (cursor.ts > self._sequence
                               or any(after < cursor.ts <= until for after, until in self._undone)):
            status = cursor.next(cursor)
        if status < 0:
            raise_status(status)
        if status == 0:
            raise StopIteration
        return cursor.key[:cursor.key_size], cursor.ts, cursor.kind, cursor.value[:cursor.value_size]
