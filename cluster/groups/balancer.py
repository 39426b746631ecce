"""Computes the next change of the map, as a pure function of the map and a View. The first rule that applies wins:

    give up     a move to a node that has gone silent, has a fault, or is being drained
    replace     a replica on a dead node, then one on a node that is being drained; one copy to each node at a time
    split       the widest group, if there are fewer than the nodes call for; like the next one only while nothing
                else moves and all nodes answer or are dead
    even out    zones, then bytes, then leaders

The balancer converges, because each step lowers one of these measures and raises no earlier one: replicas on dead or
draining nodes, groups that are missing, pairs of a group's replicas in one zone, the sum of the squares of the nodes'
bytes, and that of the numbers of groups that the nodes lead.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from msgspec.structs import replace

from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.placement import group_count
from phantomdb.cluster.groups.view import GroupState, View, sharing
from phantomdb.cluster.members import SERIAL_STEP, Members, node_of

GIVE_UP_S = 30.0  # of silence, after which a move to that node ends
TOLERANCE = 0.1  # a move must leave its target so much emptier than its source was
HASH_SLOT_BYTES = 16 << 20  # added for each hash slot: groups that are still small will grow alike
STEPS_MAX = 1000  # the most that steps_ahead() yields; a cluster has at most 160 replicas
Reason = Literal["given_up", "dead", "drain", "split", "zones", "bytes", "leaders"]


class Step(NamedTuple):
    """One change of the map, and the reason for it."""

    reason: Reason
    after: GroupMap


def next_step(group_map: GroupMap, view: View) -> Step | None:
    """Return the next change of the map, or None if nothing should change now."""
    if group_map.phase == "founding":
        return None
    step = _give_up(group_map, view) or _replace(group_map, view)
    if step or group_map.is_paused or not is_calm(group_map, view):
        return step
    return _split(group_map, view) or _even_replicas(group_map, view) or _even_leaders(group_map, view)


def is_calm(group_map: GroupMap, view: View) -> bool:
    """Return whether the balancer may split and even out: all groups are stable, and each node answers or is dead.

    Balancing waits for a silent node, so that a node that restarts finds its replicas as it left them."""
    return (
        group_map.phase == "spread"
        and all(map(view.is_stable, group_map.groups))
        and all(view.answers(node) or view.is_dead(group_map, node) for node in view.silent_s)
    )


def steps_ahead(group_map: GroupMap, view: View) -> Iterator[Step]:
    """Yield the steps that will follow the moves and the split under way, if each succeeds and nothing else happens."""
    for _ in range(STEPS_MAX):
        sizes = {number: led.bytes for number, led in view.led.items()}
        for group in group_map.groups:
            if group.is_splitting and group.number in sizes:
                group_map = group_map.with_halves(group, 0)
                sizes[group.number] = sizes[group.number + group.hash_slot_count // 2] = sizes[group.number] // 2
            elif group.is_new and group.parent in sizes:
                sizes[group.parent] = sizes[group.number] = sizes[group.parent] // 2
        group_map = replace(
            group_map, groups=tuple(replace(group, leaving=(), is_new=False) for group in group_map.groups)
        )
        view = view._replace(
            led={
                group.number: _as_mapped(group, sizes[group.number])
                for group in group_map.groups
                if group.number in sizes
            }
        )
        if (step := next_step(group_map, view)) is None:
            return
        yield step
        group_map = step.after


def across_zones(first: GroupMap, nodes: Mapping[int, str]) -> GroupMap:
    """Return the first map with each group's replicas in different zones, as far as possible. `nodes` has the zone of
    each node, or an empty string."""
    view = View(dict.fromkeys(nodes, 0.0), nodes, {group.number: _as_mapped(group, 0) for group in first.groups})
    groups = first.groups
    for step in steps_ahead(replace(first, phase="spread"), view):
        groups = step.after.groups
    founders = [tuple(sorted(SERIAL_STEP + node_of(replica) for replica in group.replicas)) for group in groups]
    return replace(
        first,
        groups=tuple(
            Group(group.number, group.hash_slot_count, replicas, group.leader, founders=replicas)
            for group, replicas in zip(groups, founders, strict=True)
        ),
    )


def _as_mapped(group: Group, size: int) -> GroupState:
    """Return the state that the group will have once it matches the map."""
    return GroupState(Members(group.replicas, newest_id=max(group.replicas)), group.replicas, size)


def moved(group_map: GroupMap, view: View, group: Group, replica: int, target: int) -> GroupMap:
    """Return the map in which one replica of the group moves to the node `target`."""
    changed = group.without(replica).with_replica_on(target)
    return group_map.with_group(_with_leader(group_map, view, changed))


def _with_leader(group_map: GroupMap, view: View, group: Group) -> Group:
    """Return the group with another leader if its leader's replica is leaving. A replica that has the data already is
    preferred."""
    if group.leader in map(node_of, group.replicas):
        return group
    led, sound = Counter(other.leader for other in group_map.groups), view.sound(group)
    transferee = min(
        group.replicas,
        key=lambda replica: (
            replica not in sound,
            node_of(replica) in group_map.draining,
            led[node_of(replica)],
            replica,
        ),
    )
    return replace(group, leader=node_of(transferee))


def _give_up(group_map: GroupMap, view: View) -> Step | None:
    """Cancel a move whose target node has gone silent, has a fault, or is being drained."""
    for group in group_map.groups:
        if (led := view.led.get(group.number)) is None:
            continue
        staying = tuple(replica for replica in group.leaving if replica in led.members.voters)[-1:]
        for replica in group.replicas:
            node = node_of(replica)
            is_joining = replica not in led.members.voting
            is_silent = view.silent_s.get(node, 0) > min(GIVE_UP_S, group_map.replace_after_s)
            is_unwanted = node in group_map.draining or node in view.faulty
            if is_joining and (is_silent or (is_unwanted and view.sound(group).intersection(staying))):
                changed = group.without(replica)
                changed = replace(
                    changed,
                    replicas=changed.replicas + staying,
                    leaving=tuple(other for other in changed.leaving if other not in staying),
                )
                return Step("given_up", group_map.with_group(_with_leader(group_map, view, changed)))
    return None


def _weight(group: Group, view: View) -> int:
    led = view.led.get(group.number)
    return group.hash_slot_count * HASH_SLOT_BYTES + (led.bytes if led else 0)


def _loads(group_map: GroupMap, view: View) -> Counter[int]:
    """Return the total weight of the replicas on each node."""
    loads: Counter[int] = Counter()
    for group in group_map.groups:
        loads.update(dict.fromkeys(map(node_of, group.replicas), _weight(group, view)))
    return loads


def places(group_map: GroupMap, view: View, group: Group) -> list[int]:
    """Return the nodes that could take a replica of the group."""
    taken = group.nodes
    return [node for node in view.usable(group_map) if node not in taken]


def _replace(group_map: GroupMap, view: View) -> Step | None:
    """Move a replica off a dead node, or else off a node that is being drained."""
    due = sorted(
        (not view.is_dead(group_map, node), group.number, replica)
        for group in group_map.groups
        for replica in group.replicas
        if (node := node_of(replica)) in group_map.draining or view.is_dead(group_map, node)
    )
    if not due:
        return None
    loads = _loads(group_map, view)
    copying = {
        node_of(replica)
        for group in group_map.groups
        if (led := view.led.get(group.number))
        for replica in group.replicas
        if replica not in led.members.voters
    }
    for is_alive, number, replica in due:
        group = group_map.by_number[number]
        if view.can_move(group) and (targets := places(group_map, view, group)):
            others = [node_of(other) for other in group.replicas if other != replica]
            *_, target = min(
                (sharing(view.zones, node, others), loads[node], node in copying, node) for node in targets
            )
            if target not in copying:
                return Step("drain" if is_alive else "dead", moved(group_map, view, group, replica, target))
    return None


def _split(group_map: GroupMap, view: View) -> Step | None:
    """Split the widest group if the cluster has too few groups for its nodes.

    All its replicas must keep up: a replica that lags would miss the time in which it can make the new group from its
    own files."""
    if len(group_map.groups) >= group_count(len(view.usable(group_map))):
        return None
    widest = max(group.hash_slot_count for group in group_map.groups)
    for group in group_map.groups:
        if group.hash_slot_count == widest and view.sound(group).issuperset(group.replicas):
            return Step("split", group_map.with_group(replace(group, is_splitting=True)))
    return None


def _even_replicas(group_map: GroupMap, view: View) -> Step | None:
    """Move the one replica that best separates zones, or else best evens out the nodes' bytes."""
    loads, moves = _loads(group_map, view), []
    for group in group_map.groups:
        if not view.sound(group).issuperset(group.replicas):
            continue
        weight, targets = _weight(group, view), places(group_map, view, group)
        for replica in group.replicas:
            source = node_of(replica)
            others = [node for node in group.nodes if node != source]
            shared = sharing(view.zones, source, others)
            for target in targets:
                helps = loads[target] + weight < (1 - TOLERANCE) * loads[source]
                if helps or shared:
                    parted = shared - sharing(view.zones, target, others)
                    if parted > 0 or (parted == 0 and helps):
                        gain = weight * (loads[source] - loads[target] - weight)
                        moves.append((parted, gain, source != group.leader, group.number, replica, -target))
    if not moves:
        return None
    parted, _, _, number, replica, target = max(moves)
    return Step("zones" if parted else "bytes", moved(group_map, view, group_map.by_number[number], replica, -target))


def _even_leaders(group_map: GroupMap, view: View) -> Step | None:
    """Pass a group from the node that leads most to a node that leads at least two fewer, if necessary along a chain of
    nodes."""
    usable, led = view.usable(group_map), Counter(group.leader for group in group_map.groups)
    transferees = {
        group.number: sorted(
            {*map(node_of, view.sound(group))}.intersection(usable), key=lambda node: (led[node], node)
        )
        for group in group_map.groups
    }
    for group in group_map.groups:
        if group.leader not in usable and transferees[group.number]:
            return Step("leaders", group_map.with_group(replace(group, leader=transferees[group.number][0])))
    for first in sorted(usable, key=lambda node: (-led[node], node)):
        if led[first] < min(led[node] for node in usable) + 2:
            break
        chains, reached = {first: group_map}, [first]  # by node: the map in which the chain ends there
        for node in reached:
            for group in group_map.groups:
                for transferee in transferees[group.number] if group.leader == node else ():
                    if transferee not in chains:
                        chains[transferee] = chains[node].with_group(replace(group, leader=transferee))
                        reached.append(transferee)
                        if led[transferee] < led[first] - 1:
                            return Step("leaders", chains[transferee])
    return None
