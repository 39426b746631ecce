"""Commits rebuilt from their versions, for the change feed where the log does not have them.

MVCC keeps each write, deletes included, under its commit's timestamp until garbage collection. The versions lie in key
order, so one commit can be read as a stream, and several are grouped by timestamp in memory: a *window* of them for
each pass over the newer tables.
"""
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdlib cimport free, malloc

from phantomdb.core._ext.codec cimport PREFIX_BYTES
from phantomdb.core._ext.storage cimport guard_enter, guard_exit
from phantomdb.core._ext.storage.cursors cimport (WANTS_ALL, Cursor, TombstoneSearch, compare_keys, merge_cursor,
                                                  tombstone_search)
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE
from phantomdb.core._ext.storage.tree cimport (View, view_find_tombstones, view_release, view_retain, view_source_limit,
                                               view_sources)
from phantomdb.core._ext.support cimport FEED_LOST, NO_MEMORY, NO_OFFSET, fail, load_ptr, load_u64, raise_status

cdef enum:
    CHANGE_BYTES = 300               # approximate memory of a change, besides its key and value
    BATCH_BYTES = 400                # of a commit in a window, besides its changes
    READAHEAD_BYTES = 128 << 10

WINDOW_BYTES = 64 << 20


@cython.final
@cython.no_gc_clear                  # __dealloc__ needs the engine, even in a garbage cycle
cdef class Versions:
    cdef Engine engine
    cdef View *view
    cdef Cursor *merged
    cdef bytes start, stop
    cdef uint64_t after, until

    def __cinit__(self, Engine engine not None, bytes start not None, bytes stop not None, uint64_t after,
                  uint64_t until):
        cdef uint32_t token = guard_enter(engine.guard)
        cdef int status = engine.check_usable()
        if status == 0:
            self.view = view_retain(<View *> load_ptr(<void **> &engine.view))
        guard_exit(engine.guard, token)
        self.engine, self.start, self.stop, self.after, self.until = engine, start, stop, after, until
        # The floor is loaded after the view, so it covers every compaction that the view reflects.
        if status == 0 and after < load_u64(&engine.gc_floor_ts):
            status = fail(FEED_LOST, NULL, NULL, <uint64_t> NO_OFFSET)
        if status < 0:
            raise_status(status)

    def __dealloc__(self):
        if self.merged != NULL:
            self.merged.free(self.merged)
        if self.view != NULL:
            view_release(self.view)

    cpdef list range_deletes(self):
        cdef TombstoneSearch search = tombstone_search(NULL, 0, NULL, 0, 0, 0, WANTS_ALL)
        cdef int status
        search.after, search.snapshot = self.after, self.until
        try:
            if (status := view_find_tombstones(self.view, &search)) < 0:
                raise_status(status)
            return [(search.found[i].ts, (search.found[i].start[PREFIX_BYTES:search.found[i].start_size], None,
                                          search.found[i].stop[PREFIX_BYTES:search.found[i].stop_size]))
                    for i in reversed(range(search.count)) if <uint8_t> search.found[i].start[0] == self.start[0]]
        finally:
            free(search.found)

    cdef int begin(self, const char *start, size_t start_size, const char *stop, size_t stop_size) noexcept nogil:
        cdef Cursor **sources = <Cursor **> malloc((view_source_limit(self.view) + 1) * sizeof(Cursor *))
        cdef int status = NO_MEMORY
        if sources != NULL:
            status = view_sources(self.view, start, start_size, stop, stop_size, self.after + 1, 0, READAHEAD_BYTES,
                                  sources)
        if status >= 0:
            self.merged = merge_cursor(sources, status)
            status = NO_MEMORY if self.merged == NULL else self.merged.seek(self.merged, start, start_size)
        free(sources)
        return status

    cdef bint advance(self) except -1:
        """Moves `merged` to the next version. After False it must not be called again."""
        cdef const char *start = self.start
        cdef const char *stop = self.stop
        cdef size_t start_size = len(self.start), stop_size = len(self.stop)
        cdef int status
        with nogil:
            status = self.merged.next(self.merged) if self.merged else self.begin(start, start_size, stop, stop_size)
            while status == 1:
                if compare_keys(self.merged.key, self.merged.key_size, stop, stop_size) >= 0:
                    status = 0
                elif self.after < self.merged.ts <= self.until:
                    break
                else:
                    status = self.merged.next(self.merged)
        if status < 0:
            raise_status(status)
        return status

    cdef tuple write(self):
        cdef Cursor *at = self.merged
        value = None if at.kind == KIND_DELETE else load_value(self.engine, at.kind, at.value, at.value_size)
        return at.key[PREFIX_BYTES:at.key_size], value, None

    def take(self, uint64_t bytes_max):
        cdef list writes = []
        cdef uint64_t size = 0
        while self.advance():
            if size > bytes_max:
                return writes, self.merged.key[:self.merged.key_size]
            writes.append(write := self.write())
            size += change_bytes(write)
        return writes, None

    def window(self, double share=1, new_batch=list, uint64_t whole_bytes=<uint64_t> -1):
        cdef dict batches = {}, sizes = {}
        cdef uint64_t size = 0, window_bytes = WINDOW_BYTES * share
        for ts, write in self.range_deletes():      # first in its batch, so that the batch's own writes survive it
            if ts not in batches:
                batches[ts], sizes[ts] = new_batch(), 0
            batches[ts].append(write)
        while self.advance():
            if (ts := self.merged.ts) not in batches:
                batches[ts], sizes[ts] = new_batch(), BATCH_BYTES
                size += BATCH_BYTES
            elif batches[ts] is None:
                continue
            batches[ts].append(write := self.write())
            sizes[ts] += change_bytes(write)
            size += change_bytes(write)
            if sizes[ts] > whole_bytes:
                size -= <uint64_t> sizes[ts]
                batches[ts], sizes[ts] = None, 0
            if size > window_bytes and len(batches) > 1:
                kept = sorted(batches)
                while len(kept) > 1 and size > window_bytes // 4 * 3:
                    del batches[kept[len(kept) - 1]]
                    size -= <uint64_t> sizes.pop(kept.pop())
                self.until = kept.pop()
        return self.until, sorted(batches.items())


cdef inline uint64_t change_bytes(tuple write) except 0:
    return CHANGE_BYTES + PREFIX_BYTES + len(<bytes> write[0]) + (0 if write[1] is None else len(<bytes> write[1]))
