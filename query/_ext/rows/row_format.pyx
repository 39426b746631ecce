"""What the store keeps of a row: its key, its record, its entries in indexes, each made from the bytes of the values.

    Python's values   --row_values-->  \                  /--> key        t | table id | primary key
                                        bytes of the values --> record     the other columns
    key and record    --read-------->  /                  \--> entries    t | index id | indexed values | row key

Records, keys and entries are all built from the same bytes of a value; the latter two re-encode them to sort. So
changing stored rows, or building an index over them, creates no Python object for a value that is not needed.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcmp

from phantomdb.core._ext.codec cimport (FIELD_MISSING, FIELD_NULL, PREFIX_BYTES, Buffer, KeyCodec, Record, RecordCodec,
                                        ValueBytes, buffer_append, buffer_free, buffer_init, int_put, key_append,
                                        key_append_null, key_read, record_get, record_open, record_put, row_values,
                                        value_to_python)
from phantomdb.core._ext.storage.engine cimport Row, Scan
from phantomdb.core._ext.support cimport CORRUPTION, NO_MEMORY, NO_OFFSET, checked, fail
from phantomdb.core._ext.storage.transactions cimport TransactionCore

cdef enum:
    STACK_BYTES = 512


cdef int row_values_init(RowValues *values, uint32_t count) except -1:
    buffer_init(&values.bytes, values.storage, VALUES_STACK_BYTES)
    values.items = values.few
    if count > FEW_VALUES:
        values.items = <ValueBytes *> malloc(count * sizeof(ValueBytes))
        if values.items == NULL:
            raise MemoryError()
    return 0


cdef void row_values_free(RowValues *values) noexcept nogil:
    buffer_free(&values.bytes)
    if values.items != values.few:
        free(values.items)


cdef uint32_t *position_array(object positions, size_t expected, size_t row_size) except NULL:
    cdef list items = list(positions)
    cdef uint32_t *array
    if len(items) != expected:
        raise ValueError(f"{len(items)} positions for {expected} values")
    for position in items:
        if not 0 <= position < row_size:
            raise ValueError(f"a row of {row_size} has no position {position}")
    array = <uint32_t *> malloc((len(items) + 1) * sizeof(uint32_t))
    if array == NULL:
        raise MemoryError()
    for i, position in enumerate(items):
        array[i] = position
    return array


cdef class RowFormat:
    """The rows of one definition of a table."""

    def __cinit__(self, uint32_t count, bytes prefix not None, KeyCodec keys not None, key_positions,
                  RecordCodec records not None, record_positions, missing, restores):
        cdef list positions = list(record_positions)
        cdef tuple defaults = tuple(missing)
        cdef uint32_t i
        self.prefix = bytes((ROWS_PREFIX,)) + prefix
        self.start, self.start_size = PyBytes_AS_STRING(self.prefix), PyBytes_GET_SIZE(self.prefix)
        self.count, self.keys, self.records = count, keys, records
        self.restores = tuple(restores)
        if len(self.restores) != count:
            raise ValueError(f"{len(self.restores)} restores for a row of {count}")
        self.kinds = <uint8_t *> calloc(count + 1, 1)
        self.record_positions = <int64_t *> malloc((records.count + 1) * sizeof(int64_t))
        self.is_in_record = <bint *> calloc(keys.count + 1, sizeof(bint))
        if self.kinds == NULL or self.record_positions == NULL or self.is_in_record == NULL:
            raise MemoryError()
        self.has_hidden_key = len(key_positions) < keys.count
        self.key_width = keys.count - self.has_hidden_key
        self.key_positions = position_array(key_positions, self.key_width, count)
        for i in range(self.key_width):
            self.kinds[self.key_positions[i]] = keys.column_array[i].kind
            self.is_in_record[i] = self.key_positions[i] in positions
        if len(positions) != records.count or len(defaults) != records.count:
            raise ValueError(f"{len(positions)} positions for a record of {records.count}")
        for i in range(records.count):
            if not -1 <= positions[i] < <int64_t> count:
                raise ValueError(f"a row of {count} has no position {positions[i]}")
            self.record_positions[i] = positions[i]
            if positions[i] >= 0:
                self.kinds[self.record_positions[i]] = records.kind_array[i]
        row_values_init(&self.missing, records.count)
        row_values(records.kind_array, defaults, records.count, self.missing.items, &self.missing.bytes)

    def __dealloc__(self):
        free(self.kinds)
        free(self.key_positions)
        free(self.is_in_record)
        free(self.record_positions)
        if self.missing.items != NULL:
            row_values_free(&self.missing)

    cdef int read(self, const char *row_key, size_t row_key_size, const char *record, size_t record_size, bint with_key,
                  RowValues *out) noexcept nogil:
        cdef ValueBytes *value
        cdef Record fields
        cdef Buffer ends
        cdef const char *end = row_key + row_key_size
        cdef const char *p
        cdef size_t start
        cdef uint32_t i
        cdef int state = record_open(record, record_size, &fields)
        if state < 0:
            return state
        if fields.count > self.records.count:
            return fail(CORRUPTION, "a record has more fields than its table", NULL, <uint64_t> NO_OFFSET)
        for i in range(self.records.count):
            if self.record_positions[i] < 0:
                continue
            value = &out.items[self.record_positions[i]]
            value.data, value.size = NULL, 0
            state = record_get(&fields, i, &value.data, &value.size)
            if state < 0:
                return state
            if state == FIELD_MISSING:
                value[0] = self.missing.items[i]
        if self.has_hidden_key or not with_key:
            return 0
        buffer_init(&ends, NULL, 0)
        out.bytes.size = 0
        for i in range(self.keys.count):
            start = out.bytes.size
            state = key_read(&self.keys.column_array[i], &row_key, end, &out.bytes, &ends)
            if state < 0:
                break
            if self.is_in_record[i]:
                out.bytes.size = start
                continue
            value = &out.items[self.key_positions[i]]
            value.data, value.size = NULL if state == FIELD_NULL else out.bytes.data, out.bytes.size - start
        buffer_free(&ends)
        p = out.bytes.data                                  # the buffer may have moved while it grew
        for i in range(self.keys.count if state >= 0 else 0):
            value = &out.items[self.key_positions[i]]
            if value.data != NULL and not self.is_in_record[i]:
                value.data = p
                p += value.size
        return state if state < 0 else 0

    cdef bytes read_scanned(self, Scan scan, const Row *row, object positions, bint with_key, RowValues *out):
        cdef const char *key = scan.buffer + row.key_offset
        cdef const char *record = scan.buffer + row.value_offset
        cdef size_t size = row.value_size, skipped = self.start_size - PREFIX_BYTES
        cdef bytes loaded = None
        cdef uint32_t i
        if has_tag(record, size):
            loaded = LargeValues(scan).record(key[:row.key_size], record[:size], [
                i for i in range(self.records.count) if self.record_positions[i] in positions])
            record, size = PyBytes_AS_STRING(loaded), PyBytes_GET_SIZE(loaded)
        checked(self.read(key + skipped, row.key_size - skipped, record, size, with_key, out))
        return loaded

    cdef int put_key(self, const RowValues *values, int64_t row_id, Buffer *out) noexcept nogil:
        cdef const ValueBytes *value
        cdef char word[8]
        cdef uint32_t i
        cdef int status = buffer_append(out, self.start, self.start_size)
        for i in range(self.key_width):
            value = &values.items[self.key_positions[i]]
            if status == 0 and value.data == NULL:
                status = key_append_null(&self.keys.column_array[i], out)
            elif status == 0:
                status = key_append(&self.keys.column_array[i], value.data, value.size, out)
        if status == 0 and self.has_hidden_key:
            status = key_append(&self.keys.column_array[self.key_width], word, int_put(word, row_id), out)
        return status

    cdef int put_record(self, const RowValues *values, Buffer *out) noexcept nogil:
        cdef ValueBytes few[FEW_VALUES]
        cdef ValueBytes *fields = few
        cdef uint32_t i
        cdef int status = 0
        if self.records.count > FEW_VALUES:
            fields = <ValueBytes *> malloc(self.records.count * sizeof(ValueBytes))
            if fields == NULL:
                return fail(NO_MEMORY, NULL, NULL, <uint64_t> NO_OFFSET)
        for i in range(self.records.count):
            if self.record_positions[i] >= 0:
                fields[i] = values.items[self.record_positions[i]]
                if not is_unread(&fields[i]):
                    continue
                if status == 0:
                    status = buffer_append(out, (<const UnreadValue *> fields[i].data).tag, TAG_BYTES)
            fields[i].data, fields[i].size = NULL, 0
        if status == 0:
            status = record_put(fields, self.records.count, out)
        if fields != few:
            free(fields)
        return status

    cdef list decode(self, const RowValues *values, tuple positions):
        cdef list row = [None] * self.count
        cdef ValueBytes item
        cdef bytes large
        cdef uint32_t i, position
        for i in range(self.count if positions is None else len(positions)):
            position = i if positions is None else positions[i]
            item = values.items[position]
            if is_unread(&item):
                large = read_unread(&item)
                item.data, item.size = PyBytes_AS_STRING(large), PyBytes_GET_SIZE(large)
            if item.data != NULL:
                value = value_to_python(self.kinds[position], item.data, item.size)
                restore = self.restores[position]
                row[position] = value if restore is None else restore(value)
        return row

    def add_entries(self, TransactionCore core not None, ColumnIndex index not None, start, stop, uint64_t most):
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef bint with_key = index.has_any(self.key_positions, self.key_width)
        cdef size_t skipped = self.start_size - PREFIX_BYTES
        cdef const char *row_key
        cdef Buffer bytes, entries
        cdef RowValues values
        cdef uint64_t count = 0
        cdef Row *row = NULL
        cdef uint32_t i
        cdef list positions = [index.positions[i] for i in range(index.codec.count)]
        core.require_open()
        row_values_init(&values, self.count)
        buffer_init(&bytes, NULL, 0)
        buffer_init(&entries, NULL, 0)
        try:
            rows.begin(core.engine, core, core.snapshot_ts, start, stop, most, False)
            while count < most and bytes.size < ENTRIES_BYTES and (row := rows.next()) != NULL:
                row_key = rows.scan.buffer + row.key_offset + skipped
                _loaded = self.read_scanned(rows.scan, row, positions, with_key, &values)
                checked(index.append_entry(&values, row_key, row.key_size - skipped, &bytes, &entries))
                count += 1
            if row == NULL:
                rows.end()
                start = None
            else:
                rows.leave()
                start = PyBytes_FromStringAndSize(rows.scan.buffer + row.key_offset, row.key_size) + b"\0"
            return (count, start) if put_sorted(core, &bytes, &entries, index.is_unique) else None
        finally:
            row_values_free(&values)
            buffer_free(&bytes)
            buffer_free(&entries)


cdef bint differ(tuple positions, const RowValues *one, const RowValues *other) except -1:
    cdef const ValueBytes *a
    cdef const ValueBytes *b
    cdef uint32_t position
    for position in positions:
        a, b = &one.items[position], &other.items[position]
        if a.data != b.data and (a.data == NULL or b.data == NULL or a.size != b.size
                                 or memcmp(a.data, b.data, a.size) != 0):
            return True
    return False


cdef class ColumnIndex:
    """The entries of one index over columns."""

    def __cinit__(self, bytes prefix not None, KeyCodec codec not None, positions, uint32_t row_size, bint is_unique,
                  bint nulls_distinct):
        self.prefix, self.codec = bytes((ROWS_PREFIX,)) + prefix, codec
        self.start, self.start_size = PyBytes_AS_STRING(self.prefix), PyBytes_GET_SIZE(self.prefix)
        self.positions = position_array(positions, codec.count, row_size)
        self.is_unique, self.nulls_distinct = is_unique, nulls_distinct

    def __dealloc__(self):
        free(self.positions)

    cdef int put_entry(self, const RowValues *values, const char *row_key, size_t row_key_size,
                       Buffer *out) noexcept nogil:
        cdef const ValueBytes *value
        cdef bint has_null = False
        cdef uint32_t i
        cdef int status = buffer_append(out, self.start, self.start_size)
        for i in range(self.codec.count):
            value = &values.items[self.positions[i]]
            if status < 0:
                return status
            if value.data == NULL:
                has_null = True
                status = key_append_null(&self.codec.column_array[i], out)
            else:
                status = key_append(&self.codec.column_array[i], value.data, value.size, out)
        if status < 0:
            return status
        if self.is_unique and not (has_null and self.nulls_distinct):
            return 1
        return buffer_append(out, row_key, row_key_size)

    cdef int append_entry(self, const RowValues *values, const char *row_key, size_t row_key_size, Buffer *bytes,
                          Buffer *entries) noexcept nogil:
        cdef size_t start = bytes.size
        cdef int form = self.put_entry(values, row_key, row_key_size, bytes)
        if form < 0:
            return form
        cdef Entry entry = last_entry(bytes, start, self.start_size)
        if form:
            entry.value_size = <uint32_t> row_key_size
            form = buffer_append(bytes, row_key, row_key_size)
        return form if form < 0 else buffer_append(entries, <const char *> &entry, sizeof(Entry))

    cdef bint has_null(self, const RowValues *values) noexcept nogil:
        cdef uint32_t i
        for i in range(self.codec.count):
            if values.items[self.positions[i]].data == NULL:
                return True
        return False

    cdef bint has_any(self, const uint32_t *positions, uint32_t count) noexcept nogil:
        cdef uint32_t i, j
        for i in range(self.codec.count):
            for j in range(count):
                if self.positions[i] == positions[j]:
                    return True
        return False
