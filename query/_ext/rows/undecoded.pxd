# Documents and arrays that stay bytes until an expression reads them.
from libc.stddef cimport size_t

# What a frame holds in place of the value that a record has in these bytes.
cdef object undecoded(int kind, const char *p, size_t size)
# The value with new dicts and lists, so that a program may change it.
cpdef object copied(object value)
