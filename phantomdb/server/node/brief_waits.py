"""Inline statements that have met a locked row, and wait for it without a thread.

    UPDATE of row k --> the queue of k --> its holder ends --> the loop runs the first again, then the next, ...
                                       '-> that takes long --> the pool runs all of them

Most waits are as short as a commit. Only those in the pool are listed in pg_locks, time out and reveal deadlocks.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from phantomdb.core.storage.locks.holder import Blocker

HOLDER_S = 0.05  # that a queue waits for one holder
WHOLE_S = 0.5  # that a statement waits in a queue that moves


class Waiter(Protocol):
    def run_again(self) -> Blocker | None:
        """What is in its way now. None: it waits no more."""

    def take_thread(self) -> None:
        """Goes on waiting in a thread of the pool."""


class _Queue:
    def __init__(self, key: bytes) -> None:
        self.key = key
        self.waiters: deque[tuple[Waiter, float]] = deque()  # each with the end of its patience
        self.until_s = math.inf


class BriefWaits:
    """Methods are for the loop's thread. `soon` has that thread call a function."""

    def __init__(self, soon: Callable[[Callable[[], object]], None]) -> None:
        self._soon = soon
        self.queues: dict[bytes, _Queue] = {}

    def add(self, waiter: Waiter, blocker: Blocker, until_s: float | None = None) -> None:
        queue = self.queues.get(blocker.key) or _Queue(blocker.key)
        queue.waiters.append((waiter, until_s or monotonic() + WHOLE_S))
        if self.queues.setdefault(queue.key, queue) is queue and len(queue.waiters) == 1:
            self._watch(queue, blocker)

    def _watch(self, queue: _Queue, blocker: Blocker) -> None:
        queue.until_s = min(monotonic() + HOLDER_S, queue.waiters[0][1])
        if not blocker.watch(partial(self._soon, partial(self._resume, queue))):
            self._give_up(queue)

    def _resume(self, queue: _Queue) -> None:
        while queue.waiters:
            waiter, until_s = queue.waiters[0]
            blocker = waiter.run_again()
            if blocker is not None and blocker.key == queue.key:
                self._watch(queue, blocker)
                return
            queue.waiters.popleft()
            if not queue.waiters:
                del self.queues[queue.key]
            if blocker is not None:
                self.add(waiter, blocker, until_s)

    def _give_up(self, queue: _Queue) -> None:
        del self.queues[queue.key]
        while queue.waiters:
            queue.waiters.popleft()[0].take_thread()

    def expire(self) -> float | None:
        """Gives threads to those that have waited too long, and returns how long the next has left."""
        now_s, next_s = monotonic(), math.inf
        for queue in list(self.queues.values()):
            if queue.until_s <= now_s:
                self._give_up(queue)
            else:
                next_s = min(next_s, queue.until_s)
        return next_s - now_s if self.queues else None
