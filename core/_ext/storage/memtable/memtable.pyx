"""Memtable: the newest writes, in order, in one arena.

A commit lands here once it is in the log; when the arena is full the whole memtable is written out
as a sorted table and freed at once. Nothing is ever removed or moved in between, which is what lets
readers go without locks: a node is complete before the one store that makes it reachable.

    level 2  head ------------------> c ------------------> end
    level 1  head ------> b --------> c ------> f --------> end
    level 0  head -> a -> b --------> c -> d -> f --------> end       keys, ascending
                     |    |           |    |    |
                     7    4           9    3    2                     versions by timestamp, newest first
                          1           8
    slots    [..|head,tags|..] -> b -> f                              one chain for many keys

Skip list: Pugh, "Skip lists: a probabilistic alternative to balanced trees", CACM 1990. One writer
publishing by release stores is LevelDB's scheme. The hash table beside it makes a point read one
probe, and a new version of a key that is here costs no more: no search, no copy of the key. A scan
of the newest rows meets each key once, however often it was written.

The order is lazy. A search of the skip list for a random key waits for memory at most of its steps, which would be over
half the time of a write. So the writer only chains a new node to the one that arrived before it. The next cursor that
seeks, often that of the flush, sorts the arrivals and links them in key order, where each search is a step or two.
Cursors take turns at that under `order_mutex`, which is the only lock, and is not taken while nothing has arrived.

The same (key, timestamp) may be inserted twice: the later version replaces the earlier one. A cursor
that is on the replaced version still continues with the same older version.
"""
cimport cython
from libc.stdint cimport UINT32_MAX, UINT64_MAX, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy, memset

from phantomdb.core._ext.storage cimport MEMTABLE, MEMTABLE_CURSOR, count_birth, count_death, key_hash
from phantomdb.core._ext.storage.cursors cimport (KEY_SLACK_BYTES, Cursor, RangeTombstone, TombstoneIndex,
                                                  TombstoneSearch, VersionRef, tombstone_index_extend,
                                                  tombstone_index_free, tombstones_find)
from phantomdb.core._ext.support cimport (INVALID, NO_MEMORY, NO_OFFSET, OK, TOO_LARGE, add_u32, fail, load_ptr,
                                          load_u32, load_u64, mutex_destroy, mutex_init, mutex_lock, mutex_unlock,
                                          prefetch, raise_status, relaxed_u32, relaxed_u64, set_relaxed_u32, store_ptr,
                                          store_u32, store_u64, sub_u32)

cdef enum:
    SLOT_RATIO_BYTES = 128           # bytes of arena per hash slot
    MIN_SLOTS = 64
    VALUE_LINES = 6                  # that a point read prefetches, before it knows the size of the value
    SMALL_ARENA_BYTES = 262144       # not worth a mapping of its own
    LARGEST_ARENA_GIB = 24           # so that a version's depth fits its 30 bits
    PREFETCHERS = 4                  # of a long scan: see _prefetch_step()
    PREFETCH_AFTER = 256             # steps of a scan before they begin
    PREFETCH_LEVEL = 2               # whose nodes divide the list into their stretches, of 16 nodes on average
    PREFETCH_LEAD = 8                # stretches between the cursor and the prefetchers
    NEAR_LINKS = 4096                # between two nodes that were inserted at about the same time
    BUDGETED_LINKS = 2               # per node; the average height is 1.33
    NEAR_LEVELS = 3                  # a search from the last inserted node climbs this far, then starts at the head
    FEWEST_SORTED = 32               # fewer arrivals are linked as they came
    MOST_SORTED = 131072             # at a time, which bounds the memory of the sort
    MOST_ARRIVALS = 524288           # the writer orders them itself, which bounds the wait of a cursor
    WRITE_AHEAD_BYTES = 512          # how far ahead of its end the arena is prefetched

cdef struct TombstoneArray:
    TombstoneArray *older
    RangeTombstone items[0]


# Finds where the key belongs: before[level] = last node before it, returned = first node not before it
# (0: none). The two are neighbours as this search saw them; reading before[0]'s link again could meet a
# node inserted since.
cdef inline uint32_t _search(const Memtable *memtable, const char *key, size_t key_size,
                             uint32_t *before) noexcept nogil:
    return _search_from(memtable, memtable.head, <int> load_u32(&memtable.height) - 1, key, key_size, before)


# _search() starting at `current`, a node before the key that reaches `level`. before[] is already set above that level.
cdef inline uint32_t _search_from(const Memtable *memtable, uint32_t current, int level, const char *key,
                                  size_t key_size, uint32_t *before) noexcept nogil:
    cdef uint32_t link, beyond = 0
    cdef Node *node = node_at(memtable.arena, current)
    cdef Node *candidate
    while True:
        link = load_u32(&node.next[level])
        if link != beyond:           # `beyond` was compared one level up already
            candidate = node_at(memtable.arena, link)
            if level > 0:            # where the search goes when the candidate is too far
                prefetch(node_at(memtable.arena, relaxed_u32(&node.next[level - 1])))
            prefetch(node_at(memtable.arena, relaxed_u32(&candidate.next[level])))
            if node_precedes(candidate, key, key_size):
                node = candidate
                current = link
                continue
            beyond = link
        before[level] = current
        if level == 0:
            return beyond
        level -= 1


# ---- lifetime

cdef Memtable *memtable_new(uint64_t capacity) noexcept nogil:
    cdef Memtable *memtable
    cdef uint64_t slot_count = MIN_SLOTS
    if capacity < MEMTABLE_MIN_CAPACITY:
        capacity = MEMTABLE_MIN_CAPACITY
    if capacity > (<uint64_t> LARGEST_ARENA_GIB) << 30:
        capacity = (<uint64_t> LARGEST_ARENA_GIB) << 30
    while slot_count * SLOT_RATIO_BYTES < capacity:
        slot_count *= 2
    memtable = <Memtable *> calloc(1, sizeof(Memtable))
    if memtable == NULL:
        return NULL
    if capacity <= SMALL_ARENA_BYTES:
        memtable.arena = <char *> calloc(1, capacity + KEY_SLACK_BYTES)
    else:
        memtable.map_bytes = capacity + KEY_SLACK_BYTES
        memtable.arena = arena_map(memtable.map_bytes)
    if memtable.arena == NULL:
        free(memtable)
        return NULL
    memtable.references = 1
    mutex_init(&memtable.order_mutex)
    memtable.capacity = capacity
    memtable.slots = <uint64_t *> memtable.arena
    memtable.slot_mask = <uint32_t> (slot_count - 1)
    memtable.head = <uint32_t> slot_count
    memtable.used = ((<uint64_t> memtable.head) << 3) + node_bytes(MEMTABLE_MAX_HEIGHT, 0)
    memtable.height = 1
    memtable.min_ts = UINT64_MAX
    memtable.random_state = <uint64_t> 0x9E3779B97F4A7C15
    node_at(memtable.arena, memtable.head).shape = MEMTABLE_MAX_HEIGHT
    count_birth(MEMTABLE)
    return memtable


cdef Memtable *memtable_retain(Memtable *memtable) noexcept nogil:
    add_u32(&memtable.references, 1)
    return memtable


cdef void memtable_release(Memtable *memtable) noexcept nogil:
    cdef TombstoneArray *array
    cdef TombstoneArray *older
    cdef uint32_t i
    if memtable == NULL or sub_u32(&memtable.references, 1) != 1:
        return
    for i in range(memtable.tombstone_count):
        free(memtable.tombstones[i].start)
    tombstone_index_free(memtable.tombstone_index)
    array = <TombstoneArray *> memtable.tombstone_arrays
    while array != NULL:
        older = array.older
        free(array)
        array = older
    if memtable.map_bytes:
        arena_unmap(memtable.arena, memtable.map_bytes, memtable.used)
    else:
        free(memtable.arena)
    mutex_destroy(&memtable.order_mutex)
    free(memtable)
    count_death(MEMTABLE)


# ---- writing

cdef size_t memtable_entry_bytes(size_t key_size, size_t value_size) noexcept nogil:
    return node_bytes(BUDGETED_LINKS, key_size + 7) + LINKS_BYTES + version_bytes(value_size)


# A quarter of the nodes reach each next level. The total of all heights never exceeds BUDGETED_LINKS per node.
cdef inline uint32_t _random_height(Memtable *memtable) noexcept nogil:
    cdef uint64_t x = memtable.random_state      # xorshift64*, Marsaglia 2003 / Vigna 2016
    cdef uint32_t height = 1
    x ^= x >> 12
    x ^= x << 25
    x ^= x >> 27
    memtable.random_state = x
    x = (x * <uint64_t> 0x2545F4914F6CDD1D) >> 32
    memtable.links_left += BUDGETED_LINKS
    while height < MEMTABLE_MAX_HEIGHT and (x & 3) == 0 and height < memtable.links_left:
        height += 1
        x >>= 2
    memtable.links_left -= height
    return height


# The node of a key, or NULL. `chain` is the content of the key's slot.
cdef inline Node *_find(const Memtable *memtable, uint64_t chain, const char *key, size_t key_size,
                        uint64_t hash_value) noexcept nogil:
    cdef uint32_t link = <uint32_t> chain
    cdef Node *node
    if chain & tag_of(hash_value):
        while link:
            node = node_at(memtable.arena, link)
            prefetch(<const char *> node + LINE_BYTES)       # the rest of its key, and its first version
            prefetch(version_at(memtable.arena, relaxed_u32(&node.newest)))
            if node_has_key(node, key, key_size):
                return node
            link = load_u32(&node.hash_next)
    return NULL


cdef inline void _write_version(Memtable *memtable, uint32_t link, uint64_t ts, uint32_t depth_and_kind,
                                const char *value, size_t value_size) noexcept nogil:
    cdef Version *version = version_at(memtable.arena, link)
    prefetch(<char *> version + WRITE_AHEAD_BYTES)
    prefetch(<char *> version + WRITE_AHEAD_BYTES + LINE_BYTES)
    version.ts = ts
    version.value_size = <uint32_t> value_size
    version.depth_and_kind = depth_and_kind
    if value_size:
        memcpy(version + 1, value, value_size)
    store_u64(&memtable.entry_count, memtable.entry_count + 1)
    _widen_ts_range(memtable, ts)


# Adds a newest version to a key's node.
cdef int _push_version(Memtable *memtable, Node *node, uint64_t ts, int kind, const char *value,
                       size_t value_size) noexcept nogil:
    cdef const char *arena = memtable.arena
    cdef uint32_t link = <uint32_t> (memtable.used >> 3), older = node.newest, depth = 0
    cdef size_t size = version_bytes(value_size)
    if version_at(arena, older).ts > ts:
        return fail(INVALID, "the memtable has a newer version of this key", NULL, <uint64_t> NO_OFFSET)
    if version_at(arena, older).ts == ts:
        older = version_older(arena, older)
    if older:
        size += LINKS_BYTES
    if size > memtable.capacity - memtable.used:
        return _fail_full()
    if older:
        link += LINKS_BYTES >> 3
        depth = version_depth(version_at(arena, older)) + 1
        version_links(version_at(arena, link)).older = older
        version_links(version_at(arena, link)).jump = version_jump_from_above(arena, older)
    _write_version(memtable, link, ts, depth << 2 | <uint32_t> kind, value, value_size)
    store_u64(&memtable.used, memtable.used + size)
    store_u32(&node.newest, link)
    return OK


cdef int _fail_full() noexcept nogil:
    return fail(TOO_LARGE, "the entry does not fit into the memtable", NULL, <uint64_t> NO_OFFSET)


cdef int memtable_insert(Memtable *memtable, const char *key, size_t key_size, uint64_t hash_value, uint64_t ts,
                         int kind, const char *value, size_t value_size) noexcept nogil:
    cdef uint64_t *slot = slot_of(memtable, hash_value)
    cdef uint64_t chain = relaxed_u64(slot)
    cdef uint32_t link = <uint32_t> (memtable.used >> 3), height
    cdef size_t size
    cdef Node *node
    if key_size > MAX_NODE_KEY_BYTES or value_size > UINT32_MAX:
        return fail(TOO_LARGE, "a key or value is too large for a memtable", NULL, <uint64_t> NO_OFFSET)
    node = _find(memtable, chain, key, key_size, hash_value)
    if node != NULL:
        return _push_version(memtable, node, ts, kind, value, value_size)
    height = _random_height(memtable)
    size = node_bytes(height, key_size)
    if size + version_bytes(value_size) > memtable.capacity - memtable.used:
        return _fail_full()
    node = node_at(memtable.arena, link)
    node.newest = link + <uint32_t> (size >> 3)
    node.shape = <uint32_t> key_size << HEIGHT_BITS | height
    memcpy(<char *> node_key(node), key, key_size)
    _write_version(memtable, node.newest, ts, <uint32_t> kind, value, value_size)
    store_u64(&memtable.used, memtable.used + size + version_bytes(value_size))
    memtable.key_count += 1
    node.next[0] = memtable.arrived
    store_u32(&memtable.arrived, link)
    set_relaxed_u32(&node.hash_next, <uint32_t> chain)
    store_u64(slot, (chain & ~(<uint64_t> UINT32_MAX)) | tag_of(hash_value) | link)
    if memtable.key_count % MOST_ARRIVALS == 0:
        memtable_order(memtable)
    return OK


cdef inline void _widen_ts_range(Memtable *memtable, uint64_t ts) noexcept nogil:
    if ts < memtable.min_ts:
        memtable.min_ts = ts
    if ts > memtable.max_ts:
        store_u64(&memtable.max_ts, ts)


# Readers load the count, then the array, so their array has at least that many entries; entries never change. An array
# with room can therefore be appended to in place. A full one is copied to one twice as large.
cdef int memtable_add_tombstone(Memtable *memtable, const char *start, size_t start_size, const char *stop,
                                size_t stop_size, uint64_t ts) noexcept nogil:
    cdef TombstoneArray *array
    cdef RangeTombstone *item
    cdef uint32_t count = memtable.tombstone_count
    cdef uint32_t capacity = 2 * count if count else 4
    cdef char *keys
    if start_size > UINT32_MAX or stop_size > UINT32_MAX:
        return fail(TOO_LARGE, "a key of 4 GiB or more", NULL, <uint64_t> NO_OFFSET)
    keys = <char *> malloc(start_size + stop_size + 1)
    if keys == NULL:
        return fail(NO_MEMORY, NULL, NULL, <uint64_t> NO_OFFSET)
    if count == memtable.tombstone_capacity:
        array = <TombstoneArray *> malloc(sizeof(TombstoneArray) + capacity * sizeof(RangeTombstone))
        if array == NULL:
            free(keys)
            return fail(NO_MEMORY, NULL, NULL, <uint64_t> NO_OFFSET)
        array.older = <TombstoneArray *> memtable.tombstone_arrays
        if count:
            memcpy(array.items, memtable.tombstones, count * sizeof(RangeTombstone))
        memtable.tombstone_arrays = array
        memtable.tombstone_capacity = capacity
        store_ptr(<void **> &memtable.tombstones, array.items)
    memcpy(keys, start, start_size)
    memcpy(keys + start_size, stop, stop_size)
    item = &memtable.tombstones[count]
    item.start = keys
    item.start_size = <uint32_t> start_size
    item.stop = keys + start_size
    item.stop_size = <uint32_t> stop_size
    item.ts = ts
    store_u32(&memtable.tombstone_count, count + 1)
    store_ptr(<void **> &memtable.tombstone_index,
              tombstone_index_extend(memtable.tombstone_index, memtable.tombstones, count + 1))
    _widen_ts_range(memtable, ts)
    return OK


cdef int memtable_find_tombstones(Memtable *memtable, TombstoneSearch *search) noexcept nogil:
    cdef TombstoneIndex *index = <TombstoneIndex *> load_ptr(<void **> &memtable.tombstone_index)
    cdef uint32_t count = load_u32(&memtable.tombstone_count)
    return tombstones_find(index, <RangeTombstone *> load_ptr(<void **> &memtable.tombstones), count, search)


# ---- point reads

cdef void memtable_prefetch(Memtable *memtable, uint64_t hash_value) noexcept nogil:
    prefetch(slot_of(memtable, hash_value))


cdef int memtable_get(Memtable *memtable, const char *key, size_t key_size, uint64_t hash_value,
                      uint64_t snapshot, VersionRef *out) noexcept nogil:
    cdef const Node *node = _find(memtable, load_u64(slot_of(memtable, hash_value)), key, key_size, hash_value)
    cdef const Version *version
    cdef uint32_t link, line
    if node == NULL:
        return 0
    link = load_u32(&node.newest)
    for line in range(1, VALUE_LINES):
        prefetch(<const char *> version_at(memtable.arena, link) + line * LINE_BYTES)
    link = version_visible(memtable.arena, link, snapshot)
    if link == 0:
        return 0
    version = version_at(memtable.arena, link)
    out.kind = version_kind(version)
    out.ts = version.ts
    out.value = <const char *> (version + 1)
    out.value_size = version.value_size
    return 1


# ---- ordering

# _search() for _link(), with its splice in `before`. Keys that come in order belong near the node that was linked last,
# so the search starts there, climbs a few levels and descends again.
cdef inline uint32_t _search_near(const Memtable *memtable, const char *key, size_t key_size,
                                  uint32_t *before) noexcept nogil:
    cdef int level = 0
    cdef uint32_t after
    if memtable.last == 0 or not node_precedes(node_at(memtable.arena, memtable.last), key, key_size):
        return _search(memtable, key, key_size, before)
    while level <= NEAR_LEVELS and level < <int> memtable.height:
        after = relaxed_u32(&node_at(memtable.arena, before[level]).next[level])
        if after == 0 or not node_precedes(node_at(memtable.arena, after), key, key_size):
            return after if level == 0 else _search_from(memtable, before[level - 1], level - 1, key, key_size, before)
        level += 1
    return _search(memtable, key, key_size, before)


# Puts the node into the skip list.
cdef inline void _link(Memtable *memtable, Node *node, uint32_t link) noexcept nogil:
    cdef uint32_t *before = memtable.splice
    cdef uint32_t height = node_height(node)
    cdef uint32_t level
    cdef Node *neighbour
    _search_near(memtable, node_key(node), node_key_size(node), before)
    if height > memtable.height:
        for level in range(memtable.height, height):
            before[level] = memtable.head
        store_u32(&memtable.height, height)      # a reader that sees it early finds the head's links empty
    for level in range(height):      # bottom up: a reader that arrives on a level follows that link or a lower one
        neighbour = node_at(memtable.arena, before[level])
        set_relaxed_u32(&node.next[level], relaxed_u32(&neighbour.next[level]))
        store_u32(&neighbour.next[level], link)
        before[level] = link
    memtable.last = link


# Links a chain of `count` arrivals, oldest first. Without memory for a sort that only takes longer.
cdef void _link_chain(Memtable *memtable, uint32_t link, size_t count) noexcept nogil:
    cdef uint32_t *links = <uint32_t *> malloc(count * sizeof(uint32_t)) if count >= FEWEST_SORTED else NULL
    cdef uint32_t following
    cdef size_t i
    if links != NULL and sort_nodes(memtable.arena, link, count, links):
        for i in range(count):
            prefetch(node_at(memtable.arena, links[min(i + 16, count - 1)]))
            _link(memtable, node_at(memtable.arena, links[i]), links[i])
    else:
        for i in range(count):
            following = node_at(memtable.arena, link).next[0]
            _link(memtable, node_at(memtable.arena, link), link)
            link = following
    free(links)


cdef void memtable_order(Memtable *memtable) noexcept nogil:
    cdef uint32_t newest = load_u32(&memtable.arrived), link, chain, older
    cdef size_t count
    if load_u32(&memtable.linked) >= newest:     # a newer node has a larger offset
        return
    mutex_lock(&memtable.order_mutex)
    link = newest = load_u32(&memtable.arrived)
    while link != memtable.linked:
        chain = count = 0
        while link != memtable.linked and count < MOST_SORTED:   # turns the chain round: nobody else reads it
            older = node_at(memtable.arena, link).next[0]
            prefetch(<char *> node_at(memtable.arena, link) - 8 * WRITE_AHEAD_BYTES)
            node_at(memtable.arena, link).next[0] = chain
            chain, link, count = link, older, count + 1
        _link_chain(memtable, chain, count)
    store_u32(&memtable.linked, newest)
    mutex_unlock(&memtable.order_mutex)


# ---- cursors

cdef struct NodeCursor:
    Cursor base                      # first, so that a NodeCursor is a Cursor
    Memtable *memtable
    uint32_t current                 # the node; 0: on no entry
    uint32_t version
    uint32_t before[MEMTABLE_MAX_HEIGHT]     # of the last backward search; 0 above the levels that it passed
    uint32_t steps                   # forward since the last seek
    uint32_t ahead[PREFETCHERS]      # the node that each reads next; 0: it needs a stretch
    uint32_t stretch                 # the first node of the next stretch; 0: there is none

cdef NodeCursor _blank_cursor        # zeros: calloc would pass by malloc's cache of small blocks


# Positions the cursor on a version of a node; node 0 is the end.
cdef inline int _show(NodeCursor *cursor, uint32_t current, uint32_t link) noexcept nogil:
    cdef const Node *node
    cdef const Version *version
    cursor.current = current
    if current == 0:
        return 0
    node = node_at(cursor.memtable.arena, current)
    version = version_at(cursor.memtable.arena, link)
    cursor.version = link
    cursor.base.key = node_key(node)
    cursor.base.key_size = <uint32_t> node_key_size(node)
    cursor.base.value = <const char *> (version + 1)
    cursor.base.value_size = version.value_size
    cursor.base.ts = version.ts
    cursor.base.kind = version_kind(version)
    return 1


cdef inline int _show_newest(NodeCursor *cursor, uint32_t current) noexcept nogil:
    return _show(cursor, current, load_u32(&node_at(cursor.memtable.arena, current).newest) if current else 0)


# For backward moves: `current` may be the head, which is not an entry.
cdef inline int _show_oldest(NodeCursor *cursor, uint32_t current) noexcept nogil:
    if current == cursor.memtable.head:
        return _show(cursor, 0, 0)
    return _show(cursor, current, version_oldest(cursor.memtable.arena,
                                                 load_u32(&node_at(cursor.memtable.arena, current).newest)))


cdef int _seek_first(Cursor *self) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> self
    memtable_order(cursor.memtable)
    cursor.steps = 0
    return _show_newest(cursor, load_u32(&node_at(cursor.memtable.arena, cursor.memtable.head).next[0]))


# Returns the head if the memtable is empty.
cdef uint32_t _last_node(const Memtable *memtable) noexcept nogil:
    cdef uint32_t current = memtable.head, link
    cdef int level = <int> load_u32(&memtable.height) - 1
    while level >= 0:
        link = load_u32(&node_at(memtable.arena, current).next[level])
        if link:
            current = link
        else:
            level -= 1
    return current


cdef int _seek_last(Cursor *self) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> self
    memtable_order(cursor.memtable)
    return _show_oldest(cursor, _last_node(cursor.memtable))


cdef int _seek(Cursor *self, const char *key, size_t key_size) noexcept nogil:
    cdef uint32_t before[MEMTABLE_MAX_HEIGHT]
    cdef NodeCursor *cursor = <NodeCursor *> self
    memtable_order(cursor.memtable)
    cursor.steps = 0
    return _show_newest(cursor, _search(cursor.memtable, key, key_size, before))


cdef int _seek_before(Cursor *self, const char *key, size_t key_size) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> self
    memtable_order(cursor.memtable)
    _search(cursor.memtable, key, key_size, cursor.before)
    return _show_oldest(cursor, cursor.before[0])


# If the last backward search ended at this node, the next begins at the nearest other node on its path, which is a few
# steps away. Nodes are never removed, so that one still precedes the key.
cdef int _previous_key(NodeCursor *cursor) noexcept nogil:
    cdef uint32_t *before = cursor.before
    cdef int level = 0
    while level < MEMTABLE_MAX_HEIGHT and before[level] == cursor.current:
        level += 1
    if level == 0 or level == MEMTABLE_MAX_HEIGHT or before[level] == 0:
        return _seek_before(&cursor.base, cursor.base.key, cursor.base.key_size)
    _search_from(cursor.memtable, before[level], level, cursor.base.key, cursor.base.key_size, before)
    return _show_oldest(cursor, before[0])


# Keys that came in no order lie anywhere in the arena, so each step of a scan would wait for memory, and only the node
# that it waits for tells the next. Prefetchers walk different stretches ahead in turns, so that these waits overlap.
cdef inline void _prefetch_step(NodeCursor *cursor) noexcept nogil:
    cdef const char *arena = cursor.memtable.arena
    cdef uint32_t *ahead = &cursor.ahead[cursor.steps % PREFETCHERS]
    cdef const Node *node = node_at(arena, ahead[0])
    if ahead[0] == 0 or node_height(node) > PREFETCH_LEVEL:
        if cursor.stretch == 0:
            return
        node = node_at(arena, cursor.stretch)
        cursor.stretch = load_u32(&node.next[<int> PREFETCH_LEVEL])
        prefetch(node_at(arena, cursor.stretch))
    ahead[0] = load_u32(&node.next[0])
    prefetch(node_at(arena, ahead[0]))
    prefetch(version_at(arena, relaxed_u32(&node.newest)))


# It searches from the top, since a node that is reached on a lower level may not have its link of that level yet.
cdef void _begin_prefetching(NodeCursor *cursor) noexcept nogil:
    cdef uint32_t before[MEMTABLE_MAX_HEIGHT]
    cdef uint32_t link
    before[<int> PREFETCH_LEVEL] = 0    # it stays so if no node is that high
    _search(cursor.memtable, cursor.base.key, cursor.base.key_size, before)
    link = before[<int> PREFETCH_LEVEL]
    for _ in range(PREFETCH_LEAD):
        link = load_u32(&node_at(cursor.memtable.arena, link).next[<int> PREFETCH_LEVEL]) if link else 0
    cursor.stretch = link
    memset(cursor.ahead, 0, sizeof(cursor.ahead))


cdef int _next_key(Cursor *self) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> self
    cdef const char *arena = cursor.memtable.arena
    cdef const Node *node
    cdef uint32_t link
    if cursor.current == 0:
        return 0
    link = load_u32(&node_at(arena, cursor.current).next[0])
    cursor.steps += 1
    if cursor.steps >= PREFETCH_AFTER:
        if cursor.steps > PREFETCH_AFTER:
            _prefetch_step(cursor)
        elif link - cursor.current < NEAR_LINKS:     # the keys came in order, which the processor foresees
            cursor.steps = 0
        else:
            _begin_prefetching(cursor)
    if link:                         # two steps ahead: a node, and the version of the node before it
        node = node_at(arena, relaxed_u32(&node_at(arena, link).next[0]))
        prefetch(version_at(arena, relaxed_u32(&node.newest)))
        prefetch(node_at(arena, relaxed_u32(&node.next[0])))
    return _show_newest(cursor, link)


cdef int _next(Cursor *self) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> self
    cdef uint32_t older
    if cursor.current == 0:
        return 0
    older = version_older(cursor.memtable.arena, cursor.version)
    return _show(cursor, cursor.current, older) if older else _next_key(self)


# Links only lead to older versions and later keys, so this searches from the newest version or from an earlier key.
cdef int _previous(Cursor *self) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> self
    cdef const char *arena = cursor.memtable.arena
    cdef uint32_t newest
    if cursor.current == 0:
        return 0
    newest = load_u32(&node_at(arena, cursor.current).newest)
    if version_at(arena, newest).ts <= self.ts:
        return _previous_key(cursor)
    return _show(cursor, cursor.current, version_above(arena, newest, self.ts))


cdef void _free(Cursor *self) noexcept nogil:
    memtable_release((<NodeCursor *> self).memtable)
    free(self)
    count_death(MEMTABLE_CURSOR)


cdef Cursor *memtable_cursor(Memtable *memtable) noexcept nogil:
    cdef NodeCursor *cursor = <NodeCursor *> malloc(sizeof(NodeCursor))
    if cursor == NULL:
        return NULL
    cursor[0] = _blank_cursor
    cursor.memtable = memtable_retain(memtable)
    cursor.base.seek_first = _seek_first
    cursor.base.seek_last = _seek_last
    cursor.base.seek = _seek
    cursor.base.seek_before = _seek_before
    cursor.base.next = _next
    cursor.base.next_key = _next_key
    cursor.base.previous = _previous
    cursor.base.free = _free
    count_birth(MEMTABLE_CURSOR)
    return &cursor.base


# ---- Python interface

@cython.final
cdef class MemtableHandle:
    """A memtable seen from Python: for inspection and tests. One thread may write, any number may read."""

    def __cinit__(self, uint64_t capacity):
        self.memtable = memtable_new(capacity)
        if self.memtable == NULL:
            raise MemoryError

    def __init__(self, uint64_t capacity):
        """An empty memtable with an arena of `capacity` bytes (at least 4 KiB)."""

    def __dealloc__(self):
        memtable_release(self.memtable)

    @staticmethod
    cdef MemtableHandle wrap(Memtable *memtable):
        cdef MemtableHandle handle = MemtableHandle.__new__(MemtableHandle, MEMTABLE_MIN_CAPACITY)
        memtable_release(handle.memtable)
        handle.memtable = memtable_retain(memtable)
        return handle

    def is_shared(self):
        """Whether anything else refers to the memtable: a view, perhaps one that only a scan still holds."""
        return relaxed_u32(&self.memtable.references) > 1

    @property
    def first_value_file(self):
        """The smallest number of a value file that it points into; the largest possible number if there is none."""
        return self.memtable.first_value_file

    def insert(self, bytes key not None, uint64_t ts, int kind, bytes value not None):
        """Add a version; LimitExceeded when the arena is full."""
        cdef uint64_t hash_value = key_hash(<const char *> key, len(key))
        cdef int status = memtable_insert(self.memtable, key, len(key), hash_value, ts, kind, value, len(value))
        if status < 0:
            raise_status(status)

    def add_tombstone(self, bytes start not None, bytes stop not None, uint64_t ts):
        """Add a range tombstone over [start, stop)."""
        cdef int status = memtable_add_tombstone(self.memtable, start, len(start), stop, len(stop), ts)
        if status < 0:
            raise_status(status)

    def get(self, bytes key not None, uint64_t snapshot):
        """(kind, ts, value) of the newest version not after `snapshot`, or None."""
        cdef VersionRef version
        if not memtable_get(self.memtable, key, len(key), key_hash(<const char *> key, len(key)), snapshot, &version):
            return None
        return version.kind, version.ts, version.value[:version.value_size]

    def scan(self, bytes start=None, bint reverse=False):
        """All (key, ts, kind, value) from the first key >= `start`; reversed: from the last key < `start`."""
        cdef Cursor *cursor = memtable_cursor(self.memtable)
        cdef int status
        if cursor == NULL:
            raise MemoryError
        if start is None:
            status = cursor.seek_last(cursor) if reverse else cursor.seek_first(cursor)
        elif reverse:
            status = cursor.seek_before(cursor, start, len(start))
        else:
            status = cursor.seek(cursor, start, len(start))
        entries = []
        try:
            while status == 1:
                entries.append((cursor.key[:cursor.key_size], cursor.ts, cursor.kind, cursor.value[:cursor.value_size]))
                status = cursor.previous(cursor) if reverse else cursor.next(cursor)
        finally:
            cursor.free(cursor)
        return entries

    @property
    def entry_count(self):
        """Versions inserted (a repeated (key, ts) counts each time)."""
        return load_u64(&self.memtable.entry_count)

    @property
    def used(self):
        """Bytes of the arena handed out, hash table included."""
        return load_u64(&self.memtable.used)

    @property
    def capacity(self):
        """Bytes of the arena."""
        return self.memtable.capacity

    @property
    def timestamps(self):
        """(smallest, largest) timestamp of all versions and tombstones, or None."""
        if self.memtable.min_ts > self.memtable.max_ts:
            return None
        return self.memtable.min_ts, load_u64(&self.memtable.max_ts)

    @property
    def tombstones(self):
        """All range tombstones as (start, stop, ts), oldest first."""
        cdef uint32_t count = load_u32(&self.memtable.tombstone_count)
        cdef RangeTombstone *items = <RangeTombstone *> load_ptr(<void **> &self.memtable.tombstones)
        return [(items[i].start[:items[i].start_size], items[i].stop[:items[i].stop_size], items[i].ts)
                for i in range(count)]


def entry_bytes(size_t key_size, size_t value_size):
    """Upper bound of the arena bytes an entry takes."""
    return memtable_entry_bytes(key_size, value_size)
