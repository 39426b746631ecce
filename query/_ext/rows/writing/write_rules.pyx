"""The rules by which the row writer changes a table: its columns, indexes and foreign keys, and which of them one kind
of change concerns. query/tables/rules.py makes them.

Each rule works on the bytes of values where it can. Where it cannot, it decodes the columns that it reads and calls
Python for that one result, so a statement pays for the features that it uses and no others.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from libc.stdint cimport uint8_t, uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from phantomdb.core._ext.codec cimport (FIELD_MISSING, PREFIX_BYTES, VALUE_INT, Buffer, KeyCodec, Record, ValueBytes,
                                        buffer_append, buffer_byte, buffer_free, buffer_init, record_get, record_open)
from phantomdb.core._ext.storage.engine cimport Row
from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.storage.transactions cimport TransactionCore, TransactionKeySpace
from phantomdb.query._ext.rows.documents cimport DocumentIndex, Entries, gather_entries
from phantomdb.query._ext.rows cimport (ROWS_PREFIX, ColumnIndex, RowFormat, RowValues, _RowKeys, _Rows, has_tag,
                                        position_array, row_values_free, row_values_init)
from phantomdb.query._ext.rows.spilling cimport KeyedSpool, Spool, new_spool

cdef enum:
    KEY_STACK_BYTES = 256


cdef class RowCounts:
    """How many rows of a table this process has written, whether or not they were committed."""

    def __init__(self, database):
        self.database = database


cdef class RowRules:
    """The columns and the primary key of one definition of a table."""

    def __init__(self, layout, columns, default_mark, sequences, Py_ssize_t placed_serial, RowCounts counts not None):
        cdef RowFormat row_format = <RowFormat?> layout.format
        cdef list rules = list(columns)
        cdef uint32_t i
        self.number, self.format, self.key_positions = layout.table.id, row_format, layout.row_key_positions
        self.default_mark, self.defaults, self.sequences = default_mark, layout.defaults, tuple(sequences)
        self.row_key_of = None if layout.keys.is_plain and not layout.table.spread_paths else layout.row_key
        self.placed_serial, self.counts = placed_serial, counts
        self.has_equal_keys = layout.keys.first_interval is not None
        self.expires, self.collection = layout.expiry is not None, layout.collection
        if self.columns != NULL or not len(rules) == len(self.defaults) == len(self.sequences) == row_format.count:
            raise ValueError(f"{len(rules)} rules for a row of {row_format.count}")
        self.columns = <ColumnRule *> calloc(len(rules) + 1, sizeof(ColumnRule))
        if self.columns == NULL:
            raise MemoryError()
        self.value_classes = [rule[0] for rule in rules]
        for i, (value_class, limit, is_nullable) in enumerate(rules):
            self.columns[i].value_class = NULL if value_class is None else <PyObject *> value_class
            self.columns[i].is_nullable = is_nullable
            self.columns[i].limit = -1 if limit is None else limit
        self.has_number_key = not row_format.has_hidden_key and row_format.keys.count == 1 and (
            row_format.keys.column_array[0].kind == VALUE_INT and row_format.keys.column_array[0].mask == 0)

    def __dealloc__(self):
        free(self.columns)


cdef inline int end_entry(Entries *out, bint is_unique) except -1:
    cdef size_t end = out.bytes.size << 1 | is_unique
    return checked(buffer_append(&out.ends, <const char *> &end, sizeof(size_t)))


@cython.final
cdef class IndexRule:
    """How the entries of one index are made."""

    def __init__(self, layout, DocumentIndex document):
        self.layout, self.number, self.inputs = layout, layout.index.id, tuple(sorted(layout.inputs))
        self.columns, self.predicate, self.entries = layout.columns, layout.predicate, layout.entries
        self.documents = None if document is None else [document]
        self.is_unique, self.owns_by_value = layout.index.is_unique, layout.owns_by_value
        self.has_equal_keys = layout.keys.first_interval is not None

    cdef int gather(self, RowFormat row_format, const RowValues *values, const char *row_key, size_t row_key_size,
                    Entries *out) except -1:
        cdef size_t bytes_size = out.bytes.size, ends_size = out.ends.size
        cdef const ValueBytes *fields
        cdef bytes key, value
        if self.predicate is not None and self.documents is None and (
                self.predicate.value(row_format.decode(values, self.inputs)) is not True):
            return 0
        if self.columns is not None:
            return end_entry(out, checked(self.columns.put_entry(values, row_key, row_key_size, &out.bytes)))
        if self.documents is not None:
            fields = &values.items[row_format.record_positions[0]]
            if fields.data == NULL:
                raise ValueError("a document has no fields")
            if gather_entries(self.documents, row_format.keys.column_array, fields.data, fields.size, row_key,
                              row_key_size, out):
                return 0
            out.bytes.size, out.ends.size = bytes_size, ends_size
        for key, value in (<dict?> self.entries(row_format.decode(values, self.inputs),
                                                PyBytes_FromStringAndSize(row_key, row_key_size))).items():
            checked(buffer_byte(&out.bytes, ROWS_PREFIX))
            checked(buffer_append(&out.bytes, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key)))
            end_entry(out, PyBytes_GET_SIZE(value) != 0)
        return 0


cdef int only_field(RowFormat row_format, ColumnIndex columns) noexcept:
    """The field of a record that has the one column; -1: there are several."""
    cdef uint32_t i
    for i in range(row_format.records.count if columns.codec.count == 1 else 0):
        if row_format.record_positions[i] == columns.positions[0]:
            return i
    return -1


cdef inline int read_field(RowFormat row_format, int field, const char *record, size_t size, ValueBytes *out) except -1:
    cdef Record fields
    checked(record_open(record, size, &fields))
    out.data, out.size = NULL, 0
    if checked(record_get(&fields, field, &out.data, &out.size)) == FIELD_MISSING:
        out[0] = row_format.missing.items[field]
    return 0


cdef class ReferenceRule:
    """One foreign key, from both sides. Its subclass has parent_key(), parent_exists() and the records of what
    remains to be checked."""

    def __init__(self, child, child_positions, parent_positions, ColumnIndex of_child, ColumnIndex of_parent,
                 KeyCodec child_index, *, on_delete, bint is_deferrable, bint asks_python):
        self.child_table, self.child_format = child.table.id, <RowFormat?> child.format
        self.of_child, self.of_parent, self.child_index = of_child, of_parent, child_index
        self.cascades, self.sets_null = on_delete == "cascade", on_delete == "set null"
        self.sets_default = on_delete == "set default"
        self.child_positions, self.parent_positions = tuple(child_positions), tuple(parent_positions)
        self.is_deferrable, self.asks_python = is_deferrable, asks_python

    cdef int put_parent_key(self, const RowValues *child, Buffer *out) except -1:
        cdef bytes key
        if self.of_child is not None:
            return 0 if self.of_child.has_null(child) else checked(self.of_child.put_entry(child, NULL, 0, out))
        key = self.parent_key(self.child_format.decode(child, self.child_positions))
        if not key:
            return 0 if key is None else 2
        checked(buffer_byte(out, ROWS_PREFIX))
        checked(buffer_append(out, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key)))
        return 1

    cdef tuple range_of(self, const RowValues *parent):
        cdef char storage[KEY_STACK_BYTES]
        cdef Buffer key
        cdef bytes start
        buffer_init(&key, storage, KEY_STACK_BYTES)
        try:
            checked(self.of_parent.put_entry(parent, NULL, 0, &key))
            start = key.data[PREFIX_BYTES:key.size]
            while <uint8_t> key.data[key.size - 1] == 0xFF:  # ends at the id, which is never all ones
                key.size -= 1
            key.data[key.size - 1] += 1
            return start, key.data[PREFIX_BYTES:key.size]
        finally:
            buffer_free(&key)

    cdef object children_between(self, TransactionCore core, bytes start, bytes stop, object limit):
        cdef size_t skipped = self.child_format.start_size
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef Spool children = new_spool("cascade")
        cdef _RowKeys keys
        cdef Row *row
        cdef uint32_t i
        rows.begin(core.engine, core, core.snapshot_ts, start, stop, limit, False)
        if self.child_index is None:
            while (row := rows.next()) != NULL:
                children.append((rows.scan.buffer + row.key_offset)[skipped - PREFIX_BYTES:row.key_size])
        elif rows.scan.pages is not None:                   # _RowKeys would fetch the rows, too
            while (row := rows.next()) != NULL:
                entry = (rows.scan.buffer + row.key_offset)[:row.key_size]
                children.append((rows.scan.buffer + row.value_offset)[:row.value_size]
                                or entry[self.child_index.skip(entry, skipped - PREFIX_BYTES):])
        else:
            keys = _RowKeys.__new__(_RowKeys)
            while keys.gather(rows, self.child_format.prefix, self.child_index):
                for i in range(keys.count):
                    children.append(keys.bytes.data[keys.ends[i] + skipped:keys.ends[i + 1]])
        rows.end()
        if not core.tracks_reads and len(children) != limit:
            TransactionKeySpace(core, ROWS_PREFIX).cover(start, stop, True)
        return children.contents()

    def scan_children(self, TransactionCore core not None, bytes start not None, bytes stop not None,
                      KeyedSpool parents not None):
        cdef char storage[KEY_STACK_BYTES]
        cdef RowFormat row_format = self.child_format
        cdef size_t skipped = row_format.start_size - PREFIX_BYTES
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef Spool children = new_spool("cascade")
        cdef bint with_key = self.of_child is None or self.of_child.has_any(row_format.key_positions,
                                                                            row_format.key_width)
        cdef bytes only = next(iter(parents.table)) if len(parents.table) == 1 and parents.later is None else None
        cdef int field = -1 if with_key else only_field(row_format, self.of_child)
        cdef const char *row_key
        cdef ValueBytes *value
        cdef RowValues values
        cdef Buffer key
        cdef Row *row
        core.require_open()
        row_values_init(&values, row_format.count)
        buffer_init(&key, storage, KEY_STACK_BYTES)
        try:
            rows.begin(core.engine, core, core.snapshot_ts, start, stop, None, False)
            while (row := rows.next()) != NULL:
                row_key, key.size = rows.scan.buffer + row.key_offset + skipped, 0
                if field < 0 or has_tag(rows.scan.buffer + row.value_offset, row.value_size):
                    _loaded = row_format.read_scanned(rows.scan, row, self.child_positions, with_key, &values)
                else:
                    value = &values.items[row_format.record_positions[field]]
                    read_field(row_format, field, rows.scan.buffer + row.value_offset, row.value_size, value)
                    if value.data == NULL:
                        continue
                if self.put_parent_key(&values, &key) == 1 and (only is None or (
                        key.size == PREFIX_BYTES + len(only) and memcmp(key.data + PREFIX_BYTES, <char *> only,
                                                                        len(only)) == 0)):
                    parent_key = PyBytes_FromStringAndSize(key.data + PREFIX_BYTES, key.size - PREFIX_BYTES)
                    if parent_key in parents:
                        children.append((parent_key, PyBytes_FromStringAndSize(row_key, row.key_size - skipped)))
            rows.end()
            return children.contents()
        finally:
            row_values_free(&values)
            buffer_free(&key)


@cython.final
cdef class Operation:
    """One kind of change of a table, with the rules that it concerns."""

    def __cinit__(self, RowRules rules not None, str event not None, positions, *, writes, reads, before, generated,
                  checks, indexes, exclusions, parents, children, after_row, for_statement, move, in_partitions):
        cdef RowFormat row_format = rules.format
        cdef uint32_t i
        self.rules, self.event, self.positions, self.writes = rules, event, tuple(positions), tuple(writes)
        self.reads = None if reads is None else tuple(reads)
        self.width = len(self.positions)
        self.position_array = position_array(self.positions, self.width, row_format.count)
        self.is_whole = self.positions == tuple(range(row_format.count))
        self.before, self.generated, self.checks = tuple(before), tuple(generated), tuple(checks)
        self.indexes, self.parents, self.children = tuple(indexes), tuple(parents), tuple(children)
        self.after_row, self.for_statement = tuple(after_row), tuple(for_statement)
        self.exclusions, self.move, self.in_partitions = tuple(exclusions), move, in_partitions
        self.has_steps = bool(self.before or self.generated or self.checks or move) or rules.collection is not None
        for i in range(row_format.key_width):
            self.sets_key = self.sets_key or row_format.key_positions[i] in self.writes

    def __dealloc__(self):
        free(self.position_array)

    cdef Operation for_row(self, const RowValues *row, const RowValues *old):
        if self.in_partitions is None:
            return self
        cdef tuple inputs = self.in_partitions.inputs
        return self.in_partitions.of(self.rules.format.decode(row, inputs),
                                     None if old == NULL else self.rules.format.decode(old, inputs)) or self
