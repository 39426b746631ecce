"""Rows of a scan as Arrow record batches, through the Arrow PyCapsule interface.

    Scan: rows in its buffer --> key columns, record fields --> columns of a batch --> capsules

A whole batch is built without the GIL and without Python objects for its rows, except to read a large value. Batches
outlive scan and reader, and pyarrow is not needed: a consumer imports two C structs.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.pycapsule cimport PyCapsule_GetPointer, PyCapsule_New
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc

from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, RAISED, checked, fail, get_u64
from phantomdb.core._ext.storage.engine cimport Row, Scan
from phantomdb.core._ext.support import keep_raised
from phantomdb.core._ext.storage.transactions cimport TransactionScan
from phantomdb.query._ext.values cimport FIELD_OTHER, FieldPath, PathReader, path_find
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.core._ext.codec cimport (FIELD_MISSING, FIELD_NULL, FIELD_VALUE, VALUE_ANY, VALUE_BYTES, VALUE_INT,
                                        VALUE_JSON, Buffer, KeyCodec, Record, RecordCodec, buffer_free, buffer_init,
                                        int_put, key_read, record_get, record_open, value_append)
from phantomdb.query._ext.rows cimport TAG_BYTES, LargeValues, has_tag, row_identity, tag_field

cdef enum ColumnSource:
    SOURCE_KEY = 0
    SOURCE_RECORD = 1
    SOURCE_ROW_KEY = 2
    SOURCE_IDENTITY = 3

cdef enum:
    RESERVED_BYTES = 16              # for each value of a new batch, at most
    MAX_BATCH_ROWS = 1 << 24

FROM_KEY = SOURCE_KEY
FROM_RECORD = SOURCE_RECORD
FROM_ROW_KEY = SOURCE_ROW_KEY
FROM_IDENTITY = SOURCE_IDENTITY

cdef struct Output:                  # what the loop over rows knows of a column
    int source
    uint32_t position
    ColumnType *type
    bint has_default                 # else a NULL
    const char *default_value
    size_t default_size
    const PathReader *path           # NULL, or the path of the value in the document at `position`

cdef struct Field:                   # a column of the key of the current row
    int state
    size_t start                     # in the buffer of key values
    size_t size


def live_batch_count():
    """The number of batches that are not yet freed. For tests."""
    return live_batches()


@cython.final
cdef class ArrowColumn:
    """An output column: where it comes from and of which type it is."""

    cdef readonly str name
    cdef bytes encoded_name
    cdef ColumnType type
    cdef ArrowColumn element
    cdef int source
    cdef uint32_t position
    cdef Buffer default_value
    cdef bint has_default
    cdef FieldPath path

    def __cinit__(self, str name not None, int source, uint32_t position, int kind, int bits=64, int precision=38,
                  int scale=0, ArrowColumn element=None, default=None, FieldPath path=None):
        buffer_init(&self.default_value, NULL, 0)
        if not SOURCE_KEY <= source <= SOURCE_IDENTITY:
            raise ValueError(f"not a source of a column: {source}")
        if source == SOURCE_ROW_KEY and kind != VALUE_BYTES:
            raise ValueError("the row key is bytes")
        if source == SOURCE_IDENTITY and (kind != VALUE_INT or bits != 64 or position > 1):
            raise ValueError("the identity of a row is two integers of 64 bits")
        self.name, self.encoded_name = name, name.encode()
        self.element, self.source, self.position, self.path = element, source, position, path
        checked(column_type(&self.type, kind, bits, precision, scale, NULL if element is None else &element.type))
        if default is not None:
            value_append(kind, default, &self.default_value)
            self.has_default = True

    def __dealloc__(self):
        buffer_free(&self.default_value)

    @property
    def needed_scale(self):
        """After InvalidArgument: the scale that a decimal of this column, or in its arrays, needs; else 0."""
        return max(self.type.needed_scale, 0 if self.element is None else self.element.needed_scale)


# -------------------------------------------------------------------- capsules

cdef void free_schema_capsule(object capsule) noexcept:
    cdef ArrowSchema *schema = <ArrowSchema *> PyCapsule_GetPointer(capsule, "arrow_schema")
    if schema.release != NULL:
        schema.release(schema)
    free(schema)


cdef void free_array_capsule(object capsule) noexcept:
    cdef ArrowArray *array = <ArrowArray *> PyCapsule_GetPointer(capsule, "arrow_array")
    if array.release != NULL:
        array.release(array)
    free(array)


@cython.final
cdef class _ColumnLayout:
    """A reader's columns in C, shared by all its batches."""

    cdef tuple columns
    cdef uint32_t count
    cdef Output *outputs
    cdef ColumnType **types
    cdef const char **names

    def __cinit__(self, columns):
        cdef ArrowColumn column
        cdef uint32_t i
        self.columns = tuple(columns)
        self.count = len(self.columns)
        self.outputs = <Output *> calloc(self.count + 1, sizeof(Output))
        self.types = <ColumnType **> calloc(self.count + 1, sizeof(ColumnType *))
        self.names = <const char **> calloc(self.count + 1, sizeof(char *))
        if self.outputs == NULL or self.types == NULL or self.names == NULL:
            raise MemoryError()
        for i in range(self.count):
            column = self.columns[i]
            self.types[i], self.names[i] = &column.type, column.encoded_name
            self.outputs[i].source, self.outputs[i].position = column.source, column.position
            self.outputs[i].type = &column.type
            self.outputs[i].has_default = column.has_default
            self.outputs[i].default_value = column.default_value.data
            self.outputs[i].default_size = column.default_value.size
            if column.path is not None:
                self.outputs[i].path = &column.path.reader

    def __dealloc__(self):
        free(self.outputs)
        free(self.types)
        free(self.names)

    cdef object schema_capsule(self):
        cdef ArrowSchema *schema = <ArrowSchema *> calloc(1, sizeof(ArrowSchema))
        cdef object capsule
        if schema == NULL:
            raise MemoryError()
        capsule = PyCapsule_New(schema, "arrow_schema", free_schema_capsule)
        if export_schema("+s", "", self.types, self.names, self.count, schema) < 0:
            raise MemoryError()
        return capsule


@cython.final
cdef class ArrowBatch:
    """Rows as a struct array: pyarrow.record_batch(batch) and its like take it, without a copy."""

    cdef _ColumnLayout layout
    cdef Batch *batch

    def __init__(self):
        raise TypeError("an ArrowBatch is made by an ArrowReader")

    def __dealloc__(self):
        if self.batch != NULL:
            batch_release(self.batch)

    def __len__(self):
        return self.batch.length

    def __arrow_c_schema__(self):
        return self.layout.schema_capsule()

    def __arrow_c_array__(self, requested_schema=None):
        cdef ArrowArray *array = <ArrowArray *> calloc(1, sizeof(ArrowArray))
        cdef object capsule
        if array == NULL:
            raise MemoryError()
        capsule = PyCapsule_New(array, "arrow_array", free_array_capsule)
        if export_batch(self.batch, self.layout.types, array) < 0:
            raise MemoryError()
        return self.layout.schema_capsule(), capsule


# -------------------------------------------------------------------- reading

@cython.final
cdef class ArrowReader:
    """Batches of the rows of a scan, or of a list of (key, record)."""

    cdef Scan scan
    cdef object source               # a transaction's scan owns the range deletes that `scan` points to
    cdef LargeValues large_values    # of the scan's rows
    cdef list pairs                  # in place of a scan
    cdef Py_ssize_t pair_next
    cdef uint64_t secret[2]
    cdef KeyCodec key
    cdef RecordCodec record
    cdef _ColumnLayout layout
    cdef size_t prefix_length
    cdef int64_t batch_rows
    cdef size_t most_bytes           # a batch ends when it reaches this
    cdef int64_t reserved_rows
    cdef uint32_t key_count          # key columns to decode: up to the last one that is used
    cdef bint reads_record
    cdef Field *fields               # [key_count]
    cdef Buffer key_values
    cdef Buffer ends
    cdef Buffer scratch              # of a value that a path leads to
    cdef readonly uint32_t failed_column     # after an error about a value

    def __cinit__(self, scan, size_t prefix_length, KeyCodec key, RecordCodec record, columns,
                  int64_t batch_rows=65536, bytes secret not None=bytes(16), size_t most_bytes=4 << 20):
        cdef ArrowColumn column
        buffer_init(&self.key_values, NULL, 0)
        buffer_init(&self.ends, NULL, 0)
        buffer_init(&self.scratch, NULL, 0)
        if not 1 <= batch_rows <= MAX_BATCH_ROWS:
            raise ValueError(f"a batch has 1 to {MAX_BATCH_ROWS} rows")
        if len(secret) != 16:
            raise ValueError("a secret has 16 bytes")
        self.secret[0], self.secret[1] = get_u64(PyBytes_AS_STRING(secret)), get_u64(PyBytes_AS_STRING(secret) + 8)
        self.key, self.record = key, record
        self.prefix_length, self.batch_rows, self.most_bytes = prefix_length, batch_rows, max(most_bytes, 1)
        self.layout = _ColumnLayout(columns)
        self.reserved_rows = min(batch_rows, most_bytes // (RESERVED_BYTES * (self.layout.count + 1)) + 1)
        for column in self.layout.columns:
            if column.source == SOURCE_KEY:
                if key is None or column.position >= key.count:
                    raise ValueError(f"column {column.name}: the key has no position {column.position}")
                require_kind(column, key.column_array[column.position].kind)
                self.key_count = max(self.key_count, column.position + 1)
            elif column.source == SOURCE_RECORD:
                if record is None or column.position >= record.count:
                    raise ValueError(f"column {column.name}: the record has no position {column.position}")
                require_kind(column, record.kind_array[column.position])
                self.reads_record = True
        self.fields = <Field *> malloc((self.key_count + 1) * sizeof(Field))
        if self.fields == NULL:
            raise MemoryError()
        if type(scan) is list:
            self.pairs = scan
            return
        self.source = scan
        self.scan = (<TransactionScan> scan).read_all() if isinstance(scan, TransactionScan) else scan
        if self.scan is None:
            raise TypeError("a reader needs a scan")
        self.large_values = LargeValues(self.scan)

    def __dealloc__(self):
        free(self.fields)
        buffer_free(&self.key_values)
        buffer_free(&self.ends)
        buffer_free(&self.scratch)

    def __iter__(self):
        return self

    def __arrow_c_schema__(self):
        return self.layout.schema_capsule()

    def close(self):
        """Releases the scan's resources."""
        if self.scan is None:
            self.pairs = []
        else:
            self.scan.close()
            self.large_values = None

    def __next__(self):
        cdef Batch *batch
        cdef Scan scan = self.scan
        cdef int status
        if scan is None:
            return self.next_of_pairs()
        if scan.is_filling:
            raise ValueError("the scan is being read by another thread")
        if scan.row_next == scan.row_count and scan.is_at_end:
            raise StopIteration
        if scan.owner is not None:
            scan.owner.check_open()
        batch = batch_new(self.layout.types, self.layout.count, self.reserved_rows)
        if batch == NULL:
            raise MemoryError()
        scan.is_filling = True
        with nogil:
            status = self.fill(batch, scan)
            batch_trim(batch)
        scan.is_filling = False
        return self.finished(batch, status)

    cdef ArrowBatch next_of_pairs(self):
        cdef int64_t most = min(self.batch_rows, max(len(self.pairs) - self.pair_next, 0))
        cdef Batch *batch = batch_new(self.layout.types, self.layout.count, min(most + 1, self.reserved_rows))
        cdef bytes key, value
        cdef int status = 0
        if batch == NULL:
            raise MemoryError()
        try:
            while status == 0 and batch.length < most and batch_bytes(batch) < self.most_bytes:
                key, value = self.pairs[self.pair_next]
                if key is None or value is None:
                    raise TypeError("a key and a record are bytes")
                status = self.append_row(batch, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key), PyBytes_AS_STRING(value),
                                         PyBytes_GET_SIZE(value))
                self.pair_next += 1
        except BaseException:
            batch_release(batch)
            raise
        return self.finished(batch, status)

    cdef ArrowBatch finished(self, Batch *batch, int status):
        """Takes ownership of the batch."""
        cdef ArrowBatch result
        if status != 0 or batch.length == 0:
            batch_release(batch)
            self.close()
            if status == FIELD_OTHER:
                raise FieldMismatch((<ArrowColumn> self.layout.columns[self.failed_column]).path.label)
            checked(status)
            raise StopIteration
        result = ArrowBatch.__new__(ArrowBatch)
        result.layout, result.batch = self.layout, batch
        return result

    cdef int fill(self, Batch *batch, Scan scan) noexcept nogil:
        cdef Row *row
        cdef bint is_tagged
        cdef int status
        while batch.length < self.batch_rows and batch_bytes(batch) < self.most_bytes:
            if scan.row_next == scan.row_count:
                if scan.is_at_end:
                    return 0
                status = scan.gather()
                if status <= 0:
                    return status
            while scan.row_next < scan.row_count and batch.length < self.batch_rows:
                row = &scan.rows[scan.row_next]
                is_tagged = self.reads_record and has_tag(scan.buffer + row.value_offset, row.value_size)
                if is_tagged:
                    status = self.append_tagged(batch, scan.buffer + row.key_offset, row.key_size,
                                                scan.buffer + row.value_offset, row.value_size)
                else:
                    status = self.append_row(batch, scan.buffer + row.key_offset, row.key_size,
                                             scan.buffer + row.value_offset, row.value_size)
                if status != 0:
                    return status
                scan.row_next += 1
                if is_tagged:                               # the batch may be full
                    break
        return 0

    cdef int append_tagged(self, Batch *batch, const char *key, size_t key_size, const char *stored,
                           size_t size) noexcept nogil:
        """append_row() for a row with large values."""
        cdef size_t at = 0
        cdef uint32_t i
        while has_tag(stored + at, size - at):
            for i in range(self.layout.count):
                if self.layout.outputs[i].source == SOURCE_RECORD and (
                        self.layout.outputs[i].position == tag_field(stored + at)):
                    return self.append_loaded(batch, key, key_size, stored, size)
            at += TAG_BYTES
        return self.append_row(batch, key, key_size, stored + at, size - at)

    cdef int append_loaded(self, Batch *batch, const char *key, size_t key_size, const char *stored,
                           size_t size) noexcept with gil:
        cdef bytes record
        cdef uint32_t i
        try:
            record = self.large_values.record(key[:key_size], stored[:size], [
                self.layout.outputs[i].position for i in range(self.layout.count)
                if self.layout.outputs[i].source == SOURCE_RECORD])
        except BaseException as error:
            keep_raised(error)
            return RAISED
        return self.append_row(batch, key, key_size, PyBytes_AS_STRING(record), PyBytes_GET_SIZE(record))

    cdef int read_key(self, const char *p, const char *end) noexcept nogil:
        cdef Field *field
        cdef uint32_t i
        self.key_values.size = 0
        for i in range(self.key_count):
            field = &self.fields[i]
            field.start = self.key_values.size
            field.state = key_read(&self.key.column_array[i], &p, end, &self.key_values, &self.ends)
            if field.state < 0:
                return field.state
            field.size = self.key_values.size - field.start
        return 0

    cdef int append_row(self, Batch *batch, const char *key, size_t key_size, const char *value,
                        size_t value_size) noexcept nogil:
        cdef Output *output
        cdef Record record
        cdef uint64_t identity[2]
        cdef bint has_identity = False
        cdef char word[8]
        cdef const char *p
        cdef size_t size
        cdef uint32_t i
        cdef int state, status = 0
        if key_size < self.prefix_length:
            return fail(CORRUPTION, "a key is shorter than its prefix", NULL, <uint64_t> NO_OFFSET)
        key += self.prefix_length
        key_size -= self.prefix_length
        if self.key_count:
            status = self.read_key(key, key + key_size)
        if status == 0 and self.reads_record:
            status = record_open(value, value_size, &record)
        if status < 0:
            return status
        for i in range(self.layout.count):
            output = &self.layout.outputs[i]
            if output.source == SOURCE_RECORD:
                state = record_get(&record, output.position, &p, &size)
                if state == FIELD_MISSING:
                    p, size = output.default_value, output.default_size
                    state = FIELD_VALUE if output.has_default else FIELD_NULL
            elif output.source == SOURCE_KEY:
                state = self.fields[output.position].state
                p, size = self.key_values.data + self.fields[output.position].start, self.fields[output.position].size
            elif output.source == SOURCE_ROW_KEY:
                p, size, state = key, key_size, FIELD_VALUE
            else:
                if not has_identity:
                    row_identity(key, key_size, self.secret, identity)
                    has_identity = True
                p, size, state = word, int_put(word, <int64_t> identity[output.position]), FIELD_VALUE
            if output.path != NULL and state == FIELD_VALUE:
                state = path_find(output.path, p, size, &p, &size, &self.scratch)
                if state == FIELD_OTHER:
                    self.failed_column = i
                    return FIELD_OTHER
            if state == FIELD_VALUE:
                status = output.type.append(&batch.columns[i], output.type, p, size)
            elif state == FIELD_NULL:
                status = column_null(&batch.columns[i], output.type)
            else:
                status = state
            if status < 0:
                self.failed_column = i
                return status
        batch.length += 1
        return 0


cdef int require_kind(ArrowColumn column, int kind) except -1:
    if column.path is not None:
        if kind != VALUE_JSON and kind != VALUE_ANY or column.path.reader.kind != column.type.kind:
            raise ValueError(f"column {column.name}: a path leads into documents, to values of the column's kind")
    elif column.type.kind != kind:
        raise ValueError(f"column {column.name} is of kind {column.type.kind}, but its source is of kind {kind}")
    return 0
