"""The index of range tombstones: sorted runs over an array that only grows, and a short tail that is read whole.

    entries    [0 ................ 63][64 .... 79][80 .. 87] 88 89 90
    runs        oldest, longest                    newest    tail

A new run takes in all runs before it that are not longer than itself, so there are only logarithmically many. A run is
an interval tree laid out in order: the middle of each part knows the largest stop in that part, and its oldest and
newest timestamps. Thousands of tombstones may cover one key, so the search for the newest is a branch and bound: it
enters the newer half first, and leaves out each part that has nothing newer than the best so far.
"""
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc, qsort, realloc
from libc.string cimport memcpy

from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, fail

cdef enum:
    SHORTEST_RUN = 8

cdef struct Node:
    uint32_t entry                   # nodes are ordered by start, then stop, then newest first
    # of the entries in the part of which this node is the middle:
    uint32_t farthest                # the one with the largest stop
    uint32_t oldest
    uint32_t newest

cdef struct TombstoneIndex:          # the newest run
    TombstoneIndex *before           # the run that ends at `first`
    TombstoneIndex *replaced         # the index that readers may still use; freed with this one
    uint32_t first
    uint32_t end


cdef inline Node *_nodes(const TombstoneIndex *run) noexcept nogil:
    return <Node *> (run + 1)


# ---- building

cdef int _compare_entries(const void *left, const void *right) noexcept nogil:
    cdef const RangeTombstone *a = (<RangeTombstone **> left)[0]
    cdef const RangeTombstone *b = (<RangeTombstone **> right)[0]
    return (compare_keys(a.start, a.start_size, b.start, b.start_size)
            or compare_keys(a.stop, a.stop_size, b.stop, b.stop_size) or (a.ts < b.ts) - (a.ts > b.ts))


cdef inline void _take_in(const RangeTombstone *tombstones, Node *node, const Node *half) noexcept nogil:
    if compare_keys(tombstones[half.farthest].stop, tombstones[half.farthest].stop_size,
                    tombstones[node.farthest].stop, tombstones[node.farthest].stop_size) > 0:
        node.farthest = half.farthest
    if tombstones[half.oldest].ts < tombstones[node.oldest].ts:
        node.oldest = half.oldest
    if tombstones[half.newest].ts > tombstones[node.newest].ts:
        node.newest = half.newest


cdef Node *_summarize(const RangeTombstone *tombstones, Node *nodes, uint32_t count) noexcept nogil:
    """Fills in what the middle of each part knows, and returns that of the whole."""
    cdef uint32_t middle = count // 2
    cdef Node *node = &nodes[middle]
    node.farthest = node.oldest = node.newest = node.entry
    if middle:
        _take_in(tombstones, node, _summarize(tombstones, nodes, middle))
    if middle + 1 < count:
        _take_in(tombstones, node, _summarize(tombstones, node + 1, count - middle - 1))
    return node


cdef TombstoneIndex *tombstone_index_extend(TombstoneIndex *index, const RangeTombstone *tombstones,
                                            uint32_t count) noexcept nogil:
    cdef TombstoneIndex *before = index
    cdef TombstoneIndex *run
    cdef const RangeTombstone **ordered
    cdef uint32_t i, first = 0 if index == NULL else index.end
    if count - first < SHORTEST_RUN:
        return index
    while before != NULL and before.end - before.first <= count - first:
        first, before = before.first, before.before
    run = <TombstoneIndex *> malloc(sizeof(TombstoneIndex) + (count - first) * sizeof(Node))
    ordered = <const RangeTombstone **> malloc((count - first) * sizeof(RangeTombstone *))
    if run == NULL or ordered == NULL:
        free(run)
        free(ordered)
        return index
    run.before, run.replaced, run.first, run.end = before, index, first, count
    for i in range(count - first):
        ordered[i] = tombstones + first + i
    qsort(ordered, count - first, sizeof(RangeTombstone *), _compare_entries)
    for i in range(count - first):
        _nodes(run)[i].entry = <uint32_t> (ordered[i] - tombstones)
    free(ordered)
    _summarize(tombstones, _nodes(run), count - first)
    return run


cdef TombstoneIndex *tombstone_index_copy(const TombstoneIndex *index) noexcept nogil:
    if index == NULL:
        return NULL
    cdef size_t size = sizeof(TombstoneIndex) + (index.end - index.first) * sizeof(Node)
    cdef TombstoneIndex *run = <TombstoneIndex *> malloc(size)
    if run == NULL:
        return NULL
    memcpy(run, index, size)
    run.before = run.replaced = tombstone_index_copy(index.before)
    if run.before == NULL and index.before != NULL:
        free(run)
        return NULL
    return run


cdef void tombstone_index_free(TombstoneIndex *index) noexcept nogil:
    cdef TombstoneIndex *replaced
    while index != NULL:
        replaced = index.replaced
        free(index)
        index = replaced


# ---- searching

cdef inline bint _ends_before(const RangeTombstone *tombstone, const TombstoneSearch *search) noexcept nogil:
    return search.start != NULL and compare_keys(tombstone.stop, tombstone.stop_size, search.start,
                                                 search.start_size) <= 0


cdef inline bint _starts_behind(const RangeTombstone *tombstone, const TombstoneSearch *search) noexcept nogil:
    return search.stop != NULL and compare_keys(tombstone.start, tombstone.start_size, search.stop,
                                                search.stop_size) >= (1 if search.includes_stop else 0)


cdef inline void _start_from(Fragment *fragment, const char *key, size_t key_size) noexcept nogil:
    if not fragment_starts_behind(fragment, key, key_size):
        fragment.start, fragment.start_size = key, key_size


cdef inline void _stop_at(Fragment *fragment, const char *key, size_t key_size) noexcept nogil:
    if not fragment_ends_before(fragment, key, key_size):
        fragment.stop, fragment.stop_size = key, key_size


cdef inline bint _lies_aside(const RangeTombstone *first, const RangeTombstone *farthest,
                             TombstoneSearch *search) noexcept nogil:
    """Whether the tombstones from the start of `first` to the stop of `farthest` all miss the search's range. Its
    fragment then ends where they begin."""
    if _starts_behind(first, search):
        if search.wants == WANTS_NEWEST:
            _stop_at(&search.fragment, first.start, first.start_size)
        return True
    if _ends_before(farthest, search):
        if search.wants == WANTS_NEWEST:
            _start_from(&search.fragment, farthest.stop, farthest.stop_size)
        return True
    return False


cdef int _offer(const RangeTombstone *tombstone, TombstoneSearch *search) noexcept nogil:
    cdef RangeTombstone *grown
    if not search.after < tombstone.ts <= search.snapshot or _lies_aside(tombstone, tombstone, search):
        return 0
    if search.wants == WANTS_ANY:    # an empty range meets nothing
        return compare_keys(tombstone.start, tombstone.start_size, tombstone.stop, tombstone.stop_size) < 0
    if search.wants == WANTS_NEWEST:
        search.after = search.fragment.ts = tombstone.ts
        _start_from(&search.fragment, tombstone.start, tombstone.start_size)
        _stop_at(&search.fragment, tombstone.stop, tombstone.stop_size)
        return 0
    if search.count == search.capacity:
        grown = <RangeTombstone *> realloc(search.found, (2 * search.count + 4) * sizeof(RangeTombstone))
        if grown == NULL:
            return fail(NO_MEMORY, "range tombstones", NULL, <uint64_t> NO_OFFSET)
        search.found, search.capacity = grown, 2 * search.count + 4
    search.found[search.count] = tombstone[0]
    search.count += 1
    return 0


cdef int _find_in_part(const RangeTombstone *tombstones, const Node *nodes, uint32_t count,
                       TombstoneSearch *search) noexcept nogil:
    cdef uint32_t left = count // 2, right = count - left - 1
    cdef const Node *middle = &nodes[left]
    if (count == 0 or tombstones[middle.newest].ts <= search.after or tombstones[middle.oldest].ts > search.snapshot
            or _lies_aside(&tombstones[nodes[0].entry], &tombstones[middle.farthest], search)):
        return 0
    if search.wants == WANTS_NEWEST and right and (
            tombstones[middle[1 + right // 2].newest].ts > tombstones[nodes[left // 2].newest].ts):
        return (_find_in_part(tombstones, middle + 1, right, search) or _offer(&tombstones[middle.entry], search)
                or _find_in_part(tombstones, nodes, left, search))
    return (_find_in_part(tombstones, nodes, left, search) or _offer(&tombstones[middle.entry], search)
            or _find_in_part(tombstones, middle + 1, right, search))


cdef int tombstones_find(const TombstoneIndex *index, const RangeTombstone *tombstones, size_t count,
                         TombstoneSearch *search) noexcept nogil:
    cdef size_t i
    cdef int status
    for i in range(0 if index == NULL else index.end, count):
        if (status := _offer(&tombstones[i], search)) != 0:
            return status
    while index != NULL:
        if (status := _find_in_part(tombstones, _nodes(index), index.end - index.first, search)) != 0:
            return status
        index = index.before
    return 0
