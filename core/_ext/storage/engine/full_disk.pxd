# Which writes a store still takes while its disk is full (core/storage/reserve.py): those that remove data.
#
# A DELETE may put keys too, by its triggers, its foreign keys or the counts of an index. So a batch passes unless it
# puts more keys of users than it deletes. The database's own keyspaces do not count.
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint64_t

from phantomdb.core._ext.storage cimport TABLES_PREFIX, Operation, operation_get
from phantomdb.core._ext.support cimport NO_OFFSET, NO_SPACE, fail, load_u32
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_RANGE_DELETE

cdef enum:
    KEY_VALUE_PREFIX = 0x6B          # k: the keyspace of db.kv
    RANGE_DELETE_KEYS = 16           # what a range delete counts for

# What a write adds to the number of the users' keys, at most.
cdef inline int64_t growth_of(int kind, const char *key) noexcept nogil:
    if key[0] != <char> TABLES_PREFIX and key[0] != <char> KEY_VALUE_PREFIX:
        return 0
    if kind == KIND_DELETE and key[0] == <char> TABLES_PREFIX and key[1] & 0x80:     # perhaps only an order mark
        return 0
    return -RANGE_DELETE_KEYS if kind == KIND_RANGE_DELETE else -1 if kind == KIND_DELETE else 1

cdef inline int64_t growth_of_batch(const char *p, size_t size) noexcept nogil:
    cdef const char *end = p + size
    cdef Operation operation
    cdef int64_t growth = 0
    while p != end and (p := operation_get(p, end, &operation)) != NULL:
        growth += growth_of(operation.kind, operation.key)
    return growth

# NO_SPACE if the disk is full, and `growth` is positive.
cdef inline int refuse_growth(Engine engine, int64_t growth) noexcept nogil:
    if growth <= 0 or not load_u32(&engine.is_disk_full):
        return 0
    return fail(NO_SPACE, "the disk is full, and its reserve is for removing data: DELETE, TRUNCATE or DROP something, "
                "or make room by other means; writing then resumes. Removed rows stay for pg_consumers that lag",
                NULL, <uint64_t> NO_OFFSET)

cdef inline int refuse_growing_batch(Engine engine, const char *batch, size_t size) noexcept nogil:
    return refuse_growth(engine, growth_of_batch(batch, size)) if load_u32(&engine.is_disk_full) else 0
