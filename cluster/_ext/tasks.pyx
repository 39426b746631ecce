"""Futures, and the running of coroutines that await them; ../tasks.py says what for.

One request between nodes passes a dozen futures, so they are compiled.
"""
from collections import deque
from heapq import heappop, heappush
from types import GenericAlias

cimport cython
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF
from libc.math cimport INFINITY
from libc.stdint cimport uint64_t

cdef extern from "Python.h":
    int PyIter_Send(object coroutine, object value, PyObject **result) except -1
    int PYGEN_RETURN


cdef class Future:
    """A value or an error that comes later. Only the first call of set() or fail() counts."""

    @classmethod
    def __class_getitem__(cls, item):
        return GenericAlias(cls, item)

    def set(self, value):
        self.end(value, None)

    def fail(self, error):
        self.end(None, error)

    cdef int end(self, value, error) except -1:
        cdef list waiters = self.waiters
        if self.is_done:
            return 0
        self.value, self.error = value, error
        self.is_done, self.waiters = True, None
        if waiters is not None:
            for waiter in waiters:
                self.tell(waiter)
        return 0

    cdef int tell(self, waiter) except -1:
        if type(waiter) is _Task:
            (<_Task> waiter).ready.append(waiter)
        else:
            waiter(self)
        return 0

    cdef int add(self, waiter) except -1:
        if self.is_done:
            self.tell(waiter)
        elif self.waiters is None:
            self.waiters = [waiter]
        else:
            self.waiters.append(waiter)
        return 0

    def then(self, callback):
        """Has `callback` called when the future is done; at once if it is done already."""
        self.add(callback)

    def result(self):
        if self.error is not None:
            raise self.error
        if not self.is_done:
            raise RuntimeError("the future is not done")
        return self.value

    def __await__(self):
        return self                  # not a generator: Cython's cannot be closed again after the collector has done so

    def __next__(self):
        if not self.is_done:
            return self
        raise StopIteration(self.value) if self.error is None else self.error


@cython.final
cdef class _Task(Future):
    cdef object work
    cdef object ready                # the queue of its Tasks
    # Set while it waits. If it is abandoned, the collector may close an inner coroutine first. That must not free the
    # task, which would close the same coroutine while it runs: Python 3.11 crashes then.
    cdef _Task itself

    cdef int step(self) except -1:
        """Runs the coroutine until it waits or ends."""
        cdef PyObject *given = NULL
        cdef bint has_ended
        cdef Future awaited
        self.itself = None
        try:
            has_ended = PyIter_Send(self.work, None, &given) == PYGEN_RETURN
            result = <object> given
            Py_DECREF(result)                               # `given` owned a reference, and `result` has taken another
            if not has_ended:
                awaited = <Future?> result
                if awaited is None:
                    raise TypeError("a task may await only a Future")
                self.itself = self
                return awaited.add(self)
        except Exception as error:                          # passed to whoever awaits the task
            return self.end(None, error)
        return self.end(result, None)


cdef class Tasks:
    """Runs coroutines and their timers. `clock` is monotonic. Timers are only as exact as run() is frequent: it is
    called at least at each tick of the node."""
    cdef readonly object now
    cdef object ready
    cdef list timers                 # (end, number, future); a heap
    cdef list alarms                 # the ends of exact sleeps; a heap
    cdef uint64_t number
    cdef bint is_closed

    def __cinit__(self, clock):
        self.now, self.ready, self.timers, self.alarms = clock, deque(), [], []

    def start(self, work):
        """Begins a coroutine in the next run(), and returns the future for its result."""
        cdef _Task task = _Task.__new__(_Task)
        task.work, task.ready = work, self.ready
        if self.is_closed:
            work.close()
        else:
            self.ready.append(task)
        return task

    def sleep(self, seconds, *, bint is_exact=False):
        """Returns a future that is done after that time. With `is_exact` the host wakes for it, even between two
        ticks."""
        cdef Future future = Future.__new__(Future)
        until = self.now() + seconds
        self.number += 1
        heappush(self.timers, (until, self.number, future))
        if is_exact:
            heappush(self.alarms, until)
        return future

    def within(self, seconds, Future future not None):
        """Returns a future that says whether `future` was done within that time."""
        is_in_time = Future()
        future.then(lambda _: is_in_time.set(True))
        self.sleep(seconds).then(lambda _: is_in_time.set(False))
        return is_in_time

    def due(self):
        """Returns when the next sleep ends."""
        return self.timers[0][0] if self.timers else INFINITY

    def alarm(self):
        """Returns when the next exact sleep ends."""
        return self.alarms[0] if self.alarms else INFINITY

    def run(self):
        """Runs all tasks that can go on, until each of them waits."""
        if self.timers:
            now = self.now()
            while self.timers and self.timers[0][0] <= now:
                heappop(self.timers)[2].set(None)
            while self.alarms and self.alarms[0] <= now:
                heappop(self.alarms)
        while self.ready:
            task = self.ready.popleft()
            (<_Task> task).step()

    def close(self):
        """Drops all tasks, and any that are started later."""
        self.is_closed = True
        while self.ready:
            task = self.ready.popleft()
            (<_Task> task).work.close()
            (<_Task> task).itself = None
        self.timers.clear()
        self.alarms.clear()
