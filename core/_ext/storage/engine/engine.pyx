"""The engine: one log, one cache and one view over all partitions; commits, snapshots, exchange of views.

Readers need no lock, because everything that a read touches is reached through one pointer, the view. A reader enters
the guard (guard.pxd), loads the view, and only then loads the newest visible timestamp. The order matters: a view
installed by a compaction may lack versions that only readers older than its horizon could see, and a timestamp loaded
after the view is never older than that horizon.

A commit is atomic, because its writes are one log record and carry one timestamp, which no reader may use until
`visible_ts` advances. That happens when all writes are in the memtables and, in durability "commit", on disk. Commits
are validated and stamped one at a time under the commit lock, which defines the serial order. They wait for the disk
outside the lock, and share one sync.
"""
cimport cython
from libc.stdint cimport uint32_t, uint64_t
from libc.stdlib cimport calloc, free, realloc
from posix.unistd cimport write

from phantomdb.core._ext.storage cimport (MAX_MEMTABLES, MAX_PARTITIONS, NEEDS_GRANT, RULES_PREFIX, Operation, Sharding,
                                          guard_defer, guard_enter, guard_exit, guard_free, guard_new,
                                          guard_synchronize, key_hash, next_stamp, note_rule, operation_get)
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_POINTER, KIND_RANGE_DELETE, cache_free, cache_new,
                                                  cache_set_budget, table_cache_free, table_cache_new)
from phantomdb.core._ext.storage.concurrency cimport (Intents, intents_add, intents_are_large, intents_free,
                                                      intents_holder, intents_spill, validate)
from phantomdb.core._ext.storage.disk cimport FileSystem
from phantomdb.core._ext.storage.cursors cimport DeadKeys, gaps_add, gaps_cut, gaps_free, gaps_new
from phantomdb.core._ext.storage.log cimport log_append, log_close, log_current_segment, log_end_lsn, log_wait_durable
from phantomdb.core._ext.storage.memtable cimport (MEMTABLE_MIN_CAPACITY, Memtable, memtable_add_tombstone,
                                                   memtable_entry_bytes, memtable_insert, memtable_new,
                                                   memtable_prefetch, memtable_release)
from phantomdb.core._ext.support cimport (BUSY, CLOSED, COMMIT_UNKNOWN, CONFLICT, FAILED, FORKED, INVALID, NOT_LEADER,
                                          NO_MEMORY, NO_OFFSET, RAISED, READ_ONLY, SNAPSHOT_TOO_OLD, TOO_LARGE, add_u32,
                                          add_u64, condition_broadcast, condition_destroy, condition_init,
                                          condition_wait_ms, error_detail, fail, full_fence, load_u32, load_u64,
                                          monotonic_ns, mutex_destroy, mutex_init, mutex_lock, mutex_trylock,
                                          mutex_unlock, raise_status, sleep_us, store_ptr, store_u32, store_u64,
                                          sub_u32, watch_forks)
from phantomdb.core._ext.support import keep_raised
from phantomdb.core._ext.storage.value_log cimport ValuePointer, value_log_close, value_log_new
from phantomdb.core._ext.storage.tree cimport (Partition, View, view_changed_range, view_new, view_release,
                                               view_with_memtable)

cdef extern from *:
    "static const uint32_t *phantomdb_fork_counter(void) { return &phantomdb_fork_generation; }"
    const uint32_t *phantomdb_fork_counter() noexcept nogil

watch_forks()

DURABILITIES = {"none": DURABILITY_NONE, "interval": DURABILITY_INTERVAL, "commit": DURABILITY_COMMIT}

cdef enum:
    DELAY_GRAIN_NS = 1000000         # back-pressure sleeps in steps of a millisecond, not for each put
    AHEAD = 16                       # operations whose hash slots are loaded while an earlier one is inserted
    ENTRY_BYTES_MAX = 268435456      # of a replicated commit: a node handles it in one step, and is silent meanwhile


cdef void _free_view(void *view) noexcept nogil:
    view_release(<View *> view)


cdef uint64_t _next_number(void *context) noexcept nogil:
    return add_u64(<uint64_t *> context, 1)


cdef int _ask_time(Engine engine, uint64_t *now) noexcept with gil:
    try:
        now[0] = <uint64_t> engine.routing.now() & ~<uint64_t> 1
    except BaseException as error:
        keep_raised(error)
        return RAISED
    return 0


cdef int _await_durable(Engine engine, uint64_t ts) noexcept with gil:
    """Waits as the commit at `ts` does, since its own thread may not have begun to."""
    cdef uint64_t end_lsn
    cdef int status
    with nogil:
        mutex_lock(&engine.commit_mutex)
        status = engine.check_usable()
        if status == 0:
            end_lsn = log_end_lsn(engine.log)
            add_u32(&engine.finishing, 1)
        mutex_unlock(&engine.commit_mutex)
        return status or engine.finish_commit(ts, end_lsn)


cdef void _stall(Engine engine) noexcept nogil:
    """Commit lock held, and released meanwhile. Waits a while for what keeps a commit from its memtable to end."""
    cdef uint64_t began = monotonic_ns()
    condition_wait_ms(&engine.room_condition, &engine.commit_mutex, 100)
    engine.stall_ns += monotonic_ns() - began


cdef bint _is_open_snapshot(Engine engine, uint64_t ts) noexcept nogil:
    cdef bint is_open = False
    cdef size_t i
    mutex_lock(&engine.snapshot_mutex)
    for i in range(engine.snapshot_count):
        is_open = is_open or engine.snapshots[i] == ts
    mutex_unlock(&engine.snapshot_mutex)
    return is_open


@cython.no_gc_clear                  # __dealloc__ needs the file system, even in a garbage cycle
cdef class Engine:
    def __cinit__(self, FileSystem file_system not None, str directory not None, *, uint32_t partitions,
                  uint64_t memtable_bytes, uint64_t cache_bytes, size_t block_bytes, uint32_t max_open_tables,
                  int durability, size_t value_threshold, uint64_t value_file_bytes, uint64_t log_segment_bytes,
                  uint64_t next_file_number, uint64_t last_ts, uint64_t gc_floor_ts):
        cdef uint32_t i
        cdef View *view
        cdef bytes path = directory.encode()
        self.file_system, self.directory = file_system, directory
        self.partition_count, self.memtable_bytes, self.cache_bytes = partitions, memtable_bytes, cache_bytes
        self.log_segment_bytes, self.durability, self.value_threshold = log_segment_bytes, durability, value_threshold
        self.value_file_bytes, self.batch_bytes_max = value_file_bytes, memtable_bytes * 5 // 2    # 5/8 of all
        self.used_partition_count, self.work_fd = partitions, -1
        self.fork_counter = phantomdb_fork_counter()
        self.fork_stamp = self.fork_counter[0]
        self.next_file_number = next_file_number
        # Never 0, not even in a new database: to readers 0 means "the newest".
        self.last_ts = self.visible_ts = max(last_ts, <uint64_t> TIMESTAMP_STEP)
        self.gc_floor_ts = gc_floor_ts
        self.closed = 1                                     # until the log is open
        self.ingests, self.marks = [], []
        mutex_init(&self.commit_mutex)
        condition_init(&self.room_condition)
        mutex_init(&self.snapshot_mutex)
        mutex_init(&self.work_mutex)
        mutex_init(&self.watermarks.mutex)
        condition_init(&self.work_condition)
        condition_init(&self.commit_condition)
        self.guard = guard_new()
        if self.guard != NULL:
            self.cache = cache_new(cache_bytes, self.guard, block_bytes)
        if self.cache != NULL:
            self.tables = table_cache_new(self.cache, self.guard, &file_system.handle, max_open_tables)
        self.gaps, self.sharding = gaps_new(), calloc(1, sizeof(Sharding))
        if self.tables == NULL or self.gaps == NULL or self.sharding == NULL:
            raise MemoryError()
        self.values = value_log_new(&file_system.handle, path, value_file_bytes, _next_number,
                                    &self.next_file_number)
        self.run_path = path
        self.run_folder.fs, self.run_folder.tables, self.run_folder.path = &file_system.handle, self.tables, path
        view = view_new(partitions)
        if self.values == NULL or view == NULL:
            raise MemoryError()
        self.view = view

    def __dealloc__(self):
        # No reader is left: every reader holds a reference to this object.
        if self.fork_counter != NULL and is_inherited(self):
            return                                          # a child must not touch the parent's files
        if self.log != NULL:
            log_close(self.log, False)
        quorum_free(self.quorum)
        if self.view != NULL:
            view_release(self.view)
        if self.values != NULL:
            value_log_close(self.values)
        if self.guard != NULL:
            guard_free(self.guard)                          # destroys the last tables, which need the caches below
        if self.tables != NULL:
            table_cache_free(self.tables)
        if self.cache != NULL:
            cache_free(self.cache)
        gaps_free(self.gaps)
        free(self.sharding)
        free(self.snapshots)
        free(self.replayed_values)
        mutex_destroy(&self.commit_mutex)
        condition_destroy(&self.room_condition)
        mutex_destroy(&self.snapshot_mutex)
        mutex_destroy(&self.work_mutex)
        mutex_destroy(&self.watermarks.mutex)
        condition_destroy(&self.work_condition)
        condition_destroy(&self.commit_condition)

    # ---------------------------------------------------------------- helpers

    cdef int check_usable(self) noexcept nogil:
        if is_inherited(self):
            return fail(FORKED, NULL, NULL, <uint64_t> NO_OFFSET)
        if load_u32(&self.closed):
            return fail(CLOSED, NULL, NULL, <uint64_t> NO_OFFSET)
        return 0

    cdef uint32_t partition_of(self, uint32_t hash_prefix) noexcept nogil:
        return (hash_prefix * self.partition_count) >> 16

    cdef uint32_t begin_values(self) noexcept nogil:
        cdef uint32_t turn = load_u32(&self.value_turn)
        add_u32(&self.value_writers[turn], 1)
        return turn + 1

    cdef void end_values(self, uint32_t turn) noexcept nogil:
        if turn:
            sub_u32(&self.value_writers[turn - 1], 1)

    cdef void wake(self, uint32_t flags) noexcept nogil:
        """Wakes the watchers; and with work flags, the background threads. Those who wake take the mutex first, so it
        is free by then."""
        cdef uint64_t one = 1
        mutex_lock(&self.work_mutex)
        if self.work_fd >= 0 and flags & ~self.work:
            write(self.work_fd, &one, sizeof(one))
        self.work |= flags
        mutex_unlock(&self.work_mutex)
        condition_broadcast(&self.commit_condition)
        if flags:
            condition_broadcast(&self.work_condition)

    # ---------------------------------------------------------------- commit

    cdef void _replace_view(self, View *view) noexcept nogil:
        """Commit lock held. Readers of the old view may still be inside the guard."""
        cdef View *old = self.view
        store_ptr(<void **> &self.view, view)
        guard_defer(self.guard, _free_view, old, 1 << 16)
        self._lend_unused_memory()

    cdef void _lend_unused_memory(self) noexcept nogil:
        """Commit lock held. Lends the unused part of the memtables' budget to the cache."""
        cdef uint64_t unused = self.memtable_bytes * MAX_MEMTABLES * self.used_partition_count
        cdef uint64_t capacity
        cdef uint32_t i, j
        if self.cache_bytes == 0:                           # the cache is disabled
            return
        for i in range(self.partition_count):
            if self.used_partition_count < self.partition_count and not (
                    self.view.partitions[i].memtable_count > 1 or self.view.partitions[i].memtables[0].entry_count):
                continue                                    # an empty memtable of a group takes no memory
            for j in range(self.view.partitions[i].memtable_count):
                capacity = self.view.partitions[i].memtables[j].capacity
                unused -= min(capacity, unused)             # recovery may make larger ones
        cache_set_budget(self.cache, self.cache_bytes + unused)

    cdef int _rotate(self, uint32_t partition, uint64_t capacity) noexcept nogil:
        """Commit lock held: the active memtable becomes immutable, a fresh one takes the writes."""
        cdef Memtable *fresh = memtable_new(capacity)
        cdef View *view
        if fresh == NULL:
            return fail(NO_MEMORY, "memtable", NULL, <uint64_t> NO_OFFSET)
        fresh.first_value_file = <uint64_t> -1              # it points into no value file yet
        fresh.first_log_segment = log_current_segment(self.log) if self.log != NULL else 0
        view = view_with_memtable(self.view, partition, fresh)
        memtable_release(fresh)                             # the view holds it now
        if view == NULL:
            return fail(NO_MEMORY, "view", NULL, <uint64_t> NO_OFFSET)
        self._replace_view(view)
        self.wake(WORK_FLUSH)
        return 0

    cdef int _make_room(self, uint32_t partition_index, size_t bytes_needed, bint may_wait) noexcept nogil:
        """Commit lock held. 0: the active memtable has room. BUSY: the caller must retry; it has waited, if allowed."""
        cdef Partition *partition = &self.view.partitions[partition_index]
        cdef Memtable *active = partition.memtables[0]
        cdef uint64_t capacity = self.memtable_bytes, total_bytes, bytes_max
        cdef uint32_t i
        cdef int status
        if active.used + bytes_needed <= active.capacity:
            if (active.value_bytes <= self.value_file_bytes or partition.memtable_count > 1 or self.log == NULL
                    or active.capacity > capacity):
                return 0
            return self._rotate(partition_index, capacity)  # only a flush reveals which of its values are dead
        # Recovery cannot wait for a flush, and commits acknowledged under a larger budget must still fit.
        if self.log == NULL:
            return self._rotate(partition_index, max(capacity, bytes_needed + bytes_needed // 4))
        if bytes_needed > capacity - capacity // 8:         # the transaction needs an oversized memtable
            capacity = bytes_needed + bytes_needed // 7 + MEMTABLE_MIN_CAPACITY
        total_bytes = capacity
        bytes_max = max(MAX_MEMTABLES * self.memtable_bytes, capacity + self.memtable_bytes)
        for i in range(partition.memtable_count):
            total_bytes += partition.memtables[i].capacity
        if total_bytes > bytes_max and partition.memtable_count == 1:
            status = self._rotate(partition_index, self.memtable_bytes)  # the active one is oversized: flush it
            return status if status < 0 else BUSY
        if total_bytes > bytes_max or load_u32(&self.stopped):
            if self.background_status < 0:                  # an error now is better than waiting for ever
                return fail(self.background_status, "writes are blocked by a failing flush", NULL,
                            <uint64_t> NO_OFFSET)
            if not may_wait:
                return BUSY
            self.wake(WORK_FLUSH)
            _stall(self)
            return BUSY                                     # the state may have changed: retry
        return self._rotate(partition_index, capacity)

    cdef int _room_for_batch(self, const char *payload, size_t size, bint may_wait) noexcept nogil:
        """Commit lock held. Makes room for every operation in its partition."""
        cdef size_t needed[MAX_PARTITIONS]
        cdef const char *p = payload
        cdef const char *end = payload + size
        cdef Operation operation
        cdef uint32_t i
        cdef uint64_t entry_bytes = size
        cdef int status
        for i in range(self.partition_count):
            needed[i] = 0
        while p != end:
            p = operation_get(p, end, &operation)
            if p == NULL:
                return fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET)
            if operation.kind == KIND_POINTER:
                entry_bytes += (<const ValuePointer *> operation.value).value_size
            if operation.kind != KIND_RANGE_DELETE:
                needed[self.partition_of(operation.hash_prefix)] += memtable_entry_bytes(operation.key_size,
                                                                                         operation.value_size)
            else:
                late_add_room(&operation, needed, self.partition_count)
        if self.quorum != NULL and entry_bytes > ENTRY_BYTES_MAX:
            return fail(TOO_LARGE, "a commit in a cluster has at most 256 MiB, large values included; commit in "
                        "smaller parts", NULL, <uint64_t> NO_OFFSET)
        for i in range(self.partition_count):
            if self.log != NULL and needed[i] > self.batch_bytes_max:
                return fail(TOO_LARGE, "the transaction does not fit the memtables; commit in smaller parts or open "
                            "with a larger memtable_bytes", NULL, <uint64_t> NO_OFFSET)
        for i in range(self.partition_count):
            if needed[i]:
                status = self._make_room(i, needed[i], may_wait)
                if status < 0:
                    return status
        return 0

    cdef int _validate(self, Validation *validation, const char *payload, size_t size, bint may_block) noexcept nogil:
        """Commit lock held, inside the guard: has anything this transaction relied on changed since its snapshot?"""
        return validate(self.view, self.gaps, self.intents, self.sharding, validation, payload, size, may_block)

    cdef bint _is_flushed(self, uint32_t partition, uint64_t ts) noexcept nogil:
        """Whether a replayed write is already in tables, or was dropped from them since."""
        return self.flushed_ts != NULL and ts <= self.flushed_ts[partition]

    cdef int _apply(self, const char *payload, size_t size, uint64_t ts) noexcept nogil:
        """Commit lock held, room made. Inserts the operations into the memtables."""
        cdef const char *p = payload
        cdef const char *end = payload + size
        cdef Operation operations[AHEAD]
        cdef uint64_t hashes[AHEAD]
        cdef Operation *operation
        cdef Operation late
        cdef uint64_t version_ts = ts
        cdef Memtable *active
        cdef size_t read_count = 0, done_count = 0, at
        cdef uint32_t i
        cdef int status
        while p != end or done_count < read_count:
            while p != end and read_count - done_count < AHEAD:
                at, read_count = read_count % AHEAD, read_count + 1
                p = operation_get(p, end, &operations[at])
                hashes[at], i = key_hash(operations[at].key, operations[at].key_size), operations[at].hash_prefix
                memtable_prefetch(self.view.partitions[self.partition_of(i)].memtables[0], hashes[at])
            operation, at, done_count = &operations[done_count % AHEAD], done_count % AHEAD, done_count + 1
            if operation.kind == KIND_RANGE_DELETE:
                if operation.hash_prefix == LATE_HASH_PREFIX:
                    late, version_ts = operation[0], late_timestamp(operation.value, operation.value_size) or ts
                    continue
                for i in range(self.partition_count):
                    if self._is_flushed(i, ts):
                        continue
                    active = self.view.partitions[i].memtables[0]
                    status = late_note(active, i, &late, ts) if version_ts != ts else 0
                    if status == 0:
                        status = memtable_add_tombstone(active, operation.key, operation.key_size, operation.value,
                                                        operation.value_size, version_ts)
                    if status < 0:
                        return status
                continue
            i = self.partition_of(operation.hash_prefix)
            if self._is_flushed(i, ts):
                continue
            active = self.view.partitions[i].memtables[0]
            if version_ts != ts and (status := late_note(active, i, &late, ts)) < 0:
                return status
            if operation.key[0] == <char> RULES_PREFIX:
                note_rule(<Sharding *> self.sharding, operation.key, operation.key_size, ts)
                self.has_rules = True
            if operation.kind == KIND_POINTER:
                active.first_value_file = min(active.first_value_file,
                                              (<const ValuePointer *> operation.value).file_number)
                active.value_bytes += (<const ValuePointer *> operation.value).value_size
            status = memtable_insert(active, operation.key, operation.key_size, hashes[at], version_ts, operation.kind,
                                     operation.value, operation.value_size)
            if status < 0:
                return status
            if self.gaps.count and operation.kind != KIND_DELETE:
                gaps_cut(self.gaps, operation.key, operation.key_size)
        return 0

    cdef int _ready_locked(self, const char *payload, size_t size, Validation *validation,
                           bint may_wait) noexcept nogil:
        cdef int status
        while True:
            status = self.check_usable()
            if status == 0 and load_u32(&self.failed):
                status = fail(READ_ONLY if load_u32(&self.failed) == <uint32_t> READ_ONLY else FAILED, NULL, NULL,
                              <uint64_t> NO_OFFSET)
            if status == 0 and validation != NULL:
                status = self.check_term(validation.term)
            if status == 0 and self.frozen:
                if self.quorum != NULL and not self.quorum.leads:
                    return fail(NOT_LEADER, NULL, NULL, <uint64_t> NO_OFFSET)
                if may_wait:
                    _stall(self)
                status = BUSY
            if status == 0:
                status = self._room_for_batch(payload, size, may_wait)
            if status != BUSY or not may_wait:
                return status

    cdef int _commit_locked(self, const char *payload, size_t size, Validation *validation, bint may_wait,
                            uint64_t *commit_ts, uint64_t *end_lsn) noexcept nogil:
        cdef uint32_t token
        cdef int status = (refuse_growing_batch(self, payload, size)
                           or self._ready_locked(payload, size, validation, may_wait))
        if status < 0:
            return status
        cdef uint64_t ts = next_stamp(<Sharding *> self.sharding, self.last_ts)
        if ts == 0:
            return NEEDS_GRANT
        # intents leave nothing to validate
        if validation != NULL and (validation.own == NULL or validation.own.only_locks):
            token = guard_enter(self.guard)                 # the commit lock protects the view, but not its blocks
            status = self._validate(validation, payload, size, may_wait)
            guard_exit(self.guard, token)
            if status < 0:
                return status
        status = self._append_locked(payload, size, ts, end_lsn)
        if status == 0:
            commit_ts[0] = ts
        return status

    cdef int _append_locked(self, const char *payload, size_t size, uint64_t ts, uint64_t *end_lsn) noexcept nogil:
        cdef uint64_t whole_ts = self.last_ts
        cdef int status = log_append(self.log, payload, size, ts, end_lsn)
        if status < 0:
            return status
        if self.log.current.number != self.log_segment:
            self.log_segment = self.log.current.number
            self.wake(WORK_LOG)                             # the spare segment is in use: prepare another
        self.last_ts = ts
        if self._apply(payload, size, ts) < 0:
            # The memtables have a part of what the log has; only reopening makes them agree again. Above last_ts
            # that part is never read, and never flushed.
            self.last_ts = whole_ts
            store_u32(&self.failed, 1)
            return fail(COMMIT_UNKNOWN, "memory ran out when the commit was in the log, so it may take effect yet; "
                        "writing has stopped: close the database and open it again", NULL, <uint64_t> NO_OFFSET)
        if self.durability != DURABILITY_COMMIT:
            store_u64(&self.visible_ts, ts)
            if load_u32(&self.watchers):
                self.wake(0)
        self.commits += 1
        self.bytes_written += size
        if self.delay_ns_per_kib:
            self.delay_debt_ns += (size * self.delay_ns_per_kib) >> 10
        return 0

    cdef int commit(self, const char *payload, size_t size, Validation *validation, bint may_wait,
                    uint64_t *commit_ts, uint64_t *end_lsn) noexcept nogil:
        cdef int status = self.check_usable()               # a forked child might wait for the lock forever
        if status < 0:
            return status
        if may_wait:
            mutex_lock(&self.commit_mutex)
        elif not mutex_trylock(&self.commit_mutex):
            return BUSY
        elif self.delay_debt_ns > DELAY_GRAIN_NS:           # the caller must first sleep, without the GIL
            mutex_unlock(&self.commit_mutex)
            return BUSY
        status = self._commit_locked(payload, size, validation, may_wait, commit_ts, end_lsn)
        if status == 0 and self.durability == DURABILITY_COMMIT:
            add_u32(&self.finishing, 1)                     # close() waits for finish_commit
        mutex_unlock(&self.commit_mutex)
        return status

    cdef void lock_commits(self) noexcept:
        if not mutex_trylock(&self.commit_mutex):
            with nogil:
                mutex_lock(&self.commit_mutex)

    cdef int validate_and_lock(self, Validation *validation, const char *payload, size_t size,
                               bint may_wait) noexcept nogil:
        cdef Intents *own = validation.own
        cdef int status
        cdef bint is_stale
        if intents_are_large(own, self.memtable_bytes):
            if not may_wait:
                return BUSY
            intents_spill(&self.intents, own, &self.commit_mutex, &self.run_folder, self.memtable_bytes)
        if may_wait:
            mutex_lock(&self.commit_mutex)
        elif not mutex_trylock(&self.commit_mutex):
            return BUSY
        status = self._check_locked(validation, payload, size, may_wait)
        is_stale = status == CONFLICT and own.locks_reads and error_detail().offset == <uint64_t> NO_OFFSET
        if status == 0 or is_stale:  # stale reads are locked too, so that the retry cannot be stale
            status = self._add_intents_locked(own, validation.reads, payload, size)
            if status == 0 and is_stale:
                status = fail(CONFLICT, "others have changed rows that this one read", NULL, <uint64_t> NO_OFFSET)
        mutex_unlock(&self.commit_mutex)
        return status

    cdef int _check_locked(self, Validation *validation, const char *payload, size_t size,
                           bint may_wait) noexcept nogil:
        cdef uint32_t token
        cdef int status = self.check_usable()
        if status == 0:
            status = self.check_term(validation.term)
        if status == 0:
            token = guard_enter(self.guard)
            status = self._validate(validation, payload, size, may_wait)
            guard_exit(self.guard, token)
        return status

    cdef int check_term(self, uint64_t term) noexcept nogil:
        if self.quorum == NULL or (term != 0 and term == load_u64(&self.quorum.term)):
            return 0
        if term == 0:
            return fail(NOT_LEADER, NULL, NULL, <uint64_t> NO_OFFSET)
        return fail(NOT_LEADER, "the transaction was lost when this node stopped leading", NULL, <uint64_t> NO_OFFSET)

    cdef int _add_intents_locked(self, Intents *own, const ReadSet *reads, const char *payload,
                                 size_t size) noexcept nogil:
        cdef int status = intents_add(self.intents, own, reads, payload, size)
        if status == 0 and not own.is_listed:
            own.next, own.is_listed = self.intents, True
            self.intents = own
        return status

    cdef int check_writes(self, Validation *validation, const char *payload, size_t size) noexcept nogil:
        cdef int status
        mutex_lock(&self.commit_mutex)
        status = self._check_locked(validation, payload, size, True)
        mutex_unlock(&self.commit_mutex)
        return status

    cdef int add_intents(self, Intents *own, const ReadSet *reads, const char *payload, size_t size) noexcept nogil:
        cdef int status
        intents_spill(&self.intents, own, &self.commit_mutex, &self.run_folder, self.memtable_bytes)
        mutex_lock(&self.commit_mutex)
        status = self._add_intents_locked(own, reads, payload, size)
        mutex_unlock(&self.commit_mutex)
        return status

    cdef void learn_gap(self, DeadKeys *dead) noexcept nogil:
        if is_speculative(self, dead.snapshot) or not mutex_trylock(&self.commit_mutex):
            return
        if view_changed_range(self.view, dead.start.data, dead.start.size, dead.stop.data, dead.stop.size,
                              dead.snapshot) == 0:
            gaps_add(self.gaps, &dead.start, &dead.stop, dead.snapshot)
        mutex_unlock(&self.commit_mutex)

    cdef void release(self, Intents *intents) noexcept nogil:
        if intents.is_listed:
            mutex_lock(&self.commit_mutex)
            self._unlist(intents)
            mutex_unlock(&self.commit_mutex)
        intents_free(intents)

    cdef bint release_at_once(self, Intents *intents) noexcept nogil:
        if intents.is_listed:
            if not mutex_trylock(&self.commit_mutex):
                return False
            self._unlist(intents)
            mutex_unlock(&self.commit_mutex)
        intents_free(intents)
        return True

    cdef void _unlist(self, Intents *intents) noexcept nogil:
        cdef Intents **link = &self.intents
        while link[0] != intents and link[0] != NULL:        # the end of a term empties the list
            link = &link[0].next
        if link[0] != NULL:
            link[0] = intents.next

    def holder(self, bytes key not None, uint64_t other_than=0):
        """The number of an open transaction at "read committed" that holds an internal key; 0: none does."""
        cdef const char *data = key
        cdef size_t size = len(key)
        cdef const Intents *own
        cdef uint64_t number
        if self.has_router and (found := self.routing.holder(key, other_than)) is not None:
            return found
        if self.intents == NULL:
            return 0
        with nogil:
            mutex_lock(&self.commit_mutex)
            own = self.intents
            while own != NULL and own.number != other_than:
                own = own.next
            number = intents_holder(self.intents, own, data, size)
            mutex_unlock(&self.commit_mutex)
        return number

    cdef int finish_commit(self, uint64_t commit_ts, uint64_t end_lsn) noexcept nogil:
        cdef int status
        if self.quorum != NULL:
            status = quorum_wait(self.quorum, self.log, commit_ts, end_lsn)
            sub_u32(&self.finishing, 1)
            return status
        status = log_wait_durable(self.log, end_lsn)
        sub_u32(&self.finishing, 1)
        if status < 0:
            store_u32(&self.failed, 1)
            if status == FAILED:     # the record is in the log, and may be on the disk
                status = error_detail().status = COMMIT_UNKNOWN
            return status
        # Log order is timestamp order, so all older commits are on disk too. Of the commits that one sync completes,
        # usually only the first to arrive has to advance visible_ts.
        if commit_ts > load_u64(&self.visible_ts):
            mutex_lock(&self.snapshot_mutex)
            if commit_ts > self.visible_ts:
                store_u64(&self.visible_ts, commit_ts)
            mutex_unlock(&self.snapshot_mutex)
        if load_u32(&self.watchers):
            self.wake(0)
        return 0

    def await_durable(self, uint64_t ts):
        """Returns at once, unless `ts` is a speculative snapshot; then when all its commits are visible."""
        if is_speculative(self, ts) and (status := _await_durable(self, ts & ~<uint64_t> 1)) < 0:
            raise_status(status)

    cdef void pay_delay(self) noexcept nogil:
        cdef uint64_t debt = 0
        if self.delay_debt_ns <= DELAY_GRAIN_NS:
            return
        mutex_lock(&self.commit_mutex)
        debt = min(self.delay_debt_ns, <uint64_t> 100 * DELAY_GRAIN_NS)
        self.delay_debt_ns = 0
        self.stall_ns += debt
        mutex_unlock(&self.commit_mutex)
        if debt:
            sleep_us(debt // 1000)

    # ---------------------------------------------------------------- snapshots

    cdef int open_snapshot(self, uint64_t at_ts, uint64_t *ts) noexcept nogil:
        cdef uint64_t *grown
        cdef Sharding *sharding = <Sharding *> self.sharding
        cdef uint64_t newest = 0
        cdef size_t i
        cdef int status = 0
        # A second reader of a speculative snapshot may keep what it reads, as a cache does.
        if at_ts and is_speculative(self, at_ts) and not at_ts & 1 and _is_open_snapshot(self, at_ts):
            if (status := _await_durable(self, at_ts)) < 0:
                return status
        if self.has_router and (self.has_rules or (self.quorum != NULL and not self.quorum.leads)) and (
                at_ts == 0 or at_ts > max(load_u64(&self.visible_ts), load_u64(&sharding.known_ts))):
            if _ask_time(self, &newest) < 0:
                return RAISED
        mutex_lock(&self.snapshot_mutex)
        if newest > sharding.known_ts:
            store_u64(&sharding.known_ts, newest)
        newest = max(load_u64(&self.visible_ts), sharding.known_ts)
        if at_ts == 0 or at_ts >= newest:                   # after a power cut a replica's floor may be above it
            at_ts = newest
        elif at_ts < self.gc_floor_ts:
            status = SNAPSHOT_TOO_OLD                       # unless an open snapshot has preserved its versions
            for i in range(self.snapshot_count):
                if self.snapshots[i] == at_ts:
                    status = 0
                    break
            if status < 0:
                fail(SNAPSHOT_TOO_OLD, NULL, NULL, <uint64_t> NO_OFFSET)
        if status == 0 and self.snapshot_count == self.snapshot_capacity:
            grown = <uint64_t *> realloc(self.snapshots, (self.snapshot_capacity * 2 + 16) * sizeof(uint64_t))
            if grown == NULL:
                status = fail(NO_MEMORY, "snapshots", NULL, <uint64_t> NO_OFFSET)
            else:
                self.snapshots = grown
                self.snapshot_capacity = self.snapshot_capacity * 2 + 16
        if status == 0:
            self.snapshots[self.snapshot_count] = at_ts
            self.snapshot_count += 1
            ts[0] = at_ts
        mutex_unlock(&self.snapshot_mutex)
        return status

    cdef void close_snapshot(self, uint64_t ts) noexcept nogil:
        cdef size_t i
        if is_inherited(self):
            return
        mutex_lock(&self.snapshot_mutex)
        for i in range(self.snapshot_count):
            if self.snapshots[i] == ts:
                self.snapshot_count -= 1
                self.snapshots[i] = self.snapshots[self.snapshot_count]
                break
        mutex_unlock(&self.snapshot_mutex)

    cdef bint has_forgotten(self, uint64_t ts) noexcept nogil:
        cdef bint is_protected = False
        cdef size_t i
        mutex_lock(&self.snapshot_mutex)
        if ts < self.gc_floor_ts:
            for i in range(self.snapshot_count):
                is_protected = is_protected or self.snapshots[i] == ts
        else:
            is_protected = True
        mutex_unlock(&self.snapshot_mutex)
        return not is_protected

    # ---------------------------------------------------------------- opening and closing

    def close(self, bint remove_log):
        """Refuses further use, waits for calls in progress, and closes the log. `remove_log`: every write is in a
        table."""
        cdef int status = 0
        with nogil:
            mutex_lock(&self.commit_mutex)
            store_u32(&self.closed, 1)
            condition_broadcast(&self.room_condition)
            while load_u32(&self.finishing):
                condition_wait_ms(&self.room_condition, &self.commit_mutex, 1)
            mutex_unlock(&self.commit_mutex)
            full_fence()
            guard_synchronize(self.guard)
            if self.log != NULL:
                status = log_close(self.log, remove_log)
                self.log = NULL
        if status < 0:
            raise_status(status)

    def refuse(self):
        """Makes every further call raise DatabaseClosed; background work may still finish."""
        store_u32(&self.closed, 1)

    def check(self):
        """Raises DatabaseClosed or ForkedProcess unless the engine can be used."""
        cdef int status = self.check_usable()
        if status < 0:
            raise_status(status)

    @property
    def visible_timestamp(self):
        """The newest commit timestamp that readers see."""
        return load_u64(&self.visible_ts)

    @property
    def is_usable(self):
        return not is_inherited(self) and not load_u32(&self.closed)

    @property
    def in_child(self):
        """Whether this is a forked child of the process that opened the engine."""
        return is_inherited(self)
