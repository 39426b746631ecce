# Values as bytes for the files of one collection; see codec.pyx.
cimport cython

from phantomdb.core._ext.codec cimport Buffer

@cython.final
cdef class SpillCodec:
    cdef list kept                   # the objects that stay in memory
    cdef dict kept_numbers           # by their ids
    cdef Buffer out
    cdef dict written                # the numbers of the long texts so far, by their ids
    cdef list texts                  # the long texts so far
    cdef const char *at
    cdef const char *end
    cdef bytes encode(self, object value)
    cdef object decode(self, bytes data)
    cdef int put(self, object value) except -1
    cdef int put_head(self, int tag, long long number) except -1
    cdef int put_container(self, object value) except -1
    cdef int put_other(self, object value) except -1
    cdef object get(self)
    cdef const char *taken(self, long long size) except NULL
