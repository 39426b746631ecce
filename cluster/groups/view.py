"""What a node knows of all nodes and groups at one time. The view and the map alone decide where replicas go."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.members import Members, node_of


class GroupState(NamedTuple):
    """The state of a group, as its leader has reported it."""

    members: Members  # as committed
    current: tuple[int, ...]  # the replicas that take new entries
    bytes: int
    split: tuple[int, int] | None = None  # its last split: the entry, and how many hash slots it kept


class View(NamedTuple):
    silent_s: Mapping[int, float]  # for each node of the cluster; 0: it answers
    zones: Mapping[int, str]  # of the nodes that have one
    led: Mapping[int, GroupState]  # the groups that have a leader
    faulty: frozenset[int] = frozenset()  # the nodes with a fault that may last (../faults.py)

    def answers(self, node: int) -> bool:
        return self.silent_s.get(node) == 0

    def is_dead(self, group_map: GroupMap, node: int) -> bool:
        """Return whether the node has been silent for so long that its replicas are to be replaced."""
        return self.silent_s.get(node, 0) > (0 if node in group_map.draining else group_map.replace_after_s)

    def usable(self, group_map: GroupMap) -> list[int]:
        """Return the nodes that may get replicas and leaders."""
        return sorted({*filter(self.answers, self.silent_s)} - {*group_map.draining} - self.faulty)

    def is_stable(self, group: Group) -> bool:
        """Return whether the group has a leader and the members that the map names, and has no part in a split."""
        led = self.led.get(group.number)
        return (
            led is not None
            and not (group.leaving or group.is_splitting or group.is_new)
            and {*led.members.voters} == {*group.replicas} == {*led.members.all}
        )

    def sound(self, group: Group) -> set[int]:
        """Return the group's replicas that answer and keep up."""
        led = self.led.get(group.number)
        return {replica for replica in led.current if self.answers(node_of(replica))} if led else set()

    def can_move(self, group: Group) -> bool:
        """Return whether a replica of the group may be moved: the group is stable, and its sound replicas are a
        majority.

        It does not matter which replica moves. The new replica votes in its place only once it keeps up, so as many
        voters are sound afterwards as before."""
        return self.is_stable(group) and self.led[group.number].members.has_majority(self.sound(group))


def sharing(zones: Mapping[int, str], node: int, others: Iterable[int]) -> int:
    """Return how many of the other nodes are in this node's zone. A node without a zone shares it with nobody."""
    zone = zones.get(node)
    return sum(other != node and zones.get(other) == zone for other in others) if zone else 0
