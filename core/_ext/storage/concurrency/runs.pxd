# Runs: sorted files to which a transaction spills the writes that exceed its memory. Their timestamps are the sequence
# numbers of the write set (write_set.pxd).
#
#   write set, full --> 000...1.run   seq    1 ..  90000    \
#                       000...2.run   seq 90001 .. 180000     > eight of one size become one
#                       ...                                 /
#   commit:  all of them, merged with what is in memory, become tables of the database (ingest.pyx)
#
# File names are unique across processes and time. The next open removes the files of a killed program.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.cursors cimport Cursor, VersionRef
from phantomdb.core._ext.storage.disk cimport FileSystemHandle
from phantomdb.core._ext.storage cimport OwnedBytes
from phantomdb.core._ext.storage.sstable cimport Table, TableCache

cdef struct RunFolder:               # where an engine's transactions keep their runs; constant
    FileSystemHandle *fs
    TableCache *tables
    const char *path

cdef struct Run:
    Table *table                     # one reference
    uint64_t first                   # sequence numbers
    uint64_t last
    uint32_t rank                    # how often it was merged

cdef struct Runs:
    Run *runs                        # oldest first
    size_t count
    size_t capacity
    OwnedBytes value                 # the value that runs_get found

cdef void runs_free(Runs *runs) noexcept nogil                          # frees its contents, not the struct
# Writes all entries of `source`, which the caller keeps. After a failure nothing is added.
cdef int runs_add(Runs *runs, const RunFolder *folder, Cursor *source, uint32_t rank) noexcept nogil
# 1: the newest version up to `newest` of this key is in `out`, borrowed until the next call.
cdef int runs_get(Runs *runs, const char *key, size_t key_size, uint64_t hash_value, uint64_t newest,
                  VersionRef *out) noexcept nogil
# A cursor over all runs and `memory`, which it takes over even if it fails. It outlives the runs.
cdef int runs_cursor(const Runs *runs, Cursor *memory, Cursor **out) noexcept nogil
# Drops the runs whose sequence numbers are all after `mark`.
cdef void runs_rollback(Runs *runs, uint64_t mark) noexcept nogil
# Merges runs of the same rank once there are enough of them.
cdef int runs_join(Runs *runs, const RunFolder *folder) noexcept nogil

cdef inline uint64_t runs_last(const Runs *runs) noexcept nogil:
    cdef uint64_t last = 0
    cdef size_t i
    for i in range(runs.count):
        last = max(last, runs.runs[i].last)
    return last
