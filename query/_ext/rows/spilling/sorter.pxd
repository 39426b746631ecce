# A sort that spills; see sorter.pyx.
cimport cython


@cython.final
cdef class Sorter(Holding):
    cdef list directions             # (is_descending, nulls_first) of each key
    cdef list rows
    cdef list columns                # one list for each key: a list for each row would keep the garbage collector busy
    cdef Spool spool                 # (keys, row) of the runs; None: there are none
    cdef list ends                   # of the runs
    cpdef int add(self, list keys, object row) except -1
    # Drops all but the first `count` of the rows in memory, and returns the first key of the last of these.
    cdef object keep_first(self, Py_ssize_t count)
    # The rows in order. It may be a list, which is counted as long as the sorter lives.
    cdef object finished(self)
    cdef list order(self)
    cdef int write_run(self) except -1

# Whether one list of keys comes before another.
cdef bint precedes(list one, list other, list directions) except -1
