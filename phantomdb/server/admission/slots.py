"""Admission slots: the right to run a statement. Only so many statements have one; the others wait in the order of
arrival. Only among the users of an application, the one with the fewest running statements goes first.

    queued --> running <--> blocked: it waits for a lock or for changes, and another statement has its place
                  '--> ended

Waiters must never keep the holder of their lock from running. So a blocked statement counts for nothing, and the
requests of a client that may hold locks go first and are never refused. A blocked statement continues at once when its
wait ends, even beyond the limit, since it has the lock by then.
"""

from __future__ import annotations

import itertools
import threading
from collections import OrderedDict
from collections.abc import Callable
from typing import TYPE_CHECKING, Literal, Protocol

from phantomdb.core.support.stopping import step_aside, thread
from phantomdb.protocol.errors import Overloaded
from phantomdb.server.admission.quotas import Capacity
from phantomdb.server.interpreter import switch_interval

if TYPE_CHECKING:
    from phantomdb.query.support.cancellation import Cancellation

_State = Literal["new", "queued", "running", "blocked", "ended"]


class Queueing(Protocol):
    """The limits of a wait for a slot (limits.py). None means that there is no such limit."""

    @property
    def queue(self) -> int | None: ...
    @property
    def request_timeout_s(self) -> float | None: ...


class AdmissionSlot:
    """The slot of one request. Any thread may call its methods."""

    __slots__ = ("_slots", "is_reader", "may_hold_locks", "on_start", "state", "user")

    def __init__(self, slots: AdmissionSlots, is_reader: bool, user: str | None = None) -> None:
        self._slots, self.is_reader, self.user = slots, is_reader, user
        self.may_hold_locks = False
        self.state: _State = "new"

    def try_start(self) -> bool:
        """Whether there was room, so that it runs."""
        with self._slots.mutex:
            return self._slots.admit(self)

    def start(self, on_start: Callable[[], object], queue_max: int | None, may_hold_locks: bool) -> bool:
        """Starts the slot and returns True, or queues it and returns False; `on_start`, which must not block, is then
        called later. Raises Overloaded if `queue_max` requests wait already; readers that wait do not count against a
        writer."""
        with self._slots.mutex:
            if self._slots.admit(self):
                return True
            self.may_hold_locks, self.on_start = may_hold_locks and not self.is_reader, on_start
            self._slots.enqueue(self, queue_max)
            return False

    def acquire(self, limits: Queueing, cancellation: Cancellation, may_hold_locks: Callable[[], bool]) -> None:
        """Returns when the slot runs; the calling thread then gives it up during each wait, until release(). Raises
        Overloaded and StatementCancelled, and must be released even so."""
        thread.on_wait = self.set_blocked
        if self.try_start():
            return
        woken = threading.Event()
        if self.start(woken.set, limits.queue, may_hold_locks()):
            return
        step_aside()
        cancellation.add(woken.set)
        try:
            if not woken.wait(limits.request_timeout_s):
                raise Overloaded
        finally:
            cancellation.remove(woken.set)
        cancellation.check()

    def release(self) -> None:
        """end(), in the thread that has acquired the slot."""
        thread.on_wait = None
        self.end()

    def set_blocked(self, is_blocked: bool) -> None:
        """Notes whether the request's thread waits. This is the callback core.stopping.thread.on_wait."""
        self._slots.change(self, "blocked" if is_blocked else "running")

    def end(self) -> None:
        """Gives up its place, in the queue too. It may be called more than once."""
        self._slots.change(self, "ended")


class AdmissionSlots:
    """Counts the running slots, and queues those that wait. Only an AdmissionSlot changes the counts."""

    def __init__(self, capacity: Capacity) -> None:
        self.mutex = threading.Lock()  # guards all of this, and the state of each slot
        self.blocked = self.waiting = 0
        self._running = capacity
        self._running_of: dict[str | None, int] = {}  # by user
        # The values number the arrivals.
        self._holders: OrderedDict[AdmissionSlot, int] = OrderedDict()
        self._writers: OrderedDict[AdmissionSlot, int] = OrderedDict()
        self._readers: OrderedDict[AdmissionSlot, int] = OrderedDict()
        self._arrivals = itertools.count()

    @property
    def running(self) -> int:
        return len(self._running)

    @property
    def limit(self) -> int:
        """Of the running slots; 0: there is none."""
        return self._running.limit or 0

    def admit(self, slot: AdmissionSlot) -> bool:
        """Lets the slot run if there is room; then none of its kind is queued. The caller holds the mutex."""
        if not self._running.has_room(slot.is_reader):
            return False
        self._count(slot, 1)
        slot.state = "running"
        return True

    def enqueue(self, slot: AdmissionSlot, queue_max: int | None) -> None:
        """The caller holds the mutex. Raises Overloaded."""
        ahead = self.waiting - (0 if slot.is_reader else len(self._readers))
        if queue_max is not None and ahead >= queue_max and not slot.may_hold_locks:
            raise Overloaded
        self._queue_of(slot)[slot] = next(self._arrivals)
        self.waiting += 1
        slot.state = "queued"

    def change(self, slot: AdmissionSlot, state: _State) -> None:
        """Gives the slot a new state, and starts those for which that makes room."""
        started = []
        with self.mutex:
            before = slot.state
            if before in (state, "ended"):
                return
            slot.state = state
            self.blocked += (state == "blocked") - (before == "blocked")
            if before == "queued":
                del self._queue_of(slot)[slot]
                self.waiting -= 1
            elif state == "running":
                self._count(slot, 1)
            elif before == "running":
                self._count(slot, -1)
                while self.waiting and (following := self._take_next()) is not None:
                    self.waiting -= 1
                    self.admit(following)
                    started.append(following)
        for following in started:
            following.on_start()

    def _count(self, slot: AdmissionSlot, change: int) -> None:
        """Notes that the slot begins or ceases to run."""
        self._running.add(slot.is_reader, change)
        switch_interval.note_running(slot, change > 0)
        if slot.user is not None and (count := self._running_of.pop(slot.user, 0) + change):
            self._running_of[slot.user] = count

    def _queue_of(self, slot: AdmissionSlot) -> OrderedDict[AdmissionSlot, int]:
        return self._readers if slot.is_reader else self._holders if slot.may_hold_locks else self._writers

    def _take_next(self) -> AdmissionSlot | None:
        """Takes the slot that is due out of its queue, if there is room for one."""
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
        slot = next(iter(queue))
        if slot.user in self._running_of:
            slot = min(queue, key=lambda other: self._running_of.get(other.user, 0))
        del queue[slot]
        return slot
