"""The commit service: the owner runs its engine's methods for the workers, without the GIL.

Each channel has a thread, which waits in serve(). A worker sends reads and writes, never pointers: what it sends is
checked as the entries of another node are, so a faulty worker can commit wrong rows, as any client can, but no more.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy, memset
from posix.unistd cimport close

from phantomdb.core._ext.storage cimport LATE_PREFIX, RULES_PREFIX, Operation, key_hash, operation_get, prefix_of_hash
from phantomdb.core._ext.storage.cursors cimport DeadKeys
from phantomdb.core._ext.storage.engine cimport DURABILITY_COMMIT, Validation, refuse_growing_batch
from phantomdb.core._ext.codec cimport MAX_VALUE_BYTES, PREFIX_BYTES
from phantomdb.core._ext.support cimport (BUSY, CLOSED, COMMIT_UNKNOWN, IO_ERROR, NO_MEMORY, NO_OFFSET, ErrorDetail,
                                          add_u32, error_detail, fail, load_u32, load_u64, mutex_destroy, mutex_init,
                                          mutex_lock, mutex_t, mutex_unlock, raise_status, store_u32, sub_u32)
from phantomdb.core._ext.storage.replicas cimport ENTRY_HEADER_BYTES, entry_localise
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_POINTER, KIND_RANGE_DELETE, HeapBuffer, heap_append,
                                                  heap_free, heap_reserve)
from phantomdb.core._ext.storage.concurrency cimport (Intents, ReadSet, intents_holder, intents_lock, read_set_clear,
                                                      read_set_free, read_set_new, write_set_add, write_set_mark)
from phantomdb.core._ext.storage.transactions cimport TransactionCore
from phantomdb.core._ext.storage.tree cimport View, view_release
from phantomdb.core._ext.storage.value_log cimport value_log_sync

cdef list io_observers               # a C variable, which the import sets
from phantomdb.core._ext.support import io_observers

cdef enum:
    IDLE_BYTES = 65536               # of a channel's buffers between two requests
    BUSY_TRIES = 3                   # of a commit that must not wait, but may queue for the commit lock

cdef size_t NO_LIMIT = <size_t> 1 << 40
cdef uint64_t PART_BYTES_MAX = <uint64_t> 1 << 36           # of reads, and of data

cdef struct LentView:                # the worker may read its files
    View *view
    uint64_t serial
    LentView *next

cdef struct ServedChannel:
    line_t line
    Request request
    const char *data                 # of the request
    HeapBuffer received
    ReadSet *reads
    Answer answer
    HeapBuffer body                      # of the answer
    HeapBuffer descriptors               # (int) that follow it


cdef int no_memory_to_serve() noexcept nogil:
    return fail(NO_MEMORY, "a worker's request", NULL, <uint64_t> NO_OFFSET)


cdef int check_writes(SharingEngine engine, const char *p, size_t size, bint is_commit) noexcept nogil:
    """1: some values belong into the value log."""
    cdef const char *end = p + size
    cdef Operation write
    cdef int has_large = 0
    while p != end:
        p = operation_get(p, end, &write)
        if (p == NULL or write.kind == KIND_POINTER or not is_key_size(write.key_size)
                or write.value_size > MAX_VALUE_BYTES or (write.kind == KIND_DELETE and write.value_size)
                or (write.key[0] == <char> RULES_PREFIX and engine.quorum == NULL)
                or write.key[0] == <char> LATE_PREFIX):
            return malformed()
        if write.kind == KIND_RANGE_DELETE:
            if write.hash_prefix or not is_key_size(write.value_size):
                return malformed()
        elif is_commit and engine.partition_count > 1 and write.hash_prefix != prefix_of_hash(
                key_hash(write.key + PREFIX_BYTES, write.key_size - PREFIX_BYTES)):
            return malformed()
        elif write.value_size > engine.value_threshold:
            has_large = 1
    return has_large


cdef bint receive(ServedChannel *channel) noexcept nogil:
    """False: the channel has ended, or makes no sense any more."""
    cdef HeapBuffer *received = &channel.received
    cdef size_t size
    received.size = 0
    if heap_reserve(received, IDLE_BYTES) < 0:
        return False
    received.size = line_receive(&channel.line, received.data, sizeof(Request), received.capacity)
    if received.size == 0:
        return False
    memcpy(&channel.request, received.data, sizeof(Request))
    if max(channel.request.reads_size, channel.request.data_size) > PART_BYTES_MAX:
        return False
    size = sizeof(Request) + channel.request.reads_size + channel.request.data_size
    if received.size > size or heap_reserve(received, size - received.size + 8) < 0:      # keys are read in words
        return False
    channel.data = received.data + sizeof(Request) + channel.request.reads_size
    size -= received.size
    return size == 0 or line_receive(&channel.line, received.data + received.size, size, size) != 0


cdef void report_io_error() noexcept with gil:
    """The worker raises the error, but this process answers for the disk, at /ready and in the log."""
    cdef ErrorDetail *detail = error_detail()
    message, path = detail.message.decode("utf-8", "replace"), detail.path.decode("utf-8", "replace")
    for observe in io_observers:
        observe(message, path or None, detail.errno_value or None)


cdef bint answer(ServedChannel *channel, int status) noexcept nogil:
    cdef const int *descriptors = <const int *> channel.descriptors.data
    cdef const void *body = channel.body.data
    cdef size_t i
    cdef bint is_sent
    channel.answer.status, channel.answer.body_size = status, channel.body.size
    if status == IO_ERROR:
        report_io_error()
    if status < 0:
        body, channel.answer.body_size = error_detail(), sizeof(ErrorDetail)
    is_sent = line_send(&channel.line, &channel.answer, sizeof(Answer), body, channel.answer.body_size, NULL, 0)
    for i in range(channel.descriptors.size // sizeof(int)):
        is_sent = is_sent and (status < 0 or send_descriptor(channel.line.socket, descriptors[i]))
        close(descriptors[i])
    error_detail().status = 0
    channel.body.size = channel.descriptors.size = 0
    if channel.body.capacity > IDLE_BYTES:
        heap_free(&channel.body)
    if channel.received.capacity > 2 * IDLE_BYTES:
        heap_free(&channel.received)
    return is_sent


@cython.final
@cython.no_gc_clear
cdef class Attachment:
    """What the owner's engine holds for one worker. `notices` is the socket that tells it the ends of transactions, and
    `on_call` answers its calls."""
    cdef SharingEngine engine
    cdef Holders holders
    cdef uint64_t worker
    cdef int notices
    cdef object on_call
    cdef uint32_t is_stopped         # atomic
    cdef mutex_t mutex               # guards the fields below
    cdef LentView *views
    cdef uint64_t last_serial
    cdef uint64_t newest_ts          # of its commits that may not be on disk yet, as the next
    cdef uint64_t newest_lsn

    def __cinit__(self, SharingEngine engine not None, Holders holders not None, uint64_t worker, int notices, on_call):
        self.engine, self.holders, self.worker, self.notices, self.on_call = engine, holders, worker, notices, on_call
        mutex_init(&self.mutex)

    def __dealloc__(self):
        mutex_destroy(&self.mutex)

    def serve(self, int socket):
        """Answers the requests of one channel until it ends."""
        cdef ServedChannel channel
        cdef bint is_open
        memset(&channel, 0, sizeof(ServedChannel))
        with nogil:
            is_open = line_accept(&channel.line, socket)
            while is_open and not load_u32(&self.is_stopped):
                if line_await(&channel.line):
                    is_open = receive(&channel) and answer(&channel, self.run(&channel))
            line_end(&channel.line)
            line_free(&channel.line)
        heap_free(&channel.received)
        heap_free(&channel.body)
        heap_free(&channel.descriptors)
        read_set_free(channel.reads)

    def stop(self):
        """Has each serve() return soon, after the request that it runs."""
        store_u32(&self.is_stopped, 1)

    def close(self):
        """Call it when all its channels have ended. Finishes the worker's commits, and releases all that it held."""
        with nogil:
            self.finish()
            self.holders.end_worker(self.worker, self.notices)
        self.release_views(self.last_serial, ())
        self.on_call = None

    def release_views(self, uint64_t newest, kept):
        """Releases the views that the worker got up to this serial, except those in `kept`. Returns how many."""
        cdef LentView **link = &self.views
        cdef LentView *lent
        cdef LentView *unused = NULL
        cdef size_t count = 0
        cdef frozenset serials = frozenset(kept)
        mutex_lock(&self.mutex)
        while link[0] != NULL:
            lent = link[0]
            if lent.serial <= newest and lent.serial not in serials:
                link[0], lent.next, unused = lent.next, unused, lent
            else:
                link = &lent.next
        mutex_unlock(&self.mutex)
        with nogil:
            while unused != NULL:
                lent, unused, count = unused, unused.next, count + 1
                view_release(lent.view)
                free(lent)
        return count

    def with_intents(self, TransactionCore core not None, uint64_t handle, uint64_t number, bint locks_reads,
                     bint only_locks, function, bint ends=False):
        """Returns function(core), while the owner's transaction `core` has the intents of a worker's. With `ends`
        they are released if the function returns."""
        cdef Request request
        cdef Holder *holder
        if handle == 0:
            return function(core)
        memset(&request, 0, sizeof(Request))
        request.handle, request.number = handle, number
        holder = self.holders.use(self.worker, &request, True)
        if holder == NULL:
            raise MemoryError()
        holder.intents.locks_reads, holder.intents.only_locks, core.intents = locks_reads, only_locks, holder.intents
        core.validated_mark, core.validated_bytes = write_set_mark(core.writes), core.writes.payload_size
        try:
            return function(core)
        except BaseException:
            ends = False
            raise
        finally:
            core.intents = NULL
            with nogil:
                self.holders.renumber(holder)
                if ends:
                    self.holders.end(holder, 0)
                else:
                    self.holders.done(holder)

    # ---------------------------------------------------------------- requests

    cdef int run(self, ServedChannel *channel) noexcept nogil:
        cdef const Request *request = &channel.request
        cdef Holder *holder = NULL
        cdef int status
        channel.answer.value = channel.answer.end_lsn = 0
        if request.kind == CALL:
            return self.call(channel)
        if request.kind == VIEW:
            return self.lend_view(channel)
        if request.kind == FINISH_COMMIT:
            return self.finish()
        if request.kind == WATCH:
            channel.answer.value = self.holders.watch(request.number, self.notices)
            return 0
        if request.kind == LEARN_GAP:
            return self.learn_gap(channel)
        if request.kind == HOLDER:
            return self.find_holder(channel)
        if request.handle:
            holder = self.holders.use(self.worker, request, request.kind != RELEASE)
            if holder == NULL:
                return 0 if request.kind == RELEASE else no_memory_to_serve()
        elif request.kind != COMMIT and request.kind != CHECK_WRITES:
            return malformed()
        status = 0 if request.kind == RELEASE else self.run_with(channel, holder.intents if holder != NULL else NULL)
        if holder == NULL:
            pass
        elif request.kind == RELEASE or (request.kind == COMMIT and status == 0):
            self.holders.end(holder, channel.answer.value if channel.answer.end_lsn else 0)
        else:
            self.holders.done(holder)
        return status

    cdef int run_with(self, ServedChannel *channel, Intents *own) noexcept nogil:
        """The requests of a transaction."""
        cdef const Request *request = &channel.request
        cdef Validation validation
        cdef int status, has_large
        if request.kind == LOCK_KEY:
            return self.lock_key(channel, own)
        has_large = check_writes(self.engine, channel.data, request.data_size, request.kind == COMMIT)
        if has_large < 0:
            return has_large
        if channel.reads == NULL or not read_set_clear(channel.reads):
            read_set_free(channel.reads)
            channel.reads = read_set_new(NO_LIMIT, NO_LIMIT)
            if channel.reads == NULL:
                return no_memory_to_serve()
        status = decode_reads(channel.reads, channel.data - request.reads_size, request.reads_size,
                              request.joined_flags)
        if status < 0:
            return status
        validation = Validation(request.argument, channel.reads, (request.flags & WRITTEN_KEYS) != 0, own, request.term)
        if request.kind == COMMIT:
            return self.commit(channel, &validation if request.flags & VALIDATES else NULL, has_large)
        if request.kind == VALIDATE_AND_LOCK:
            return self.engine.validate_and_lock(&validation, channel.data, request.data_size, True)
        if request.kind == CHECK_WRITES:
            return self.engine.check_writes(&validation, channel.data, request.data_size)
        if request.kind == ADD_INTENTS:
            return self.engine.add_intents(own, channel.reads, channel.data, request.data_size)
        return malformed()

    cdef int commit(self, ServedChannel *channel, Validation *validation, bint has_large) noexcept nogil:
        cdef bint may_wait = (channel.request.flags & MAY_WAIT) != 0, has_values = False
        cdef const char *payload = channel.data
        cdef size_t size = channel.request.data_size
        cdef HeapBuffer stored = HeapBuffer(NULL, 0, 0)
        cdef uint64_t ts = 0, end_lsn = 0
        cdef uint32_t turn = 0
        cdef int status = 0
        if size == 0 or (self.engine.quorum != NULL and not may_wait):
            return malformed()
        if has_large:
            if not may_wait:
                return BUSY
            turn = self.engine.begin_values()
            status = (refuse_growing_batch(self.engine, payload, size)
                      or entry_localise(self.engine, 0, payload, size, &stored, &has_values))
            if status == 0 and self.engine.durability == DURABILITY_COMMIT:
                status = value_log_sync(self.engine.values)
            payload, size = stored.data + ENTRY_HEADER_BYTES, stored.size - ENTRY_HEADER_BYTES
        status = status or self.log_writes(payload, size, validation, may_wait, &ts, &end_lsn)
        self.engine.end_values(turn)
        heap_free(&stored)
        channel.answer.value = ts
        if status < 0 or self.engine.durability != DURABILITY_COMMIT:
            return status
        if may_wait:
            return self.engine.finish_commit(ts, end_lsn)
        sub_u32(&self.engine.finishing, 1)                  # the worker may never come back for it
        channel.answer.end_lsn = end_lsn
        mutex_lock(&self.mutex)
        if ts > self.newest_ts:
            self.newest_ts, self.newest_lsn = ts, end_lsn
        mutex_unlock(&self.mutex)
        return 0

    cdef int log_writes(self, const char *payload, size_t size, Validation *validation, bint may_wait, uint64_t *ts,
                        uint64_t *end_lsn) noexcept nogil:
        cdef int status = BUSY, i
        if may_wait:
            self.engine.pay_delay()
        for i in range(BUSY_TRIES):
            status = self.engine.commit(payload, size, validation, may_wait, ts, end_lsn)
            if status != BUSY:
                break
            mutex_lock(&self.engine.commit_mutex)           # mostly another worker's request has it, briefly
            mutex_unlock(&self.engine.commit_mutex)
        return status

    cdef int finish(self) noexcept nogil:
        """Makes all its commits durable and visible, and releases their intents."""
        cdef int status = 0
        mutex_lock(&self.mutex)
        cdef uint64_t ts = self.newest_ts, end_lsn = self.newest_lsn
        mutex_unlock(&self.mutex)
        if ts > load_u64(&self.engine.visible_ts):
            add_u32(&self.engine.finishing, 1)              # first, so that the log stays open
            status = self.engine.check_usable()
            if status < 0:
                sub_u32(&self.engine.finishing, 1)
                return fail(COMMIT_UNKNOWN, "the database was closed during the commit", NULL, <uint64_t> NO_OFFSET)
            status = self.engine.finish_commit(ts, end_lsn)
        self.holders.end_visible()
        return status

    cdef int lock_key(self, ServedChannel *channel, Intents *own) noexcept nogil:
        cdef uint64_t mode = channel.request.argument
        cdef int status
        if not is_key_size(channel.request.data_size) or mode not in (1, 2, 4, 8):
            return malformed()
        mutex_lock(&self.engine.commit_mutex)
        if not own.is_listed:
            own.next, own.is_listed, self.engine.intents = self.engine.intents, True, own
        status = intents_lock(self.engine.intents, own, channel.data, channel.request.data_size, <uint32_t> mode)
        mutex_unlock(&self.engine.commit_mutex)
        return status

    cdef int find_holder(self, ServedChannel *channel) noexcept nogil:
        mutex_lock(&self.engine.commit_mutex)
        cdef const Intents *own = self.engine.intents
        while own != NULL and own.number != channel.request.number:
            own = own.next
        channel.answer.value = intents_holder(self.engine.intents, own, channel.data, channel.request.data_size)
        mutex_unlock(&self.engine.commit_mutex)
        return 0

    cdef int learn_gap(self, ServedChannel *channel) noexcept nogil:
        """The bounds take the places of reads and data."""
        cdef DeadKeys dead
        memset(&dead, 0, sizeof(DeadKeys))
        dead.start.size = channel.request.reads_size
        dead.start.data = <char *> channel.data - dead.start.size
        dead.stop.data, dead.stop.size = <char *> channel.data, channel.request.data_size
        dead.snapshot = channel.request.argument
        if not (is_key_size(dead.start.size) and is_key_size(dead.stop.size)):
            return malformed()
        self.engine.learn_gap(&dead)
        return 0

    cdef int lend_view(self, ServedChannel *channel) noexcept nogil:
        cdef LentView *lent = <LentView *> malloc(sizeof(LentView))
        if lent == NULL:
            return no_memory_to_serve()
        cdef int status = describe_view(self.engine, channel.data, channel.request.data_size, &channel.body,
                                        &channel.descriptors, &lent.view)
        if status < 0:
            free(lent)
            return status
        self.keep_view(lent)
        channel.answer.value = lent.serial
        # Checked after the view's number was read: a stopped worker with the newest number would never ask again.
        return fail(CLOSED, NULL, NULL, <uint64_t> NO_OFFSET) if load_u32(&self.is_stopped) else 0

    cdef void keep_view(self, LentView *lent) noexcept nogil:
        mutex_lock(&self.mutex)
        self.last_serial += 1
        lent.serial, lent.next, self.views = self.last_serial, self.views, lent
        mutex_unlock(&self.mutex)

    cdef int call(self, ServedChannel *channel) noexcept with gil:
        cdef bytes body
        try:
            body = self.on_call(PyBytes_FromStringAndSize(channel.data, channel.request.data_size))
        except Exception:
            return malformed()
        return heap_append(&channel.body, <const char *> body, len(body))


def add_remote_reads(TransactionCore core not None, bytes reads not None, uint64_t joined_flags):
    """Adds a batch of a worker's reads to a transaction of the owner."""
    cdef int status = decode_reads(core.reads, reads, len(reads), joined_flags)
    if status < 0:
        raise_status(status)


def add_writes(TransactionCore core not None, bytes writes not None):
    """Adds a batch of a worker's writes to a transaction of the owner."""
    cdef const char *p = writes
    cdef const char *end = p + len(writes)
    cdef Operation write
    cdef int status = check_writes(<SharingEngine?> core.engine, p, len(writes), False)
    while p != end and status >= 0:
        p = operation_get(p, end, &write)
        if write.kind == KIND_RANGE_DELETE:
            status = write_set_add(core.writes, write.kind, 0, write.key, write.key_size, write.value, write.value_size)
        else:
            core.add_write(write.key[0], write.key[PREFIX_BYTES:write.key_size],
                           None if write.kind == KIND_DELETE else write.value[:write.value_size])
    if status < 0:
        raise_status(status)
