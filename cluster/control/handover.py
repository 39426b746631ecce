"""A change of the root's leader that fails no transaction.

The end of the root's term ends every open transaction of the cluster. So the leader looks for a moment without one, as
the leader of a group does for its own (cluster/transactions/draining.py):

    all that were open at the last look have ended --> every node makes newcomers wait --> none is open --> transfer
                    ^                                                     |
                    '------------ some are still open: newcomers go on ---'

A pause ends by itself, so a leader that dies in the middle holds up nobody for long.
"""

from __future__ import annotations

from collections.abc import Callable

from phantomdb.cluster.control.server import Open, Server
from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.node import Node
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.cluster.transactions.draining import LONGEST_DRAIN_S, LOOK_S, drain_times
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core.errors import PhantomError

UNNAMED: Open = 0, 0.0  # something that may be open
PAUSE = Method("handover.pause", float, list[Open], timeout_s=1.0, is_repeatable=True)  # (for so many seconds)
TRANSFER_S = 3.0  # that a pause lasts beyond the wait for transactions
ADMITTED_S = 0.05  # until a call that was let in shows as a statement or transaction
QUICK_LOOK_S = 0.01
RETRY_S = 2.0  # after a transfer that has failed, in which commits had to wait


class Handover:
    """For the node's loop, but any thread may change `working`."""

    def __init__(self, node: Node, agent: Agent, server: Server) -> None:
        self._node, self._root, self._now, self._server = node, node.root, node.host.now, server
        self._tasks, self._requests = agent.tasks, agent.requests
        self.working: set[object] = set()  # connections with a request that the end of the term would break off
        agent.requests.serve(PAUSE, self._pause)

    # ---------------------------------------------------------------- every node

    async def _pause(self, leader: int, seconds: float) -> list[Open]:
        root = self._root
        if root.raft.leader == leader:  # one that was deposed meanwhile must not hold up its successor's clients
            root.pause(self._now() + min(seconds, LONGEST_DRAIN_S + TRANSFER_S))
        # First: a call that is let in now shows as open by the time at which it no longer counts here.
        is_admitting = root.is_paused and (self.working or self._now() < root.paused_at + ADMITTED_S)
        return [UNNAMED, *await self.open_here()] if is_admitting else await self.open_here()

    def open_here(self) -> Future[list[Open]]:
        return self._node.host.in_pool(self._server.open_work)

    # ---------------------------------------------------------------- the leader

    async def run(self, is_due: Callable[[], bool], is_overdue: Callable[[], bool]) -> int:
        """Hand the root over to a node without a fault, and return that node; 0: it is no longer due, or has failed.
        Once it is overdue, transactions get one more short pause to end. Raises ChangeRefused."""
        for drain_s in drain_times():
            before = await self._ask_all(0) if is_due() else set()
            while before and is_due() and not is_overdue():
                await self._tasks.sleep(LOOK_S)
                before &= await self._ask_all(0)
            if not is_due() or not reconciler.fit_successor(self._root.raft):  # all of them may lag
                break
            is_last = is_overdue()
            if await self._drain(next(drain_times()) if is_last else drain_s) or is_last:
                return await self._transfer()
            await self._ask_all(0)
        return 0

    async def _drain(self, drain_s: float) -> bool:
        """Pause all nodes, and return whether their transactions have ended in time."""
        until = self._now() + drain_s
        while await self._ask_all(max(0, until - self._now()) + TRANSFER_S):
            if self._now() > until:
                return False
            await self._tasks.sleep(QUICK_LOOK_S, is_exact=True)
        return True

    async def _transfer(self) -> int:
        raft, until = self._root.raft, self._now() + TRANSFER_S
        if successor := reconciler.fit_successor(raft):
            raft.transfer(successor, self._now())
            self._root.is_due = True
        # A successor that was told to take over may still do so after consensus has given up waiting for it.
        while successor and raft.leading and (raft.leading.transferee or raft.leading.has_sent_take_over):
            if self._now() > until:
                break
            await self._tasks.sleep(QUICK_LOOK_S, is_exact=True)
        if not raft.leading:
            return successor
        await self._ask_all(0)
        await self._tasks.sleep(RETRY_S if successor else 0)
        return 0

    async def _ask_all(self, pause_s: float) -> set[tuple[int, Open]]:
        """Have newcomers wait for so long from now, and return what is open, by node."""
        requests = self._requests
        answers = {node: requests.ask(node, PAUSE, pause_s) for node in sorted({requests.node, *requests.connected})}
        found: set[tuple[int, Open]] = set()
        for node, answer in answers.items():
            try:
                found |= {(node, one) for one in await answer}
            except NoAnswer:  # it is busy, perhaps with a transaction
                found.add((node, UNNAMED))
            except PhantomError:  # it is gone, or takes no requests
                pass
        return found
