"""Who holds which lock, and who waits for it.

    target               holders                          queue, in order of arrival
    relation 7           A ROW SHARE, B SHARE             C ACCESS EXCLUSIVE, D ACCESS SHARE
    transaction 17       C EXCLUSIVE                      E SHARE

A request waits for the holders that it conflicts with, and for the conflicting requests before it, so that a stream of
readers cannot starve a definition.

Most locks are never waited for, and so get no entry. A transaction's lock on its own number is entered by the first who
waits for it. ACCESS SHARE and ROW EXCLUSIVE, which every statement takes, are only noted in two sets of their owner,
unless `strong` has the relation; a request in a strong mode counts itself there, and then looks into these sets.

Deadlocks are looked for before each wait, so none ever forms. A cycle that runs through the order of a queue is
resolved by letting a request pass. In any other, the youngest transaction is told to start again, which lets each
succeed in the end.

The work for one request does not grow with the queue: a grant stops at the first request that blocks all others, the
search for cycles first follows only the holders, and a waiter sleeps until it is answered or cancelled.
"""

from __future__ import annotations

import itertools
import os
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from math import inf
from typing import NamedTuple, Protocol, TypeVar

from phantomdb.core._ext.storage.transactions import Owner
from phantomdb.core._ext.support import WouldBlock, is_inline
from phantomdb.core.errors import InvalidArgument, NotLeader, PhantomError, RetryableConflict, TransactionClosed
from phantomdb.core.storage.locks.modes import CONFLICTS, Mode, Target, described
from phantomdb.core.support.stopping import check, running_work, thread, waiting

K = TypeVar("K")
CHECK_S = 0.1  # interval at which a waiter checks whether it should stop
CHECKS_PER_S = 100  # of all waiters together: more would take the processor from the holder
LONGEST_CHECK_S = 0.5  # for a waiter that nobody wakes when it has to stop

serials = itertools.count(1)  # put locks and savepoints in order


class Locks(Protocol):
    """A LockTable, here or at the leader."""

    strong: dict[int, int]

    def enter(self, owner: Owner) -> None: ...
    def entered(self) -> list[Owner]: ...
    def owner_of(self, number: int) -> Owner | None: ...
    def is_known(self, owner: Owner, /) -> bool: ...
    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None: ...
    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool: ...
    def try_acquire_weak(self, owner: Owner, relation: int, mode: Mode) -> bool: ...
    def wait_for(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None: ...
    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool: ...
    def release(self, owner: Owner, locks: Iterable[tuple[Target, Mode]]) -> None: ...
    def release_all(self, owner: Owner) -> None: ...
    def abandon(self, owner: Owner) -> None: ...
    def listed(self) -> list[Entry]: ...
    def close(self) -> None: ...


class Entry(NamedTuple):
    """A lock that is held or waited for."""

    target: Target
    owner: Owner
    mode: Mode
    is_granted: bool


class _Lock:
    """A target that is held or waited for. Guarded by the table's mutex.

    The counts of modes only spare searches. They rise first and fall last, so Ctrl-C cannot leave one too low."""

    __slots__ = ("has_passes", "held_modes", "holders", "queue", "queued_modes", "target", "watchers")

    def __init__(self, target: Target) -> None:
        self.target = target
        self.holders: dict[tuple[Owner, Mode], None] = {}
        self.queue: list[_Request] = []
        self.held_modes: dict[Mode, int] = {}
        self.queued_modes: dict[Mode, int] = {}
        self.has_passes = False  # whether a request in the queue may pass others
        self.watchers: tuple[Callable[[], object], ...] = ()


def _count(counts: dict[K, int], key: K, change: int) -> None:
    """Changes a count in a multiset."""
    if count := counts.get(key, 0) + change:
        counts[key] = count
    else:
        del counts[key]


class _Request:
    """An owner in the queue of a lock. Guarded by the table's mutex."""

    __slots__ = ("earlier", "failure", "is_granted", "lock", "mode", "owner", "party", "passes", "woken")

    def __init__(self, owner: Owner, lock: _Lock, mode: Mode, earlier: list[int]) -> None:
        self.owner, self.party, self.lock, self.mode = owner, owner.session or owner, lock, mode
        # For a strong lock, the numbers of the open transactions. A later one either queues behind the request, or
        # locks no tables and fails at its commit: waiting for a stream of those would starve the request.
        self.earlier = earlier
        self.passes: tuple[Owner, ...] = ()  # the parties before it in the queue that it does not wait for
        self.is_granted = False
        self.failure: PhantomError | None = None
        self.woken = threading.Lock()
        self.woken.acquire()

    def wake(self) -> None:
        """Lets the waiter look for its answer, or for a reason to stop. It needs no mutex."""
        with suppress(RuntimeError):  # it has been woken already
            self.woken.release()


class Watchable:
    """Locks whose release can be awaited without a thread."""

    def watch(self, target: Target, released: Callable[[], object]) -> bool:
        raise NotImplementedError

    def waiter_count(self, target: Target) -> int:
        raise NotImplementedError


class LockTable(Watchable):
    """The locks of one term, and their queues. All methods may be called from any thread."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()  # guards the fields below
        self._locks: dict[Target, _Lock] = {}
        self._waiting: dict[Owner, _Request] = {}  # by party
        self._entered: dict[int, Owner] = {}  # by number
        self._abandoned: deque[Owner] = deque()
        self._is_closed = False
        self.strong: dict[int, int] = {}  # by relation: its holders and requests in SHARE mode or a stronger one
        _tables.add(self)

    def enter(self, owner: Owner) -> None:
        """Lets the owner hold ("transaction", owner.number) from now on. Nobody may know the number yet."""
        self._entered[owner.number] = owner

    def entered(self) -> list[Owner]:
        """The open transactions that have a number."""
        return list(self._entered.copy().values())

    def owner_of(self, number: int) -> Owner | None:
        """The open transaction that has this number, if there is one."""
        return self._entered.get(number)

    def is_known(self, _owner: Owner) -> bool:
        """Whether another node has to hear of the owner's end."""
        return False

    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        """Waits up to `timeout_s` for a lock; returns at once if `owner` holds it already.

        Raises RetryableConflict if the time is up, or waiting would be a deadlock; locks that the owner already held
        are kept in both cases. Raises TransactionClosed if the owner's locks were released meanwhile, and NotLeader if
        the table is closed.
        """
        with self._mutex:
            if self._is_closed:
                raise NotLeader
            if (request := self._ask(owner, target, mode)) is None:
                return
            if timeout_s <= 0 or is_inline():
                self._withdraw(request)
                raise timed_out(target, timeout_s) if timeout_s <= 0 else WouldBlock
            self._break_deadlocks(request)
        with waiting():
            self._wait(request, timeout_s)

    def grant(self, owner: Owner, target: Target, mode: Mode) -> None:
        """Enters a lock that `owner` holds already by other means, whatever it conflicts with."""
        with self._mutex:
            if (target, mode) not in owner.held:
                self._count_strong(target, mode, 1)
                self._hold(owner, self._lock_of(target), mode)

    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool:
        """Acquires a lock unless that would wait or the table is closed. Returns whether `owner` has the lock now."""
        with self._mutex:
            if self._is_closed:
                return False
            if (request := self._ask(owner, target, mode)) is None:
                return True
            self._pass_own_waiters(request)
            if not request.is_granted:
                self._withdraw(request)
            return request.is_granted

    def try_acquire_weak(self, owner: Owner, relation: int, mode: Mode) -> bool:
        """try_acquire() in ACCESS SHARE or ROW EXCLUSIVE mode, for an owner that has entered."""
        relations = owner.reads if mode is Mode.ACCESS_SHARE else owner.writes
        if relation in relations:
            return True
        relations.add(relation)  # first, since a strong request counts itself first
        if relation not in self.strong:
            return True
        relations.discard(relation)
        self.release(owner, ())  # a strong request may have seen it
        if is_granted := self.try_acquire(owner, ("relation", relation), mode):
            relations.add(relation)
        return is_granted

    def wait_for(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        """Like acquire(), but releases the lock at once, also if `owner` held it before."""
        self.acquire(owner, target, mode, timeout_s)
        self.release(owner, [(target, mode)])

    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        """Waits for the end of each transaction that is in the way of a lock now; returns whether there was any."""
        numbers = {
            entry.owner.number
            for entry in self.listed()
            if entry.target == target and entry.mode in CONFLICTS[mode] and entry.owner is not owner
        }
        for number in numbers:
            self.wait_for(owner, ("transaction", number), Mode.SHARE, timeout_s)
        return bool(numbers)

    def release(self, owner: Owner, locks: Iterable[tuple[Target, Mode]]) -> None:
        """Releases those of the locks that `owner` holds, and the relations that have left its two sets."""
        with self._mutex:
            for target, mode in locks:
                if target[0] == "transaction" and self._entered.get(target[1]) is owner:  # type: ignore[arg-type]
                    del self._entered[target[1]]  # type: ignore[arg-type]
                if owner.held.pop((target, mode), 0):
                    self._let_go(owner, target, mode)
            self._grant_strong()

    def release_all(self, owner: Owner) -> None:
        """Releases everything that `owner` holds or waits for. Calling it again, or for an owner without locks, is
        harmless."""
        if owner.number or owner.held or self._waiting:
            with self._mutex:
                self._release_all(owner)

    def abandon(self, owner: Owner) -> None:
        """Releases all of an owner's locks from a finalizer, which may run while its own thread has the mutex. In that
        case the next request, or the next check of a waiter, completes the release."""
        self._abandoned.append(owner)
        if self._mutex.acquire(blocking=False):
            try:
                self._release_abandoned()
            finally:
                self._mutex.release()

    def watch(self, target: Target, released: Callable[[], object]) -> bool:
        """Has `released` called when a present holder of `target` lets go of it; at once if there is none. The callback
        must neither block nor raise.

        Returns False, and calls nothing, if others wait for the target: the caller must not overtake them."""
        with self._mutex:
            if self._is_closed or (lock := self._lock_of(target)).queue:
                return False
            if lock.holders:
                lock.watchers += (released,)
            else:
                del self._locks[target]
                released()
            return True

    def close(self) -> None:
        """Ends all waits, and grants no lock any more: the term is over (term.py)."""
        with self._mutex:
            self._is_closed = True
            for request in list(self._waiting.values()):
                self._dismiss(request, NotLeader())

    def listed(self) -> list[Entry]:
        """All locks that are held, and then all requests in the order of their queues."""
        with self._mutex:
            self._release_abandoned()
            held = [(lock.target, *holder) for lock in self._locks.values() for holder in lock.holders]
            for number, owner in self._entered.copy().items():
                held.append((("transaction", number), owner, Mode.EXCLUSIVE))
                held += [(("relation", relation), owner, Mode.ACCESS_SHARE) for relation in owner.reads.copy()]
                held += [(("relation", relation), owner, Mode.ROW_EXCLUSIVE) for relation in owner.writes.copy()]
            return [Entry(*lock, True) for lock in dict.fromkeys(held)] + [
                Entry(lock.target, request.owner, request.mode, False)
                for lock in self._locks.values()
                for request in lock.queue
            ]

    def waiter_count(self, target: Target) -> int:
        with self._mutex:
            lock = self._locks.get(target)
            return len(lock.queue) if lock is not None else 0

    def _wait(self, request: _Request, timeout_s: float) -> None:
        try:
            self._sleep(request, time.monotonic() + timeout_s)
        except BaseException:  # also Ctrl-C. The caller must not be left with a lock that it knows nothing of
            with self._mutex:
                self._withdraw(request)
            if request.is_granted:
                self.release(request.owner, [(request.lock.target, request.mode)])
            raise
        if not request.is_granted:
            with self._mutex:
                self._withdraw(request)
        if not request.is_granted:
            raise request.failure or timed_out(request.lock.target, timeout_s)

    def _sleep(self, request: _Request, deadline: float) -> None:
        """Returns with the answer, or at the deadline. Raises if the thread's work must stop."""
        running = running_work()
        longest_s = LONGEST_CHECK_S if running is None and thread.check is not None else inf
        if running is not None:
            running.add(request.wake)
        try:
            while (left_s := deadline - (now := time.monotonic())) > 0:
                if running is not None and running.deadline is not None:
                    left_s = min(left_s, max(running.deadline - now, 0.0))
                request.woken.acquire(timeout=min(left_s, longest_s, max(CHECK_S, len(self._waiting) / CHECKS_PER_S)))
                if request.is_granted or request.failure is not None:
                    return
                check()
                if self._abandoned:
                    with self._mutex:
                        self._release_abandoned()
        finally:
            if running is not None:
                running.remove(request.wake)

    # ---------------------------------------------------------------- with the mutex: granting

    def _lock_of(self, target: Target) -> _Lock:
        lock = self._locks.get(target)
        if lock is None:
            lock = self._locks[target] = _Lock(target)
            if target[0] == "transaction" and (owner := self._entered.get(target[1])):  # type: ignore[arg-type]
                self._hold(owner, lock, Mode.EXCLUSIVE)
        return lock

    def _ask(self, owner: Owner, target: Target, mode: Mode) -> _Request | None:
        """Grants the lock, or puts a request into its queue."""
        if self._abandoned:
            self._release_abandoned()
        if (owner.session or owner) in self._waiting:
            raise InvalidArgument("the transaction is waiting for a lock in another thread")
        if (target, mode) in owner.held:
            return None
        lock = self._lock_of(target)
        is_strong = self._count_strong(target, mode, 1)
        if lock.holders or lock.queue or is_strong:
            request = _Request(owner, lock, mode, list(self._entered) if is_strong else [])
            if self._is_blocked(request):
                _count(lock.queued_modes, mode, 1)
                lock.queue.append(request)
                self._waiting[request.party] = request
                return request
        self._hold(owner, lock, mode)
        return None

    def _count_strong(self, target: Target, mode: Mode, change: int) -> bool:
        """Returns whether the lock is a strong one."""
        kind, relation = target
        if kind != "relation" or mode < Mode.SHARE:
            return False
        assert isinstance(relation, int)
        _count(self.strong, relation, change)
        return True

    def _hold(self, owner: Owner, lock: _Lock, mode: Mode) -> None:
        _count(lock.held_modes, mode, 1)
        owner.held[lock.target, mode], lock.holders[owner, mode] = next(serials), None  # no Ctrl-C comes in between

    def _holding(self, request: _Request) -> Iterator[Owner]:
        """The other parties that hold a lock which conflicts with the request."""
        conflicts, (kind, key) = CONFLICTS[request.mode], request.lock.target
        for owner, mode in () if conflicts.isdisjoint(request.lock.held_modes) else request.lock.holders:
            if mode in conflicts and (party := owner.session or owner) is not request.party:
                yield party
        if kind == "relation" and request.mode >= Mode.SHARE:
            for owner in filter(None, map(self._entered.get, request.earlier)):
                is_in_the_way = key in owner.writes or (key in owner.reads and Mode.ACCESS_SHARE in conflicts)
                if is_in_the_way and (party := owner.session or owner) is not request.party:
                    yield party

    def _ahead(self, request: _Request) -> Iterator[Owner]:
        """The parties with a conflicting request before this one."""
        conflicts = CONFLICTS[request.mode]
        for other in () if conflicts.isdisjoint(request.lock.queued_modes) else request.lock.queue:
            if other is request:
                return
            if other.mode in conflicts and other.party not in request.passes:
                yield other.party

    def _is_blocked(self, request: _Request) -> bool:
        return any(self._holding(request)) or any(self._ahead(request))

    def _grant(self, lock: _Lock) -> None:
        """Grants the requests that need not wait any more, and forgets a lock that is unused."""
        position = 0
        blocked: frozenset[Mode] = frozenset()  # the modes that have to wait for a request before `position`
        while position < len(lock.queue) and not self._is_closed:
            request = lock.queue[position]
            if not self._is_blocked(request):
                self._dequeue(request)
                self._hold(request.owner, lock, request.mode)
                request.is_granted = True
                request.wake()
                continue
            position, blocked = position + 1, blocked | CONFLICTS[request.mode]
            if not lock.has_passes and blocked.issuperset(lock.queued_modes):
                break
        if lock.has_passes:
            lock.has_passes = any(request.passes for request in lock.queue)
        if not (lock.holders or lock.queue):
            del self._locks[lock.target]

    def _dequeue(self, request: _Request) -> None:
        request.lock.queue.remove(request)
        del self._waiting[request.party]
        _count(request.lock.queued_modes, request.mode, -1)

    def _grant_strong(self) -> None:
        """Grants strong requests that may be free now. Called when an owner's sets may have lost a relation."""
        for relation in list(self.strong):
            self._grant(self._locks["relation", relation])

    def _let_go(self, owner: Owner, target: Target, mode: Mode) -> None:
        if (lock := self._locks.get(target)) is None:
            return
        if (owner, mode) in lock.holders:
            self._count_strong(target, mode, -1)
            del lock.holders[owner, mode]
            _count(lock.held_modes, mode, -1)
        watchers, lock.watchers = lock.watchers, ()
        for released in watchers:
            released()
        self._grant(lock)

    def _release_all(self, owner: Owner) -> None:
        request = self._waiting.get(owner.session or owner)
        if request is not None and request.owner is owner:
            self._dismiss(request, TransactionClosed())
        self._entered.pop(owner.number, None)
        for lock in list(reversed(owner.held)):
            self._let_go(owner, *lock)
            owner.held.pop(lock, None)  # last: after Ctrl-C, the rollback goes on from here
        if self.strong:
            self._grant_strong()

    def _release_abandoned(self) -> None:
        while self._abandoned:
            self._release_all(self._abandoned.popleft())

    def _withdraw(self, request: _Request) -> None:
        if self._waiting.get(request.party) is request:  # it has no answer yet
            self._dequeue(request)
            self._count_strong(request.lock.target, request.mode, -1)
            self._grant(request.lock)

    def _dismiss(self, request: _Request, failure: PhantomError) -> None:
        self._withdraw(request)
        request.failure = failure
        request.wake()

    # ---------------------------------------------------------------- with the mutex: deadlocks

    def _pass_own_waiters(self, request: _Request) -> None:
        """Lets a request pass those before it that wait for its own party."""
        if request.party not in self._parties_of(request.lock):
            return
        waiters = [party for party in self._ahead(request) if request.party in self._holding(self._waiting[party])]
        if waiters:
            self._let_pass(request, waiters)

    def _let_pass(self, request: _Request, parties: list[Owner]) -> None:
        request.lock.has_passes = True
        request.passes += tuple(parties)
        self._grant(request.lock)

    def _break_deadlocks(self, request: _Request) -> None:
        """Breaks each cycle that a new request would close. Every new cycle runs through the newest request."""
        if not self._may_close_cycle(request):
            return
        while self._waiting.get(request.party) is request:
            if cycle := self._cycle(request, through_queues=False):
                victim = max(cycle, key=lambda member: member.owner.age)
                self._dismiss(victim, _deadlock(victim.lock.target, len(cycle)))
            elif cycle := self._cycle(request, through_queues=True):
                behind, ahead = next(
                    (behind, ahead)
                    for behind, ahead in zip(cycle, [*cycle[1:], request], strict=True)
                    if ahead.party not in self._holding(behind)
                )
                self._let_pass(behind, [ahead.party])
            else:
                return

    def _parties_of(self, lock: _Lock) -> set[Owner]:
        """The parties that a request for the lock may have to wait for, other than those in its queue."""
        parties = {owner.session or owner for owner, _ in lock.holders}
        kind, key = lock.target
        if kind == "relation" and key in self.strong:
            parties.update(
                [owner.session or owner for owner in self.entered() if key in owner.writes or key in owner.reads]
            )
        return parties

    def _may_close_cycle(self, request: _Request) -> bool:
        """Whether the holders of a new request's lock wait for its party, directly or not, in whatever modes. The
        queues need no search: their members wait only for the same holders, and nobody is behind the new request."""
        seen, pending = {request.lock}, [request.lock]
        while pending:
            parties = self._parties_of(pending.pop())
            if request.party in parties:
                return True
            for party in parties:
                if (further := self._waiting.get(party)) is not None and further.lock not in seen:
                    seen.add(further.lock)
                    pending.append(further.lock)
        return False

    def _cycle(self, start: _Request, *, through_queues: bool) -> list[_Request]:
        """Returns a cycle of requests that begins with `start`, in which each waits for the party of the next; empty if
        there is none."""
        reached_from: dict[_Request, _Request] = {}
        pending = deque([start])
        while pending:
            request = pending.popleft()
            for party in itertools.chain(self._holding(request), self._ahead(request) if through_queues else ()):
                if party is start.party:
                    cycle = [request]
                    while cycle[-1] is not start:
                        cycle.append(reached_from[cycle[-1]])
                    return cycle[::-1]
                if (further := self._waiting.get(party)) is not None and further not in reached_from:
                    reached_from[further] = request
                    pending.append(further)
        return []


def is_timeout(conflict: RetryableConflict) -> bool:
    return conflict.sqlstate == "55P03"


def timed_out(target: Target, timeout_s: float) -> RetryableConflict:
    error = RetryableConflict(
        f"canceling statement due to lock timeout: waited {timeout_s:g} s for {described(target)}; "
        "run the transaction again"
    )
    error.sqlstate = "55P03"
    return error


def _deadlock(target: Target, size: int) -> RetryableConflict:
    error = RetryableConflict(
        f"deadlock detected: {size} transactions wait for each other, this one for {described(target)}; run it again"
    )
    error.sqlstate = "40P01"
    return error


def _renew_mutexes() -> None:
    """A forked child may end the transactions that it has inherited, and lacks any thread that held a table's mutex."""
    for table in _tables:
        table._mutex = threading.Lock()


_tables: weakref.WeakSet[LockTable] = weakref.WeakSet()
os.register_at_fork(after_in_child=_renew_mutexes)
