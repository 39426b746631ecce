"""The index of range tombstones: sorted runs over an array that only grows, and a short tail that is read whole.

    entries    [0 ................ 63][64 .... 79][80 .. 87] 88 89 90
    runs        oldest, longest                    newest    tail

A new run takes in all runs before it that are not longer than itself, so there are only logarithmically many. A run is
an interval tree laid out in order: the middle of each part knows the largest stop in that part.
"""
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc, qsort, realloc

from ..status cimport NO_MEMORY, NO_OFFSET, fail
from .cursor cimport RangeTombstone, compare_keys

cdef enum:
    SHORTEST_RUN = 8

cdef struct Node:
    uint32_t entry                   # nodes are ordered by start, then stop, then newest first
    uint32_t farthest                # the entry with the largest stop in the part of which this node is the middle

cdef struct TombstoneIndex:          # the newest run
    TombstoneIndex *before           # the run that ends at `first`
    TombstoneIndex *replaced         # the index that readers may still use; freed with this one
    uint32_t first
    uint32_t end


cdef inline Node *_nodes(const TombstoneIndex *run) noexcept nogil:
    return <Node *> (run + 1)


cdef inline int _compare_ranges(const RangeTombstone *a, const RangeTombstone *b) noexcept nogil:
    return (compare_keys(a.start, a.start_size, b.start, b.start_size)
            or compare_keys(a.stop, a.stop_size, b.stop, b.stop_size))


# ---- building

cdef int _compare_entries(const void *left, const void *right) noexcept nogil:
    cdef const RangeTombstone *a = (<RangeTombstone **> left)[0]
    cdef const RangeTombstone *b = (<RangeTombstone **> right)[0]
    return _compare_ranges(a, b) or (a.ts < b.ts) - (a.ts > b.ts)


cdef inline uint32_t _farther(const RangeTombstone *tombstones, uint32_t a, uint32_t b) noexcept nogil:
    cdef int order = compare_keys(tombstones[a].stop, tombstones[a].stop_size, tombstones[b].stop,
                                  tombstones[b].stop_size)
    return a if order >= 0 else b


cdef uint32_t _set_farthest(const RangeTombstone *tombstones, Node *nodes, uint32_t count) noexcept nogil:
    cdef uint32_t middle = count // 2, farthest = nodes[middle].entry
    if middle:
        farthest = _farther(tombstones, farthest, _set_farthest(tombstones, nodes, middle))
    if middle + 1 < count:
        farthest = _farther(tombstones, farthest, _set_farthest(tombstones, nodes + middle + 1, count - middle - 1))
    nodes[middle].farthest = farthest
    return farthest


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
    _set_farthest(tombstones, _nodes(run), count - first)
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


cdef int _offer(const RangeTombstone *tombstone, TombstoneSearch *search) noexcept nogil:
    cdef RangeTombstone *grown
    if (not search.after < tombstone.ts <= search.snapshot or _starts_behind(tombstone, search)
            or _ends_before(tombstone, search)):
        return 0
    if search.wants == WANTS_ANY:    # an empty range meets nothing
        return compare_keys(tombstone.start, tombstone.start_size, tombstone.stop, tombstone.stop_size) < 0
    if search.wants == WANTS_NEWEST and search.count and not _compare_ranges(tombstone,
                                                                             &search.found[search.count - 1]):
        search.found[search.count - 1].ts = max(tombstone.ts, search.found[search.count - 1].ts)
        return 0
    if search.count == search.capacity:
        grown = <RangeTombstone *> realloc(search.found, (2 * search.count + 4) * sizeof(RangeTombstone))
        if grown == NULL:
            return fail(NO_MEMORY, "range tombstones", NULL, <uint64_t> NO_OFFSET)
        search.found, search.capacity = grown, 2 * search.count + 4
    search.found[search.count] = tombstone[0]
    search.count += 1
    return 0


cdef int _offer_newest(const RangeTombstone *tombstones, const Node *nodes, uint32_t count,
                       TombstoneSearch *search) noexcept nogil:
    """Of nodes with one range, offers the newest that the snapshot sees."""
    cdef uint32_t low = 0, high = count, middle
    while low < high:
        middle = low + (high - low) // 2
        if tombstones[nodes[middle].entry].ts > search.snapshot:
            low = middle + 1
        else:
            high = middle
    return 0 if low == count else _offer(&tombstones[nodes[low].entry], search)


cdef int _find_in_part(const RangeTombstone *tombstones, const Node *nodes, uint32_t count,
                       TombstoneSearch *search) noexcept nogil:
    cdef uint32_t middle = count // 2
    if (count == 0 or _starts_behind(&tombstones[nodes[0].entry], search)
            or _ends_before(&tombstones[nodes[middle].farthest], search)):
        return 0
    if search.wants != WANTS_ALL and not _compare_ranges(&tombstones[nodes[0].entry],
                                                         &tombstones[nodes[count - 1].entry]):
        return _offer_newest(tombstones, nodes, count, search)
    return (_find_in_part(tombstones, nodes, middle, search) or _offer(&tombstones[nodes[middle].entry], search)
            or _find_in_part(tombstones, nodes + middle + 1, count - middle - 1, search))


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
