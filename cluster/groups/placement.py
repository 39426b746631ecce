"""Where replicas and leaders should be. These functions only compute maps; the root's leader commits them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence

from msgspec.structs import replace

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.groups.map import Group, GroupMap, serial_of
from phantomdb.cluster.groups.view import GroupState, sharing
from phantomdb.cluster.members import SERIAL_STEP, Members, node_of

COPIES = (3, 5)
LEADING_COST = 8  # of a group, where following it costs 1
GRANTING_COST = 0.5  # of a group's timestamp grants, for the root's leader


def group_count(nodes: int) -> int:
    """Return the smallest power of two that lets each node lead a group, up to HASH_SLOT_COUNT."""
    return min(HASH_SLOT_COUNT, 1 << (nodes - 1).bit_length())


def first_map(nodes: Sequence[int], copies: int) -> GroupMap:
    """Return the map with which sharding begins. Replicas are dealt to the nodes in turn, so the last nodes get the
    fewest."""
    count = group_count(len(nodes))
    places = [[nodes[(group * copies + copy) % len(nodes)] for copy in range(copies)] for group in range(count)]
    groups = []
    for index, (place, leader) in enumerate(zip(places, even_leaders(places, nodes), strict=True)):
        replicas = tuple(sorted(SERIAL_STEP + node for node in place))
        groups.append(
            Group(index * (HASH_SLOT_COUNT // count), HASH_SLOT_COUNT // count, replicas, leader, founders=replicas)
        )
    return GroupMap(copies=copies, groups=tuple(groups))


def even_leaders(places: Sequence[Collection[int]], nodes: Sequence[int]) -> list[int]:
    """Choose a leader for each group among its `places`, so that no node leads more groups than it must.

    This is a bipartite matching: the nodes take turns in adding a group by an augmenting path."""
    leaders = [0] * len(places)

    def takes_one(node: int, seen: set[int]) -> bool:
        for group in sorted(range(len(places)), key=lambda group: leaders[group] != 0):
            if node in places[group] and leaders[group] != node and group not in seen:
                seen.add(group)
                if not leaders[group] or takes_one(leaders[group], seen):
                    leaders[group] = node
                    return True
        return False

    while nodes := [node for node in nodes if takes_one(node, set())]:
        pass
    return leaders


def even_followers(groups: Sequence[Group], root_leader: int) -> dict[int, frozenset[int]]:
    """Choose for each group the nodes that should make a majority with its leader.

    The other followers get their entries in batches, which costs next to nothing. So this evens out the work where
    leaders cannot: some of five nodes lead two of eight groups, and one gives out all timestamp grants. Each node
    computes the same from the same map."""
    work = Counter(group.leader for group in groups for _ in range(LEADING_COST))
    work[root_leader] += round(GRANTING_COST * len(groups))
    chosen = {}
    for group in groups:
        followers = sorted({*map(node_of, group.replicas)} - {group.leader}, key=lambda node: (work[node], node))
        chosen[group.number] = frozenset(followers[: len(group.replicas) // 2])
        work.update(chosen[group.number])
    return chosen


def repaired(
    before: GroupMap,
    members: Mapping[int, Members],
    is_lost: Callable[[int, int], bool],
    ready: Collection[int],
    zones: Mapping[int, str],
) -> GroupMap:
    """Return the map brought up to date with the groups' members.

    Finished moves are closed. Replicas that are lost for good get successors on the `ready` nodes that hold least, if
    possible in other zones. `members` has the committed members of each group that has a leader; other groups cannot
    change. `is_lost` takes a group's number and a replica's."""
    after = before
    for group in before.groups:
        if group.number not in members:
            continue
        group = _following(group, members[group.number])
        lost = [
            replica
            for replica in group.replicas
            if is_lost(group.number, replica) or members[group.number].is_gone(replica)
        ]
        if len(lost) == len(group.replicas):  # its leader is being removed; the next one tells more
            continue
        for replica in lost:
            group = group.without(replica)
        for replica in group.leaving:  # such as the target of a move that was given up too late
            if (
                len(group.replicas) < before.copies
                and replica in members[group.number].voters
                and node_of(replica) not in map(node_of, group.replicas)
                and not is_lost(group.number, replica)
            ):
                group = replace(
                    group,
                    replicas=(*group.replicas, replica),
                    leaving=tuple(other for other in group.leaving if other != replica),
                )
        held = Counter(
            node_of(replica) for other in after.groups if other.number != group.number for replica in other.replicas
        )
        taken = {node_of(replica) for replica in group.replicas + group.leaving if not is_lost(group.number, replica)}
        while len(group.replicas) < before.copies and (free := {*ready} - taken):
            *_, node = min(
                (node in before.draining, sharing(zones, node, map(node_of, group.replicas)), held[node], node)
                for node in free
            )
            group = group.with_replica_on(node)
            taken.add(node)
        if group.leader not in map(node_of, group.replicas):
            led = Counter(other.leader for other in after.groups)
            group = replace(group, leader=min(map(node_of, group.replicas), key=lambda node: (led[node], node)))
        after = after.with_group(group)
    return after


def with_splits(before: GroupMap, led: Mapping[int, GroupState]) -> GroupMap:
    """Return the map with the splits that groups have committed. A new group that has elected a leader is no longer
    marked as new."""
    after = before
    for number in before.by_number.keys() & led.keys():
        if before.by_number[number].is_new:
            after = after.with_group(replace(before.by_number[number], is_new=False))
        split_at, hash_slot_count = led[number].split or (0, HASH_SLOT_COUNT)
        while hash_slot_count < after.by_number[number].hash_slot_count:
            after = after.with_halves(after.by_number[number], split_at)
    return after


def _following(group: Group, members: Members) -> Group:
    """Return the group without the leaving replicas that its log has removed, or with the members that a recovery has
    given it."""
    if serial_of(members.newest_id) > group.serial:  # after `cluster recover`
        return replace(group, replicas=members.voters, leaving=(), founders=(), serial=serial_of(members.newest_id))
    return replace(group, leaving=tuple(replica for replica in group.leaving if replica in members.all))
