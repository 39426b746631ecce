"""Waits for the disk on behalf of a server's loop, and wakes the loop when commits are there.

Its thread takes the GIL only after a failure. Otherwise each sync would make the loop hand the GIL over several times.
"""
cimport cython
from libc.stdint cimport uint32_t, uint64_t
from posix.unistd cimport write

from phantomdb.core._ext.storage.engine cimport DURABILITY_COMMIT, Engine
from phantomdb.core._ext.support cimport (condition_destroy, condition_init, condition_signal, condition_t,
                                          condition_wait, load_u64, mutex_destroy, mutex_init, mutex_lock, mutex_t,
                                          mutex_unlock, raise_status, store_u64, sub_u32)

cdef struct Position:
    uint64_t timestamp, end_lsn      # of a commit
    uint64_t count                   # of all commits up to it


@cython.final
cdef class CommitWaiter:
    cdef Engine engine
    cdef int wake_fd
    cdef mutex_t mutex               # guards `added` and `is_closed`
    cdef condition_t changed
    cdef Position added
    cdef bint is_closed
    cdef uint64_t finished           # atomic; a count of commits, as is `taken`
    cdef uint64_t taken
    cdef dict errors                 # by the number of a commit

    def __cinit__(self, Engine engine not None, int wake_fd):
        mutex_init(&self.mutex)
        condition_init(&self.changed)
        self.engine, self.wake_fd, self.errors = engine, wake_fd, {}

    def __dealloc__(self):
        if self.is_closed:           # else the process is a fork, whose condition still counts the parent's thread
            condition_destroy(&self.changed)
            mutex_destroy(&self.mutex)

    @property
    def is_needed(self):
        return self.engine.durability == DURABILITY_COMMIT

    def add(self, uint64_t timestamp, uint64_t end_lsn, uint32_t count):
        mutex_lock(&self.mutex)
        self.added = Position(timestamp, end_lsn, self.added.count + count)
        mutex_unlock(&self.mutex)
        condition_signal(&self.changed)

    def take_outcomes(self):
        cdef uint64_t first = self.taken
        self.taken = load_u64(&self.finished)
        return [self.errors.pop(number, None) for number in range(first, self.taken)]

    def close(self):
        mutex_lock(&self.mutex)
        self.is_closed = True
        mutex_unlock(&self.mutex)
        condition_signal(&self.changed)

    def run(self):
        with nogil:
            while self.finish_next():
                pass

    cdef bint finish_next(self) except -1 nogil:
        """Waits for commits, and then for the one sync that covers them all. False: it is closed, and has none left."""
        cdef Position last
        cdef uint64_t one = 1
        cdef int status
        mutex_lock(&self.mutex)
        while self.added.count == self.finished and not self.is_closed:
            condition_wait(&self.changed, &self.mutex)
        last = self.added
        mutex_unlock(&self.mutex)
        if last.count == self.finished:
            return False
        status = self.engine.finish_commit(last.timestamp, last.end_lsn)
        sub_u32(&self.engine.finishing, <uint32_t> (last.count - self.finished - 1))     # it has ended one
        if status < 0:
            self.note_failure(status, last.count)
        store_u64(&self.finished, last.count)
        write(self.wake_fd, &one, sizeof(one))               # it fails only if the descriptor is readable already
        return True

    cdef int note_failure(self, int status, uint64_t count) except -1 with gil:
        try:
            raise_status(status)
        except Exception as error:
            self.errors.update(dict.fromkeys(range(self.finished, count), error))
        return 0
