"""Holds back the clients of all nodes while the root changes hands (cluster/transactions/draining.py).

The end of the root's term ends every open transaction of the cluster, so its leader asks each node what is open there.
A pause ends by itself, so a leader that dies in the middle holds up nobody for long.
"""

from __future__ import annotations

from phantomdb.cluster.control.server import Open, Server
from phantomdb.cluster.node import Node
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.cluster.transactions.draining import TRANSFER_S
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.core.errors import PhantomError

UNNAMED: Open = 0, 0.0  # something that may be open
PAUSE = Method("handover.pause", float, list[Open], timeout_s=1.0, is_repeatable=True)  # (for so many seconds)
ADMITTED_S = 0.05  # until a call that was let in shows as a statement or transaction


class Handover:
    """For the node's loop, but any thread may change `working`."""

    def __init__(self, node: Node, agent: Agent, server: Server) -> None:
        self._node, self._root, self._now, self._server = node, node.root, node.host.now, server
        self._requests = agent.requests
        self.working: set[object] = set()  # connections with a request that the end of the term would break off
        agent.requests.serve(PAUSE, self._pause)

    async def _pause(self, leader: int, seconds: float) -> list[Open]:
        root = self._root
        if root.raft.leader == leader:  # one that was deposed meanwhile must not hold up its successor's clients
            root.pause(self._now() + min(seconds, TRANSFER_S))
        # First: a call that is let in now shows as open by the time at which it no longer counts here.
        is_admitting = root.is_paused and (self.working or self._now() < root.paused_at + ADMITTED_S)
        return [UNNAMED, *await self.open_here()] if is_admitting else await self.open_here()

    def open_here(self) -> Future[list[Open]]:
        return self._node.host.in_pool(self._server.open_work)

    async def hold_back(self, leadership: Leadership, pause_s: float) -> set[object]:
        """The root's HoldBack."""
        leadership.require()
        requests = self._requests
        answers = {node: requests.ask(node, PAUSE, pause_s) for node in sorted({requests.node, *requests.connected})}
        found: set[object] = set()
        for node, answer in answers.items():
            try:
                found |= {(node, one) for one in await answer}
            except NoAnswer:  # it is busy, perhaps with a transaction
                found.add((node, UNNAMED))
            except PhantomError:  # it is gone, or takes no requests
                pass
        return found
