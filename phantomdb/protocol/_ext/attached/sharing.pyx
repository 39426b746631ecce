"""The owner's engine (sharing.pxd).

A commit must become visible in all processes at one moment. That moment is the store into the page: workers read the
page before each read, and so does this engine, in check_usable(), in case the committing thread has not got further.
"""
from libc.errno cimport errno
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcmp, memcpy
from posix.mman cimport munmap
from posix.unistd cimport close

from phantomdb.core._ext.storage.cursors cimport KEY_SLACK_BYTES, DeadKeys, Gap, gaps_clear
from phantomdb.core._ext.storage.engine cimport DURABILITY_COMMIT, WORK_FLUSH
from phantomdb.core._ext.storage.log cimport log_current_segment, log_wait_durable
from phantomdb.core._ext.storage.memtable cimport (MEMTABLE_MAX_HEIGHT, arena_adopt, arena_unmap, memtable_new,
                                                   memtable_order, memtable_release, node_at)
from phantomdb.core._ext.support cimport (NO_MEMORY, NO_OFFSET, add_u32, add_u64, error_detail, fail, fail_errno,
                                          load_u64, mutex_destroy, mutex_init, mutex_lock, mutex_trylock, mutex_unlock,
                                          raise_status, store_ptr, store_u64)
from phantomdb.core._ext.storage.replicas cimport Replica
from phantomdb.core._ext.storage cimport Sharding
from phantomdb.core._ext.storage.tree cimport view_release, view_with_memtable


cdef void move_arena(Memtable *memtable, char *arena) noexcept nogil:
    if memtable.map_bytes:
        arena_unmap(memtable.arena, memtable.map_bytes, memtable.used)
    else:
        free(memtable.arena)
    memtable.arena, memtable.slots, memtable.map_bytes = arena, <uint64_t *> arena, memtable.capacity + KEY_SLACK_BYTES
    arena_adopt(memtable.map_bytes)


cdef bint is_in_view(const View *view, const Memtable *memtable) noexcept nogil:
    cdef uint32_t i, j
    for i in range(view.partition_count):
        for j in range(view.partitions[i].memtable_count):
            if view.partitions[i].memtables[j] == memtable:
                return True
    return False


cdef bint is_listed(const SharedMemtable *shared, const Memtable *memtable) noexcept nogil:
    while shared != NULL and shared.memtable != memtable:
        shared = shared.next
    return shared != NULL


cdef inline bint is_shareable(const Gap *gap) noexcept nogil:
    return max(gap.start_size, gap.stop_size) <= <uint32_t> GAP_KEY_BYTES


cdef inline bint is_same(const Gap *gap, const SharedGap *shared) noexcept nogil:
    return (gap.since == shared.since and gap.start_size == shared.start_size and gap.stop_size == shared.stop_size
            and memcmp(gap.keys, shared.start, gap.start_size) == 0
            and memcmp(gap.keys + gap.start_size, shared.stop, gap.stop_size) == 0)


cdef class SharingEngine(Engine):
    """An engine that other processes can read once share() is called. Until then it is an ordinary one."""

    def __cinit__(self):
        self.page_descriptor = -1
        mutex_init(&self.sharing_mutex)

    def __dealloc__(self):
        cdef SharedMemtable *shared
        while self.shared != NULL:
            shared, self.shared = self.shared, self.shared.next
            close(shared.descriptor)
            free(shared)
        if self.page != NULL:
            munmap(self.page, sizeof(Page))
            close(self.page_descriptor)
        mutex_destroy(&self.sharing_mutex)

    def share(self, Replica replica=None):
        """Continues in shared memtables. Workers can attach once the present ones are flushed.

        A `replica` cannot flush without a majority. Its memtables are moved instead, so no other thread may use the
        engine yet. From then on it keeps all versions, until its cluster tells it a horizon."""
        cdef Page *page
        cdef uint32_t i
        cdef int status = self.check_usable()
        with nogil:
            mutex_lock(&self.commit_mutex)
            if status == 0 and self.page == NULL:
                page = <Page *> share_memory(sizeof(Page), &self.page_descriptor)
                if page == NULL:
                    status = fail_errno(errno, "shared memory", NULL)
                else:
                    page.view_number = 1
                    store_ptr(<void **> &self.page, page)
                    self.publish_gaps()
            if replica is None:
                for i in range(self.partition_count):
                    status = status or self._rotate(i, self.memtable_bytes)
            elif status == 0:
                status = self.share_memtables(self.view, NULL)
                replica.lease_until_ns, self.page.applied_ts = &self.page.lease_until_ns, self.last_ts
                (<Sharding *> self.sharding).kept_ts = self.visible_ts
                add_u32(&self.watchers, 1)                  # so that each commit comes to wake()
            mutex_unlock(&self.commit_mutex)
        if status < 0:
            raise_status(status)

    @property
    def term(self):
        """Counts this node's elections; 0 while it follows, and if it stands alone."""
        return load_u64(&self.quorum.term) if self.quorum != NULL else 0

    def publish_now(self, uint64_t timestamp):
        """Lets the workers' snapshots begin at a timestamp up to which this replica is complete."""
        if self.page != NULL:
            raise_u64(&self.page.now_ts, timestamp)

    def keep_versions(self, uint64_t since):
        """Keeps compactions from dropping what any snapshot from this timestamp on sees. 0 ends that."""
        with nogil:
            mutex_lock(&self.snapshot_mutex)
            (<Sharding *> self.sharding).kept_ts = since
            mutex_unlock(&self.snapshot_mutex)

    def publish(self):
        """Brings the page up to date, and makes each worker ask for the view before its next read."""
        if self.page != NULL:
            raise_u64(&self.page.visible_ts, load_u64(&self.visible_ts))
            add_u64(&self.page.view_number, 1)

    # ---------------------------------------------------------------- memtables and views

    cdef int share_memtable(self, Memtable *memtable) noexcept nogil:
        """Moves a memtable that no other thread knows yet into shared memory."""
        cdef SharedMemtable *shared = <SharedMemtable *> malloc(sizeof(SharedMemtable))
        if shared == NULL:
            return fail(NO_MEMORY, "memtable", NULL, <uint64_t> NO_OFFSET)
        cdef char *arena = <char *> share_memory(memtable.capacity + KEY_SLACK_BYTES, &shared.descriptor)
        if arena == NULL:
            fail_errno(errno, "shared memory for a memtable", NULL)
            free(shared)
            return error_detail().status
        if memtable.entry_count:
            memtable_order(memtable)
            memcpy(arena, memtable.arena, memtable.used)
        node_at(arena, memtable.head).shape = MEMTABLE_MAX_HEIGHT
        move_arena(memtable, arena)
        mutex_lock(&self.sharing_mutex)
        self.last_serial += 1
        shared.memtable, shared.serial, shared.next, self.shared = memtable, self.last_serial, self.shared, shared
        mutex_unlock(&self.sharing_mutex)
        return 0

    cdef int share_memtables(self, const View *view, const View *known) noexcept nogil:
        """Commit lock held. Shares the memtables of a view, except those in `known` and those that are shared."""
        cdef Memtable *memtable
        cdef uint32_t i, j
        cdef int status = 0
        for i in range(view.partition_count):
            for j in range(view.partitions[i].memtable_count):
                memtable = view.partitions[i].memtables[j]
                if not (is_listed(self.shared, memtable) or (known != NULL and is_in_view(known, memtable))):
                    status = status or self.share_memtable(memtable)
        return status

    cdef int _rotate(self, uint32_t partition, uint64_t capacity) noexcept nogil:
        if self.page == NULL:
            return Engine._rotate(self, partition, capacity)
        cdef Memtable *fresh = memtable_new(capacity)
        cdef View *view = view_with_memtable(self.view, partition, fresh) if fresh != NULL else NULL
        memtable_release(fresh)                             # the view holds it now
        if view == NULL:
            return fail(NO_MEMORY, "memtable", NULL, <uint64_t> NO_OFFSET)
        fresh.first_value_file, fresh.first_log_segment = <uint64_t> -1, log_current_segment(self.log)
        cdef int status = self.share_memtable(fresh)
        if status < 0:
            view_release(view)
            return status
        self._replace_view(view)
        self.wake(WORK_FLUSH)
        return 0

    cdef void _replace_view(self, View *view) noexcept nogil:
        cdef SharedMemtable **link = &self.shared
        cdef SharedMemtable *shared
        if self.page == NULL:
            Engine._replace_view(self, view)
            return
        # A cut of the log brings copies. If one cannot be shared, the workers' reads fail until it is flushed.
        if self.quorum != NULL and self.share_memtables(view, self.view) < 0:
            error_detail().status = 0
        if self.frozen:                                     # the tables of an ingest may have keys in the gaps
            gaps_clear(self.gaps)
            self.publish_gaps()
        mutex_lock(&self.sharing_mutex)
        while link[0] != NULL:
            shared = link[0]
            if is_in_view(view, shared.memtable):
                link = &shared.next
            else:
                link[0] = shared.next
                close(shared.descriptor)
                free(shared)
        Engine._replace_view(self, view)
        add_u64(&self.page.view_number, 1)
        mutex_unlock(&self.sharing_mutex)

    # ---------------------------------------------------------------- what is visible

    cdef int _apply(self, const char *payload, size_t size, uint64_t ts) noexcept nogil:
        if self.page == NULL:
            return Engine._apply(self, payload, size, ts)
        cdef Memtable *first = self.view.partitions[0].memtables[0]         # each partition gets each range delete
        cdef uint32_t tombstone_count = first.tombstone_count
        cdef uint64_t rule_changes = (<Sharding *> self.sharding).rule_changes
        cdef int status = Engine._apply(self, payload, size, ts)
        cdef uint32_t i
        for i in range(self.partition_count):               # the workers' cursors cannot: they may only read
            memtable_order(self.view.partitions[i].memtables[0])
        if first.tombstone_count != tombstone_count or (<Sharding *> self.sharding).rule_changes != rule_changes:
            add_u64(&self.page.view_number, 1)
        if self.gaps.count or self.page.gap_count:
            self.publish_gaps()
        store_u64(&self.page.applied_ts, ts)
        if status == 0 and self.durability != DURABILITY_COMMIT:
            raise_u64(&self.page.visible_ts, ts)
        return status

    cdef int finish_commit(self, uint64_t commit_ts, uint64_t end_lsn) noexcept nogil:
        cdef int status
        if self.page != NULL and self.quorum == NULL and log_wait_durable(self.log, end_lsn) == 0:
            raise_u64(&self.page.visible_ts, commit_ts)
        status = Engine.finish_commit(self, commit_ts, end_lsn)
        if status == 0 and self.page != NULL:               # sharing may have begun meanwhile
            raise_u64(&self.page.visible_ts, commit_ts)
        return status

    cdef void wake(self, uint32_t flags) noexcept nogil:
        if self.page != NULL:                               # an ingest ends so, and a replica's commit
            raise_u64(&self.page.visible_ts, load_u64(&self.visible_ts))
            if self.quorum != NULL:
                raise_u64(&self.page.term, load_u64(&self.quorum.term))
        Engine.wake(self, flags)

    cdef int check_usable(self) noexcept nogil:
        cdef int status = Engine.check_usable(self)
        if self.page != NULL and status == 0:
            self.adopt_visible()
        return status

    cdef int open_snapshot(self, uint64_t at_ts, uint64_t *ts) noexcept nogil:
        if self.page != NULL:
            self.adopt_visible()
        return Engine.open_snapshot(self, at_ts, ts)

    cdef void adopt_visible(self) noexcept nogil:
        cdef uint64_t published = load_u64(&self.page.visible_ts)
        if published > load_u64(&self.visible_ts):
            mutex_lock(&self.snapshot_mutex)
            raise_u64(&self.visible_ts, published)
            mutex_unlock(&self.snapshot_mutex)

    # ---------------------------------------------------------------- gaps

    cdef void learn_gap(self, DeadKeys *dead) noexcept nogil:
        Engine.learn_gap(self, dead)
        if self.page != NULL and mutex_trylock(&self.commit_mutex):         # else the next commit publishes it
            self.publish_gaps()
            mutex_unlock(&self.commit_mutex)

    cdef void publish_gaps(self) noexcept nogil:
        """Commit lock held. Copies the gaps into the page if they differ."""
        cdef Page *page = self.page
        cdef const Gap *gap
        cdef SharedGap *shared
        cdef uint32_t i, count = 0
        cdef bint differs = False
        for i in range(self.gaps.count):
            if is_shareable(&self.gaps.gaps[i]):
                differs = differs or not is_same(&self.gaps.gaps[i], &page.gaps[count])
                count += 1
        if not differs and count == page.gap_count:
            return
        add_u64(&page.gaps_number, 1)
        store_u64(&page.gap_count, count)
        shared = page.gaps
        for i in range(self.gaps.count):
            gap = &self.gaps.gaps[i]
            if is_shareable(gap):
                shared.since, shared.start_size, shared.stop_size = gap.since, gap.start_size, gap.stop_size
                memcpy(shared.start, gap.keys, gap.start_size)
                memcpy(shared.stop, gap.keys + gap.start_size, gap.stop_size)
                shared += 1
        add_u64(&page.gaps_number, 1)
