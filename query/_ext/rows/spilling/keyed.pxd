# Hash tables that spill; see keyed.pyx.
cimport cython
from libc.stdint cimport int64_t, uint32_t


cdef struct Slot:
    uint32_t hash
    uint32_t first                   # the number of an entry, from 1; 0: the slot is free

cdef struct Entry:
    int64_t offset                   # of its bytes, which end where those of the next entry begin
    uint32_t next                    # of the same key, or 0
    uint32_t last                    # in the first entry of a key: its last entry, or its count; in others 0

@cython.final
cdef class DiskTable:
    cdef object claim
    cdef SpillCodec codec
    cdef SpillFile data, slot_file, entry_file
    cdef Slot *slots
    cdef Entry *entries
    cdef size_t slot_count, key_count, entry_count, entry_capacity
    cdef Slot *found                 # the slot at which find() has ended, and the hash that it was for
    cdef uint32_t found_hash
    cdef object found_row            # the first row of the key that it has found
    cdef int add(self, object key, object row) except -1
    cdef object rows_of(self, object key)
    cdef int64_t find(self, object key) except -1
    cdef int64_t insert(self, object key, object row) except -1
    cdef int64_t store(self, object value) except -1
    cdef object load(self, size_t entry)
    cdef int resize(self, size_t slot_count) except -1

@cython.final
cdef class KeyedSpool(Holding):
    cdef dict table
    cdef DiskTable later             # the rows for which there was no room; or None
    cdef int add(self, object key, object row) except -1
    # An iterator over the rows of a key, in the order in which they were added.
    cdef object rows_of(self, object key)

@cython.final
cdef class KeyCounts(Holding):
    cdef dict counts
    cdef DiskTable later             # the keys for which there was no room; or None
    cpdef int64_t add(self, object key) except -1
    cpdef int64_t count(self, object key) except -1
