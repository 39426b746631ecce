"""A change of the root's leader that fails no transaction.

The end of the root's term ends every open transaction of the cluster. So the leader looks for a moment without one, as
the leader of a group does for its own (cluster/transactions/draining.py):

    all that were open at the last look have ended --> every node makes newcomers wait --> none is open --> transfer
                    ^                                                     |
                    '------------ some are still open: newcomers go on ---'

A pause ends by itself, so a leader that dies in the middle holds up nobody for long.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.transactions.draining import LONGEST_DRAIN_S, LOOK_S, drain_times
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.core.errors import PhantomError
from phantomdb.core.support import stopping

if TYPE_CHECKING:
    from phantomdb.cluster.node import Node
    from phantomdb.cluster.raft import Raft
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.core.activity.backends import Backends

Open = tuple[int, float]  # at one node: a session's number, and when its transaction or statement began
UNNAMED: Open = 0, 0.0  # something that may be open
PAUSE = Method("handover.pause", float, list[Open], timeout_s=1.0, is_repeatable=True)  # (for so many seconds)
TRANSFER_S = 3.0  # that a pause lasts beyond the wait for transactions
ADMITTED_S = 0.05  # until a call that was let in shows as a statement or transaction
QUICK_LOOK_S = 0.01
RETRY_S = 2.0  # after a transfer that has failed, in which commits had to wait


class Handover:
    """One thread calls run(). Any thread may use the rest."""

    def __init__(self, node: Node, transactions: Transactions, backends: Callable[[], Backends]) -> None:
        self._node, self._transactions, self._backends = node, transactions, backends
        self.working: set[object] = set()  # connections with a request that the end of the term would break off
        transactions.serve_blocking(PAUSE, self._pause)

    # ---------------------------------------------------------------- every node

    @property
    def is_paused(self) -> bool:
        return self._node.root.is_paused

    def admit(self) -> None:
        """Called before a client's call that belongs to no open transaction. It waits while the root changes hands."""
        if self.is_paused:
            with stopping.waiting():  # the open transactions may need its thread
                while self.is_paused:
                    time.sleep(QUICK_LOOK_S)

    def _pause(self, leader: int, seconds: float) -> list[Open]:
        root = self._node.root

        def pause(raft: Raft, now: float) -> None:
            if raft.leader == leader:  # one that was deposed meanwhile must not hold up its successor's clients
                root.pause(now + min(seconds, LONGEST_DRAIN_S + TRANSFER_S))

        root.call(pause)
        is_admitting = root.is_paused and (self.working or time.monotonic() < root.paused_at + ADMITTED_S)
        return [UNNAMED, *self.open_here()] if is_admitting else self.open_here()

    def open_here(self) -> list[Open]:
        """This node's transactions, and its statements outside of one."""
        found = []
        for backend in self._backends().all():
            if any(session.in_transaction for session in backend.sessions):
                found.append((backend.number, backend.transaction_started_s))
            elif (statement := backend.statement) is not None:
                found.append((backend.number, statement.started_s))
        return found

    # ---------------------------------------------------------------- the leader

    def run(self, is_due: Callable[[], bool], is_overdue: Callable[[], bool]) -> int:
        """Hand the root over to a node without a fault, and return that node; 0: it is no longer due, or has failed.
        Once it is overdue, transactions get one more short pause to end. Raises ChangeRefused and TimeoutError."""
        for drain_s in drain_times():
            before = self._ask_all(0) if is_due() else set()
            while before and is_due() and not is_overdue():
                time.sleep(LOOK_S)
                before &= self._ask_all(0)
            if not is_due():
                break
            if not self._node.call(lambda raft, _now: reconciler.fit_successor(raft)):  # all of them lag
                time.sleep(LOOK_S)
                break
            is_last = is_overdue()
            try:
                if self._drain(next(drain_times()) if is_last else drain_s) or is_last:
                    return self._transfer()
            finally:
                if self._node.raft.leading:
                    self._ask_all(0)
        return 0

    def _drain(self, drain_s: float) -> bool:
        """Pause all nodes, and return whether their transactions have ended in time."""
        until = time.monotonic() + drain_s
        while self._ask_all(max(0, until - time.monotonic()) + TRANSFER_S):
            if time.monotonic() > until:
                return False
            time.sleep(QUICK_LOOK_S)
        return True

    def _transfer(self) -> int:
        def begin(raft: Raft, now: float) -> int:
            if successor := reconciler.fit_successor(raft):
                raft.transfer(successor, now)
            return successor

        if not (successor := self._node.call(begin)):
            return 0
        until = time.monotonic() + TRANSFER_S
        # A successor that was told to take over may still do so after consensus has given up waiting for it.
        while (leading := self._node.raft.leading) and (leading.transferee or leading.has_sent_take_over):
            if time.monotonic() > until:
                break
            time.sleep(QUICK_LOOK_S)
        if not self._node.raft.leading:
            return successor
        self._ask_all(0)
        time.sleep(RETRY_S)
        return 0

    def _ask_all(self, pause_s: float) -> set[tuple[int, Open]]:
        """Have newcomers wait for so long from now, and return what is open, by node."""

        async def ask() -> set[tuple[int, Open]]:
            requests = self._transactions.agent.requests
            answers = {node: requests.ask(node, PAUSE, pause_s) for node in {requests.node, *requests.connected}}
            found: set[tuple[int, Open]] = set()
            for node, answer in answers.items():
                try:
                    found |= {(node, one) for one in await answer}
                except NoAnswer:  # it is busy, perhaps with a transaction
                    found.add((node, UNNAMED))
                except PhantomError:  # it runs no statements until `cluster finalize`
                    pass
            return found

        return self._transactions.wait(ask())
