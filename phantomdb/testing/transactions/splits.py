"""Splits in a simulation. It stands in for the map and the nodes' managers, each of which is late by chance; the steps
themselves are the product's."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.groups.map import Group
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.requests import report
from phantomdb.core.storage.sharding.splits import committed_split, drop_hash_slots

if TYPE_CHECKING:
    from phantomdb.testing.transactions.cluster import Cluster
    from phantomdb.testing.transactions.node import SimulatedNode

TURN_S = 0.05


class Splits:
    """`prompt_share`: of the turns, those in which a node does what is due."""

    def __init__(self, cluster: Cluster, prompt_share: float = 1.0) -> None:
        self._cluster, self.prompt_share = cluster, prompt_share
        self._wished: dict[int, int] = {}  # by group: its hash slots before the split
        self._made: dict[int, Group] = {}
        self._led: set[int] = set()
        self.unaware: set[int] = set()  # nodes whose maps stay old
        cluster.world.after(TURN_S, self._turn)

    def wish(self, group: int) -> None:
        """It is dropped if the group is not there yet, or is being split."""
        if group in self._cluster.places:
            self._wished.setdefault(group, self._hash_slot_count(group))

    @property
    def is_at_rest(self) -> bool:
        return not self._wished and all(
            group.number in self._led
            and all(group.number in self._cluster.machines[node].replicas for node in group.replicas)
            for group in self._made.values()
        )

    def _hash_slot_count(self, group: int) -> int:
        return min((other for other in self._cluster.places if other > group), default=HASH_SLOT_COUNT) - group

    def _turn(self) -> None:
        cluster = self._cluster
        cluster.world.after(TURN_S, self._turn)
        self._led.update(group for group in self._made if cluster.leader_of(group))
        for node in cluster.running:
            if node.is_up and cluster.world.random.random() < self.prompt_share:
                node.plan(0, self._keep, node)

    def _keep(self, node: SimulatedNode) -> None:
        if node.number not in self.unaware:
            node.mapped_groups = sorted(self._cluster.places.keys() - {ROOT})
        for group in node.mapped_groups:
            if group in node.replicas:
                self._reconcile(node, group)
            elif node.number in self._cluster.places[group]:
                self._make(node, self._made[group])
        node.turn()

    def _reconcile(self, node: SimulatedNode, group: int) -> None:
        replica, splitting, hash_slot_count = node.replicas[group], node.agent.splitting, self._hash_slot_count(group)
        split = committed_split(replica.store, group)
        if replica.is_leading and split and split.hash_slot_count < hash_slot_count:
            self._note(group, split.hash_slot_count, split.stamp)
        elif replica.is_leading and group in self._wished:
            node.agent.tasks.start(splitting.split(group, self._wished[group])).then(report)
        if split is None or split.hash_slot_count != hash_slot_count:
            return
        if split.is_handing_over:
            if group + hash_slot_count in self._led:
                node.agent.tasks.start(splitting.hand_over(group, hash_slot_count)).then(report)
        elif replica.is_stable and all(
            other.number in node.replicas for other in self._made.values() if other.parent == group
        ):
            drop_hash_slots(replica.store, group)

    def _note(self, parent: int, hash_slot_count: int, stamp: int) -> None:
        nodes = self._cluster.places[parent + hash_slot_count] = self._cluster.places[parent]
        self._made[parent + hash_slot_count] = Group(
            parent + hash_slot_count, hash_slot_count, nodes, nodes[0], nodes, split_at=stamp
        )
        del self._wished[parent]
        self._cluster.world.tell(f"group {parent + hash_slot_count} is split off at {stamp}")

    def _make(self, node: SimulatedNode, group: Group) -> None:
        parent = node.replicas.get(group.parent)
        if parent and parent.visible >= group.split_at and parent.is_stable:
            node.replicas[group.number] = replica = parent.split_off(group)
            node.first_hash_slots[group.number] = group.hash_slot_count
            replica.start(self._cluster.settings)
            if node.number == group.leader:
                reconciler.campaign_first(replica.raft, node.now())
