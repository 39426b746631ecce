"""Sorts the nodes that have arrived in a memtable: a most-significant-digit string sort, whose digits are words.

A comparison of two nodes would wait for memory. So seven bytes of each key, after those that all keys share, are copied
into an array beside the node's link, and a merge sort orders that array without a look at a node. Keys with the same
word, such as those of one table among several, are then sorted in the same way by their next bytes.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage.sstable cimport common_prefix
from phantomdb.core._ext.storage.cursors cimport key_word
from phantomdb.core._ext.support cimport prefetch

cdef enum:
    WORD_BYTES = 7
    AHEAD = 16                       # items whose nodes are being prefetched

cdef struct SortItem:
    uint64_t word                    # WORD_BYTES of the key, big-endian, then how many bytes it has from there, up to 8
    uint32_t link


cdef inline void _merge(const SortItem *source, size_t start, size_t middle, size_t stop,
                        SortItem *target) noexcept nogil:
    cdef size_t left = start, right = middle, take_right
    # Runs in order already (sequential writes) are copied as they are.
    if middle < stop and source[middle].word < source[middle - 1].word:
        while left < middle and right < stop:
            take_right = source[right].word < source[left].word
            target[start] = source[left + ((right - left) & -take_right)]    # a branch would be mispredicted
            right += take_right
            left += 1 - take_right
            start += 1
        memcpy(&target[start + middle - left], &source[right], (stop - right) * sizeof(SortItem))
        memcpy(&target[start], &source[left], (middle - left) * sizeof(SortItem))
    else:
        memcpy(&target[start], &source[start], (stop - start) * sizeof(SortItem))


# Bottom-up merge sort, to and fro between the two arrays.
cdef void _sort_by_words(SortItem *items, SortItem *spare, size_t count) noexcept nogil:
    cdef size_t width = 1, start, middle, stop
    cdef SortItem *source = items
    cdef SortItem *target = spare
    while width < count:
        start = 0
        while start < count:
            middle = min(start + width, count)
            stop = min(middle + width, count)
            _merge(source, start, middle, stop, target)
            start = stop
        source, target = target, source
        width *= 2
    if source != items:
        memcpy(items, source, count * sizeof(SortItem))


# The length of the prefix that all keys share, of which `known` bytes need no comparison.
cdef size_t _shared_bytes(const char *arena, const SortItem *items, size_t count, size_t known) noexcept nogil:
    cdef const Node *node = node_at(arena, items[0].link)
    cdef const char *first = node_key(node) + known
    cdef size_t shared = node_key_size(node) - known, i = 1
    while i < count and shared:
        prefetch(node_at(arena, items[min(i + AHEAD, count - 1)].link))
        node = node_at(arena, items[i].link)
        shared = common_prefix(first, node_key(node) + known, min(shared, node_key_size(node) - known))
        i += 1
    return known + shared


# Loading a whole word is safe, because an arena has slack after its last key.
cdef void _load_words(const char *arena, SortItem *items, size_t count, size_t offset) noexcept nogil:
    cdef const Node *node
    cdef size_t size, i
    for i in range(count):
        prefetch(node_at(arena, items[min(i + AHEAD, count - 1)].link))
        node = node_at(arena, items[i].link)
        size = min(node_key_size(node) - offset, <size_t> WORD_BYTES + 1)
        items[i].word = key_word(node_key(node) + offset, size) >> 8 << 8 | size


# Sorts keys that share `known` bytes. Only groups of up to half the items take a recursive call: the stack stays low.
cdef void _sort(const char *arena, SortItem *items, SortItem *spare, size_t count, size_t known) noexcept nogil:
    cdef size_t start, stop, large_start, large_count
    while count > 1:
        known = _shared_bytes(arena, items, count, known)
        _load_words(arena, items, count, known)
        _sort_by_words(items, spare, count)
        known += WORD_BYTES          # keys with the same word have more than that, since they differ
        start = large_start = large_count = 0
        for stop in range(1, count + 1):
            if stop < count and items[stop].word == items[start].word:
                continue
            if 2 * (stop - start) > count:
                large_start, large_count = start, stop - start
            elif stop - start > 1:
                _sort(arena, items + start, spare, stop - start, known)
            start = stop
        items, count = items + large_start, large_count


cdef bint sort_nodes(const char *arena, uint32_t first, size_t count, uint32_t *links) noexcept nogil:
    cdef SortItem *items = <SortItem *> malloc(2 * count * sizeof(SortItem))
    cdef size_t i
    if items == NULL:
        return False
    for i in range(count):
        items[i].link = first
        first = node_at(arena, first).next[0]
    _sort(arena, items, items + count, count, 0)
    for i in range(count):
        links[i] = items[i].link
    free(items)
    return True
