# The owner's engine: once share() is called, its memtables lie in shared memory, and it keeps the page up to date.
from libc.stdint cimport uint64_t

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.storage.memtable cimport Memtable
from phantomdb.core._ext.support cimport mutex_t
from phantomdb.core._ext.storage.tree cimport View

cdef struct SharedMemtable:
    Memtable *memtable               # of the current view, which has the reference
    uint64_t serial
    int descriptor
    SharedMemtable *next

cdef class SharingEngine(Engine):
    cdef Page *page                  # atomic; NULL: nothing is shared
    cdef readonly int page_descriptor
    # Guards the list, and the exchange of the view. It comes after commit_mutex. Its holder never needs the GIL.
    cdef mutex_t sharing_mutex
    cdef SharedMemtable *shared
    cdef uint64_t last_serial
    cdef int share_memtable(self, Memtable *memtable) noexcept nogil
    cdef int share_memtables(self, const View *view, const View *known) noexcept nogil
    cdef void publish_gaps(self) noexcept nogil
    cdef void adopt_visible(self) noexcept nogil

# Puts a new memtable on another arena, which has its size and is zeroed or already in use.
cdef void move_arena(Memtable *memtable, char *arena) noexcept nogil
