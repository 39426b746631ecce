"""The next change of the map, as a pure function of the map and a View. The first of these that has work gives it:

    give up     a move to a node that has gone silent, has a fault, or is being drained
    replace     a replica on a dead node, then one on a node that is being drained; one copy to each node at a time
    split       the widest group, if there are fewer than the nodes call for; like the next one only while nothing
                else moves and all nodes answer or are dead
    even out    zones, then bytes, then leaders

It comes to rest, because each step lowers one of these and raises none before it: replicas on dead or draining nodes,
groups that are missing, pairs of a group's replicas in one zone, the sum of the squares of the nodes' bytes, the same
of the groups they lead.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from msgspec.structs import replace

from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.placement import group_count
from phantomdb.cluster.groups.view import Led, View, sharing
from phantomdb.cluster.members import SERIAL_STEP, Members, node_of

GIVE_UP_S = 30.0  # of silence, after which a move to that node ends
TOLERANCE = 0.1  # a move must leave its target so much emptier than its source was
TREE_BYTES = 16 << 20  # added for each tree: groups that are still small will grow alike
STEPS_MAX = 1000  # that are looked ahead; a cluster has at most 160 replicas
Reason = Literal["given_up", "dead", "drain", "split", "zones", "bytes", "leaders"]


class Step(NamedTuple):
    reason: Reason
    after: GroupMap


def next_step(known: GroupMap, view: View) -> Step | None:
    if known.phase == "founding":
        return None
    step = _give_up(known, view) or _replace(known, view)
    if step or known.is_paused or not is_calm(known, view):
        return step
    return _split(known, view) or _even_replicas(known, view) or _even_leaders(known, view)


def is_calm(known: GroupMap, view: View) -> bool:
    """A node that restarts must find its share as it left it."""
    return (
        known.phase == "spread"
        and all(map(view.is_stable, known.groups))
        and all(view.answers(node) or view.is_dead(known, node) for node in view.silent_s)
    )


def steps_ahead(known: GroupMap, view: View) -> Iterator[Step]:
    """All that will follow the moves and the split under way, if each succeeds and nothing else happens."""
    for _ in range(STEPS_MAX):
        sizes = {number: led.bytes for number, led in view.led.items()}
        for group in known.groups:
            if group.is_splitting and group.number in sizes:
                known = known.with_halves(group, 0)
                sizes[group.number] = sizes[group.number + group.trees // 2] = sizes[group.number] // 2
            elif group.is_new and group.parent in sizes:
                sizes[group.parent] = sizes[group.number] = sizes[group.parent] // 2
        known = replace(known, groups=tuple(replace(group, leaving=(), is_new=False) for group in known.groups))
        view = view._replace(
            led={
                group.number: _as_mapped(group, sizes[group.number]) for group in known.groups if group.number in sizes
            }
        )
        if (step := next_step(known, view)) is None:
            return
        yield step
        known = step.after


def kept_apart(first: GroupMap, nodes: Mapping[int, str]) -> GroupMap:
    """A first map whose groups begin in different zones. `nodes`: the zone of each, or nothing."""
    view = View(dict.fromkeys(nodes, 0.0), nodes, {group.number: _as_mapped(group, 0) for group in first.groups})
    groups = first.groups
    for step in steps_ahead(replace(first, phase="spread"), view):
        groups = step.after.groups
    founders = [tuple(sorted(SERIAL_STEP + node_of(replica) for replica in group.replicas)) for group in groups]
    return replace(
        first,
        groups=tuple(
            Group(group.number, group.trees, replicas, group.leader, founders=replicas)
            for group, replicas in zip(groups, founders, strict=True)
        ),
    )


def _as_mapped(group: Group, size: int) -> Led:
    return Led(Members(group.replicas, newest_id=max(group.replicas)), group.replicas, size)


def moved(known: GroupMap, view: View, group: Group, replica: int, target: int) -> GroupMap:
    changed = group.without(replica).with_replica_on(target)
    return known.with_group(_with_leader(known, view, changed))


def _with_leader(known: GroupMap, view: View, group: Group) -> Group:
    """A replica that leaves hands over first, to one that has the data already."""
    if group.leader in map(node_of, group.replicas):
        return group
    led, sound = Counter(other.leader for other in known.groups), view.sound(group)
    transferee = min(
        group.replicas,
        key=lambda replica: (replica not in sound, node_of(replica) in known.draining, led[node_of(replica)], replica),
    )
    return replace(group, leader=node_of(transferee))


def _give_up(known: GroupMap, view: View) -> Step | None:
    for group in known.groups:
        if (led := view.led.get(group.number)) is None:
            continue
        staying = tuple(replica for replica in group.leaving if replica in led.members.voters)[-1:]
        for replica in group.replicas:
            node = node_of(replica)
            if replica not in led.members.voting and (
                view.silent_s.get(node, 0) > min(GIVE_UP_S, known.replace_after_s)
                or (node in {*known.draining, *view.faulty} and view.sound(group).intersection(staying))
            ):
                changed = group.without(replica)
                changed = replace(
                    changed,
                    replicas=changed.replicas + staying,
                    leaving=tuple(other for other in changed.leaving if other not in staying),
                )
                return Step("given_up", known.with_group(_with_leader(known, view, changed)))
    return None


def _weight(group: Group, view: View) -> int:
    led = view.led.get(group.number)
    return group.trees * TREE_BYTES + (led.bytes if led else 0)


def _loads(known: GroupMap, view: View) -> Counter[int]:
    loads: Counter[int] = Counter()
    for group in known.groups:
        loads.update(dict.fromkeys(map(node_of, group.replicas), _weight(group, view)))
    return loads


def places(known: GroupMap, view: View, group: Group) -> list[int]:
    """The nodes that could take a replica of the group."""
    taken = group.nodes
    return [node for node in view.usable(known) if node not in taken]


def _replace(known: GroupMap, view: View) -> Step | None:
    due = sorted(
        (not view.is_dead(known, node), group.number, replica)
        for group in known.groups
        for replica in group.replicas
        if (node := node_of(replica)) in known.draining or view.is_dead(known, node)
    )
    if not due:
        return None
    loads = _loads(known, view)
    copying = {
        node_of(replica)
        for group in known.groups
        if (led := view.led.get(group.number))
        for replica in group.replicas
        if replica not in led.members.voters
    }
    for is_alive, number, replica in due:
        group = known.by_number[number]
        if view.can_move(group) and (targets := places(known, view, group)):
            others = [node_of(other) for other in group.replicas if other != replica]
            *_, target = min(
                (sharing(view.zones, node, others), loads[node], node in copying, node) for node in targets
            )
            if target not in copying:
                return Step("drain" if is_alive else "dead", moved(known, view, group, replica, target))
    return None


def _split(known: GroupMap, view: View) -> Step | None:
    """A replica that lags would miss the moment at which it can make the new group from its own files."""
    if len(known.groups) >= group_count(len(view.usable(known))):
        return None
    widest = max(group.trees for group in known.groups)
    for group in known.groups:
        if group.trees == widest and view.sound(group).issuperset(group.replicas):
            return Step("split", known.with_group(replace(group, is_splitting=True)))
    return None


def _even_replicas(known: GroupMap, view: View) -> Step | None:
    loads, moves = _loads(known, view), []
    for group in known.groups:
        if not view.sound(group).issuperset(group.replicas):
            continue
        weight, targets = _weight(group, view), places(known, view, group)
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
    return Step("zones" if parted else "bytes", moved(known, view, known.by_number[number], replica, -target))


def _even_leaders(known: GroupMap, view: View) -> Step | None:
    """The node that leads most passes a group on, if need be along a chain, to one that leads at least two fewer."""
    usable, led = view.usable(known), Counter(group.leader for group in known.groups)
    transferees = {
        group.number: sorted(
            {*map(node_of, view.sound(group))}.intersection(usable), key=lambda node: (led[node], node)
        )
        for group in known.groups
    }
    for group in known.groups:
        if group.leader not in usable and transferees[group.number]:
            return Step("leaders", known.with_group(replace(group, leader=transferees[group.number][0])))
    for first in sorted(usable, key=lambda node: (-led[node], node)):
        if led[first] < min(led[node] for node in usable) + 2:
            break
        chains, reached = {first: known}, [first]  # by node: the map in which the chain ends there
        for node in reached:
            for group in known.groups:
                for transferee in transferees[group.number] if group.leader == node else ():
                    if transferee not in chains:
                        chains[transferee] = chains[node].with_group(replace(group, leader=transferee))
                        reached.append(transferee)
                        if led[transferee] < led[first] - 1:
                            return Step("leaders", chains[transferee])
    return None
