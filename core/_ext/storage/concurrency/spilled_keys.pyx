"""The keys of a set of intents that have left memory (spilled_keys.pxd).

The fingerprints of a run tell nearly all other keys apart without reading its file. So a large transaction locks
exactly its own rows, and the commits of others hardly notice it.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy, memset

from phantomdb.core._ext.storage.cursors cimport Cursor, VersionRef, compare_keys
from phantomdb.core._ext.storage cimport guard_enter, guard_exit
from phantomdb.core._ext.storage.memtable cimport (MEMTABLE_MIN_CAPACITY, Memtable, memtable_cursor,
                                                   memtable_entry_bytes, memtable_insert, memtable_new,
                                                   memtable_release)
from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, add_u64, fail
from phantomdb.core._ext.storage.sstable cimport KIND_PUT, Table, table_get, table_retain, tables_cursor

cdef enum:
    CUT_RANK = 1000                  # plus its index, of a cut run: no neighbour has that rank, so it is never merged
    CACHED_BLOCKS = 2                # of a search for a range

cdef uint64_t _version_count = 0     # atomic


cdef int _no_memory_for_keys() noexcept nogil:
    return fail(NO_MEMORY, "intents", NULL, <uint64_t> NO_OFFSET)


cdef int spilled_has_key(const ReadSet *keys, const char *key, size_t key_size, uint64_t hash_value) noexcept nogil:
    cdef const Runs *runs = &(<const SpilledKeys *> keys.spilled).runs
    cdef VersionRef version
    cdef Table *table
    cdef uint32_t token
    cdef size_t i
    cdef int found
    for i in range(runs.count):
        table = runs.runs[i].table
        if (compare_keys(key, key_size, table.largest, table.largest_size) > 0
                or compare_keys(key, key_size, table.smallest, table.smallest_size) < 0):
            continue
        token = guard_enter(table.owner.guard)
        found = table_get(table, key, key_size, hash_value, runs.runs[i].last, True, &version)
        guard_exit(table.owner.guard, token)
        if found:
            return found
    return 0


cdef int _run_has_key_in(Run *run, const char *start, size_t start_size, const char *stop,
                         size_t stop_size) noexcept nogil:
    cdef Cursor *source = tables_cursor(&run.table, 1, CACHED_BLOCKS, 0)
    if source == NULL:
        return _no_memory_for_keys()
    cdef int found = source.seek(source, start, start_size)
    while found == 1:
        if stop != NULL and compare_keys(source.key, source.key_size, stop, stop_size) >= 0:
            found = 0
        elif source.ts > run.last:
            found = source.next(source)
        else:
            break
    source.free(source)
    return found


cdef int spilled_has_key_in(const ReadSet *keys, const char *start, size_t start_size, const char *stop,
                            size_t stop_size) noexcept nogil:
    cdef const Runs *runs = &(<const SpilledKeys *> keys.spilled).runs
    cdef const Table *table
    cdef size_t i
    cdef int found = 0
    for i in range(runs.count):
        table = runs.runs[i].table
        if found == 0 and compare_keys(start, start_size, table.largest, table.largest_size) <= 0 and (
                stop == NULL or compare_keys(table.smallest, table.smallest_size, stop, stop_size) < 0):
            found = _run_has_key_in(&runs.runs[i], start, start_size, stop, stop_size)
    return found


cdef void spilled_cut(ReadSet *keys, uint64_t count) noexcept nogil:
    cdef SpilledKeys *spilled = <SpilledKeys *> keys.spilled
    cdef size_t i
    if spilled == NULL:
        return
    spilled.count, spilled.version = min(spilled.count, count), add_u64(&_version_count, 1)
    runs_rollback(&spilled.runs, count)
    for i in range(spilled.runs.count):
        if spilled.runs.runs[i].last > count:
            spilled.runs.runs[i].last, spilled.runs.runs[i].rank = count, CUT_RANK + i


cdef void spilled_free(ReadSet *keys) noexcept nogil:
    if keys != NULL and keys.spilled != NULL:
        runs_free(&(<SpilledKeys *> keys.spilled).runs)
        free(keys.spilled)
        keys.spilled = NULL


# ---- a spill

cdef inline size_t _bytes_of(const ReadSet *keys) noexcept nogil:
    return keys.arena_size + keys.key_count * sizeof(ReadKey)


cdef bint spill_is_due(const ReadSet *keys, size_t bytes_max) noexcept nogil:
    return _bytes_of(keys) > bytes_max and keys.key_count > keys.range_count and (
        keys.spilled == NULL or _bytes_of(keys) > 2 * (<const SpilledKeys *> keys.spilled).failed_bytes)


cdef void *_copy(const void *data, size_t size) noexcept nogil:
    cdef void *copy = malloc(size + 1)
    if copy != NULL and size:
        memcpy(copy, data, size)
    return copy


cdef int spill_begin(Spill *spill, ReadSet *keys) noexcept nogil:
    cdef size_t i
    memset(spill, 0, sizeof(Spill))
    if keys.spilled == NULL:
        keys.spilled = calloc(1, sizeof(SpilledKeys))
    if keys.spilled == NULL:
        return _no_memory_for_keys()
    cdef SpilledKeys *spilled = <SpilledKeys *> keys.spilled
    spilled.version, spilled.failed_bytes = add_u64(&_version_count, 1), _bytes_of(keys)
    spill.spilled.count, spill.spilled.version, spill.key_count = spilled.count, spilled.version, keys.key_count
    spill.arena = <char *> _copy(keys.arena, keys.arena_size)
    spill.keys = <ReadKey *> _copy(keys.keys, keys.key_count * sizeof(ReadKey))
    spill.spilled.runs.runs = <Run *> _copy(spilled.runs.runs, spilled.runs.count * sizeof(Run))
    if spill.arena == NULL or spill.keys == NULL or spill.spilled.runs.runs == NULL:
        return _no_memory_for_keys()
    spill.spilled.runs.count = spill.spilled.runs.capacity = spilled.runs.count
    for i in range(spilled.runs.count):
        table_retain(spilled.runs.runs[i].table)
    return 0


cdef int spill_write(Spill *spill, const RunFolder *folder) noexcept nogil:
    cdef Cursor *source = NULL
    cdef const ReadKey *key
    cdef size_t capacity = 0, i
    cdef int status = 0
    for i in range(spill.key_count):
        capacity += memtable_entry_bytes(spill.keys[i].size, 0)
    cdef Memtable *ordered = memtable_new(capacity + capacity // 4 + MEMTABLE_MIN_CAPACITY)
    if ordered == NULL:
        return _no_memory_for_keys()
    for i in range(spill.key_count):
        key = &spill.keys[i]
        status = status or memtable_insert(ordered, spill.arena + key.offset, key.size, key.hash_value,
                                           spill.spilled.count + i + 1, KIND_PUT, "", 0)
    if status == 0:
        source = memtable_cursor(ordered)
        status = _no_memory_for_keys() if source == NULL else runs_add(&spill.spilled.runs, folder, source, 0)
    if source != NULL:
        source.free(source)
    memtable_release(ordered)
    spill.spilled.count += spill.key_count
    return status if status < 0 else runs_join(&spill.spilled.runs, folder)


cdef void spill_install(Spill *spill, ReadSet *keys) noexcept nogil:
    cdef SpilledKeys *spilled = <SpilledKeys *> keys.spilled
    if (spilled != NULL and spilled.version == spill.spilled.version and keys.key_count == spill.key_count
            and read_set_filter(keys, NULL, NULL) == 0):
        spilled[0], spill.spilled = spill.spilled, spilled[0]


cdef void spill_free(Spill *spill) noexcept nogil:
    free(spill.arena)
    free(spill.keys)
    runs_free(&spill.spilled.runs)
