"""Sorted files to which a transaction spills the writes that exceed its memory. They are read like tables.

A run is written once, from a cursor in key order, and never changed. A key may have versions in several runs; the one
with the highest sequence number wins. Eight runs of one rank are merged into one of the next, so that ten gigabytes are
a few dozen files, and each write is copied a few times at most. A long run has several files, since a writer holds
all keys of its file. The number of a file's table is its place in the run.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdio cimport snprintf
from libc.stdlib cimport free, malloc, realloc
from libc.string cimport strlen

from phantomdb.core._ext.storage.cursors cimport Cursor, VersionRef, compare_keys, merge_cursor
from phantomdb.core._ext.storage.disk cimport fs_unlink
from phantomdb.core._ext.storage cimport guard_enter, guard_exit, key_hash, owned_set
from phantomdb.core._ext.support cimport NO_MEMORY, NO_OFFSET, OK, add_u64, fail, monotonic_ns
from phantomdb.core._ext.storage.sstable cimport (SstWriter, Table, TableOptions, TableSummary, own_table_cursor,
                                                  sst_writer_add, sst_writer_finish, sst_writer_free, sst_writer_open,
                                                  sst_writer_size, table_get, table_new, table_release)

cdef extern from "<unistd.h>" nogil:
    int getpid()

cdef enum:
    RUN_BLOCK_BYTES = 16384
    RUN_READAHEAD_BYTES = 131072
    JOINED_RUNS = 8

cdef uint64_t MAX_FILE_BYTES = <uint64_t> 1 << 30
cdef uint64_t file_keys = 1 << 19                            # at most
cdef uint64_t _run_count = 0                                 # atomic; runs created by this process

ctypedef struct Name:
    uint64_t pid
    uint64_t time
    uint64_t number


def set_file_keys(uint64_t count):
    global file_keys
    before, file_keys = file_keys, count
    return before


cdef int _no_memory_for_runs() noexcept nogil:
    return fail(NO_MEMORY, "writes on disk", NULL, <uint64_t> NO_OFFSET)


cdef void runs_free(Runs *runs) noexcept nogil:
    cdef size_t i
    for i in range(runs.count):
        table_release(runs.runs[i].table)
    free(runs.runs)
    free(runs.value.data)
    runs.runs, runs.count, runs.capacity, runs.value.data = NULL, 0, 0, NULL


cdef char *_new_path(const RunFolder *folder) noexcept nogil:
    """The name follows core/storage/file_names.py."""
    cdef size_t size = strlen(folder.path) + 32
    cdef char *path = <char *> malloc(size)
    cdef Name name
    if path != NULL:
        name.pid, name.time, name.number = <uint64_t> getpid(), monotonic_ns(), add_u64(&_run_count, 1)
        snprintf(path, size, "%s/0%011llu.run", folder.path,
                 <unsigned long long> (key_hash(<const char *> &name, sizeof(Name)) % <uint64_t> 100000000000))
    return path


# Writes from the source's position until its end, or until the file is full. `moved`: the result of its last move.
cdef int _write_file(const RunFolder *folder, Cursor *source, int *moved, size_t place, Run *run) noexcept nogil:
    cdef TableOptions options
    cdef SstWriter *writer = NULL
    cdef TableSummary summary
    cdef char *path = _new_path(folder)
    cdef int status
    if path == NULL:
        return _no_memory_for_runs()
    options.block_bytes, options.compress = RUN_BLOCK_BYTES, False
    status = sst_writer_open(folder.fs, path, &options, &writer)
    if status == OK:
        writer.is_temporary = True
    while (status >= 0 and moved[0] == 1 and writer.summary.key_count < file_keys
           and sst_writer_size(writer) < MAX_FILE_BYTES):
        status = sst_writer_add(writer, source.key, source.key_size, source.ts, source.kind, source.value,
                                source.value_size)
        if status >= 0:
            moved[0] = source.next(source)
            status = min(moved[0], 0)
    if status >= 0:
        status = sst_writer_finish(writer, &summary)
    if status >= 0:
        run.first, run.last = summary.min_ts, summary.max_ts
        status = table_new(folder.tables, path, place, summary.file_size, summary.entry_count, summary.min_ts,
                           summary.max_ts, summary.smallest, summary.smallest_size, summary.largest,
                           summary.largest_size, 0, &run.table)
    if status >= 0:
        run.table.delete_on_free = True
    elif writer != NULL:
        fs_unlink(folder.fs, path)
    sst_writer_free(writer)
    free(path)
    return status


cdef int runs_add(Runs *runs, const RunFolder *folder, Cursor *source, uint32_t rank) noexcept nogil:
    cdef size_t before = runs.count, capacity
    cdef Run *grown
    cdef int moved = source.seek_first(source), status = min(moved, 0)
    while moved == 1 and status >= 0:
        if runs.count == runs.capacity:
            capacity = 2 * runs.capacity + 8
            grown = <Run *> realloc(runs.runs, capacity * sizeof(Run))
            if grown == NULL:
                status = _no_memory_for_runs()
                break
            runs.runs, runs.capacity = grown, capacity
        status = _write_file(folder, source, &moved, runs.count - before, &runs.runs[runs.count])
        if status >= 0:
            runs.runs[runs.count].rank = rank
            runs.count += 1
    while status < 0 and runs.count > before:
        runs.count -= 1
        table_release(runs.runs[runs.count].table)
    return status


cdef int runs_get(Runs *runs, const char *key, size_t key_size, uint64_t hash_value, uint64_t newest,
                  VersionRef *out) noexcept nogil:
    cdef Table *table
    cdef VersionRef version
    cdef uint64_t best = 0
    cdef size_t i = runs.count
    cdef uint32_t token
    cdef int status
    while i:
        i -= 1
        table = runs.runs[i].table
        if (table.min_ts > newest or table.max_ts <= best
                or compare_keys(key, key_size, table.smallest, table.smallest_size) < 0
                or compare_keys(key, key_size, table.largest, table.largest_size) > 0):
            continue
        token = guard_enter(table.owner.guard)
        status = table_get(table, key, key_size, hash_value, newest, True, &version)
        if status == 1 and version.ts > best:
            best, out[0] = version.ts, version
            status = owned_set(&runs.value, version.value, version.value_size)
            out.value = runs.value.data
        guard_exit(table.owner.guard, token)
        if status < 0:
            return status
    return best != 0


cdef int runs_cursor(const Runs *runs, Cursor *memory, Cursor **out) noexcept nogil:
    cdef Cursor **sources = <Cursor **> malloc((runs.count + 1) * sizeof(Cursor *))
    cdef size_t i, count = 0
    if sources == NULL:
        if memory != NULL:
            memory.free(memory)
        return _no_memory_for_runs()
    if memory != NULL:
        sources[0], count = memory, 1
    for i in range(runs.count):
        sources[count + i] = own_table_cursor(runs.runs[runs.count - 1 - i].table, RUN_READAHEAD_BYTES)
    out[0] = merge_cursor(sources, count + runs.count)                   # it takes them over
    free(sources)
    return OK if out[0] != NULL else _no_memory_for_runs()


# ---- fewer runs

cdef void runs_rollback(Runs *runs, uint64_t mark) noexcept nogil:
    cdef size_t i, count = 0
    for i in range(runs.count):
        if runs.runs[i].first > mark:
            table_release(runs.runs[i].table)
        else:
            runs.runs[count] = runs.runs[i]
            count += 1
    runs.count = count


cdef int runs_join(Runs *runs, const RunFolder *folder) noexcept nogil:
    cdef Runs tail
    cdef Cursor *source = NULL
    cdef size_t first = runs.count, run_count = 0, i
    cdef uint32_t rank
    cdef int status
    if runs.count == 0:
        return OK
    rank = runs.runs[runs.count - 1].rank
    while first and runs.runs[first - 1].rank == rank:
        first -= 1
        run_count += runs.runs[first].table.number == 0
    if run_count < JOINED_RUNS:
        return OK
    tail.runs, tail.count, tail.capacity = &runs.runs[first], runs.count - first, 0
    status = runs_cursor(&tail, NULL, &source)
    if status < 0:
        return status
    status = runs_add(runs, folder, source, rank + 1)        # appends the result; may move the array
    source.free(source)
    if status < 0:
        return status
    for i in range(tail.count):
        table_release(runs.runs[first + i].table)
    for i in range(first + tail.count, runs.count):
        runs.runs[i - tail.count] = runs.runs[i]
    runs.count -= tail.count
    return runs_join(runs, folder)
