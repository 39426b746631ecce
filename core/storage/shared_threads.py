"""Background threads that several stores share: those of the groups on one node. The stores take turns in each.

any engine --eventfd--> the log thread, which passes on the rest --> the flush thread, the compaction threads
"""

from __future__ import annotations

import select
import threading
import time
from collections import Counter
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.storage.engine import COMPACT, FLUSH, LOG
from phantomdb.core._ext.storage.tree import RateLimiter
from phantomdb.core.support.events import Waker

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import EngineControl
    from phantomdb.core.storage.options import Options

CHECK_S = 5.0  # for work that only time makes due, such as the removal of expired versions


class Member(Protocol):
    """A store's Background."""

    control: EngineControl

    def step(self, kind: int) -> bool: ...


class SharedThreads:
    """`options` give the number of compactions and their rate, for all stores together. Close the stores first."""

    def __init__(self, options: Options) -> None:
        self.limiter = RateLimiter(options.compaction_bytes_per_second)
        self._waker = Waker()
        self._changed = threading.Condition()  # guards the fields below
        self._members: set[Member] = set()
        self._due: dict[int, dict[Member, None]] = {FLUSH: {}, COMPACT: {}}  # in the order of their turns
        self._working: Counter[Member] = Counter()
        self._is_closed = False
        kinds = [(FLUSH, "flush")] + [(COMPACT, "compact")] * options.compaction_threads
        self._threads = [threading.Thread(target=self._watch, name="phantomdb-groups-log", daemon=True)] + [
            threading.Thread(target=self._work, args=(kind,), name=f"phantomdb-groups-{name}", daemon=True)
            for kind, name in kinds
        ]
        for thread in self._threads:
            thread.start()

    def add(self, member: Member) -> None:
        with self._changed:
            self._members.add(member)
        member.control.set_work_fd(self._waker.write_fd)

    def remove(self, member: Member) -> None:
        """Return once no thread works for it."""
        member.control.set_work_fd(-1)
        with self._changed:
            self._members.discard(member)
            for due in self._due.values():
                due.pop(member, None)
            self._changed.wait_for(lambda: not self._working[member])
            del self._working[member]

    def close(self) -> None:
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
        self._waker.wake()
        for thread in self._threads:
            thread.join()
        self._waker.close()

    def _watch(self) -> None:
        poll, next_check = select.poll(), 0.0
        poll.register(self._waker.read_fd, select.POLLIN)
        while not self._is_closed:
            if poll.poll(max(0.0, next_check - time.monotonic()) * 1000):
                self._waker.clear()
            periodic = 0
            if time.monotonic() >= next_check:
                periodic, next_check = COMPACT | LOG, time.monotonic() + CHECK_S
            with self._changed:
                flagged = [
                    (member, periodic | member.control.wait_for_work(FLUSH | COMPACT | LOG, 0))
                    for member in self._members
                ]
                for member, flags in flagged:
                    for kind, due in self._due.items():
                        if flags & kind:
                            due[member] = None
                            self._changed.notify_all()
            for member, flags in flagged:
                if flags & LOG and self._step(member, LOG):
                    member.control.wake_workers(LOG)

    def _work(self, kind: int) -> None:
        due = self._due[kind]
        while True:
            with self._changed:
                self._changed.wait_for(lambda: due or self._is_closed)
                if self._is_closed:
                    return
                del due[member := next(iter(due))]
            if self._step(member, kind):
                with self._changed:
                    if member in self._members:
                        due[member] = None

    def _step(self, member: Member, kind: int) -> bool:
        with self._changed:
            if member not in self._members:
                return False
            self._working[member] += 1
        try:
            return member.step(kind)
        finally:
            with self._changed:
                self._working[member] -= 1
                if member not in self._members:
                    self._changed.notify_all()
