"""Rows read one at a time: from values of a key to a tuple of values in one call.

    point      values of a key -> key -> own write, or the version at the snapshot -> row
    range      rows between two keys, in their order

Inside a transaction (`core`) a read sees its snapshot and its own writes, and is remembered for the commit as by
TransactionKeySpace. Without one it takes the newest snapshot, and the caller may pass the catalog version that it
planned with. If the snapshot has another version, the result is STALE and the caller must plan again. So a single read
needs no transaction, yet never uses an outdated definition.

Bytes are copied out of the engine and decoded outside of the read guard: a Python object made inside could start the
garbage collector, which could close a database, and closing waits for all readers.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF, Py_XDECREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_New
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcmp, memcpy

from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_POINTER
from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.storage.engine cimport Engine, Row, Scan, open_scan, routes_key, routing_of
from phantomdb.core._ext.storage cimport Sharding, guard_enter, guard_exit, key_hash, prefix_of_hash
from phantomdb.core._ext.codec cimport (FIELD_MISSING, FIELD_NULL, FIELD_VALUE, MAX_KEY_BYTES, MAX_VALUE_BYTES,
                                        PREFIX_BYTES, VALUE_INT, Buffer, Key, KeyCodec, KeyColumn, KeyReader, Record,
                                        RecordCodec, buffer_append, buffer_free, buffer_init, buffer_reserve, int_get,
                                        key_append_object, key_read, key_too_long, read_int, record_get, record_open,
                                        value_to_python)
from phantomdb.core._ext.support cimport BUSY, CORRUPTION, NO_OFFSET, checked, fail, load_ptr, raise_status
from phantomdb.core._ext.storage.transactions cimport TransactionCore, scan_within
from phantomdb.core._ext.storage.value_log cimport ValuePointer, value_log_read
from phantomdb.core._ext.storage.tree cimport View, view_get, view_prefetch
from phantomdb.core._ext.storage.concurrency cimport write_set_get
from phantomdb.query._ext.values cimport FIELD_OTHER, FieldPath, path_find
from phantomdb.query._ext.values import FieldMismatch

FROM_KEY = ROW_FROM_KEY
FROM_RECORD = ROW_FROM_RECORD
FROM_ROW_KEY = ROW_FROM_ROW_KEY
FROM_NOTHING = ROW_FROM_NOTHING
FROM_WHOLE_RECORD = ROW_FROM_WHOLE_RECORD
STALE = object()
UNDECODED = object()

cdef object _stale = STALE, _undecoded = UNDECODED
cdef bytes VERSION_KEY = b"cv"       # query/catalog/keys.py has the same: prefix and key of the catalog's version
cdef uint64_t VERSION_HASH = key_hash(PyBytes_AS_STRING(VERSION_KEY), 2)

cdef enum:
    KEY_STACK_BYTES = 256
    IS_HERE = 2
    ROUTED_ROWS = 1024               # that an index leads to, and that are asked for at once


cdef inline void put(PyObject **slot, object value) noexcept:
    """Stores `value` in the slot, and releases the old one if there is any."""
    cdef PyObject *old = slot[0]
    Py_INCREF(value)
    slot[0] = <PyObject *> value
    Py_XDECREF(old)


# -------------------------------------------------------------------- one key

cdef int append_large_value(Engine engine, const char *value, size_t value_size, Buffer *out) noexcept nogil:
    """Appends the value that a pointer refers to. The caller makes sure that its file is not removed meanwhile."""
    cdef ValuePointer pointer
    cdef int status
    if value_size != sizeof(ValuePointer):
        return fail(CORRUPTION, "a value pointer has a wrong size", NULL, <uint64_t> NO_OFFSET)
    memcpy(&pointer, value, sizeof(ValuePointer))
    if pointer.value_size > MAX_VALUE_BYTES:
        return fail(CORRUPTION, "a value pointer names an impossible size", NULL, <uint64_t> NO_OFFSET)
    status = buffer_reserve(out, pointer.value_size)
    if status == 0:
        status = value_log_read(engine.values, &pointer, out.data + out.size)
    if status == 0:
        out.size += pointer.value_size
    return status


cdef inline uint32_t partition_for(Engine engine, const char *key, size_t key_size) noexcept nogil:
    if engine.partition_count == 1:
        return 0
    if (<Sharding *> engine.sharding).is_group:              # view_get() looks through all
        return engine.partition_count
    return engine.partition_of(prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES)))


cdef int read_once(Engine engine, const char *key, size_t key_size, uint64_t hash_value, uint64_t snapshot,
                   bint may_block, Buffer *out) noexcept nogil:
    """1 or 0, as read_committed; BUSY: the read needs the disk, but `may_block` is false."""
    cdef VersionRef version
    cdef uint32_t partition = partition_for(engine, key, key_size)
    cdef uint32_t token
    cdef int status
    token = guard_enter(engine.guard)
    status = engine.check_usable()
    if status == 0:
        status = view_get(<View *> load_ptr(<void **> &engine.view), partition, key, key_size, hash_value, snapshot,
                          may_block, &version)
    if status == 1 and out != NULL:
        if version.kind != KIND_POINTER:
            status = buffer_append(out, version.value, version.value_size)
        elif may_block:
            status = append_large_value(engine, version.value, version.value_size, out)
        else:
            status = BUSY
        if status == 0:
            status = 1
    guard_exit(engine.guard, token)
    return status


cdef int read_routed(Engine engine, const char *key, size_t key_size, uint64_t snapshot, Buffer *out) except -1:
    """1 or 0, as read_committed; IS_HERE: the key lies in this engine."""
    cdef object value = routing_of(engine).read(key[:key_size], snapshot)
    if value is None or value is False:
        return 0 if value is None else IS_HERE
    if out != NULL:
        checked(buffer_append(out, PyBytes_AS_STRING(value), len(<bytes?> value)))
    return 1


cdef int read_committed(Engine engine, const char *key, size_t key_size, uint64_t hash_value, uint64_t snapshot,
                        Buffer *out) except -1:
    cdef int status = IS_HERE
    if routes_key(engine, key, key_size):
        status = read_routed(engine, key, key_size, snapshot, out)
    if status != IS_HERE:
        return status
    status = read_once(engine, key, key_size, hash_value, snapshot, False, out)
    if status == BUSY:
        with nogil:
            status = read_once(engine, key, key_size, hash_value, snapshot, True, out)
    return raise_status(status) if status < 0 else status


cdef int read_own(TransactionCore core, const char *key, size_t key_size, bint is_validated, Buffer *out) except -1:
    cdef VersionRef version
    cdef uint64_t hash_value = key_hash(key, key_size)
    cdef int status = write_set_get(core.writes, key, key_size, hash_value, &version)
    if status < 0:
        raise_status(status)
    if status == 1:
        if version.kind == KIND_DELETE:
            return 0
        if out != NULL and version.kind != KIND_POINTER:
            checked(buffer_append(out, version.value, version.value_size))
        elif out != NULL:
            with nogil:
                status = append_large_value(core.engine, version.value, version.value_size, out)
            checked(status)
        return 1
    core.has_read = True
    if core.tracks_reads or is_validated:
        remember(core, key, key_size, hash_value)
    return read_committed(core.engine, key, key_size, hash_value, core.snapshot_ts, out)


cdef int remember(TransactionCore core, const char *key, size_t key_size, uint64_t hash_value) except -1:
    cdef Key remembered
    remembered.data, remembered.size = <char *> key, key_size
    return core.remember_key(&remembered, hash_value,
                             prefix_of_hash(key_hash(key + PREFIX_BYTES, key_size - PREFIX_BYTES)))


cdef bint is_current(Engine engine, uint64_t snapshot, bytes version) except -1:
    cdef char storage[KEY_STACK_BYTES]
    cdef Buffer row
    buffer_init(&row, storage, KEY_STACK_BYTES)
    try:
        if read_committed(engine, PyBytes_AS_STRING(VERSION_KEY), 2, VERSION_HASH, snapshot, &row) == 0:
            return not version.strip(b"\0")                  # a new database has no such row: its version is 0
        return (row.size == <size_t> PyBytes_GET_SIZE(version)
                and memcmp(row.data, PyBytes_AS_STRING(version), row.size) == 0)
    finally:
        buffer_free(&row)


# -------------------------------------------------------------------- rows

@cython.final
cdef class RowReader:
    """Reads some values of the rows of one table."""

    def __cinit__(self, Engine engine not None, bytes prefix not None, KeyCodec keys not None,
                  RecordCodec records not None, outputs):
        cdef uint32_t i
        cdef list specs = list(outputs)
        self.engine, self.keys, self.records = engine, keys, records
        self.prefix = bytes((ROWS_PREFIX,)) + prefix
        self.count = len(specs)
        self.outputs = <RowOutput *> malloc((self.count + 1) * sizeof(RowOutput))
        if self.outputs == NULL:
            raise MemoryError()
        for i in range(self.count):
            source, position, _, _ = specs[i]
            if source == ROW_FROM_KEY and 0 <= position < keys.count:
                self.key_depth = max(self.key_depth, position + 1)
            elif source == ROW_FROM_RECORD and 0 <= position < records.count:
                self.reads_record = True
            elif source == ROW_FROM_ROW_KEY or source == ROW_FROM_WHOLE_RECORD:
                self.has_bytes = True
            elif source != ROW_FROM_NOTHING:
                raise ValueError(f"invalid source or position of an output: {source}, {position}")
            self.outputs[i].source, self.outputs[i].position = source, position
        self.defaults = tuple([default for _, _, default, _ in specs])
        self.restores = tuple([restore for _, _, _, restore in specs])
        for position in range(min(self.key_depth, <uint32_t> NUMBER_COLUMNS)):
            found = [i for i in range(self.count)
                     if self.outputs[i].source == ROW_FROM_KEY and self.outputs[i].position == position]
            if keys.column_array[position].kind != VALUE_INT or len(found) > 1 or (
                    found and self.restores[found[0]] is not None):
                break
            self.number_outputs[position] = found[0] if found else self.count
            self.number_depth += 1

    def __dealloc__(self):
        free(self.outputs)

    cdef RowReader only(self, object positions):
        cdef uint32_t i
        cdef RowReader part = RowReader(self.engine, self.prefix[PREFIX_BYTES:], self.keys, self.records, [
            (self.outputs[i].source if i in positions else ROW_FROM_NOTHING, self.outputs[i].position,
             self.defaults[i], self.restores[i]) for i in range(self.count)])
        for i in range(self.count):
            if i not in positions:
                part.outputs[i].source = ROW_FROM_ELSEWHERE
        return part

    # ---- snapshots

    cdef int open(self, TransactionCore core, bytes version, uint64_t *snapshot) except -1:
        """1: the snapshot to read at is open; 0: its catalog's version differs from `version`."""
        cdef bint is_up_to_date = True
        if core is not None:
            core.require_open()
            snapshot[0] = core.snapshot_ts
            return 1
        checked(self.engine.check_usable())
        checked(self.engine.open_snapshot(0, snapshot))
        if version is None:
            return 1
        try:
            is_up_to_date = False
            is_up_to_date = is_current(self.engine, snapshot[0], version)
        finally:
            if not is_up_to_date:
                self.engine.close_snapshot(snapshot[0])
        return is_up_to_date

    cdef int close(self, TransactionCore core, uint64_t snapshot) except -1:
        if core is None:
            self.engine.close_snapshot(snapshot)
        return 0

    cdef int read(self, TransactionCore core, uint64_t snapshot, const char *key, size_t size, Buffer *out) except -1:
        if core is not None:
            return read_own(core, key, size, False, out)
        return read_committed(self.engine, key, size, key_hash(key, size), snapshot, out)

    # ---- points

    cdef tuple point(self, TransactionCore core, uint64_t snapshot, tuple values):
        cdef char key_storage[KEY_STACK_BYTES]
        cdef char storage[ROW_STACK_BYTES]
        cdef Buffer whole, record
        cdef size_t start = PyBytes_GET_SIZE(self.prefix)
        cdef uint32_t i
        if len(values) != self.keys.count:
            raise ValueError(f"{len(values)} values for a key of {self.keys.count}")
        buffer_init(&whole, key_storage, KEY_STACK_BYTES)
        buffer_init(&record, storage, ROW_STACK_BYTES)
        try:
            checked(buffer_append(&whole, PyBytes_AS_STRING(self.prefix), start))
            for i in range(self.keys.count):
                key_append_object(&self.keys.column_array[i], values[i], &whole)
            if whole.size > MAX_KEY_BYTES + PREFIX_BYTES:
                key_too_long()
            if self.read(core, snapshot, whole.data, whole.size, &record) == 0:
                return None
            return self.decode(core, snapshot, whole.data + start, whole.size - start, record.data, record.size)
        finally:
            buffer_free(&whole)
            buffer_free(&record)

    cdef tuple point_at(self, TransactionCore core, uint64_t snapshot, const char *key, size_t size):
        """The row to which an index leads, by its whole key."""
        cdef char storage[ROW_STACK_BYTES]
        cdef Buffer record
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix)
        buffer_init(&record, storage, ROW_STACK_BYTES)
        try:
            self.read_indexed(core, snapshot, key, size, &record)
            return self.decode(core, snapshot, key + skipped, size - skipped, record.data, record.size)
        finally:
            buffer_free(&record)

    cdef int read_indexed(self, TransactionCore core, uint64_t snapshot, const char *key, size_t size,
                          Buffer *out) except -1:
        if self.read(core, snapshot, key, size, out) == 0:
            checked(fail(CORRUPTION, "an index leads to a row that is not there", NULL, <uint64_t> NO_OFFSET))
        return 0

    # ---- ranges

    def range(self, TransactionCore core, start, stop, limit=None, bint reverse=False, bytes version=None):
        """The rows with start <= key < stop in key order, or backwards; at most `limit`. Or STALE."""
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef uint64_t snapshot
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix) - PREFIX_BYTES
        cdef Row *row
        cdef list result = []
        if not self.open(core, version, &snapshot):
            return _stale
        try:
            rows.begin(self.engine, core, snapshot, start, stop, limit, reverse)
            while (row := rows.next()) != NULL:
                if row.key_size < skipped:
                    checked(fail(CORRUPTION, "a key is shorter than its prefix", NULL, <uint64_t> NO_OFFSET))
                result.append(self.decode(rows.scan, 0, rows.scan.buffer + row.key_offset + skipped,
                                          row.key_size - skipped, rows.scan.buffer + row.value_offset, row.value_size))
            rows.end()
            return result
        finally:
            self.close(core, snapshot)

    # ---- values

    cdef tuple decode(self, object source, uint64_t snapshot, const char *row_key, size_t row_key_size,
                      const char *record, size_t record_size):
        cdef tuple row = PyTuple_New(self.count)
        self.decode_values(source, snapshot, row_key, row_key_size, record, record_size, items_of(row))
        if self.has_bytes:
            self.add_bytes(row_key, row_key_size, record, record_size, items_of(row))
        return row

    cdef int add_bytes(self, const char *row_key, size_t row_key_size, const char *record, size_t record_size,
                       PyObject **out) except -1:
        cdef uint32_t i
        for i in range(self.count):
            if self.outputs[i].source == ROW_FROM_ROW_KEY:
                put(&out[i], PyBytes_FromStringAndSize(row_key, row_key_size))
            elif self.outputs[i].source == ROW_FROM_WHOLE_RECORD:
                put(&out[i], PyBytes_FromStringAndSize(record, record_size))
        return 0

    cdef int decode_values(self, object source, uint64_t snapshot, const char *row_key, size_t row_key_size,
                           const char *record, size_t record_size, PyObject **out) except -1:
        cdef Record fields
        cdef const char *p
        cdef size_t size
        cdef uint32_t i
        cdef int state
        if self.reads_record and has_tag(record, record_size):
            return decode_tagged(self, source, snapshot, row_key, row_key_size, record, record_size, out)
        if self.key_depth:
            self.decode_key(row_key, row_key_size, out)
        if self.reads_record:
            checked(record_open(record, record_size, &fields))
        for i in range(self.count):
            if self.outputs[i].source == ROW_FROM_RECORD:
                state = record_get(&fields, self.outputs[i].position, &p, &size)
                if state == FIELD_VALUE:
                    put(&out[i], self.value(i, self.records.kind_array[self.outputs[i].position], p, size))
                elif state == FIELD_NULL:
                    put(&out[i], None)
                elif state == FIELD_MISSING:
                    put(&out[i], copied(<object> PyTuple_GET_ITEM(self.defaults, i)))
                else:
                    raise_status(state)
            elif self.outputs[i].source == ROW_FROM_NOTHING:
                put(&out[i], None)
        return 0

    cdef int decode_key(self, const char *p, size_t size, PyObject **out) except -1:
        """Fills in the outputs that come from the key."""
        cdef const char *end = p + size
        cdef const KeyColumn *column
        cdef KeyReader reader
        cdef int64_t number
        cdef uint32_t position, i
        for position in range(self.key_depth):
            column = &self.keys.column_array[position]
            if position >= self.number_depth or p == end or <uint8_t> p[0] == column.null_byte:
                return self.decode_key_from(position, p, end, out)
            reader.p, reader.end, reader.mask = <const uint8_t *> p, <const uint8_t *> end, column.mask
            checked(read_int(&reader, &number))
            p = <const char *> reader.p
            if (i := self.number_outputs[position]) < self.count:
                put(&out[i], number)
        return 0

    cdef int decode_key_from(self, uint32_t first, const char *p, const char *end, PyObject **out) except -1:
        cdef char storage[KEY_STACK_BYTES]
        cdef Buffer scratch, ends
        cdef uint32_t position, i
        cdef int state
        buffer_init(&scratch, storage, KEY_STACK_BYTES)
        buffer_init(&ends, NULL, 0)
        try:
            for position in range(first, self.key_depth):
                scratch.size = 0
                state = key_read(&self.keys.column_array[position], &p, end, &scratch, &ends)
                checked(state)
                for i in range(self.count):
                    if self.outputs[i].source == ROW_FROM_KEY and self.outputs[i].position == position:
                        put(&out[i], None if state != FIELD_VALUE else self.value(
                            i, self.keys.column_array[position].kind, scratch.data, scratch.size))
            return 0
        finally:
            buffer_free(&scratch)
            buffer_free(&ends)

    cdef object value(self, uint32_t output, int kind, const char *p, size_t size):
        cdef object restore = <object> PyTuple_GET_ITEM(self.restores, output)
        cdef int64_t number
        if restore is None and kind == VALUE_INT:
            checked(int_get(p, size, &number))
            return number
        if restore is _undecoded:
            return undecoded(kind, p, size)
        if type(restore) is FieldPath:
            return self.field(<FieldPath> restore, p, size)
        return value_to_python(kind, p, size) if restore is None else restore(value_to_python(kind, p, size))

    cdef object field(self, FieldPath path, const char *p, size_t size):
        """A field of a document that is stored in a record or key."""
        cdef char storage[KEY_STACK_BYTES]
        cdef Buffer scratch
        cdef int state
        buffer_init(&scratch, storage, KEY_STACK_BYTES)
        try:
            state = path_find(&path.reader, p, size, &p, &size, &scratch)
            if state == FIELD_OTHER:
                raise FieldMismatch(path.label)
            checked(state)
            return value_to_python(path.reader.kind, p, size) if state == FIELD_VALUE else None
        finally:
            buffer_free(&scratch)


cdef int decode_tagged(RowReader reader, object source, uint64_t snapshot, const char *row_key, size_t row_key_size,
                       const char *stored, size_t size, PyObject **out) except -1:
    """decode_values() for a row with large values, of which it reads those that are outputs."""
    cdef size_t start = tags_size(stored, size)
    cdef const char *tag = stored
    cdef bytes value
    cdef uint32_t i
    reader.decode_values(None, 0, row_key, row_key_size, stored + start, size - start, out)
    while tag != stored + start:
        value = None
        for i in range(reader.count):
            if reader.outputs[i].source == ROW_FROM_RECORD and reader.outputs[i].position == tag_field(tag):
                if value is None:
                    value = LargeValues(reader.engine if source is None else source, snapshot).read(
                        reader.prefix[PREFIX_BYTES:] + row_key[:row_key_size], tag)
                put(&out[i], reader.value(i, reader.records.kind_array[tag_field(tag)], value, len(value)))
        tag += TAG_BYTES
    return 0


@cython.final
@cython.freelist(4)
cdef class _Rows:
    """Iterates over the rows of a range, and adds only the part that was consumed to the read set."""

    cdef int begin(self, Engine engine, TransactionCore core, uint64_t snapshot, object start, object stop,
                   object limit, bint reverse) except -1:
        if core is None:
            self.scan = open_scan(engine, ROWS_PREFIX, start, stop, reverse, limit, snapshot, NULL, NULL, 0)
            return 0
        self.tracked = scan_within(core, ROWS_PREFIX, start, stop, reverse, limit)
        self.scan = self.tracked.scan
        return 0

    cdef Row *next(self) except? NULL:
        """The next row, borrowed until the next call; NULL at the end."""
        cdef Scan scan = self.scan
        cdef Row *row
        if scan.row_next == scan.row_count and (scan.is_at_end or scan.refill() == 0):
            return NULL
        row = &scan.rows[scan.row_next]
        scan.row_next += 1
        if self.tracked is not None and self.tracked.is_tracked and scan.row_next == scan.row_count:
            self.last = PyBytes_FromStringAndSize(scan.buffer + row.key_offset, row.key_size)
        return row

    cdef int64_t skip(self, uint64_t count) except -1:
        cdef int64_t skipped = self.scan.skip_rows(count)
        if skipped and self.tracked is not None and self.tracked.is_tracked:
            self.last = PyBytes_FromStringAndSize(self.scan.cursor.key + PREFIX_BYTES,
                                                  self.scan.cursor.key_size - PREFIX_BYTES)
        return skipped

    cdef int end(self) except -1:
        """Records the read after the last row."""
        if self.tracked is not None and self.tracked.is_tracked:
            if self.scan.remaining:                         # at the end of the range, not of the limit
                self.tracked.widen(None)
            elif self.last is not None:
                self.tracked.widen(self.last)
        return 0

    cdef int leave(self) except -1:
        """Records the read when the caller stops early: only the consumed rows count."""
        cdef Scan scan = self.scan
        cdef Row *row
        if self.tracked is not None and self.tracked.is_tracked:
            if scan.row_next:
                row = &scan.rows[scan.row_next - 1]
                self.tracked.widen(PyBytes_FromStringAndSize(scan.buffer + row.key_offset, row.key_size))
            elif self.last is not None:
                self.tracked.widen(self.last)
        return 0

    cdef int pause(self, bint is_last) except -1:
        """Records the read so far. `is_last`: the read set is left alone from now on."""
        if not is_last:
            return self.leave()
        self.tracked = None
        return 0


cdef inline int append_row_key(_RowKeys keys, Scan scan, const Row *entry, bytes prefix, KeyCodec index) except -1:
    """Appends the whole key of the row that an entry leads to."""
    cdef const char *p = scan.buffer + entry.value_offset
    cdef const char *end = p + entry.value_size
    cdef uint32_t i
    if entry.value_size == 0:                               # the row key follows the indexed values
        p = scan.buffer + entry.key_offset
        end = p + entry.key_size
        p += min(<size_t> (PyBytes_GET_SIZE(prefix) - PREFIX_BYTES), <size_t> entry.key_size)
        for i in range(index.count):
            keys.scratch.size = 0
            checked(key_read(&index.column_array[i], &p, end, &keys.scratch, &keys.spare))
    checked(buffer_append(&keys.bytes, PyBytes_AS_STRING(prefix), PyBytes_GET_SIZE(prefix)))
    return checked(buffer_append(&keys.bytes, p, end - p))


cdef int fetch_rows(_RowKeys keys, Scan scan, bytes prefix, KeyCodec index) except -1:
    """Asks the groups at once for the rows of all entries that the scan has gathered."""
    cdef size_t start = keys.bytes.size
    cdef list wanted = []
    cdef uint32_t i
    for i in range(scan.row_count):
        append_row_key(keys, scan, &scan.rows[i], prefix, index)
        wanted.append(keys.bytes.data[start:keys.bytes.size])
        keys.bytes.size = start
    scan.row_goal = ROUTED_ROWS
    routing_of(scan.engine).prefetch(wanted, scan.cursor.dead.snapshot)
    return 0


@cython.final
@cython.freelist(4)
cdef class _RowKeys:
    """Whole keys of rows, taken from entries of an index, a group at a time."""

    def __cinit__(self):
        buffer_init(&self.bytes, NULL, 0)
        buffer_init(&self.scratch, NULL, 0)
        buffer_init(&self.spare, NULL, 0)

    def __dealloc__(self):
        buffer_free(&self.bytes)
        buffer_free(&self.scratch)
        buffer_free(&self.spare)

    cdef uint32_t gather(self, _Rows rows, bytes prefix, KeyCodec index) except? 0:
        """Collects the keys of the next rows, and returns how many; 0 at the end."""
        cdef Scan scan = rows.scan
        cdef Row *row
        self.bytes.size = self.ends[0] = self.count = 0
        while self.count < GROUP_ROWS and (row := rows.next()) != NULL:
            if scan.row_next == 1 and scan.pages is not None:
                fetch_rows(self, scan, prefix, index)
            append_row_key(self, scan, row, prefix, index)
            self.count += 1
            self.ends[self.count] = self.bytes.size
            if scan.row_next == scan.row_count:             # a LIMIT may need no more than the scan has fetched
                break
        return self.count

    cdef void prefetch(self, Engine engine) noexcept:
        """Prefetches the memory for the whole group before the first lookup, so that the cache misses overlap."""
        cdef uint64_t hashes[GROUP_ROWS]
        cdef uint32_t partitions[GROUP_ROWS]
        cdef const char *key
        cdef size_t size
        cdef View *view
        cdef uint32_t i, token
        cdef int step
        for i in range(self.count):
            key, size = self.bytes.data + self.ends[i], self.ends[i + 1] - self.ends[i]
            hashes[i], partitions[i] = key_hash(key, size), partition_for(engine, key, size)
        token = guard_enter(engine.guard)
        if engine.check_usable() == 0:
            view = <View *> load_ptr(<void **> &engine.view)
            for step in range(3):
                for i in range(self.count):
                    view_prefetch(view, partitions[i], self.bytes.data + self.ends[i], self.ends[i + 1] - self.ends[i],
                                  hashes[i], step)
        guard_exit(engine.guard, token)
