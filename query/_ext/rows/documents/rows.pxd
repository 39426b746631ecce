# Documents of a collection, from key and record to dict.
from libc.stdint cimport uint32_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.engine cimport Engine, Scan
from phantomdb.core._ext.codec cimport Buffer, KeyColumn

cdef enum Form:                      # what a read returns for a document
    FORM_COUNT = 0                   # nothing: how many there are
    FORM_DOCUMENTS = 1               # the dict
    FORM_ROWS = 2                    # (row key, record's object, dict, position of the matching element)
    FORM_GROUPED = 3                 # nothing: it goes into the grouping

cdef class DocumentRows:             # constant after construction
    cdef Engine engine
    cdef bytes prefix                # of all keys of the collection
    cdef bytes id_prefix             # of the keys that end with an _id: the same, or that of the primary index
    cdef KeyColumn id_column         # each part of the key has this form
    cdef list indexes
    cdef dict document(self, const char *row_key, size_t row_key_size, const char *fields, size_t size,
                       tuple projection)
    cdef int entries_of_rows(self, Scan scan, uint32_t first, size_t skipped, DocumentIndex index, Entries *out,
                             Buffer *ends) noexcept nogil
