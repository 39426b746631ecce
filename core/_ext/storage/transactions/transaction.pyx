"""Transactions: optimistic, validated at commit.

    begin      snapshot s = newest visible timestamp
    read       own write if there is one, else the committed version at s; the key or the range read is remembered
    write      kept aside (write_set)
    commit     under the commit lock, timestamp c: nothing that was read has a version in (s, c] -> log, memtable

So a committed transaction could have run alone at c, where it would have read the same data (Kung and Robinson, "On
optimistic methods for concurrency control", 1981, backward validation). Ranges are recorded as far as they were read,
gaps included, so phantoms are conflicts too. With isolation "snapshot" only the written keys are validated (first
committer wins), and write skew is possible. At "read committed" each statement has its own snapshot and is validated
when it ends (`validate_and_lock`); from then on, intents keep others from committing conflicting writes (intents.pxd).

A transaction that only read needs no validation: it is serial at s.

In a cluster a transaction belongs to the term in which it began, since the next leader knows nothing of its locks and
intents. One that began on a follower, or that touches sharded tables, is validated and committed by the engine's
routing.
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from libc.string cimport memset

from phantomdb.core.errors import TransactionClosed

from phantomdb.core._ext.storage cimport (MAX_READ_BYTES, MAX_READ_KEYS, Operation, key_hash, operation_get,
                                          prefix_of_hash)
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_PUT, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.concurrency cimport (READ_WRITTEN, Intents, copy_tombstones, intents_new,
                                                      own_rows_cursor, read_set_add_key, read_set_begin_range,
                                                      read_set_clear, read_set_extend_range, read_set_free,
                                                      read_set_key_count, read_set_lower_range, read_set_new,
                                                      read_set_range_count, write_set_add, write_set_clear,
                                                      write_set_count, write_set_free, write_set_get,
                                                      write_set_is_spilled, write_set_mark, write_set_new,
                                                      write_set_payload, write_set_rollback, write_set_tombstones)
from phantomdb.core._ext.storage.cursors cimport Cursor, RangeTombstone, VersionRef, compare_keys, gaps_clear
from phantomdb.core._ext.storage.engine cimport (DURABILITY_COMMIT, Engine, Payload, Scan, Validation, growth_of_batch,
                                                 is_inherited, load_value, open_scan, payload_add, read_key,
                                                 routes_commit, routing_of)
from phantomdb.core._ext.codec cimport PREFIX_BYTES, Key, bound_build, key_build, key_free
from phantomdb.core._ext.support cimport (BUSY, CLOSED, CONFLICT, NO_OFFSET, NO_SPACE, TOO_LARGE, checked, error_detail,
                                          load_u64, raise_status, sub_u32)

cdef enum:
    FAST_BYTES = 2048
    FAST_KEYS = 16
    MANY_READ_KEYS = 1 << 17         # from here on, keys that it has also written leave the read set

cdef uint64_t _epoch_count = 0


cdef inline uint64_t new_epoch() noexcept:
    """A value for `reads_epoch` that no transaction has had. The GIL guards the count."""
    global _epoch_count
    _epoch_count += 1
    return _epoch_count


cdef inline bint validates_writes(TransactionCore core) noexcept nogil:
    return not core.tracks_reads or core.reads.joined_flags & READ_WRITTEN != 0


cdef int lock_spilled(TransactionCore core, uint64_t mark, Validation *validation) noexcept nogil:
    """Validates and locks the writes after `mark`. All reads are checked in one step, so it first makes them fewer."""
    cdef int status = 0
    if core.reads.joined_flags & READ_WRITTEN or validation.written_keys:
        validation.written_keys, status = True, drop_written_reads(core.reads, core.writes)
    return status or validate_and_lock_spilled(core.engine, core.writes, mark, validation)


cdef bint may_use_reserve(TransactionCore core) noexcept:
    """Whether a commit for which the log has no room removes data, and can become tables instead. For those the disk's
    whole reserve is given back."""
    return (core.engine.quorum == NULL and core.engine.file_system.handle.target == NULL
            and growth_of_batch(core.writes.payload, core.writes.payload_size) < 0)


cdef bint hold_value(TransactionCore core, uint8_t prefix, object key, object value) except -1:
    """Keeps a large value that the disk has refused in the write set itself. A follower can do so, since leaders store
    all its writes. False if the transaction began at a leader, or the write set has no room."""
    cdef Key internal_key
    cdef bytes data
    cdef uint32_t hash_prefix
    cdef bint began_at_follower = core.engine.has_router and core.engine.quorum != NULL and core.term == 0
    if not began_at_follower:
        return False
    data = bytes(value)
    key_build(&internal_key, prefix, key)
    try:
        hash_prefix = prefix_of_hash(key_hash(internal_key.data + PREFIX_BYTES, internal_key.size - PREFIX_BYTES))
        return write_set_add(core.writes, KIND_PUT, hash_prefix, internal_key.data, internal_key.size, data,
                             len(data)) >= 0
    finally:
        key_free(&internal_key)


@cython.final
@cython.no_gc_clear                  # __dealloc__ needs the engine, even in a garbage cycle
cdef class TransactionCore:
    """The engine's half of a transaction; phantomdb/embedded/transactions.py has the public interface."""

    def __cinit__(self, Engine engine not None, bint serializable, uint64_t as_of, size_t limit_bytes):
        self.engine = engine
        self.state = TRANSACTION_ROLLED_BACK
        # a replicated database needs every write in its log; only a router can put runs there, in pieces
        self.writes = write_set_new(limit_bytes, &engine.run_folder if not engine.quorum or engine.has_router else NULL)
        self.reads = read_set_new(MAX_READ_BYTES, MAX_READ_KEYS)
        if self.writes == NULL or self.reads == NULL:
            raise MemoryError()
        self.start(serializable, as_of)

    cdef int start(self, bint serializable, uint64_t as_of) except -1:
        cdef int status = self.engine.check_usable()
        self.term = load_u64(&self.engine.quorum.term) if self.engine.quorum != NULL else 0
        if status == 0:
            status = self.engine.open_snapshot(as_of, &self.snapshot_ts)
        if status < 0:
            return raise_status(status)
        self.state = TRANSACTION_OPEN
        self.has_read, self.reads_epoch = as_of != 0, new_epoch()
        self.tracks_reads = serializable
        return 0

    cdef bint start_again(self, bint serializable) except -1:
        """Reuses an ended transaction as a new one; False if that is not possible."""
        if self.state == TRANSACTION_OPEN or not write_set_clear(self.writes) or not read_set_clear(self.reads):
            return False
        self.committed_ts = self.validated_mark = self.validated_bytes = 0
        self.start(serializable, 0)
        return True

    def __dealloc__(self):
        if self.engine is not None and self.state == TRANSACTION_OPEN and (self.snapshot_ts or self.intents != NULL):
            self.finish(TRANSACTION_ROLLED_BACK)
        if self.writes != NULL and self.writes.runs != NULL and is_inherited(self.engine):
            return                                          # the files are the parent's
        write_set_free(self.writes)
        read_set_free(self.reads)

    cdef int require_open(self) except -1:
        cdef int status = self.engine.check_usable()
        if status < 0:
            return raise_status(status)
        if self.state != TRANSACTION_OPEN:
            raise TransactionClosed()
        status = self.engine.check_term(self.term) if self.term else 0
        if status < 0:
            return raise_status(status)
        return 0

    def check_open(self):
        """Raises if the transaction has ended; scans call it."""
        self.require_open()

    cdef int remember_key(self, Key *key, uint64_t hash_value, uint32_t hash_prefix) except -1:
        cdef int status
        self.has_read = True
        if self.reads.key_count == self.reads.key_capacity and self.reads.key_count >= <size_t> MANY_READ_KEYS:
            checked(drop_written_reads(self.reads, self.writes))
        status = read_set_add_key(self.reads, key.data, key.size, hash_value, hash_prefix)
        if status < 0:
            return raise_status(status)
        return 0

    cdef int add_write(self, uint8_t prefix, object key, object value) except -1:
        """Large values go to the value log at once; the write set keeps their pointers."""
        cdef Payload encoded
        cdef Operation operation
        cdef int status
        self.require_open()
        memset(&encoded, 0, sizeof(Payload))
        if not self.value_turn:
            self.value_turn = self.engine.begin_values()
        try:
            try:
                payload_add(self.engine, &encoded, prefix, key, value)
            except OSError:
                if hold_value(self, prefix, key, value):
                    return 0
                raise
            operation_get(encoded.data, encoded.data + encoded.size, &operation)
            status = write_set_add(self.writes, operation.kind, operation.hash_prefix, operation.key,
                                   operation.key_size, operation.value, operation.value_size)
        finally:
            free(encoded.data)
        if status < 0:
            return raise_status(status)
        return 0

    cdef int finish(self, int state) except -1:
        cdef Intents *intents = self.intents
        self.state = state
        if is_inherited(self.engine):
            return 0
        self.engine.close_snapshot(self.snapshot_ts)
        if intents != NULL:
            self.intents = NULL
            if not self.engine.release_at_once(intents):
                with nogil:
                    self.engine.release(intents)
        self.engine.end_values(self.value_turn)
        self.value_turn = 0
        if self.routed is not None:
            routed, self.routed = self.routed, None
            routed.release()
        return 0

    cdef bint is_routed(self) noexcept:
        """False if this engine can certainly validate and commit the transaction by itself."""
        return (self.engine.has_router or self.engine.has_rules) and (
            self.routed is not None or self.writes.runs != NULL or routes_commit(
                self.engine, self.term, self.reads, self.writes.payload + self.validated_bytes,
                self.writes.payload_size - self.validated_bytes))

    cdef bint move_snapshot(self) except -1:
        """Moves the snapshot to the present, unless it is a speculative one beyond that. Returns True."""
        cdef uint64_t newer
        cdef int status = self.engine.open_snapshot(0, &newer)
        if status < 0:
            raise_status(status)
        self.engine.close_snapshot(min(newer, self.snapshot_ts))
        self.snapshot_ts = max(newer, self.snapshot_ts)
        gaps_clear(self.writes.gaps)
        return True

    cpdef bint refresh(self) except -1:
        """Moves the snapshot to now, if nothing has been read yet; whether it moved."""
        self.require_open()
        return not self.has_read and self.move_snapshot()

    @property
    def may_refresh(self):
        """Whether nothing has been read yet, so that refresh() would move the snapshot."""
        return not self.has_read

    def allow_refresh(self):
        """Lets refresh() move the snapshot of a new transaction, though it was begun at a given one."""
        self.has_read = False

    def track_reads(self, bint enabled):
        """Sets whether the commit validates all further reads, or only those that ask for it. Returns the old
        setting."""
        cdef bint before = self.tracks_reads
        self.tracks_reads = enabled
        return before

    cpdef make_pessimistic(self, uint64_t number):
        """From now on each statement ends with validate_and_lock(). Others know the transaction by `number`, which must
        not be 0. If it tracks its reads, validate_and_lock() also locks them against changes."""
        if self.intents == NULL:
            self.intents = intents_new(number)
        if self.intents == NULL:
            raise MemoryError()
        self.intents.locks_reads, self.intents.only_locks = self.tracks_reads, False

    cdef int forget_reads(self) except -1:
        self.reads_epoch = new_epoch()
        if not read_set_clear(self.reads):
            read_set_free(self.reads)
            self.reads = read_set_new(MAX_READ_BYTES, MAX_READ_KEYS)
            if self.reads == NULL:
                raise MemoryError()
        return 0

    cpdef bint renew(self) except -1:
        """Moves the snapshot to the present for the next statement at "read committed", and forgets earlier reads.
        Returns whether the snapshot moved."""
        cdef uint64_t before = self.snapshot_ts
        self.require_open()
        self.forget_reads()
        if self.engine.has_router or load_u64(&self.engine.visible_ts) != before:
            self.move_snapshot()
        return self.snapshot_ts != before

    cpdef validate_and_lock(self):
        """Ends a statement. Returns 0 if its writes are safe from others until the transaction ends, or if the
        transaction is optimistic. Otherwise the statement must be rolled back and retried: the result is -1 if
        others have changed what it read, or the number of the transaction with a conflicting lock."""
        cdef Validation validation
        cdef const char *data
        cdef size_t size
        cdef uint64_t holder
        cdef int status
        self.require_open()
        if not is_pessimistic(self):
            return 0
        write_set_payload(self.writes, &data, &size)
        if (write_set_mark(self.writes) == self.validated_mark and not read_set_key_count(self.reads)
                and not read_set_range_count(self.reads)):
            return 0
        if self.is_routed() and (outcome := routing_of(self.engine).validate_and_lock(self)) is not None:
            if outcome:
                return outcome
        elif self.engine.quorum != NULL and not self.term and write_set_count(self.writes) == 0:
            return self.forget_reads()                      # a follower has nothing to lock
        else:
            validation.since, validation.reads, validation.term = self.snapshot_ts, self.reads, self.term
            validation.written_keys, validation.own = True, self.intents
            status = self.lock_writes(&validation, data + self.validated_bytes, size - self.validated_bytes)
            if status == CONFLICT:
                holder = error_detail().offset
                error_detail().status = 0
                return -1 if holder == <uint64_t> NO_OFFSET else holder
            if status < 0:
                raise_status(status)
        self.validated_mark, self.validated_bytes = write_set_mark(self.writes), size
        self.forget_reads()
        return 0

    cdef int lock_writes(self, Validation *validation, const char *data, size_t size) noexcept:
        """Validates and locks; a small statement with the GIL, as in log_quickly(). Returns 0 or a status."""
        cdef int status = BUSY
        if write_set_is_spilled(self.writes, self.validated_mark):
            with nogil:
                return lock_spilled(self, self.validated_mark, validation)
        if (size <= FAST_BYTES and read_set_key_count(self.reads) + read_set_range_count(self.reads) <= FAST_KEYS
                and not self.writes.has_range_deletes
                and (not read_set_range_count(self.reads) or load_u64(&self.engine.last_ts) == self.snapshot_ts)):
            status = self.engine.validate_and_lock(validation, data, size, False)
        if status == BUSY:
            with nogil:
                status = self.engine.validate_and_lock(validation, data, size, True)
        return status

    cpdef commit(self):
        """Validates and applies the writes; returns the commit timestamp (of the snapshot, when nothing was
        written). RetryableConflict: rolled back, run it again."""
        if not self.commit_now():
            raise_status(CONFLICT)
        return self.committed_ts

    cdef bint commit_now(self) except -1:
        """False: the transaction was in conflict, and is rolled back."""
        cdef uint64_t end_lsn = 0
        cdef int status
        self.require_open()
        if is_pessimistic(self) and self.validate_and_lock() != 0:
            self.finish(TRANSACTION_ROLLED_BACK)
            return False
        if write_set_count(self.writes) == 0:
            self.committed_ts = self.snapshot_ts
            self.finish(TRANSACTION_COMMITTED)
            return True
        if self.is_routed() and (commit := routing_of(self.engine).committer(self)) is not None:
            return self.commit_by(commit)
        if self.writes.runs != NULL:
            return self.commit_by(self.engine.installer())
        status = self.log_quickly(&end_lsn)
        if status == BUSY or (status == 0 and self.engine.durability == DURABILITY_COMMIT):
            with nogil:
                if status == BUSY:
                    self.engine.pay_delay()
                    status = self.log_writes(True, &end_lsn)
                if status == 0 and self.engine.durability == DURABILITY_COMMIT:
                    status = self.engine.finish_commit(self.committed_ts, end_lsn)
        if status == TOO_LARGE and self.writes.folder != NULL:       # most writes go to one partition
            return self.commit_by(self.engine.installer())
        if status == NO_SPACE and may_use_reserve(self):
            return self.commit_by(self.engine.installer())
        self.finish(TRANSACTION_COMMITTED if status == 0 else TRANSACTION_ROLLED_BACK)
        if status == CONFLICT:
            return False
        return raise_status(status) if status < 0 else True

    cdef bint commit_by(self, object install) except -1:
        """commit_now() by a callback, for a transaction that has exceeded its memory or belongs elsewhere."""
        cdef object timestamp
        try:
            if install is None:
                raise_status(CLOSED)
            timestamp = install(self)
        except BaseException:
            self.finish(TRANSACTION_ROLLED_BACK)
            raise
        if timestamp is not None:
            self.committed_ts = timestamp
        self.finish(TRANSACTION_COMMITTED if timestamp is not None else TRANSACTION_ROLLED_BACK)
        return timestamp is not None

    def lock_for_install(self, uint64_t number):
        """Validates and locks the writes of a spilled transaction, so that little is left for may_commit(); returns
        whether that has succeeded. Others know it by `number`, unless it has locks already."""
        cdef int status
        if is_pessimistic(self):
            return True
        if self.intents == NULL:
            self.make_pessimistic(number)
        self.intents.locks_reads, self.intents.only_locks = False, True
        cdef Validation validation = Validation(self.snapshot_ts, NULL, validates_writes(self), self.intents, self.term)
        with nogil:
            status = lock_spilled(self, 0, &validation)
        return status != CONFLICT and checked(status) == 0

    def may_commit(self):
        """Validates the rest after lock_for_install(), while commits are paused; returns whether it may commit."""
        cdef Validation validation
        cdef int status
        if is_pessimistic(self):
            return True
        validation.since, validation.reads, validation.own = self.snapshot_ts, self.reads, self.intents
        validation.written_keys, validation.term = validates_writes(self), self.term
        with nogil:
            status = check_locked(self.engine, self.writes, &validation)
        if status < 0 and status != CONFLICT:
            raise_status(status)
        return status == 0

    cdef int log_quickly(self, uint64_t *end_lsn) noexcept nogil:
        """Commits a small transaction with the GIL, which is faster than releasing and reacquiring it. It must not
        wait, even for a file, because the threads that it would wait for may need the GIL."""
        if (self.writes.payload_size > FAST_BYTES or read_set_key_count(self.reads) > FAST_KEYS
                or read_set_range_count(self.reads) or self.writes.has_range_deletes):
            return BUSY
        return self.log_writes(False, end_lsn)

    cdef int log_writes(self, bint may_wait, uint64_t *end_lsn) noexcept nogil:
        cdef Validation validation
        cdef const char *data
        cdef size_t size
        validation.since, validation.reads, validation.own = self.snapshot_ts, self.reads, self.intents
        validation.written_keys, validation.term = validates_writes(self), self.term
        write_set_payload(self.writes, &data, &size)
        return self.engine.commit(data, size, &validation, may_wait, &self.committed_ts, end_lsn)

    def begin_commit(self):
        """Commits a transaction that has writes, without waiting for the disk. Pass the result to finish_commits()
        before reporting success. None: it would have had to wait, or was in conflict, and is rolled back."""
        cdef uint64_t end_lsn = 0
        cdef int status
        if self.intents != NULL:
            return None
        self.require_open()
        if self.writes.runs != NULL or (self.is_routed() and routing_of(self.engine).committer(self) is not None):
            self.finish(TRANSACTION_ROLLED_BACK)
            return None
        with nogil:
            status = self.log_writes(False, &end_lsn)
        self.finish(TRANSACTION_COMMITTED if status == 0 else TRANSACTION_ROLLED_BACK)
        if status < 0 and status != BUSY and status != CONFLICT:
            raise_status(status)
        return (self.committed_ts, end_lsn) if status == 0 else None

    cpdef rollback(self):
        """Ends the transaction without effect; ending it twice is fine."""
        if self.state == TRANSACTION_OPEN:
            self.finish(TRANSACTION_ROLLED_BACK)

    def written_hash_slot(self):
        """A hash slot that it writes; -1 if it writes to the root, or to nothing."""
        return routing_of(self.engine).written_hash_slot(self) if self.engine.has_rules else -1

    def range_deletes(self):
        """[(start, stop)] of its range deletes, as internal keys."""
        cdef const RangeTombstone *tombstones
        cdef size_t count, i
        cdef int status = write_set_tombstones(self.writes, &tombstones, &count)
        if status < 0:
            raise_status(status)
        return [(tombstones[i].start[:tombstones[i].start_size], tombstones[i].stop[:tombstones[i].stop_size])
                for i in range(count)]

    def mark(self):
        """A savepoint in the writes, for rollback_to()."""
        self.require_open()
        return write_set_mark(self.writes)

    def rollback_to(self, uint64_t mark):
        """Discards the writes made since `mark`; reads stay in the read set. This works on a closed database too: it
        runs while errors propagate, and must not replace them with another."""
        cdef int status
        if self.state != TRANSACTION_OPEN:
            raise TransactionClosed()
        if self.reads.joined_flags & READ_WRITTEN and mark < write_set_mark(self.writes) and self.engine.is_usable:
            with nogil:
                status = restore_written_reads(self.reads, self.writes, max(mark, self.validated_mark))
            checked(status)
        status = write_set_rollback(self.writes, mark)
        if status < 0:
            raise_status(status)
        if mark < self.validated_mark:
            self.validated_mark, self.validated_bytes = mark, self.writes.payload_size

    @property
    def is_open(self):
        return self.state == TRANSACTION_OPEN

    @property
    def snapshot_timestamp(self):
        """The commit timestamp of the state that it reads."""
        return self.snapshot_ts

    @property
    def commit_timestamp(self):
        """The timestamp of its commit, or None."""
        return self.committed_ts if self.state == TRANSACTION_COMMITTED else None

    @property
    def write_count(self):
        return write_set_count(self.writes)


def finish_commits(Engine engine not None, uint64_t timestamp, uint64_t end_lsn, uint32_t count):
    """Waits until `count` begun commits are on disk, and makes them visible. `timestamp` and `end_lsn` are those of the
    last one. WritesStopped: it is unknown whether they are on disk."""
    cdef int status = 0
    if engine.durability != DURABILITY_COMMIT:
        return
    sub_u32(&engine.finishing, count - 1)                   # first: a cut waits until each that is counted waits
    with nogil:
        status = engine.finish_commit(timestamp, end_lsn)
    if status < 0:
        raise_status(status)


cdef class TransactionKeySpace:
    """A keyspace inside a transaction: reads see the snapshot and the transaction's own writes."""

    def __init__(self, TransactionCore core not None, uint8_t prefix):
        self.core, self.prefix = core, prefix

    def get(self, key):
        """The value of `key`, or None."""
        return self.read(key, self.core.tracks_reads)

    def get_validated(self, key):
        """Like get(), but the commit validates the read at every isolation."""
        return self.read(key, True)

    def validate(self, key):
        """Like get_validated(), for a caller that does not need the value, which may be large."""
        self.read(key, True, False)

    cdef object read(self, object key, bint is_validated, bint loads=True):
        cdef Key internal_key
        cdef VersionRef version
        cdef uint64_t hash_value
        cdef int status
        self.core.require_open()
        key_build(&internal_key, self.prefix, key)
        try:
            hash_value = key_hash(internal_key.data, internal_key.size)
            status = write_set_get(self.core.writes, internal_key.data, internal_key.size, hash_value, &version)
            if status < 0:
                raise_status(status)
            if status == 1:
                if version.kind == KIND_DELETE or not loads:
                    return None
                return load_value(self.core.engine, version.kind, version.value, version.value_size)
            self.core.has_read = True
            if is_validated:
                self.core.remember_key(&internal_key, hash_value, prefix_of_hash(
                    key_hash(internal_key.data + PREFIX_BYTES, internal_key.size - PREFIX_BYTES)))
            return read_key(self.core.engine, self.prefix, key, self.core.snapshot_ts) if loads else None
        finally:
            key_free(&internal_key)

    def __contains__(self, key):
        return self.get(key) is not None

    def multi_get(self, keys):
        """The values of `keys` in their order, None for a missing one."""
        return [self.get(key) for key in keys]

    def put(self, key, value):
        """Sets `key` to `value` when the transaction commits."""
        if value is None:
            raise TypeError("a value must be bytes or a buffer, not NoneType (delete() removes a key)")
        self.core.add_write(self.prefix, key, value)

    def delete(self, key):
        """Removes `key` when the transaction commits."""
        self.core.add_write(self.prefix, key, None)

    def write(self, pairs):
        """put() for each pair, delete() where the value is None."""
        for key, value in (pairs.items() if hasattr(pairs, "items") else pairs):
            self.core.add_write(self.prefix, key, value)

    cdef int cover_own_writes(self, Key *low, Key *high) except -1:
        """Deletes the transaction's own writes in the range one by one. They get the same timestamp as its range
        tombstone, which hides only older versions."""
        cdef Cursor *own
        cdef int status = own_rows_cursor(self.core.writes, low.data, low.size, high.data, high.size, 0, &own)
        cdef int moved
        if status < 0:
            return raise_status(status)
        if own == NULL:
            return 0
        moved = own.seek(own, low.data, low.size)
        while moved == 1 and status == 0 and compare_keys(own.key, own.key_size, high.data, high.size) < 0:
            if own.kind != KIND_DELETE:
                status = write_set_add(self.core.writes, KIND_DELETE,
                                       prefix_of_hash(key_hash(own.key + PREFIX_BYTES, own.key_size - PREFIX_BYTES)),
                                       own.key, own.key_size, NULL, 0)
            moved = own.next(own)
        own.free(own)
        if status < 0 or moved < 0:
            return raise_status(status if status < 0 else moved)
        return 0

    def delete_range(self, start=None, stop=None):
        """Removes all keys with start <= key < stop when the transaction commits; None is an open end."""
        cdef Key low, high
        cdef int status
        self.core.require_open()
        low.data = low.storage
        high.data = high.storage
        try:
            bound_build(&low, self.prefix, start, False)
            bound_build(&high, self.prefix, stop, True)
            self.cover_own_writes(&low, &high)
            status = write_set_add(self.core.writes, KIND_RANGE_DELETE, 0, low.data, low.size, high.data, high.size)
        finally:
            key_free(&low)
            key_free(&high)
        if status < 0:
            raise_status(status)

    def scan(self, start=None, stop=None, reverse=False, limit=None):
        """Iterator of (key, value) with start <= key < stop in key order (or backwards), own writes included. It
        sees the writes made before it began."""
        return scan_within(self.core, self.prefix, start, stop, reverse, limit)

    def own_writes(self, start=None, stop=None, size_t limit=100):
        """Up to `limit` (key, value) pairs that this transaction has put with start <= key < stop, in key order. They
        are not recorded as reads."""
        cdef TransactionCore core = self.core
        cdef Cursor *own = NULL
        cdef Key low, high
        cdef int moved, status
        cdef list pairs = []
        core.require_open()
        low.data = low.storage
        high.data = high.storage
        try:
            bound_build(&low, self.prefix, start, False)
            bound_build(&high, self.prefix, stop, True)
            status = own_rows_cursor(core.writes, low.data, low.size, high.data, high.size, 0, &own)
            if status < 0:
                raise_status(status)
            if own == NULL:
                return pairs
            moved = own.seek(own, low.data, low.size)
            while moved == 1 and len(pairs) < limit and compare_keys(own.key, own.key_size, high.data, high.size) < 0:
                if own.kind != KIND_DELETE:
                    pairs.append((own.key[PREFIX_BYTES:own.key_size],
                                  load_value(core.engine, own.kind, own.value, own.value_size)))
                moved = own.next(own)
            if moved < 0:
                raise_status(moved)
        finally:
            if own != NULL:
                own.free(own)
            key_free(&low)
            key_free(&high)
        return pairs

    def cover(self, start=None, stop=None, bint always=False):
        """Records start <= key < stop as read, for a caller that already knows the rows. This applies at isolation
        "serializable", or with `always` at any isolation."""
        cdef Key low, high
        cdef size_t range_index
        cdef int status = 0
        self.core.require_open()
        self.core.has_read = True
        low.data = low.storage
        high.data = high.storage
        try:
            bound_build(&low, self.prefix, start, False)
            bound_build(&high, self.prefix, stop, True)
            if self.core.tracks_reads or always:
                status = read_set_begin_range(self.core.reads, low.data, low.size, high.data, high.size, &range_index)
        finally:
            key_free(&low)
            key_free(&high)
        if status < 0:
            raise_status(status)

    def __iter__(self):
        return self.scan()


cdef TransactionScan scan_within(TransactionCore core, uint8_t prefix, object start, object stop, bint reverse,
                                 object limit):
    cdef TransactionScan result = TransactionScan.__new__(TransactionScan)
    cdef Cursor *own = NULL
    cdef Cursor *source
    cdef const RangeTombstone *tombstones = NULL
    cdef RangeTombstone *hidden = NULL
    cdef size_t tombstone_count = 0
    cdef Key low, high
    cdef Scan scan
    cdef int status
    cdef bint has_own
    cdef uint64_t own_ts = core.snapshot_ts | 1             # odd, so that no commit has it; a snapshot may be odd, too
    core.require_open()
    core.has_read = True
    low.data = low.storage
    high.data = high.storage
    try:
        bound_build(&low, prefix, start, False)
        bound_build(&high, prefix, stop, True)
        status = own_rows_cursor(core.writes, low.data, low.size, high.data, high.size, own_ts, &own)
        if status == 0 and write_set_count(core.writes):
            status = write_set_tombstones(core.writes, &tombstones, &tombstone_count)
        if status < 0:
            raise_status(status)
        if tombstone_count:
            result.hidden = copy_tombstones(tombstones, tombstone_count, own_ts)
            hidden = <RangeTombstone *> PyBytes_AS_STRING(result.hidden)
        has_own = own != NULL or tombstone_count != 0
        source, own = own, NULL                             # open_scan owns it from here on, even when it raises
        scan = open_scan(core.engine, prefix, start, stop, reverse, limit, own_ts, source, hidden, tombstone_count)
        scan.owner = core
        if has_own:
            scan.set_own_writes(core.writes)
        result.core, result.scan, result.prefix, result.is_reverse = core, scan, prefix, reverse
        if core.tracks_reads:
            result.is_tracked = True
            result.near_bound = high.data[:high.size] if reverse else low.data[:low.size]
            result.far_bound = low.data[:low.size] if reverse else high.data[:high.size]
            result.begin_range()
    finally:
        if own != NULL:
            own.free(own)
        key_free(&low)
        key_free(&high)
    return result


@cython.final
@cython.freelist(4)
cdef class TransactionScan:
    """Iterator of (key, value); records for validation only the range that was actually read."""

    def __init__(self):
        raise TypeError("a TransactionScan is made by scan()")

    def close(self):
        """Releases the scan's resources."""
        self.scan.close()

    def __iter__(self):
        return self

    def __next__(self):
        cdef object row
        if not self.is_tracked:
            return next(self.scan)
        try:
            row = next(self.scan)
        except StopIteration:
            if self.scan.remaining:                         # at the end of the range, not of the limit
                self.widen(None)
            raise
        self.widen(row[0])
        return row

    cdef int begin_range(self) except -1:
        """Records an empty range where the scan begins. It grows with each row returned."""
        cdef const char *bound = self.near_bound
        cdef size_t size = len(self.near_bound)
        cdef int status = read_set_begin_range(self.core.reads, bound, size, bound, size, &self.range_index)
        if status < 0:
            return raise_status(status)
        self.reads_epoch = self.core.reads_epoch
        return 0

    cdef int widen(self, object key) except -1:
        """The range read so far now includes `key`, or reaches to the far end of the scan (None)."""
        cdef ReadSet *reads = self.core.reads
        cdef bytes edge
        cdef int status
        if self.reads_epoch != self.core.reads_epoch:
            self.begin_range()
        if key is None:
            if self.is_reverse:
                status = read_set_lower_range(reads, self.range_index, self.far_bound, len(self.far_bound))
            else:
                status = read_set_extend_range(reads, self.range_index, self.far_bound, len(self.far_bound))
        else:
            edge = (<char *> &self.prefix)[:1] + key
            if self.is_reverse:
                status = read_set_lower_range(reads, self.range_index, edge, len(edge))
            else:                                           # the stop is exclusive, and bytes end with a zero
                status = read_set_extend_range(reads, self.range_index, edge, len(edge) + 1)
        if status < 0:
            return raise_status(status)
        return 0

    cdef Scan read_all(self):
        """The underlying scan, for a caller that reads it to its end; records the whole range as read."""
        if self.is_tracked:
            self.widen(None)
        return self.scan
