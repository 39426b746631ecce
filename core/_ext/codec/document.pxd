# Documents: JSON and more, encoded so that a field or path can be read without the rest. Layout: docs/formats.md.
from libc.stdint cimport uint64_t
from libc.stddef cimport size_t

cdef enum:
    MAX_DOCUMENT_DEPTH = 100         # the deepest nesting of containers
    DOCUMENT_KIND_MASK = 15          # of the first byte; the rest says how wide a container's numbers are

# A parsed object or array; it borrows the document. The pieces of an object are name, value, name, value ...
cdef struct Container:
    int kind                         # VALUE_JSON: object, VALUE_ARRAY
    int width                        # bytes of a number: 1, 2, 4
    uint64_t piece_count
    const char *ends                 # of each piece, in the payload
    const char *payload
    size_t payload_size

cdef int container_open(const char *p, size_t size, Container *out) noexcept nogil
cdef int container_piece(const Container *container, uint64_t index, const char **p, size_t *size) noexcept nogil
# 1: the object has a member of this name; 0: it has none.
cdef int container_find(const Container *container, const char *name, size_t name_size, const char **value,
                        size_t *value_size) noexcept nogil
# Wraps the pieces in `out` after `start` in a container. Their ends, relative to `start`, are the 32-bit numbers in
# `ends` after `ends_start`, which are then removed.
cdef int container_finish(Buffer *out, size_t start, int kind, Buffer *ends, size_t ends_start) noexcept nogil
# Records that a piece ends at the current end of `out`.
cdef int piece_end(const Buffer *out, size_t start, Buffer *ends) noexcept nogil

# TypeError, OverflowError: not storable; LimitExceeded: nested too deeply.
cdef int document_append(object value, Buffer *out) except -1
cdef object document_to_python(const char *p, size_t size)
# The same, but of an object it may leave out the members that are not among the `names`, which are str; None: all.
cdef object document_members(const char *p, size_t size, tuple names)
# document_append() and document_to_python() with PyMongo's types: datetimes in milliseconds and without a zone (UTC),
# decimals as Decimal128.
cdef int document_append_bson(object value, Buffer *out) except -1
cdef object document_to_bson(const char *p, size_t size)
# Encodes a document's members as an object, with the _id first or left out. Decodes them into a dict: all of them, or
# those whose names (bytes) are in `projection`.
cdef int document_append_fields(dict document, bint keeps_id, Buffer *out) except -1
cdef int document_to_fields(const char *p, size_t size, tuple projection, dict members) except -1
# 1: `value` is the value at the path of str and int; 0: there is none.
cdef int document_find(const char *p, size_t size, tuple path, const char **value, size_t *value_size) except -1
# Appends it as JSON, without blanks.
cdef int document_json(const char *p, size_t size, Buffer *out) noexcept nogil
