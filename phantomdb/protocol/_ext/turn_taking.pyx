"""The turn of a statement, and what counts the running ones. phantomdb/server/admission/turns.py has their queues."""
cimport cython

from sys import setswitchinterval
from time import monotonic

cdef enum:
    NEW, QUEUED, RUNNING, BLOCKED, ENDED

cdef double STEP_S = 0.0001          # of the switch interval, for each statement that runs
cdef double LONGEST_S = 0.005        # Python's own
cdef double IDLE_S = 0.001           # among the server's own threads, while no statement runs
cdef double BRIEF_S = 0.002          # at least, while no statement is slow
cdef double SLOW_S = 0.01            # a statement that has run for so long


def readers_part(limit):
    return max(1, limit - max(1, limit // 4))


@cython.final
cdef class Capacity:
    def __init__(self, limit, readers_max=None):
        self.limit = limit
        self.readers_max = readers_max if limit is None else readers_part(limit)

    def __len__(self):
        return self.readers + self.writers

    @property
    def has_limit(self):
        return self.limit is not None or self.readers_max is not None

    cpdef bint has_room(self, bint is_reader) except -1:
        if is_reader and self.readers_max is not None and self.readers >= self.readers_max:
            return False
        return (self.limit is None or self.readers + self.writers < self.limit
                or (not is_reader and self.limit > 0 and self.writers < max(1, self.limit // 4)))

    cpdef add(self, bint is_reader, Py_ssize_t count=1):
        if is_reader:
            self.readers += count
        else:
            self.writers += count


@cython.final
cdef class SwitchInterval:
    def __init__(self):
        self.began_s = {}

    cdef int note_running(self, statement, bint is_running) except -1:
        """Notes that a statement begins or ceases to run in a thread."""
        if self.is_managed:
            with self.mutex:
                if is_running:
                    self.began_s[statement] = monotonic()
                else:
                    self.began_s.pop(statement, None)
                self.adjust()
        return 0

    def look(self):
        with self.mutex:
            self.adjust()

    cdef int adjust(self) except -1:
        cdef double oldest_s, interval_s = min(len(self.began_s) * STEP_S, LONGEST_S) or IDLE_S
        self.is_long = False
        for oldest_s in self.began_s.values():
            self.is_long = not self.has_consensus and <double> monotonic() - oldest_s < SLOW_S
            break
        setswitchinterval(max(interval_s, BRIEF_S) if self.is_long else interval_s)
        return 0


cdef class TurnsFields:
    def __init__(self, Capacity capacity not None, SwitchInterval interval not None):
        self._running, self._running_of, self.interval = capacity, {}, interval

    cdef int count(self, Turn turn, int change) except -1:
        """Notes that the turn begins or ceases to run. The caller holds the mutex."""
        self._running.add(turn.is_reader, change)
        self.interval.note_running(turn, change > 0)
        if turn.user is not None and (count := self._running_of.pop(turn.user, 0) + change):
            self._running_of[turn.user] = count
        return 0


@cython.final
cdef class Turn:
    def __init__(self, TurnsFields turns not None, bint is_reader, user=None):
        self.turns, self.is_reader, self.user = turns, is_reader, user

    cpdef bint try_start(self) except -1:
        with self.turns.mutex:
            return self.started()

    cdef bint started(self) except -1:
        if not self.turns._running.has_room(self.is_reader):     # if there is room, none of its kind is queued
            return False
        self.turns.count(self, 1)
        self.state = RUNNING
        return True

    def start(self, on_start, queue_max, bint may_hold_locks):
        with self.turns.mutex:
            if self.started():
                return True
            self.may_hold_locks = may_hold_locks and not self.is_reader
            self.turns._enqueue(self, queue_max)
            self.turns.waiting += 1
            self.state, self.on_start = QUEUED, on_start
            return False

    def set_blocked(self, bint is_blocked):
        self.become(BLOCKED if is_blocked else RUNNING)

    cpdef end(self):
        self.become(ENDED)

    cdef int become(self, int state) except -1:
        cdef TurnsFields turns = self.turns
        cdef Turn turn
        cdef list following = []
        cdef int before
        with turns.mutex:
            before = self.state
            if before == state or before == ENDED:
                return 0
            self.state = state
            turns.blocked += (state == BLOCKED) - (before == BLOCKED)
            if before == QUEUED:
                del turns._queue_of(self)[self]
                turns.waiting -= 1
            elif state == RUNNING:
                turns.count(self, 1)
            elif before == RUNNING:
                turns.count(self, -1)
                while turns.waiting and (turn := turns._take_next()) is not None:
                    turns.waiting -= 1
                    turn.started()
                    following.append(turn)
        for turn in following:
            turn.on_start()
        return 0
