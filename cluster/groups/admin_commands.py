"""What an administrator asks for, as a changed map. Each function raises InvalidArgument with the reason if that cannot
be done, and returns the same map if it has been asked for already."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.cluster.groups import balancer
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.view import View
from phantomdb.cluster.members import node_of
from phantomdb.core.errors import InvalidArgument

REPLACE_AFTER_S_MIN, REPLACE_AFTER_S_MAX = 10, 365 * 86_400


def drain(known: GroupMap, view: View, node: int) -> GroupMap:
    _require_node(view, node)
    if node in known.draining or not known.groups:
        return known
    _require_groups(known)
    after = replace(known, draining=tuple(sorted((*known.draining, node))))
    for group in known.groups:
        if node in map(node_of, group.replicas):
            _require_leader(view, group)
            holders = {*map(node_of, group.replicas)}
            if len({*view.usable(after)} - holders) < len(holders.intersection(after.draining)):
                raise InvalidArgument(
                    f"group {group.number} has no place to go: its {known.copies} replicas take as many nodes that "
                    "answer and are not drained. Let another node join first, or start those that are down"
                )
    return after


def cancel_drain(known: GroupMap, view: View, node: int) -> GroupMap:
    _require_node(view, node)
    return replace(known, draining=tuple(other for other in known.draining if other != node))


def move(known: GroupMap, view: View, number: int, source: int, target: int) -> GroupMap:
    group = _group(known, number)
    _require_node(view, source)
    _require_usable(known, view, target)
    replicas = {node_of(replica): replica for replica in group.replicas}
    if source not in replicas:
        if target in replicas:
            return known
        raise InvalidArgument(f"node {source} does not hold group {number}: {_holders(group)}")
    if target in replicas:
        raise InvalidArgument(
            f"node {target} holds group {number} already; phantomdb cluster transfer --group {number} lets it lead"
        )
    _require_leader(view, group)
    if group.is_splitting or group.is_new:
        raise InvalidArgument(f"group {number} is being split: wait for that; see phantomdb cluster status")
    if not view.is_stable(group):
        raise InvalidArgument(f"group {number} is being moved already: wait for that; see phantomdb cluster status")
    if not view.can_move(group):
        raise InvalidArgument(f"most replicas of group {number} do not keep up: see phantomdb cluster status")
    return balancer.moved(known, view, group, replicas[source], target)


def lead(known: GroupMap, view: View, number: int, node: int) -> GroupMap:
    group = _group(known, number)
    _require_usable(known, view, node)
    if node not in map(node_of, group.replicas):
        raise InvalidArgument(f"node {node} does not hold group {number}: {_holders(group)}")
    _require_leader(view, group)
    return known.with_group(replace(group, leader=node))


def balance(known: GroupMap, _view: View, is_paused: bool | None, replace_after_s: float | None) -> GroupMap:
    """None leaves a setting as it is."""
    _require_groups(known)
    if is_paused is not None:
        known = replace(known, is_paused=bool(is_paused))
    if replace_after_s is None:
        return known
    if type(replace_after_s) not in (int, float) or not REPLACE_AFTER_S_MIN <= replace_after_s <= REPLACE_AFTER_S_MAX:
        raise InvalidArgument(
            f"a silent node is replaced after {REPLACE_AFTER_S_MIN} to {REPLACE_AFTER_S_MAX:,} "
            f"seconds, not {replace_after_s!r}"
        )
    return replace(known, replace_after_s=float(replace_after_s))


def _require_groups(known: GroupMap) -> None:
    if not known.groups:
        raise InvalidArgument(
            "this cluster has no groups, and every node holds everything: see phantomdb cluster spread"
        )
    if known.phase == "founding":
        raise InvalidArgument("the groups are just being made: wait for phantomdb cluster spread")


def _group(known: GroupMap, number: int) -> Group:
    _require_groups(known)
    if type(number) is not int or number not in known.by_number:
        raise InvalidArgument(f"there is no group {number!r}; the groups are {', '.join(map(str, known.by_number))}")
    return known.by_number[number]


def _require_node(view: View, node: int) -> None:
    if type(node) is not int or node not in view.silent_s:
        raise InvalidArgument(f"there is no node {node!r}")


def _require_usable(known: GroupMap, view: View, node: int) -> None:
    _require_node(view, node)
    if node in known.draining:
        raise InvalidArgument(f"node {node} is being drained; phantomdb cluster drain --cancel ends that")
    if not view.answers(node):
        raise InvalidArgument(f"node {node} does not answer, or has not caught up with the cluster yet")


def _require_leader(view: View, group: Group) -> None:
    if group.number not in view.led:
        raise InvalidArgument(
            f"group {group.number} has no leader, so nothing of it can move: {_holders(group)}, and "
            "most of them must answer"
        )


def _holders(group: Group) -> str:
    return f"it is on the nodes {', '.join(map(str, sorted(map(node_of, group.replicas))))}"
