# The numbers of changed rows; see change_counts.pyx.
cimport cython

@cython.final
cdef class ChangeCount:
    cdef long long rows

@cython.final
cdef class ChangeCounts:
    cdef dict counts
    # The count of a table. It stays the same object, so a statement may keep it and add to it.
    cdef ChangeCount of(self, table)
