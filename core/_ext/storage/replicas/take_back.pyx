"""Cuts the memtables at a position of the log: removes the later entries, or sets them apart.

    memtable   a7 b4 c9 d8 f2        no version is ever removed: readers take no locks
                     ^^ ^^ newer than the cut
    copy       a7 b4 f2              replaces it in the view; its last reader frees the old one
    rest       c9 d8                 only set_apart() keeps these, as if the memtable had been rotated at the cut

Only committed memtables become tables (control.pyx), so all entries that may have to be removed are in memtables.
That includes their late versions, which are older than the cut (late.pxd).
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport realloc
from libc.string cimport memmove

from phantomdb.core._ext.storage.cursors cimport VersionRef, compare_keys
from phantomdb.core._ext.storage.engine cimport LATE_KEY_BYTES, LATE_TS_BYTES, Engine, late_key, late_timestamp
from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.storage.log cimport log_current_segment
from phantomdb.core._ext.storage.memtable cimport (Memtable, Node, Version, memtable_add_tombstone, memtable_get,
                                                   memtable_insert, memtable_new, memtable_order, memtable_release,
                                                   node_at, node_key, node_key_size, version_above, version_at,
                                                   version_kind, version_oldest)
from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, fail
from phantomdb.core._ext.storage.tree cimport Partition, View, view_release, view_with_memtable

cdef enum:
    SPARE_BYTES = 1 << 16            # nodes get new heights: the same entries may take a little more


cdef struct Cut:                     # of one memtable
    uint64_t after
    char key[LATE_KEY_BYTES]         # of the rows that name its late versions
    uint64_t oldest_late_ts          # of the entries that are cut
    bint keeps_rest                  # the copy gets the entries that are cut, and no others


cdef bint _previous_late(const Memtable *old, const Cut *cut, VersionRef *row) noexcept nogil:
    """Moves `row` to the next older entry that is cut and has late versions here."""
    return memtable_get(<Memtable *> old, cut.key, LATE_KEY_BYTES, key_hash(cut.key, LATE_KEY_BYTES), row.ts - 1,
                        row) and row.ts > cut.after


cdef bint _is_cut(const Memtable *old, const Cut *cut, const char *key, size_t key_size, uint64_t ts) noexcept nogil:
    cdef VersionRef row
    if ts > cut.after:
        return True
    row.ts = ALL
    while ts >= cut.oldest_late_ts and _previous_late(old, cut, &row):
        if ts == late_timestamp(row.value, row.value_size) and compare_keys(
                key, key_size, row.value + LATE_TS_BYTES, row.value_size - LATE_TS_BYTES) >= 0:
            return True
    return False


cdef int _copy_versions(const Memtable *old, const Node *node, const Cut *cut, Memtable *fresh) noexcept nogil:
    """Copies the versions of one key that stay, oldest first."""
    cdef uint64_t hash_value = key_hash(node_key(node), node_key_size(node))
    cdef uint32_t link = version_oldest(old.arena, node.newest)
    cdef const Version *version = version_at(old.arena, link)
    cdef int status = 0
    while status == 0:
        if _is_cut(old, cut, node_key(node), node_key_size(node), version.ts) == cut.keeps_rest:
            status = memtable_insert(fresh, node_key(node), node_key_size(node), hash_value, version.ts,
                                     version_kind(version), <const char *> (version + 1), version.value_size)
        if link == node.newest:
            break
        link = version_above(old.arena, node.newest, version.ts)
        version = version_at(old.arena, link)
    return status


cdef Memtable *_copy(Memtable *old, uint32_t partition, uint64_t after, bint keeps_rest) noexcept nogil:
    cdef Memtable *fresh = memtable_new(old.capacity + SPARE_BYTES)
    cdef uint32_t link, i
    cdef int status = 0
    cdef VersionRef row
    cdef Cut cut
    if fresh == NULL:
        return NULL
    cut.after, cut.oldest_late_ts, cut.keeps_rest, row.ts = after, ALL, keeps_rest, ALL
    late_key(cut.key, partition)
    while _previous_late(old, &cut, &row):
        cut.oldest_late_ts = min(cut.oldest_late_ts, late_timestamp(row.value, row.value_size))
    fresh.first_log_segment, fresh.first_value_file = old.first_log_segment, old.first_value_file
    fresh.value_bytes = old.value_bytes
    memtable_order(old)
    link = node_at(old.arena, old.head).next[0]
    while link and status == 0:
        status = _copy_versions(old, node_at(old.arena, link), &cut, fresh)
        link = node_at(old.arena, link).next[0]
    for i in range(old.tombstone_count):
        if status == 0 and _is_cut(old, &cut, "", 0, old.tombstones[i].ts) == keeps_rest:
            status = memtable_add_tombstone(fresh, old.tombstones[i].start, old.tombstones[i].start_size,
                                            old.tombstones[i].stop, old.tombstones[i].stop_size, old.tombstones[i].ts)
    if status < 0:
        memtable_release(fresh)
        return NULL
    return fresh


cdef int take_back(Engine engine, uint64_t after) noexcept nogil:
    # No partition has this number, so the result is a plain copy.
    cdef View *view = view_with_memtable(engine.view, engine.partition_count, NULL)
    cdef uint64_t segment = log_current_segment(engine.log)
    cdef Memtable **slot
    cdef Memtable *fresh
    cdef uint32_t i, j
    if view == NULL:
        return fail(NO_MEMORY, "view", NULL, <uint64_t> NO_OFFSET)
    for i in range(view.partition_count):
        for j in range(view.partitions[i].memtable_count):
            slot = &view.partitions[i].memtables[j]
            if slot[0].max_ts > after:
                fresh = _copy(slot[0], i, after, False)
                if fresh == NULL:
                    view_release(view)
                    return fail(NO_MEMORY, "memtable", NULL, <uint64_t> NO_OFFSET)
                memtable_release(slot[0])
                slot[0] = fresh
    for i in range(view.partition_count):
        for j in range(view.partitions[i].memtable_count):
            if view.partitions[i].memtables[j].first_log_segment > segment:      # the log was cut before that segment
                view.partitions[i].memtables[j].first_log_segment = segment
    engine._replace_view(view)
    return 0


cdef bint _divide(Partition *partition, uint32_t number, uint64_t after) noexcept nogil:
    """Puts two memtables in the place of the oldest immutable one that has later entries. False: no memory."""
    cdef uint32_t count = partition.memtable_count, j = count - 1
    cdef Memtable **slots
    cdef Memtable *parts[2]
    while j > 0 and partition.memtables[j].max_ts <= after:
        j -= 1
    if j == 0 or partition.memtables[j].min_ts > after:
        return True
    slots = <Memtable **> realloc(partition.memtables, (count + 1) * sizeof(Memtable *))
    if slots == NULL:
        return False
    partition.memtables = slots
    parts[0] = _copy(slots[j], number, after, True)
    if parts[0] == NULL:
        return False
    parts[1] = _copy(slots[j], number, after, False)
    if parts[1] == NULL:
        memtable_release(parts[0])
        return False
    memtable_release(slots[j])
    memmove(&slots[j + 2], &slots[j + 1], (count - j - 1) * sizeof(Memtable *))
    slots[j], slots[j + 1], partition.memtable_count = parts[0], parts[1], count + 1
    return True


cdef int set_apart(Engine engine, uint64_t after) noexcept nogil:
    cdef View *view = view_with_memtable(engine.view, engine.partition_count, NULL)
    cdef uint32_t i
    if view == NULL:
        return fail(NO_MEMORY, "view", NULL, <uint64_t> NO_OFFSET)
    for i in range(view.partition_count):
        if not _divide(&view.partitions[i], i, after):
            view_release(view)
            return fail(NO_MEMORY, "memtable", NULL, <uint64_t> NO_OFFSET)
    engine._replace_view(view)
    return 0
