"""A node's part in splits. Each step follows from the map and the group's own row, so a node may die between steps.

    the map says                    who           does
    the group is splitting          its leader    commits that it keeps half of its hash slots, and reports that
    both halves, the upper is new   each replica  makes the new group's replica from its own files; they elect
    both halves                     its leader    commits that it has handed over
                                    each replica  drops the upper hash slots

A replica that comes too late for the second step begins empty, and gets a checkpoint like any other that lags.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING

from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.members import node_of
from phantomdb.core.errors import DatabaseClosed
from phantomdb.core.storage.sharding.splits import (
    HashSlotsChanged,
    Split,
    committed_split,
    copy_hash_slots,
    drop_hash_slots,
)

if TYPE_CHECKING:
    from phantomdb.cluster.groups.folders import Folders
    from phantomdb.cluster.groups.reports import Reports
    from phantomdb.cluster.node import Node
    from phantomdb.cluster.replica import LocalReplica

HELD_UP_S = 2.0  # after which `status` says why a split or a leader waits


class Splits:
    """Takes this node's steps of all splits. For the manager's thread; `wake` makes that thread take its next turn."""

    def __init__(self, node: Node, folders: Folders, reports: Reports, wake: Callable[[], object]) -> None:
        self._node, self._folders, self._reports, self._wake = node, folders, reports, wake
        # (group, whether it hands over, what to call after the entry): cluster/transactions/splitting.py
        self.take_step: Callable[[Group, bool, Callable[[], object]], object] = lambda *_: None
        self._last: dict[int, Split | None] = {}  # by group
        self._flushed: set[tuple[int, int]] = set()  # (group, its hash slots before the split)
        self._tried_since: dict[int, float] = {}  # by group, while this node leads it

    def reported(self, group: int) -> tuple[int, int] | None:
        """Return the entry of the group's last split and how many hash slots it kept, or None. Thread-safe."""
        split = self._last.get(group)
        return split and (split.stamp, split.hash_slot_count)

    def is_held_up(self, group: int) -> bool:
        """Return whether open transactions have long delayed the group's split. Thread-safe."""
        return self._node.host.now() > self._tried_since.get(group, inf) + HELD_UP_S

    def hash_slot_count(self, group: int) -> int:
        """Return how many hash slots this node's replica of the group owns."""
        split, first = self._last.get(group), self._folders.made[group].hash_slot_count
        return min(first, split.hash_slot_count) if split else first

    def turn(self, group_map: GroupMap, group: Group) -> None:
        """Take the next step of the group's split, if one is due on this node."""
        replica = self._node.replicas.get(group.number)
        if not (group.is_splitting and replica and replica.is_leading):
            self._tried_since.pop(group.number, None)
        if replica is None:
            self._last.pop(group.number, None)
            return
        with suppress(DatabaseClosed):  # a checkpoint replaces the store
            self._last[group.number] = split = committed_split(replica.store, group.number)
            if group.is_new and group.leader == self._node.number and self._has_majority(group):
                replica.call(reconciler.campaign_first)
            if split is not None and split.hash_slot_count == group.hash_slot_count:
                self._finish(group_map, group, replica, split)
            if group.is_splitting and self.hash_slot_count(group.number) == group.hash_slot_count:
                self._begin(group, replica)

    def _begin(self, group: Group, replica: LocalReplica) -> None:
        if (
            group.number,
            group.hash_slot_count,
        ) not in self._flushed:  # so that little is left to flush while rows wait
            replica.store.flush()
            self._flushed.add((group.number, group.hash_slot_count))
        if replica.is_leading:
            self._tried_since.setdefault(group.number, self._node.host.now())
            self.take_step(group, False, self._wake)

    def _finish(self, group_map: GroupMap, group: Group, replica: LocalReplica, split: Split) -> None:
        if not split.is_handing_over:
            if not any(self._is_due(other) for other in group_map.groups if other.parent == group.number):
                drop_hash_slots(replica.store, group.number)
        elif replica.is_leading and not group_map.by_number[group.number + group.hash_slot_count].is_new:
            self.take_step(group, True, self._wake)

    def _has_majority(self, group: Group) -> bool:
        """Return whether enough of a new group's replicas exist to elect a leader."""
        existing = sum(self._reports.of_replica(group.number, replica) is not None for replica in group.founders)
        return 2 * existing > len(group.founders)

    def _is_due(self, group: Group) -> bool:
        """Return whether this node has yet to make its first replica of a group that comes from a split."""
        return (
            bool(group.split_at)
            and group.number not in self._folders.made
            and any(node_of(replica) == self._node.number and replica in group.replicas for replica in group.founders)
        )

    def must_wait(self, group: Group, number: int) -> bool:
        """Return whether the new replica should wait, because its parent on this node is about to have the files for
        it."""
        if not group.split_at or number not in group.founders:
            return False
        parent = self._node.replicas.get(group.parent)
        return parent is not None and (parent.is_installing or parent.visible < group.split_at)

    def copy(self, group: Group, path: str) -> bool:
        """Make the store of a founder from its parent's files. Call must_wait() first. Return False if the replica has
        to begin empty."""
        if (parent := self._node.replicas.get(group.parent)) is None:
            return False
        try:
            copy_hash_slots(parent.store, path, group.first_hash_slots, group.split_at)
        except HashSlotsChanged:
            return False
        return True
