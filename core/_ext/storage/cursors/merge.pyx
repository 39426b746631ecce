"""The merging cursor: the versions of many sources in one order.

A key may have versions in the memtables, in several level-0 tables and once in every deeper level.
MergeCursor makes one ordered sequence of all of them with a binary heap:

    source 0 (newest)   b@9 d@4              the root of the heap is the current entry; a step
    source 1            a@7 b@9 b@3   -->    advances that one source and sifts it down
    source 2 (oldest)   a@1 c@2
                                             a@7 a@1 b@9 b@3 c@2 d@4     (b@9 of source 1 is skipped)

Most comparisons are of two integers: each slot of the heap caches eight bytes of its key, big-endian, taken after
the prefix that all keys within the reader's bounds share. Also, consecutive entries usually come from the same source.
While that source stays ahead of its rival, the best of the others, a step costs one move and one comparison.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcmp, memset

from phantomdb.core._ext.storage cimport MERGE_CURSOR, count_birth, count_death

cdef struct HeapItem:                # one source in the heap
    uint64_t prefix                  # 8 bytes of the cursor's key, big-endian, padded with zeros
    Cursor *cursor
    uint32_t index                   # in the caller's array; the smaller one wins a tie
    uint32_t rest_size               # key bytes after the shared ones; LONG_KEY if they do not fit `prefix`

cdef struct Step:                    # a source that leaves its key
    uint32_t slot
    int moved

cdef struct MergeCursor:
    Cursor row                       # first, so that a MergeCursor * is a Cursor *
    size_t count
    size_t live                      # heap[:live] are on entries, in heap order; the others have ended
    bint backward                    # direction of the last move
    size_t rival                     # slot of the next best entry, strictly after the root's; 0: unknown
    int failure                      # status that ended this merge, until the next seek
    uint32_t shared                  # size of the prefix common to all keys within the bounds, at most 8
    uint64_t shared_word             # that prefix, big-endian
    uint64_t shared_mask
    Step *steps                      # [count], for _merge_next_key
    HeapItem heap[0]                 # [count]

cdef enum:
    LONG_KEY = 0xFFFFFFFF

ctypedef enum Move:
    TO_FIRST
    TO_LAST
    TO_KEY
    BEFORE_KEY


cdef inline void _load_prefix(const MergeCursor *merge, HeapItem *source) noexcept nogil:
    cdef const char *key = source.cursor.key
    cdef size_t size = source.cursor.key_size
    cdef uint64_t first
    if merge.shared:
        first = key_word(key, size) & merge.shared_mask
        if first != merge.shared_word or size < merge.shared:       # outside the reader's bounds
            source.prefix = <uint64_t> -1 if first > merge.shared_word else 0
            source.rest_size = <uint32_t> LONG_KEY
            return
        key += merge.shared
        size -= merge.shared
    source.prefix = key_word(key, size)
    source.rest_size = <uint32_t> size if size <= 8 else <uint32_t> LONG_KEY


# < 0: a's entry comes before b's in the direction of the merge. 0: both are the same version.
cdef inline int _order(const MergeCursor *merge, const HeapItem *a, const HeapItem *b) noexcept nogil:
    cdef int order
    if a.prefix != b.prefix:
        order = -1 if a.prefix < b.prefix else 1
    elif a.rest_size == <uint32_t> LONG_KEY or b.rest_size == <uint32_t> LONG_KEY:
        order = compare_positions(a.cursor, b.cursor)
    elif a.rest_size != b.rest_size:
        order = -1 if a.rest_size < b.rest_size else 1
    else:
        order = (a.cursor.ts < b.cursor.ts) - (a.cursor.ts > b.cursor.ts)
    return -order if merge.backward else order


cdef inline bint _have_same_key(const HeapItem *a, const HeapItem *b) noexcept nogil:
    if a.prefix != b.prefix or a.rest_size != b.rest_size:
        return False
    return a.rest_size != <uint32_t> LONG_KEY or (a.cursor.key_size == b.cursor.key_size and memcmp(
        a.cursor.key, b.cursor.key, a.cursor.key_size) == 0)


cdef inline bint _comes_first(const MergeCursor *merge, const HeapItem *a, const HeapItem *b) noexcept nogil:
    cdef int order = _order(merge, a, b)
    return order < 0 or (order == 0 and a.index < b.index)


cdef inline size_t _first_child(const MergeCursor *merge, size_t slot) noexcept nogil:
    """The child of `slot` that comes first; `merge.live` or more when there is none."""
    cdef size_t child = 2 * slot + 1
    if child + 1 < merge.live and _comes_first(merge, &merge.heap[child + 1], &merge.heap[child]):
        return child + 1
    return child


cdef inline void _sift_down(MergeCursor *merge, size_t slot) noexcept nogil:
    cdef size_t child = _first_child(merge, slot)
    cdef HeapItem moving
    if child >= merge.live or not _comes_first(merge, &merge.heap[child], &merge.heap[slot]):
        return
    moving = merge.heap[slot]
    while child < merge.live and _comes_first(merge, &merge.heap[child], &moving):
        merge.heap[slot] = merge.heap[child]
        slot = child
        child = _first_child(merge, slot)
    merge.heap[slot] = moving


cdef inline int _fail_merge(MergeCursor *merge, int status) noexcept nogil:
    merge.failure = status
    merge.live = 0
    return status


cdef inline int _reload(MergeCursor *merge, size_t slot, int moved) noexcept nogil:
    """Notes the new key at `slot`, whose source made a move that returned `moved`."""
    cdef HeapItem *source = &merge.heap[slot]
    cdef HeapItem ended
    if moved == 1:
        _load_prefix(merge, source)
    elif moved == 0:
        merge.live -= 1
        ended = source[0]
        source[0] = merge.heap[merge.live]
        merge.heap[merge.live] = ended
    else:
        return _fail_merge(merge, moved)
    return 0


cdef inline int _reload_and_sift(MergeCursor *merge, size_t slot, int moved) noexcept nogil:
    """_reload(), then restores the heap order below `slot`."""
    cdef int status = _reload(merge, slot, moved)
    if status == 0 and slot < merge.live:
        _sift_down(merge, slot)
    return status


cdef inline int _advance(MergeCursor *merge, size_t slot) noexcept nogil:
    cdef Cursor *cursor = merge.heap[slot].cursor
    return _reload_and_sift(merge, slot, cursor.previous(cursor) if merge.backward else cursor.next(cursor))


cdef inline int _show_root(MergeCursor *merge) noexcept nogil:
    cdef const Cursor *source
    if merge.live == 0:
        return 0
    source = merge.heap[0].cursor
    merge.row.key = source.key
    merge.row.value = source.value
    merge.row.key_size = source.key_size
    merge.row.value_size = source.value_size
    merge.row.ts = source.ts
    merge.row.kind = source.kind
    return 1


cdef int _root_moved(MergeCursor *merge, int moved) noexcept nogil:
    """Makes the best entry current after a move of the root's source that returned `moved`."""
    cdef HeapItem *top = merge.heap
    cdef const Cursor *old_root = top.cursor
    cdef size_t child
    cdef int status
    if merge.rival:
        if moved == 1:
            _load_prefix(merge, top)
            if _order(merge, top, &merge.heap[merge.rival]) < 0:
                return _show_root(merge)
        merge.rival = 0
    status = _reload_and_sift(merge, 0, moved)
    if status < 0:
        return status
    if merge.live > 1 and top.cursor == old_root:    # the same source may well win again
        child = _first_child(merge, 0)
        if _order(merge, top, &merge.heap[child]) < 0:
            merge.rival = child
    return _show_root(merge)


cdef int _step(MergeCursor *merge) noexcept nogil:
    cdef HeapItem *top = merge.heap
    cdef size_t child
    cdef int status
    while merge.live > 1 and merge.rival == 0:       # skip copies of the current version in other sources
        child = _first_child(merge, 0)
        if _order(merge, &merge.heap[child], top) != 0:
            break
        status = _advance(merge, child)
        if status < 0:
            return status
    return _root_moved(merge, top.cursor.previous(top.cursor) if merge.backward else top.cursor.next(top.cursor))


cdef inline void _add_live(MergeCursor *merge, size_t slot) noexcept nogil:
    """Appends the source at `slot` to the live ones."""
    cdef HeapItem source = merge.heap[slot]
    _load_prefix(merge, &source)
    merge.heap[slot] = merge.heap[merge.live]
    merge.heap[merge.live] = source
    merge.live += 1


cdef void _make_heap(MergeCursor *merge) noexcept nogil:
    cdef size_t slot = merge.live // 2
    while slot > 0:
        slot -= 1
        _sift_down(merge, slot)


cdef inline bint _is_heap(const MergeCursor *merge) noexcept nogil:
    cdef const HeapItem *parent
    cdef const HeapItem *source
    cdef size_t slot
    for slot in range(1, merge.live):
        parent = &merge.heap[(slot - 1) // 2]
        source = &merge.heap[slot]
        if parent.prefix < source.prefix or (
                parent.prefix == source.prefix and parent.rest_size == source.rest_size
                and parent.rest_size != <uint32_t> LONG_KEY and parent.cursor.ts > source.cursor.ts): # nearly always
            continue
        if _comes_first(merge, source, parent):
            return False
    return True


cdef int _turn(MergeCursor *merge) noexcept nogil:
    """Changes direction: every other source goes to its nearest entry on the other side of the current one.

    That is a step or two, not a seek: a live source is just beyond the current entry already,
    and an ended one has its last entry just before it.
    """
    cdef size_t slot, old_live = merge.live
    cdef const Cursor *current = merge.heap[0].cursor
    cdef Cursor *cursor
    cdef int moved, order
    merge.backward = not merge.backward
    merge.rival = 0
    merge.live = 1
    for slot in range(1, merge.count):
        cursor = merge.heap[slot].cursor
        if slot < old_live:
            moved = 1
        else:
            moved = cursor.seek_last(cursor) if merge.backward else cursor.seek_first(cursor)
        while moved == 1:
            order = compare_positions(cursor, current)
            if order != 0 and (order < 0) == merge.backward:
                break
            moved = cursor.previous(cursor) if merge.backward else cursor.next(cursor)
        if moved < 0:
            return _fail_merge(merge, moved)
        if moved == 1:
            _add_live(merge, slot)
    _make_heap(merge)
    return 0


cdef int _merge_next(Cursor *self) noexcept nogil:
    cdef MergeCursor *merge = <MergeCursor *> self
    if merge.live == 0:
        return merge.failure
    if merge.backward and _turn(merge) < 0:
        return merge.failure
    return _step(merge)


cdef int _merge_previous(Cursor *self) noexcept nogil:
    cdef MergeCursor *merge = <MergeCursor *> self
    if merge.live == 0:
        return merge.failure
    if not merge.backward and _turn(merge) < 0:
        return merge.failure
    return _step(merge)


cdef int _merge_next_key(Cursor *self) noexcept nogil:
    """The sources on the current key form a subtree at the root of the heap. Each skips the key by itself; then the
    heap order is restored once, from the bottom up."""
    cdef MergeCursor *merge = <MergeCursor *> self
    cdef Step *steps = merge.steps
    cdef size_t count = 1, i = 0, child
    cdef bint most_moved
    cdef Cursor *top
    if merge.live == 0 or (merge.backward and _turn(merge) < 0):
        return merge.failure
    top = merge.heap[0].cursor
    if merge.rival and not _have_same_key(merge.heap, &merge.heap[merge.rival]):
        return _root_moved(merge, top.next_key(top))
    steps[0].slot = 0
    while i < count:
        for child in range(2 * steps[i].slot + 1, min(2 * steps[i].slot + 3, merge.live)):
            if _have_same_key(merge.heap, &merge.heap[child]):
                steps[count].slot = <uint32_t> child
                count += 1
        i += 1
    if count == 1:
        return _root_moved(merge, top.next_key(top))
    # All move before any key is read: a load right after the stores that assemble a table's key stalls the processor.
    for i in range(count - 1, -1, -1):
        top = merge.heap[steps[i].slot].cursor
        steps[i].moved = top.next_key(top)
        if steps[i].moved < 0:
            return _fail_merge(merge, steps[i].moved)
    merge.rival = 0
    most_moved = 2 * count > merge.live              # they usually meet again on the next key, in the same order
    for i in range(count - 1, -1, -1):
        if most_moved:
            _reload(merge, steps[i].slot, steps[i].moved)
        else:
            _reload_and_sift(merge, steps[i].slot, steps[i].moved)
    if most_moved and not _is_heap(merge):
        _make_heap(merge)
    return _show_root(merge)


cdef int _merge_move(MergeCursor *merge, Move move, const char *key, size_t key_size) noexcept nogil:
    cdef Cursor *cursor
    cdef size_t slot
    cdef int moved
    merge.live = 0
    merge.failure = 0
    merge.rival = 0
    merge.backward = move == TO_LAST or move == BEFORE_KEY
    for slot in range(merge.count):
        cursor = merge.heap[slot].cursor
        if move == TO_KEY:
            moved = cursor.seek(cursor, key, key_size)
        elif move == BEFORE_KEY:
            moved = cursor.seek_before(cursor, key, key_size)
        elif move == TO_FIRST:
            moved = cursor.seek_first(cursor)
        else:
            moved = cursor.seek_last(cursor)
        if moved < 0:
            return _fail_merge(merge, moved)
        if moved == 1:
            _add_live(merge, slot)
    _make_heap(merge)
    return _show_root(merge)


cdef int _merge_seek_first(Cursor *self) noexcept nogil:
    return _merge_move(<MergeCursor *> self, TO_FIRST, NULL, 0)

cdef int _merge_seek_last(Cursor *self) noexcept nogil:
    return _merge_move(<MergeCursor *> self, TO_LAST, NULL, 0)

cdef int _merge_seek(Cursor *self, const char *key, size_t key_size) noexcept nogil:
    return _merge_move(<MergeCursor *> self, TO_KEY, key, key_size)

cdef int _merge_seek_before(Cursor *self, const char *key, size_t key_size) noexcept nogil:
    return _merge_move(<MergeCursor *> self, BEFORE_KEY, key, key_size)

cdef void _merge_free(Cursor *self) noexcept nogil:
    cdef MergeCursor *merge = <MergeCursor *> self
    cdef size_t slot
    for slot in range(merge.count):
        merge.heap[slot].cursor.free(merge.heap[slot].cursor)
    free(merge)
    count_death(MERGE_CURSOR)


cdef Cursor *merge_cursor(Cursor **sources, size_t count) noexcept nogil:
    cdef MergeCursor *merge = NULL
    cdef size_t i, missing = 0
    for i in range(count):
        missing += sources[i] == NULL            # its constructor ran out of memory
    if count == 1:
        return sources[0]
    if missing == 0:
        merge = <MergeCursor *> malloc(sizeof(MergeCursor) + count * (sizeof(HeapItem) + sizeof(Step)))
    if merge == NULL:
        for i in range(count):
            if sources[i] != NULL:
                sources[i].free(sources[i])
        return NULL
    memset(merge, 0, sizeof(MergeCursor))
    merge.count = count
    merge.steps = <Step *> (merge.heap + count)
    for i in range(count):
        merge.heap[i].cursor = sources[i]
        merge.heap[i].index = <uint32_t> i
        merge.heap[i].prefix = 0
    merge.row.seek_first = _merge_seek_first
    merge.row.seek_last = _merge_seek_last
    merge.row.seek = _merge_seek
    merge.row.seek_before = _merge_seek_before
    merge.row.next = _merge_next
    merge.row.next_key = _merge_next_key
    merge.row.previous = _merge_previous
    merge.row.free = _merge_free
    count_birth(MERGE_CURSOR)
    return &merge.row


cdef bint is_merge_cursor(const Cursor *cursor) noexcept nogil:
    return cursor.next == _merge_next


cdef void merge_set_bounds(Cursor *cursor, const char *start, size_t start_size, const char *stop,
                           size_t stop_size) noexcept nogil:
    cdef MergeCursor *merge = <MergeCursor *> cursor
    if not is_merge_cursor(cursor):
        return
    while merge.shared < min(start_size, stop_size, <size_t> 8) and start[merge.shared] == stop[merge.shared]:
        merge.shared += 1
    if merge.shared:
        merge.shared_mask = <uint64_t> -1 << (64 - 8 * merge.shared)
        merge.shared_word = bound_word(start, start_size) & merge.shared_mask
