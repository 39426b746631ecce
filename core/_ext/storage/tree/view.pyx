"""Views: where the versions of a key live, from newest to oldest, and how a read walks them.

A point read asks each memtable and table in turn, and stops at the first that has a version visible to its snapshot.
The fingerprint buckets of all candidate tables are prefetched first, so that their cache misses overlap. A range read
merges one cursor per source.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc, qsort, realloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, Table, table_get, table_prefetch, table_prefetch_entry,
                                                  table_release, table_retain, tables_cursor)
from phantomdb.core._ext.storage cimport MAX_LEVELS, VIEW, count_birth, count_death
from phantomdb.core._ext.storage.cursors cimport (WANTS_ANY, Cursor, RangeTombstone, TombstoneSearch, VersionRef,
                                                  compare_keys, tombstone_index_copy, tombstone_index_extend,
                                                  tombstone_index_free, tombstone_search, tombstones_find)
from phantomdb.core._ext.storage.memtable cimport (Memtable, memtable_cursor, memtable_find_tombstones, memtable_get,
                                                   memtable_prefetch, memtable_release, memtable_retain, prefetch_entry)
from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, add_u32, fail, load_u32, relaxed_u64, sub_u32


cdef View *view_new(uint32_t partition_count) noexcept nogil:
    cdef View *view = <View *> calloc(1, sizeof(View))
    if view == NULL:
        return NULL
    view.references = 1
    view.partition_count = partition_count
    view.partitions = <Partition *> calloc(partition_count, sizeof(Partition))
    if view.partitions == NULL:
        free(view)
        return NULL
    count_birth(VIEW)
    return view


cdef View *view_retain(View *view) noexcept nogil:
    add_u32(&view.references, 1)
    return view


cdef void view_release(View *view) noexcept nogil:
    cdef uint32_t i, j, k
    cdef Partition *partition
    if sub_u32(&view.references, 1) != 1:
        return
    for i in range(view.partition_count):
        partition = &view.partitions[i]
        for j in range(partition.memtable_count):
            memtable_release(partition.memtables[j])
        for j in range(partition.level0_count):
            table_release(partition.level0[j])
        for j in range(partition.level_count):
            for k in range(partition.levels[j].count):
                table_release(partition.levels[j].tables[k])
            free(partition.levels[j].tables)
        free(partition.memtables)
        free(partition.level0)
        free(partition.levels)
    free(view.partitions)
    free(view.tombstones)
    tombstone_index_free(view.tombstone_index)
    free(view)
    count_death(VIEW)


cdef Table **_copy_tables(Table **tables, uint32_t count) noexcept nogil:
    cdef Table **copy = <Table **> malloc((count if count else 1) * sizeof(Table *))
    cdef uint32_t i
    if copy != NULL:
        for i in range(count):
            copy[i] = table_retain(tables[i])
    return copy


cdef int _copy_partition(const Partition *source, Partition *target, Memtable *front) noexcept nogil:
    """Fills an empty `target`. Counts cover only retained entries, so that a partial copy can be released."""
    cdef uint32_t i, extra = 1 if front != NULL else 0
    target.memtables = <Memtable **> malloc((source.memtable_count + 1) * sizeof(Memtable *))
    if target.memtables == NULL:
        return NO_MEMORY
    if front != NULL:
        target.memtables[0] = memtable_retain(front)
    for i in range(source.memtable_count):
        target.memtables[i + extra] = memtable_retain(source.memtables[i])
    target.memtable_count = source.memtable_count + extra
    target.level0 = _copy_tables(source.level0, source.level0_count)
    if target.level0 == NULL:
        return NO_MEMORY
    target.level0_count = source.level0_count
    target.levels = <Level *> calloc(source.level_count + 1, sizeof(Level))
    if target.levels == NULL:
        return NO_MEMORY
    for i in range(source.level_count):
        target.levels[i].tables = _copy_tables(source.levels[i].tables, source.levels[i].count)
        if target.levels[i].tables == NULL:
            return NO_MEMORY
        target.levels[i].count = source.levels[i].count
        target.level_count = i + 1
    return 0


cdef View *view_with_memtable(View *view, uint32_t index, Memtable *memtable) noexcept nogil:
    cdef View *copy = view_new(view.partition_count)
    cdef uint32_t i
    if copy == NULL:
        return NULL
    for i in range(view.partition_count):
        if _copy_partition(&view.partitions[i], &copy.partitions[i], memtable if i == index else NULL) < 0:
            view_release(copy)
            return NULL
    if _append_tombstones(copy, view.tombstones, view.tombstone_count) < 0:
        view_release(copy)
        return NULL
    copy.tombstone_index = tombstone_index_copy(view.tombstone_index)
    return copy


cdef int _append_tombstones(View *view, const RangeTombstone *tombstones, size_t count) noexcept nogil:
    cdef RangeTombstone *grown
    if count == 0:
        return 0
    grown = <RangeTombstone *> realloc(view.tombstones, (view.tombstone_count + count) * sizeof(RangeTombstone))
    if grown == NULL:
        return fail(NO_MEMORY, "range tombstones", NULL, <uint64_t> NO_OFFSET)
    view.tombstones = grown
    memcpy(&grown[view.tombstone_count], tombstones, count * sizeof(RangeTombstone))
    view.tombstone_count += count
    return 0


cdef int _compare_tombstones(const void *left, const void *right) noexcept nogil:
    cdef const RangeTombstone *a = <const RangeTombstone *> left
    cdef const RangeTombstone *b = <const RangeTombstone *> right
    if a.ts != b.ts:
        return -1 if a.ts > b.ts else 1
    return (compare_keys(a.start, a.start_size, b.start, b.start_size)
            or compare_keys(a.stop, a.stop_size, b.stop, b.stop_size))


cdef void _remove_duplicates(View *view) noexcept nogil:
    """Every partition stores each range delete."""
    cdef uint32_t i, kept = 1
    if view.tombstone_count < 2:
        return
    qsort(view.tombstones, view.tombstone_count, sizeof(RangeTombstone), _compare_tombstones)
    for i in range(1, view.tombstone_count):
        if _compare_tombstones(&view.tombstones[kept - 1], &view.tombstones[i]):
            view.tombstones[kept] = view.tombstones[i]
            kept += 1
    view.tombstone_count = kept


cdef int view_gather_tombstones(View *view) noexcept nogil:
    cdef uint32_t i, j, k
    cdef Partition *partition
    cdef Table *table
    for i in range(view.partition_count):
        partition = &view.partitions[i]
        for j in range(partition.level0_count):
            if _append_tombstones(view, partition.level0[j].tombstones, partition.level0[j].tombstone_count) < 0:
                return NO_MEMORY
        for j in range(partition.level_count):
            for k in range(partition.levels[j].count):
                table = partition.levels[j].tables[k]
                if _append_tombstones(view, table.tombstones, table.tombstone_count) < 0:
                    return NO_MEMORY
    _remove_duplicates(view)
    view.tombstone_index = tombstone_index_extend(NULL, view.tombstones, view.tombstone_count)
    return 0


cdef inline bint _in_bounds(const Table *table, const char *key, size_t key_size) noexcept nogil:
    return (compare_keys(key, key_size, table.smallest, table.smallest_size) >= 0
            and compare_keys(key, key_size, table.largest, table.largest_size) <= 0)


cdef inline uint32_t _first_ending_from(const Level *level, uint32_t low, const char *key,
                                        size_t key_size) noexcept nogil:
    """The first table of the level, `low` or after it, that does not end before `key`; or the level's count."""
    cdef uint32_t high = level.count, middle
    cdef const Table *table
    while low < high:
        middle = (low + high) >> 1
        table = level.tables[middle]
        if compare_keys(table.largest, table.largest_size, key, key_size) < 0:
            low = middle + 1
        else:
            high = middle
    return low


cdef Table *_table_of_level(const Level *level, const char *key, size_t key_size) noexcept nogil:
    """The one table of the level whose bounds include `key`, or NULL."""
    cdef uint32_t low = _first_ending_from(level, 0, key, key_size)
    cdef Table *table
    if low == level.count:
        return NULL
    table = level.tables[low]
    if compare_keys(key, key_size, table.smallest, table.smallest_size) < 0:
        return NULL
    return table


cdef int _find_version(Partition *partition, const char *key, size_t key_size, uint64_t hash_value,
                       uint64_t snapshot, bint may_block, VersionRef *out) noexcept nogil:
    """The newest version with ts <= snapshot, deletes included."""
    cdef Table *of_level[MAX_LEVELS]
    cdef Table *table
    cdef uint32_t i
    cdef int status
    for i in range(partition.memtable_count):
        if relaxed_u64(&partition.memtables[i].entry_count):    # even an empty one's slot is a cache miss
            memtable_prefetch(partition.memtables[i], hash_value)
    for i in range(partition.level0_count):
        table_prefetch(partition.level0[i], hash_value)
    for i in range(partition.level_count):
        table = _table_of_level(&partition.levels[i], key, key_size)
        of_level[i] = table
        if table != NULL:
            table_prefetch(table, hash_value)
    for i in range(partition.memtable_count):
        if relaxed_u64(&partition.memtables[i].entry_count) and memtable_get(partition.memtables[i], key, key_size,
                                                                             hash_value, snapshot, out):
            return 1
    for i in range(partition.level0_count):
        table = partition.level0[i]
        if table.min_ts <= snapshot and _in_bounds(table, key, key_size):
            status = table_get(table, key, key_size, hash_value, snapshot, may_block, out)
            if status != 0:
                return status
    for i in range(partition.level_count):
        table = of_level[i]
        if table != NULL and table.min_ts <= snapshot:
            status = table_get(table, key, key_size, hash_value, snapshot, may_block, out)
            if status != 0:
                return status
    return 0


cdef inline void _prefetch_table(Table *table, uint64_t hash_value, int step) noexcept nogil:
    if step == 0:
        table_prefetch(table, hash_value)
    else:
        table_prefetch_entry(table, hash_value, step == 2)


cdef void view_prefetch(View *view, uint32_t partition_index, const char *key, size_t key_size, uint64_t hash_value,
                        int step) noexcept nogil:
    cdef Partition *partition = &view.partitions[partition_index]
    cdef Table *table
    cdef uint32_t i
    if partition_index == view.partition_count:
        return
    for i in range(partition.memtable_count):
        if step == 0:
            memtable_prefetch(partition.memtables[i], hash_value)
        else:
            prefetch_entry(partition.memtables[i], hash_value, step == 2)
    for i in range(partition.level0_count):
        _prefetch_table(partition.level0[i], hash_value, step)
    for i in range(partition.level_count):
        table = _table_of_level(&partition.levels[i], key, key_size)
        if table != NULL:
            _prefetch_table(table, hash_value, step)


cdef bint _is_deleted(View *view, Partition *partition, const char *key, size_t key_size, uint64_t after,
                      uint64_t snapshot) noexcept nogil:
    """Whether a range tombstone of tables or memtables, with a timestamp in (after, snapshot], covers `key`."""
    cdef TombstoneSearch search = tombstone_search(key, key_size, key, key_size, after, snapshot, WANTS_ANY)
    cdef uint32_t i
    search.includes_stop = True
    for i in range(partition.memtable_count):
        if memtable_find_tombstones(partition.memtables[i], &search):
            return True
    return tombstones_find(view.tombstone_index, view.tombstones, view.tombstone_count, &search)


cdef inline bint _has_tombstones(View *view, Partition *partition) noexcept nogil:
    cdef uint32_t i
    if view.tombstone_count:
        return True
    for i in range(partition.memtable_count):
        if partition.memtables[i].tombstone_count:
            return True
    return False


cdef int view_get(View *view, uint32_t partition_index, const char *key, size_t key_size, uint64_t hash_value,
                  uint64_t snapshot, bint may_block, VersionRef *out) noexcept nogil:
    """The `partition_index` after the last stands for any partition: the store of a group does not know the rules by
    which its rows were placed."""
    cdef Partition *partition = &view.partitions[partition_index]
    cdef uint32_t i
    cdef int status = 0
    if partition_index == view.partition_count:
        for i in range(view.partition_count):
            if (status := view_get(view, i, key, key_size, hash_value, snapshot, may_block, out)) != 0:
                break
        return status
    status = _find_version(partition, key, key_size, hash_value, snapshot, may_block, out)
    if status <= 0:
        return status
    if out.kind == KIND_DELETE:
        return 0
    if _has_tombstones(view, partition) and _is_deleted(view, partition, key, key_size, out.ts, snapshot):
        return 0
    return 1


cdef int view_changed_key(View *view, uint32_t partition_index, const char *key, size_t key_size, uint64_t hash_value,
                          uint64_t since, bint may_block) noexcept nogil:
    cdef Partition *partition = &view.partitions[partition_index]
    cdef Table *table
    cdef VersionRef version
    cdef uint32_t i
    cdef int status
    cdef uint64_t latest = <uint64_t> -1
    for i in range(partition.memtable_count):
        if relaxed_u64(&partition.memtables[i].max_ts) > since:
            if memtable_get(partition.memtables[i], key, key_size, hash_value, latest, &version) and version.ts > since:
                return 1
    for i in range(partition.level0_count):
        table = partition.level0[i]
        if table.max_ts > since and _in_bounds(table, key, key_size):
            status = table_get(table, key, key_size, hash_value, latest, may_block, &version)
            if status < 0 or (status == 1 and version.ts > since):
                return status
    for i in range(partition.level_count):
        table = _table_of_level(&partition.levels[i], key, key_size)
        if table != NULL and table.max_ts > since:
            status = table_get(table, key, key_size, hash_value, latest, may_block, &version)
            if status < 0 or (status == 1 and version.ts > since):
                return status
    return _has_tombstones(view, partition) and _is_deleted(view, partition, key, key_size, since, latest)


cdef int _changed_in(Cursor *cursor, const char *start, size_t start_size, const char *stop, size_t stop_size,
                     uint64_t since) noexcept nogil:
    """Whether the cursor meets a version newer than `since` in the range; frees the cursor."""
    cdef int moved
    if cursor == NULL:
        return fail(NO_MEMORY, "range validation", NULL, <uint64_t> NO_OFFSET)
    moved = cursor.seek(cursor, start, start_size)
    while moved == 1:
        if stop != NULL and compare_keys(cursor.key, cursor.key_size, stop, stop_size) >= 0:
            moved = 0
            break
        if cursor.ts > since:
            break
        moved = cursor.next(cursor)
    cursor.free(cursor)
    return moved


cdef int _changed_table(Table *table, const char *start, size_t start_size, const char *stop, size_t stop_size,
                        uint64_t since) noexcept nogil:
    if (table.max_ts <= since or compare_keys(table.largest, table.largest_size, start, start_size) < 0
            or (stop != NULL and compare_keys(table.smallest, table.smallest_size, stop, stop_size) >= 0)):
        return 0
    return _changed_in(tables_cursor(&table, 1, 0, 0), start, start_size, stop, stop_size, since)


cdef int view_changed_range(View *view, const char *start, size_t start_size, const char *stop, size_t stop_size,
                            uint64_t since) noexcept nogil:
    cdef Partition *partition
    cdef Memtable *memtable
    cdef uint32_t i, j, k
    cdef TombstoneSearch search = tombstone_search(start, start_size, stop, stop_size, since, <uint64_t> -1, WANTS_ANY)
    cdef int changed
    if stop != NULL and compare_keys(start, start_size, stop, stop_size) >= 0:
        return 0                     # an empty range cannot change, even under a tombstone
    for i in range(view.partition_count):
        partition = &view.partitions[i]
        for j in range(partition.memtable_count):
            memtable = partition.memtables[j]
            if relaxed_u64(&memtable.max_ts) > since and memtable.entry_count:
                changed = _changed_in(memtable_cursor(memtable), start, start_size, stop, stop_size, since)
                if changed != 0:
                    return changed
        for j in range(partition.level0_count):
            changed = _changed_table(partition.level0[j], start, start_size, stop, stop_size, since)
            if changed != 0:
                return changed
        for j in range(partition.level_count):
            for k in range(partition.levels[j].count):
                changed = _changed_table(partition.levels[j].tables[k], start, start_size, stop, stop_size, since)
                if changed != 0:
                    return changed
    return view_find_tombstones(view, &search)


cdef size_t view_source_limit(View *view) noexcept nogil:
    cdef size_t limit = 0
    cdef uint32_t i
    for i in range(view.partition_count):
        limit += (view.partitions[i].memtable_count + view.partitions[i].level0_count
                  + view.partitions[i].level_count)
    return limit


cdef int _add_source(Cursor *cursor, Cursor **out, size_t *count) noexcept nogil:
    cdef size_t i
    if cursor == NULL:
        for i in range(count[0]):
            out[i].free(out[i])
        count[0] = 0
        return fail(NO_MEMORY, "cursor", NULL, <uint64_t> NO_OFFSET)
    out[count[0]] = cursor
    count[0] += 1
    return 0


cdef int _level_source(Level *level, const char *start, size_t start_size, const char *stop, size_t stop_size,
                       uint64_t oldest_ts, uint32_t fill_cache, size_t readahead_bytes, Cursor **out,
                       size_t *count) noexcept nogil:
    """One cursor over the tables of the level that meet the range."""
    cdef uint32_t first = 0, last = level.count
    if start != NULL:
        first = _first_ending_from(level, 0, start, start_size)
    if stop != NULL:
        last = _first_ending_from(level, first, stop, stop_size)
        if last < level.count and compare_keys(level.tables[last].smallest, level.tables[last].smallest_size,
                                               stop, stop_size) < 0:
            last += 1
    while first < last and level.tables[first].max_ts < oldest_ts:
        first += 1
    while first < last and level.tables[last - 1].max_ts < oldest_ts:
        last -= 1
    if first == last:
        return 0
    return _add_source(tables_cursor(level.tables + first, last - first, fill_cache, readahead_bytes), out, count)


cdef int view_sources(View *view, const char *start, size_t start_size, const char *stop, size_t stop_size,
                      uint64_t oldest_ts, uint32_t fill_cache, size_t readahead_bytes, Cursor **out) noexcept nogil:
    cdef Partition *partition
    cdef Level single
    cdef size_t count = 0
    cdef uint32_t i, j
    for i in range(view.partition_count):
        partition = &view.partitions[i]
        for j in range(partition.memtable_count):
            if partition.memtables[j].entry_count and relaxed_u64(&partition.memtables[j].max_ts) >= oldest_ts:
                if _add_source(memtable_cursor(partition.memtables[j]), out, &count) < 0:
                    return NO_MEMORY
        for j in range(partition.level0_count):
            single.count = 1
            single.tables = &partition.level0[j]
            if _level_source(&single, start, start_size, stop, stop_size, oldest_ts, fill_cache, readahead_bytes,
                             out, &count) < 0:
                return NO_MEMORY
        for j in range(partition.level_count):
            if _level_source(&partition.levels[j], start, start_size, stop, stop_size, oldest_ts, fill_cache,
                             readahead_bytes, out, &count) < 0:
                return NO_MEMORY
    return <int> count


cdef Memtable *_with_most_tombstones(View *view) noexcept nogil:
    """NULL if no memtable has any."""
    cdef Memtable *found = NULL
    cdef uint32_t i, j, count, most = 0
    for i in range(view.partition_count):
        for j in range(view.partitions[i].memtable_count):
            if (count := load_u32(&view.partitions[i].memtables[j].tombstone_count)) > most:
                found, most = view.partitions[i].memtables[j], count
    return found


cdef bint _ends_with(const RangeTombstone *run, size_t count, const RangeTombstone *end, size_t size) noexcept nogil:
    """Each memtable has a run of the log's range deletes without gaps, so its first and its last tell all."""
    return (size <= count and _compare_tombstones(&run[count - size], end) == 0
            and _compare_tombstones(&run[count - 1], &end[size - 1]) == 0)


cdef int view_find_tombstones(View *view, TombstoneSearch *search) noexcept nogil:
    cdef Memtable *fullest = _with_most_tombstones(view)
    cdef Memtable *memtable
    cdef uint32_t i, j, size, longest
    cdef int status = 0
    if fullest != NULL:
        longest = load_u32(&fullest.tombstone_count)        # a writer may add more meanwhile
        status = memtable_find_tombstones(fullest, search)
        for i in range(view.partition_count):
            for j in range(view.partitions[i].memtable_count):
                memtable = view.partitions[i].memtables[j]
                size = load_u32(&memtable.tombstone_count)
                if size and not _ends_with(fullest.tombstones, longest, memtable.tombstones, size):
                    status = status or memtable_find_tombstones(memtable, search)
    return status or tombstones_find(view.tombstone_index, view.tombstones, view.tombstone_count, search)
