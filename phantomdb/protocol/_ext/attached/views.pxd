# A view on its way from the owner to a worker, which makes its own from it over the same memory and files.
#
#   request    Known*                          the memtables that the worker has
#   answer     Head | partition*               then one descriptor for each memtable that is new to the worker
#   partition  := Counts | (MemtableEntry tombstone*)* | table* | (count table*)*            level 0, then the others
#   table      := TableEntry | smallest | largest | tombstone*
#   tombstone  := TombstoneEntry | start | stop
#
# Range tombstones of a memtable lie outside its arena, so those that the worker lacks travel too.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage cimport Sharding
from phantomdb.core._ext.storage.sstable cimport HeapBuffer
from phantomdb.core._ext.storage.tree cimport View

cdef struct Head:
    uint64_t view_number             # of the page
    uint64_t gc_floor_ts
    Sharding sharding                # for its rules

# The owner's side. Appends the current view to `out`, and to `descriptors` copies (int) that the caller must send and
# close, also after a failure. `view` gets a reference.
cdef int describe_view(SharingEngine engine, const char *known, size_t known_size, HeapBuffer *out,
                       HeapBuffer *descriptors, View **view) noexcept nogil
# The worker's side: the request, and the view of the answer. Descriptors are taken from `socket`.
cdef int list_known(const View *view, HeapBuffer *out) noexcept nogil
cdef int build_view(Engine engine, const char *directory, const char *body, int socket, Head *head,
                    View **out) noexcept nogil
