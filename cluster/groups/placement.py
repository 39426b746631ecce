"""Where replicas and leaders should be. These functions only compute maps; the root's leader commits them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import lru_cache

from msgspec.structs import replace

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.groups.map import Group, GroupMap, serial_of
from phantomdb.cluster.groups.view import GroupState, sharing
from phantomdb.cluster.members import SERIAL_STEP, Members, node_of

COPIES = (3, 5)
LEADING_COST = 8  # of a group, where following it costs 1
GRANTING_COST = 0.45  # of a group's timestamp grants, for the root's leader


def group_count(nodes: int) -> int:
    """Return the smallest power of two that lets each node lead a group, up to HASH_SLOT_COUNT."""
    return min(HASH_SLOT_COUNT, 1 << (nodes - 1).bit_length())


def first_map(nodes: Sequence[int], copies: int) -> GroupMap:
    """Return the map with which sharding begins. The last of the nodes leads the root.

    Leaders are dealt in turn. The replicas that make a majority with them go to the nodes with the least work, so that
    even_followers() can choose these, and the others to the nodes that hold least."""
    count = group_count(len(nodes))
    leaders = [nodes[group % len(nodes)] for group in range(count)]
    work, most_held = _work_of_leaders(leaders, nodes[-1]), -(-count * copies // len(nodes))
    room = {node: most_held - leaders.count(node) for node in nodes}
    prompt = _match([{*nodes} - {leader} for leader in leaders], copies // 2, work, room)
    places = [{leader, *followers} for leader, followers in zip(leaders, prompt, strict=True)]
    held = Counter(node for place in places for node in place)
    spares = _match([{*nodes} - place for place in places], copies // 2, held)
    groups, width = [], HASH_SLOT_COUNT // count
    for index, leader in enumerate(leaders):
        replicas = tuple(sorted(SERIAL_STEP + node for node in places[index] | spares[index]))
        groups.append(Group(index * width, width, replicas, leader, founders=replicas))
    return GroupMap(copies=copies, groups=tuple(groups))


@lru_cache(1)
def even_followers(group_map: GroupMap, root_leader: int) -> Mapping[int, frozenset[int]]:
    """Choose for each group the nodes that should make a majority with its leader.

    The other followers get their entries in batches, which costs far less. So this evens out the work where leaders
    cannot: some of five nodes lead two of eight groups, and one gives out all timestamp grants. Each node computes the
    same from the same map."""
    groups = group_map.groups
    followers = [{*map(node_of, group.replicas)} - {group.leader} for group in groups]
    chosen = _match(followers, group_map.copies // 2, _work_of_leaders([group.leader for group in groups], root_leader))
    return {group.number: frozenset(nodes) for group, nodes in zip(groups, chosen, strict=True)}


def _work_of_leaders(leaders: Sequence[int], root_leader: int) -> Counter[int]:
    return Counter(LEADING_COST * [*leaders]) + Counter({root_leader: round(GRANTING_COST * len(leaders))})


def _match(
    candidates: Sequence[set[int]], count: int, loads: Counter[int], room: Mapping[int, int] | None = None
) -> list[set[int]]:
    """Choose `count` of each group's candidates, so that the nodes' loads become as even as they can. Each choice adds
    1 to a node's load. `room` limits how often each node is chosen.

    This is a bipartite matching: the node with the least load adds a group by an augmenting path."""
    chosen, added = [set[int]() for _ in candidates], Counter[int]()

    def takes_one(node: int, seen: set[int]) -> bool:
        for group in sorted(range(len(chosen)), key=lambda group: len(chosen[group])):
            if node in candidates[group] and node not in chosen[group] and group not in seen:
                seen.add(group)
                if len(chosen[group]) == count:
                    if (other := next((one for one in sorted(chosen[group]) if takes_one(one, seen)), None)) is None:
                        continue
                    chosen[group].remove(other)
                chosen[group].add(node)
                return True
        return False

    nodes = set[int]().union(*candidates)
    while nodes and added.total() < count * len(chosen):
        node = min(nodes, key=lambda node: (loads[node] + added[node], node))
        if (room is None or added[node] < room[node]) and takes_one(node, set()):
            added[node] += 1
        else:
            nodes.remove(node)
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
