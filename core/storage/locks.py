"""Locks on keys, for transactions that prefer waiting to failing (`get_for_update`).

Correctness never depends on the locks: commit validates the reads of a transaction whether or not it held locks, and a
lock does not stop a writer that takes none. Their benefit is that two transactions that both announce a change of the
same key run one after the other, so that neither has to start again at commit.

    key    held by    waiting, in order of arrival
    k1     A          B, C
    k2     B          -

An owner holds its locks until it releases them; a released lock passes to the first in its queue, so nobody jumps the
queue. An owner waits for at most one key, which makes deadlocks easy to detect: starting at the holder of the key that
an owner wants, follow "waits for the holder of" until the chain ends or returns to the owner. (The others in the queue
add nothing, since they wait for the same holder.) The check runs before waiting and under the table's mutex, so a
deadlock never forms. The youngest transaction of the potential cycle is told to start again; this favours old
transactions and lets each succeed in the end.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Container
from typing import Protocol

from phantomdb.core.errors import InvalidArgument, NotLeader, PhantomError, RetryableConflict, TransactionClosed
from phantomdb.core.support.stopping import check, thread, waiting

KEY_TEXT_BYTES = 64
CHECK_S = 0.1  # interval at which a waiter checks whether it should stop
LONGEST_CHECK_S = 0.5  # in a crowd, whose checks would take the processor from the holder
CHECKS_PER_S = 500  # of all waiters together, up to that interval


class LockOwner(Protocol):
    """A transaction, compared by identity. `age`: a number that is smaller for older ones."""

    @property
    def age(self) -> int: ...


class Locks(Protocol):
    """A LockTable, here or at the leader."""

    def acquire(self, owner: LockOwner, key: bytes, timeout_s: float) -> None: ...
    def acquire_new(self, owner: LockOwner, key: bytes) -> None: ...
    def wait_for(self, owner: LockOwner, key: bytes, timeout_s: float) -> None: ...
    def release_all(self, owner: LockOwner) -> None: ...
    def close(self) -> None: ...


class _Waiter:
    """One owner in the queue of one lock. Guarded by the table's mutex."""

    __slots__ = ("condition", "failure", "granted", "lock", "owner")

    def __init__(self, owner: LockOwner, lock: _Lock, mutex: threading.Lock) -> None:
        self.owner, self.lock = owner, lock
        self.condition = threading.Condition(mutex)
        self.granted = False
        self.failure: PhantomError | None = None


class _Lock:
    """A held key, and the owners waiting for it. Guarded by the table's mutex."""

    __slots__ = ("key", "owner", "queue", "watchers")

    def __init__(self, key: bytes, owner: LockOwner) -> None:
        self.key, self.owner = key, owner
        self.queue: deque[_Waiter] = deque()
        self.watchers: tuple[Callable[[], object], ...] = ()


class LockTable:
    """Exclusive locks on keys. All methods may be called from any thread."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()  # guards the fields below
        self._locks: dict[bytes, _Lock] = {}  # only keys that are held
        self._held: dict[LockOwner, list[_Lock]] = {}  # only owners that hold a key
        self._waiting: dict[LockOwner, _Waiter] = {}
        self._is_closed = False

    def acquire(self, owner: LockOwner, key: bytes, timeout_s: float) -> None:
        """Locks `key` for `owner`, waiting up to `timeout_s`; returns at once if `owner` holds it already.

        RetryableConflict: the time is up, or waiting would be a deadlock. TransactionClosed: the owner's locks were
        released meanwhile. Locks that the owner already held are kept in both cases. NotLeader: the table is closed.
        """
        with self._mutex:
            if self._is_closed:
                raise NotLeader
            if owner in self._waiting:
                raise InvalidArgument("the transaction is waiting for a lock in another thread")
            lock = self._locks.get(key)
            if lock is None:
                lock = self._locks[key] = _Lock(key, owner)
                self._held.setdefault(owner, []).append(lock)
            elif lock.owner is not owner:
                self._break_deadlock(owner, lock)
                with waiting():
                    self._wait(_Waiter(owner, lock, self._mutex), timeout_s)

    def try_acquire(self, owner: LockOwner, key: bytes) -> bool:
        """acquire(), unless another owner holds the key; returns whether `owner` has it now."""
        with self._mutex:
            if key not in self._locks and not self._is_closed:
                lock = self._locks[key] = _Lock(key, owner)
                self._held.setdefault(owner, []).append(lock)
            return key in self._locks and self._locks[key].owner is owner

    def acquire_new(self, owner: LockOwner, key: bytes) -> None:
        """acquire() of a key that nobody else knows yet."""
        self.acquire(owner, key, 0.0)

    def wait_for(self, owner: LockOwner, key: bytes, timeout_s: float) -> None:
        """Like acquire(), but releases the key at once, also if `owner` held it before."""
        self.acquire(owner, key, timeout_s)
        with self._mutex:
            lock = self._locks.get(key)
            if lock is None or lock.owner is not owner:  # another thread has released all of the owner's
                return
            self._held[owner].remove(lock)
            if not self._held[owner]:
                del self._held[owner]
            self._hand_over(lock)

    def release(self, owner: LockOwner, keys: Container[bytes]) -> None:
        """Releases those of the keys that `owner` holds."""
        with self._mutex:
            held = self._held.pop(owner, [])
            if kept := [lock for lock in held if lock.key not in keys]:
                self._held[owner] = kept
            for lock in held:
                if lock.key in keys:
                    self._hand_over(lock)

    def watch(self, key: bytes, released: Callable[[], object]) -> bool:
        """Has `released` called when the present holder of `key` lets go of it; at once if there is none. That must
        neither block nor raise. False: others wait for the key, and the caller must not overtake them."""
        with self._mutex:
            lock = self._locks.get(key)
            if self._is_closed or (lock is not None and lock.queue):
                return False
            if lock is None:
                released()
            else:
                lock.watchers += (released,)
            return True

    def release_all(self, owner: LockOwner) -> None:
        """Releases everything that `owner` holds or waits for. Calling it again, or for an owner without locks, is
        harmless."""
        if not self._locks:  # then nobody waits either
            return
        with self._mutex:
            waiter = self._waiting.get(owner)
            if waiter is not None:
                self._dismiss(waiter, TransactionClosed())
            for lock in self._held.pop(owner, ()):
                self._hand_over(lock)

    def close(self) -> None:
        """Ends all waits, and grants no lock any more: the term is over (term.py)."""
        with self._mutex:
            self._is_closed = True
            for waiter in list(self._waiting.values()):
                self._dismiss(waiter, NotLeader())

    def holder(self, key: bytes) -> LockOwner | None:
        """The current holder of `key`."""
        with self._mutex:
            lock = self._locks.get(key)
            return lock.owner if lock is not None else None

    def listed(self) -> list[tuple[bytes, list[LockOwner]]]:
        """Each key with its holder, and then those who wait for it."""
        with self._mutex:
            return [(key, [lock.owner, *(waiter.owner for waiter in lock.queue)]) for key, lock in self._locks.items()]

    def holds_any(self, owner: LockOwner) -> bool:
        return owner in self._held

    def waiter_count(self, key: bytes) -> int:
        """The number of owners waiting for `key`."""
        with self._mutex:
            lock = self._locks.get(key)
            return len(lock.queue) if lock is not None else 0

    # ---- all functions below require the mutex

    def _wait(self, waiter: _Waiter, timeout_s: float) -> None:
        lock = waiter.lock
        deadline = time.monotonic() + timeout_s
        lock.queue.append(waiter)
        self._waiting[waiter.owner] = waiter
        try:
            while not waiter.granted and waiter.failure is None:
                left = deadline - time.monotonic()
                if left <= 0:
                    waiter.failure = _conflict(
                        "55P03",
                        f"canceling statement due to lock timeout: waited {timeout_s:g} s for the lock on key "
                        f"{_key_text(lock.key)}; run the transaction again",
                    )
                    break
                check()
                pause_s = min(max(CHECK_S, len(self._waiting) / CHECKS_PER_S), LONGEST_CHECK_S)
                waiter.condition.wait(min(left, threading.TIMEOUT_MAX if thread.check is None else pause_s))
        finally:  # also if Ctrl-C ends the wait
            if not waiter.granted:
                self._leave_queue(waiter)
        if waiter.failure is not None:
            raise waiter.failure

    def _hand_over(self, lock: _Lock) -> None:
        if lock.watchers:
            watchers, lock.watchers = lock.watchers, ()
            for released in watchers:
                released()
        if not lock.queue:
            del self._locks[lock.key]
            return
        waiter = lock.queue.popleft()
        del self._waiting[waiter.owner]
        lock.owner = waiter.owner
        self._held.setdefault(waiter.owner, []).append(lock)
        waiter.granted = True
        waiter.condition.notify()

    def _dismiss(self, waiter: _Waiter, failure: PhantomError) -> None:
        self._leave_queue(waiter)
        waiter.failure = failure
        waiter.condition.notify()

    def _leave_queue(self, waiter: _Waiter) -> None:
        if self._waiting.get(waiter.owner) is waiter:  # not yet dismissed
            del self._waiting[waiter.owner]
            waiter.lock.queue.remove(waiter)

    def _break_deadlock(self, owner: LockOwner, requested: _Lock) -> None:
        cycle: list[LockOwner] = [owner]
        lock = requested
        while lock.owner is not owner:
            waiter = self._waiting.get(lock.owner)
            if waiter is None:
                return  # its holder is running: no cycle
            cycle.append(lock.owner)
            lock = waiter.lock
        victim = max(cycle, key=lambda member: member.age)
        failure = _conflict(
            "40P01",
            f"deadlock detected: {len(cycle)} transactions wait for each other, this one for the lock on key "
            f"{_key_text(requested.key if victim is owner else self._waiting[victim].lock.key)}; run it again",
        )
        if victim is owner:
            raise failure
        self._dismiss(self._waiting[victim], failure)


def _conflict(sqlstate: str, message: str) -> RetryableConflict:
    error = RetryableConflict(message)
    error.sqlstate = sqlstate
    return error


def _key_text(key: bytes) -> str:
    return repr(key[:KEY_TEXT_BYTES]) + ("..." if len(key) > KEY_TEXT_BYTES else "")
