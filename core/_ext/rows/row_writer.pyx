"""Rows written one at a time: a row becomes key, record and index entries in the transaction's write set.

    insert   key free? unique entries free?  (reads that the commit validates)  -> row, entries
    update   unique entries free?  -> entries of what has changed, record          the primary key stays
    delete   entries, row

This is core/tables/writer.py for the plain case: indexes over columns, one entry for each row, none of them partial or
deferrable; and indexes over documents (document_index.pyx). Other cases are refused (False) before anything is
written, and the caller takes the general path; so nothing here raises for a row that violates a constraint. A call that
raises may leave some of its writes, and the caller rolls back to a mark.

A row is a tuple of values, or a query's result for a stored row: new values of some columns, the row key and the
record. In the latter case only the new values and the indexed columns are examined.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE
from libc.stdint cimport int64_t, uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp, memcpy

from ..storage.block cimport KIND_DELETE, KIND_PUT
from ..storage.keys cimport PREFIX_BYTES
from ..storage.status cimport raise_status
from ..storage.transaction cimport TransactionCore
from ..storage.write_set cimport write_set_count
from ..values.record cimport ValueBytes, row_values, value_append
from ..values.scalars cimport Buffer, VALUE_INT, buffer_append, buffer_free, buffer_init, int_get
from .document_index cimport (Entries, are_free, delete_entries, entries_count, entries_free, entries_init, entry_at,
                              exchange_entries, gather_entries, put_entries)
from .free_keys cimport FreeKeys
from .row_expressions cimport none_is_false
from .row_format cimport (ColumnIndex, RowFormat, RowValues, delete_sorted, position_array, row_values_free,
                          row_values_init)
from .row_reader cimport read_own
from .writes cimport WrittenKeys, add, is_taken

cdef extern from "Python.h":
    Py_ssize_t PyUnicode_GET_LENGTH(object text) noexcept
    bint PyUnicode_CheckExact(object value) noexcept
    bint PyLong_CheckExact(object value) noexcept
    long long PyLong_AsLongLongAndOverflow(object value, int *overflow) except? -1


cdef enum:
    MAX_CACHED_PARENTS = 10000       # per call
    MIN_SORTED_DELETES = 100


cdef inline int checked(int status) except -1:
    return raise_status(status) if status < 0 else status


cdef int put_entry(ColumnIndex index, const RowValues *values, const char *row_key, size_t row_key_size,
                   Entries *out) except -1:
    """Appends a row's entry in `index` to `out`."""
    cdef size_t end = checked(index.put_entry(values, row_key, row_key_size, &out.bytes))
    end |= out.bytes.size << 1
    return checked(buffer_append(&out.ends, <const char *> &end, sizeof(size_t)))


cdef bint have_parents(TransactionCore core, tuple parents, set parent_cache, const RowValues *values) except -1:
    """Whether the parents of all foreign keys of a row exist; a foreign key with a NULL needs none. The commit
    validates the answer. `parent_cache`: keys known to exist."""
    cdef char storage[WORK_STACK_BYTES]
    cdef ColumnIndex parent
    cdef bytes parent_key
    cdef Buffer key
    buffer_init(&key, storage, WORK_STACK_BYTES)
    try:
        for parent in parents:
            if parent.has_null(values):
                continue
            key.size = 0
            checked(parent.put_entry(values, NULL, 0, &key))
            parent_key = PyBytes_FromStringAndSize(key.data, key.size)
            if parent_key in parent_cache:
                continue
            if read_own(core, key.data, key.size, True, NULL) == 0:
                return False
            if len(parent_cache) >= MAX_CACHED_PARENTS:
                parent_cache.clear()
            parent_cache.add(parent_key)
        return True
    finally:
        buffer_free(&key)


cdef class RowWriter:
    """Writes rows of one definition of a table."""

    def __cinit__(self, RowFormat row_format not None, columns, indexes, documents=()):
        cdef ColumnIndex index
        cdef list rules = list(columns)
        cdef uint32_t i
        self.format, self.value_classes, self.indexes, self.documents = row_format, [], tuple(indexes), list(documents)
        if self.documents and (row_format.keys.count != 1 or row_format.records.count != 1):
            raise ValueError("only a collection has indexes over documents")
        if len(rules) != row_format.count:
            raise ValueError(f"{len(rules)} rules for a row of {row_format.count}")
        self.columns = <ColumnRule *> calloc(len(rules) + 1, sizeof(ColumnRule))
        if self.columns == NULL:
            raise MemoryError()
        for i, (value_class, limit, is_nullable) in enumerate(rules):
            self.value_classes.append(value_class)
            self.columns[i].value_class = NULL if value_class is None else <PyObject *> value_class
            self.columns[i].is_nullable = is_nullable
            self.columns[i].limit = -1 if limit is None else limit
        self.has_number_key = not row_format.has_hidden_key and row_format.keys.count == 1 and (
            row_format.keys.column_array[0].kind == VALUE_INT and row_format.keys.column_array[0].mask == 0)
        for index in self.indexes:
            if not row_format.has_hidden_key and index.has_any(row_format.key_positions, row_format.keys.count):
                self.reads_key = True

    def __dealloc__(self):
        free(self.columns)

    cdef int begin(self, Work *work) except -1:
        entries_init(&work.entries)
        entries_init(&work.replaced)
        buffer_init(&work.entries.bytes, work.entry_storage, WORK_STACK_BYTES)
        buffer_init(&work.entries.ends, work.end_storage, ENDS_STACK_BYTES)
        buffer_init(&work.key, work.key_storage, WORK_STACK_BYTES)
        buffer_init(&work.record, work.record_storage, WORK_STACK_BYTES)
        buffer_init(&work.old, NULL, 0)
        row_values_init(&work.now, self.format.count)
        row_values_init(&work.before, self.format.count)
        return 0

    cdef void end(self, Work *work) noexcept:
        entries_free(&work.entries)
        entries_free(&work.replaced)
        buffer_free(&work.key)
        buffer_free(&work.record)
        buffer_free(&work.old)
        row_values_free(&work.now)
        row_values_free(&work.before)

    # ---- values

    cdef bint is_valid(self, tuple row, bint is_raw) except -1:
        """Whether no required value is NULL and integers are within the bounds of their columns. With `is_raw`, each
        value must also have exactly its column's class, and a text must not be too long."""
        cdef ColumnRule *rule
        cdef uint32_t i
        cdef int overflow = 0
        cdef int64_t number
        if PyTuple_GET_SIZE(row) < self.format.count:
            if is_raw:
                return False
            raise ValueError(f"{len(row)} values for a row of {self.format.count}")
        for i in range(self.format.count):
            rule = &self.columns[i]
            value = <object> PyTuple_GET_ITEM(row, i)
            if value is None:
                if not rule.is_nullable:
                    return False
                continue
            if is_raw and (rule.value_class == NULL or type(value) is not <object> rule.value_class):
                return False
            if rule.limit < 0:
                continue
            if PyLong_CheckExact(value):
                number = PyLong_AsLongLongAndOverflow(value, &overflow)
                if overflow or not -rule.limit - 1 <= number <= rule.limit:
                    return False
            elif is_raw and PyUnicode_CheckExact(value) and PyUnicode_GET_LENGTH(value) > rule.limit:
                return False
        return True

    cdef int put_key(self, Work *work, object row_id) except -1:
        work.key.size = 0
        if not self.format.has_hidden_key:
            return checked(self.format.put_key(&work.now, &work.key))
        checked(buffer_append(&work.key, self.format.start, self.format.start_size))
        return self.format.keys.append((row_id,), 1, &work.key)

    cdef bint gather(self, const RowValues *values, const char *row_key, size_t row_key_size, Entries *out) except -1:
        """The entries of a row in all indexes; False: a document has too many."""
        cdef Py_ssize_t i
        out.bytes.size = out.ends.size = 0
        for i in range(PyTuple_GET_SIZE(self.indexes)):
            put_entry(<ColumnIndex> PyTuple_GET_ITEM(self.indexes, i), values, row_key, row_key_size, out)
        return not self.documents or self.gather_documents(values, row_key, row_key_size, out)

    cdef bint gather_documents(self, const RowValues *values, const char *row_key, size_t row_key_size,
                               Entries *out) except -1:
        cdef const ValueBytes *fields = &values.items[self.format.record_positions[0]]
        if fields.data == NULL:
            raise ValueError("a document has no fields")
        return gather_entries(self.documents, self.format.keys.column_array, fields.data, fields.size, row_key,
                              row_key_size, out)

    # ---- insert

    def takes(self, row):
        """Whether each value of the row can be stored as it is: it has exactly its column's class, is within its
        bounds, and is None only in a nullable column."""
        return len(row) == self.format.count and self.is_valid(row if type(row) is tuple else tuple(row), True)

    def accepts(self, tuple row not None, tuple tests not None, bint is_raw):
        """Whether insert_many() would accept the row, provided its keys are free."""
        return self.is_valid(row, is_raw) and none_is_false(tests, row)

    def encoded(self, rows, first_id=None):
        """(key, record) of each complete, checked row, for callers that store them elsewhere. Keys are those of the
        keyspace of all tables. Hidden keys count up from `first_id`."""
        cdef Work work
        cdef list pairs = []
        cdef tuple row
        cdef object row_id = None
        self.begin(&work)
        try:
            for row in rows:
                self.check_width(row)
                if first_id is not None:
                    row_id = first_id + len(pairs)
                row_values(self.format.kinds, row, self.format.count, work.now.items, &work.now.bytes)
                self.put_key(&work, row_id)
                work.record.size = 0
                checked(self.format.put_record(&work.now, &work.record))
                pairs.append((PyBytes_FromStringAndSize(work.key.data + PREFIX_BYTES, work.key.size - PREFIX_BYTES),
                              PyBytes_FromStringAndSize(work.record.data, work.record.size)))
            return pairs
        finally:
            self.end(&work)

    cdef int check_width(self, tuple row) except -1:
        if PyTuple_GET_SIZE(row) != self.format.count:
            raise ValueError(f"{len(row)} values for a row of {self.format.count}")
        return 0

    def insert(self, TransactionCore core not None, tuple row not None, row_id=None):
        """Adds a row; `row_id` is its hidden key. False: a unique key is taken, and nothing was written."""
        cdef Work work
        core.require_open()
        self.check_width(row)
        self.begin(&work)
        try:
            row_values(self.format.kinds, row, self.format.count, work.now.items, &work.now.bytes)
            return self.insert_row(core, row_id, NULL, None, &work)
        finally:
            self.end(&work)

    def insert_many(self, TransactionCore core not None, rows, first_id=None, tuple tests=(), bint is_raw=True,
                    tuple parents=()):
        """Adds rows up to the first that is refused, and returns how many. A row is a tuple or list that begins with
        the values of the columns; it is refused if one of the `tests` is False. Hidden keys count up from `first_id`.
        `is_raw`: also apply the checks of takes(). `parents`: the indexes in which foreign keys are looked up."""
        cdef bint is_alone = type(rows) is list and len(rows) == 1
        cdef WrittenKeys hashes
        cdef WrittenKeys *written = &hashes if write_set_count(core.writes) == 0 and not is_alone else NULL
        cdef size_t count = 0
        cdef tuple values
        cdef object row_id = None
        cdef FreeKeys free_keys = None
        cdef set parent_cache = set() if parents else None
        cdef Work work
        core.require_open()
        if not self.format.has_hidden_key and not is_alone:
            free_keys = FreeKeys()
        hashes.slots, hashes.size, hashes.count = NULL, 0, 0
        self.begin(&work)
        try:
            for row in rows:
                if type(row) is tuple:
                    values = row
                elif type(row) is list:
                    values = tuple(row)
                else:
                    break
                if first_id is not None:
                    row_id = first_id + count
                if write_set_count(core.writes) != count * (1 + PyTuple_GET_SIZE(self.indexes)):
                    written = NULL                          # the iterator of the rows has written something
                if not self.is_valid(values, is_raw) or not none_is_false(tests, values):
                    break
                row_values(self.format.kinds, values, self.format.count, work.now.items, &work.now.bytes)
                if parents and not have_parents(core, parents, parent_cache, &work.now):
                    break
                if not self.insert_row(core, row_id, written, free_keys, &work):
                    break
                count += 1
        finally:
            free(hashes.slots)
            self.end(&work)
        return count

    cdef bint insert_row(self, TransactionCore core, object row_id, WrittenKeys *written, FreeKeys keys,
                         Work *work) except -1:
        cdef const ValueBytes *value
        cdef const char *row_key
        cdef size_t row_key_size
        cdef int64_t number = 0
        self.put_key(work, row_id)
        if keys is not None:
            if self.has_number_key:
                value = &work.now.items[self.format.key_positions[0]]
                checked(int_get(value.data, value.size, &number))
            if keys.is_taken(core, work.key.data, work.key.size, number, self.has_number_key, written):
                return False
        elif not self.format.has_hidden_key and is_taken(core, work.key.data, work.key.size, written):
            return False
        row_key, row_key_size = work.key.data + self.format.start_size, work.key.size - self.format.start_size
        if not self.gather(&work.now, row_key, row_key_size, &work.entries) or not are_free(core, &work.entries,
                                                                                            written):
            return False
        work.record.size = 0
        checked(self.format.put_record(&work.now, &work.record))
        add(core, KIND_PUT, work.key.data, work.key.size, work.record.data, work.record.size)
        put_entries(core, &work.entries, row_key, row_key_size)
        return True

    # ---- update

    def update(self, TransactionCore core not None, bytes row_key not None, tuple old not None, tuple new not None):
        """Replaces the row `old` at `row_key` by `new`. False: the primary key changes or a unique key is taken, and
        nothing was written."""
        cdef Work work
        cdef uint32_t i
        core.require_open()
        self.check_width(old)
        self.check_width(new)
        self.begin(&work)
        try:
            row_values(self.format.kinds, new, self.format.count, work.now.items, &work.now.bytes)
            if self.indexes or self.documents:
                row_values(self.format.kinds, old, self.format.count, work.before.items, &work.before.bytes)
            if not self.format.has_hidden_key:
                for i in range(self.format.keys.count):
                    if old[self.format.key_positions[i]] is not new[self.format.key_positions[i]]:
                        if not self.keeps_key(row_key, &work):
                            return False
                        break
            return self.replace_row(core, row_key, &work)
        finally:
            self.end(&work)

    cdef bint is_in_key(self, uint32_t position) noexcept:
        cdef uint32_t i
        for i in range(0 if self.format.has_hidden_key else self.format.keys.count):
            if self.format.key_positions[i] == position:
                return True
        return False

    cdef bint read_row(self, TransactionCore core, bytes row_key, bytes record, bint with_key, Work *work) except -1:
        """Reads the row at `row_key` into `work.before`; False: there is none. `record`: None if not yet read."""
        work.key.size = work.old.size = 0
        if record is None:
            checked(buffer_append(&work.key, self.format.start, self.format.start_size))
            checked(buffer_append(&work.key, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key)))
            if read_own(core, work.key.data, work.key.size, False, &work.old) == 0:
                return False
        checked(self.format.read(
            PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key),
            work.old.data if record is None else PyBytes_AS_STRING(record),
            work.old.size if record is None else <size_t> PyBytes_GET_SIZE(record), with_key or self.reads_key,
            &work.before))
        return True

    cdef bint set_values(self, tuple row, const uint32_t *positions, uint32_t width, RowValues *values) except -1:
        """Stores the first `width` values of `row` at `positions`. False: a NOT NULL column would get NULL."""
        cdef ValueBytes *value
        cdef const char *p
        cdef size_t start
        cdef uint32_t i
        values.bytes.size = 0
        for i in range(width):
            new_value = <object> PyTuple_GET_ITEM(row, i)
            start = values.bytes.size
            if new_value is not None:
                value_append(self.format.kinds[positions[i]], new_value, &values.bytes)
            elif not self.columns[positions[i]].is_nullable:
                return False
            value = &values.items[positions[i]]
            value.data, value.size = NULL if new_value is None else values.bytes.data, values.bytes.size - start
        p = values.bytes.data                               # the buffer may have moved while it grew
        for i in range(width):
            value = &values.items[positions[i]]
            if value.data != NULL:
                value.data = p
                p += value.size
        return True

    cdef bint keeps_key(self, bytes row_key, Work *work) except -1:
        """Whether the new row has the old one's key."""
        cdef size_t size = PyBytes_GET_SIZE(row_key), skipped = self.format.start_size
        self.put_key(work, None)
        return work.key.size == skipped + size and (
            memcmp(work.key.data + skipped, PyBytes_AS_STRING(row_key), size) == 0)

    cdef bint replace_row(self, TransactionCore core, bytes row_key, Work *work) except -1:
        cdef const char *p = PyBytes_AS_STRING(row_key)
        cdef size_t size = PyBytes_GET_SIZE(row_key), before_size, now_size, i
        cdef const char *before
        cdef const char *now
        cdef ColumnIndex index
        cdef bint is_distinct
        work.entries.bytes.size = work.entries.ends.size = work.replaced.bytes.size = work.replaced.ends.size = 0
        for i in range(PyTuple_GET_SIZE(self.indexes)):
            index = <ColumnIndex> PyTuple_GET_ITEM(self.indexes, i)
            if index.differs(&work.before, &work.now):
                put_entry(index, &work.before, p, size, &work.replaced)
                put_entry(index, &work.now, p, size, &work.entries)
        for i in range(entries_count(&work.entries)):
            entry_at(&work.replaced, i, &before, &before_size)
            if entry_at(&work.entries, i, &now, &now_size) and (
                    now_size != before_size or memcmp(now, before, now_size) != 0) and (
                    is_taken(core, now, now_size, NULL)):
                return False
        if self.documents and not self.exchange_documents(core, row_key, work):
            return False
        for i in range(entries_count(&work.entries)):
            entry_at(&work.replaced, i, &before, &before_size)
            is_distinct = entry_at(&work.entries, i, &now, &now_size)
            if now_size != before_size or memcmp(now, before, now_size) != 0:
                add(core, KIND_DELETE, before, before_size, NULL, 0)
                add(core, KIND_PUT, now, now_size, p, size if is_distinct else 0)
        work.key.size = work.record.size = 0
        checked(buffer_append(&work.key, self.format.start, self.format.start_size))
        checked(buffer_append(&work.key, p, size))
        checked(self.format.put_record(&work.now, &work.record))
        add(core, KIND_PUT, work.key.data, work.key.size, work.record.data, work.record.size)
        return True

    cdef bint exchange_documents(self, TransactionCore core, bytes row_key, Work *work) except -1:
        """Updates the entries in indexes over documents. False: refused, and nothing was written."""
        cdef const char *p = PyBytes_AS_STRING(row_key)
        cdef size_t size = PyBytes_GET_SIZE(row_key)
        cdef Entries before, now
        entries_init(&before)
        entries_init(&now)
        try:
            return (self.gather_documents(&work.before, p, size, &before)
                    and self.gather_documents(&work.now, p, size, &now)
                    and exchange_entries(core, &before, &now, row_key))
        finally:
            entries_free(&before)
            entries_free(&now)

    # ---- delete

    def delete(self, TransactionCore core not None, bytes row_key not None, tuple old not None):
        """Removes the row `old` at `row_key`. False: a document has too many entries, and nothing was written."""
        cdef Work work
        core.require_open()
        self.check_width(old)
        self.begin(&work)
        try:
            if self.indexes or self.documents:
                row_values(self.format.kinds, old, self.format.count, work.before.items, &work.before.bytes)
            return self.remove_row(core, row_key, bool(self.indexes or self.documents), &work)
        finally:
            self.end(&work)

    cdef bint remove_row(self, TransactionCore core, bytes row_key, bint with_entries, Work *work) except -1:
        cdef const char *p = PyBytes_AS_STRING(row_key)
        cdef size_t size = PyBytes_GET_SIZE(row_key)
        if with_entries:
            if not self.gather(&work.before, p, size, &work.entries):
                return False
            delete_entries(core, &work.entries)
        work.key.size = 0
        checked(buffer_append(&work.key, self.format.start, self.format.start_size))
        checked(buffer_append(&work.key, p, size))
        add(core, KIND_DELETE, work.key.data, work.key.size, NULL, 0)
        return True


# -------------------------------------------------------------------- what programs call (changes/programs.py)

@cython.final
cdef class RowInsert:
    """Calls insert_many() and reports a failure unless all rows are inserted."""

    cdef RowWriter writer
    cdef tuple tests
    cdef tuple parents

    def __init__(self, RowWriter writer not None, tuple tests not None, tuple parents not None):
        self.writer, self.tests, self.parents = writer, tests, parents

    def __call__(self, core, list rows not None, bint is_raw):
        """The number of rows. None: one was refused; others may have been written."""
        cdef size_t count = self.writer.insert_many(core, rows, None, self.tests, is_raw, self.parents)
        return count if count == <size_t> len(rows) else None


@cython.final
cdef class RowUpdate:
    """Changes stored rows. Each is a tuple that begins with the new values for `positions`, followed by the row
    key, and the record or None."""

    cdef RowWriter writer
    cdef uint32_t width
    cdef uint32_t *positions
    cdef bint sets_key               # one of the positions is in the primary key
    cdef bint reads_key              # the key's values are needed: for `sets_key`, or for foreign keys
    cdef tuple tests
    cdef tuple parents

    def __cinit__(self, RowWriter writer not None, positions, tuple tests not None, tuple parents not None):
        cdef ColumnIndex parent
        cdef uint32_t i
        self.writer, self.tests, self.parents, self.width = writer, tests, parents, len(positions)
        self.positions = position_array(positions, self.width, writer.format.count)
        for i in range(self.width):
            self.sets_key = self.sets_key or writer.is_in_key(self.positions[i])
        self.reads_key = self.sets_key
        for parent in parents:
            for i in range(parent.codec.count):
                self.reads_key = self.reads_key or writer.is_in_key(parent.positions[i])

    def __dealloc__(self):
        free(self.positions)

    def __call__(self, TransactionCore core not None, list rows not None, bint is_raw):
        """The number of rows. None: a primary key changes, a unique key is taken, a required value or a parent is
        missing, or a test is False; other rows may have been written."""
        cdef RowWriter writer = self.writer
        cdef uint32_t width = self.width
        cdef tuple row
        cdef bytes row_key
        cdef set parent_cache = set() if self.parents else None
        cdef Work work
        core.require_open()
        writer.begin(&work)
        try:
            for row in rows:
                if PyTuple_GET_SIZE(row) < width + 2:
                    raise ValueError(f"{len(row)} values for {width} changes, a row key and a record")
                row_key = row[width]
                if not none_is_false(self.tests, row) or not writer.read_row(
                        core, row_key, row[width + 1], self.reads_key, &work):
                    return None
                memcpy(work.now.items, work.before.items, writer.format.count * sizeof(ValueBytes))
                if not writer.set_values(row, self.positions, width, &work.now) or (
                        self.sets_key and not writer.keeps_key(row_key, &work)) or (
                        self.parents and not have_parents(core, self.parents, parent_cache, &work.now)) or (
                        not writer.replace_row(core, row_key, &work)):
                    return None
            return len(rows)
        finally:
            writer.end(&work)


@cython.final
cdef class RowDelete:
    """Removes stored rows. Each is a tuple that begins with the row key and the record or None."""

    cdef RowWriter writer

    def __init__(self, RowWriter writer not None):
        self.writer = writer

    def __call__(self, TransactionCore core not None, list rows not None, bint is_raw):
        """The number of rows. None: one is missing or has too many entries; others may have been removed."""
        cdef RowWriter writer = self.writer
        cdef bint with_entries = bool(writer.indexes or writer.documents)
        cdef ColumnIndex index
        cdef tuple row
        cdef Work work
        core.require_open()
        writer.begin(&work)
        try:
            if len(rows) >= MIN_SORTED_DELETES and not writer.documents:
                for index in writer.indexes:
                    if not self.delete_entries_of(core, index, rows, &work):
                        return None
                with_entries = False
            for row in rows:
                if with_entries and not writer.read_row(core, row[0], row[1], False, &work):
                    return None
                if not writer.remove_row(core, row[0], with_entries, &work):
                    return None
            return len(rows)
        finally:
            writer.end(&work)

    cdef bint delete_entries_of(self, TransactionCore core, ColumnIndex index, list rows, Work *work) except -1:
        """Deletes the entries of all rows from one index in key order, which is faster for the store."""
        cdef bytes row_key
        cdef Buffer keys, entries
        cdef tuple row
        buffer_init(&keys, NULL, 0)
        buffer_init(&entries, NULL, 0)
        try:
            for row in rows:
                row_key = row[0]
                if not self.writer.read_row(core, row_key, row[1], False, work):
                    return False
                checked(index.append_entry(&work.before, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key), &keys,
                                           &entries))
            delete_sorted(core, &keys, &entries)
            return True
        finally:
            buffer_free(&keys)
            buffer_free(&entries)
