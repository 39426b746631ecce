"""The lock service: it takes locks of this process's table for another process, a follower or a worker.

It knows nothing of how requests arrive. sessions.py passes on those of followers, attached/session.py those of workers.
At a follower the table is a RemoteTable, so its workers' locks count as its own at the leader.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any
from weakref import WeakValueDictionary

from phantomdb.cluster.leading_table import LeadingTable, StandIn
from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.messages import Acquire, Enter, OfOwner, Release, Who
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import DatabaseClosed
from phantomdb.core.storage.locks import Mode
from phantomdb.core.support.stopping import thread

if TYPE_CHECKING:
    from phantomdb.cluster.locks.remote_table import RemoteTable

Answer = bool | Callable[[], bool]  # a function has to be called for the answer, in a thread that may wait


class GrantedLocks:
    """The locks of one other process. Thread-safe. No wait for a lock holds the `mutex`."""

    stand_in = StandIn

    def __init__(self, table: LeadingTable | RemoteTable) -> None:
        self.table, self.mutex = table, threading.RLock()
        self.owners: dict[int, StandIn] = {}  # by the other's key: the owners that hold or wait
        self._alive: WeakValueDictionary[int, StandIn] = WeakValueDictionary()  # these, and their sessions
        self.told: Counter[int] = Counter()  # the relations that the other takes for strong
        self.is_closed = False

    def _described(self, who: Who) -> StandIn:
        """Return the stand-in for an owner, updated with what the request says about the owner."""
        if self.is_closed:
            raise DatabaseClosed
        owner = self.owners[who.owner] = self._alive.setdefault(who.owner, self.stand_in(is_client=who.owner > 0))
        owner.age, owner.pid = who.age, who.pid
        if who.party and owner.session is None:
            owner.session = self._alive.setdefault(who.party, self.stand_in(who.pid, is_client=True))
        return owner

    # ---------------------------------------------------------------- requests

    def enter(self, request: Enter) -> bool:
        with self.mutex:
            owner = self._described(request)
            owner.number = request.number
            owner.numbers.add(request.number)
            self.table.enter(owner)
        return True

    def acquire(self, request: Acquire) -> Answer:
        """Unless the request `keeps` the lock, this is LockTable.wait_for(). With a timeout of 0 it is
        LockTable.try_acquire()."""
        table, lock = self.table, (request.target, request.mode)

        def take(timeout_s: float) -> bool:
            if timeout_s > 0:
                (table.acquire if request.keeps else table.wait_for)(owner, *lock, timeout_s)
                return True
            if not table.try_acquire(owner, *lock):
                return False
            if not request.keeps:
                table.release(owner, [lock])
            return True

        with self.mutex:
            owner = self._described(request)
            if not table.must_ask(*lock) and ((is_granted := take(0.0)) or request.timeout_s <= 0):
                self._forget_if_idle(request.owner)
                return is_granted
            return self._waiting(request.owner, partial(take, request.timeout_s))

    def outwait(self, request: Acquire) -> Answer:
        with self.mutex:
            owner = self._described(request)
            return self._waiting(
                request.owner, partial(self.table.outwait, owner, request.target, request.mode, request.timeout_s)
            )

    def _waiting(self, key: int, wait: Callable[[], bool]) -> Answer:
        owner = self.owners[key]
        owner.is_cancelled, owner.is_waiting = False, True

        def answer() -> bool:
            thread.check = owner.check
            try:
                return wait()
            finally:
                with self.mutex:
                    thread.check, owner.is_waiting = None, False
                    if self.owners.get(key) is not owner:  # it has ended meanwhile
                        self.table.release_all(owner)
                    self._forget_if_idle(key)

        return answer

    def cancel(self, request: OfOwner) -> bool:
        if owner := self.owners.get(request.owner):
            owner.is_cancelled = True
        return True

    def release(self, request: Release) -> bool:
        with self.mutex:
            if request.locks is None:
                self._release_all(request.owner)
            elif (owner := self.owners.get(request.owner)) is not None:
                owner.numbers -= {name for (kind, name), _ in request.locks if kind == "transaction"}
                self.table.release(owner, request.locks)
                self._forget_if_idle(request.owner)
        return True

    def _release_all(self, key: int) -> None:
        if (owner := self.owners.pop(key, None)) is not None:
            owner.is_cancelled = True
            self.table.release(owner, [(("transaction", number), Mode.EXCLUSIVE) for number in owner.numbers])
            self.table.release_all(owner)

    def _forget_if_idle(self, key: int) -> None:
        if (owner := self.owners.get(key)) is not None and not (owner.held or owner.numbers or owner.is_waiting):
            del self.owners[key]

    # ---------------------------------------------------------------- weak locks, which the other process only notes

    def begin(self) -> dict[int, int]:
        """Return the relations on which the other has to ask for weak locks from its start."""
        with self.mutex:
            self.told.update(self.table.strong_relations())
            return dict(self.told)

    def enter_weak(self, relation: int, locks: Iterable[tuple[Who, Mode]]) -> None:
        """Enter the answer to STRONG. The caller counts that request in `told`, and lets no release overtake it."""
        with self.mutex:
            for who, mode in () if self.is_closed else locks:
                self.table.note_weak(self._described(who), ("relation", relation), mode)

    def take_back(self) -> dict[int, int]:
        """Return the relations that are no longer strong, and how often the other was told that they are. It never
        waits, so the caller has to ask again."""
        if not self.told or not self.mutex.acquire(blocking=False):
            return {}
        try:
            return {relation: self.told.pop(relation) for relation in self.told.keys() - self.table.strong_relations()}
        finally:
            self.mutex.release()

    # ---------------------------------------------------------------- the end

    def cancel_waits(self) -> None:
        for owner in self.owners.copy().values():
            owner.is_cancelled = True

    def close(self) -> None:
        with self.mutex:
            self.is_closed = True
            for key in list(self.owners):
                self._release_all(key)


Handler = Callable[[GrantedLocks, Any], Answer]
HANDLERS: list[tuple[Method[Any, bool], Handler]] = [
    (messages.ENTER, GrantedLocks.enter),
    (messages.ACQUIRE, GrantedLocks.acquire),
    (messages.OUTWAIT, GrantedLocks.outwait),
    (messages.CANCEL, GrantedLocks.cancel),
    (messages.RELEASE, GrantedLocks.release),
]
