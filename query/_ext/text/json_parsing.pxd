# Reads usual JSON texts. Each function returns a negative number for any other, and leaves `out` in some state.
from phantomdb.core._ext.codec cimport Buffer

# Appends the document (values/document.pyx) that the text means. `ends` is room to work in.
cdef int text_to_document(const char *text, size_t size, Buffer *out, Buffer *ends) noexcept nogil
# Appends the characters of the string whose opening quote is at `at`, and moves behind its closing one.
cdef int string_append(const char **at, const char *end, Buffer *out) noexcept nogil
