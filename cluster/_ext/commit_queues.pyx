"""What is done for each commit of a batch. ../transactions/local_commits.py decides when a batch begins."""
cimport cython
from libc.math cimport INFINITY

from phantomdb.core._ext.storage.sharding cimport SmallCommit

cdef double QUICKEST_GROWTH = 1.01   # in each round, so that a lasting change of the network or the disks is learned


@cython.final
cdef class _Waiting:
    cdef SmallCommit commit
    cdef long long term              # of the root, in which it ran
    cdef object done


@cython.final
cdef class Batch:
    cdef list waiting
    cdef Py_ssize_t next             # the first that is neither appended nor refused
    cdef readonly bint needs_grant

    def __cinit__(self):
        self.waiting = []

    def __len__(self):
        return len(self.waiting) - self.next

    def append(self, commit_small, root, long long term, Appended appended not None):
        cdef _Waiting waiting
        while self.next < len(self.waiting):
            waiting = <_Waiting> self.waiting[self.next]
            if waiting.term < term:
                return False
            appended.stamp = commit_small(waiting.commit, root)
            appended.callbacks.append(waiting.done)
            self.next += 1
        return True

    def refuse_next(self, error):
        if self.next == len(self.waiting):
            raise IndexError("the batch is empty")
        self.next += 1
        (<_Waiting> self.waiting[self.next - 1]).done(error)


@cython.final
cdef class Appended:
    cdef readonly object stamp
    cdef list callbacks

    def __cinit__(self):
        self.stamp, self.callbacks = 0, []

    def __len__(self):
        return len(self.callbacks)

    def answer(self, error):
        for done in self.callbacks:
            done(error)


@cython.final
cdef class CommitQueue:
    cdef Batch growing
    cdef public bint is_served
    cdef readonly double queued_s
    cdef double quickest_s           # of its recent rounds

    def __cinit__(self):
        self.growing, self.quickest_s = Batch(), INFINITY

    def __len__(self):
        return len(self.growing.waiting)

    def take(self):
        cdef Batch batch = Batch.__new__(Batch)
        batch, self.growing = self.growing, batch
        return batch

    def note_round(self, double round_s):
        self.quickest_s = min(round_s, self.quickest_s * QUICKEST_GROWTH)
        self.queued_s = round_s - self.quickest_s


cdef class CommitQueues:
    cdef readonly object _root
    cdef readonly dict _leaderships, _queues
    cdef readonly list _unserved

    def __init__(self, root not None, dict leaderships not None):
        self._root, self._leaderships, self._queues, self._unserved = root, leaderships, {}, []

    def leads(self, group):
        return group in self._leaderships

    def add(self, SmallCommit commit not None, done, bint needs_grant):
        cdef _Waiting waiting = _Waiting.__new__(_Waiting)
        cdef CommitQueue queue
        cdef object group = commit.group
        if group not in self._leaderships:
            return False
        if (queue := self._queues.get(group)) is None:
            queue = self._queues[group] = CommitQueue()
        waiting.commit, waiting.term, waiting.done = commit, self._root.raft.term, done
        # No other thread runs between these lines, so take() cannot part a commit from its need.
        queue.growing.needs_grant |= needs_grant
        queue.growing.waiting.append(waiting)
        if not queue.is_served:
            queue.is_served = True
            self._unserved.append(group)
        return True
