# Where the engine leaves for other nodes: the tests that say when, and cursors over what they answer.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor
from phantomdb.core._ext.storage.concurrency cimport ReadSet
from phantomdb.core._ext.storage cimport Sharding, may_be_sharded, may_reach_groups

cdef inline bint routes_key(Engine engine, const char *key, size_t key_size) noexcept nogil:
    return engine.has_rules and may_be_sharded(<Sharding *> engine.sharding, key, key_size)

cdef inline bint routes_range(Engine engine, const char *start, size_t start_size, const char *stop,
                              size_t stop_size) noexcept nogil:
    return engine.has_rules and may_reach_groups(<Sharding *> engine.sharding, start, start_size, stop, stop_size)

# False if this engine can certainly commit the writes by itself. `term`: as in Validation. `reads` may be NULL.
cdef bint routes_commit(Engine engine, uint64_t term, const ReadSet *reads, const char *payload,
                        size_t size) noexcept nogil
# The engine's Routing (core/storage/sharding/routing.py); raises if it has none.
cdef object routing_of(Engine engine)
# A cursor in one direction over the rows that fetch() returns page by page, all with timestamp `ts`. It moves inside
# the guard, whose token is at `token`, and leaves it while it waits. The caller keeps `fetch` alive. NULL: no memory.
cdef Cursor *pages_cursor(Engine engine, uint32_t *token, void *fetch, uint64_t ts) noexcept nogil
