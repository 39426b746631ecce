"""Clients of the lock service, and the check that no two of them hold conflicting locks at a time.

Each client is a thread of its node, and calls the node's term as a session's statements do. It takes one lock, and then
runs statements that rely on it. A lock may be lost at any time, so it is *certainly held* only from its grant to the
beginning of the last statement that the node has let run under it.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from math import inf

from phantomdb.core.errors import NotLeader, RetryableConflict, TransactionClosed
from phantomdb.core.storage.locks import Mode, Owner, Target
from phantomdb.core.storage.locks.advisory import AdvisoryHolder
from phantomdb.core.storage.locks.modes import CONFLICTS
from phantomdb.core.storage.term import Term
from tests.simulator import threads
from tests.simulator.invariants import Violation
from tests.simulator.transactions.node import SimulatedNode
from tests.simulator.world import World

ADVISORY: tuple[Target, ...] = ("advisory", ("", (1,))), ("advisory", ("", (2,)))
TABLE: Target = "relation", 1
PAUSE_S = 0.15  # between two statements of a client


@dataclass(eq=False)
class Hold:
    """A client's request for a lock, and what has come of it."""

    number: int
    node: int
    target: Target
    mode: Mode
    until: float  # when it gives the lock back
    granted: float = inf  # when it has heard so
    confirmed: float = -inf  # the beginning of its last statement, which may be the request
    first_term: int = 0  # of the root, at these two
    last_term: int = 0


class _Holder(AdvisoryHolder):
    def __hash__(self) -> int:
        """Not its address, which would decide in which order a node claims locks."""
        return self.owner.pid


class _Transaction(Owner):
    """A RemoteTable takes a plain Owner for a session."""


class LockClients:
    def __init__(self, world: World) -> None:
        self._world = world
        self.holds: list[Hold] = []
        self._threads: dict[Hold, threads.Thread] = {}
        self._holders: list[_Holder] = []  # kept, or the garbage collector would decide when their finalizers run

    @property
    def open(self) -> list[Hold]:
        """Those whose clients still wait or work."""
        self._threads = {hold: thread for hold, thread in self._threads.items() if thread.is_alive()}
        return list(self._threads)

    def take(self, node: SimulatedNode, target: Target, mode: Mode, timeout_s: float, until: float = 0) -> Hold:
        """Begin a client. It takes an advisory lock for its session, and a table's for its transaction."""
        hold = Hold(len(self.holds) + 1, node.number, target, mode, until)
        self.holds.append(hold)

        def run() -> None:
            with suppress(NotLeader, RetryableConflict, TransactionClosed):
                (self._transaction if target == TABLE else self._session)(node, hold, timeout_s)
            self._world.tell(f"ended: {hold}")

        with node.entered():
            self._threads[hold] = threads.Thread(run)
        self._threads[hold].start()
        return hold

    def _session(self, node: SimulatedNode, hold: Hold, timeout_s: float) -> None:
        holder, lock = _Holder(), (hold.target, hold.mode)
        holder.owner.pid = holder.owner.age = hold.number
        self._holders.append(holder)

        def take(term: Term) -> None:
            term.require()
            holder.enter(term)
            if not term.locks.try_acquire(holder.owner, *lock):
                term.locks.acquire(holder.owner, *lock, timeout_s)
            holder.count(term, *lock)

        self._statement(node, hold, take)
        while self._world.now < hold.until and not holder.is_lost:
            threads.sleep(PAUSE_S)
            with suppress(NotLeader):  # its node may yet claim the lock
                self._statement(node, hold, lambda _term: holder.require_locks())
        holder.release_all()

    def _transaction(self, node: SimulatedNode, hold: Hold, timeout_s: float) -> None:
        owner, term = _Transaction(hold.number, pid=hold.number, number=hold.number), node.admit()

        def take(_term: Term) -> None:
            term.require()
            is_weak = hold.mode in (Mode.ACCESS_SHARE, Mode.ROW_EXCLUSIVE)
            if not (is_weak and term.locks.try_acquire_weak(owner, TABLE[1], hold.mode)):
                term.locks.acquire(owner, hold.target, hold.mode, timeout_s)

        term.locks.enter(owner)
        try:
            self._statement(node, hold, take)
            while self._world.now < hold.until:
                threads.sleep(PAUSE_S)
                self._statement(node, hold, lambda _term: term.require())
        finally:
            term.locks.release_all(owner)

    def _statement(self, node: SimulatedNode, hold: Hold, run: Callable[[Term], None]) -> None:
        began = self._world.now
        run(node.admit())
        hold.granted, hold.confirmed, hold.last_term = min(hold.granted, self._world.now), began, node.node.raft.term
        hold.first_term = hold.first_term or hold.last_term
        for other in self.holds:
            is_rival = other is not hold and other.target == hold.target and other.mode in CONFLICTS[hold.mode]
            if is_rival and other.granted < hold.confirmed and hold.granted < other.confirmed:
                raise Violation(f"locks: two clients have held one lock: {other} and {hold}")
