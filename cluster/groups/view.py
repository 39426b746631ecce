"""What a node knows of all nodes and groups at one moment. With the map it is all that decides where replicas go."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.members import Members, node_of


class Led(NamedTuple):
    """A group that has a leader."""

    members: Members  # the committed ones
    current: tuple[int, ...]  # the replicas that take new entries
    bytes: int
    split: tuple[int, int] | None = None  # its last: the entry, and the trees that it has kept


class View(NamedTuple):
    silent_s: Mapping[int, float]  # for each node of the cluster; 0: it answers
    zones: Mapping[int, str]  # of the nodes that have one
    led: Mapping[int, Led]  # by group
    faulty: frozenset[int] = frozenset()  # the nodes with a fault that may last (../faults.py)

    def answers(self, node: int) -> bool:
        return self.silent_s.get(node) == 0

    def is_dead(self, known: GroupMap, node: int) -> bool:
        """Whether nobody waits for it any more."""
        return self.silent_s.get(node, 0) > (0 if node in known.draining else known.replace_after_s)

    def usable(self, known: GroupMap) -> list[int]:
        """The nodes that may get replicas and leaders."""
        return sorted({*filter(self.answers, self.silent_s)} - {*known.draining} - self.faulty)

    def is_stable(self, group: Group) -> bool:
        """Whether it has a leader, and the members that the map names, and has no part in a split."""
        led = self.led.get(group.number)
        return (
            led is not None
            and not (group.leaving or group.is_splitting or group.is_new)
            and {*led.members.voters} == {*group.replicas} == {*led.members.all}
        )

    def sound(self, group: Group) -> set[int]:
        """Its replicas that answer and keep up."""
        led = self.led.get(group.number)
        return {replica for replica in led.current if self.answers(node_of(replica))} if led else set()

    def can_move(self, group: Group) -> bool:
        """Any one replica may then make way for a new one: that votes in its place only once it keeps up, so as many
        voters are sound afterwards as before."""
        return self.is_stable(group) and self.led[group.number].members.has_majority(self.sound(group))


def sharing(zones: Mapping[int, str], node: int, others: Iterable[int]) -> int:
    """How many of the others are in this node's zone. A node without a zone shares none."""
    zone = zones.get(node)
    return sum(other != node and zones.get(other) == zone for other in others) if zone else 0
