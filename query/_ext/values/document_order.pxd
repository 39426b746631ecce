# The order of documents, and equality by value, without making keys of them.
from libc.stddef cimport size_t

# The class of a value in the order of all values (key_tuple.pyx); -1 for an invalid first byte.
cdef int document_class(int first) noexcept nogil
# Sets `order` to a negative number, 0 or a positive number. Returns 0 or a status.
cdef int document_compare(const char *a, size_t a_size, const char *b, size_t b_size, int *order) noexcept nogil
