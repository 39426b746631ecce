"""The last report of each node about its replicas. Reports are hints for routing, repairs and status; no guarantee
depends on them. Any thread may read them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.cluster.members import node_of

if TYPE_CHECKING:
    from phantomdb.cluster.frames import ReplicaReport, Report
    from phantomdb.cluster.node import Node

KNOWN_S = 7.0  # a report expires after this


class Reports:
    def __init__(self, node: Node) -> None:
        self._node, self._began = node, node.host.now()
        self._last: dict[int, tuple[float, Report]] = {}  # by node: (heard at, report); replaced as a whole

    def note(self, report: Report) -> None:
        """Record a report that has arrived. Only for the node's loop."""
        self._last = self._last | {report.sender: (self._node.host.now(), report)}

    def last(self) -> dict[int, Report]:
        """Return the last report of each node, however old it is."""
        return {node: report for node, (_, report) in self._last.items()}

    def recent(self) -> dict[int, Report]:
        """Return the reports of the nodes that are connected and keep reporting, this node included."""
        since, connected = self._node.host.now() - KNOWN_S, {*self._node.connected, self._node.number}
        return {node: report for node, (heard, report) in self._last.items() if heard > since and node in connected}

    def silent_s(self, node: int) -> float:
        """Return the time since the node's last report, or since this node's start if it has sent none."""
        return self._node.host.now() - (self._last[node][0] if node in self._last else self._began)

    def of_replica(self, group: int, replica: int) -> ReplicaReport | None:
        _, report = self._last.get(node_of(replica), (0.0, None))
        replicas = () if report is None else report.replicas
        return next((one for one in replicas if (one.group, one.replica) == (group, replica)), None)

    def of_leaders(self) -> dict[int, ReplicaReport]:
        """Return the leader's report for each group that has a leader."""
        replicas = sorted(
            (replica for report in self.recent().values() for replica in report.replicas),
            key=lambda replica: (replica.term, replica.members is not None),
        )
        newest = {replica.group: replica for replica in replicas}
        return {group: replica for group, replica in newest.items() if replica.members is not None}

    def lost(self) -> set[tuple[int, int]]:
        """Return (group, replica) for each replica that its node has reported as lost."""
        return {
            (replica.group, replica.replica)
            for report in self.last().values()
            for replica in report.replicas
            if replica.is_lost
        }
