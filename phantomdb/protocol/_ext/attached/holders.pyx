"""The intents that the owner keeps for the transactions of its workers (holders.pxd)."""
cimport cython
from libc.stdlib cimport calloc, free, malloc

from phantomdb.core._ext.support cimport load_u64, mutex_destroy, mutex_init, mutex_lock, mutex_unlock
from phantomdb.core._ext.storage.concurrency cimport intents_new


cdef void wake_watchers(Holder *holder) noexcept nogil:
    cdef Watcher *watcher
    while holder.watchers != NULL:
        watcher, holder.watchers = holder.watchers, holder.watchers.next
        send_notice(watcher.socket, holder.number)
        free(watcher)


cdef void forget_watcher(Holder *holder, int socket) noexcept nogil:
    cdef Watcher **link = &holder.watchers
    cdef Watcher *watcher
    while link[0] != NULL:
        watcher = link[0]
        if watcher.socket == socket:
            link[0] = watcher.next
            free(watcher)
        else:
            link = &watcher.next


cdef Holder *with_number(Holder *holder, uint64_t number) noexcept nogil:
    while holder != NULL and holder.number != number:
        holder = holder.next
    return holder


cdef bint has_intents(Engine engine, uint64_t number) noexcept nogil:
    cdef const Intents *intents
    mutex_lock(&engine.commit_mutex)
    intents = engine.intents
    while intents != NULL and intents.number != number:
        intents = intents.next
    mutex_unlock(&engine.commit_mutex)
    return intents != NULL


@cython.no_gc_clear
cdef class Holders:
    def __cinit__(self, Engine engine not None):
        self.engine = engine
        mutex_init(&self.mutex)

    def __dealloc__(self):
        mutex_destroy(&self.mutex)

    def worker_of(self, uint64_t number):
        """The worker whose transaction has intents under this number; 0: none has. The caller is about to wait for that
        transaction in the lock table."""
        return self.await_worker_of(number)

    cdef uint64_t await_worker_of(self, uint64_t number) noexcept nogil:
        cdef uint64_t worker = 0
        mutex_lock(&self.mutex)
        cdef Holder *holder = with_number(self.first, number)
        if holder != NULL:
            worker, holder.is_awaited = holder.worker, True
        mutex_unlock(&self.mutex)
        return worker

    cdef Holder *use(self, uint64_t worker, const Request *request, bint makes) noexcept nogil:
        mutex_lock(&self.mutex)
        cdef Holder *holder = self.first
        while holder != NULL and (holder.handle != request.handle or holder.worker != worker):
            holder = holder.next
        if holder == NULL and makes and (holder := <Holder *> calloc(1, sizeof(Holder))) != NULL:
            holder.intents = intents_new(request.number)
            if holder.intents == NULL:
                free(holder)
                holder = NULL
            else:
                holder.worker, holder.handle, holder.number = worker, request.handle, request.number
                holder.next, self.first = self.first, holder
        if holder != NULL:
            holder.users += 1
            holder.intents.locks_reads = (request.flags & LOCKS_READS) != 0
            holder.intents.only_locks = (request.flags & ONLY_LOCKS) != 0
        mutex_unlock(&self.mutex)
        return holder

    cdef void done(self, Holder *holder) noexcept nogil:
        cdef Holder **link = &self.first
        mutex_lock(&self.mutex)
        holder.users -= 1
        cdef bint is_last = holder.has_ended and holder.users == 0
        mutex_unlock(&self.mutex)
        if not is_last:
            return
        self.engine.release(holder.intents)                 # first, so that the watchers find the rows free
        mutex_lock(&self.mutex)
        while link[0] != holder:
            link = &link[0].next
        link[0] = holder.next
        wake_watchers(holder)
        mutex_unlock(&self.mutex)
        free(holder)

    cdef void end(self, Holder *holder, uint64_t committed_ts) noexcept nogil:
        mutex_lock(&self.mutex)
        holder.handle, holder.committed_ts = 0, committed_ts
        holder.has_ended = holder.has_ended or committed_ts == 0
        mutex_unlock(&self.mutex)
        self.done(holder)

    cdef Holder *use_first(self, uint64_t worker, uint64_t visible_ts) noexcept nogil:
        """A holder that has not ended, and is the worker's or has committed by that time."""
        mutex_lock(&self.mutex)
        cdef Holder *holder = self.first
        while holder != NULL and (holder.has_ended or not (holder.worker == worker
                                                           or 0 < holder.committed_ts <= visible_ts)):
            holder = holder.next
        if holder != NULL:
            holder.users += 1
        mutex_unlock(&self.mutex)
        return holder

    cdef void end_visible(self) noexcept nogil:
        cdef Holder *holder
        while (holder := self.use_first(0, load_u64(&self.engine.visible_ts))) != NULL:
            self.end(holder, 0)

    cdef void end_worker(self, uint64_t worker, int socket) noexcept nogil:
        mutex_lock(&self.mutex)
        cdef Holder *holder = self.first
        while holder != NULL:
            forget_watcher(holder, socket)
            holder = holder.next
        mutex_unlock(&self.mutex)
        while (holder := self.use_first(worker, 0)) != NULL:
            self.end(holder, 0)

    cdef void renumber(self, Holder *holder) noexcept nogil:
        mutex_lock(&self.mutex)
        if holder.number != holder.intents.number:
            wake_watchers(holder)
            holder.number, holder.is_awaited = holder.intents.number, False
        mutex_unlock(&self.mutex)

    cdef int watch(self, uint64_t number, int socket) noexcept nogil:
        cdef Watcher *watcher = NULL
        mutex_lock(&self.mutex)
        cdef Holder *holder = with_number(self.first, number)
        if holder != NULL and not holder.is_awaited:
            forget_watcher(holder, socket)
            watcher = <Watcher *> malloc(sizeof(Watcher))
        if watcher != NULL:
            watcher.socket, watcher.next, holder.watchers = socket, holder.watchers, watcher
        mutex_unlock(&self.mutex)
        if watcher != NULL:
            return IS_WATCHED
        return NEEDS_LOCK_TABLE if holder != NULL or has_intents(self.engine, number) else HAS_ENDED
