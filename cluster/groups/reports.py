"""What the nodes have last said about their replicas. It is a hint for routing, repairs and people; no promise rests on
it. Any thread may read it."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from phantomdb.cluster.members import node_of

if TYPE_CHECKING:
    from phantomdb.cluster.frames import ReplicaReport, Report
    from phantomdb.cluster.node import Node

KNOWN_S = 7.0  # a report expires after this


class Reports:
    def __init__(self, node: Node) -> None:
        self._node, self._began = node, time.monotonic()
        self._last: dict[int, tuple[float, Report]] = {}  # by node: (heard at, report); replaced as a whole

    def note(self, report: Report) -> None:
        """For the loop."""
        self._last = self._last | {report.sender: (time.monotonic(), report)}

    def last(self) -> dict[int, Report]:
        """By node, however old."""
        return {node: report for node, (_, report) in self._last.items()}

    def recent(self) -> dict[int, Report]:
        """Those of the nodes that are connected and keep reporting, this one included."""
        since, there = time.monotonic() - KNOWN_S, {*self._node.there, self._node.number}
        return {node: report for node, (heard, report) in self._last.items() if heard > since and node in there}

    def silent_s(self, node: int) -> float:
        """Since its last report, or since this node's start."""
        return time.monotonic() - (self._last[node][0] if node in self._last else self._began)

    def of_replica(self, group: int, replica: int) -> ReplicaReport | None:
        _, report = self._last.get(node_of(replica), (0.0, None))
        replicas = () if report is None else report.replicas
        return next((one for one in replicas if (one.group, one.replica) == (group, replica)), None)

    def of_leaders(self) -> dict[int, ReplicaReport]:
        """By group, for those that have a leader."""
        replicas = sorted(
            (replica for report in self.recent().values() for replica in report.replicas),
            key=lambda replica: (replica.term, replica.members is not None),
        )
        newest = {replica.group: replica for replica in replicas}
        return {group: replica for group, replica in newest.items() if replica.members is not None}

    def lost(self) -> set[tuple[int, int]]:
        """(group, replica) of those whose folders are gone."""
        return {
            (replica.group, replica.replica)
            for report in self.last().values()
            for replica in report.replicas
            if replica.is_lost
        }
