"""The merging cursor: the versions of many sources in one order.

A key may have versions in the memtables, in several level-0 tables and once in every deeper level.
MergeCursor makes one ordered sequence of all of them with a binary heap:

    source 0 (newest)   b@9 d@4              the root of the heap is the current entry; a step
    source 1            a@7 b@9 b@3   -->    advances that one source and sifts it down
    source 2 (oldest)   a@1 c@2
                                             a@7 a@1 b@9 b@3 c@2 d@4     (b@9 of source 1 is skipped)

Most comparisons are of two integers, which are abbreviated keys: each slot of the heap caches eight bytes of its key,
big-endian, taken after a prefix that the keys nearby share. That prefix is a guess, at first from the reader's bounds.
A wrong guess only causes ties, which whole keys decide; after a few ties the merge guesses again from its current keys.

Also, consecutive entries often come from the same source. While it stays ahead of the runner-up, a step costs one move
and one comparison.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcmp, memcpy, memset

from phantomdb.core._ext.storage cimport MERGE_CURSOR, count_birth, count_death

cdef enum:
    LONG_KEY = 0xFFFFFFFF
    MOST_SHARED_BYTES = 128
    EQUAL_BYTES = 4                  # that an abbreviation keeps of what two neighbours share; later keys share less

cdef struct HeapItem:                # one source in the heap
    uint64_t prefix                  # 8 bytes of the cursor's key, big-endian, padded with zeros; backward: inverted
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
    int failure                      # status that ended this merge, until the next seek
    size_t ties                      # of abbreviations, since `shared` was chosen
    size_t shared_size
    char shared[MOST_SHARED_BYTES]   # the prefix that abbreviations leave out
    Step *steps                      # [count], for _merge_next_key
    HeapItem heap[0]                 # [count]

ctypedef enum Move:
    TO_FIRST
    TO_LAST
    TO_KEY
    BEFORE_KEY


cdef inline void _load_prefix(const MergeCursor *merge, HeapItem *source) noexcept nogil:
    cdef const char *key = source.cursor.key
    cdef size_t size = source.cursor.key_size
    cdef size_t shared = merge.shared_size
    cdef uint64_t inversion = -<uint64_t> merge.backward
    cdef int side = compare_keys(key, min(size, shared), merge.shared, shared)
    if side:                         # before or after all keys with that prefix
        source.prefix = (<uint64_t> -1 if side > 0 else 0) ^ inversion
        source.rest_size = <uint32_t> LONG_KEY
    else:
        source.prefix = key_word(key + shared, size - shared) ^ inversion
        source.rest_size = <uint32_t> (size - shared) if size - shared <= 8 else <uint32_t> LONG_KEY


cdef void _share(MergeCursor *merge, const char *key, size_t size) noexcept nogil:
    """Abbreviates all keys anew, after this prefix. Their order stays the same."""
    cdef size_t slot
    merge.ties, merge.shared_size = 0, min(size, <size_t> MOST_SHARED_BYTES)
    memcpy(merge.shared, key, merge.shared_size)
    for slot in range(merge.live):
        _load_prefix(merge, &merge.heap[slot])


cdef size_t _common_size(const char *a, size_t a_size, const char *b, size_t b_size) noexcept nogil:
    cdef size_t size = 0, most = min(a_size, b_size, <size_t> MOST_SHARED_BYTES + 8)
    while size < most and a[size] == b[size]:
        size += 1
    return size


cdef void _guess_shared(MergeCursor *merge) noexcept nogil:
    """Lays the abbreviations over the byte in which the two best keys differ, but not beyond the end of the key."""
    cdef const Cursor *best = merge.heap[0].cursor
    cdef const Cursor *second = merge.heap[_first_child(merge, 0)].cursor
    cdef size_t common = _common_size(best.key, best.key_size, second.key, second.key_size)
    cdef size_t end = min(common + 8 - EQUAL_BYTES, <size_t> best.key_size)
    _share(merge, best.key, end - 8 if end > 8 else 0)


cdef inline void _review_shared(MergeCursor *merge) noexcept nogil:
    """A guess takes a step for each source, so it waits for as many ties."""
    if merge.ties > merge.live > 1:
        _guess_shared(merge)


cdef int _break_tie(MergeCursor *merge, const HeapItem *a, const HeapItem *b) noexcept nogil:
    cdef int order
    if a.rest_size == <uint32_t> LONG_KEY or b.rest_size == <uint32_t> LONG_KEY:
        order = compare_keys(a.cursor.key, a.cursor.key_size, b.cursor.key, b.cursor.key_size)
        merge.ties += order != 0
    else:
        order = <int> a.rest_size - <int> b.rest_size
    if order == 0:
        order = (a.cursor.ts < b.cursor.ts) - (a.cursor.ts > b.cursor.ts)
    return -order if merge.backward else order


# < 0: a's entry comes before b's in the direction of the merge. 0: both are the same version.
cdef inline int _order(MergeCursor *merge, const HeapItem *a, const HeapItem *b) noexcept nogil:
    if a.prefix != b.prefix:
        return -1 if a.prefix < b.prefix else 1
    return _break_tie(merge, a, b)


cdef inline bint _have_same_key(const HeapItem *a, const HeapItem *b) noexcept nogil:
    if a.prefix != b.prefix or a.rest_size != b.rest_size:
        return False
    return a.rest_size != <uint32_t> LONG_KEY or (a.cursor.key_size == b.cursor.key_size and memcmp(
        a.cursor.key, b.cursor.key, a.cursor.key_size) == 0)


cdef inline bint _comes_first(MergeCursor *merge, const HeapItem *a, const HeapItem *b) noexcept nogil:
    cdef int order
    if a.prefix != b.prefix:
        return a.prefix < b.prefix
    order = _break_tie(merge, a, b)
    return order < 0 or (order == 0 and a.index < b.index)


cdef inline size_t _first_child(MergeCursor *merge, size_t slot) noexcept nogil:
    """The child of `slot` that comes first; `merge.live` or more when there is none."""
    cdef size_t child = 2 * slot + 1
    if child + 1 < merge.live:       # an addition, since the processor could not foresee a branch
        child += _comes_first(merge, &merge.heap[child + 1], &merge.heap[child])
    return child


cdef inline uint64_t _runner_up(const MergeCursor *merge) noexcept nogil:
    """The first abbreviation after the root's slot. An entry with a smaller one comes before all of the others."""
    if merge.live > 2:
        return min(merge.heap[1].prefix, merge.heap[2].prefix)
    return merge.heap[1].prefix if merge.live == 2 else <uint64_t> -1


cdef inline void _sift_down(MergeCursor *merge, size_t slot) noexcept nogil:
    cdef HeapItem moving = merge.heap[slot]
    cdef size_t child = _first_child(merge, slot)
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


cdef inline int _root_moved(MergeCursor *merge, int moved, uint64_t runner_up) noexcept nogil:
    """Makes the best entry current after a move of the root's source that returned `moved`."""
    if _reload(merge, 0, moved) < 0:
        return moved
    if moved == 0 or merge.heap[0].prefix >= runner_up:
        _sift_down(merge, 0)
    return _show_root(merge)


cdef int _step(MergeCursor *merge) noexcept nogil:
    cdef HeapItem *top = merge.heap
    cdef size_t child
    cdef int moved
    _review_shared(merge)
    while top.prefix == _runner_up(merge) and merge.live > 1:    # skip copies of the current version in other sources
        child = _first_child(merge, 0)
        if _order(merge, &merge.heap[child], top) != 0:
            break
        if _advance(merge, child) < 0:
            return merge.failure
    moved = top.cursor.previous(top.cursor) if merge.backward else top.cursor.next(top.cursor)
    return _root_moved(merge, moved, _runner_up(merge))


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


cdef inline bint _is_heap(MergeCursor *merge) noexcept nogil:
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
    merge.live = 1
    _load_prefix(merge, merge.heap)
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
    cdef MergeCursor *merge = <MergeCursor *> self
    cdef uint64_t runner_up
    if merge.live == 0 or (merge.backward and _turn(merge) < 0):
        return merge.failure
    _review_shared(merge)
    runner_up = _runner_up(merge)
    if merge.heap[0].prefix == runner_up:
        return _all_leave_key(merge)
    return _root_moved(merge, merge.heap[0].cursor.next_key(merge.heap[0].cursor), runner_up)


cdef int _all_leave_key(MergeCursor *merge) noexcept nogil:
    """The sources on the current key form a subtree at the root of the heap. Each skips the key by itself; then the
    heap order is restored once, from the bottom up."""
    cdef Step *steps = merge.steps
    cdef size_t count = 1, i = 0, child
    cdef bint most_moved
    cdef Cursor *top
    steps[0].slot = 0
    while i < count:
        for child in range(2 * steps[i].slot + 1, min(2 * steps[i].slot + 3, merge.live)):
            if _have_same_key(merge.heap, &merge.heap[child]):
                steps[count].slot = <uint32_t> child
                count += 1
        i += 1
    # All move before any key is read: a load right after the stores that assemble a table's key stalls the processor.
    for i in range(count - 1, -1, -1):
        top = merge.heap[steps[i].slot].cursor
        steps[i].moved = top.next_key(top)
        if steps[i].moved < 0:
            return _fail_merge(merge, steps[i].moved)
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
    if is_merge_cursor(cursor):
        _share(<MergeCursor *> cursor, start, _common_size(start, start_size, stop, stop_size))
