# Steps through the parts of a json text, and writes its scalars.
from phantomdb.core._ext.codec cimport Buffer

cdef enum:
    MARK_START = 1
    MARK_ENCODED = 2

cdef struct JsonScan:
    const char *at                   # behind the bracket, comma or colon that precedes the next part
    const char *end
    const char *part                 # the part that next_part() has found
    Py_ssize_t size

# Returns the first character of the value; 0: the text is blank.
cdef char scan_open(JsonScan *scan, const char *text, Py_ssize_t size) noexcept nogil
# Finds the next key, value or element. False: there is none.
cdef bint next_part(JsonScan *scan) noexcept nogil

# These append a text of UTF-8 in quotes, and an int.
cdef int put_string(const char *p, Py_ssize_t size, Buffer *out) except -1
cdef int put_integer(object value, Buffer *out) except -1
# Appends the text of an encoded document as jsonb has it. False, after a part: it has a value with rules of its own.
cdef bint put_stored_document(const char *p, size_t size, Buffer *out) except -1
