"""The owner takes locks for a worker, as a cluster's leader does for a follower (cluster/locks/sessions.py).

A leader runs these requests in its loop, and gives a thread to one that has to wait. Here each has a thread already. So
a mutex stands for the loop, and is let go during a wait.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import TypeVar
from weakref import WeakValueDictionary

from phantomdb.attached.messages import Handlers
from phantomdb.attached.sharing import OwnerTable
from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.messages import Acquire, Enter, OfOwner, Release, Who
from phantomdb.cluster.locks.sessions import Session
from phantomdb.cluster.transactions.tasks import Coro, Future
from phantomdb.core.errors import DatabaseClosed
from phantomdb.core.storage.locks import Mode
from phantomdb.core.support.stopping import thread

T = TypeVar("T")


class WorkerLocks(Session):
    """The locks of one worker. Thread-safe."""

    table: OwnerTable

    def __init__(self, table: OwnerTable, handlers: Handlers) -> None:  # the base's would ask a cluster for these
        self.table, self.owners, self._alive = table, {}, WeakValueDictionary()
        self.told, self.is_lost, self.closed = Counter(), False, Future()
        self._mutex, self._has_begun = threading.Lock(), False
        handlers.serve(messages.ENTER, self._enter)
        handlers.serve(messages.ACQUIRE, self._acquire)
        handlers.serve(messages.OUTWAIT, self._outwait)
        handlers.serve(messages.CANCEL, self._cancel)
        handlers.serve(messages.RELEASE, self._release)

    def begin(self, tell: Callable[[dict[int, int]], None]) -> None:
        """Has tell() say on which relations the worker must ask for weak locks. Until then collect() skips it."""
        with self._mutex:
            self._has_begun = True
            self.told.update(self.table.strong_relations())
            tell(dict(self.told))

    def collect(self, relation: int, ask: Callable[[], list[tuple[Who, Mode]]]) -> None:
        """Enters the weak locks on a relation that ask() returns. Their release cannot overtake that answer, since it
        needs the mutex."""
        with self._mutex:
            if self._has_begun and not self.is_lost:
                self.told[relation] += 1
                for who, mode in ask():
                    self.table.grant(self.described(who), ("relation", relation), mode)

    def take_back(self) -> dict[int, int]:
        """Returns the relations that are no longer strong, and how often the worker was told that they are."""
        if not self.told or not self._mutex.acquire(blocking=False):
            return {}
        try:
            return {relation: self.told.pop(relation) for relation in self.told.keys() - self.table.strong_relations()}
        finally:
            self._mutex.release()

    def cancel_waits(self) -> None:
        for owner in self.owners.copy().values():
            owner.is_cancelled = True

    def close(self) -> None:
        with self._mutex:
            super().close()

    async def in_thread(self, key: int, wait: Callable[[], bool]) -> bool:
        owner = self.owners[key]
        owner.is_cancelled, owner.is_waiting, thread.check = False, True, owner.check
        self._mutex.release()
        try:
            return wait()
        finally:
            self._mutex.acquire()
            thread.check = None
            self._end_wait(key, owner)

    def _require_open(self) -> None:
        if self.is_lost:
            raise DatabaseClosed

    def _enter(self, request: Enter) -> bool:
        with self._mutex:
            self._require_open()
            owner = self.described(request)
            owner.number = request.number
            owner.numbers.add(request.number)
            self.table.enter(owner)
        return True

    def _acquire(self, request: Acquire) -> bool:
        self.table.enter_awaited(request.target)  # outside the mutex, which this worker's answer may need
        with self._mutex:
            self._require_open()
            self.described(request)
            return _result(
                self.take(request.owner, request.target, request.mode, request.timeout_s, keeps=request.keeps)
            )

    def _outwait(self, request: Acquire) -> bool:
        with self._mutex:
            self._require_open()
            wait = partial(self.table.outwait, self.described(request), request.target, request.mode, request.timeout_s)
            return _result(self.in_thread(request.owner, wait))

    def _cancel(self, request: OfOwner) -> bool:
        if owner := self.owners.get(request.owner):
            owner.is_cancelled = True
        return True

    def _release(self, request: Release) -> bool:
        with self._mutex:
            if request.locks is None:
                self.release_all(request.owner)
            else:
                self.release(request.owner, request.locks)
        return True


def _result(work: Coro[T]) -> T:
    """Runs a coroutine that never suspends."""
    try:
        work.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise AssertionError("a request for a lock has awaited a future")
