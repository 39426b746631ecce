"""EngineControl: the engine's interface for the code that maintains a store (core/storage/), which is plain Python.

Its calls run a few times a second at most: they wait for work, hand out immutable memtables, install the tables of a
flush or compaction, maintain the log, and collect statistics.
"""
cimport cython

from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy

from phantomdb.core._ext.storage.tree cimport (Level, Partition, ValueLogHandle, View, view_gather_tombstones, view_new,
                                               view_release)
from phantomdb.core._ext.storage.cursors cimport gaps_clear
from phantomdb.core._ext.storage cimport TIMESTAMP_LOGICAL_BITS, Sharding, guard_poll, guard_synchronize, next_stamp
from phantomdb.core._ext.storage.log cimport (Log, SegmentPool, log_begin_prepared, log_bytes, log_current_segment,
                                              log_durable_lsn, log_end_lsn, log_prepare, log_release, log_wait_durable,
                                              segment_free, segment_grain, segments_lock, segments_prepare,
                                              segments_unlink, segments_unlock)
from phantomdb.core._ext.storage.memtable cimport Memtable, MemtableHandle, memtable_retain
from phantomdb.core._ext.support cimport (FAILED, INVALID, NO_OFFSET, READ_ONLY, add_u32, add_u64, coarse_unix_ms,
                                          condition_broadcast, condition_wait_ms, fail, full_fence, load_u32, load_u64,
                                          monotonic_ns, mutex_lock, mutex_unlock, raise_status, store_u32, store_u64,
                                          sub_u32)
from phantomdb.core._ext.storage.sstable cimport Table, TableCacheHandle, TableHandle, table_retain
from phantomdb.core._ext.storage.value_log cimport value_log_newest, value_log_remove, value_log_roll, value_log_sync

FLUSH, COMPACT, LOG, STOP = WORK_FLUSH, WORK_COMPACT, WORK_LOG, WORK_STOP


cdef Table **_table_array(list handles) except NULL:
    cdef Table **tables = <Table **> malloc((len(handles) + 1) * sizeof(Table *))
    cdef TableHandle handle
    cdef size_t i = 0
    if tables == NULL:
        raise MemoryError()
    for handle in handles:
        tables[i] = table_retain(handle.table)
        i += 1
    return tables


cdef int _fill_tables(Partition *partition, list levels) except -1:
    """`levels[0]` newest first, deeper ones ascending; empty levels are left out of the view."""
    cdef uint32_t count = 0
    partition.level0 = _table_array(levels[0])
    partition.level0_count = len(levels[0])
    partition.levels = <Level *> calloc(len(levels), sizeof(Level))
    if partition.levels == NULL:
        raise MemoryError()
    for tables in levels[1:]:
        if tables:
            partition.levels[count].tables = _table_array(tables)
            partition.levels[count].count = len(tables)
            count += 1
            partition.level_count = count
    return 0


@cython.final
cdef class EngineControl:
    """The operations with which flushes, compactions, ingests and checkpoints steer one engine."""
    cdef Engine engine

    def __cinit__(self, Engine engine not None):
        self.engine = engine

    # ---------------------------------------------------------------- background threads

    def wait_for_work(self, uint32_t mask, uint64_t timeout_ms):
        """Waits until one of the work flags in `mask` is set, then clears and returns those flags; 0 on timeout. STOP
        is returned without being cleared."""
        cdef Engine engine = self.engine
        cdef uint32_t flags
        with nogil:
            mutex_lock(&engine.work_mutex)
            if timeout_ms and not engine.work & (mask | WORK_STOP):
                condition_wait_ms(&engine.work_condition, &engine.work_mutex, timeout_ms)
            flags = engine.work & (mask | WORK_STOP)
            engine.work &= ~(mask & ~<uint32_t> WORK_STOP)
            mutex_unlock(&engine.work_mutex)
        return flags

    def wake_workers(self, uint32_t flags):
        """Sets work flags and wakes the threads that wait for them."""
        cdef Engine engine = self.engine
        with nogil:
            engine.wake(flags)

    def set_work_fd(self, int fd):
        """Sets the eventfd that is signalled when a work flag is set, for threads that serve several engines; -1:
        none."""
        cdef Engine engine = self.engine
        with nogil:
            mutex_lock(&engine.work_mutex)
            engine.work_fd = fd
            mutex_unlock(&engine.work_mutex)

    def set_budgets(self, uint64_t cache_bytes, uint64_t memtable_bytes, uint32_t partitions, uint64_t batch_bytes):
        """Changes the size of the cache; and, unless they are 0, that of new memtables, the number of partitions that
        need them, and what one commit may write to a partition."""
        cdef Engine engine = self.engine
        with nogil:
            mutex_lock(&engine.commit_mutex)
            if engine.check_usable() == 0:
                engine.cache_bytes = cache_bytes
                engine.memtable_bytes = memtable_bytes or engine.memtable_bytes
                engine.used_partition_count = partitions or engine.used_partition_count
                engine.batch_bytes_max = batch_bytes or engine.batch_bytes_max
                engine._lend_unused_memory()
            mutex_unlock(&engine.commit_mutex)

    def memtable_data_bytes(self):
        """What the entries of all memtables take."""
        cdef Engine engine = self.engine
        cdef uint64_t total = 0
        cdef uint32_t i, j
        cdef Memtable *memtable
        with nogil:
            mutex_lock(&engine.commit_mutex)
            for i in range(engine.partition_count):
                for j in range(engine.view.partitions[i].memtable_count):
                    memtable = engine.view.partitions[i].memtables[j]
                    if memtable.entry_count:
                        total += load_u64(&memtable.used) - (<uint64_t> memtable.head << 3)
            mutex_unlock(&engine.commit_mutex)
        return total

    def set_back_pressure(self, uint64_t delay_ns_per_kib, bint stopped):
        """Delays writers for each KiB that they write; with `stopped`, they wait at the next full memtable."""
        cdef Engine engine = self.engine
        with nogil:
            mutex_lock(&engine.commit_mutex)
            engine.delay_ns_per_kib = delay_ns_per_kib
            store_u32(&engine.stopped, stopped)
            if not stopped:
                condition_broadcast(&engine.room_condition)
            mutex_unlock(&engine.commit_mutex)

    def set_background_failure(self, int status):
        """Records that background work fails with `status` (0: it has recovered). Writers that would have to wait for
        that work get this error instead."""
        cdef Engine engine = self.engine
        with nogil:
            mutex_lock(&engine.commit_mutex)
            engine.background_status = status
            condition_broadcast(&engine.room_condition)
            mutex_unlock(&engine.commit_mutex)

    def set_disk_full(self, bint is_full):
        """Sets whether writes that add data are refused (full_disk.pxd)."""
        store_u32(&self.engine.is_disk_full, is_full)

    # ---------------------------------------------------------------- memtables

    def immutable_memtables(self, uint32_t partition_index, uint64_t until=0):
        """Memtables that wait to be flushed, oldest first; with `until`, only those without later commits. Memtables
        with entries that lack a majority are left out: such entries may be rolled back, and must not reach a table.
        Raises WritesStopped if one has only a part of a commit: a replay would take the table for the whole."""
        cdef Engine engine = self.engine
        cdef Partition *partition
        cdef uint64_t newest
        cdef uint32_t i
        handles = []
        with nogil:
            mutex_lock(&engine.commit_mutex)
        partition = &engine.view.partitions[partition_index]
        for i in range(partition.memtable_count - 1, 0, -1):
            newest = partition.memtables[i].max_ts
            if newest > engine.last_ts and load_u32(&engine.failed):
                mutex_unlock(&engine.commit_mutex)
                raise_status(fail(FAILED, NULL, NULL, <uint64_t> NO_OFFSET))
            if until and newest > until:
                break
            if engine.quorum != NULL and newest > load_u64(&engine.visible_ts):
                store_u64(&engine.quorum.withheld, newest)  # its commit wakes the flush
                full_fence()
                if newest > load_u64(&engine.visible_ts):
                    break
            handles.append(MemtableHandle.wrap(partition.memtables[i]))
        mutex_unlock(&engine.commit_mutex)
        return handles

    def rotate_memtable(self, uint32_t partition):
        """Makes the active memtable immutable so that it can be flushed; False when it is empty."""
        cdef Engine engine = self.engine
        cdef int status = 0
        cdef Memtable *active
        with nogil:
            mutex_lock(&engine.commit_mutex)
            active = engine.view.partitions[partition].memtables[0]
            if active.entry_count or active.tombstone_count:
                status = engine._rotate(partition, engine.memtable_bytes)
                if status == 0:
                    status = 1
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)
        return status == 1

    def cut_memtables(self):
        """Rotates the memtables of all partitions at the same timestamp, and returns it. A batch over several
        partitions thus precedes the cut in all of them or in none."""
        cdef Engine engine = self.engine
        cdef uint64_t until_ts
        cdef Memtable *active
        cdef uint32_t i
        cdef int status = 0
        with nogil:
            mutex_lock(&engine.commit_mutex)
            until_ts = engine.last_ts
            for i in range(engine.partition_count):
                active = engine.view.partitions[i].memtables[0]
                if status == 0 and (active.entry_count or active.tombstone_count):
                    status = engine._rotate(i, engine.memtable_bytes)
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)
        return until_ts

    def wait_until_decided(self, uint64_t until_ts, uint64_t timeout_ms):
        """Waits until every entry up to `until_ts` is visible or rolled back; False on timeout."""
        cdef Engine engine = self.engine
        cdef uint64_t deadline = monotonic_ns() + timeout_ms * 1000000
        cdef uint64_t now = 0
        cdef int status = 0
        with nogil:
            add_u32(&engine.watchers, 1)                    # so that commits wake this thread
            mutex_lock(&engine.work_mutex)
            while (load_u64(&engine.visible_ts) < min(until_ts, load_u64(&engine.last_ts)) and now < deadline
                   and status == 0):
                condition_wait_ms(&engine.commit_condition, &engine.work_mutex, 100)
                now = monotonic_ns()
                status = engine.check_usable()
            mutex_unlock(&engine.work_mutex)
            sub_u32(&engine.watchers, 1)
        if status < 0:
            raise_status(status)
        return load_u64(&engine.visible_ts) >= min(until_ts, load_u64(&engine.last_ts))

    def has_range_tombstones(self, uint32_t excluded):
        """Whether the memtables of any other partition than `excluded` have range tombstones."""
        cdef Engine engine = self.engine
        cdef uint32_t i, j
        cdef bint has_any = False
        with nogil:
            mutex_lock(&engine.commit_mutex)
            for i in range(engine.partition_count):
                for j in range(engine.view.partitions[i].memtable_count):
                    if i != excluded and engine.view.partitions[i].memtables[j].tombstone_count:
                        has_any = True
            mutex_unlock(&engine.commit_mutex)
        return has_any

    # ---------------------------------------------------------------- tables

    def allocate_file_number(self):
        """Allocates a file number that this database has never used."""
        return add_u64(&self.engine.next_file_number, 1)

    def next_file_number(self):
        """The number that the next file will get; the manifest records it."""
        return load_u64(&self.engine.next_file_number)

    def table_cache(self):
        """The engine's table cache, for making TableHandle objects."""
        return TableCacheHandle.wrap(self.engine.tables, self.engine)

    def install_tables(self, list partitions, list flushed not None):
        """Makes `partitions` (for each a list of levels, each a list of TableHandle) the tables of the view and drops
        the `flushed` memtables from it, in one step."""
        cdef Engine engine = self.engine
        cdef View *view = view_new(engine.partition_count)
        cdef Partition *partition
        cdef Partition *old
        cdef Memtable *memtable
        cdef MemtableHandle handle
        cdef uint32_t i, j
        cdef bint dropped
        if view == NULL:
            raise MemoryError()
        try:
            for i, levels in enumerate(partitions):
                _fill_tables(&view.partitions[i], levels)
            if view_gather_tombstones(view) < 0:
                raise MemoryError()
        except BaseException:
            view_release(view)
            raise
        with nogil:
            mutex_lock(&engine.commit_mutex)
        for i in range(engine.partition_count):
            partition, old = &view.partitions[i], &engine.view.partitions[i]
            partition.memtables = <Memtable **> malloc((old.memtable_count + 1) * sizeof(Memtable *))
            if partition.memtables == NULL:
                mutex_unlock(&engine.commit_mutex)
                view_release(view)
                raise MemoryError()
            for j in range(old.memtable_count):
                memtable = old.memtables[j]
                dropped = False
                for handle in flushed:
                    dropped = dropped or handle.memtable == memtable
                if not dropped:
                    partition.memtables[partition.memtable_count] = memtable_retain(memtable)
                    partition.memtable_count += 1
        engine._replace_view(view)
        condition_broadcast(&engine.room_condition)
        mutex_unlock(&engine.commit_mutex)
        with nogil:
            guard_poll(engine.guard)

    def reclaim_memory(self):
        """Waits for the current readers to leave, then frees the memory that was unlinked before the call: old views,
        the tables that only they referenced, and the cached blocks of those tables."""
        cdef Engine engine = self.engine
        cdef int step
        with nogil:
            for step in range(4):
                guard_synchronize(engine.guard)
                if engine.guard.deferred_count == 0:
                    break

    def collectable(self, uint64_t retention_ms, uint64_t old_ts, uint64_t now_ms=0, uint64_t kept_ts=<uint64_t> -1):
        """(sorted open snapshots, horizon): what a compaction that starts now must keep. From now on, `as_of` reads
        before the horizon are refused. `old_ts`: a timestamp that was visible more than `retention_ms` ago by the
        monotonic clock. `now_ms`: the time of day; 0: the machine's. The horizon does not pass `kept_ts`."""
        cdef Engine engine = self.engine
        cdef uint64_t horizon, keep_ms = now_ms or coarse_unix_ms()
        cdef uint64_t *copy
        cdef size_t count, i
        keep_ms = keep_ms - retention_ms if keep_ms > retention_ms else 0
        # The holder of this lock must not wait for the GIL, because snapshots are closed with the GIL held.
        with nogil:
            mutex_lock(&engine.snapshot_mutex)
            count = engine.snapshot_count
            copy = <uint64_t *> malloc((count + 1) * sizeof(uint64_t))
            horizon = load_u64(&engine.visible_ts)
            if retention_ms and keep_ms << TIMESTAMP_LOGICAL_BITS < horizon:    # 0: commits of this millisecond too
                horizon = max(keep_ms << TIMESTAMP_LOGICAL_BITS, old_ts)
            horizon = min(horizon, kept_ts, (<Sharding *> engine.sharding).kept_ts or horizon)
            if copy != NULL:
                if count:
                    memcpy(copy, engine.snapshots, count * sizeof(uint64_t))
                # A feed's position is among the snapshots, and the feed needs every later version.
                if load_u32(&engine.watchers):
                    for i in range(count):
                        if copy[i] < horizon:
                            horizon = copy[i]
                if horizon > engine.gc_floor_ts:
                    engine.gc_floor_ts = horizon
                horizon = engine.gc_floor_ts
            mutex_unlock(&engine.snapshot_mutex)
        if copy == NULL:
            raise MemoryError()
        try:
            return sorted({copy[i] for i in range(count)}), horizon
        finally:
            free(copy)

    def gc_floor_ts(self):
        """The oldest timestamp that `as_of` reads may use."""
        return load_u64(&self.engine.gc_floor_ts)

    # ---------------------------------------------------------------- commits

    def pause_commits(self):
        """Blocks commits until resume_commits()."""
        cdef Engine engine = self.engine
        cdef int status
        with nogil:
            mutex_lock(&engine.commit_mutex)
            status = engine.check_usable()
            if status == 0 and engine.quorum != NULL:
                status = fail(INVALID, "a replicated database cannot bypass its log; write in transactions", NULL,
                              <uint64_t> NO_OFFSET)
            if status == 0:
                engine.frozen = True
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)

    def resume_commits(self):
        """Unblocks commits."""
        cdef Engine engine = self.engine
        with nogil:
            mutex_lock(&engine.commit_mutex)
            engine.frozen = False
            condition_broadcast(&engine.room_condition)
            mutex_unlock(&engine.commit_mutex)

    def reserve_timestamp(self):
        """Returns a timestamp that is larger than all earlier ones and that no commit will get."""
        cdef Engine engine = self.engine
        cdef uint64_t ts
        with nogil:
            mutex_lock(&engine.commit_mutex)
            ts = next_stamp(<Sharding *> engine.sharding, engine.last_ts)
            engine.last_ts = ts
            mutex_unlock(&engine.commit_mutex)
        return ts

    def stamp_next(self, uint64_t ts):
        """Gives the next commit this timestamp, for the replay of a history. The engine's clock goes back to 1970."""
        cdef Sharding *sharding = <Sharding *> self.engine.sharding
        store_u64(&sharding.epoch_ns, -monotonic_ns())
        with nogil:
            mutex_lock(&self.engine.commit_mutex)
            sharding.floor_ts = ts
            mutex_unlock(&self.engine.commit_mutex)

    def publish_ingest(self, uint64_t ts, bytes first, bytes last):
        """Makes `ts` visible: the timestamp of the tables just installed, whose keys range from `first` to `last`
        (None: the ingest failed). Commits must be paused, and all older ones must be on disk."""
        cdef Engine engine = self.engine
        if first is not None:
            engine.ingests.append((ts, first, last))
        with nogil:
            mutex_lock(&engine.commit_mutex)
            gaps_clear(engine.gaps)                         # the new tables may have keys in them
            mutex_unlock(&engine.commit_mutex)
            mutex_lock(&engine.snapshot_mutex)
            store_u64(&engine.visible_ts, ts)
            mutex_unlock(&engine.snapshot_mutex)
            engine.wake(0)

    def refuse_writes(self):
        """Refuses all writes from now on: the database is read-only."""
        store_u32(&self.engine.failed, <uint32_t> READ_ONLY)

    def stop_writes(self):
        """Refuses all writes from now on, because what the disk has kept is unknown."""
        store_u32(&self.engine.failed, 1)

    def sync_commits(self):
        """Returns when everything committed before the call is on disk."""
        cdef Engine engine = self.engine
        cdef int status = INVALID
        cdef uint64_t end_lsn
        with nogil:
            while status == INVALID:                        # retry if the log was cut meanwhile
                end_lsn = log_end_lsn(engine.log)
                status = value_log_sync(engine.values)      # a log record must not outlive its value
                if status == 0:
                    status = log_wait_durable(engine.log, end_lsn)
        if status < 0:
            store_u32(&engine.failed, 1)
            raise_status(status)

    # ---------------------------------------------------------------- the log

    def prepare_log(self):
        """Makes the log's next segment ready."""
        cdef Engine engine = self.engine
        cdef int status
        with nogil:
            status = log_prepare(engine.log)
        if status < 0:
            raise_status(status)

    def oldest_log_segment(self):
        """(segment, partition): the oldest log segment that a memtable still needs, and that memtable's partition. If
        all memtables are empty, returns the current segment and None."""
        cdef Engine engine = self.engine
        cdef uint64_t oldest
        cdef uint32_t i, j
        cdef Memtable *memtable
        cdef object owner = None
        with nogil:
            mutex_lock(&engine.commit_mutex)
        oldest = log_current_segment(engine.log)
        for i in range(engine.partition_count):
            for j in range(engine.view.partitions[i].memtable_count):
                memtable = engine.view.partitions[i].memtables[j]
                if not memtable.entry_count and not memtable.tombstone_count:
                    continue
                if memtable.first_log_segment < oldest:
                    oldest = memtable.first_log_segment
                    owner = i
        mutex_unlock(&engine.commit_mutex)
        return oldest, owner

    def release_log(self, uint64_t segment):
        """Releases the log segments below `segment`."""
        cdef Engine engine = self.engine
        cdef int status
        with nogil:
            status = log_release(engine.log, segment)
        if status < 0:
            raise_status(status)

    def remove_unused_log(self):
        """Removes the files that wait to become segments. The log makes its next one when it needs it."""
        cdef Engine engine = self.engine
        cdef SegmentPool *pool = &engine.log.pool
        cdef uint64_t number
        cdef int status = 0
        with nogil:
            mutex_lock(&engine.commit_mutex)                # a follower relies on the segment that it has reserved
            segments_lock(pool)
            while pool.spare_count and status == 0:
                pool.spare_count -= 1
                status = segments_unlink(pool, pool.spares[pool.spare_count])
            if pool.prepared != NULL and status == 0:
                number = pool.prepared.number
                segment_free(pool.prepared)
                pool.prepared = NULL
                status = segments_unlink(pool, number)
            segments_unlock(pool)
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)

    def set_log_segment_bytes(self, uint64_t size):
        """Sets the size of the segments that are prepared from now on."""
        cdef Engine engine = self.engine
        with nogil:
            mutex_lock(&engine.commit_mutex)
            segments_lock(&engine.log.pool)
            engine.log.pool.segment_bytes = segment_grain(size)
            segments_unlock(&engine.log.pool)
            mutex_unlock(&engine.commit_mutex)

    def begin_log_segment(self, uint64_t size):
        """Ends the current segment, so that it can be released, and begins one of at least `size` bytes. Returns its
        number."""
        cdef Engine engine = self.engine
        cdef Log *log = engine.log
        cdef uint64_t number = 0
        cdef int status
        with nogil:
            mutex_lock(&engine.commit_mutex)
            status = engine.check_usable()
            if status == 0:
                segments_lock(&log.pool)
                number = log.current.number + 1
                status = segments_prepare(&log.pool, number, segment_grain(size), not log.syncs_commits)
                if status == 0:
                    status = log_begin_prepared(log)
                segments_unlock(&log.pool)
            mutex_unlock(&engine.commit_mutex)
        if status < 0:
            raise_status(status)
        return number

    def current_log_segment(self):
        """The number of the segment that is being written."""
        return log_current_segment(self.engine.log)

    def live_log_bytes(self):
        """Bytes in all live log segments."""
        return log_bytes(self.engine.log)

    # ---------------------------------------------------------------- value files

    def value_log(self):
        """The engine's value log, for compactions that relocate values."""
        return ValueLogHandle.wrap(self.engine.values, self.engine)

    def sync_values(self):
        """Syncs the value log; required before a table that points into it is installed."""
        cdef Engine engine = self.engine
        cdef int status
        with nogil:
            status = value_log_sync(engine.values)
        if status < 0:
            raise_status(status)

    def roll_value_file(self):
        """Ends the current value file; returns its number, 0 when there is none."""
        cdef Engine engine = self.engine
        cdef uint64_t number
        with nogil:
            number = value_log_roll(engine.values)
        return number

    def oldest_value_file(self):
        """Only tables point into value files below this number; memtables and unfinished writes do not.

        There is nearly always an unfinished write, so writers are counted in two alternating turns. Once all writers of
        the previous turn have finished, new writers reuse its counter; they append to the current value file or to
        later ones."""
        cdef Engine engine = self.engine
        cdef uint64_t oldest
        cdef uint32_t i, j, last
        with nogil:
            mutex_lock(&engine.commit_mutex)
        last = 1 - engine.value_turn
        if load_u32(&engine.value_writers[last]) == 0:
            engine.value_floors[last] = value_log_newest(engine.values)
            store_u32(&engine.value_turn, last)
        oldest = load_u64(&engine.next_file_number)
        for i in range(2):
            if load_u32(&engine.value_writers[i]):
                oldest = min(oldest, engine.value_floors[i])
        for i in range(engine.partition_count):
            for j in range(engine.view.partitions[i].memtable_count):
                if engine.view.partitions[i].memtables[j].first_value_file < oldest:
                    oldest = engine.view.partitions[i].memtables[j].first_value_file
        mutex_unlock(&engine.commit_mutex)
        return oldest

    def remove_value_file(self, uint64_t file_number):
        """Deletes a value file that nothing points into."""
        cdef Engine engine = self.engine
        cdef int status
        with nogil:
            status = value_log_remove(engine.values, file_number)
        if status < 0:
            raise_status(status)

    # ---------------------------------------------------------------- statistics

    def statistics(self):
        """Counters and gauges of the engine, for stats()."""
        cdef Engine engine = self.engine
        cdef uint32_t i, j
        cdef uint64_t memtable_used = 0, memtable_count = 0, memtable_entries = 0
        cdef Memtable *memtable
        with nogil:
            mutex_lock(&engine.commit_mutex)
        for i in range(engine.partition_count):
            for j in range(engine.view.partitions[i].memtable_count):
                memtable = engine.view.partitions[i].memtables[j]
                memtable_used += load_u64(&memtable.used)
                memtable_entries += memtable.entry_count
                memtable_count += 1
        counters = {
            "commits": engine.commits, "bytes_written": engine.bytes_written,
            "stall_ns": engine.stall_ns + engine.log.stall_ns,
            "memtables": memtable_count, "memtable_bytes": memtable_used, "memtable_entries": memtable_entries,
            "log_bytes": log_bytes(engine.log), "log_end_lsn": log_end_lsn(engine.log),
            "log_durable_lsn": log_durable_lsn(engine.log), "delay_ns_per_kib": engine.delay_ns_per_kib,
            "writes_stopped": bool(engine.failed), "disk_full": bool(engine.is_disk_full),
        }
        mutex_unlock(&engine.commit_mutex)
        mutex_lock(&engine.cache.mutex)
        counters.update(cache_bytes=engine.cache.used, cache_budget_bytes=engine.cache.budget,
                       cache_inserts=engine.cache.inserts, cache_evictions=engine.cache.evictions)
        mutex_unlock(&engine.cache.mutex)
        counters.update(block_reads=load_u64(&engine.tables.block_reads),
                       block_read_bytes=load_u64(&engine.tables.block_read_bytes),
                       fingerprint_misses=load_u64(&engine.tables.fingerprint_misses),
                       open_tables=load_u32(&engine.tables.open_count), snapshots=engine.snapshot_count)
        return counters
