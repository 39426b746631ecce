"""Puts a node's control together, and has the supervisor repeat its steps."""

from __future__ import annotations

from phantomdb.cluster.control.gossip import Gossip
from phantomdb.cluster.control.handover import Handover
from phantomdb.cluster.control.health import Health
from phantomdb.cluster.control.membership import Membership
from phantomdb.cluster.control.server import Server
from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.identity import Identity
from phantomdb.cluster.runtime.supervisor import Supervisor, until_multiple
from phantomdb.cluster.transactions.service import Transactions

TICK_S, CALM_TICK_S = 0.1, 0.5  # the second while there is a leader, and no node is lost
LOOK_S = 1.0  # between checks of the voters


class Controller:
    """Call in this order: open(), the node's start(), stop(), the supervisor's join(), the node's stop()."""

    def __init__(self, identity: Identity, groups: GroupManager, transactions: Transactions, server: Server) -> None:
        self._groups, self._transactions, self._node = groups, transactions, groups.node
        node, agent = groups.node, transactions.agent
        self.supervisor = supervisor = Supervisor(node.host, agent.tasks, server.fail)
        self.gossip = Gossip(server, identity, node)
        self.membership = Membership(node, agent.tasks, identity.locations)
        self.handover = Handover(node, agent, server)
        self.health = health = Health(identity, groups, self.gossip, agent, self.handover, supervisor)
        supervisor.repeat("gossip", self._gossip, self.gossip.has_learned)
        supervisor.repeat("members", self._tend_members)
        supervisor.repeat("health", health.watch, health.is_due)
        supervisor.repeat("handover", health.leave_root, health.root_is_due)
        supervisor.repeat("groups", self._manage_groups, groups.is_due)

    def open(self) -> None:
        self._groups.open()
        self.health.look()  # before anything is stamped

    def stop(self) -> None:
        self.supervisor.stop()
        self.gossip.close()

    async def _gossip(self) -> float:
        self.gossip.tick()
        return until_multiple(self._node.host.now(), TICK_S if self.gossip.missing() else CALM_TICK_S)

    async def _tend_members(self) -> float:
        self.membership.tend()
        return until_multiple(self._node.host.now(), LOOK_S)

    async def _manage_groups(self) -> float:
        groups, blocking = self._groups, self.supervisor.blocking
        pause_s = await blocking(groups.turn)
        if groups.map.groups and self._node.root.is_leading and (changed := await blocking(groups.next_map)):
            await self._transactions.write_map(changed)
        if groups.problem:  # no trigger ends this pause, since a failed turn pulls one
            await self._transactions.agent.tasks.sleep(groups.retry_s)
        return pause_s
