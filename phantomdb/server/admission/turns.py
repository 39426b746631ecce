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
from collections import OrderedDict

from phantomdb.protocol._ext.turn_taking import Turn, TurnsFields
from phantomdb.protocol.errors import Overloaded
from phantomdb.server.admission.quotas import Capacity
from phantomdb.server.interpreter import switch_interval

__all__ = ["Turn", "Turns"]


class Turns(TurnsFields):
    """Thread-safe: its base calls the private methods under its mutex."""

    def __init__(self, capacity: Capacity) -> None:
        super().__init__(capacity, switch_interval)
        # The values number the arrivals.
        self._holders: OrderedDict[Turn, int] = OrderedDict()
        self._writers: OrderedDict[Turn, int] = OrderedDict()
        self._readers: OrderedDict[Turn, int] = OrderedDict()
        self._arrivals = itertools.count()

    @property
    def running(self) -> int:
        return len(self._running)

    def _enqueue(self, turn: Turn, queue_max: int | None) -> None:
        ahead = self.waiting - (0 if turn.is_reader else len(self._readers))
        if queue_max is not None and ahead >= queue_max and not turn.may_hold_locks:
            raise Overloaded
        self._queue_of(turn)[turn] = next(self._arrivals)

    def _queue_of(self, turn: Turn) -> OrderedDict[Turn, int]:
        return self._readers if turn.is_reader else self._holders if turn.may_hold_locks else self._writers

    def _take_next(self) -> Turn | None:
        """Takes the turn that is due out of its queue, if there is room for one."""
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
            turn = min(queue, key=lambda other: self._running_of.get(other.user, 0))
        del queue[turn]
        return turn
