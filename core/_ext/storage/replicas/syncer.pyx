"""Syncs a replica's log for the loop of consensus, in a thread that never takes the GIL.

    loop      request() .................................. woken, if it has asked for that
    thread        '--> fdatasync --> eventfd --> sleeps ------^

A thread of Python would wait for the GIL before and after each sync, and take it from the loop each time.
"""
cimport cython
from cpython.exc cimport PyErr_SetFromErrno
from libc.math cimport INFINITY
from libc.stdint cimport uint64_t
from posix.fcntl cimport fcntl
from posix.unistd cimport close, write

from phantomdb.core._ext.storage.engine cimport Engine
from phantomdb.core._ext.support cimport (condition_destroy, condition_init, condition_signal, condition_t,
                                          condition_wait, load_u64, monotonic_ns, mutex_destroy, mutex_init, mutex_lock,
                                          mutex_t, mutex_unlock, raise_status, store_u64)

cdef extern from "<fcntl.h>":
    int F_DUPFD_CLOEXEC


@cython.final
cdef class Syncer:
    """One thread calls run(), and another request() and stop(). `wake_fd` is an eventfd; it may be closed early."""
    cdef Engine engine
    cdef int wake_fd                 # a copy, so that a late sync cannot write to a reused number
    cdef uint64_t began_ns           # atomic; 0: no sync runs
    cdef mutex_t mutex               # guards what follows
    cdef condition_t changed
    cdef bint is_requested, wakes, is_stopped

    def __cinit__(self, Engine engine not None, int wake_fd):
        mutex_init(&self.mutex)
        condition_init(&self.changed)
        self.wake_fd = fcntl(wake_fd, F_DUPFD_CLOEXEC, 0)
        if self.wake_fd < 0:
            PyErr_SetFromErrno(OSError)
        self.engine = engine

    def __dealloc__(self):
        if self.wake_fd > 0:
            close(self.wake_fd)
        condition_destroy(&self.changed)
        mutex_destroy(&self.mutex)

    @property
    def began(self):
        """When the running sync began, by time.monotonic(); infinity if none runs."""
        cdef uint64_t began_ns = load_u64(&self.began_ns)
        return began_ns / 1e9 if began_ns else INFINITY

    def request(self, bint wakes):
        """Has all that was written so far synced. With `wakes`, the eventfd is signalled when the running or the next
        sync has ended, even if nothing was left to sync."""
        mutex_lock(&self.mutex)
        if not self.is_stopped:
            self.is_requested = True
            self.wakes = self.wakes or wakes
        mutex_unlock(&self.mutex)
        condition_signal(&self.changed)

    def stop(self):
        """Has run() return once it has served the earlier requests. Later ones are ignored."""
        mutex_lock(&self.mutex)
        self.is_stopped = True
        mutex_unlock(&self.mutex)
        condition_signal(&self.changed)

    def run(self):
        """Serves requests until stop(). Raises the error of a sync that fails."""
        cdef Engine engine = self.engine
        cdef uint64_t one = 1
        cdef int status = 0
        with nogil:
            while status == 0 and self.take_request():
                store_u64(&self.began_ns, monotonic_ns())
                status = replica_sync(engine)
                store_u64(&self.began_ns, 0)
                if status == 0 and self.take_wakes():
                    write(self.wake_fd, &one, sizeof(one))
        if status < 0:
            raise_status(status)

    cdef bint take_request(self) noexcept nogil:
        """Waits for a request; False: none will come."""
        cdef bint is_requested
        mutex_lock(&self.mutex)
        while not (self.is_requested or self.is_stopped):
            condition_wait(&self.changed, &self.mutex)
        is_requested, self.is_requested = self.is_requested, False
        mutex_unlock(&self.mutex)
        return is_requested

    cdef bint take_wakes(self) noexcept nogil:
        cdef bint wakes
        mutex_lock(&self.mutex)
        wakes, self.wakes = self.wakes, False
        mutex_unlock(&self.mutex)
        return wakes
