"""Turns: the right to run a statement. Only so many statements have one; the others wait in the order of arrival.
Only among the users of an application, the one with the fewest running statements goes first.

    queued --> running <--> blocked: it waits for a lock or for changes, and another statement has its place
                  '--> ended

Waiters must never keep the holder of their lock from running. So a blocked statement counts for nothing, and the
requests of a client that may hold locks go first and are never refused. A blocked statement continues at once when its
wait ends, even beyond the limit, since it has the lock by then.
"""

from __future__ import annotations

import itertools
import threading
from collections import Counter, OrderedDict
from collections.abc import Callable

from phantomdb.protocol.errors import Overloaded
from phantomdb.server.admission.quotas import Capacity
from phantomdb.server.interpreter import switch_interval

_NEW, _QUEUED, _RUNNING, _BLOCKED, _ENDED = range(5)  # not an enum, whose members are slow to look up


class Turns:
    """Thread-safe."""

    def __init__(self, capacity: Capacity) -> None:
        self._running = capacity
        self._mutex = threading.Lock()  # guards all of this, and the state of each turn
        # The values number the arrivals.
        self._holders: OrderedDict[Turn, int] = OrderedDict()
        self._writers: OrderedDict[Turn, int] = OrderedDict()
        self._readers: OrderedDict[Turn, int] = OrderedDict()
        self._arrivals = itertools.count()
        self._running_of = Counter[str | None]()  # by user
        self.blocked = 0

    @property
    def running(self) -> int:
        return len(self._running)

    @property
    def waiting(self) -> int:
        return len(self._holders) + len(self._writers) + len(self._readers)

    def _queue_of(self, turn: Turn) -> OrderedDict[Turn, int]:
        return self._readers if turn.is_reader else self._holders if turn.may_hold_locks else self._writers

    def _next(self) -> Turn | None:
        """Under the mutex: starts the turn that is due, if there is room for one."""
        if self._holders and self._running.has_room(False):
            queue = self._holders
        else:
            queues = [
                queue
                for queue, is_reader in ((self._writers, False), (self._readers, True))
                if queue and self._running.has_room(is_reader)
            ]
            if not queues:
                return None
            queue = min(queues, key=lambda queue: next(iter(queue.values())))
        turn = next(iter(queue))
        if turn.user in self._running_of:
            turn = min(queue, key=lambda other: self._running_of[other.user])
        del queue[turn]
        turn._state = _RUNNING
        self._count(turn, 1)
        return turn

    def _count(self, turn: Turn, change: int) -> None:
        """Notes that the turn begins or ceases to run. The caller holds the mutex."""
        self._running.add(turn.is_reader, change)
        switch_interval.note_running(turn, change > 0)
        if turn.user is not None:
            self._running_of[turn.user] += change
            if not self._running_of[turn.user]:
                del self._running_of[turn.user]


class Turn:
    """The turn of one request. Any thread may call its methods."""

    __slots__ = ("_on_start", "_state", "_turns", "is_reader", "may_hold_locks", "user")

    def __init__(self, turns: Turns, is_reader: bool, user: str | None = None) -> None:
        self._turns, self.is_reader, self.may_hold_locks, self.user = turns, is_reader, False, user
        self._state = _NEW

    def try_start(self) -> bool:
        """Whether there was room, so that it runs."""
        with self._turns._mutex:
            return self._started()

    def _started(self) -> bool:
        if not self._turns._running.has_room(self.is_reader):  # if there is room, none of its kind is queued
            return False
        self._turns._count(self, 1)
        self._state = _RUNNING
        return True

    def start(self, on_start: Callable[[], object], queue_max: int | None, may_hold_locks: bool) -> bool:
        """Starts the turn and returns True, or queues it and returns False; `on_start`, which must not block, is then
        called later. Raises Overloaded if `queue_max` requests wait already; readers that wait do not count against a
        writer."""
        turns = self._turns
        with turns._mutex:
            if self._started():
                return True
            self.may_hold_locks = may_hold_locks and not self.is_reader
            ahead = turns.waiting - (0 if self.is_reader else len(turns._readers))
            if queue_max is not None and ahead >= queue_max and not self.may_hold_locks:
                raise Overloaded
            self._state, self._on_start = _QUEUED, on_start
            turns._queue_of(self)[self] = next(turns._arrivals)
            return False

    def set_blocked(self, is_blocked: bool) -> None:
        """Notes whether the request's thread waits. This is the callback core.stopping.thread.on_wait."""
        self._become(_BLOCKED if is_blocked else _RUNNING)

    def end(self) -> None:
        """Gives up its place, in the queue too. It may be called more than once."""
        self._become(_ENDED)

    def _become(self, state: int) -> None:
        turns, following = self._turns, []
        with turns._mutex:
            before = self._state
            if before in (state, _ENDED):
                return
            self._state = state
            turns.blocked += (state == _BLOCKED) - (before == _BLOCKED)
            if before == _QUEUED:
                del turns._queue_of(self)[self]
            elif state == _RUNNING:
                turns._count(self, 1)
            elif before == _RUNNING:
                turns._count(self, -1)
                if turns._holders or turns._writers or turns._readers:
                    following = list(iter(turns._next, None))
        for turn in following:
            turn._on_start()
