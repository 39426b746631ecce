"""The node, as the protocol sees it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.replica import LocalReplica


class AgentHost:
    def __init__(self, groups: GroupManager) -> None:
        self._node, self._groups, self.number = groups.node, groups, groups.node.number
        self.now, self.in_store = groups.node.host.now, groups.node.host.in_store
        self.nodes, self.leader = groups.nodes, groups.leader

    @property
    def replicas(self) -> Mapping[int, LocalReplica]:
        """This node's replicas, by group. The root is always among them."""
        return self._node.replicas

    def groups(self) -> Sequence[int]:
        """Return all groups but the root, by the map in this node's replica of the root."""
        return list(self._groups.refresh().by_number)

    def hash_slot_count(self, group: int) -> int:
        """Return how many hash slots this node's replica of the group began with; splits may have left it fewer."""
        return self._groups.folders.made[group].hash_slot_count

    def send(self, node: int, frame: bytes) -> bool:
        """Send a frame, and return False if it was not sent. A frame may be lost, delayed or overtaken, but is never
        repeated."""
        return self._node.transport.send_request(node, frame)
