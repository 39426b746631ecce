# Fields of documents as columns: the value at a path, encoded as a record holds a value of the column's kind.
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport Buffer

cdef enum:
    FIELD_OTHER = 3                  # extends FieldState of record.pxd: the value has another kind

cdef enum Reading:                   # which values fit a kind
    READING_EQUAL = 0                # also equal numbers of other kinds; a path through an array finds nothing
    READING_EXACT = 1                # only values of the kind
    READING_NUMBER = 2               # a float column also takes ints; a bool column tells whether the number is an int

cdef struct PathStep:
    const char *name
    size_t size

cdef struct PathReader:
    int kind                         # of the column; VALUE_ANY and VALUE_JSON take every value, as a document
    int reading
    uint32_t count
    PathStep *steps                  # [count]

# Returns FIELD_NULL (null or missing), FIELD_VALUE, FIELD_OTHER or a status. The value points into the document, or
# into `scratch`, which is emptied first.
cdef int path_find(const PathReader *path, const char *document, size_t document_size, const char **value,
                   size_t *value_size, Buffer *scratch) noexcept nogil

cdef class FieldPath:
    # constant after construction
    cdef readonly object label
    cdef tuple names                 # what the steps borrow
    cdef PathReader reader
