# A memtable's nodes, one for each key, and their versions (memtable.pyx, memtable/sort.pyx).
#
#   node        newest | hash_next | shape | next[height] | key | pad to 8
#   version     ts | value_size | depth_and_kind | value | pad to 8
#   a newer one, with its links before it:    older | jump | ts | ...
#
# Links are offsets in the arena divided by 8, 0 = none. Once reachable, only a node's links change.
#
# The versions of a key are a stack, and `jump` leads from each to one far below it, so that a search takes a
# logarithmic number of steps (Myers, "An applicative random-access stack", Information Processing Letters 1983).
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp

from phantomdb.core._ext.storage.cursors cimport compare_keys

cdef enum:
    NODE_BYTES = 12                  # before the links
    HEIGHT_BITS = 4
    MAX_NODE_KEY_BYTES = (1 << 28) - 1
    VERSION_BYTES = 16               # before the value
    LINKS_BYTES = 8

cdef struct Node:
    uint32_t newest                  # atomic; link of a version
    uint32_t hash_next               # atomic
    uint32_t shape                   # key_size << HEIGHT_BITS | height
    uint32_t next[0]                 # atomic; [height]

cdef struct Version:
    uint64_t ts
    uint32_t value_size
    uint32_t depth_and_kind          # depth << 2 | kind; depth: the number of older versions

cdef struct VersionLinks:            # stored before each version whose depth is not 0
    uint32_t older
    uint32_t jump

cdef inline Node *node_at(const char *arena, uint32_t link) noexcept nogil:
    return <Node *> (arena + (<size_t> link << 3))

cdef inline uint32_t node_height(const Node *node) noexcept nogil:
    return node.shape & ((1 << HEIGHT_BITS) - 1)

cdef inline size_t node_key_size(const Node *node) noexcept nogil:
    return node.shape >> HEIGHT_BITS

cdef inline const char *node_key(const Node *node) noexcept nogil:
    return <const char *> &node.next[node_height(node)]

cdef inline size_t node_bytes(uint32_t height, size_t key_size) noexcept nogil:
    return (NODE_BYTES + 4 * height + key_size + 7) & ~(<size_t> 7)

cdef inline bint node_precedes(const Node *node, const char *key, size_t key_size) noexcept nogil:
    return compare_keys(node_key(node), node_key_size(node), key, key_size) < 0

cdef inline bint node_has_key(const Node *node, const char *key, size_t key_size) noexcept nogil:
    return node_key_size(node) == key_size and memcmp(node_key(node), key, key_size) == 0

cdef inline Version *version_at(const char *arena, uint32_t link) noexcept nogil:
    return <Version *> (arena + (<size_t> link << 3))

cdef inline size_t version_bytes(size_t value_size) noexcept nogil:
    return (VERSION_BYTES + value_size + 7) & ~(<size_t> 7)

cdef inline uint32_t version_depth(const Version *version) noexcept nogil:
    return version.depth_and_kind >> 2

cdef inline int version_kind(const Version *version) noexcept nogil:
    return <int> (version.depth_and_kind & 3)

cdef inline VersionLinks *version_links(const Version *version) noexcept nogil:
    return <VersionLinks *> version - 1

# The next older version; 0: there is none.
cdef inline uint32_t version_older(const char *arena, uint32_t link) noexcept nogil:
    cdef const Version *version = version_at(arena, link)
    return version_links(version).older if version_depth(version) else 0

# A much older version; the oldest jumps to itself.
cdef inline uint32_t version_jump(const char *arena, uint32_t link) noexcept nogil:
    cdef const Version *version = version_at(arena, link)
    return version_links(version).jump if version_depth(version) else link

# The jump target for a version pushed on top of this one.
cdef inline uint32_t version_jump_from_above(const char *arena, uint32_t link) noexcept nogil:
    cdef uint32_t jump = version_jump(arena, link), far = version_jump(arena, jump)
    cdef uint32_t middle = version_depth(version_at(arena, jump))
    if version_depth(version_at(arena, link)) - middle == middle - version_depth(version_at(arena, far)):
        return far
    return link

cdef inline uint32_t version_oldest(const char *arena, uint32_t link) noexcept nogil:
    while version_depth(version_at(arena, link)):
        link = version_jump(arena, link)
    return link

# The newest version that `snapshot` sees, from `link` down; 0: none.
cdef inline uint32_t version_visible(const char *arena, uint32_t link, uint64_t snapshot) noexcept nogil:
    cdef uint32_t jump
    while link and version_at(arena, link).ts > snapshot:
        jump = version_jump(arena, link)
        link = jump if version_at(arena, jump).ts > snapshot and jump != link else version_older(arena, link)
    return link

# The oldest version newer than `ts`, from `link` down. `link` itself must be newer than `ts`.
cdef inline uint32_t version_above(const char *arena, uint32_t link, uint64_t ts) noexcept nogil:
    cdef uint32_t jump, older
    while True:
        jump = version_jump(arena, link)
        older = version_older(arena, link)
        if jump != link and version_at(arena, jump).ts > ts:
            link = jump
        elif older and version_at(arena, older).ts > ts:
            link = older
        else:
            return link
