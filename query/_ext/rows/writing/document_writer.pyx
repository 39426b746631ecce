"""Gives documents to the row writer without making a row of Python's values: a dict becomes the bytes of its _id and of
its other members. documents/rows.pyx says how they are stored.

The caller validates documents. The collection has no foreign keys in either direction, so no work remains for the end
of the statement.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcmp

from phantomdb.core._ext.support cimport get_u64
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.codec cimport (MAX_DOCUMENT_DEPTH, VALUE_DECIMAL, VALUE_FLOAT, VALUE_INT, VALUE_JSON,
                                        VALUE_TIMESTAMP, VALUE_TIMESTAMPTZ, Buffer, Container, container_open,
                                        container_piece, document_append, document_append_bson, document_append_fields,
                                        document_to_python, fits_32, int_get, is_scalar)
from phantomdb.query._ext.rows.documents cimport first_id

cdef enum:
    ID = 0                           # positions in a row
    FIELDS = 1
    FETCHED_ROWS = 2048

cdef bytes ONE_FIELD = b"\x08"       # the first byte of a record of one field (record.pyx)


cdef bint has_sql_times(const char *p, size_t size, int depth) noexcept:
    """Whether a stored value holds a timestamp that BSON has no exact form for."""
    cdef Container container
    cdef const char *piece
    cdef size_t piece_size
    cdef int64_t moment = 0
    cdef uint64_t i
    cdef int kind = <uint8_t> p[0] if size else 0
    if kind == VALUE_TIMESTAMPTZ:
        return int_get(p + 1, size - 1, &moment) == 0 and moment % 1000 != 0
    if is_scalar(kind) or depth > MAX_DOCUMENT_DEPTH or container_open(p, size, &container) < 0:
        return kind == VALUE_TIMESTAMP
    for i in range(container.piece_count):
        if container.kind == VALUE_JSON and i % 2 == 0:     # a name
            continue
        if container_piece(&container, i, &piece, &piece_size) == 0 and has_sql_times(piece, piece_size, depth + 1):
            return True
    return False


cdef inline bint keeps_id(const char *id, size_t size) noexcept:
    """Whether the key cannot restore the _id exactly, so that it is a member, too."""
    cdef int kind = <uint8_t> id[0]
    if kind == VALUE_INT:                                   # a small long is padded (document.pyx)
        return size == 1 + 8 and fits_32(<int64_t> get_u64(id + 1))
    return kind == VALUE_FLOAT or kind == VALUE_DECIMAL or not is_scalar(kind)


@cython.final
cdef class DocumentWriter:
    """Writes the documents of one definition of a collection. Any thread may use it."""

    cdef RowRules rules
    cdef Operation inserting
    cdef Operation updating
    cdef Operation deleting

    def __cinit__(self, RowRules rules not None):
        if rules.collection is None or rules.format.count != 2 or rules.parents or rules.children:
            raise ValueError("not a collection without foreign keys")
        self.rules, self.inserting = rules, rules.inserting((ID, FIELDS))
        self.updating, self.deleting = rules.updating((FIELDS,)), rules.deleting()

    cdef RowWriter writer(self, TransactionCore core):
        cdef RowWriter writer = RowWriter.__new__(RowWriter)
        writer.start(self.rules, core, None, None)
        return writer

    cdef int encode(self, dict document, Work *work) except -1:
        cdef Buffer *out = &work.now.bytes
        cdef size_t id_size
        out.size = 0
        document_append_bson(document["_id"], out)
        id_size = out.size
        document_append_fields(document, keeps_id(out.data, id_size), out)
        work.now.items[ID].data, work.now.items[ID].size = out.data, id_size
        work.now.items[FIELDS].data, work.now.items[FIELDS].size = out.data + id_size, out.size - id_size
        return 0

    cdef int fetch_keys(self, RowWriter writer, list documents, Work *work) except -1:
        """Asks the groups at once for the unique keys of these documents."""
        cdef list keys = []
        for document in documents:
            try:
                self.encode(document, work)
                add_checked_keys(writer, self.inserting, work, keys)
            except Exception:                               # it is raised when its turn comes
                break
        writer.core.engine.routing.prefetch(keys, writer.core.snapshot_ts)
        return 0

    def insert(self, TransactionCore core not None, list documents not None):
        cdef RowWriter writer = self.writer(core)
        cdef bint is_asked = (core.engine.has_router and (len(documents) > 1 or bool(self.inserting.indexes))
                              and is_sharded(writer))
        cdef Py_ssize_t i
        cdef Work work
        try:
            writer.begin(&work, len(documents) > 1)
            for i, document in enumerate(documents):
                if is_asked and i % FETCHED_ROWS == 0:
                    self.fetch_keys(writer, documents[i:i + FETCHED_ROWS], &work)
                self.encode(<dict?> document, &work)
                writer.add_row(self.inserting, None, NO_ARBITER, &work)
        finally:
            writer.end(&work)

    def replace(self, TransactionCore core not None, bytes row_key not None, bytes old not None,
                dict document not None, with_old_times=None):
        cdef RowWriter writer = self.writer(core)
        cdef bytes record = ONE_FIELD + old
        cdef size_t size = PyBytes_GET_SIZE(old), id_size
        cdef const char *id
        cdef Buffer *out
        cdef Work work
        try:
            writer.begin(&work, False)
            out = &work.now.bytes
            document_append_fields(document, first_id(PyBytes_AS_STRING(old), size, &id, &id_size) == 1, out)
            if with_old_times is not None and has_sql_times(PyBytes_AS_STRING(old), size, 0):
                fields = with_old_times(document_to_python(out.data, out.size),
                                        document_to_python(PyBytes_AS_STRING(old), size))
                out.size = 0
                document_append(fields, out)
            if out.size == size and memcmp(out.data, PyBytes_AS_STRING(old), size) == 0:
                return False
            writer.read_row(row_key, record, &work)
            work.now.items[ID] = work.before.items[ID]
            work.now.items[FIELDS].data, work.now.items[FIELDS].size = out.data, out.size
            writer.replace_row(self.updating, row_key, False, &work)
            return True
        finally:
            writer.end(&work)

    def delete(self, TransactionCore core not None, bytes row_key not None, bytes old not None):
        cdef RowWriter writer = self.writer(core)
        cdef Work work
        try:
            writer.begin(&work, False)
            writer.delete_row(self.deleting, row_key, ONE_FIELD + old, self.deleting.indexes, False, &work)
        finally:
            writer.end(&work)
