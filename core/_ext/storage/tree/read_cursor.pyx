"""The read cursor: which versions a snapshot sees.

ReadCursor turns versions into rows at a snapshot s: of each key the newest version with ts <= s, and
no row when that is a delete or is older than a range tombstone with ts <= s over the key.

    going forward      a@9 a@7 [a@5] a@3 a@1 b@8 ...       s = 6: step over what is newer than s,
    going backward     ... z@8 a@1 a@3 [a@5] a@7 a@9       skip what is older, and the other way round

A key written thousands of times must not cost thousands of steps: going forward, each source skips it with one
call of next_key. Otherwise the cursor seeks past the key after STEPS_BEFORE_SEEK steps, in either direction.

Nor may a scan pay for thousands of range tombstones that it never reaches: it looks up the newest one over its first
key, and again whenever it leaves the fragment for which that answer holds (tombstones.pxd).
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc

from phantomdb.core._ext.storage.sstable cimport KIND_DELETE
from phantomdb.core._ext.storage cimport (READ_CURSOR, OwnedBytes, copy_bytes, count_birth, count_death, key_after,
                                          owned_equals, owned_set)
from phantomdb.core._ext.storage.cursors cimport (WANTS_ALL, Cursor, Fragment, RangeTombstone, TombstoneIndex,
                                                  TombstoneSearch, Watermarks, bound_word, compare_keys, dead_keys_add,
                                                  dead_keys_end, dead_keys_free, fragment_ends_before, fragment_search,
                                                  fragment_starts_behind, is_merge_cursor, key_word, merge_set_bounds,
                                                  tombstone_index_extend, tombstone_index_free, tombstone_search,
                                                  tombstones_find, watermarks_add)
from phantomdb.core._ext.support cimport NO_MEMORY

cdef enum:
    STEPS_BEFORE_SEEK = 8
    FIRST_SEARCH_STEPS = 16
    WATERMARK_ROWS = 1000            # shorter scans gain too little from a watermark


cdef enum SourceState:
    NOT_STARTED = 2                  # 1, 0, < 0: what the source's last move returned

cdef struct Reader:                  # what a ReadCursor * points to
    ReadCursor row
    Cursor *source
    uint64_t snapshot
    View view                        # a shallow copy, for its tombstones
    RangeTombstone *tombstones       # the others that are visible at the snapshot and meet the bounds; keys borrowed
    size_t tombstone_count
    TombstoneIndex *tombstone_index
    Fragment fragment                # of the last key; open on each side where the reader cannot leave it
    bint has_fragment
    char *start                      # NULL: open
    char *stop
    size_t start_size
    size_t stop_size
    uint64_t stop_word               # its first 8 bytes
    bint reverse
    int source_state
    uint64_t row_count
    uint64_t oldest_ts               # of its rows so far
    OwnedBytes key                   # a copy of the current key
    OwnedBytes value                 # reverse only: its best version so far

cdef Reader _blank_reader            # zeros: a memset would become a calloc, which passes by malloc's cache


cdef inline bint _same_key(const Reader *reader) noexcept nogil:
    return owned_equals(&reader.key, reader.source.key, reader.source.key_size)


cdef int _skip_key_backward(Reader *reader) noexcept nogil:
    """Moves backward past all versions of `reader.key`."""
    cdef Cursor *source = reader.source
    cdef int moved, step
    for step in range(STEPS_BEFORE_SEEK):
        moved = source.previous(source)
        if moved != 1 or not _same_key(reader):
            return moved
    return source.seek_before(source, reader.key.data, reader.key.size)


cdef int _seek_visible(Reader *reader) noexcept nogil:
    """Moves the source to the version of `reader.key` that the snapshot sees; 0 if there is none.

    There may be many newer versions or many older ones, so the search alternates between both ends of the key, going
    four times as far in each round. Its cost is that of the shorter side.
    """
    cdef Cursor *source = reader.source
    cdef size_t step, steps = FIRST_SEARCH_STEPS
    cdef int moved
    while True:
        moved = source.seek(source, reader.key.data, reader.key.size)
        for step in range(steps):
            if moved != 1:
                return moved
            if not _same_key(reader):
                return 0
            if source.ts <= reader.snapshot:
                return 1
            moved = source.next(source)
        moved = source.seek_before(source, key_after(&reader.key), reader.key.size + 1)
        for step in range(steps):
            if moved != 1:
                return moved
            if source.ts > reader.snapshot:      # true at the latest for the key's newest version, as seen above
                return 0 if step == 0 else source.next(source)
            moved = source.previous(source)
        steps *= 4


cdef void _find_fragment(Reader *reader, const char *key, size_t key_size) noexcept nogil:
    cdef TombstoneSearch search = fragment_search(key, key_size, reader.snapshot)
    cdef Fragment *fragment = &search.fragment
    tombstones_find(reader.tombstone_index, reader.tombstones, reader.tombstone_count, &search)
    view_find_tombstones(&reader.view, &search)
    if not reader.reverse or (reader.start != NULL
                              and not fragment_starts_behind(fragment, reader.start, reader.start_size)):
        fragment.start = NULL
    if reader.reverse or (reader.stop != NULL and not fragment_ends_before(fragment, reader.stop, reader.stop_size)):
        fragment.stop = NULL
    reader.fragment, reader.has_fragment = search.fragment, True


cdef inline bint _is_row(Reader *reader, const char *key, size_t key_size, uint64_t ts, int kind) noexcept nogil:
    if kind == KIND_DELETE or ts < reader.row.watermark_ts:
        return False
    if (not reader.has_fragment or fragment_ends_before(&reader.fragment, key, key_size)
            or fragment_starts_behind(&reader.fragment, key, key_size)):
        _find_fragment(reader, key, key_size)
    return ts >= reader.fragment.ts


cdef inline int _skip_newer(Reader *reader) noexcept nogil:
    """Moves from a key's newest version, which the snapshot does not see, to the visible one or to the next key.

    Returns what a move does. After 1, the source is on a visible version or on the next key's newest.
    """
    cdef Cursor *source = reader.source
    cdef int moved, step
    if owned_set(&reader.key, source.key, source.key_size) < 0:
        return NO_MEMORY
    for step in range(STEPS_BEFORE_SEEK):
        moved = source.next(source)
        if moved != 1 or source.ts <= reader.snapshot or not _same_key(reader):
            return moved
    moved = _seek_visible(reader)
    if moved != 0:
        return moved
    return source.seek(source, key_after(&reader.key), reader.key.size + 1)


cdef int _next_forward(Reader *reader) noexcept nogil:
    cdef Cursor *source = reader.source
    if reader.source_state == NOT_STARTED:
        if reader.start != NULL:
            reader.source_state = source.seek(source, reader.start, reader.start_size)
        else:
            reader.source_state = source.seek_first(source)
    elif reader.source_state == 1:               # on the row returned last
        reader.source_state = source.next_key(source)
    while reader.source_state == 1:
        if key_word(source.key, source.key_size) >= reader.stop_word and reader.stop != NULL and compare_keys(
                source.key, source.key_size, reader.stop, reader.stop_size) >= 0:
            reader.source_state = 0
        elif source.ts > reader.snapshot:
            reader.source_state = _skip_newer(reader)
        elif _is_row(reader, source.key, source.key_size, source.ts, source.kind):
            reader.row.key = source.key
            reader.row.value = source.value
            reader.row.key_size = source.key_size
            reader.row.value_size = source.value_size
            reader.row.ts = source.ts
            reader.row.kind = source.kind
            if reader.row.dead.count:
                dead_keys_end(&reader.row.dead, source.key, source.key_size, False)
            return 1
        elif dead_keys_add(&reader.row.dead, source.key, source.key_size, False):
            reader.source_state = source.seek(source, reader.row.dead.edge.data, reader.row.dead.edge.size)
        else:
            reader.source_state = source.next_key(source)
    if reader.source_state == 0 and reader.stop != NULL:
        dead_keys_end(&reader.row.dead, reader.stop, reader.stop_size, False)
    return reader.source_state


cdef inline int _copy_version(Reader *reader) noexcept nogil:
    reader.row.ts = reader.source.ts
    reader.row.kind = reader.source.kind
    return owned_set(&reader.value, reader.source.value, reader.source.value_size)


cdef int _key_backward(Reader *reader) noexcept nogil:
    """Passes all versions of a key, starting at the oldest, and copies the one that the snapshot sees.

    1: there is one, 0: none, < 0: status. The source ends on the previous key, as `source_state` reports.
    """
    cdef Cursor *source = reader.source
    cdef int step, visible = 0
    if owned_set(&reader.key, source.key, source.key_size) < 0:
        return NO_MEMORY
    for step in range(STEPS_BEFORE_SEEK):
        if source.ts > reader.snapshot:          # and so are all that follow
            reader.source_state = _skip_key_backward(reader)
            return reader.source_state if reader.source_state < 0 else visible
        if _copy_version(reader) < 0:
            return NO_MEMORY
        visible = 1
        reader.source_state = source.previous(source)
        if reader.source_state < 0:
            return reader.source_state
        if reader.source_state == 0 or not _same_key(reader):
            return 1
    visible = _seek_visible(reader)
    if visible < 0 or (visible == 1 and _copy_version(reader) < 0):
        return visible if visible < 0 else NO_MEMORY
    reader.source_state = source.seek_before(source, reader.key.data, reader.key.size)
    return reader.source_state if reader.source_state < 0 else visible


cdef int _next_backward(Reader *reader) noexcept nogil:
    cdef Cursor *source = reader.source
    cdef int visible
    if reader.source_state == NOT_STARTED:
        if reader.stop != NULL:
            reader.source_state = source.seek_before(source, reader.stop, reader.stop_size)
        else:
            reader.source_state = source.seek_last(source)
    while reader.source_state == 1:
        if reader.start != NULL and compare_keys(source.key, source.key_size, reader.start, reader.start_size) < 0:
            reader.source_state = 0
            break
        visible = _key_backward(reader)
        if visible < 0:
            reader.source_state = visible
        elif visible == 1 and _is_row(reader, reader.key.data, reader.key.size, reader.row.ts, reader.row.kind):
            reader.row.key = reader.key.data
            reader.row.key_size = <uint32_t> reader.key.size
            reader.row.value = reader.value.data
            reader.row.value_size = <uint32_t> reader.value.size
            if reader.row.dead.count:
                dead_keys_end(&reader.row.dead, reader.key.data, reader.key.size, True)
            return 1
        elif dead_keys_add(&reader.row.dead, reader.key.data, reader.key.size, True):
            reader.source_state = source.seek_before(source, reader.row.dead.edge.data, reader.row.dead.edge.size)
    if reader.source_state == 0 and reader.start != NULL:
        dead_keys_end(&reader.row.dead, reader.start, reader.start_size, True)
    return reader.source_state


cdef int _copy_tombstones(Reader *reader, const RangeTombstone *tombstones, size_t count) noexcept nogil:
    cdef TombstoneSearch search = tombstone_search(reader.start, reader.start_size, reader.stop, reader.stop_size, 0,
                                                   reader.snapshot, WANTS_ALL)
    cdef int status = tombstones_find(NULL, tombstones, count, &search)
    reader.tombstones, reader.tombstone_count = search.found, search.count
    reader.tombstone_index = tombstone_index_extend(NULL, search.found, <uint32_t> search.count)
    return status


cdef ReadCursor *read_cursor_new(Cursor *source, uint64_t snapshot, const View *view, const RangeTombstone *tombstones,
                                 size_t tombstone_count, const char *start, size_t start_size,
                                 const char *stop, size_t stop_size, bint reverse) noexcept nogil:
    cdef Reader *reader
    if source == NULL:
        return NULL
    reader = <Reader *> malloc(sizeof(Reader))
    if reader == NULL:
        source.free(source)
        return NULL
    reader[0] = _blank_reader
    count_birth(READ_CURSOR)
    reader.source = source
    reader.snapshot = reader.oldest_ts = reader.row.dead.snapshot = snapshot
    reader.reverse = reverse
    if view != NULL:
        reader.view.partitions, reader.view.partition_count = view.partitions, view.partition_count
        reader.view.tombstones, reader.view.tombstone_count = view.tombstones, view.tombstone_count
        reader.view.tombstone_index = view.tombstone_index
    reader.source_state = NOT_STARTED
    if stop != NULL:
        reader.stop_word = bound_word(stop, stop_size)
    if start != NULL and stop != NULL:
        merge_set_bounds(source, start, start_size, stop, stop_size)
    if (copy_bytes(start, start_size, &reader.start, &reader.start_size) < 0
            or copy_bytes(stop, stop_size, &reader.stop, &reader.stop_size) < 0
            or (tombstone_count and _copy_tombstones(reader, tombstones, tombstone_count) < 0)):
        read_cursor_free(&reader.row)
        return NULL
    return &reader.row


cdef int read_cursor_next(ReadCursor *cursor) noexcept nogil:
    cdef Reader *reader = <Reader *> cursor
    cdef int moved = _next_backward(reader) if reader.reverse else _next_forward(reader)
    if moved == 1:
        reader.row_count += 1
        reader.oldest_ts = min(reader.oldest_ts, cursor.ts)
    return moved


cdef void read_cursor_add_watermark(const ReadCursor *cursor, Watermarks *watermarks) noexcept nogil:
    cdef const Reader *reader = <const Reader *> cursor
    if reader.row_count >= WATERMARK_ROWS and reader.oldest_ts > cursor.watermark_ts and (
            is_merge_cursor(reader.source)):                 # one source alone cannot be left out
        watermarks_add(watermarks, reader.start, reader.start_size, reader.stop, reader.stop_size, reader.oldest_ts,
                       reader.snapshot)


cdef void read_cursor_free(ReadCursor *cursor) noexcept nogil:
    cdef Reader *reader = <Reader *> cursor
    if reader == NULL:
        return
    reader.source.free(reader.source)
    free(reader.tombstones)
    tombstone_index_free(reader.tombstone_index)
    free(reader.start)
    free(reader.stop)
    free(reader.key.data)
    free(reader.value.data)
    dead_keys_free(&reader.row.dead)
    free(reader)
    count_death(READ_CURSOR)
