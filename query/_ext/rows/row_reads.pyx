"""Operators that read tables: a row by its key, a row by a unique index, the rows of a range. See row_operators.pyx.

Keys and tests are expressions over the frame, so the same operator serves a constant lookup and the inner side of a
join. Rows are decoded outside of the read guard, as row_reader.pyx explains.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy

from phantomdb.query._ext.values import FieldMismatch

from phantomdb.core._ext.codec cimport (KEY_NULL_FIRST, MAX_KEY_BYTES, PREFIX_BYTES, Buffer, KeyCodec, KeyColumn,
                                        buffer_append, buffer_free, buffer_init, key_read)
from phantomdb.core._ext.storage.engine cimport KeySpace, Row, Scan, is_speculative
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail
from phantomdb.core._ext.storage.transactions cimport TransactionCore, TransactionKeySpace
from phantomdb.core._ext.storage.concurrency cimport write_set_count
from phantomdb.query._ext.values cimport RowExpression
from phantomdb.query._ext.rows.spilling cimport Holding, size_of

cdef enum:
    READ_STACK_BYTES = 256
    MILESTONE_ROWS = 1024
    CACHED_ROW_BYTES = 128           # of a row's place in the cache of a PointRead
    TRIED_STARTS = 64                # after so many starts a PointRead checks whether its cache pays off


@cython.final
cdef class PointRead(Operator):
    """The row of a table whose key has the values of `key`, at `base` of the frame, if all `tests` are true.

    As the inner side of a join it is often asked for the same few rows, so rows with a plain key are cached for the
    run, as long as that pays off."""

    cdef RowReader reader
    cdef tuple key
    cdef tuple tests
    cdef Py_ssize_t base
    cdef bint is_done
    cdef dict cache                  # rows by their key; None: started only once, or too few hits
    cdef Holding holding             # of the cache
    cdef bint is_full
    cdef Py_ssize_t starts
    cdef Py_ssize_t hits

    def __init__(self, RowReader reader not None, key, tests, Py_ssize_t base):
        self.reader, self.key, self.tests, self.base = reader, tuple(key), tuple(tests), base

    cdef int start(self, Execution execution) except -1:
        self.is_done = False
        self.starts += 1
        if self.starts == 2:
            self.cache, self.hits, self.holding, self.is_full = {}, 0, Holding("lookups"), False
        elif self.starts == TRIED_STARTS and self.hits * 4 < TRIED_STARTS:
            self.cache = None
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef tuple values, row
        cdef object cached = None, value
        cdef bint is_plain
        if self.is_done:
            return 0
        self.is_done = True
        values = values_of(self.key, execution.frame)
        if values is None:
            return 0
        value = values[0]
        is_plain = self.cache is not None and len(values) == 1 and (type(value) is str or type(value) is int)
        if is_plain:
            cached = self.cache.get(value)
        if cached is None:
            execution.count_row()
            row = self.reader.point(execution.core, execution.snapshot, values)
            if row is None:
                return 0
            if is_plain and not self.is_full:
                self.cache[value] = row
                self.is_full = not self.holding.take(CACHED_ROW_BYTES + size_of(row))
        else:
            self.hits += 1
            row = <tuple> cached
        fill(execution.frame, self.base, row)
        return passes(self.tests, execution.frame)

    cdef int finish(self) except -1:
        self.cache, self.holding, self.starts = None, None, 0
        return 0


@cython.final
cdef class UniqueRead(Operator):
    """PointRead by the key of a unique index, all of whose entries have the unique form where no value is NULL.
    `prefix` and `index`: of its keys."""

    cdef RowReader reader
    cdef bytes prefix
    cdef KeyCodec index
    cdef tuple key
    cdef tuple tests
    cdef Py_ssize_t base
    cdef bint is_done

    def __init__(self, RowReader reader not None, bytes prefix not None, KeyCodec index not None, key, tests,
                 Py_ssize_t base):
        self.reader, self.index, self.key, self.tests, self.base = reader, index, tuple(key), tuple(tests), base
        self.prefix = bytes((ROWS_PREFIX,)) + prefix

    cdef int start(self, Execution execution) except -1:
        self.is_done = False
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef tuple values, row
        if self.is_done:
            return 0
        self.is_done = True
        values = values_of(self.key, execution.frame)
        if values is None:
            return 0
        execution.count_row()
        row = self.read(execution, values)
        if row is None:
            return 0
        fill(execution.frame, self.base, row)
        return passes(self.tests, execution.frame)

    cdef tuple read(self, Execution execution, tuple values):
        cdef char key_storage[READ_STACK_BYTES]
        cdef char storage[READ_STACK_BYTES]
        cdef bytes prefix = self.reader.prefix
        cdef Buffer key, entry
        buffer_init(&key, key_storage, READ_STACK_BYTES)
        buffer_init(&entry, storage, READ_STACK_BYTES)
        try:
            checked(buffer_append(&key, PyBytes_AS_STRING(self.prefix), PyBytes_GET_SIZE(self.prefix)))
            self.index.append(values, self.index.count, &key)
            if key.size > MAX_KEY_BYTES + PREFIX_BYTES:     # no row has it
                return None
            checked(buffer_append(&entry, PyBytes_AS_STRING(prefix), PyBytes_GET_SIZE(prefix)))
            if self.reader.read(execution.core, execution.snapshot, key.data, key.size, &entry) == 0:
                return None
            return self.reader.point_at(execution.core, execution.snapshot, entry.data, entry.size)
        finally:
            buffer_free(&key)
            buffer_free(&entry)


@cython.final
cdef class KeyedRead(Operator):
    """The rows of a table at the row keys that `keys` gives as a list, in that order, if all `tests` are true.
    Bytes that are the key of no row are passed over."""

    cdef RowReader reader
    cdef RowExpression keys
    cdef tuple tests
    cdef Py_ssize_t base
    cdef list pending
    cdef Py_ssize_t key_next
    cdef _RowKeys group              # the whole keys of the pending ones that are being read

    def __init__(self, RowReader reader not None, RowExpression keys not None, tests, Py_ssize_t base):
        self.reader, self.keys, self.tests, self.base = reader, keys, tuple(tests), base

    cdef int start(self, Execution execution) except -1:
        self.pending, self.key_next = self.keys.value(execution.frame) or [], 0
        self.group = _RowKeys.__new__(_RowKeys)
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef _RowKeys group = self.group
        cdef Py_ssize_t at
        cdef tuple row
        while self.key_next < len(self.pending):
            if (at := self.key_next % GROUP_ROWS) == 0:
                self.gather(group)
            self.key_next += 1
            execution.count_row()
            row = self.read(execution, group.bytes.data + group.ends[at], group.ends[at + 1] - group.ends[at])
            if row is None:
                continue
            fill(execution.frame, self.base, row)
            if passes(self.tests, execution.frame):
                return 1
        return 0

    cdef int gather(self, _RowKeys group) except -1:
        """Takes the next pending keys, and prefetches their rows."""
        cdef bytes prefix = self.reader.prefix, key
        group.bytes.size = group.ends[0] = group.count = 0
        for key in self.pending[self.key_next:self.key_next + GROUP_ROWS]:
            checked(buffer_append(&group.bytes, prefix, len(prefix)))
            checked(buffer_append(&group.bytes, key, len(key)))
            group.count += 1
            group.ends[group.count] = group.bytes.size
        group.prefetch(self.reader.engine)
        return 0

    cdef tuple read(self, Execution execution, const char *key, size_t size):
        cdef char storage[ROW_STACK_BYTES]
        cdef size_t skipped = PyBytes_GET_SIZE(self.reader.prefix)
        cdef Buffer record
        if not skipped < size <= MAX_KEY_BYTES + PREFIX_BYTES:
            return None
        buffer_init(&record, storage, ROW_STACK_BYTES)
        try:
            if self.reader.read(execution.core, execution.snapshot, key, size, &record) == 0:
                return None
            return self.reader.decode(execution.core, execution.snapshot, key + skipped, size - skipped, record.data,
                                      record.size)
        finally:
            buffer_free(&record)

    cdef int finish(self) except -1:
        self.pending, self.group = None, None
        return 0


@cython.final
cdef class RangeRead(Operator):
    """The rows of a table between two keys of its own or of an index, in key order or backwards, if all `tests` are
    true.

    `index`: None, or the codec of the index's keys. `equal`: the leading values of the keys. `bounds`: None if that is
    all; else (is `low` inclusive, is `high` inclusive) for the next value, which is not NULL; () for NULL.
    `first_rows`: the size of the first fetch, if few rows will be needed; 0: the default. `array_mark`: for an index of
    a field whose order is relied on; FieldMismatch with `label` if a document has an array there.

    `skipped`: the position of a key column that `equal` leaves out; there is a range for each of its values (a skip
    scan). `tested`: for each test the positions of the outputs that it reads; a value is then decoded only if the
    tests before have passed.

    OFFSET skips rows without decoding them. The key of every MILESTONE_ROWS-th row is kept from run to run, so a later
    page need not begin at the first row again, as long as nothing before it has changed.
    """

    cdef RowReader reader
    cdef bytes prefix
    cdef KeyCodec codec
    cdef KeyCodec index
    cdef tuple equal
    cdef RowExpression low
    cdef RowExpression high
    cdef tuple bounds
    cdef tuple tests
    cdef Py_ssize_t base
    cdef bint is_reverse
    cdef uint32_t first_rows
    cdef bytes array_mark
    cdef object label
    cdef Py_ssize_t skipped          # -1: none
    cdef tuple decoders              # for each test a RowReader of the values that it adds, or None; then of the rest
    # of a run
    cdef tuple equal_values          # with None at `skipped`
    cdef object low_value, high_value
    cdef bytes head                  # of the keys of the present range, up to and with the skipped column
    cdef Py_ssize_t null_head_bytes  # its size with a NULL there
    cdef bytes unseen_begin, unseen_stop                     # the keys with the other values of that column
    cdef _Rows rows                  # None: there are no more
    cdef _RowKeys keys
    cdef uint32_t key_next
    cdef bytes begin
    cdef bytes stop
    # from earlier runs: the key of every MILESTONE_ROWS-th row of a range, as of marked_ts
    cdef list milestones
    cdef bytes marked_begin
    cdef bytes marked_stop
    cdef uint64_t marked_ts

    def __init__(self, RowReader reader not None, bytes prefix not None, KeyCodec codec not None, KeyCodec index, equal,
                 RowExpression low, RowExpression high, tuple bounds, tests, Py_ssize_t base, bint is_reverse,
                 uint32_t first_rows=0, bytes array_mark=None, label=None, skipped=None, tested=None):
        self.array_mark, self.label = array_mark, label
        self.skipped = -1 if skipped is None else skipped
        self.reader, self.prefix, self.codec, self.index = reader, prefix, codec, index
        self.equal, self.low, self.high, self.bounds = tuple(equal), low, high, bounds
        self.tests, self.base, self.is_reverse, self.first_rows = tuple(tests), base, is_reverse, first_rows
        self.milestones = []
        if not -1 <= self.skipped <= min(len(self.equal), <Py_ssize_t> codec.count - 1):
            raise ValueError(f"the key has no column {skipped} to skip")
        if tested is not None:
            self.decoders = decoders_for(reader, tested)
            if len(self.decoders) != len(self.tests) + 1:
                raise ValueError("`tested` needs an item for each test")

    @property
    def is_one_scan(self):
        return self.index is None and self.skipped < 0

    cdef int start(self, Execution execution) except -1:
        cdef tuple equal
        cdef object low = None, high = None
        self.finish()
        equal = values_of(self.equal, execution.frame)
        if equal is None:
            return 0
        if self.low is not None:
            low = self.low.value(execution.frame)
            if low is None:
                return 0
        if self.high is not None:
            high = self.high.value(execution.frame)
            if high is None:
                return 0
            if high is ...:                                  # of LIKE: no bound
                high = None
        if self.skipped < 0:
            return self.open_range(execution, equal, low, high)
        self.unseen_begin = self.edge(equal[:self.skipped])
        if PyBytes_GET_SIZE(self.unseen_begin) > MAX_KEY_BYTES:
            return 0
        self.unseen_stop = prefix_end(self.unseen_begin)
        equal = equal[:self.skipped] + (None,) + equal[self.skipped:]
        self.null_head_bytes = PyBytes_GET_SIZE(self.edge(equal[:self.skipped + 1]))
        self.equal_values, self.low_value, self.high_value = equal, low, high
        return self.open_next_range(execution)

    cdef int open_next_range(self, Execution execution) except -1:
        """Opens the range for the next value of the skipped column, if there is one."""
        while self.rows is None and self.unseen_begin < self.unseen_stop:
            execution.count_row()
            self.head = self.next_head(execution)
            if self.head is None:
                break
            if self.is_reverse:
                self.unseen_stop = self.head
            else:
                self.unseen_begin = prefix_end(self.head)
            self.open_range(execution, self.equal_values, self.low_value, self.high_value)
        return 0

    cdef bytes next_head(self, Execution execution):
        """The first of the unseen keys, cut off after the skipped column; None: there is none."""
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef Buffer value, spare
        cdef const char *key
        cdef const char *p
        cdef Py_ssize_t i
        rows.begin(execution.engine, execution.core, execution.snapshot, self.unseen_begin, self.unseen_stop, 1,
                   self.is_reverse)
        cdef Row *row = rows.next()
        if row == NULL:
            rows.end()
            return None
        rows.leave()
        key = rows.scan.buffer + row.key_offset
        p = key + min(<size_t> PyBytes_GET_SIZE(self.prefix), <size_t> row.key_size)
        buffer_init(&value, NULL, 0)
        buffer_init(&spare, NULL, 0)
        try:
            for i in range(self.skipped + 1):
                value.size = 0
                checked(key_read(&self.codec.column_array[i], &p, key + row.key_size, &value, &spare))
            return PyBytes_FromStringAndSize(key, p - key)
        finally:
            buffer_free(&value)
            buffer_free(&spare)

    cdef int open_range(self, Execution execution, tuple equal, object low, object high) except -1:
        cdef object begin, stop
        if self.bounds is None:
            begin = self.edge(equal)
            if PyBytes_GET_SIZE(begin) > MAX_KEY_BYTES:      # no row has it
                return 0
            stop = prefix_end(begin)
        else:
            begin, stop = self.between(equal, low, high)
            if begin >= stop:
                stop = begin                                # the empty range still counts as read
        self.begin, self.stop = begin, stop
        if self.array_mark is not None:
            self.require_no_arrays(execution)
        return self.open(execution, begin, stop)

    cdef int require_no_arrays(self, Execution execution) except -1:
        cdef _Rows rows = _Rows.__new__(_Rows)
        rows.begin(execution.engine, execution.core, execution.snapshot, self.array_mark, prefix_end(self.array_mark),
                   None, False)
        try:
            if rows.next() != NULL:
                raise FieldMismatch(self.label)
        finally:
            rows.leave()
        return 0

    cdef int open(self, Execution execution, bytes begin, bytes stop) except -1:
        self.rows = _Rows.__new__(_Rows)
        self.rows.begin(execution.engine, execution.core, execution.snapshot, begin, stop, None, self.is_reverse)
        if execution.scanning is not None:
            execution.scanning.add(self)
        if self.first_rows:
            self.rows.scan.row_goal = self.first_rows
            if self.rows.scan.pages is not None and len(self.rows.scan.pages) > 1:      # of several groups
                self.rows.scan.pages[0].pages.expect(self.first_rows)
        if self.index is not None:
            self.keys = _RowKeys.__new__(_RowKeys)
            self.key_next = 0
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef PyObject **slots = items_of(execution.frame) + self.base
        while self.rows is not None:
            if self.index is None:
                if self.read_direct(execution, slots):
                    return 1
            elif self.read_indexed(execution, slots):
                return 1
            self.rows.end()
            self.rows = None
            if self.skipped >= 0:
                self.open_next_range(execution)
        return 0

    cdef int64_t skip(self, Execution execution, uint64_t count) except -1:
        cdef bint is_marked = count >= MILESTONE_ROWS and (execution.core is None or not (
            write_set_count(execution.core.writes) or is_speculative(execution.engine, execution.snapshot)))
        cdef uint64_t skipped = 0
        cdef int64_t passed = 1
        if self.rows is None or self.tests or self.skipped >= 0:
            return 0
        if is_marked:
            skipped = self.go_to_milestone(execution, count)
        while skipped < count and passed:
            passed = self.rows.skip(min(count - skipped, <uint64_t> MILESTONE_ROWS))
            skipped += passed
            if is_marked and passed == MILESTONE_ROWS:
                self.milestones.append(self.rows.scan.cursor.key[PREFIX_BYTES:self.rows.scan.cursor.key_size])
            if execution.check is not None:
                execution.check()
        return skipped

    cdef uint64_t go_to_milestone(self, Execution execution, uint64_t count) except? 0:
        """Restarts after the last milestone within `count` rows, if nothing before it has changed. Returns the number
        of rows skipped."""
        cdef uint64_t usable = min(count // MILESTONE_ROWS, <uint64_t> len(self.milestones))
        cdef bytes begin = self.begin, stop = self.stop, key
        if usable and begin == self.marked_begin and stop == self.marked_stop:
            key = self.milestones[usable - 1]
            if self.is_reverse:
                stop = key
            else:
                begin = key + b"\0"
            if not KeySpace(execution.engine, ROWS_PREFIX).changed_since(
                    min(self.marked_ts, execution.snapshot), stop if self.is_reverse else self.begin,
                    self.stop if self.is_reverse else begin):
                if execution.core is not None:
                    TransactionKeySpace(execution.core, ROWS_PREFIX).cover(stop if self.is_reverse else self.begin,
                                                                           self.stop if self.is_reverse else begin)
                self.open(execution, begin, stop)
                return usable * MILESTONE_ROWS
        self.milestones, self.marked_begin, self.marked_stop = [], self.begin, self.stop
        self.marked_ts = execution.snapshot
        return 0

    cdef tuple between(self, tuple equal, object low, object high):
        """The keys that begin with `equal` and go on with a value from `low` to `high`; None: no bound."""
        cdef const KeyColumn *column = &self.codec.column_array[len(equal)]
        cdef bint nulls_first = column.null_byte == KEY_NULL_FIRST, low_inclusive, high_inclusive
        cdef bytes begin, stop
        if not self.bounds:
            begin = self.edge(equal + (None,))
            return begin, prefix_end(begin)
        low_inclusive, high_inclusive = self.bounds
        if column.mask:                                      # descending
            low, high, low_inclusive, high_inclusive = high, low, high_inclusive, low_inclusive
        if low is not None:
            begin = self.edge(equal + (low,))
            if not low_inclusive:
                begin = prefix_end(begin)
        else:                                                # not the marks of arrays (query/tables/layout.py)
            begin = prefix_end(self.edge(equal + (None,))) if nulls_first else self.edge(equal) + b"\x01"
        if high is not None:
            stop = self.edge(equal + (high,))
            if high_inclusive:
                stop = prefix_end(stop)
        else:
            stop = self.edge(equal) + b"\xff" if nulls_first else self.edge(equal + (None,))
        return begin, stop

    cdef bytes edge(self, tuple values):
        """The prefix of the keys whose first values are these."""
        cdef char storage[READ_STACK_BYTES]
        cdef Buffer key
        if not values:
            return self.prefix
        buffer_init(&key, storage, READ_STACK_BYTES)
        try:
            checked(buffer_append(&key, PyBytes_AS_STRING(self.prefix), PyBytes_GET_SIZE(self.prefix)))
            self.codec.append(values, <uint32_t> len(values), &key)
            if self.head is not None:
                return self.head + key.data[self.null_head_bytes:key.size]
            return PyBytes_FromStringAndSize(key.data, key.size)
        finally:
            buffer_free(&key)

    cdef bint accepts(self, Execution execution, object source, const char *key, size_t key_size, const char *record,
                      size_t record_size, PyObject **slots) except -1:
        """Whether a row passes the tests. If so, all its values are in the frame. `source`: see RowReader.decode()."""
        cdef Py_ssize_t i
        if self.decoders is None:
            self.reader.decode_values(source, execution.snapshot, key, key_size, record, record_size, slots)
            if not passes(self.tests, execution.frame):
                return False
        else:
            for i in range(len(self.decoders)):
                if (decoder := self.decoders[i]) is not None:
                    (<RowReader> decoder).decode_values(source, execution.snapshot, key, key_size, record, record_size,
                                                        slots)
                if i < len(self.tests) and (<RowExpression> self.tests[i]).value(execution.frame) is not True:
                    return False
        if self.reader.has_bytes:
            self.reader.add_bytes(key, key_size, record, record_size, slots)
        return True

    cdef bint read_direct(self, Execution execution, PyObject **slots) except -1:
        """Reads the next passing row from the table, or from a covering index; False: there is none."""
        cdef size_t skipped = PyBytes_GET_SIZE(self.prefix)
        cdef Scan scan = self.rows.scan
        cdef Row *row
        while (row := self.rows.next()) != NULL:
            execution.count_row()
            if row.key_size < skipped:
                checked(fail(CORRUPTION, "a key is shorter than its prefix", NULL, <uint64_t> NO_OFFSET))
            if self.accepts(execution, scan, scan.buffer + row.key_offset + skipped, row.key_size - skipped,
                            scan.buffer + row.value_offset, row.value_size, slots):
                return True
        return False

    cdef bint read_indexed(self, Execution execution, PyObject **slots) except -1:
        """Reads the next passing row to which an entry of the index leads; False: there is none."""
        cdef _RowKeys keys = self.keys
        cdef size_t skipped = PyBytes_GET_SIZE(self.reader.prefix), key_size
        cdef char storage[ROW_STACK_BYTES]
        cdef const char *key
        cdef Buffer record
        cdef uint32_t at
        buffer_init(&record, storage, ROW_STACK_BYTES)
        try:
            while True:
                at = self.key_next
                if at == keys.count:
                    at = 0
                    if keys.gather(self.rows, self.reader.prefix, self.index) == 0:
                        return False
                    keys.prefetch(execution.engine)
                self.key_next = at + 1
                execution.count_row()
                key, key_size, record.size = keys.bytes.data + keys.ends[at], keys.ends[at + 1] - keys.ends[at], 0
                self.reader.read_indexed(execution.core, execution.snapshot, key, key_size, &record)
                if self.accepts(execution, execution.core, key + skipped, key_size - skipped, record.data, record.size,
                                slots):
                    return True
        finally:
            buffer_free(&record)

    cdef int finish(self) except -1:
        cdef _Rows rows = self.rows
        self.rows = self.head = None
        if rows is not None and rows.scan is not None:
            rows.leave()
        return 0

    cdef int record_reads(self, bint is_last) except -1:
        return 0 if self.rows is None or self.rows.scan is None else self.rows.pause(is_last)


cdef tuple decoders_for(RowReader reader, object tested):
    cdef list decoders = []
    cdef set decoded = set(), added
    for positions in (*tested, range(reader.count)):
        added = set(positions) - decoded
        decoders.append(reader.only(added) if added else None)
        decoded |= added
    return tuple(decoders)


cdef bytes prefix_end(bytes prefix):
    """The first key after all that begin with `prefix`, which begins with an id."""
    cdef Py_ssize_t size = PyBytes_GET_SIZE(prefix)
    cdef const unsigned char *data = <const unsigned char *> PyBytes_AS_STRING(prefix)
    cdef bytes key
    while data[size - 1] == 0xFF:
        size -= 1
    key = PyBytes_FromStringAndSize(NULL, size)              # not a copy: Python shares one-byte objects
    memcpy(PyBytes_AS_STRING(key), data, size)
    (<unsigned char *> PyBytes_AS_STRING(key))[size - 1] += 1
    return key


cdef inline uint64_t mixed(uint64_t number) noexcept nogil:
    """A pseudo-random function of the number."""
    number = (number ^ (number >> 30)) * <uint64_t> 0xBF58476D1CE4E5B9
    number = (number ^ (number >> 27)) * <uint64_t> 0x94D049BB133111EB
    return number ^ (number >> 31)


def sample_rows(RowReader reader not None, TransactionCore core, bytes start not None, bytes stop not None,
                uint64_t most, uint64_t sample_size, Py_ssize_t sample_bytes=8 << 20):
    """Scans at most `most` rows with start <= key < stop, as the transaction sees them (None: as of now). Returns
    (their number, their bytes, the last key, a deterministic reservoir sample of `sample_size` rows). The sample has
    fewer rows if they would take more than `sample_bytes`."""
    cdef _Rows rows = _Rows.__new__(_Rows)
    cdef uint64_t count = 0, size = 0, slot, snapshot = 0
    cdef size_t skipped = PyBytes_GET_SIZE(reader.prefix) - PREFIX_BYTES
    cdef bytes last = start
    cdef list sample = []
    cdef Py_ssize_t kept_bytes = 0
    cdef Scan scan
    cdef Row *row
    if core is not None:
        core.require_open()
        snapshot = core.snapshot_ts
    rows.begin(reader.engine, core, snapshot, start, stop, most, False)
    scan = rows.scan
    while (row := rows.next()) != NULL:
        slot = count if count < sample_size else mixed(count) % (count + 1)
        count += 1
        size += row.key_size + size_with_values(scan.buffer + row.value_offset, row.value_size)
        if slot < sample_size:
            if row.key_size < skipped:
                checked(fail(CORRUPTION, "a key is shorter than its prefix", NULL, <uint64_t> NO_OFFSET))
            values = reader.decode(scan, 0, scan.buffer + row.key_offset + skipped, row.key_size - skipped,
                                   scan.buffer + row.value_offset, row.value_size)
            if count <= sample_size:
                sample.append(values)
            else:
                kept_bytes -= size_of(sample[slot])
                sample[slot] = values
            kept_bytes += size_of(values)
            while kept_bytes > sample_bytes and len(sample) > 1:
                kept_bytes -= size_of(sample.pop(mixed(count + len(sample)) % len(sample)))
                sample_size = len(sample)
        if count == most:
            last = PyBytes_FromStringAndSize(scan.buffer + row.key_offset, row.key_size)
    rows.end()
    scan.close()
    return count, size, last, sample


def spaced_keys(RowReader reader not None, bytes start not None, bytes stop not None, Py_ssize_t most):
    """Scans the rows with start <= key < stop as of now. Returns (their number; evenly spaced keys from the first row
    on, between half of `most` and `most` if there are enough rows; their distance in rows)."""
    cdef _Rows rows = _Rows.__new__(_Rows)
    cdef uint64_t count = 0, distance = 1
    cdef list keys = []
    cdef Scan scan
    cdef Row *row
    rows.begin(reader.engine, None, 0, start, stop, None, False)
    scan = rows.scan
    while (row := rows.next()) != NULL:
        if count % distance == 0:
            if len(keys) == most:
                keys, distance = keys[::2], distance * 2
            if count % distance == 0:
                keys.append(PyBytes_FromStringAndSize(scan.buffer + row.key_offset, row.key_size))
        count += 1
    rows.end()
    scan.close()
    return count, keys, distance
