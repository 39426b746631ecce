"""The engine of a group, or of the root, as its leader serves other nodes: the steps that must be atomic.

    read     commit lock [ no later stamp at or below s; no prepared writer at or below s ] -> no such version that
             lacks its majority -> read
    append   commit lock [ room in memtables -> stamp -> checks -> log, memtables -> intents ]

core/storage/sharding/participant.py builds commit, prepare and resolve_intents from these. No Python object is made
while the commit lock is held: the garbage collector could end a transaction, which takes the same lock.
"""
cimport cython
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.string cimport memcpy, memset
from posix.unistd cimport write

from phantomdb.core._ext.storage cimport (HASH_SLOT_COUNT, INTENTS_LOST, MUST_WAIT, NEEDS_GRANT, PREFIXES_PER_HASH_SLOT,
                                          TIMESTAMP_RANGE_SIZE, Operation, Sharding, guard_enter, guard_exit, key_hash,
                                          next_stamp, operation_get, operation_size, varint_put)
from phantomdb.core._ext.storage.sstable cimport (KIND_DELETE, KIND_POINTER, KIND_PUT, KIND_RANGE_DELETE, HeapBuffer,
                                                  heap_free, heap_reserve)
from phantomdb.core._ext.storage.concurrency cimport (READ_EXISTS, READ_VALUE, Intents, ReadSet, Validation,
                                                      intents_add, intents_check, intents_check_reads, intents_cover,
                                                      intents_holder, intents_holder_for, intents_modes, intents_new,
                                                      intents_spill, read_set_begin_range, read_set_clear,
                                                      read_set_flag_key, read_set_free, read_set_key,
                                                      read_set_key_count, read_set_new, validate)
from phantomdb.core._ext.storage.cursors cimport VersionRef
from phantomdb.core._ext.storage.engine cimport (DURABILITY_COMMIT, Engine, Row, Scan, is_inherited, load_value,
                                                 open_local_scan, refuse_growing_batch)
from phantomdb.core._ext.storage.replicas cimport ENTRY_HEADER_BYTES, entry_localise
from phantomdb.core._ext.storage.memtable cimport memtable_entry_bytes
from phantomdb.core._ext.support cimport (BUSY, CONFLICT, INVALID, NO_OFFSET, TOO_LARGE, add_u32, checked, error_detail,
                                          fail, load_ptr, load_u64, mutex_lock, mutex_trylock, mutex_unlock, put_u64)
from phantomdb.core._ext.storage.transactions cimport marks_of, return_to
from phantomdb.core._ext.storage.value_log cimport value_log_sync
from phantomdb.core._ext.storage.tree cimport View, view_changed_key, view_changed_range, view_get

cdef uint64_t NEWEST = <uint64_t> -2
cdef size_t NO_LIMIT = <size_t> 1 << 40
cdef uint64_t RANGE_DELETES = <uint64_t> 1 << HASH_SLOT_COUNT    # beside the bits of the hash slots


cdef inline void lock(Engine engine) noexcept:
    if not mutex_trylock(&engine.commit_mutex):
        with nogil:
            mutex_lock(&engine.commit_mutex)


cdef bint has_large_values(Engine engine, bytes batch) except -1:
    """It also checks the batch's form."""
    cdef const char *p = batch
    cdef const char *end = p + len(batch)
    cdef Operation operation
    cdef bint has_any = False
    while p != end:
        p = next_operation(p, end, &operation)
        has_any = has_any or (operation.kind == KIND_PUT and operation.value_size > engine.value_threshold)
    return has_any


cdef Intents *find_intents(Engine engine, uint64_t number) noexcept nogil:
    cdef Intents *intents = engine.intents
    while intents != NULL and intents.number != number:
        intents = intents.next
    return intents


cdef void list_intents(Engine engine, Intents *intents) noexcept nogil:
    if not intents.is_listed:
        intents.next, intents.is_listed, engine.intents = engine.intents, True, intents


cdef void unlist_intents(Engine engine, Intents *intents) noexcept nogil:
    cdef Intents **link = &engine.intents
    while link[0] != intents and link[0] != NULL:
        link = &link[0].next
    if link[0] != NULL:
        link[0] = intents.next
    intents.is_listed = False


@cython.final
cdef class Checks:
    """What a transaction has read and written in one group, and how that is validated. `holder`: its number if it has
    intents here, which leave nothing to validate unless they are `only_locks`. `hash_slots`: a bit for each that it
    touches."""

    def __cinit__(self, uint64_t since, bytes reads not None, bytes writes not None, bint validates_writes,
                  uint64_t holder=0, uint32_t hash_slots=0, bint only_locks=False):
        self.reset(since, reads, writes, validates_writes, holder, hash_slots)
        self.only_locks = only_locks

    cdef int reset(self, uint64_t since, bytes reads, bytes writes, bint validates_writes, uint64_t holder,
                   uint32_t hash_slots) except -1:
        cdef const char *p = writes
        cdef const char *end = p + len(writes)
        cdef Operation operation
        cdef size_t index
        self.writes, self.data, self.size, self.holder = writes, writes, len(writes), holder
        self.touched, self.only_locks, self.validation.own = hash_slots, False, NULL
        while p != end:
            p = next_operation(p, end, &operation)
            if operation.kind == KIND_RANGE_DELETE:
                self.touched |= RANGE_DELETES
        self.validation.since, self.validation.written_keys = since, validates_writes
        self.depends = len(reads) != 0 or validates_writes
        read_set_free(self.locks)
        self.locks = NULL
        if self.validation.reads == NULL or not read_set_clear(self.validation.reads):
            read_set_free(self.validation.reads)
            self.validation.reads = read_set_new(NO_LIMIT, NO_LIMIT)
        if self.validation.reads == NULL:
            raise MemoryError()
        p = reads
        end = p + len(reads)
        while p != end:
            p = next_operation(p, end, &operation)
            if operation.kind == KIND_RANGE_DELETE:
                checked(read_set_begin_range(self.validation.reads, operation.key, operation.key_size, operation.value,
                                             operation.value_size, &index))
            else:
                self.add_key(&operation)
        return 0

    cdef int add_key(self, const Operation *read) except -1:
        cdef uint64_t hash_value = key_hash(read.key, read.key_size)
        cdef uint8_t flags = READ_VALUE, modes = 0
        if read.value_size >= 2:
            flags, modes = read.value[0], read.value[1]
        if flags:
            checked(read_set_flag_key(self.validation.reads, read.key, read.key_size, hash_value, read.hash_prefix,
                                      flags))
        if modes and self.locks == NULL:
            self.locks = read_set_new(NO_LIMIT, NO_LIMIT)
            if self.locks == NULL:
                raise MemoryError()
        if modes:
            checked(read_set_flag_key(self.locks, read.key, read.key_size, hash_value, read.hash_prefix, modes))
        return 0

    def __dealloc__(self):
        read_set_free(self.validation.reads)
        read_set_free(self.locks)


@cython.final
@cython.no_gc_clear                  # __dealloc__ needs the engine, even in a garbage cycle
cdef class Holding:
    """The intents of a transaction whose coordinator is elsewhere. They end with this object. `number` 0: it is
    prepared; `is_optimistic` then says that it had no intents before."""
    cdef Engine engine
    cdef Intents *intents
    cdef uint64_t term               # in which it was made; 0: none

    def __cinit__(self, Engine engine not None, uint64_t number, bint locks_reads, bint is_optimistic=False):
        self.engine, self.intents = engine, intents_new(number or PREPARED)
        if self.intents == NULL:
            raise MemoryError()
        self.intents.locks_reads, self.intents.is_optimistic = locks_reads, is_optimistic
        self.intents.is_committing = number == 0
        self.term = load_u64(&engine.quorum.term) if engine.quorum != NULL else 0

    def __dealloc__(self):
        # The end of a term has emptied the list, and leaves its holdings to the garbage collector. That may run under
        # the commit lock, in a file system of Python.
        if self.term and self.term != load_u64(&self.engine.quorum.term):
            self.intents.is_listed = False
        if self.intents != NULL and not self.intents.is_listed:
            self.engine.release(self.intents)
        elif self.intents != NULL and not is_inherited(self.engine):
            with nogil:
                self.engine.release(self.intents)

    def end(self):
        """Ends the intents now."""
        lock(self.engine)
        if self.intents.is_listed:
            unlist_intents(self.engine, self.intents)
        mutex_unlock(&self.engine.commit_mutex)

    def marks(self):
        """Returns the marks with which give_back() returns to the present intents."""
        return marks_of(self.intents)

    def give_back(self, uint64_t number, tuple marks, Checks locks not None):
        """Releases the intents since `marks`, unless that is None, and the locks on the keys of `locks`. Its ranges
        become the only ones that are locked. Others know the rest by `number` from now on."""
        cdef int status
        lock(self.engine)
        try:
            if marks is not None:
                return_to(self.intents, marks)
            unlock_keys(self.intents, locks.locks)
            status = lock_ranges(self.intents, locks.validation.reads, False)
            self.intents.number = number
        finally:
            mutex_unlock(&self.engine.commit_mutex)
        checked(status)


cdef int require_unchanged(Engine engine, const Intents *intents, Validation *validation, const char *writes,
                           size_t size, bint depends, bint may_block) noexcept nogil:
    cdef uint32_t token = guard_enter(engine.guard)
    cdef int status = engine.check_usable()
    if status == 0:
        status = validate(<View *> load_ptr(<void **> &engine.view), engine.gaps, intents, engine.sharding, validation,
                          writes, size, may_block)
    guard_exit(engine.guard, token)
    if status == 0 and depends and engine.has_forgotten(validation.since):
        return fail(CONFLICT, "the transaction is too old to be validated; run it again", NULL, <uint64_t> NO_OFFSET)
    return status


cdef int require_parents(Engine root, const ReadSet *reads, uint64_t stamp, bint may_block) noexcept nogil:
    """A replica of the root may have entries after `stamp`. So it is not enough that a parent is there now: it may have
    been deleted before, and have come back."""
    cdef uint32_t token = guard_enter(root.guard), hash_prefix
    cdef View *view = <View *> load_ptr(<void **> &root.view)
    cdef const char *key
    cdef size_t key_size, i
    cdef uint64_t hash_value
    cdef VersionRef version
    cdef int found = root.check_usable() or 1
    for i in range(read_set_key_count(reads)):
        if found == 1 and reads.keys[i].flags == READ_EXISTS:
            read_set_key(reads, i, &key, &key_size, &hash_value, &hash_prefix)
            found = view_get(view, root.partition_of(hash_prefix), key, key_size, hash_value, stamp, may_block,
                             &version)
    guard_exit(root.guard, token)
    return 0 if found == 1 else found or fail(CONFLICT, NULL, NULL, <uint64_t> NO_OFFSET)


cdef int require_free(const Intents *first, Checks checks) noexcept nogil:
    """CONFLICT if another transaction is in the way of the locks among the reads."""
    cdef uint64_t holder = holder_of_locks(first, checks.validation.own, checks.locks, checks.validation.reads, False)
    if holder:
        return fail(CONFLICT, "another open transaction holds a row that this one changes; run it again", NULL, holder)
    return 0


cdef int hold_all(Intents *held, Checks to_lock) noexcept nogil:
    return (intents_add(NULL, held, to_lock.validation.reads, to_lock.data, to_lock.size)
            or copy_locks(held, to_lock.locks))


cdef int add_page_row(HeapBuffer *out, char prefix, const char *buffer, const Row *row) noexcept nogil:
    """operation_put() for a row of a scan, whose key lacks its keyspace."""
    cdef int status = heap_reserve(out, operation_size(row.key_size + 1, row.value_size))
    cdef char *p = out.data + out.size
    if status < 0:
        return status
    p[0], p[1], p[2] = <char> KIND_PUT, 0, 0
    p = varint_put(p + 3, row.key_size + 1)
    p[0] = prefix
    memcpy(p + 1, buffer + row.key_offset, row.key_size)
    p = varint_put(p + 1 + row.key_size, row.value_size)
    memcpy(p, buffer + row.value_offset, row.value_size)
    out.size = p + row.value_size - out.data
    return 0


@cython.final
cdef class LeadingEngine:
    """An engine in one term as leader. `lane`: the number of its group; -1 for the root."""

    def __cinit__(self, Engine engine not None, int lane, *, bint leads=True, is_leased=bool):
        self.is_leased = is_leased
        self.engine, self.sharding = engine, <Sharding *> engine.sharding
        self.term = load_u64(&engine.quorum.term) if engine.quorum != NULL else 0
        checked(engine.check_usable() or (engine.check_term(self.term) if leads else 0))
        lock(engine)
        self.sharding.is_group, self.sharding.lane = lane >= 0, lane & (HASH_SLOT_COUNT - 1)
        mutex_unlock(&engine.commit_mutex)

    # ---------------------------------------------------------------- time

    def adopt(self, uint64_t grant_ts):
        """Makes all later stamps lie above `grant_ts`, and those of a group within the range of its newest grant."""
        if grant_ts + TIMESTAMP_RANGE_SIZE > load_u64(&self.sharding.limit_ts):
            lock(self.engine)
            self.sharding.floor_ts = max(self.sharding.floor_ts, (grant_ts | 1) + 1)
            self.sharding.limit_ts = max(self.sharding.limit_ts, grant_ts + TIMESTAMP_RANGE_SIZE)
            mutex_unlock(&self.engine.commit_mutex)

    def reserve_range(self, uint64_t bound):
        """Reserves a timestamp range at the root, and returns (the grant's timestamp, the index of the newest entry).
        The root stamps nothing within the grant's range. If that would reach beyond `bound`, nothing is reserved, and
        the index is None."""
        cdef Engine engine = self.engine
        cdef uint64_t grant_ts, index
        cdef int status
        lock(engine)
        status = engine.check_term(self.term)
        grant_ts = next_stamp(self.sharding, engine.last_ts)
        index = max(engine.last_ts, engine.quorum.last_mark) if engine.quorum != NULL else engine.last_ts
        if status == 0 and grant_ts + TIMESTAMP_RANGE_SIZE <= bound:
            self.sharding.floor_ts = grant_ts + TIMESTAMP_RANGE_SIZE
        mutex_unlock(&engine.commit_mutex)
        checked(status)
        return grant_ts, index if grant_ts + TIMESTAMP_RANGE_SIZE <= bound else None

    @property
    def last(self):
        """The stamp of the newest entry, which may lack its majority."""
        return load_u64(&self.engine.last_ts)

    # ---------------------------------------------------------------- splits

    def close(self, uint32_t hash_slots, bint to_range_deletes, bint if_no_intents=False):
        """From now on, parts that touch these hash slots or delete ranges get MustWait, and all others pass. With
        `if_no_intents` it raises MustWait itself while any transaction is prepared or has intents here."""
        cdef int status = 0
        lock(self.engine)
        if if_no_intents and self.engine.intents != NULL:
            status = MUST_WAIT
        else:
            self.closed = hash_slots | (RANGE_DELETES if to_range_deletes else 0)
        mutex_unlock(&self.engine.commit_mutex)
        checked(status)

    # ---------------------------------------------------------------- reading

    cdef bint is_prepared(self, const char *p, const char *end, uint64_t snapshot) noexcept nogil:
        cdef const Intents *intents = self.engine.intents
        cdef const char *at
        cdef Operation operation
        while intents != NULL:
            at = p if 0 < intents.prepared_ts <= snapshot else end
            while at != end:
                at = operation_get(at, end, &operation)
                if intents_cover(intents, operation.key, operation.key_size,
                                operation.value if operation.kind == KIND_RANGE_DELETE else NULL, operation.value_size):
                    return True
            intents = intents.next
        return False

    cdef int lacks_majority(self, Engine engine, const char *p, const char *end, uint64_t snapshot) noexcept nogil:
        """Only memtables have such versions, so this reads no file."""
        cdef uint64_t visible = load_u64(&engine.visible_ts)
        cdef Operation operation
        cdef View *view
        cdef uint32_t token
        cdef int status
        if visible >= min(snapshot, load_u64(&engine.last_ts)):
            return 0
        token = guard_enter(engine.guard)
        status = engine.check_usable()
        view = <View *> load_ptr(<void **> &engine.view)
        while p != end and status == 0:
            p = operation_get(p, end, &operation)
            if operation.kind == KIND_RANGE_DELETE:
                status = view_changed_range(view, operation.key, operation.key_size, operation.value,
                                            operation.value_size, visible)
            else:
                status = view_changed_key(view, engine.partition_of(operation.hash_prefix), operation.key,
                                          operation.key_size, key_hash(operation.key, operation.key_size), visible,
                                          False)
        guard_exit(engine.guard, token)
        return 1 if status == BUSY else status

    def close_past(self, bytes reads not None, uint64_t snapshot):
        """Makes sure that these keys and ranges get no more versions at or below `snapshot`. Raises MustWait if they
        may yet get some."""
        cdef const char *p = reads
        has_large_values(self.engine, reads)
        self.close_batch(p, p + len(reads), snapshot)

    cdef int close_batch(self, const char *p, const char *end, uint64_t snapshot) except -1:
        cdef int status
        lock(self.engine)
        status = self.engine.check_usable() or self.engine.check_term(self.term)
        self.sharding.floor_ts = max(self.sharding.floor_ts, (snapshot | 1) + 1)
        status = status or self.is_prepared(p, end, snapshot)
        mutex_unlock(&self.engine.commit_mutex)
        status = status or self.lacks_majority(self.engine, p, end, snapshot)
        return checked(MUST_WAIT if status == 1 else status)

    cdef uint64_t open_snapshot(self, uint64_t snapshot) except 0:
        """The engine lowers `snapshot` to its newest visible commit. So close_batch() must come first, or the read
        would miss a commit that lands between the two."""
        if snapshot == 0:
            return NEWEST
        checked(self.engine.open_snapshot(snapshot, &snapshot))
        return snapshot

    def get(self, bytes keys not None, uint64_t snapshot, bint may_block):
        """A batch of the rows that these keys have at `snapshot`; 0: in the newest entry, with a majority or not."""
        cdef Engine engine = self.engine
        cdef const char *p = keys
        cdef const char *end = p + len(keys)
        cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
        cdef Operation key
        snapshot = self.open_snapshot(snapshot)
        try:
            while p != end:
                p = next_operation(p, end, &key)
                if (value := self.value_of(&key, snapshot, may_block)) is not None:
                    checked(add_operation(&out, KIND_PUT, key.hash_prefix, key.key, key.key_size, value, len(value)))
            return take_bytes(&out, 0)
        finally:
            heap_free(&out)
            engine.close_snapshot(snapshot)

    cpdef bytes row(self, bytes key, uint32_t hash_prefix, uint64_t snapshot):
        """close_past() and get() of one key: its value, or None."""
        cdef HeapBuffer read = HeapBuffer(NULL, 0, 0)
        cdef Operation wanted = Operation(KIND_DELETE, hash_prefix, key, len(key), NULL, 0)
        cdef uint64_t opened = NEWEST
        try:
            checked(add_operation(&read, KIND_DELETE, hash_prefix, key, len(key), NULL, 0))
            self.close_batch(read.data, read.data + read.size, snapshot)
            opened = self.open_snapshot(snapshot)
            value = self.value_of(&wanted, opened, True)
            self.require_current(<uint32_t> 1 << hash_prefix // PREFIXES_PER_HASH_SLOT, snapshot)
            return value
        finally:
            heap_free(&read)
            self.engine.close_snapshot(opened)

    def first_rows(self, bytes start not None, bytes stop not None, bint is_reverse, uint64_t snapshot,
                   uint32_t hash_slot, uint64_t rows_max, size_t bytes_max):
        """close_past() and page() of a range within one hash slot."""
        cdef HeapBuffer bounds = HeapBuffer(NULL, 0, 0)
        cdef uint32_t hash_slots = <uint32_t> 1 << hash_slot % HASH_SLOT_COUNT
        try:
            checked(add_operation(&bounds, KIND_RANGE_DELETE, 0, start, len(start), stop, len(stop)))
            self.close_batch(bounds.data, bounds.data + bounds.size, snapshot)
        finally:
            heap_free(&bounds)
        page = self.page(start, stop, is_reverse, snapshot, hash_slots, rows_max, bytes_max)
        self.require_current(hash_slots, snapshot)
        return page

    cpdef require_current(self, uint32_t hash_slots, uint64_t snapshot):
        """Called after a read that may have blocked; see the stub."""
        checked(self.engine.check_term(self.term) or (MUST_WAIT if hash_slots & self.closed else 0))
        if snapshot < self.late_ts and self.is_leased():
            checked(BUSY)

    cdef bytes value_of(self, const Operation *key, uint64_t snapshot, bint may_block):
        cdef Engine engine = self.engine
        cdef uint64_t hash_value = key_hash(key.key, key.key_size)
        cdef uint32_t partition = engine.partition_of(key.hash_prefix), token = guard_enter(engine.guard)
        cdef View *view = <View *> load_ptr(<void **> &engine.view)
        cdef VersionRef version
        cdef int status
        try:
            status = engine.check_usable() or view_get(view, partition, key.key, key.key_size, hash_value, snapshot,
                                                       False, &version)
            if status == BUSY and may_block:
                with nogil:
                    status = view_get(view, partition, key.key, key.key_size, hash_value, snapshot, True, &version)
            if status != 1:
                checked(status)
                return None
            checked(BUSY if version.kind == KIND_POINTER and not may_block else 0)
            return load_value(engine, version.kind, version.value, version.value_size)
        finally:
            guard_exit(engine.guard, token)

    def page(self, bytes start not None, bytes stop not None, bint is_reverse, uint64_t snapshot, uint32_t hash_slots,
             uint64_t rows_max, size_t bytes_max):
        """(a batch of the first rows of [start, stop) at `snapshot`, as for get(); its last key, or None if no row
        follows). It reads the run of hash slots that covers the bits of `hash_slots`; 0: all."""
        cdef Engine engine = self.engine
        cdef uint32_t first = 0, last = HASH_SLOT_COUNT - 1
        cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
        cdef const Row *row = NULL
        cdef char prefix
        cdef Scan scan
        cdef bytes last_key = None
        cdef uint32_t i
        if not start or not stop or not rows_max:
            checked(fail(INVALID, "a page needs bounds and rows", NULL, <uint64_t> NO_OFFSET))
        prefix = start[0]
        while hash_slots and not hash_slots >> first & 1:
            first += 1
        while hash_slots and not hash_slots >> last & 1:
            last -= 1
        first = engine.partition_of(first * PREFIXES_PER_HASH_SLOT)
        last = engine.partition_of((last + 1) * PREFIXES_PER_HASH_SLOT - 1)
        snapshot = self.open_snapshot(snapshot)
        try:
            scan = open_local_scan(engine, start, stop, is_reverse, snapshot, first, last - first + 1, rows_max <= 1000)
            scan.remaining = rows_max
            scan.row_goal = min(scan.row_goal, rows_max)
            if snapshot == NEWEST:
                scan.pages = []                             # so it learns no gaps from entries that may be cut
            while not scan.is_at_end and out.size < bytes_max and scan.refill():
                for i in range(scan.row_count):
                    row = &scan.rows[i]
                    checked(add_page_row(&out, prefix, scan.buffer, row))
                last_key = start[:1] + scan.buffer[row.key_offset:row.key_offset + row.key_size]
            return take_bytes(&out, 0), None if scan.is_at_end and scan.remaining else last_key
        finally:
            heap_free(&out)
            engine.close_snapshot(snapshot)

    # ---------------------------------------------------------------- intents

    def holder(self, bytes key not None, uint64_t other_than):
        """Returns what Engine.holder() does. Raises MustWait if a prepared transaction holds the key."""
        cdef const char *data = key
        cdef size_t size = len(key)
        cdef uint64_t number
        checked(self.engine.check_term(self.term))
        lock(self.engine)
        number = intents_holder(self.engine.intents, find_intents(self.engine, other_than), data, size)
        mutex_unlock(&self.engine.commit_mutex)
        checked(MUST_WAIT if number == PREPARED else 0)
        return number

    def validate_and_lock(self, Checks checks not None, Checks to_lock not None, Holding fresh, Engine root=None,
                          Checks root_checks=None):
        """Ends a statement at "read committed"; see the stub."""
        if root is None and root_checks is not None:
            raise TypeError("reads of the root need its engine")
        return self.lock_statement(checks, to_lock, NULL if fresh is None else fresh.intents, root, root_checks)

    cdef object lock_statement(self, Checks checks, Checks to_lock, Intents *spare, Engine root, Checks root_checks):
        cdef Engine engine = self.engine
        cdef const ReadSet *parents = NULL
        cdef Intents *own = NULL
        cdef uint64_t holder = <uint64_t> NO_OFFSET
        cdef int status
        if root_checks is not None and root_checks.validation.reads.flags & READ_EXISTS:
            parents = root_checks.validation.reads
        lock(engine)
        status = engine.check_term(self.term) or (MUST_WAIT if checks.touched & self.closed else 0)
        if status == 0:
            own = checks.validation.own = find_intents(engine, checks.holder) or spare
            status = INTENTS_LOST if own == NULL else require_unchanged(
                engine, engine.intents, &checks.validation, checks.data, checks.size, True, True)
        if status == 0 and parents != NULL:
            status = intents_check_reads(engine.intents, own, parents)
        if status == 0 and root_checks is not None:
            status = require_unchanged(root, NULL, &root_checks.validation, NULL, 0, True, True)
        if status == CONFLICT:
            holder = error_detail().offset
        if status == 0 or (status == CONFLICT and own.locks_reads and holder == <uint64_t> NO_OFFSET):
            # Stale reads are locked too, so that the retry cannot be stale.
            status = engine._add_intents_locked(own, to_lock.validation.reads, to_lock.data, to_lock.size) or status
            holder = error_detail().offset
        if status == 0 and parents != NULL:
            status = intents_add(NULL, own, parents, NULL, 0)
        mutex_unlock(&engine.commit_mutex)
        if status != CONFLICT:
            return checked(status)
        error_detail().status = 0
        checked(MUST_WAIT if holder == PREPARED else 0)
        return -1 if holder == <uint64_t> NO_OFFSET else holder

    def spill(self, uint64_t number, Holding holding=None):
        """Moves the intents of `holding`, or else of the transaction `number`, to disk if they are large."""
        cdef Engine engine = self.engine
        lock(engine)
        cdef Intents *own = find_intents(engine, number) if holding is None else holding.intents
        mutex_unlock(&engine.commit_mutex)
        if own != NULL:
            intents_spill(&engine.intents, own, &engine.commit_mutex, &engine.run_folder, engine.memtable_bytes)

    def holds(self, bytes key not None, uint64_t number):
        """Whether the transaction holds the key in any mode."""
        cdef const char *data = key
        cdef size_t size = len(key)
        cdef const Intents *own
        cdef bint is_held
        lock(self.engine)
        own = find_intents(self.engine, number)
        is_held = own != NULL and intents_modes(own, data, size, key_hash(data, size)) != 0
        mutex_unlock(&self.engine.commit_mutex)
        return is_held

    def is_locked(self, bytes key not None, uint8_t mode, uint64_t other_than):
        """Whether lock() would find another transaction in its way; see the stub."""
        cdef const char *data = key
        cdef size_t size = len(key)
        cdef uint64_t number
        lock(self.engine)
        number = intents_holder_for(self.engine.intents, find_intents(self.engine, other_than), data, size, mode)
        mutex_unlock(&self.engine.commit_mutex)
        checked(MUST_WAIT if number == PREPARED else 0)
        return number != 0

    def lock(self, Checks checks not None, Holding fresh):
        """Locks the keys and ranges of the reads, all or none; see the stub."""
        cdef Engine engine = self.engine
        cdef Intents *own = NULL
        cdef Intents *spare = NULL if fresh is None else fresh.intents
        cdef const ReadSet *reads = checks.validation.reads
        cdef uint64_t holder = 0
        cdef bint is_stale = reads.range_count != 0
        cdef int status
        lock(engine)
        status = engine.check_term(self.term) or (MUST_WAIT if checks.touched & self.closed else 0)
        if status == 0:
            own = find_intents(engine, checks.holder) or spare
            status = INTENTS_LOST if own == NULL else 0
        if status == 0:
            holder = holder_of_locks(engine.intents, own, checks.locks, reads, True)
        if status == 0 and holder == 0:
            status = copy_locks(own, checks.locks) or lock_ranges(own, reads, True)
            list_intents(engine, own)
            if status == 0 and not is_stale:
                status = require_unchanged(engine, NULL, &checks.validation, NULL, 0, True, True)
        mutex_unlock(&engine.commit_mutex)
        if status == CONFLICT:
            error_detail().status = 0
            return -1
        checked(MUST_WAIT if holder == PREPARED else status)
        return holder or -is_stale

    def locked_reads(self, uint64_t number):
        """Returns what the transaction holds here beside the keys that it writes, as reads. Raises IntentsLost if it
        holds nothing."""
        cdef HeapBuffer out = HeapBuffer(NULL, 0, 0)
        cdef const Intents *own
        cdef int status
        lock(self.engine)
        own = find_intents(self.engine, number)
        status = self.engine.check_term(self.term) or (INTENTS_LOST if own == NULL else 0)
        status = status or add_reads(&out, own.exclusive, False) or add_reads(&out, own.referenced, True)
        status = status or add_reads(&out, own.shared, True) or add_locks(&out, own.locked)
        mutex_unlock(&self.engine.commit_mutex)
        return take_bytes(&out, status)

    def hold(self, Holding holding not None, Checks to_lock not None, uint64_t prepared_ts):
        """Takes the intents of a transaction that an earlier leader has prepared."""
        cdef int status
        lock(self.engine)
        status = self.engine.check_term(self.term) or hold_all(holding.intents, to_lock)
        if status == 0:
            holding.intents.prepared_ts = prepared_ts
            list_intents(self.engine, holding.intents)
        mutex_unlock(&self.engine.commit_mutex)
        checked(status)

    # ---------------------------------------------------------------- writing

    def require_room(self, bytes writes not None):
        """Raises LimitExceeded if these writes would not fit into one entry."""
        cdef const char *p = writes
        cdef const char *end = p + len(writes)
        cdef Operation operation
        cdef size_t needed[HASH_SLOT_COUNT]
        cdef size_t *share
        memset(needed, 0, sizeof(needed))
        while p != end:
            p = next_operation(p, end, &operation)
            share = &needed[self.engine.partition_of(operation.hash_prefix) % HASH_SLOT_COUNT]
            share[0] += memtable_entry_bytes(operation.key_size, min(operation.value_size, self.engine.value_threshold))
            if share[0] > self.engine.batch_bytes_max * 3 // 4:
                checked(fail(TOO_LARGE, "the transaction does not fit the memtables of a shard; give its nodes a "
                             "larger memtable_bytes", NULL, <uint64_t> NO_OFFSET))

    cdef int check_intents(self, Checks checks, Intents *own) noexcept nogil:
        """A transaction with intents cannot be refused, but it waits for those that have read what it writes and may
        yet be decided later than itself."""
        cdef const Intents *other = self.engine.intents
        cdef Intents alone
        while other != NULL:
            if other.is_optimistic:
                alone = other[0]
                alone.next = NULL
                if intents_check(&alone, NULL, checks.data, checks.size) < 0:
                    own.is_committing = True                # so that no more of them come
                    return MUST_WAIT
            other = other.next
        return 0

    cdef int append_locked(self, Engine engine, Step *step, Checks checks, Checks fence, Engine root,
                           Checks root_checks, Checks to_lock) noexcept nogil:
        cdef Intents *own = NULL
        cdef const ReadSet *parents
        cdef Validation of_term
        cdef int status
        of_term.term = self.term
        status = engine._ready_locked(step.payload, step.size, &of_term, step.may_block)
        if status < 0:
            return status
        if checks is not None and checks.touched & self.closed:
            return MUST_WAIT
        self.sharding.floor_ts = max(self.sharding.floor_ts, (step.above | 1) + 1)
        step.stamp = next_stamp(self.sharding, engine.last_ts)
        if step.stamp == 0:
            return NEEDS_GRANT
        if checks is not None and checks.holder:
            own = find_intents(engine, checks.holder)
            if own == NULL:
                return INTENTS_LOST
        if own != NULL and not checks.only_locks:
            status = self.check_intents(checks, own)
        elif checks is not None:
            checks.validation.own = own or step.held
            status = require_unchanged(engine, engine.intents, &checks.validation, checks.data, checks.size,
                                       checks.depends, step.may_block)
            if status == 0 and checks.locks != NULL:
                status = require_free(engine.intents, checks)
        if status == 0 and fence is not None:
            status = require_unchanged(engine, NULL, &fence.validation, NULL, 0, True, step.may_block)
        if status == 0 and root_checks is not None:  # after the stamp: the root's replica is complete up to its range
            status = require_unchanged(root, NULL, &root_checks.validation, NULL, 0, True, step.may_block)
            parents = root_checks.validation.reads
            if status == 0 and parents.flags & READ_EXISTS:  # each group has a copy of the locks on such parents
                status = (intents_check_reads(engine.intents, own, parents)
                          or require_parents(root, parents, step.stamp, step.may_block))
        if status == 0 and to_lock is not None:
            status = hold_all(step.held, to_lock)
        if status < 0:
            return status
        if step.stamp_at != NULL:
            put_u64(step.stamp_at, step.stamp)
        status = engine._append_locked(step.payload, step.size, step.stamp, &step.end_lsn)
        if status < 0:
            return status
        if own != NULL and step.ends_intents:
            unlist_intents(engine, own)
        if step.resolves:
            unlist_intents(engine, step.held)
        elif to_lock is not None:
            step.held.prepared_ts = step.stamp if step.prepares else 0
            list_intents(engine, step.held)
        if engine.quorum == NULL and engine.durability == DURABILITY_COMMIT:
            add_u32(&engine.finishing, 1)
        return 0

    def append(self, bytes entry not None, uint64_t above, bint may_block, Checks checks=None, *, bint is_stamped=False,
               Checks fence=None, Engine root=None, Checks root_checks=None, Holding holding=None, Checks to_lock=None,
               bint prepares=False, bint resolves=False, bint ends_intents=True):
        """Appends an entry with a stamp above `above`, and returns that; see the stub."""
        cdef Step step
        if (holding is None and (to_lock is not None or resolves)) or (root is None and root_checks is not None):
            raise TypeError("claims need a holding, and reads of the root its engine")
        memset(&step, 0, sizeof(Step))
        step.above, step.may_block, step.is_stamped, step.wakes = above, may_block, is_stamped, True
        step.prepares, step.resolves, step.ends_intents = prepares, resolves, ends_intents
        if holding is not None:
            step.held = holding.intents
        self.append_step(entry, &step, checks, fence, root, root_checks, to_lock)
        return step.stamp

    cdef int append_step(self, bytes entry, Step *step, Checks checks, Checks fence, Engine root, Checks root_checks,
                         Checks to_lock) except -1:
        cdef Engine engine = self.engine
        cdef bint has_values = has_large_values(engine, entry)
        cdef const char *data = entry
        cdef size_t size = len(entry)
        cdef HeapBuffer local = HeapBuffer(NULL, 0, 0)
        cdef Operation first
        cdef uint64_t one = 1
        cdef uint32_t turn
        cdef int status
        if checks is not None:                              # else it is the store's own, or has been decided
            checked(refuse_growing_batch(engine, checks.data, checks.size))
        checked(BUSY if has_values and not step.may_block else 0)
        turn = engine.begin_values()
        try:
            if has_values:
                with nogil:
                    status = engine.check_usable() or entry_localise(engine, 0, data, size, &local, &has_values)
                    if status == 0 and engine.durability == DURABILITY_COMMIT:
                        status = value_log_sync(engine.values)
            else:
                status = entry_localise(engine, 0, data, size, &local, &has_values)
            checked(status)
            step.payload, step.size = local.data + ENTRY_HEADER_BYTES, local.size - ENTRY_HEADER_BYTES
            if step.is_stamped:
                if operation_get(step.payload, step.payload + step.size, &first) == NULL or (
                        first.kind != KIND_PUT or first.value_size < sizeof(uint64_t)):
                    raise ValueError("the entry has no place for its stamp")
                step.stamp_at = <char *> first.value
            if step.may_block:
                with nogil:
                    engine.pay_delay()
                    mutex_lock(&engine.commit_mutex)
                    status = self.append_locked(engine, step, checks, fence, root, root_checks, to_lock)
                    mutex_unlock(&engine.commit_mutex)
            else:
                lock(engine)
                status = self.append_locked(engine, step, checks, fence, root, root_checks, to_lock)
                mutex_unlock(&engine.commit_mutex)
        finally:
            engine.end_values(turn)
            heap_free(&local)
        if status == CONFLICT and error_detail().offset == PREPARED:
            error_detail().offset = <uint64_t> NO_OFFSET    # there is nobody to wait for
        checked(status)
        if engine.quorum != NULL:
            if step.wakes and engine.quorum.wake_fd >= 0 and add_u32(&engine.quorum.is_awake, 1) == 0:
                write(engine.quorum.wake_fd, &one, sizeof(one))
        elif engine.durability == DURABILITY_COMMIT:
            with nogil:
                status = engine.finish_commit(step.stamp, step.end_lsn)
            checked(status)
        return 0
