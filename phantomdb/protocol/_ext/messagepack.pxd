# MessagePack between Python objects and bytes.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer

cdef class Codec:
    cdef object extend               # what MessagePack has no type for -> Extension, or what to write in its place
    cdef object restore              # code, bytes of an extension -> value
    cdef int put(self, object value, Buffer *out, int depth) except -1
    # The value at p[0], which advances past it.
    cdef object take(self, const char **p, const char *end, int depth)
    # The same, of a list whose items are lists: they become tuples.
    cdef object take_rows(self, const char **p, const char *end, int depth)
    cdef tuple take_row(self, const char **p, const char *end, int depth)
    cdef list take_items(self, const char **p, const char *end, uint64_t count, int depth)
    cdef dict take_map(self, const char **p, const char *end, uint64_t count, int depth)
    cdef object take_extension(self, const char **p, const char *end, uint64_t size)

# The length of the list at p[0], which advances to its first item; -1: it is not a list.
cdef Py_ssize_t take_list(const char **p, const char *end) except -2
cdef int put_list(Buffer *out, size_t size) except -1
cdef int put_int(Buffer *out, long long value) except -1
