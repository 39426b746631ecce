"""The map: which group owns which hash slots, and where its replicas should be. It is one row of the root, in JSON."""

from __future__ import annotations

from collections import Counter
from functools import cached_property
from typing import TYPE_CHECKING, Literal

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from phantomdb.cluster.frames import HASH_SLOT_COUNT, GroupNumber
from phantomdb.cluster.members import SERIAL_STEP, node_of
from phantomdb.core.errors import CorruptionError, RetryableConflict
from phantomdb.core.storage.snapshots import local_snapshot

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.participant import Participant
    from phantomdb.core.storage.store import Store

PREFIX, KEY = 0x6D, b"map"  # b"m"
Phase = Literal["founding", "rewriting", "spread"]


class Group(Struct, frozen=True):
    """A group's entry in the map. `replicas` is the desired state; the group's own log says who its members are now."""

    number: GroupNumber  # its first hash slot
    hash_slot_count: int = msgspec.field(name="trees")
    replicas: tuple[int, ...]  # members.py says how a number names its node
    leader: int  # the node that should lead it
    founders: tuple[int, ...] = ()  # the replicas that begin with its first entry; all others begin empty
    leaving: tuple[int, ...] = ()  # former replicas, which stay until the group has committed their removal
    serial: int = 1  # the highest of any replica that it has had
    is_splitting: bool = False  # it is to give up the upper half of its hash slots
    split_at: int = 0  # the entry of its parent's log at which its own begins; 0: it has no parent
    is_new: bool = False  # it comes from a split, and has had no leader yet

    @property
    def parent(self) -> int:
        """The group from which this one was split off. Groups are always halved, so the number alone determines
        that."""
        return self.number & self.number - 1

    @property
    def first_hash_slots(self) -> range:
        """The hash slots that the group had when it was split off."""
        return range(self.number, 2 * self.number - self.parent)

    @property
    def nodes(self) -> tuple[int, ...]:
        """The nodes that have a replica, or are about to get one."""
        return tuple(dict.fromkeys(map(node_of, self.replicas + self.leaving)))

    def with_replica_on(self, node: int) -> Group:
        """Return the group with one more replica, under a new number."""
        serial = self.serial + 1
        return replace(self, replicas=(*self.replicas, serial * SERIAL_STEP + node), serial=serial)

    def without(self, replica: int) -> Group:
        """Return the group with this replica marked as leaving."""
        return replace(
            self, replicas=tuple(other for other in self.replicas if other != replica), leaving=(*self.leaving, replica)
        )


class GroupMap(Struct, frozen=True, dict=True):
    """All groups of a cluster, and the balancer's settings. It has no groups until `cluster shard`.

    In the phase "founding" the groups elect their first leaders. In "rewriting" the tables that were declared before
    move into the groups. In "spread" all that is done."""

    version: int = 0
    copies: int = 0  # the replicas that each group should have
    phase: Phase = "founding"
    groups: tuple[Group, ...] = ()  # in order of their hash slots
    draining: tuple[int, ...] = ()  # nodes that are to hold nothing
    is_paused: bool = False  # nothing is evened out
    replace_after_s: float = 300.0  # of silence, after which a node's replicas are made anew elsewhere

    def __post_init__(self) -> None:
        covered = [
            hash_slot
            for group in self.groups
            for hash_slot in range(group.number, group.number + min(group.hash_slot_count, HASH_SLOT_COUNT))
        ]
        if self.groups and covered != [*range(HASH_SLOT_COUNT)]:
            raise ValueError("each hash slot must have one shard")

    @cached_property
    def owners(self) -> tuple[int, ...]:
        """The group's number for each hash slot."""
        return tuple(group.number for group in self.groups for _ in range(group.hash_slot_count))

    @cached_property
    def by_number(self) -> dict[int, Group]:
        return {group.number: group for group in self.groups}

    def with_halves(self, group: Group, split_at: int) -> GroupMap:
        """Return the map with the group split in two. The new group begins on the nodes of its parent."""
        half, led = group.hash_slot_count // 2, Counter(other.leader for other in self.groups)
        replicas = tuple(sorted(SERIAL_STEP + node_of(replica) for replica in group.replicas))
        leader = min(map(node_of, replicas), key=lambda node: (node in self.draining, led[node], node))
        halves = (
            replace(group, hash_slot_count=half, is_splitting=False),
            Group(group.number + half, half, replicas, leader, replicas, split_at=split_at, is_new=True),
        )
        return replace(
            self,
            groups=tuple(
                one for other in self.groups for one in (halves if other.number == group.number else (other,))
            ),
        )

    def with_group(self, changed: Group) -> GroupMap:
        return replace(
            self, groups=tuple(changed if group.number == changed.number else group for group in self.groups)
        )


def serial_of(replica: int) -> int:
    return replica // SERIAL_STEP


def decode(data: bytes | None) -> GroupMap:
    """Decode a stored map; None gives the empty map. Raises CorruptionError if the data is not a valid map."""
    try:
        return GroupMap() if data is None else msgspec.json.decode(data, type=GroupMap)
    except msgspec.DecodeError as error:
        raise CorruptionError(f"the cluster's shard map cannot be read: {error}") from None


def stored(root: Store) -> bytes | None:
    """Return the encoded map as this replica of the root has it, or None if there is none."""
    with local_snapshot(root.engine, PREFIX) as snapshot:
        return snapshot.get(KEY)


def write(root: Participant, changed: GroupMap, may_block: bool) -> int:
    """Append a changed map as the next version, and return its entry. Raises RetryableConflict if it was not made from
    the newest version. One call at a time."""
    key = bytes((PREFIX,)) + KEY
    if decode(root.get(key, may_block)).version != changed.version:
        raise RetryableConflict("the shard map has changed meanwhile; try again")
    return root.write([(key, msgspec.json.encode(replace(changed, version=changed.version + 1)))], 0, may_block)
