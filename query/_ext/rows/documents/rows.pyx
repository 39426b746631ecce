"""Documents of a collection, read in one call: key and record become a dict. documents/writer.pyx writes them.

    t | collection | _id                      -> record of one field, an object with the other members
    t | index | value ... | row key           -> (empty); a unique one: t | index | value ... -> row key
    t | index | FF or 00 | row key            -> (empty)   of a document with an array at an indexed path

In a collection that is sharded by a field, that field's value stands before the _id (query/catalog/sharding.py).

An _id that its key cannot restore exactly (a float, a decimal, a long, an object) is also the object's first member.
The last kind of entry sorts before or after all values of the first part. It tells whether an index has arrays: without
any, a range may have two bounds, and the index's order is the order of the documents.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free

from phantomdb.query._ext.rows import STALE
from phantomdb.core._ext.storage.sstable cimport KIND_PUT
from phantomdb.core._ext.storage.engine cimport Engine, Row, Scan
from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.codec cimport (MAX_KEY_BYTES, PREFIX_BYTES, VALUE_ANY, Buffer, KeyCodec, buffer_append,
                                        buffer_free, buffer_init, document_append_bson, document_to_bson,
                                        document_to_fields, key_append, key_read)
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.rows cimport (ROWS_PREFIX, ROW_STACK_BYTES, WrittenKeys, _RowKeys, _Rows, add, is_current,
                                        is_taken, read_committed, read_own)

COUNT = FORM_COUNT
DOCUMENTS = FORM_DOCUMENTS
ROWS = FORM_ROWS


cdef inline int damaged(const char *message) noexcept nogil:
    return fail(CORRUPTION, message, NULL, <uint64_t> NO_OFFSET)


cdef inline bint read_key(Engine engine, TransactionCore core, uint64_t snapshot, const Buffer *key,
                          Buffer *value) except -1:
    """Reads through the transaction, or without one at the snapshot."""
    if core is None:
        return read_committed(engine, key.data, key.size, key_hash(key.data, key.size), snapshot, value)
    return read_own(core, key.data, key.size, False, value)


cdef class DocumentRows:
    """The documents of one definition of a collection."""

    def __cinit__(self, Engine engine not None, bytes prefix not None, KeyCodec keys not None, indexes,
                  bytes id_prefix):
        self.engine, self.prefix, self.indexes = engine, bytes((ROWS_PREFIX,)) + prefix, list(indexes)
        self.id_prefix = self.prefix if id_prefix is None else bytes((ROWS_PREFIX,)) + id_prefix
        if any([column[0] != VALUE_ANY for column in keys.columns]):
            raise ValueError("the key of a collection consists of values of any kind")
        self.id_column = keys.column_array[0]

    cdef dict document(self, const char *row_key, size_t row_key_size, const char *fields, size_t size,
                       tuple projection):
        cdef char storage[STACK_BYTES]
        cdef Buffer id, ends
        cdef dict members = {}
        cdef const char *p = row_key
        if projection is None or b"_id" in projection:
            buffer_init(&id, storage, STACK_BYTES)
            buffer_init(&ends, NULL, 0)
            try:
                while p < row_key + row_key_size:           # the _id comes last, behind a shard prefix
                    id.size = 0
                    checked(key_read(&self.id_column, &p, row_key + row_key_size, &id, &ends))
                members["_id"] = document_to_bson(id.data, id.size)
            finally:
                buffer_free(&id)
                buffer_free(&ends)
        document_to_fields(fields, size, projection, members)
        return members

    def decode(self, bytes row_key not None, bytes fields not None):
        return self.document(PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key), PyBytes_AS_STRING(fields),
                             PyBytes_GET_SIZE(fields), None)

    def get(self, TransactionCore core, identity, int form=FORM_DOCUMENTS, bytes version=None):
        cdef char key_storage[STACK_BYTES]
        cdef char id_storage[STACK_BYTES]
        cdef char storage[ROW_STACK_BYTES]
        cdef Buffer key, id, record
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix), size
        cdef uint64_t snapshot = 0
        cdef const char *fields
        cdef dict document
        if core is None:
            checked(self.engine.check_usable())
            checked(self.engine.open_snapshot(0, &snapshot))
        else:
            core.require_open()
        buffer_init(&key, key_storage, STACK_BYTES)
        buffer_init(&id, id_storage, STACK_BYTES)
        buffer_init(&record, storage, ROW_STACK_BYTES)
        try:
            if core is None and version is not None and not is_current(self.engine, snapshot, version):
                return STALE
            checked(buffer_append(&key, PyBytes_AS_STRING(self.id_prefix), skipped))
            document_append_bson(identity, &id)
            checked(key_append(&self.id_column, id.data, id.size, &key))
            if key.size > MAX_KEY_BYTES + PREFIX_BYTES:      # no document has it
                return None
            if not read_key(self.engine, core, snapshot, &key, &record):
                return None
            if self.id_prefix is not self.prefix:           # that was an entry, with the row key
                key.size = 0
                checked(buffer_append(&key, PyBytes_AS_STRING(self.prefix), skipped))
                checked(buffer_append(&key, record.data, record.size))
                record.size = 0
                if not read_key(self.engine, core, snapshot, &key, &record):
                    checked(damaged("an index leads to a document that is not there"))
            checked(fields_of(record.data, record.size, &fields, &size))
            document = self.document(key.data + skipped, key.size - skipped, fields, size, None)
            if form == FORM_DOCUMENTS:
                return document
            return (PyBytes_FromStringAndSize(key.data + skipped, key.size - skipped),
                    PyBytes_FromStringAndSize(fields, size), document, -1)
        finally:
            if core is None:
                self.engine.close_snapshot(snapshot)
            buffer_free(&key)
            buffer_free(&id)
            buffer_free(&record)

    def equal(self, Py_ssize_t index_number, value, uint32_t most, bint is_enough, int form, bytes version not None):
        cdef char storage[STACK_BYTES]
        cdef char record_storage[ROW_STACK_BYTES]
        cdef DocumentIndex index = self.indexes[index_number]
        cdef Buffer id, record
        cdef list documents = []
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef _RowKeys row_keys = _RowKeys.__new__(_RowKeys)
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix), size, key_size
        cdef const char *key
        cdef const char *fields
        cdef uint64_t snapshot = 0
        cdef uint32_t i, count = 0
        checked(self.engine.check_usable())
        checked(self.engine.open_snapshot(0, &snapshot))
        buffer_init(&id, storage, STACK_BYTES)
        buffer_init(&record, record_storage, ROW_STACK_BYTES)
        try:
            if not is_current(self.engine, snapshot, version):
                return STALE
            document_append_bson(value, &id)
            checked(key_append(index.codec.column_array, id.data, id.size, &record))
            start = index.prefix[PREFIX_BYTES:] + PyBytes_FromStringAndSize(record.data, record.size)
            rows.begin(self.engine, None, snapshot, start, start + b"\xff" * 8, most if is_enough else most + 1, False)
            while row_keys.gather(rows, self.prefix, index.codec):
                count += row_keys.count
                if count > most:
                    return STALE
                if form == FORM_COUNT:
                    continue
                row_keys.prefetch(self.engine)
                for i in range(row_keys.count):
                    key, key_size = row_keys.bytes.data + row_keys.ends[i], row_keys.ends[i + 1] - row_keys.ends[i]
                    record.size = 0
                    if read_committed(self.engine, key, key_size, key_hash(key, key_size), snapshot, &record) == 0:
                        checked(damaged("an index leads to a document that is not there"))
                    checked(fields_of(record.data, record.size, &fields, &size))
                    documents.append(self.document(key + skipped, key_size - skipped, fields, size, None))
            return count if form == FORM_COUNT else documents
        finally:
            self.engine.close_snapshot(snapshot)
            buffer_free(&id)
            buffer_free(&record)

    def add_entries(self, TransactionCore core not None, DocumentIndex index not None, bytes start not None,
                    bytes stop not None, limit=None):
        cdef Entries entries
        cdef Buffer ends                                    # size_t of each row: the end of its entries
        cdef WrittenKeys written
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef Scan scan
        cdef Row *row
        cdef uint32_t count = 0, first, i
        cdef int status
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix) - PREFIX_BYTES, size, at, end
        cdef const char *entry
        cdef const char *row_key
        core.require_open()
        rows.begin(self.engine, core, core.snapshot_ts, start, stop, limit, False)
        scan = rows.scan
        written.slots, written.size, written.count = NULL, 0, 0
        entries_init(&entries)
        buffer_init(&ends, NULL, 0)
        try:
            while rows.next() != NULL:
                first = scan.row_next - 1
                ends.size = entries.bytes.size = entries.ends.size = at = 0
                with nogil:
                    status = self.entries_of_rows(scan, first, skipped, index, &entries, &ends)
                if matcher_checked(status):
                    return None
                for i in range(first, scan.row_count):
                    row = &scan.rows[i]
                    row_key, end = scan.buffer + row.key_offset + skipped, (<size_t *> ends.data)[i - first]
                    while at < end:
                        if not entry_at(&entries, at, &entry, &size):
                            add(core, KIND_PUT, entry, size, NULL, 0)
                        elif is_taken(core, entry, size, &written):
                            return None
                        else:
                            add(core, KIND_PUT, entry, size, row_key, row.key_size - skipped)
                        at += 1
                count += scan.row_count - first
                start = PyBytes_FromStringAndSize(scan.buffer + row.key_offset, row.key_size) + b"\0"
                scan.row_next = scan.row_count
            rows.end()
            return count, start
        finally:
            free(written.slots)
            entries_free(&entries)
            buffer_free(&ends)

    cdef int entries_of_rows(self, Scan scan, uint32_t first, size_t skipped, DocumentIndex index, Entries *out,
                             Buffer *ends) noexcept nogil:
        """The entries of the rows in the scan's buffer; returns as DocumentIndex.append."""
        cdef size_t end
        cdef const char *row_key
        cdef Buffer id, spare
        cdef Subject document
        cdef Row *row
        cdef uint32_t i
        cdef int status = 0
        buffer_init(&id, NULL, 0)
        buffer_init(&spare, NULL, 0)
        for i in range(first, scan.row_count):
            row = &scan.rows[i]
            row_key = scan.buffer + row.key_offset + skipped
            document.id, document.id_size = NULL, 0
            status = fields_of(scan.buffer + row.value_offset, row.value_size, &document.data, &document.size)
            if status == 0 and index.uses_id:
                status = identify(&self.id_column, row_key, row.key_size - skipped, &document, &id, &spare)
            if status == 0:
                status = index.append(&document, row_key, row.key_size - skipped, out)
            end = entries_count(out)
            if status == 0:
                status = buffer_append(ends, <const char *> &end, sizeof(size_t))
            if status != 0:
                break
        buffer_free(&id)
        buffer_free(&spare)
        return status
