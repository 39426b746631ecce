"""Commits of a replicated database that wait until a majority has them.

    session     append, memtable | own disk ........ | wait ..... | answered
    consensus   sends the entry  | others answer ........| settle |

Each commit waits on its own condition, so that only the settled ones wake. Waiters are listed in index order, in which
most of them also arrive. A commit that is settled as OPEN goes on waiting, and its timeout begins anew.
"""
from libc.stdint cimport uint32_t, uint64_t
from libc.stdlib cimport calloc, free
from posix.unistd cimport write

from phantomdb.core._ext.storage.log cimport Log, log_wait_durable
from phantomdb.core._ext.support cimport (COMMIT_UNKNOWN, NO_OFFSET, add_u32, condition_destroy, condition_init,
                                          condition_signal, condition_wait_ms, fail, monotonic_ns, mutex_destroy,
                                          mutex_init, mutex_lock, mutex_unlock)


cdef Quorum *quorum_new(uint64_t timeout_ms) noexcept nogil:
    cdef Quorum *quorum = <Quorum *> calloc(1, sizeof(Quorum))
    if quorum != NULL:
        mutex_init(&quorum.mutex)
        quorum.timeout_ms, quorum.wake_fd = timeout_ms, -1
    return quorum


cdef void quorum_free(Quorum *quorum) noexcept nogil:
    if quorum != NULL:
        mutex_destroy(&quorum.mutex)
        free(quorum)


# The caller holds the mutex.
cdef void _enter(Quorum *quorum, Waiter *waiter) noexcept nogil:
    cdef Waiter *older = quorum.newest
    cdef Waiter *newer = NULL
    while older != NULL and older.index > waiter.index:
        newer = older
        older = older.older
    waiter.older, waiter.newer = older, newer
    if older != NULL:
        older.newer = waiter
    if newer != NULL:
        newer.older = waiter
    else:
        quorum.newest = waiter
    quorum.waiting += 1


cdef void _leave(Quorum *quorum, Waiter *waiter) noexcept nogil:
    if waiter.older != NULL:
        waiter.older.newer = waiter.newer
    if waiter.newer != NULL:
        waiter.newer.older = waiter.older
    else:
        quorum.newest = waiter.older
    quorum.waiting -= 1


cdef int quorum_wait(Quorum *quorum, Log *log, uint64_t index, uint64_t end_lsn) noexcept nogil:
    cdef uint64_t deadline
    cdef uint64_t one = 1
    cdef Waiter waiter
    condition_init(&waiter.changed)
    mutex_lock(&quorum.mutex)
    waiter.index = index
    waiter.outcome = OPEN if index > quorum.committed else 0
    _enter(quorum, &waiter)
    mutex_unlock(&quorum.mutex)
    if quorum.wake_fd >= 0 and add_u32(&quorum.is_awake, 1) == 0:
        write(quorum.wake_fd, &one, sizeof(one))
    log_wait_durable(log, end_lsn)   # a failure decides nothing: other nodes may have it on disk
    mutex_lock(&quorum.mutex)
    while waiter.outcome == OPEN:
        deadline = monotonic_ns() + quorum.timeout_ms * 1000000
        condition_wait_ms(&waiter.changed, &quorum.mutex, quorum.timeout_ms + 1)
        if waiter.outcome == OPEN and monotonic_ns() >= deadline:
            waiter.outcome = COMMIT_UNKNOWN
    _leave(quorum, &waiter)
    mutex_unlock(&quorum.mutex)
    condition_destroy(&waiter.changed)
    return 0 if waiter.outcome == 0 else fail(waiter.outcome, NULL, NULL, <uint64_t> NO_OFFSET)


cdef void quorum_resolve(Quorum *quorum, uint64_t after, uint64_t until, int outcome) noexcept nogil:
    cdef Waiter *waiter
    mutex_lock(&quorum.mutex)
    if outcome == 0 and until > quorum.committed:
        quorum.committed = until
    waiter = quorum.newest
    while waiter != NULL and waiter.index > after:
        if waiter.index <= until and waiter.outcome == OPEN:
            waiter.outcome = outcome
            condition_signal(&waiter.changed)
        waiter = waiter.older
    mutex_unlock(&quorum.mutex)


cdef uint32_t quorum_waiting(Quorum *quorum) noexcept nogil:
    cdef uint32_t waiting
    mutex_lock(&quorum.mutex)
    waiting = quorum.waiting
    mutex_unlock(&quorum.mutex)
    return waiting
