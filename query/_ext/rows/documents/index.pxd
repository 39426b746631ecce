# The entries of documents in an index over paths.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.query._ext.values cimport PathReader
from phantomdb.core._ext.codec cimport Buffer, KeyCodec, KeyColumn

cdef struct Entries:
    Buffer bytes                     # whole keys, back to back
    Buffer ends                      # size_t of each: where it ends << 1 | whether no other document may have it
    Buffer key                       # of the entry that is being made
    # of the document whose entries are being added
    Subject document
    const char *row_key
    size_t row_key_size
    size_t first                     # its first entry
    uint64_t value_count             # values found so far
    uint32_t nulls                   # in `key`
    bint has_array

cdef void entries_init(Entries *entries) noexcept nogil
cdef void entries_free(Entries *entries) noexcept nogil

cdef inline size_t entries_count(const Entries *entries) noexcept nogil:
    return entries.ends.size // sizeof(size_t)

# Entry number i; returns whether it is unique.
cdef inline bint entry_at(const Entries *entries, size_t i, const char **key, size_t *size) noexcept nogil:
    cdef const size_t *ends = <const size_t *> entries.ends.data
    cdef size_t start = ends[i - 1] >> 1 if i else 0
    key[0], size[0] = entries.bytes.data + start, (ends[i] >> 1) - start
    return ends[i] & 1

# The object in a record; a status.
cdef int fields_of(const char *record, size_t size, const char **fields, size_t *fields_size) noexcept nogil
# 1: the _id is the first member; 0: the key has it; or a status.
cdef int first_id(const char *fields, size_t size, const char **id, size_t *id_size) noexcept nogil
# Sets the _id of a document: its first member, or else decoded from its key into `id`. Returns 0 or a status; `ends` is
# scratch space.
cdef int identify(const KeyColumn *column, const char *row_key, size_t row_key_size, Subject *document, Buffer *id,
                  Buffer *ends) noexcept nogil

# Adds the entries of a document in all `indexes`, a list of DocumentIndex. False: one index would get too many.
cdef bint gather_entries(list indexes, const KeyColumn *id_column, const char *fields, size_t size, const char *row_key,
                         size_t row_key_size, Entries *out) except -1

cdef class DocumentIndex:            # constant after construction
    cdef bytes prefix                # of all its keys: ROWS_PREFIX and its id
    cdef const char *start           # its bytes
    cdef size_t start_size
    cdef KeyCodec codec
    cdef tuple field_paths           # what `paths` borrows
    cdef const PathReader **paths    # of each part; without steps: the _id
    cdef bint is_unique
    cdef bint nulls_distinct
    cdef bint is_multi_key
    cdef Matcher predicate           # None: the index has all documents
    cdef bint uses_id                # else a subject's `id` may be NULL
    # Adds the entries of `document`. Returns 0, ENTRIES_REFUSED, or a status for matcher_checked.
    cdef int append(self, const Subject *document, const char *row_key, size_t row_key_size,
                    Entries *out) noexcept nogil
    cdef int begin(self, uint32_t part, Entries *out) noexcept nogil
    cdef int walk(self, uint32_t part, uint32_t step, const char *p, size_t size, Entries *out) noexcept nogil
    cdef int take(self, uint32_t part, const char *p, size_t size, Entries *out) noexcept nogil
    cdef int end(self, bint is_distinct, Entries *out) noexcept nogil

cdef enum:
    ENTRIES_REFUSED = 1              # Python must make them: there are too many, or they are arrays
