"""The leader's side: the sessions of followers, and the owners that stand for theirs in its lock table.

Requests run in the node's loop. One that has to wait gets a thread, as a statement of the leader's own clients has.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.leading_table import LeadingTable, is_strong
from phantomdb.cluster.locks.messages import LEASE_S, OfOwner, Who
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core.errors import NotLeader, TransactionClosed
from phantomdb.core.storage.locks import Mode, Owner, Target
from phantomdb.core.support.stopping import thread

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions


class StandIn(Owner):
    """Represents a follower's transaction or client in the leader's lock table."""

    def __init__(self, pid: int = 0) -> None:
        super().__init__(pid=pid)
        self.is_cancelled = self.is_waiting = False
        self.numbers: set[int] = set()

    def check(self) -> None:
        if self.is_cancelled:
            raise TransactionClosed


class Session:
    """The locks of one follower."""

    def __init__(self, transactions: Transactions, node: int, number: int) -> None:
        agent = transactions.agent
        self.consensus_term = agent.leaderships.of(ROOT).term
        self.term = agent.host.replicas[ROOT].store.term
        if not isinstance(self.term.locks, LeadingTable):
            raise NotLeader
        self.table, self._post = self.term.locks, transactions.post
        self.node, self.number = node, number
        self.owners: dict[int, StandIn] = {}  # by the follower's key: the owners that hold or wait
        self._alive: WeakValueDictionary[int, StandIn] = WeakValueDictionary()  # these, and their sessions
        self.told: Counter[int] = Counter()  # the relations that the follower takes for strong
        self.is_lost = False  # its locks only wait for the end of its lease
        self.closed: Future[None] = Future()

    def owner(self, key: int) -> StandIn:
        owner = self.owners[key] = self._alive.setdefault(key, StandIn())
        return owner

    def described(self, who: Who) -> StandIn:
        """Return the stand-in for an owner, updated with what the request says about the owner."""
        owner = self.owner(who.owner)
        owner.age, owner.pid = who.age, who.pid
        if who.party and owner.session is None:
            owner.session = self._alive.setdefault(who.party, StandIn(pid=who.pid))
        return owner

    async def take(self, key: int, target: Target, mode: Mode, timeout_s: float, *, keeps: bool) -> bool:
        """Acquire a lock, and return whether it was granted.

        Unless the request `keeps` the lock, this is LockTable.wait_for(). With a timeout of 0 it is
        LockTable.try_acquire()."""
        owner, table = self.owners[key], self.table

        def take(timeout_s: float) -> bool:
            if timeout_s > 0:
                table.acquire(owner, target, mode, timeout_s)
            elif not table.try_acquire(owner, target, mode):
                return False
            if not keeps:
                table.release(owner, [(target, mode)])
            return True

        if not is_strong(target, mode) and ((is_granted := take(0.0)) or timeout_s <= 0):
            self._forget_if_idle(key)
            return is_granted
        return await self.in_thread(key, partial(take, timeout_s))

    async def in_thread(self, key: int, wait: Callable[[], bool]) -> bool:
        """Run a call of the lock table that may wait, in a thread of its own."""
        future: Future[bool] = Future()
        owner = self.owners[key]
        owner.is_cancelled, owner.is_waiting = False, True

        def run() -> None:
            thread.check = owner.check
            try:
                self._post(partial(future.set, wait()))
            except Exception as error:  # noqa: BLE001    passed to the node that asked
                self._post(partial(future.fail, error))

        threading.Thread(target=run, name="phantomdb-lock", daemon=True).start()
        try:
            return await future
        finally:
            self._end_wait(key, owner)

    def _end_wait(self, key: int, owner: StandIn) -> None:
        owner.is_waiting = False
        if self.owners.get(key) is not owner:  # it has ended meanwhile
            self.table.release_all(owner)
        self._forget_if_idle(key)

    def release(self, key: int, locks: Iterable[tuple[Target, Mode]]) -> None:
        if (owner := self.owners.get(key)) is not None:
            locks = list(locks)
            owner.numbers -= {name for (kind, name), _ in locks if kind == "transaction"}
            self.table.release(owner, locks)
            self._forget_if_idle(key)

    def release_all(self, key: int) -> None:
        if (owner := self.owners.pop(key, None)) is not None:
            owner.is_cancelled = True
            self.table.release(owner, [(("transaction", number), Mode.EXCLUSIVE) for number in owner.numbers])
            self.table.release_all(owner)

    def _forget_if_idle(self, key: int) -> None:
        if (owner := self.owners.get(key)) is not None and not (owner.held or owner.numbers or owner.is_waiting):
            del self.owners[key]

    def close(self) -> None:
        self.is_lost = True
        for key in list(self.owners):
            self.release_all(key)
        self.closed.set(None)


class Sessions:
    """The sessions of all followers. `ended` is called in the loop whenever a session has been closed, since its node
    may have left work unfinished."""

    def __init__(self, transactions: Transactions, ended: Callable[[], object]) -> None:
        self._transactions, self._ended = transactions, ended
        self._by_node: dict[int, Session] = {}
        transactions.on_lost(self.lose)
        transactions.serve(messages.RENEW, self._renew)
        transactions.serve(messages.CANCEL, self._cancel)

    def all(self) -> list[Session]:
        """Return the sessions that may hold locks. Thread-safe."""
        return [one for one in self._by_node.copy().values() if not (one.closed.is_done or one.term.is_over)]

    def open(self, node: int, number: int) -> Session:
        session = Session(self._transactions, node, number)
        if before := self._by_node.get(node):  # its node has given it up
            self._close(before)
        self._by_node[node] = session
        return session

    def of(self, node: int, number: int) -> Session:
        session = self._by_node.get(node)
        if session is None or session.number != number or session.is_lost or session.term.is_over:
            raise NotLeader("this node's locks were lost with its connection to the leader")
        return session

    def lose(self, node: int) -> None:
        """Refuse further requests of a node whose connection has ended, and free its locks when its lease is over."""
        if (session := self._by_node.get(node)) and not session.is_lost:
            session.is_lost = True
            self._transactions.agent.tasks.sleep(LEASE_S).then(lambda _: self._close(session))

    def _close(self, session: Session) -> None:
        """Free a session's locks, and end its node's intents in the root.

        A commit of that node that is still on its way then fails, as it must: nothing keeps the definitions of its
        tables from changing any more."""
        if not session.closed.is_done:
            self._transactions.agent.serving.release_node(ROOT, session.node)
            session.close()
        self._ended()

    async def _renew(self, node: int, number: int) -> bool:
        self.of(node, number)
        return True

    async def _cancel(self, node: int, request: OfOwner) -> bool:
        if owner := self.of(node, request.session).owners.get(request.owner):
            owner.is_cancelled = True
        return True
