"""The locks that a transaction asks for, and the way back to a savepoint (intents.pxd).

A lock that is given back leaves its key in the set, without that mode. All other intents are only appended, so a mark
is how many there are. The last range is the exception: it may be joined with the next, and so a mark has its bounds,
too.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint64_t
from libc.string cimport memcpy

from phantomdb.core._ext.storage.concurrency cimport (FOR_KEY_SHARE, FOR_NO_KEY_UPDATE, FOR_SHARE, FOR_UPDATE, Intents,
                                                      ReadKey, ReadRange, ReadSet, intents_cover, intents_lock,
                                                      intents_modes, intents_new, read_set_begin_range, read_set_find,
                                                      read_set_range, spilled_count, spilled_cut, write_set_count,
                                                      write_set_mark)
from phantomdb.core._ext.storage.cursors cimport compare_keys
from phantomdb.core._ext.storage.engine cimport Engine, Validation
from phantomdb.core._ext.storage cimport key_hash
from phantomdb.core._ext.support cimport (CONFLICT, NO_OFFSET, error_detail, load_u64, mutex_lock, mutex_trylock,
                                          mutex_unlock, raise_status)

cdef size_t EARLY_READS_MAX = 256                           # more are validated only once, by the commit
cdef dict BITS = {1: FOR_KEY_SHARE, 2: FOR_SHARE, 7: FOR_NO_KEY_UPDATE, 8: FOR_UPDATE}      # by RowMode


cdef uint32_t bit_of(int row_mode) except 0:
    return BITS[row_mode]


# -------------------------------------------------------------------- locks

cdef Intents *intents_of(TransactionCore core, uint64_t number) except NULL:
    core.require_open()
    if core.intents == NULL:
        core.intents = intents_new(number)
        if core.intents == NULL:
            raise MemoryError()
        core.intents.only_locks = True
    return core.intents


cdef inline void enlist(Engine engine, Intents *intents) noexcept nogil:
    if not intents.is_listed:
        intents.next, intents.is_listed, engine.intents = engine.intents, True, intents


cdef void unlock(Intents *intents, const char *key, size_t key_size, uint32_t mode) noexcept nogil:
    cdef ReadKey *found = read_set_find(intents.locked, key, key_size, key_hash(key, key_size))
    if found != NULL:
        found.flags &= ~mode


cdef int set_ranges(Intents *intents, list ranges) except -1:
    cdef bytes start, stop
    cdef size_t index
    cdef int status
    intents.locked.range_count = 0
    for start, stop in ranges:
        status = read_set_begin_range(intents.locked, start, len(start), stop, len(stop), &index)
        if status < 0:
            return raise_status(status)
    return 0


cdef uint64_t writer_in(const Intents *other, const Intents *own, list ranges) except? 0:
    cdef bytes start, stop
    while other != NULL:
        for start, stop in ranges:
            if other != own and intents_cover(other, start, len(start), stop, len(stop)):
                return other.number
        other = other.next
    return 0


cdef int lock_and_let_go(Engine engine, Intents *intents, const char *key, size_t size, uint32_t mode) noexcept nogil:
    """Locks the key, and releases the commit lock, which the caller has taken."""
    enlist(engine, intents)
    cdef int status = intents_lock(engine.intents, intents, key, size, mode)
    mutex_unlock(&engine.commit_mutex)
    return status


def lock_key(TransactionCore core not None, uint64_t number, bytes key not None, int row_mode):
    cdef Intents *intents = intents_of(core, number)
    cdef Engine engine = core.engine
    cdef const char *data = key
    cdef size_t size = len(key)
    cdef uint32_t mode = bit_of(row_mode)
    cdef int status
    if mutex_trylock(&engine.commit_mutex):                 # to give up the GIL costs more than the rest
        status = lock_and_let_go(engine, intents, data, size, mode)
    else:
        with nogil:
            mutex_lock(&engine.commit_mutex)
            status = lock_and_let_go(engine, intents, data, size, mode)
    if status == CONFLICT:
        error_detail().status = 0
        return error_detail().offset
    return raise_status(status) if status < 0 else 0


def lock_ranges(TransactionCore core not None, uint64_t number, list ranges not None):
    cdef Intents *intents = intents_of(core, number)
    cdef Engine engine = core.engine
    engine.lock_commits()
    try:
        enlist(engine, intents)
        set_ranges(intents, ranges)
        return writer_in(engine.intents, intents, ranges)
    finally:
        mutex_unlock(&engine.commit_mutex)


def holds_key(TransactionCore core not None, bytes key not None):
    return core.intents != NULL and intents_modes(core.intents, key, len(key),
                                                  key_hash(<const char *> key, len(key))) != 0


def locks_reads(TransactionCore core not None):
    return is_holding(core)


def is_optimistic(TransactionCore core not None):
    return not is_pessimistic(core)


def make_optimistic(TransactionCore core not None):
    core.require_open()
    if core.intents != NULL:
        core.intents.only_locks = True


def is_outdated(TransactionCore core not None):
    cdef Validation validation
    cdef int status
    core.require_open()
    if (is_pessimistic(core) or not write_set_count(core.writes)
            or load_u64(&core.engine.visible_ts) == core.snapshot_ts
            or core.reads.key_count + core.reads.range_count > EARLY_READS_MAX):
        return False
    validation.since, validation.reads, validation.own = core.snapshot_ts, core.reads, core.intents
    validation.written_keys, validation.term = False, core.term
    with nogil:
        status = core.engine.check_writes(&validation, NULL, 0)
    error_detail().status = 0        # the commit meets any other error again
    return status == CONFLICT and error_detail().offset == <uint64_t> NO_OFFSET


def forget_reads(TransactionCore core not None):
    core.forget_reads()


# -------------------------------------------------------------------- savepoints

cdef struct Mark:                    # of one set
    size_t key_count
    size_t range_count
    const char *start                # of the last range
    size_t start_size
    const char *stop                 # NULL: open
    size_t stop_size


cdef tuple mark_of(const ReadSet *keys):
    cdef const char *start = NULL
    cdef const char *stop = NULL
    cdef size_t start_size = 0, stop_size = 0
    if keys.range_count:
        read_set_range(keys, keys.range_count - 1, &start, &start_size, &stop, &stop_size)
    return (spilled_count(keys) + keys.key_count, keys.range_count, b"" if start == NULL else start[:start_size],
            None if stop == NULL else stop[:stop_size])


cdef Mark borrowed(tuple mark) except *:
    cdef bytes start = mark[2], stop = mark[3]
    cdef Mark found = Mark(mark[0], mark[1], start, len(start), NULL, 0)
    if stop is not None:
        found.stop, found.stop_size = stop, len(stop)
    return found


cdef void cut(ReadSet *keys, const Mark *mark) noexcept nogil:
    cdef size_t position
    cdef ReadRange *last
    spilled_cut(keys, mark.key_count)
    cdef size_t key_count = mark.key_count - spilled_count(keys)
    while keys.key_count > key_count:                       # the newest first, so that no probe sequence gets a hole
        position = keys.keys[keys.key_count - 1].hash_value & (keys.table_size - 1)
        while keys.table[position] != keys.key_count:
            position = (position + 1) & (keys.table_size - 1)
        keys.table[position] = 0
        keys.key_count -= 1
    if keys.range_count < mark.range_count:
        return
    keys.range_count = mark.range_count
    if mark.range_count == 0:
        return
    last = &keys.ranges[mark.range_count - 1]
    if mark.start_size <= last.start_capacity and compare_keys(
            keys.arena + last.start_offset, last.start_size, mark.start, mark.start_size) < 0:
        memcpy(keys.arena + last.start_offset, mark.start, mark.start_size)
        last.start_size = mark.start_size
    if mark.stop != NULL and mark.stop_size <= last.stop_capacity and (last.open_end or compare_keys(
            keys.arena + last.stop_offset, last.stop_size, mark.stop, mark.stop_size) > 0):
        memcpy(keys.arena + last.stop_offset, mark.stop, mark.stop_size)
        last.stop_size, last.open_end = mark.stop_size, False


cdef tuple marks_of(const Intents *intents):
    return mark_of(intents.exclusive), mark_of(intents.deleted), mark_of(intents.referenced), mark_of(intents.shared)


cdef int return_to(Intents *intents, tuple marks) except -1:
    cdef Mark exclusive = borrowed(marks[0]), deleted = borrowed(marks[1])
    cdef Mark referenced = borrowed(marks[2]), shared = borrowed(marks[3])
    cut(intents.exclusive, &exclusive)
    cut(intents.deleted, &deleted)
    cut(intents.referenced, &referenced)
    cut(intents.shared, &shared)
    return 0


cdef bint has_own_intents(TransactionCore core) noexcept:
    """Whether it has intents, and none stands for a read that the commit would have to validate."""
    return is_pessimistic(core) and not is_holding(core)


def mark_intents(TransactionCore core not None):
    if not has_own_intents(core) or core.validated_mark != write_set_mark(core.writes) and (
            core.validated_bytes != core.writes.payload_size or core.writes.runs != NULL):
        return None
    return marks_of(core.intents)


def has_intents_since(TransactionCore core not None, tuple marks):
    return marks is not None and has_own_intents(core) and marks != marks_of(core.intents)


def give_back(TransactionCore core not None, uint64_t number, list keys not None, list ranges not None, tuple marks):
    cdef Intents *intents = intents_of(core, number)
    cdef Engine engine = core.engine
    cdef bytes key
    if marks is not None and not has_own_intents(core):
        raise ValueError("the transaction has no claims of its own")
    engine.lock_commits()
    try:
        core.require_open()                                 # another thread may have ended it, and freed the intents
        for key, row_mode in keys:
            unlock(intents, key, len(key), bit_of(row_mode))
        set_ranges(intents, ranges)
        if marks is not None:
            return_to(intents, marks)
        intents.number = number
    finally:
        mutex_unlock(&engine.commit_mutex)
