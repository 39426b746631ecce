"""The attached engine: it reads the owner's memtables and files in place, and has the owner run all that changes them.

Every read begins with check_usable(). Here that also compares the page (page.pxd) with what this engine has, which
takes a few loads, and catches up if they differ. So all code above reads and commits as on the owner's engine.

Nothing here runs Python code on the way of a read, since some readers rely on keeping the GIL.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.errno cimport errno
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy, memset
from posix.mman cimport munmap

from phantomdb.core._ext.storage.sharding cimport add_reads
from phantomdb.core._ext.storage.cursors cimport MAX_GAPS, DeadKeys, gaps_add, gaps_clear
from phantomdb.core._ext.storage.engine cimport DURABILITY_COMMIT, Engine, Validation, quorum_new
from phantomdb.core._ext.storage cimport (OwnedBytes, PyGILState_GetThisThreadState, PyThreadState_GetUnchecked,
                                          Sharding, guard_defer, guard_poll, note_rule)
from phantomdb.core._ext.support cimport (BUSY, CLOSED, COMMIT_UNKNOWN, CONFLICT, NO_MEMORY, NO_OFFSET, RAISED, add_u32,
                                          error_detail, fail, fail_errno, full_fence, load_u32, load_u64, monotonic_ns,
                                          mutex_destroy, mutex_init, mutex_lock, mutex_t, mutex_trylock, mutex_unlock,
                                          raise_status, store_ptr, store_u32, store_u64, sub_u32)
from phantomdb.core._ext.storage.sstable cimport HeapBuffer, heap_append, heap_free
from phantomdb.core._ext.support import keep_raised
from phantomdb.core._ext.storage.concurrency cimport (Intents, ReadSet, intents_add, intents_free, intents_lock,
                                                      intents_spill, read_set_clear, read_set_free, read_set_new)
from phantomdb.core._ext.storage.transactions cimport TransactionCore, bit_of, intents_of
from phantomdb.core._ext.storage.tree cimport View, view_release, view_retain
from phantomdb.core._ext.storage.value_log cimport value_log_remove


cdef struct BorrowedView:            # the owner keeps its files until this process has no reader of it
    View *view
    uint64_t serial
    BorrowedView *next


cdef void release_view(void *view) noexcept nogil:
    view_release(<View *> view)


cdef inline bint holds_gil() noexcept nogil:
    return PyGILState_GetThisThreadState() != NULL and PyGILState_GetThisThreadState() == PyThreadState_GetUnchecked()


cdef Request request_of(uint32_t kind, const Intents *own, const Validation *validation) noexcept nogil:
    cdef Request request
    memset(&request, 0, sizeof(Request))
    request.kind = kind
    if own != NULL:
        request.handle, request.number = <uint64_t> own, own.number
        request.flags = (LOCKS_READS if own.locks_reads else 0) | (ONLY_LOCKS if own.only_locks else 0)
    if validation != NULL:
        request.argument, request.term = validation.since, validation.term
        request.flags |= VALIDATES | (WRITTEN_KEYS if validation.written_keys else 0)
    return request


cdef int copy_intents(Channel *channel, Intents *own, uint64_t joined_flags, const char *payload,
                      size_t size) noexcept nogil:
    """Adds to the transaction's copy exactly what the owner has added, so that marks mean the same to both."""
    if channel.decoded == NULL or not read_set_clear(channel.decoded):
        read_set_free(channel.decoded)
        channel.decoded = read_set_new(NO_LIMIT, NO_LIMIT)
        if channel.decoded == NULL:
            return fail(NO_MEMORY, "intents", NULL, <uint64_t> NO_OFFSET)
    return (decode_reads(channel.decoded, channel.reads.data, channel.reads.size, joined_flags)
            or intents_add(NULL, own, channel.decoded, payload, size))


@cython.no_gc_clear
cdef class AttachedEngine(Engine):
    """An engine without a log. It is usable after attach(). The intents of its transactions are copies, and are listed
    when the owner has them."""
    # constant after attach()
    cdef const Page *page
    cdef const uint32_t *fence       # not 0: another process has opened the folder after the owner's death
    cdef bytes folder
    cdef const char *folder_path
    cdef Channels channels
    cdef object keep                 # has the owner keep an old snapshot
    # atomic
    cdef uint64_t view_number        # those of the page that it has caught up with
    cdef uint64_t gaps_number
    cdef uint64_t applied_ts
    cdef uint64_t kept_ts            # the owner keeps all that snapshots from here on see
    # guarded by view_mutex, whose holder never needs the GIL
    cdef mutex_t view_mutex
    cdef Channel *view_channel
    cdef BorrowedView *views         # the newest first
    cdef uint64_t rule_changes       # those of the owner that it has

    def __cinit__(self):
        mutex_init(&self.view_mutex)

    def __dealloc__(self):
        cdef BorrowedView *borrowed
        if self.fork_counter != NULL and self.fork_counter[0] != self.fork_stamp:
            return
        while self.views != NULL:
            borrowed, self.views = self.views, self.views.next
            view_release(borrowed.view)
            free(borrowed)
        if self.page != NULL:
            munmap(<void *> self.page, sizeof(Page))
        if self.fence != NULL:
            munmap(<void *> self.fence, sizeof(uint32_t))
        mutex_destroy(&self.view_mutex)

    def attach(self, int page, int fence, str run_folder not None, open_channel, keep):
        """`page` and `fence` are descriptors, which stay the caller's. Transactions spill into `run_folder`.
        open_channel() returns the descriptor of a new channel, and keep(timestamp) raises unless the owner keeps that
        snapshot."""
        cdef int status = 0
        self.folder, self.run_path, self.keep = self.run_path, run_folder.encode(), keep
        self.folder_path, self.run_folder.path = self.folder, self.run_path
        self.page = <const Page *> map_for_reading(page, sizeof(Page))
        self.fence = <const uint32_t *> map_for_reading(fence, sizeof(uint32_t)) if self.page != NULL else NULL
        if self.fence == NULL:
            raise_status(fail_errno(errno, "the owner's shared memory", NULL))
        self.channels = Channels(open_channel)
        status = self.channels.take(&self.view_channel)
        with nogil:
            status = status or self.catch_up()
        if status < 0:
            raise_status(status)
        self.kept_ts = self.visible_ts
        store_u32(&self.closed, 0)

    def detach(self):
        """Ends all channels, and the requests on them."""
        if self.channels is not None and not self.in_child:
            self.channels.end_all(CLOSED)
            error_detail().status = 0

    def end_process_with_link(self, bint does):
        """If it `does`, the first thread that finds this engine detached ends the process, and nothing is raised."""
        self.channels.ends_process = does

    @property
    def is_attached(self):
        return self.channels is not None and not (self.channels.has_ended or load_u32(self.fence))

    # ---------------------------------------------------------------- reading

    cdef int check_usable(self) noexcept nogil:
        cdef int status = Engine.check_usable(self)
        if status < 0:
            return status
        if load_u32(self.fence) or load_u32(&self.channels.has_ended):
            return self.channels.end_all(CLOSED)
        if (load_u64(&self.page.visible_ts) == load_u64(&self.visible_ts)
                and load_u64(&self.page.applied_ts) == load_u64(&self.applied_ts)
                and load_u64(&self.page.view_number) == load_u64(&self.view_number)
                and load_u64(&self.page.gaps_number) == load_u64(&self.gaps_number)):
            return 0
        return self.catch_up()

    cdef int catch_up(self) noexcept nogil:
        cdef uint32_t i
        cdef int status = 0
        mutex_lock(&self.view_mutex)
        cdef uint64_t visible = load_u64(&self.page.visible_ts)
        cdef uint64_t applied = load_u64(&self.page.applied_ts)
        if load_u64(&self.page.view_number) != self.view_number:
            status = self.fetch_view()
        if status == 0 and load_u64(&self.page.gaps_number) != self.gaps_number:
            self.copy_gaps()
        if status == 0:
            for i in range(self.partition_count):
                if applied > self.view.partitions[i].memtables[0].max_ts:
                    store_u64(&self.view.partitions[i].memtables[0].max_ts, applied)
            store_u64(&self.applied_ts, applied)
            store_u64(&self.visible_ts, visible)
        mutex_unlock(&self.view_mutex)
        return status

    cdef int fetch_view(self) noexcept nogil:
        cdef Channel *channel = self.view_channel
        cdef Request request = request_of(VIEW, NULL, NULL)
        cdef HeapBuffer known = HeapBuffer(NULL, 0, 0)
        cdef View *old = self.view
        cdef Head head
        cdef int status = (list_known(old, &known)
                           or self.channels.send(channel, &request, known.data, known.size, CLOSED)
                           or self.channels.receive(channel, CLOSED))
        heap_free(&known)
        if status < 0:
            return self.channels.end_all(CLOSED) if status == CLOSED else status
        cdef BorrowedView *borrowed = <BorrowedView *> malloc(sizeof(BorrowedView))
        if borrowed == NULL or build_view(self, self.folder_path, channel.body.data, channel.line.socket, &head,
                                          &borrowed.view) < 0:
            free(borrowed)
            return self.channels.end_all(CLOSED)            # descriptors may be left in the channel
        borrowed.serial, borrowed.next, self.views = channel.answer.value, self.views, borrowed
        store_u64(&self.gc_floor_ts, head.gc_floor_ts)      # before the view, whose compactions it covers
        store_ptr(<void **> &self.view, view_retain(borrowed.view))
        self.copy_rules(&head.sharding)
        store_u64(&self.view_number, head.view_number)
        guard_defer(self.guard, release_view, old, 1 << 16)
        self.drop_unread_views()
        return 0

    cdef void copy_rules(self, const Sharding *owners) noexcept nogil:
        """Notes the ids that may have a rule, as the owner's engine has while it applied their rows."""
        cdef Sharding *own = <Sharding *> self.sharding
        cdef size_t i
        if owners.rule_changes == self.rule_changes:
            return
        mutex_lock(&self.snapshot_mutex)
        for i in range(sizeof(own.ruled)):
            own.ruled[i] |= owners.ruled[i]
        note_rule(own, "", 0, owners.rules_ts)
        self.rule_changes, self.has_rules = owners.rule_changes, True
        mutex_unlock(&self.snapshot_mutex)

    cdef void drop_unread_views(self) noexcept nogil:
        cdef BorrowedView **link = &self.views
        cdef BorrowedView *borrowed
        guard_poll(self.guard)
        while link[0] != NULL:
            borrowed = link[0]
            if load_u32(&borrowed.view.references) == 1:
                link[0] = borrowed.next
                view_release(borrowed.view)
                free(borrowed)
            else:
                link = &borrowed.next

    cdef void copy_gaps(self) noexcept nogil:
        """If the owner is writing them, this engine has none until the next read."""
        cdef SharedGap gaps[MAX_GAPS]
        cdef OwnedBytes start, stop
        cdef uint64_t number = load_u64(&self.page.gaps_number), i
        cdef uint64_t count = min(load_u64(&self.page.gap_count), <uint64_t> MAX_GAPS)
        memcpy(gaps, self.page.gaps, count * sizeof(SharedGap))
        full_fence()
        gaps_clear(self.gaps)
        if number & 1 or number != load_u64(&self.page.gaps_number):
            return
        for i in range(count):
            start.data, start.size = &gaps[i].start[0], gaps[i].start_size
            stop.data, stop.size = &gaps[i].stop[0], gaps[i].stop_size
            gaps_add(self.gaps, &start, &stop, gaps[i].since)
        store_u64(&self.gaps_number, number)

    cdef void learn_gap(self, DeadKeys *dead) noexcept nogil:
        cdef Channel *channel = self.view_channel
        cdef Request request = request_of(LEARN_GAP, NULL, NULL)
        if max(dead.start.size, dead.stop.size) > GAP_KEY_BYTES or not mutex_trylock(&self.view_mutex):
            return
        request.argument = dead.snapshot
        if (heap_append(&channel.reads, dead.start.data, dead.start.size) == 0
                and self.channels.send(channel, &request, dead.stop.data, dead.stop.size, CLOSED) == 0):
            self.channels.receive(channel, CLOSED)
        channel.reads.size = 0
        mutex_unlock(&self.view_mutex)

    cdef int open_snapshot(self, uint64_t at_ts, uint64_t *ts) noexcept nogil:
        cdef int status = self.check_usable() or Engine.open_snapshot(self, at_ts, ts)
        if status == 0 and ts[0] < load_u64(&self.kept_ts) and at_ts and (status := self.keep_snapshot(ts[0])) < 0:
            self.close_snapshot(ts[0])
        # The router's timestamp may be newer than the view, and so have rules that this engine lacks.
        if status == 0 and ts[0] > load_u64(&self.visible_ts) and (status := self.check_usable()) < 0:
            self.close_snapshot(ts[0])
        return status

    cdef int keep_snapshot(self, uint64_t ts) noexcept with gil:
        try:
            self.keep(ts)
        except BaseException as error:
            keep_raised(error)
            return RAISED
        return 0

    @property
    def visible_timestamp(self):
        """The newest commit timestamp that readers see."""
        self.check_usable()
        return load_u64(&self.visible_ts)

    def needs(self):
        """(a timestamp, the open snapshots before it, the serial of the newest view, those of all views in use): what
        the owner must keep for this engine. One thread at a time may call it, and must tell the owner."""
        cdef HeapBuffer snapshots = HeapBuffer(NULL, 0, 0), serials = HeapBuffer(NULL, 0, 0)
        cdef BorrowedView *borrowed
        cdef uint64_t since
        cdef int status
        with nogil:
            status = self.check_usable()
            mutex_lock(&self.snapshot_mutex)
            since = load_u64(&self.visible_ts)
            store_u64(&self.kept_ts, since)
            status = status or heap_append(&snapshots, self.snapshots, self.snapshot_count * sizeof(uint64_t))
            mutex_unlock(&self.snapshot_mutex)
            mutex_lock(&self.view_mutex)
            self.drop_unread_views()
            borrowed = self.views
            while borrowed != NULL:
                status = status or heap_append(&serials, &borrowed.serial, sizeof(uint64_t))
                borrowed = borrowed.next
            mutex_unlock(&self.view_mutex)
        try:
            if status < 0:
                raise_status(status)
            views = numbers_of(&serials)
            return since, sorted({ts for ts in numbers_of(&snapshots) if ts < since}), views[0], views
        finally:
            heap_free(&snapshots)
            heap_free(&serials)

    def forget_value_file(self, uint64_t number):
        """Closes a value file that the owner has removed, so that its space is freed."""
        with nogil:
            value_log_remove(self.values, number)

    def read_counters(self):
        """The statistics of this process's cache and reads, by the names that EngineControl gives them."""
        return {"cache_bytes": self.cache.used, "cache_budget_bytes": self.cache.budget,
                "cache_inserts": self.cache.inserts, "cache_evictions": self.cache.evictions,
                "block_reads": self.tables.block_reads, "block_read_bytes": self.tables.block_read_bytes,
                "fingerprint_misses": self.tables.fingerprint_misses, "open_tables": self.tables.open_count}

    # ---------------------------------------------------------------- at a node of a cluster

    def enter_term(self, uint64_t term):
        """Makes it behave as its owner's replica does in this term, which is 0 unless that leads."""
        if self.quorum == NULL:
            self.quorum = quorum_new(0)
            if self.quorum == NULL:
                raise MemoryError()
        self.quorum.leads = term != 0
        store_u64(&self.quorum.term, term)

    def strict_ts(self):
        """As Replica.strict_ts(). It is 0 unless the owner's lease is of the term that this engine has entered."""
        cdef uint64_t ts = load_u64(&self.page.visible_ts)
        full_fence()
        cdef bint has_lease = monotonic_ns() < load_u64(&self.page.lease_until_ns)
        has_lease = has_lease and self.quorum != NULL and load_u64(&self.page.term) == load_u64(&self.quorum.term)
        return ts if has_lease else 0

    def now(self):
        """The owner's replica is complete up to this timestamp."""
        return load_u64(&self.page.now_ts)

    # ---------------------------------------------------------------- what the owner runs

    cdef int ask(self, Request *request, Intents *own, const ReadSet *reads, const char *data, size_t size,
                 Answer *answer) noexcept nogil:
        cdef int lost = COMMIT_UNKNOWN if request.kind == COMMIT or request.kind == FINISH_COMMIT else CLOSED
        cdef Channel *channel
        # close() waits for the commits that have begun
        cdef int status = (0 if request.kind == FINISH_COMMIT else Engine.check_usable(self)) or self.channels.take(
            &channel)
        cdef bint is_stale
        if status < 0:
            return self.channels.end_all(lost) if request.kind == FINISH_COMMIT else status
        if request.kind == VALIDATE_AND_LOCK or request.kind == ADD_INTENTS:
            intents_spill(NULL, own, &self.commit_mutex, &self.run_folder, self.memtable_bytes)
        if reads != NULL:
            request.joined_flags, status = reads.joined_flags, add_reads(&channel.reads, reads, True)
        if own != NULL:
            own.is_listed = True
        status = (status or self.channels.send(channel, request, data, size, lost)
                  or self.channels.receive(channel, lost))
        answer[0] = channel.answer
        if request.kind == VALIDATE_AND_LOCK or request.kind == ADD_INTENTS:
            is_stale = status == CONFLICT and own.locks_reads and error_detail().offset == <uint64_t> NO_OFFSET
            if status == 0 or is_stale:
                status = copy_intents(channel, own, request.joined_flags, data, size) or status
        self.channels.give_back(channel)
        return status

    cdef int commit(self, const char *payload, size_t size, Validation *validation, bint may_wait,
                    uint64_t *commit_ts, uint64_t *end_lsn) noexcept nogil:
        cdef Intents *own = validation.own if validation != NULL else NULL
        cdef Request request = request_of(COMMIT, own, validation)
        cdef Answer answer
        if not may_wait and holds_gil():                    # it comes again without, and then one request does all
            return BUSY
        if not may_wait and self.quorum != NULL:            # each commit has an outcome of its own there
            return BUSY
        request.flags |= MAY_WAIT if may_wait else 0
        add_u32(&self.finishing, 1)
        cdef int status = self.ask(&request, own, validation.reads if validation != NULL else NULL, payload, size,
                                   &answer)
        if status < 0 or self.durability != DURABILITY_COMMIT:
            sub_u32(&self.finishing, 1)
        if status < 0:
            return status
        commit_ts[0], end_lsn[0] = answer.value, answer.end_lsn
        if own != NULL:
            own.is_listed = False                           # the owner releases them when the commit is visible
        return 0

    cdef int finish_commit(self, uint64_t commit_ts, uint64_t end_lsn) noexcept nogil:
        cdef Request request = request_of(FINISH_COMMIT, NULL, NULL)
        cdef Answer answer
        cdef int status = self.ask(&request, NULL, NULL, NULL, 0, &answer) if end_lsn else 0
        sub_u32(&self.finishing, 1)
        return status

    cdef int validate_and_lock(self, Validation *validation, const char *payload, size_t size,
                               bint may_wait) noexcept nogil:
        if not may_wait:                                    # for the owner's answer
            return BUSY
        cdef Request request = request_of(VALIDATE_AND_LOCK, validation.own, validation)
        cdef Answer answer
        return self.ask(&request, validation.own, validation.reads, payload, size, &answer)

    cdef int check_writes(self, Validation *validation, const char *payload, size_t size) noexcept nogil:
        cdef Request request = request_of(CHECK_WRITES, validation.own, validation)
        cdef Answer answer
        return self.ask(&request, validation.own, validation.reads, payload, size, &answer)

    cdef int add_intents(self, Intents *own, const ReadSet *reads, const char *payload, size_t size) noexcept nogil:
        cdef Request request = request_of(ADD_INTENTS, own, NULL)
        cdef Answer answer
        return self.ask(&request, own, reads, payload, size, &answer)

    cdef bint release_at_once(self, Intents *intents) noexcept nogil:
        return False                                        # the owner has to be told

    cdef void release(self, Intents *intents) noexcept nogil:
        cdef Request request = request_of(RELEASE, intents, NULL)
        cdef Answer answer
        if (intents.is_listed and Engine.check_usable(self) == 0
                and self.ask(&request, NULL, NULL, NULL, 0, &answer) < 0 and not load_u32(&self.closed)):
            self.channels.end_all(CLOSED)                   # the other way to have them released
        intents_free(intents)

    cdef int ask_about_key(self, Request *request, Intents *own, bytes key, Answer *answer) noexcept:
        cdef const char *data = key
        cdef size_t size = len(key)
        with nogil:
            return self.ask(request, own, NULL, data, size, answer)

    def holder(self, bytes key not None, uint64_t other_than=0):
        """The number of an open transaction at "read committed" that holds an internal key; 0: none does."""
        cdef Request request = request_of(HOLDER, NULL, NULL)
        cdef Answer answer
        request.number = other_than
        if self.has_router and (found := self.routing.holder(key, other_than)) is not None:
            return found
        cdef int status = self.ask_about_key(&request, NULL, key, &answer)
        return raise_status(status) if status < 0 else answer.value

    def lock_key(self, TransactionCore core not None, uint64_t number, bytes key not None, int row_mode):
        """As row_locks.lock_key()."""
        cdef Intents *own = intents_of(core, number)
        cdef Request request = request_of(LOCK_KEY, own, NULL)
        cdef Answer answer
        request.argument = bit_of(row_mode)
        cdef int status = (self.ask_about_key(&request, own, key, &answer)
                           or intents_lock(NULL, own, key, len(key), <uint32_t> request.argument))
        if status == CONFLICT:
            error_detail().status = 0
            return error_detail().offset
        return raise_status(status) if status < 0 else 0

    def watch(self, uint64_t number):
        """Asks for a notice when a transaction's intents end. True: it will come. None: they have ended. False: the
        caller must wait in the lock table."""
        cdef Request request = request_of(WATCH, NULL, NULL)
        cdef Answer answer
        request.number = number
        if self.ask_about_key(&request, NULL, b"", &answer) < 0:
            return False
        return None if answer.value == HAS_ENDED else answer.value == IS_WATCHED

    def call(self, bytes body not None, check=None, on_stop=None):
        """Returns what the owner's Python code answers. check() is called now and then while that takes long, and
        on_stop() gets what it raises, which may come from a signal's handler. If that raises, the answer is dropped."""
        cdef Request request = request_of(CALL, NULL, NULL)
        cdef const char *data = body
        cdef size_t size = len(body)
        cdef bint is_checked = check is not None, has_answer = False
        cdef Channel *channel
        cdef int status = Engine.check_usable(self) or self.channels.take(&channel)
        if status < 0:
            raise_status(status)
        try:
            with nogil:
                status = self.channels.send(channel, &request, data, size, CLOSED)
                while status == 0 and not line_await(&channel.line):
                    if is_checked:
                        with gil:
                            try:
                                check()
                            except BaseException as stop:
                                on_stop(stop)
                status, has_answer = status or self.channels.take_answer(channel, CLOSED), True
            if status < 0:
                raise_status(status)
            return PyBytes_FromStringAndSize(channel.body.data, channel.body.size)
        finally:
            if not has_answer:
                self.channels.drop(channel)
            else:
                self.channels.give_back(channel)


cdef list numbers_of(const HeapBuffer *buffer):
    return [(<const uint64_t *> buffer.data)[i] for i in range(buffer.size // sizeof(uint64_t))]


def intents_state(TransactionCore core not None, uint64_t number=0):
    """(handle, number, locks_reads, only_locks) of the intents that the owner has for the transaction, or all 0. With a
    `number`, the owner is about to have some."""
    cdef Intents *own = intents_of(core, number) if number else core.intents
    if own == NULL or not (number or own.is_listed):
        return 0, 0, False, False
    own.is_listed = True
    return <uint64_t> own, own.number, own.locks_reads, own.only_locks


def reads_state(TransactionCore core not None):
    """(whether the transaction validates its reads and not its writes, the flags of reads that have become ranges)"""
    return core.tracks_reads, core.reads.joined_flags
