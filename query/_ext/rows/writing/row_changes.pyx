"""The rows of one INSERT, UPDATE or DELETE, written in one call (query/changes/programs.py).

A source row is a tuple that begins with the values for the operation's columns. For an update or delete the row key
follows, and then the record or None. ON CONFLICT and RETURNING are expressions over rows put side by side:

    ON CONFLICT    existing row | proposed row | tail
    RETURNING      stored row | source row | 1 if ON CONFLICT has updated it, else 0 | tail

`tail` has what is the same for all rows of a run, such as the parameters.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.tuple cimport PyTuple_GET_SIZE
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free
from libc.string cimport memcpy

from functools import partial

from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_PUT
from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.support cimport checked, raise_status
from phantomdb.core._ext.storage.transactions cimport TransactionCore, is_pessimistic
from phantomdb.core._ext.storage.concurrency cimport write_set_get, write_set_mark
from phantomdb.core._ext.codec cimport (FIELD_VALUE, VALUE_BYTES, VALUE_TEXT, VALUE_UUID, Buffer, Record, buffer_append,
                                        buffer_free, buffer_init, record_get, record_open, value_append)
from phantomdb.query._ext.rows cimport RowFormat, RowValues, add, delete_sorted, has_tag, position_array
from phantomdb.query._ext.values cimport RowExpression
from phantomdb.query._ext.rows.spilling cimport Holding, KeyCounts, Spool, new_spool, size_of
from phantomdb.core._ext.support import journal

cdef enum:
    MIN_SORTED_DELETES = 100
    MAX_WRITTEN_KEYS = 1 << 19       # whose hashes an insert keeps


cdef inline tuple values_of(tuple expressions, list row):
    cdef RowExpression expression
    return tuple([expression.value(row) for expression in expressions])


cdef list next_batch(object rows, Holding holding):
    """As many of the iterator's rows as the budget allows, in place of the batch before."""
    cdef list batch = []
    holding.used = 0
    for row in rows:
        batch.append(row)
        if not holding.take(8 + size_of(row)):
            break
    return batch


cdef inline object listed(object changed):
    return list(changed) if type(changed) is Spool else changed


cpdef int require_unchanged(RowWriter writer, bytes row_key, uint64_t mark) except -1:
    """Refuses to update a row that a trigger or function has written since `mark`: the new values were computed before
    that, and would undo its change."""
    cdef bytes key = writer.format.prefix + row_key
    cdef const char *data = PyBytes_AS_STRING(key)
    cdef size_t size = PyBytes_GET_SIZE(key)
    cdef VersionRef version
    cdef int status = write_set_get(writer.core.writes, data, size, key_hash(data, size), &version)
    if status < 0:
        raise_status(status)
    if status and version.ts > mark and version.kind != KIND_DELETE:
        raise writer.rules.changed_meanwhile()
    return 0


def set_checks(RowWriter writer not None, tuple checks not None):
    writer.view_checks = checks


@cython.final
@cython.internal
cdef class Interleaved:
    """Source rows of which none may be computed before the previous one is written, not even to fetch its keys."""

    cdef object rows

    def __init__(self, rows):
        self.rows = rows

    def __iter__(self):
        return iter(self.rows)


cdef class RowChange:
    """Base of the three. Any thread may run one."""

    cdef int prepare(self, tuple operations, object numbers, tuple returning, tuple returned) except -1:
        cdef Operation operation
        self.operation, self.numbers = operations[len(operations) - 1], numbers
        self.operations = tuple([operation for operation in reversed(operations) if operation.for_statement])
        self.returning, self.returned = returning, returned
        self.takes_numbers = any(self.operation.rules.sequences)
        return 0

    def run(self, TransactionCore core not None, rows, source, tuple tail=(), tuple view_checks=(),
            Unfinished unfinished=None, bint is_interleaved=False):
        cdef RowWriter writer = RowWriter.__new__(RowWriter)
        writer.start(self.operation.rules, core, rows, self.numbers)
        writer.view_checks, writer.routines = view_checks, None if rows is None else rows.routines
        writer.unfinished = unfinished
        if self.takes_numbers:
            writer.taken = journal()
        return self.run_with(writer, Interleaved(source) if is_interleaved else source, tail, False)

    cpdef attempt(self, TransactionCore core, rows, source, tail, bint is_raw):
        if core is None:
            raise TypeError("a change needs a transaction")
        cdef RowWriter writer = RowWriter.__new__(RowWriter)
        writer.start(self.operation.rules, core, rows, self.numbers)
        if self.require is not None:
            writer.view_checks = ((None, partial(self.require, tail, None)),)
        if not self.takes_numbers:
            return listed(self.run_with(writer, source, tail, is_raw))
        writer.taken = []
        try:
            changed = self.run_with(writer, source, tail, is_raw)
        except BaseException:
            self.numbers.take_back(writer.taken)
            raise
        if (taken := journal()) is not None:
            taken += writer.taken
        return listed(changed)

    cdef object run_with(self, RowWriter writer, object source, object tail, bint is_raw):
        cdef Spool results = None if self.returning is None else new_spool("result")
        cdef bint is_whole_statement = writer.unfinished is None
        cdef size_t count = 0
        cdef object rest = None
        cdef Holding holding = None
        cdef Work work
        if type(self) is RowDelete and type(source) is not list and type(source) is not Interleaved:
            rest, holding = iter(source), Holding.__new__(Holding)      # it sorts the index entries of a list
            holding.purpose = "delete"
            source = next_batch(rest, holding)
        try:
            writer.begin(&work, type(source) is not list or len(<list> source) > 1)
            if self.operations:      # after begin(), so that what their triggers write is noticed
                writer.announce_all(self.operations)
            while True:
                if writer.core.engine.has_router and type(source) is not Interleaved:
                    source = with_keys_ahead(writer, self.operation, source, self.upserts)
                count += self.write(writer, source, tail, is_raw, results, &work)
                source = None
                if rest is None or not (source := next_batch(rest, holding)):
                    break
        finally:
            writer.end(&work)
            if writer.numbers is not self.numbers:
                writer.numbers.return_unused()
        writer.view_checks = ()      # the actions of foreign keys pass no checks
        if is_whole_statement and writer.unfinished is not None:
            finish(writer)
        return count if results is None else results.contents()

    cdef Py_ssize_t write(self, RowWriter writer, object source, object tail, bint is_raw, Spool results,
                          Work *work) except -1:
        raise NotImplementedError

    cdef int give(self, RowWriter writer, const RowValues *stored, tuple row, int is_updated, object tail,
                  Spool results) except -1:
        cdef list whole = writer.format.decode(stored, self.returned)
        whole += row
        whole.append(is_updated)
        whole += tail
        results.append(values_of(self.returning, whole))
        return 0


@cython.final
cdef class OnConflict:
    """What an insert does if a unique key is taken."""

    cdef int64_t arbiter
    cdef Operation operation         # None: nothing
    cdef tuple values
    cdef RowExpression condition
    cdef tuple reads                 # positions of the existing row that the expressions read
    cdef object on_update

    def __init__(self, index, Operation operation=None, values=(), RowExpression condition=None, reads=(),
                 on_update=None):
        self.on_update = on_update
        self.arbiter = ANY_ARBITER if index is None else index
        self.operation, self.values, self.condition, self.reads = operation, tuple(values), condition, tuple(reads)


@cython.final
cdef class RowInsert(RowChange):
    """Adds rows."""

    cdef OnConflict conflict

    def __init__(self, Operation operation not None, numbers, tuple returning=None, tuple returned=(),
                 OnConflict conflict=None):
        self.conflict, self.upserts = conflict, conflict is not None and conflict.operation is not None
        self.prepare((conflict.operation, operation) if self.upserts else (operation,), numbers, returning, returned)

    cdef Py_ssize_t write(self, RowWriter writer, object source, object tail, bint is_raw, Spool results,
                          Work *work) except -1:
        cdef int64_t arbiter = NO_ARBITER if self.conflict is None else self.conflict.arbiter
        cdef KeyCounts touched = KeyCounts("changed keys") if self.upserts and writer.free_keys is not None else None
        cdef int64_t next_id = 0, id_count = 0
        cdef Py_ssize_t count = 0
        cdef object row_id = None
        cdef bytes other
        cdef tuple values
        for values in source:
            if work.hashes.count > MAX_WRITTEN_KEYS:
                work.written = NULL
            row = writer.new_row(self.operation, values, is_raw, work)
            if row is None:
                continue
            if writer.format.has_hidden_key:
                if id_count == 0:                           # of rows that come one by one: more each time
                    id_count = len(<list> source) if type(source) is list else count + 1
                    next_id = self.numbers.next_row_ids(writer.rules.number, id_count).start
                row_id, next_id, id_count = next_id, next_id + 1, id_count - 1
            other = writer.add_row(self.operation, row_id, arbiter, work)
            if other is not None:
                if touched is not None and other in touched:
                    raise writer.rules.changed_twice()
                if not self.upserts or not self.update(writer, other, row, tail, work):
                    continue
            if touched is not None:
                touched.add(writer.row_key(work))
            count += 1
            if results is not None:
                self.give(writer, &work.now, values, other is not None, tail, results)
        return count

    cdef bint update(self, RowWriter writer, bytes row_key, object proposed, object tail, Work *work) except -1:
        cdef OnConflict conflict = self.conflict
        cdef list whole
        if not writer.read_row(row_key, None, work):
            raise writer.rules.missing_row()
        if writer.view_checks and writer.view_checks[0][0] is None:      # before anything is computed from the row
            writer.view_checks[0][1]("update", False, writer.format.decode(&work.before, None))
        whole = writer.format.decode(&work.before, conflict.reads)
        whole += proposed[:writer.format.count]
        whole += tail
        if conflict.condition is not None and conflict.condition.value(whole) is not True:
            if writer.rows is not None and is_pessimistic(writer.core):
                writer.rows.lock_unchanged(writer.rules.layout, row_key)
            return False
        if not writer.update_row(conflict.operation, row_key, values_of(conflict.values, whole), False, work):
            return False
        if conflict.on_update is not None:
            conflict.on_update(writer.format.decode(&work.now, conflict.reads), whole)
        return True


cdef inline int require_stored(tuple row, uint32_t width) except -1:
    if PyTuple_GET_SIZE(row) < width + 2 or row[width] is None:
        raise ValueError(f"{len(row)} values for {width} changes, a row key and a record")
    return 0


cdef inline bint are_given(tuple row, uint32_t width, object default_mark) noexcept:
    """Whether no value is NULL or DEFAULT, for which an error's message may have to show the whole row."""
    cdef uint32_t i
    for i in range(width):
        if row[i] is None or row[i] is default_mark:
            return False
    return True


cdef uint32_t *fields_to_overwrite(Operation operation) except? NULL:
    """The field of the record for each value of an update. NULL: a value is part of the key or of a kind that seldom
    keeps its size, or records may have bytes of a dropped column, which an update sheds."""
    cdef RowFormat format = operation.rules.format
    cdef list positions = [format.record_positions[i] for i in range(format.records.count)]
    cdef int kind
    for position in operation.positions:
        kind = format.kinds[position]
        if position not in positions or kind == VALUE_TEXT or kind == VALUE_BYTES or kind > VALUE_UUID:
            return NULL
    if -1 in positions:
        return NULL
    return position_array(map(positions.index, operation.positions), operation.width, len(positions))


@cython.final
cdef class RowUpdate(RowChange):
    """Changes stored rows."""

    cdef bint needs_key              # false: only records change
    cdef uint32_t *fields            # see fields_to_overwrite()

    def __init__(self, Operation operation not None, numbers, tuple returning=None, tuple returned=()):
        self.prepare((operation,), numbers, returning, returned)
        self.needs_key = (operation.sets_key or operation.has_steps or returning is not None or operation.indexes
                          or operation.parents or operation.children or operation.after_row)
        self.fields = fields_to_overwrite(operation)

    def __dealloc__(self):
        free(self.fields)

    cdef Py_ssize_t write(self, RowWriter writer, object source, object tail, bint is_raw, Spool results,
                          Work *work) except -1:
        cdef uint32_t width = self.operation.width
        cdef uint64_t mark = work.mark
        cdef Py_ssize_t count = 0
        cdef tuple row
        cdef bint needs_key = self.needs_key or writer.view_checks
        for row in source:
            require_stored(row, width)
            work.reads_key = needs_key or not are_given(row, width, writer.rules.default_mark)
            if not work.reads_key and self.fields != NULL and self.overwrite(writer, row, work):
                count += 1
                continue
            if not writer.read_row(row[width], row[width + 1], work):
                continue
            if work.is_disturbed:
                require_unchanged(writer, row[width], mark)
            if writer.update_row(self.operation, row[width], row, True, work):
                count += 1
                if results is not None:
                    self.give(writer, &work.now, row, 0, tail, results)
        return count

    cdef bint overwrite(self, RowWriter writer, tuple row, Work *work) except -1:
        """Writes the old record with the new values in the places of the old ones, which spares taking it apart. False:
        nothing was written, as a value has another size than the old one, or the old record is not known or may have
        large values."""
        cdef Operation operation = self.operation
        cdef bytes old = row[operation.width + 1]
        cdef Record record
        cdef const char *place
        cdef size_t size
        cdef uint32_t i
        if old is None or writer.is_disturbed(work) or work.is_disturbed or not writer.are_final(operation, row, False):
            return False
        if PyBytes_GET_SIZE(old) > LARGE_BYTES or has_tag(PyBytes_AS_STRING(old), PyBytes_GET_SIZE(old)):
            return False
        work.record.size = 0
        checked(buffer_append(&work.record, PyBytes_AS_STRING(old), PyBytes_GET_SIZE(old)))
        checked(record_open(work.record.data, work.record.size, &record))
        if record.count != writer.format.records.count:
            return False
        for i in range(operation.width):
            work.now.bytes.size = 0
            value_append(writer.format.kinds[operation.position_array[i]], row[i], &work.now.bytes)
            if record_get(&record, self.fields[i], &place, &size) != FIELD_VALUE or size != work.now.bytes.size:
                return False
            memcpy(<char *> place, work.now.bytes.data, size)
        writer.set_key(work, row[operation.width])
        if writer.rules.is_followed is not None:
            mark_write(writer.core, writer.rules, work.key.data, work.key.size)
        add(writer.core, KIND_PUT, work.key.data, work.key.size, work.record.data, work.record.size)
        work.written, work.mark = NULL, write_set_mark(writer.core.writes)
        writer.rules.counts.updated += 1
        return True


@cython.final
cdef class RowDelete(RowChange):
    """Removes stored rows."""

    def __init__(self, Operation operation not None, numbers, tuple returning=None, tuple returned=()):
        self.prepare((operation,), numbers, returning, returned)

    cdef Py_ssize_t write(self, RowWriter writer, object source, object tail, bint is_raw, Spool results,
                          Work *work) except -1:
        cdef tuple indexes = self.operation.indexes, row
        cdef Py_ssize_t count = 0
        cdef IndexRule index
        # triggers and the functions in RETURNING must find the indexes in step with the rows
        if type(source) is list and len(<list> source) >= MIN_SORTED_DELETES and results is None and not (
                self.operation.before or self.operation.in_partitions):
            indexes = tuple([index for index in indexes if not self.delete_entries(writer, index, source, work)])
        for row in source:
            require_stored(row, 0)
            if writer.delete_row(self.operation, row[0], row[1], indexes, results is not None, work):
                count += 1
                if results is not None:
                    self.give(writer, &work.before, row, 0, tail, results)
        return count

    cdef bint delete_entries(self, RowWriter writer, IndexRule index, list rows, Work *work) except -1:
        """Deletes the entries of all rows from a plain index in key order, which is faster for the store. False: the
        index is not plain."""
        cdef Buffer keys, entries
        cdef bytes row_key
        cdef tuple row
        cdef int status
        if index.columns is None or index.predicate is not None or index.owns_by_value:
            return False
        buffer_init(&keys, NULL, 0)
        buffer_init(&entries, NULL, 0)
        try:
            for row in rows:
                require_stored(row, 0)
                row_key = row[0]
                if writer.read_row(row_key, row[1], work):
                    status = index.columns.append_entry(&work.before, PyBytes_AS_STRING(row_key),
                                                        PyBytes_GET_SIZE(row_key), &keys, &entries)
                    if status < 0:
                        raise_status(status)
            delete_sorted(writer.core, &keys, &entries)
            work.mark = write_set_mark(writer.core.writes)
            return True
        finally:
            buffer_free(&keys)
            buffer_free(&entries)
