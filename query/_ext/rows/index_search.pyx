"""Searches of index methods (query/indexes/method.py): the reader of entries, and the operator that reads their rows.

Entries are read as the statement reads rows: at its snapshot, with its transaction's own writes, and into its read set.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.math cimport INFINITY
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from itertools import filterfalse, islice

from phantomdb.core._ext.storage.engine cimport Engine, Row, Scan, routing_of
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.query._ext.values cimport RowExpression

cdef enum:
    ENTRIES_BEFORE_SEEK = 48           # a new scan costs about as much as stepping over this many entries
    ROUTED_STEPS_BEFORE_SEEK = 4096  # ... where it asks other nodes
    QUICK_SEEKS = 4                  # that follow a seek without such steps
    FIRST_FETCH = 3                  # entries; most windows of a search have few, and each fetch is twice the last
    COMPARED_ENTRIES = 24            # the first fetch of a list whose rarity is wanted
    SHORT_SCAN = 1000                # entries; a scan with this limit does not read ahead, and so waits for no disk
    FIRST_LISTS = 3                  # that an intersection begins with
    FIRST_ROWS = 4                   # that they may give, and
    FIRST_ENTRIES = 4096             # ... that they may read, before the other lists are opened
    FETCHED_ROWS = 256                # that are fetched from other nodes at once
    FIRST_RANKED_ROWS = 32           # ... at first, if only the best are wanted
    CHECKED_ENTRIES = 8192           # between two calls of the check that cancels a statement


cdef inline int compare(const char *one, size_t one_size, const char *other, size_t other_size) noexcept nogil:
    """Row keys are short, so a loop is quicker than a call of memcmp()."""
    cdef size_t at
    for at in range(min(one_size, other_size)):
        if one[at] != other[at]:
            return <int> <unsigned char> one[at] - <int> <unsigned char> other[at]
    return (one_size > other_size) - (one_size < other_size)


@cython.final
cdef class EntryReader:
    """Reads ranges of keys for one search. Its iterators are valid until the search ends."""

    cdef readonly Engine engine
    cdef readonly TransactionCore core
    cdef readonly uint64_t snapshot
    cdef readonly object check, group
    cdef uint64_t count              # of the entries read
    cdef uint64_t checked            # ... at the last check
    cdef set unfinished              # the _Suffixes whose reads are not yet in the read set

    def __init__(self, TransactionCore core not None, check=None, group=None):
        self.engine, self.core, self.snapshot = core.engine, core, core.snapshot_ts
        self.check, self.group, self.unfinished = check, group, set()

    def suffixes(self, bytes start not None, bytes stop not None, Py_ssize_t skipped=0):
        return self.opened(start, stop, max(skipped, 0), FIRST_FETCH)

    cdef _Suffixes opened(self, bytes start, bytes stop, size_t skipped, uint32_t first_fetch):
        cdef _Suffixes keys = _Suffixes.__new__(_Suffixes)
        keys.reader, keys.stop, keys.skipped = self, stop, skipped
        keys.open(start, first_fetch)
        return keys

    def row_keys(self, bytes prefix not None):
        return self.list_from(prefix, b"")

    cdef _Suffixes list_from(self, bytes prefix, bytes row_key):
        cdef bytes head = prefix.rstrip(b"\xff") or b"\xfe"
        cdef Py_ssize_t last = len(head) - 1                 # a prefix begins with an id, which is not all FF
        cdef bytes stop = head[:last] + bytes((head[last] + 1,))
        cdef _Suffixes keys = self.opened(prefix + row_key, stop, len(prefix), COMPARED_ENTRIES)
        keys.prefix = prefix
        return keys

    def common_row_keys(self, prefixes):
        cdef _Common common = _Common.__new__(_Common)
        cdef list given = list(prefixes)
        if not given:
            raise ValueError("common_row_keys() needs a prefix")
        common.reader, common.lists, common.waiting = self, [], given[FIRST_LISTS:]
        common.most_entries = self.count + FIRST_ENTRIES
        return common if common.add(given[:FIRST_LISTS], b"") else iter(())

    cpdef int close(self) except -1:
        cdef _Suffixes keys
        for keys in list(self.unfinished):
            keys.close()
        return 0


@cython.final
cdef class _Suffixes:
    """The keys of a range without their first `skipped` bytes. `key` is the current one, borrowed from the scan."""

    cdef EntryReader reader
    cdef _Rows rows                  # None: there are no more
    cdef bytes prefix
    cdef bytes stop
    cdef size_t skipped
    cdef const char *key
    cdef size_t size
    cdef int quick_seeks             # left; the last key that it had to reach was far ahead

    def __iter__(self):
        return self

    def __next__(self):
        if not self.step():
            raise StopIteration
        return PyBytes_FromStringAndSize(self.key, self.size)

    cdef int open(self, bytes start, uint32_t first_fetch) except -1:
        cdef _Rows rows = _Rows.__new__(_Rows)
        cdef EntryReader reader = self.reader
        cdef bint is_local = not reader.engine.has_router
        limit = <int> SHORT_SCAN if is_local and reader.count < CHECKED_ENTRIES else None
        rows.begin(reader.engine, reader.core, reader.snapshot, start, max(start, self.stop), limit, False)
        if is_local:
            rows.scan.row_goal = first_fetch
        self.rows = rows
        reader.unfinished.add(self)
        return 0

    cdef int close(self) except -1:
        cdef _Rows rows = self.rows
        self.rows = None
        self.reader.unfinished.discard(self)
        return 0 if rows is None else rows.leave()

    cdef bint step(self) except -1:
        """Goes to the next key; False: there is none."""
        cdef size_t skipped
        cdef Row *row
        if self.rows is None:
            return False
        if self.rows.scan.remaining == 0 and self.rows.scan.row_next == self.rows.scan.row_count:
            self.go_past_limit()
        row = self.rows.next()
        if row == NULL:
            self.rows.end()
            self.rows = None
            self.reader.unfinished.discard(self)
            return False
        skipped = min(self.skipped, <size_t> row.key_size)
        self.key, self.size = self.rows.scan.buffer + row.key_offset + skipped, row.key_size - skipped
        self.reader.count += 1
        if self.reader.count >= self.reader.checked + CHECKED_ENTRIES and self.reader.check is not None:
            self.reader.checked = self.reader.count
            self.reader.check()
        return True

    cdef int go_past_limit(self) except -1:
        """Replaces a short scan that has given its last key."""
        cdef Scan scan = self.rows.scan
        cdef Row *last = &scan.rows[scan.row_count - 1]
        cdef bytes start = scan.buffer[last.key_offset:last.key_offset + last.key_size] + b"\0"
        self.close()
        return self.open(start, scan.row_goal)

    cdef inline uint32_t pass_fetched(self, Scan scan, const char *key, size_t size) noexcept:
        """Passes the fetched keys before `key`, and returns their number. The last one is left to step()."""
        cdef uint32_t first = scan.row_next
        cdef Row *row
        while scan.row_next + 1 < scan.row_count:
            row = &scan.rows[scan.row_next]
            if row.key_size < self.skipped or compare(scan.buffer + row.key_offset + self.skipped,
                                                      row.key_size - self.skipped, key, size) >= 0:
                break
            scan.row_next += 1
        self.reader.count += scan.row_next - first
        return scan.row_next - first

    cdef bint reach(self, const char *key, size_t size) except -1:
        """Goes forward to the first key that is not before `key`; False: there is none."""
        cdef uint32_t steps = ENTRIES_BEFORE_SEEK if self.rows.scan.pages is None else ROUTED_STEPS_BEFORE_SEEK
        cdef Scan scan
        cdef int quick_seeks = self.quick_seeks if self.rows.scan.pages is None else 0
        self.quick_seeks, steps = 0, 0 if quick_seeks else steps
        while compare(self.key, self.size, key, size) < 0:
            scan = self.rows.scan
            steps -= min(steps, self.pass_fetched(scan, key, size))
            if steps:
                steps -= 1
            elif scan.row_next == scan.row_count:            # what is fetched already is cheap to step over
                self.close()
                self.open(self.prefix + PyBytes_FromStringAndSize(key, size), FIRST_FETCH)
                self.quick_seeks = quick_seeks - 1 if quick_seeks else QUICK_SEEKS
            if not self.step():
                return False
        return True


def _rarity(_Suffixes keys):
    """Sorts the lists of a search by their next few keys: a list that ends there, or gets far, has few rows."""
    cdef Scan scan = keys.rows.scan
    cdef uint32_t count = min(scan.row_count - scan.row_next + 1, <uint32_t> COMPARED_ENTRIES)
    cdef Row *last = &scan.rows[scan.row_next + count - 2]
    cdef bint ends = scan.is_at_end and scan.row_next + count > scan.row_count
    row_key = scan.buffer[last.key_offset + keys.skipped:last.key_offset + last.key_size]
    return -<int> count if ends else -<int> COMPARED_ENTRIES - 1, row_key


@cython.final
cdef class _Common:
    """The row keys that all lists have. The rarest list leads, and a later one moves only when all before it agree.
    Opening a list costs more than testing a row, so most lists wait until the first ones prove not to be enough.

    The lists are not read in full, and still no new match can escape a serializable transaction: at every row key, some
    list has been read and lacks it."""

    cdef EntryReader reader
    cdef list lists
    cdef list waiting                # the prefixes of the lists that are not open yet
    cdef uint64_t most_entries       # the reader's count at which they are opened
    cdef uint64_t row_count          # of the row keys given

    def __iter__(self):
        return self

    def __next__(self):
        cdef _Suffixes first = self.lists[0], other
        cdef Py_ssize_t at = 1
        if first.rows is None or (self.row_count and not first.step()):
            raise StopIteration
        while at < len(self.lists):
            if self.waiting and (self.row_count >= FIRST_ROWS or self.reader.count > self.most_entries):
                prefixes, self.waiting = self.waiting, None
                if not self.add(prefixes, PyBytes_FromStringAndSize(first.key, first.size)):
                    first.close()
                    raise StopIteration
                first, at = self.lists[0], 1
            other = self.lists[at]
            if other.rows is None or not other.reach(first.key, first.size):
                raise StopIteration
            if compare(first.key, first.size, other.key, other.size) == 0:
                at += 1
            elif first.reach(other.key, other.size):
                at = 1
            else:
                raise StopIteration
        self.row_count += 1
        return PyBytes_FromStringAndSize(first.key, first.size)

    cdef bint add(self, list prefixes, bytes row_key) except -1:
        """Opens more lists, and brings all to `row_key` or beyond. False: one has no more rows."""
        cdef _Suffixes keys
        for keys in self.lists:
            if keys.rows is None or not keys.reach(PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key)):
                return False
        for prefix in prefixes:
            keys = self.reader.list_from(prefix, row_key)
            if not keys.step():
                return False
            self.lists.append(keys)
        self.lists.sort(key=_rarity, reverse=True)
        return True


@cython.final
cdef class Searcher:
    """The `search` of a SearchRead: computes the arguments of the conditions, and lets the method of the index scan."""

    cdef object scan, keys, parts, search_class
    cdef list arguments
    cdef tuple all_rows

    def __init__(self, scan, keys, parts, search_class, arguments, tuple all_rows not None):
        self.scan, self.keys, self.parts, self.search_class, self.all_rows = scan, keys, parts, search_class, all_rows
        self.arguments = [(condition, list(expressions)) for condition, expressions in arguments]

    def __call__(self, EntryReader reader not None, frame):
        cdef list searches = self.searches(self.arguments, frame)
        if searches is None:
            return ()
        found = self.scan(reader, self.keys, self.parts, searches)
        return reader.suffixes(*self.all_rows) if found is None else found

    cdef tuple ranking(self, EntryReader reader, list frame):
        """For a RankedRead: (the rows with their bounds, the bound of all other rows or None)."""
        cdef list order = self.searches(self.arguments[:1], frame), searches = self.searches(self.arguments[1:], frame)
        if searches is None:
            return (), None
        if order is None:
            return (), INFINITY
        return tuple(self.scan(reader, self.keys, self.parts, order[0], searches))

    cdef list searches(self, list arguments, frame):
        """None: an argument is NULL."""
        cdef list searches = [], values
        for condition, expressions in arguments:
            values = []
            for expression in <list> expressions:
                value = (<RowExpression?> expression).value(frame)
                if value is None:                            # the operators that an index serves are strict
                    return None
                values.append(value)
            searches.append(tuple.__new__(self.search_class, (condition, values)))
        return searches


cdef EntryReader _reader_for(Execution execution):
    cdef EntryReader entries = EntryReader.__new__(EntryReader)
    entries.engine, entries.core, entries.snapshot = execution.engine, execution.core, execution.snapshot
    entries.check, entries.unfinished = execution.check, set()
    return entries


cdef bint _reads_row(Execution execution, RowReader reader, bytes row_key, Py_ssize_t base, tuple tests) except -1:
    """Puts the row into the frame at `base`; False: there is none, or a test rejects it."""
    cdef bytes key = reader.prefix + row_key
    execution.count_row()
    cdef tuple row = reader.point_at(execution.core, execution.snapshot, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))
    if row is None:
        return False
    fill(execution.frame, base, row)
    return passes(tests, execution.frame)


@cython.final
cdef class SearchRead(Operator):
    """The rows of a table at the row keys that `search(entry reader, frame)` gives, if all `tests` are true."""

    cdef RowReader reader
    cdef object search
    cdef tuple tests
    cdef Py_ssize_t base
    cdef EntryReader entries
    cdef object row_keys             # an iterator; None: there are no more

    def __init__(self, RowReader reader not None, search, tests, Py_ssize_t base):
        self.reader, self.search, self.tests, self.base = reader, search, tuple(tests), base

    cdef int start(self, Execution execution) except -1:
        self.finish()
        self.entries = _reader_for(execution)
        if execution.scanning is not None:
            execution.scanning.add(self)
        self.row_keys = iter(self.search(self.entries, execution.frame))
        if (<object> execution.engine).has_rules and (routing := routing_of(execution.engine)) is not None:
            self.row_keys = _fetched(self.row_keys, self.reader.prefix, routing, execution.snapshot)
        return 0

    cdef int next(self, Execution execution) except -1:
        while self.row_keys is not None and (row_key := next(self.row_keys, None)) is not None:
            if _reads_row(execution, self.reader, <bytes?> row_key, self.base, self.tests):
                return 1
        self.row_keys = None
        return 0

    cdef int finish(self) except -1:
        cdef EntryReader entries = self.entries
        self.entries = self.row_keys = None
        return 0 if entries is None else entries.close()

    cdef int record_reads(self, bint is_last) except -1:
        cdef _Suffixes keys
        if self.entries is not None:
            for keys in self.entries.unfinished:
                keys.rows.pause(is_last)
        return 0


def _fetched(row_keys, bytes prefix, routing, snapshot):
    """The same row keys. The groups are asked for the rows of many at once."""
    while batch := list(islice(row_keys, FETCHED_ROWS)):
        routing.prefetch([prefix + row_key for row_key in batch], snapshot)
        yield from batch


@cython.final
cdef class RankedRead(Operator):
    """The rows of a table in the order of a Ranking (query/indexes/method.py), and then those that it lacks."""

    cdef RowReader reader
    cdef Searcher search
    cdef Searcher unranked           # finds the rows for the same conditions; None: there are none
    cdef tuple tests
    cdef Py_ssize_t base, rank, worst
    cdef bint is_exact
    cdef EntryReader entries
    cdef object routing              # None: all rows are here
    cdef object ranked               # an iterator of (bound, row key); None: there are no more
    cdef object rest                 # the bound of the rows that the ranking lacks; None: none of them is wanted
    cdef object others               # an iterator of all row keys, once the ranking has ended
    cdef set seen                    # the row keys of the ranking

    def __init__(self, RowReader reader not None, Searcher search not None, Searcher unranked, tests, Py_ssize_t base,
                 Py_ssize_t rank, Py_ssize_t worst, bint is_exact):
        self.reader, self.search, self.tests, self.base = reader, search, tuple(tests), base
        self.unranked, self.rank, self.worst, self.is_exact = unranked, rank, worst, is_exact

    cdef int start(self, Execution execution) except -1:
        self.finish()
        self.entries, self.seen = _reader_for(execution), set()
        rows, self.rest = self.search.ranking(self.entries, execution.frame)
        self.ranked = iter(rows)
        self.routing = routing_of(execution.engine) if (<object> execution.engine).has_rules else None
        if self.routing is not None:
            self.ranked = _fetched_best(self.ranked, self.reader.prefix, self.routing, execution.snapshot)
        return 0

    cdef int next(self, Execution execution) except -1:
        cdef list frame = execution.frame
        cdef double worst = frame[self.worst]
        while self.ranked is not None and (item := next(self.ranked, None)) is not None:
            bound, row_key = <tuple?> item
            if <double> bound > worst:
                self.rest = None
                break
            self.seen.add(row_key)
            if _reads_row(execution, self.reader, <bytes?> row_key, self.base, self.tests):
                frame[self.rank] = bound if self.is_exact else None
                return 1
        self.ranked = None
        return self.next_other(execution) if self.rest is not None and <double> self.rest <= worst else 0

    cdef int next_other(self, Execution execution) except -1:
        if self.others is None:
            found = self.entries.suffixes(*self.search.all_rows) if self.unranked is None else self.unranked(
                self.entries, execution.frame)
            self.others = filterfalse(self.seen.__contains__, found)
            if self.routing is not None:
                self.others = _fetched(self.others, self.reader.prefix, self.routing, execution.snapshot)
        for row_key in self.others:
            if _reads_row(execution, self.reader, <bytes?> row_key, self.base, self.tests):
                execution.frame[self.rank] = None
                return 1
        return 0

    cdef int finish(self) except -1:
        cdef EntryReader entries = self.entries
        self.entries = self.ranked = self.rest = self.others = self.seen = self.routing = None
        return 0 if entries is None else entries.close()


def _fetched_best(ranked, bytes prefix, routing, snapshot):
    """As _fetched(), for pairs of a bound and a row key. Each batch is twice the last."""
    cdef Py_ssize_t count = FIRST_RANKED_ROWS
    while batch := list(islice(ranked, count)):
        routing.prefetch([prefix + row_key for _, row_key in batch], snapshot)
        yield from batch
        count = min(2 * count, <Py_ssize_t> FETCHED_ROWS)
