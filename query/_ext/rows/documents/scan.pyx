"""The documents of some ranges that match a filter, a few at a time, tested without the GIL."""
from cpython.bytes cimport PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport int64_t, uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.codec cimport PREFIX_BYTES, Buffer, KeyCodec, buffer_free, buffer_init
from phantomdb.core._ext.storage.engine cimport Row, Scan
from phantomdb.core._ext.support cimport CORRUPTION, NO_OFFSET, checked, fail
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.storage.concurrency cimport write_set_count
from phantomdb.query._ext.rows cimport ROW_STACK_BYTES, _RowKeys, _Rows, read_own

cdef enum:
    MOST_BYTES = 1 << 20             # of encoded documents in one call; a single one may be larger


cdef inline int damaged_row(const char *message) noexcept nogil:
    return fail(CORRUPTION, message, NULL, <uint64_t> NO_OFFSET)


cdef class DocumentScan:
    """The documents of some ranges that match, a few at a time."""

    def __cinit__(self, DocumentRows table not None, TransactionCore core not None, Matcher matcher, KeyCodec index,
                  ranges, bint is_reverse=False, bint may_repeat=False, projection=None, check=None):
        self.table, self.core, self.matcher, self.index = table, core, matcher, index
        self.ranges, self.is_reverse, self.check = list(ranges), is_reverse, check
        self.seen = set() if may_repeat else None
        self.projection = None if projection is None else tuple([name.encode() for name in projection])

    @property
    def examined_count(self):
        """Documents looked at so far."""
        return self.examined

    def fetch(self, Py_ssize_t most, int form=FORM_DOCUMENTS):
        cdef list results = []
        cdef int count = 0
        cdef uint32_t rounds = 0, unchecked = 1 if self.matcher is not None and self.matcher.calls_python else 16
        if self.is_running:
            raise ValueError("the cursor is being read by another thread")
        self.core.require_open()
        self.is_running, self.returned_bytes = True, 0
        try:
            while count < most and self.returned_bytes < MOST_BYTES and (self.rows is not None or self.open_range()):
                rounds += 1
                if rounds % unchecked == 0:
                    PyErr_CheckSignals()
                    if self.check is not None:
                        self.check()
                if self.index is None:
                    count += self.read_direct(most - count, form, results)
                else:
                    count += self.read_indexed(most - count, form, results)
            if self.rows is not None:
                self.rows.leave()
        finally:
            self.is_running = False
        return results if form == FORM_DOCUMENTS or form == FORM_ROWS else count

    def group(self, Grouping grouping not None):
        self.grouping = grouping
        while self.fetch(1 << 30, FORM_GROUPED):
            pass

    cdef bint open_range(self) except -1:
        """Opens the next range; False if there is none."""
        if self.range_next == len(self.ranges):
            return False
        start, stop = self.ranges[self.range_next]
        self.range_next += 1
        self.opened_ts, self.had_writes = self.core.snapshot_ts, write_set_count(self.core.writes) != 0
        self.rows = _Rows.__new__(_Rows)
        self.rows.begin(self.core.engine, self.core, self.core.snapshot_ts, start, stop, None, self.is_reverse)
        if self.index is not None:
            self.keys = _RowKeys.__new__(_RowKeys)
            self.key_next = 0
        return True

    cdef bint may_be_outdated(self) noexcept:
        """Whether the range may have entries of documents that the transaction no longer sees. Between two fetches it
        can delete some, undo their insertion, or get a new snapshot."""
        return self.had_writes or write_set_count(self.core.writes) != 0 or self.core.snapshot_ts != self.opened_ts

    cdef int read_direct(self, Py_ssize_t most, int form, list results) except -1:
        """Reads up to `most` matching documents from the scan's buffer, and returns their number."""
        cdef uint32_t matches[64]
        cdef int64_t positions[64]
        cdef size_t skipped = PyBytes_GET_SIZE(self.table.prefix) - PREFIX_BYTES
        cdef Scan scan
        cdef Row *row
        cdef Subject subject
        cdef Buffer id, ends
        cdef const char *fields
        cdef size_t size
        cdef uint32_t at, first, limit = <uint32_t> min(most, 64)
        cdef int count = 0, status = 0, i
        cdef bint is_slow = self.matcher is not None and self.matcher.calls_python
        if self.rows.next() == NULL:
            self.rows.end()
            self.rows = None
            return 0
        scan = self.rows.scan
        first = at = scan.row_next - 1
        buffer_init(&id, NULL, 0)
        buffer_init(&ends, NULL, 0)
        try:
            with nogil:
                while at < scan.row_count and (count < <int> limit or form == FORM_COUNT):
                    if (form == FORM_COUNT and count == most) or (is_slow and at > first):
                        break
                    row = &scan.rows[at]
                    subject.position = -1
                    if self.matcher is not None:
                        status = fields_of(scan.buffer + row.value_offset, row.value_size, &subject.data,
                                           &subject.size)
                        subject.id, subject.id_size = NULL, 0
                        if status == 0 and self.matcher.uses_id:
                            status = identify(&self.table.id_column, scan.buffer + row.key_offset + skipped,
                                              row.key_size - skipped, &subject, &id, &ends)
                        if status == 0:
                            status = matcher_test(self.matcher.root, &subject)
                        if status < 0:
                            break
                    else:
                        status = 1
                    if status:
                        if form != FORM_COUNT:
                            matches[count], positions[count] = at, subject.position
                        count += 1
                    at += 1
            matcher_checked(status)
            self.examined += at - first
            if form != FORM_COUNT:
                for i in range(count):
                    row = &scan.rows[matches[i]]
                    checked(fields_of(scan.buffer + row.value_offset, row.value_size, &fields, &size))
                    self.emit(form, scan.buffer + row.key_offset + skipped, row.key_size - skipped, fields, size,
                              positions[i], results)
            scan.row_next = at
            return count
        finally:
            buffer_free(&id)
            buffer_free(&ends)

    cdef int read_indexed(self, Py_ssize_t most, int form, list results) except -1:
        """Reads the document of the next index entry. Returns 1, or 0 if it does not match."""
        cdef char storage[ROW_STACK_BYTES]
        cdef char id_storage[STACK_BYTES]
        cdef size_t skipped = PyBytes_GET_SIZE(self.table.prefix), size, key_size
        cdef _RowKeys keys = self.keys
        cdef Buffer record, id, ends
        cdef Subject subject
        cdef const char *key
        cdef const char *fields
        if self.key_next == keys.count:
            self.key_next = 0
            if keys.gather(self.rows, self.table.prefix, self.index) == 0:
                self.rows.end()
                self.rows = None
                return 0
            keys.prefetch(self.core.engine)
        key = keys.bytes.data + keys.ends[self.key_next]
        key_size = keys.ends[self.key_next + 1] - keys.ends[self.key_next]
        self.key_next += 1
        if self.seen is not None:
            row_key = PyBytes_FromStringAndSize(key + skipped, key_size - skipped)
            if row_key in self.seen:
                return 0
            self.seen.add(row_key)
        self.examined += 1
        buffer_init(&record, storage, ROW_STACK_BYTES)
        buffer_init(&id, id_storage, STACK_BYTES)
        buffer_init(&ends, NULL, 0)
        try:
            if read_own(self.core, key, key_size, False, &record) == 0:
                if self.may_be_outdated():
                    return 0
                checked(damaged_row("an index leads to a document that is not there"))
            checked(fields_of(record.data, record.size, &fields, &size))
            subject.position = -1
            if self.matcher is not None:
                subject.data, subject.size, subject.id, subject.id_size = fields, size, NULL, 0
                if self.matcher.uses_id:
                    checked(identify(&self.table.id_column, key + skipped, key_size - skipped, &subject, &id, &ends))
                if not matcher_checked(matcher_test(self.matcher.root, &subject)):
                    return 0
            if form != FORM_COUNT:
                self.emit(form, key + skipped, key_size - skipped, fields, size, subject.position, results)
            return 1
        finally:
            buffer_free(&record)
            buffer_free(&id)
            buffer_free(&ends)

    cdef int emit(self, int form, const char *row_key, size_t row_key_size, const char *fields, size_t size,
                  int64_t position, list results) except -1:
        cdef dict document
        if form == FORM_GROUPED:
            return self.grouping.add(fields, size)
        self.returned_bytes += size
        document = self.table.document(row_key, row_key_size, fields, size, self.projection)
        if form == FORM_DOCUMENTS:
            results.append(document)
        else:
            results.append((PyBytes_FromStringAndSize(row_key, row_key_size), PyBytes_FromStringAndSize(fields, size),
                            document, position))
        return 0
