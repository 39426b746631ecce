"""A replicated engine: its write-ahead log is the log that the nodes agree on.

    index        a commit's timestamp, which is even; marks, the control entries of consensus, have odd ones
    leader       commits as usual, but each waits for a majority (quorum.pyx) before it is visible and returns
    follower     append() writes log and memtables, invisibly, as recovery does; commit() advances one number
    cut()        removes entries that never had a majority, from the end of the log and from the memtables

One thread makes all these calls, except sync(), which waits for the disk and belongs in another thread, and
set_apart_uncommitted(). cut(), which is rare, and append() of values for the value log also wait for the disk. The
engine treats marks as opaque bytes; only consensus interprets them.
"""
from collections import deque

from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free
from posix.unistd cimport write

cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize

from phantomdb.core._ext.storage.engine cimport (DURABILITY_COMMIT, OPEN, WORK_FLUSH, Engine, Payload, payload_add,
                                                 quorum_new, quorum_resolve)
from phantomdb.core._ext.storage cimport guard_enter, guard_exit
from phantomdb.core._ext.storage.log cimport (LogCursor, log_current_segment, log_cursor_close, log_durable_lsn,
                                              log_end_lsn, log_oldest_segment)
from phantomdb.core._ext.support cimport (BUSY, COMMIT_UNKNOWN, FEED_LOST, INVALID, NOT_LEADER, NO_OFFSET, add_u32,
                                          condition_broadcast, condition_wait_ms, fail, full_fence, load_u32, load_u64,
                                          monotonic_ns, mutex_lock, mutex_unlock, raise_status, sleep_us, store_u32,
                                          store_u64, sub_u32)
from phantomdb.core._ext.storage.sstable cimport HeapBuffer, heap_free
from phantomdb.core._ext.storage.value_log cimport value_log_sync

cdef enum:
    READERS = 8                      # cached read positions in the log
    WAIT_MS = 20                     # between checks of the timeout
    ATTEMPTS = 50                    # of begin() to commit
    CUT_BYTES = 8                    # what a cut adds to `written`
    GRACE_MS = 300                   # after a step-down, for the next leader to decide the commits that wait
    FEW_OUTCOMES = 4                 # so few outcomes are reported directly: waking a thread takes longer


cdef void notify(int fd) noexcept:
    cdef uint64_t one = 1
    if fd >= 0:
        write(fd, &one, sizeof(one))


cdef object error_of(int status):
    try:
        raise_status(fail(status, NULL, NULL, <uint64_t> NO_OFFSET))
    except Exception as error:
        return error


def newest_entry(Engine engine not None):
    """Index of the newest entry in the log of an engine without a Replica."""
    cdef uint64_t newest = engine.last_ts
    for index, _, _ in engine.marks:
        newest = max(newest, <uint64_t> index)
    return newest


@cython.final
cdef class _Reader:
    """A cached read position in the log."""

    def __dealloc__(self):
        log_cursor_close(self.cursor)


@cython.final
cdef class Replica:
    """The engine's side of consensus. Once it exists, commits are refused until lead(), and wait for commit()."""

    def __cinit__(self):
        self.lease_until_ns = &self.own_lease_until_ns

    def __init__(self, Engine engine not None, uint64_t start, uint64_t committed, uint64_t timeout_ms):
        if self.engine is not None or engine.quorum != NULL:
            raise TypeError("an engine has one Replica")
        if engine.durability != DURABILITY_COMMIT:
            raise_status(fail(INVALID, "a replicated database needs durability \"commit\"", NULL,
                              <uint64_t> NO_OFFSET))
        self.engine, self.start, self.readers = engine, start, []
        self.expected, self.outcomes, self.answer_fd = deque(), [], -1
        self.marks = [mark for mark in engine.marks if mark[0] > start]      # older marks may be from a former cluster
        with nogil:
            mutex_lock(&engine.commit_mutex)
            engine.quorum = quorum_new(timeout_ms)
            if engine.quorum != NULL:
                engine.frozen = True
                store_u64(&engine.visible_ts, min(committed & ~<uint64_t> 1, engine.last_ts))
            mutex_unlock(&engine.commit_mutex)
        if engine.quorum == NULL:
            raise MemoryError()
        engine.quorum.last_mark = max(start, self.marks[len(self.marks) - 1][0]) if self.marks else start

    @property
    def last(self):
        """Index of the newest entry."""
        return replica_last(self.engine)

    @property
    def committed(self):
        """All commits up to here are visible."""
        return load_u64(&self.engine.visible_ts)

    cdef uint64_t _position(self, bint of_durable) except? 0:
        """The log's end or its durable position; after end(), the value at that time."""
        cdef uint64_t lsn = 0
        cdef uint32_t token
        cdef int status
        if self.has_ended:
            return self.durable_at_end if of_durable else self.end_at_end
        token = guard_enter(self.engine.guard)              # close() waits for readers in the guard
        status = self.engine.check_usable()
        if status == 0:
            lsn = log_durable_lsn(self.engine.log) if of_durable else log_end_lsn(self.engine.log)
        guard_exit(self.engine.guard, token)
        return lsn if status == 0 else raise_status(status)

    @property
    def written(self):
        """Bytes written so far. It grows with each write, cuts included."""
        return self._position(False) + self.removed_bytes

    @property
    def synced(self):
        """At least the value of `written` at the start of the last successful sync."""
        return self._position(True) + self.removed_bytes

    def all_marks(self):
        """(index, index of the entry before, bytes) of the marks in the log, oldest first."""
        return list(self.marks)

    def sync(self):
        """Returns when everything written before the call is on disk."""
        cdef Engine engine = self.engine
        cdef int status
        with nogil:
            status = replica_sync(engine)
        if status < 0:
            raise_status(status)

    # ---------------------------------------------------------------- leading

    def lead(self, bytes mark not None):
        """Appends a mark and starts accepting commits. Returns the indexes of the previous entry and of the mark."""
        cdef Engine engine = self.engine
        cdef const char *data = mark
        cdef size_t size = len(mark)
        cdef uint64_t before = 0, index = 0
        cdef int status
        with nogil:
            mutex_lock(&engine.commit_mutex)
            status = replica_check(engine)
            if status == 0:
                before = replica_last(engine)
                index = (before + 1) | 1
                status = replica_append_mark(engine, data, size, index)
            if status == 0:
                if not engine.quorum.leads:
                    self.term_count += 1
                    store_u64(&engine.quorum.term, self.term_count)
                engine.quorum.leads, engine.frozen = True, False
                condition_broadcast(&engine.room_condition)
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)
        self.marks.append((index, before, mark))
        return before, index

    def follow(self):
        """Refuses commits from now on. Open transactions are lost, and their intents end. Commits that already wait
        have a moment to learn their outcome; see expire()."""
        cdef Engine engine = self.engine
        store_u64(self.lease_until_ns, 0)
        with nogil:
            mutex_lock(&engine.commit_mutex)
            if engine.quorum.leads:
                self.grace_until_ns = monotonic_ns() + <uint64_t> GRACE_MS * 1000000
            store_u64(&engine.quorum.term, 0)
            engine.intents = NULL
            engine.quorum.leads, engine.frozen = False, True
            condition_broadcast(&engine.room_condition)
            mutex_unlock(&engine.commit_mutex)

    def set_paused(self, bint is_paused):
        """Pauses or resumes commits while this node leads."""
        cdef Engine engine = self.engine
        if engine.quorum.leads and engine.frozen != is_paused:  # no other thread changes these two
            with nogil:
                mutex_lock(&engine.commit_mutex)
                engine.frozen = is_paused
                condition_broadcast(&engine.room_condition)
                mutex_unlock(&engine.commit_mutex)

    def set_wake_fd(self, int fd):
        """Sets the eventfd that signals new commits to send, once per call of rearm_wake_fd(); -1: none."""
        self.engine.quorum.wake_fd = fd

    def rearm_wake_fd(self):
        """Re-arms the eventfd; call it before looking for new commits."""
        store_u32(&self.engine.quorum.is_awake, 0)

    def begin(self, uint8_t prefix, pairs):
        """Starts a commit of the pairs (value None: delete) in a keyspace, and returns its index without waiting; 0 if
        there is no room now. The commit has succeeded once `committed` reaches the index without an earlier cut."""
        cdef Engine engine = self.engine
        cdef uint64_t index = 0, end_lsn = 0
        cdef Payload payload
        cdef int status = BUSY, attempt
        cdef uint32_t turn = engine.begin_values()
        payload.data, payload.size, payload.capacity = NULL, 0, 0
        try:
            for key, value in pairs:
                payload_add(engine, &payload, prefix, key, value)
            with nogil:
                for attempt in range(ATTEMPTS):             # another thread may have the lock for a moment
                    status = engine.commit(payload.data, payload.size, NULL, False, &index, &end_lsn)
                    if status != BUSY:
                        break
                    engine.pay_delay()
                    sleep_us(20)
            if status == 0:
                sub_u32(&engine.finishing, 1)
        finally:
            free(payload.data)
            engine.end_values(turn)
        if status == BUSY:
            return 0
        if status < 0:
            raise_status(status)
        return index

    # ---------------------------------------------------------------- commits without a thread each

    def set_outcome_fd(self, int fd, answer=None):
        """Sets the eventfd that is signalled when settled() has outcomes; -1: none. If there are only a few outcomes,
        `answer` is called instead, from any thread."""
        self.answer_fd, self.answer_few = fd, answer

    def expect(self, begun):
        """Registers ((index, end), token) for commits that TransactionCore.begin_commit() has begun, in index order and
        from one thread. settled() returns each token once its commit has an outcome."""
        cdef Engine engine = self.engine
        cdef uint64_t until = monotonic_ns() + engine.quorum.timeout_ms * 1000000
        cdef uint32_t count = 0
        for (index, _), token in begun:
            self.expected.append((index, until, token))
            count += 1
        sub_u32(&engine.finishing, count)                   # a cut waits until they are registered
        if self.has_ended:
            self.settle(0, ALL, COMMIT_UNKNOWN)
        else:
            self.settle(0, load_u64(&engine.quorum.committed), 0)
        if add_u32(&engine.quorum.is_awake, 1) == 0:
            notify(engine.quorum.wake_fd)

    cdef void settle(self, uint64_t after, uint64_t until, int outcome) except *:
        """Records the outcome of the expected commits whose index is in (after, until]."""
        cdef Py_ssize_t count_before = len(self.outcomes)
        cdef object error = error_of(outcome) if outcome and self.expected else None
        if after == 0:
            while self.expected and self.expected[0][0] <= until:
                self.outcomes.append((self.expected.popleft()[2], error))
        else:
            while self.expected and self.expected[len(self.expected) - 1][0] > after:
                self.outcomes.append((self.expected.pop()[2], error))
        if len(self.outcomes) == count_before:
            return
        if self.answer_few is not None and len(self.outcomes) <= FEW_OUTCOMES:
            self.answer_few()
        else:
            notify(self.answer_fd)

    def expire(self):
        """Reports an unknown outcome for the commits that have waited too long for a majority, and for all of them soon
        after a step-down: only the next leader knows what became of them. Call it periodically."""
        if not self.engine.quorum.leads and self.grace_until_ns < monotonic_ns():
            quorum_resolve(self.engine.quorum, 0, ALL, COMMIT_UNKNOWN)
            self.settle(0, ALL, COMMIT_UNKNOWN)
        elif self.expected and max(self.expected[0][1], self.prolonged_until) < monotonic_ns():
            self.settle(0, self.expected[0][0], COMMIT_UNKNOWN)

    def prolong(self):
        """Restarts the timeout of all commits that wait for a majority, with a thread or without."""
        cdef Engine engine = self.engine
        self.prolonged_until = monotonic_ns() + engine.quorum.timeout_ms * 1000000
        with nogil:
            quorum_resolve(engine.quorum, 0, ALL, OPEN)

    def take_outcomes(self):
        """(token from expect(), None or the commit's error) for each new outcome."""
        outcomes, self.outcomes = self.outcomes, []
        return outcomes

    # ---------------------------------------------------------------- following

    def append_mark(self, uint64_t index, bytes mark not None):
        """Appends another node's mark."""
        cdef Engine engine = self.engine
        cdef const char *data = mark
        cdef size_t size = len(mark)
        cdef uint64_t before = self.last
        cdef int status
        with nogil:
            mutex_lock(&engine.commit_mutex)
            status = replica_check(engine)
            if status == 0 and (index & 1 == 0 or index <= before):
                status = fail(INVALID, "a mark does not follow the log's last entry", NULL, <uint64_t> NO_OFFSET)
            if status == 0:
                status = replica_append_mark(engine, data, size, index)
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)
        self.marks.append((index, before, mark))

    def append(self, bytes data not None, uint64_t after):
        """Appends entries that read() returned on another node, skipping those up to `after`. False: flushes lag too
        far, and nothing was appended."""
        cdef Engine engine = self.engine
        cdef const char *p = data
        cdef const char *end = p + len(data)
        cdef const char *payload = NULL
        cdef uint64_t index = 0, before = self.last, previous = before
        cdef size_t size = 0
        cdef bint has_values = False
        cdef HeapBuffer local
        cdef int status = 0
        cdef uint32_t turn
        local.data, local.size, local.capacity = NULL, 0, 0
        with nogil:
            turn = engine.begin_values()
            # Check and localise all entries before appending any.
            while p != end and status == 0:
                p = entry_get(p, end, &index, &payload, &size)
                if p == NULL or index & 1 or (index > after and index <= previous):
                    status = fail(INVALID, "entries from another node do not follow the last entry", NULL,
                                  <uint64_t> NO_OFFSET)
                elif index > after:
                    previous = index
                    status = entry_localise(engine, index, payload, size, &local, &has_values)
            if status == 0 and has_values:
                status = value_log_sync(engine.values)      # before the log points to them
            if status == 0:
                mutex_lock(&engine.commit_mutex)
                status = replica_check(engine)
                if status == 0 and replica_is_behind(engine):
                    status = BUSY
                if status == 0:
                    status = replica_append(engine, local.data, local.size)
                mutex_unlock(&engine.commit_mutex)
            engine.end_values(turn)
            heap_free(&local)
        if status == BUSY:
            return False
        if status < 0:
            raise_status(status)
        return True

    def cut(self, uint64_t after):
        """Removes all entries after this one; they must be uncommitted."""
        cdef Engine engine = self.engine
        cdef uint64_t last_mark = self.start, removed_bytes = 0
        cdef int status = 0
        if after < load_u64(&engine.visible_ts):
            raise_status(fail(INVALID, "committed entries cannot be removed", NULL, <uint64_t> NO_OFFSET))
        marks = list(self.marks)
        remaining = [mark for mark in marks if mark[0] <= after]
        if remaining:
            last_mark = remaining[len(remaining) - 1][0]
        self.readers.clear()
        with nogil:
            status = replica_cut(engine, after, last_mark, &removed_bytes)
        if status < 0:
            raise_status(status)
        if len(remaining) < len(marks):
            del self.marks[len(remaining) - len(marks):]    # from the end: forget() may remove some at the start
        self.removed_bytes += removed_bytes + CUT_BYTES
        self.settle(after, ALL, NOT_LEADER)                 # no trace is left, so the new leader may retry them

    # ---------------------------------------------------------------- both

    cdef _Reader _reader_at(self, uint64_t after):
        """The reader that continues after this entry, or a new one."""
        cdef _Reader reader
        for reader in self.readers:
            if reader.after == after or (reader.has_record and reader.cursor.record.commit_ts == after):
                return reader
        if len(self.readers) == READERS:
            del self.readers[0]
        reader = _Reader()
        self.readers.append(reader)
        return reader

    def read(self, uint64_t after, uint64_t until, size_t bytes_max):
        """The entries in (after, until] without marks, and the index of the last one: as many as fit bytes_max, but at
        least one. None: they, or one of their values, are no longer available."""
        cdef Engine engine = self.engine
        cdef uint64_t last = after
        cdef bint is_gone = False
        cdef uint32_t token
        cdef int status
        cdef _Reader reader
        cdef LogCursor *cursor
        cdef HeapBuffer out
        if after < self.start:
            return None
        reader = self._reader_at(after)
        cursor = reader.cursor
        out.data, out.size, out.capacity = NULL, 0, 0
        with nogil:
            token = guard_enter(engine.guard)
            status = engine.check_usable()
            # A cursor whose segment has been released could not reach the entries that the log still has.
            if status == 0 and (cursor == NULL or cursor.reader.header.number < log_oldest_segment(engine.log)):
                status = replica_find(engine, after, &cursor)
                reader.has_record = status == 1
            while status >= 0:
                if not reader.has_record:
                    status = replica_next(engine, cursor)
                    reader.has_record = status == 1
                if not reader.has_record or cursor.record.commit_ts > until:
                    break
                if cursor.record.commit_ts > after and cursor.record.commit_ts & 1 == 0:
                    if out.size and out.size + cursor.record.payload_size > bytes_max:
                        break
                    status = entry_pack(engine, cursor.record.commit_ts, cursor.record.payload,
                                        cursor.record.payload_size, &out)
                    if status != 0:
                        is_gone = status == 1
                        break
                    last = cursor.record.commit_ts
                reader.has_record = False
            guard_exit(engine.guard, token)
        reader.cursor, reader.after = cursor, last
        try:
            if status < 0 or is_gone:
                self.readers.remove(reader)
            if status == FEED_LOST or (is_gone and last == after):
                return None
            if status < 0:
                raise_status(status)
            return PyBytes_FromStringAndSize(out.data, out.size), last
        finally:
            heap_free(&out)

    def set_apart_uncommitted(self):
        """Moves the uncommitted entries of immutable memtables into memtables of their own, so that the others can be
        flushed. Returns the newest committed timestamp. Any thread may call it that keeps flushes from running."""
        cdef Engine engine = self.engine
        cdef uint64_t committed
        cdef int status
        with nogil:
            mutex_lock(&engine.commit_mutex)
            committed = load_u64(&engine.visible_ts)
            status = set_apart(engine, committed)
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)
        return committed

    def kept_segment(self, uint64_t segment, uint64_t bytes_kept):
        """`segment`, or an earlier one, so that about `bytes_kept` of the log remain for nodes that lag."""
        cdef uint64_t count = bytes_kept // self.engine.log_segment_bytes
        cdef uint64_t current = log_current_segment(self.engine.log)
        return min(segment, current - count if count < current else 0)

    def last_before(self, uint64_t segment):
        """Index of the last entry in segments before this one; `start` when there is none."""
        cdef Engine engine = self.engine
        cdef LogCursor *cursor = NULL
        cdef uint64_t number = segment, index = 0
        cdef int status = 0
        with nogil:
            while status >= 0 and index == 0 and number > log_oldest_segment(engine.log):
                number -= 1
                status = replica_enter(engine, number, &cursor)
                while status == 1 and cursor.reader.header.number < segment:
                    index = cursor.record.commit_ts
                    status = replica_next(engine, cursor)
            log_cursor_close(cursor)
        if status < 0:
            raise_status(status)
        return max(index, self.start)

    def forget(self, uint64_t index):
        """Notes that the log is about to lose its entries up to this one; the manifest records their last mark."""
        self.start = index
        del self.marks[:len([mark for mark in self.marks if mark[0] <= index])]

    def lease(self, double until_s):
        """Sets the lease: until then, by time.monotonic(), no other node leads and this node has all committed
        entries."""
        store_u64(self.lease_until_ns, <uint64_t> (max(until_s, 0.0) * 1e9))

    def strict_ts(self):
        """The newest committed timestamp at some moment during this call, so that a local read at it is up to date. 0:
        the lease has expired, and consensus must be asked."""
        return self.leased_ts()

    cdef uint64_t leased_ts(self) noexcept:
        cdef uint64_t ts = load_u64(&self.engine.visible_ts)
        self.lease_uses += 1
        # Read the timestamp before the clock: the thread may be suspended for long in between.
        full_fence()
        return ts if monotonic_ns() < load_u64(self.lease_until_ns) else 0

    def wait(self, uint64_t index, uint64_t timeout_ms):
        """Waits until all entries up to this one are visible here; False on timeout."""
        cdef Engine engine = self.engine
        cdef uint64_t deadline = monotonic_ns() + timeout_ms * 1000000
        cdef uint64_t now = 0
        cdef int status = 0
        index &= ~<uint64_t> 1
        if load_u64(&engine.visible_ts) >= index:
            return True
        with nogil:
            add_u32(&engine.watchers, 1)                    # so that commits wake this thread
            mutex_lock(&engine.work_mutex)
            while load_u64(&engine.visible_ts) < index and now < deadline and status == 0:
                condition_wait_ms(&engine.commit_condition, &engine.work_mutex, WAIT_MS)
                now = monotonic_ns()
                status = engine.check_usable()
            mutex_unlock(&engine.work_mutex)
            sub_u32(&engine.watchers, 1)
        if status < 0:
            raise_status(status)
        return load_u64(&engine.visible_ts) >= index

    @property
    def cuts(self):
        """How often the log was cut; a reader that sees this change may have read entries that are gone."""
        return load_u32(&self.engine.log.cuts)

    def end(self):
        """Reports an unknown outcome to all commits that wait for a majority. close() calls it before closing the
        log."""
        self.follow()
        if not self.has_ended:
            self.end_at_end, self.durable_at_end = log_end_lsn(self.engine.log), log_durable_lsn(self.engine.log)
            self.has_ended = True
        self.engine.quorum.timeout_ms = 0
        with nogil:
            quorum_resolve(self.engine.quorum, 0, ALL, COMMIT_UNKNOWN)
        self.settle(0, ALL, COMMIT_UNKNOWN)

    def commit(self, uint64_t index):
        """Notes that a majority has all entries up to this one: makes them visible and wakes their waiters."""
        cdef Engine engine = self.engine
        cdef uint64_t ts = index & ~<uint64_t> 1
        cdef uint64_t withheld
        mutex_lock(&engine.snapshot_mutex)                  # with the GIL: these locks are never held for long
        if ts > engine.visible_ts:
            store_u64(&engine.visible_ts, ts)
        mutex_unlock(&engine.snapshot_mutex)
        quorum_resolve(engine.quorum, 0, index, 0)
        withheld = load_u64(&engine.quorum.withheld)
        if withheld and withheld <= ts:
            store_u64(&engine.quorum.withheld, 0)
            engine.wake(WORK_FLUSH)
        elif load_u32(&engine.watchers):
            engine.wake(0)
        self.settle(0, index, 0)
