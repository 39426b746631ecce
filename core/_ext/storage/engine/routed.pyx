"""Where the engine leaves for other nodes (routed.pxd).

A page is a batch of puts (batch.pxd) in the order of its scan; an empty page ends the scan.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, realloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage cimport RULES_PREFIX, Operation, guard_enter, guard_exit, operation_get
from phantomdb.core._ext.storage.sstable cimport KIND_PUT, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.cursors cimport KEY_SLACK_BYTES, compare_keys
from phantomdb.core._ext.storage.concurrency cimport (read_set_key, read_set_key_count, read_set_range,
                                                      read_set_range_count)
from phantomdb.core._ext.support cimport CORRUPTION, INVALID, NO_MEMORY, NO_OFFSET, RAISED, fail, raise_status
from phantomdb.core._ext.support import keep_raised

cdef struct Pages:
    Cursor cursor                    # first: a pointer to it is a pointer to the whole
    void *engine
    void *fetch
    uint32_t *token
    char *page
    const char *next                 # row of the page
    const char *end
    bint has_ended


cdef bint routes_commit(Engine engine, uint64_t term, const ReadSet *reads, const char *payload,
                        size_t size) noexcept nogil:
    cdef const char *end = payload + size
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t hash_prefix
    cdef Operation operation
    if engine.has_router and engine.quorum != NULL and term == 0:
        return True
    if not engine.has_rules:
        return False
    while payload != end:
        payload = operation_get(payload, end, &operation)
        if operation.key[0] == <char> RULES_PREFIX or (
                routes_range(engine, operation.key, operation.key_size, operation.value, operation.value_size)
                if operation.kind == KIND_RANGE_DELETE else routes_key(engine, operation.key, operation.key_size)):
            return True
    for i in range(read_set_key_count(reads) if reads != NULL else 0):
        read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
        if routes_key(engine, key, key_size):
            return True
    for i in range(read_set_range_count(reads) if reads != NULL else 0):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        if routes_range(engine, key, key_size, stop, stop_size):
            return True
    return False


cdef object routing_of(Engine engine):
    if engine.routing is None:
        raise_status(fail(INVALID, "the rows of a sharded table are in the shards of its cluster, not in this folder "
                          "alone; ask a node of the cluster", NULL, <uint64_t> NO_OFFSET))
    return engine.routing


cdef int _fetch(Pages *pages) noexcept with gil:
    cdef bytes page
    cdef char *copy
    try:
        page = (<object> pages.fetch)()
    except BaseException as error:
        keep_raised(error)
        return RAISED
    copy = <char *> realloc(pages.page, len(page) + KEY_SLACK_BYTES)
    if copy == NULL:
        return fail(NO_MEMORY, "scan", NULL, <uint64_t> NO_OFFSET)
    memcpy(copy, <const char *> page, len(page))
    pages.page, pages.next, pages.end, pages.has_ended = copy, copy, copy + len(page), not page
    return 0


cdef int _fetch_outside_guard(Pages *pages, Engine engine) noexcept nogil:
    cdef int status
    guard_exit(engine.guard, pages.token[0])
    status = _fetch(pages)
    pages.token[0] = guard_enter(engine.guard)
    return status if status < 0 else engine.check_usable()


cdef int _step(Cursor *cursor) noexcept nogil:
    cdef Pages *pages = <Pages *> cursor
    cdef Operation operation
    cdef const char *after
    cdef int status
    if pages.next == pages.end:
        status = 0 if pages.has_ended else _fetch_outside_guard(pages, <Engine> pages.engine)
        if status < 0 or pages.has_ended:
            return status
    after = operation_get(pages.next, pages.end, &operation)
    if after == NULL or operation.kind != KIND_PUT or operation.key_size == 0:
        return fail(CORRUPTION, "another node has sent a malformed page of rows", NULL, <uint64_t> NO_OFFSET)
    pages.next = after
    cursor.key, cursor.key_size = operation.key, operation.key_size
    cursor.value, cursor.value_size = operation.value, operation.value_size
    return 1


cdef int _seek_onwards(Cursor *cursor, const char *key, size_t key_size, bint is_reverse) noexcept nogil:
    """A reader that has no gaps to skip and meets each key once seeks only onwards."""
    cdef int moved = _step(cursor) if cursor.key == NULL or (<Pages *> cursor).has_ended else 1
    while moved == 1 and (compare_keys(cursor.key, cursor.key_size, key, key_size) < 0) != is_reverse:
        moved = _step(cursor)
    return moved


cdef int _seek(Cursor *cursor, const char *key, size_t key_size) noexcept nogil:
    return _seek_onwards(cursor, key, key_size, False)


cdef int _seek_before(Cursor *cursor, const char *key, size_t key_size) noexcept nogil:
    return _seek_onwards(cursor, key, key_size, True)


cdef void _free(Cursor *cursor) noexcept nogil:
    free((<Pages *> cursor).page)
    free(cursor)


cdef Cursor *pages_cursor(Engine engine, uint32_t *token, void *fetch, uint64_t ts) noexcept nogil:
    cdef Pages *pages = <Pages *> calloc(1, sizeof(Pages))
    if pages == NULL:
        return NULL
    pages.engine, pages.fetch, pages.token = <void *> engine, fetch, token
    pages.cursor.ts, pages.cursor.kind = ts, KIND_PUT
    pages.cursor.seek_first = pages.cursor.seek_last = _step
    pages.cursor.next = pages.cursor.next_key = pages.cursor.previous = _step
    pages.cursor.seek, pages.cursor.seek_before, pages.cursor.free = _seek, _seek_before, _free
    return &pages.cursor
