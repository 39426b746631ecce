"""Which entries a document has in an index over paths, made without the GIL.

    {"_id": 7, "tags": ["a", "b"], "age": 36}               an index over tags and age
        t | index | a | 36 | row key
        t | index | b | 36 | row key                        one for each choice of elements
        t | index | FF     | row key                        marks an array; documents/rows.pyx says why

An index that is not multi-key treats an array as one value.

Keys are enumerated recursively: each value of the first part is combined with all values of the second, and so on, in
one buffer that grows and shrinks. A part without any value is NULL.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, fail
from phantomdb.core._ext.codec cimport (FIELD_VALUE, KEY_NULL_FIRST, VALUE_ANY, VALUE_ARRAY, VALUE_JSON, VALUE_NULL,
                                        Buffer, Container, KeyCodec, KeyColumn, buffer_append, buffer_byte, buffer_free,
                                        buffer_init, container_find, container_open, container_piece, is_scalar,
                                        key_append, key_append_null, key_read, record_field)
from phantomdb.query._ext.values cimport FieldPath, PathReader
from phantomdb.query._ext.rows cimport ROWS_PREFIX

cdef enum:
    STACK_BYTES = 256
    MOST_ENTRIES = 1000              # of one document


cdef void entries_init(Entries *entries) noexcept nogil:
    buffer_init(&entries.bytes, NULL, 0)
    buffer_init(&entries.ends, NULL, 0)
    buffer_init(&entries.key, NULL, 0)


cdef void entries_free(Entries *entries) noexcept nogil:
    buffer_free(&entries.bytes)
    buffer_free(&entries.ends)
    buffer_free(&entries.key)


cdef inline int no_bytes() noexcept nogil:
    return fail(CORRUPTION, "a value has no bytes", NULL, <uint64_t> NO_OFFSET)


# -------------------------------------------------------------------- a document as it is stored

cdef int fields_of(const char *record, size_t size, const char **fields, size_t *fields_size) noexcept nogil:
    cdef int state = record_field(record, size, 0, fields, fields_size)
    if state < 0:
        return state
    return 0 if state == FIELD_VALUE else fail(CORRUPTION, "a document has no fields", NULL, <uint64_t> NO_OFFSET)


cdef int first_id(const char *fields, size_t size, const char **id, size_t *id_size) noexcept nogil:
    cdef Container container
    cdef const char *name
    cdef size_t name_size
    cdef int status = container_open(fields, size, &container)
    if status < 0 or container.piece_count == 0:
        return status
    status = container_piece(&container, 0, &name, &name_size)
    if status < 0 or name_size != 3 or memcmp(name, b"_id", 3) != 0:
        return status
    status = container_piece(&container, 1, id, id_size)
    return status if status < 0 else 1


cdef int identify(const KeyColumn *column, const char *row_key, size_t row_key_size, Subject *document, Buffer *id,
                  Buffer *ends) noexcept nogil:
    cdef int status = first_id(document.data, document.size, &document.id, &document.id_size)
    cdef const char *end = row_key + row_key_size
    if status == 0:
        while status >= 0 and row_key < end:                # the _id comes last, behind a shard prefix
            id.size = 0
            status = key_read(column, &row_key, end, id, ends)
        document.id, document.id_size = id.data, id.size
    return status if status < 0 else 0


# -------------------------------------------------------------------- which entries it has

cdef class DocumentIndex:

    def __cinit__(self, bytes prefix not None, KeyCodec codec not None, paths, bint is_unique, bint nulls_distinct,
                  Matcher predicate, bint is_multi_key=True):
        cdef uint32_t i
        self.prefix = bytes((ROWS_PREFIX,)) + prefix
        self.start, self.start_size = PyBytes_AS_STRING(self.prefix), PyBytes_GET_SIZE(self.prefix)
        self.codec, self.is_unique, self.nulls_distinct, self.predicate = codec, is_unique, nulls_distinct, predicate
        self.is_multi_key = is_multi_key
        self.field_paths = tuple([FieldPath(path, VALUE_ANY) for path in paths])
        if len(self.field_paths) != codec.count or codec.count == 0:
            raise ValueError(f"{len(self.field_paths)} paths for a key of {codec.count}")
        self.paths = <const PathReader **> calloc(codec.count, sizeof(PathReader *))
        if self.paths == NULL:
            raise MemoryError()
        self.uses_id = predicate is not None and predicate.uses_id
        for i in range(codec.count):
            self.paths[i] = &(<FieldPath> self.field_paths[i]).reader
            self.uses_id |= self.paths[i].count == 0

    def __dealloc__(self):
        free(self.paths)

    cdef int append(self, const Subject *document, const char *row_key, size_t row_key_size,
                    Entries *out) noexcept nogil:
        cdef int status
        out.document = document[0]
        if self.predicate is not None:
            status = matcher_test(self.predicate.root, &out.document)
            if status <= 0:
                return status
        out.row_key, out.row_key_size = row_key, row_key_size
        out.first, out.value_count, out.nulls, out.has_array, out.key.size = entries_count(out), 0, 0, False, 0
        status = buffer_append(&out.key, self.start, self.start_size)
        if status == 0:
            status = self.begin(0, out)
        if status == 0 and out.has_array:
            out.key.size = self.start_size
            status = buffer_byte(&out.key, 0xFF if self.codec.column_array[0].null_byte == KEY_NULL_FIRST else 0)
            if status == 0:
                status = self.end(False, out)
        return status

    cdef int begin(self, uint32_t part, Entries *out) noexcept nogil:
        """Enumerates the values of a part, each combined with those of the later parts."""
        cdef uint64_t value_count = out.value_count
        cdef int status
        if self.paths[part].count == 0:
            return self.take(part, out.document.id, out.document.id_size, out)
        status = self.walk(part, 0, out.document.data, out.document.size, out)
        if status == 0 and out.value_count == value_count:
            status = self.take(part, NULL, 0, out)
        return status

    cdef int walk(self, uint32_t part, uint32_t step, const char *p, size_t size, Entries *out) noexcept nogil:
        """Follows the rest of the path from here."""
        cdef const PathReader *path = self.paths[part]
        cdef Container container
        cdef uint64_t i
        cdef int status
        while True:
            if size == 0:
                return no_bytes()
            if is_scalar(<uint8_t> p[0]):
                return self.take(part, p if step == path.count else NULL, size, out)
            status = container_open(p, size, &container)
            if status < 0:
                return status
            if step == path.count and (container.kind != VALUE_ARRAY or not self.is_multi_key):
                return self.take(part, p, size, out)
            if container.kind == VALUE_ARRAY:
                break
            status = container_find(&container, path.steps[step].name, path.steps[step].size, &p, &size)
            if status <= 0:
                return status if status < 0 else self.take(part, NULL, 0, out)
            step += 1
        if not self.is_multi_key:                           # the values in its objects would form an array, too
            return ENTRIES_REFUSED
        out.has_array = True
        for i in range(container.piece_count):
            status = container_piece(&container, i, &p, &size)
            if status == 0 and size == 0:
                status = no_bytes()
            if status == 0:
                if step == path.count:
                    status = self.take(part, p, size, out)
                elif not is_scalar(<uint8_t> p[0]) and <uint8_t> p[0] & 15 == VALUE_JSON:
                    status = self.walk(part, step, p, size, out)
            if status != 0:
                return status
        return 0

    cdef int take(self, uint32_t part, const char *p, size_t size, Entries *out) noexcept nogil:
        """One value, encoded; `p` NULL: none."""
        cdef size_t mark = out.key.size
        cdef bint is_null = p == NULL or (<uint8_t> p[0] == VALUE_NULL and self.paths[part].count)
        cdef int status
        if is_null:
            status = key_append_null(&self.codec.column_array[part], &out.key)
        else:
            status = key_append(&self.codec.column_array[part], p, size, &out.key)
        if status < 0:
            return status
        out.value_count += 1
        out.nulls += is_null
        if part + 1 < self.codec.count:
            status = self.begin(part + 1, out)
        else:
            status = self.end(self.is_unique and not (out.nulls and self.nulls_distinct), out)
        out.nulls -= is_null
        out.key.size = mark
        return status

    cdef int end(self, bint is_distinct, Entries *out) noexcept nogil:
        """Finishes an entry. The row key is appended unless the entry is unique."""
        cdef size_t end
        cdef int status = buffer_append(&out.bytes, out.key.data, out.key.size)
        if entries_count(out) - out.first == MOST_ENTRIES:
            return ENTRIES_REFUSED
        if status == 0 and not is_distinct:
            status = buffer_append(&out.bytes, out.row_key, out.row_key_size)
        end = out.bytes.size << 1 | is_distinct
        return status if status < 0 else buffer_append(&out.ends, <const char *> &end, sizeof(size_t))


# -------------------------------------------------------------------- in all indexes

cdef bint gather_entries(list indexes, const KeyColumn *id_column, const char *fields, size_t size, const char *row_key,
                         size_t row_key_size, Entries *out) except -1:
    cdef char storage[STACK_BYTES]
    cdef DocumentIndex index
    cdef Subject document
    cdef Buffer id, ends
    document.data, document.size, document.id, document.id_size = fields, size, NULL, 0
    buffer_init(&id, storage, STACK_BYTES)
    buffer_init(&ends, NULL, 0)
    try:
        for index in indexes:
            if index.uses_id and document.id == NULL:
                matcher_checked(identify(id_column, row_key, row_key_size, &document, &id, &ends))
            if matcher_checked(index.append(&document, row_key, row_key_size, out)):
                return False
        return True
    finally:
        buffer_free(&id)
        buffer_free(&ends)
