"""The administrator's commands for groups, each as a function from the map to a changed map.

Each function raises InvalidArgument with the reason if the command cannot be carried out, and returns the map unchanged
if the same command has been given already."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.cluster.groups import balancer
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.view import View
from phantomdb.cluster.members import node_of
from phantomdb.core.errors import InvalidArgument

REPLACE_AFTER_S_MIN, REPLACE_AFTER_S_MAX = 10, 365 * 86_400


def drain(group_map: GroupMap, view: View, node: int) -> GroupMap:
    """Mark a node as one that is to hold no replicas."""
    _require_node(view, node)
    if node in group_map.draining or not group_map.groups:
        return group_map
    _require_groups(group_map)
    after = replace(group_map, draining=tuple(sorted((*group_map.draining, node))))
    for group in group_map.groups:
        if node in map(node_of, group.replicas):
            _require_leader(view, group)
            holders = {*map(node_of, group.replicas)}
            if len({*view.usable(after)} - holders) < len(holders.intersection(after.draining)):
                raise InvalidArgument(
                    f"shard {group.number} cannot move: its {group_map.copies} replicas need as many nodes that "
                    "answer and are not drained. Let another node join first, or start those that are down"
                )
    return after


def cancel_drain(group_map: GroupMap, view: View, node: int) -> GroupMap:
    _require_node(view, node)
    return replace(group_map, draining=tuple(other for other in group_map.draining if other != node))


def move(group_map: GroupMap, view: View, number: int, source: int, target: int) -> GroupMap:
    """Move the replica of group `number` from the node `source` to the node `target`."""
    group = _group(group_map, number)
    _require_node(view, source)
    _require_usable(group_map, view, target)
    replicas = {node_of(replica): replica for replica in group.replicas}
    if source not in replicas:
        if target in replicas:
            return group_map
        raise InvalidArgument(f"node {source} does not hold shard {number}: {_holders(group)}")
    if target in replicas:
        raise InvalidArgument(
            f"node {target} holds shard {number} already; phantomdb cluster transfer --group {number} lets it lead"
        )
    _require_leader(view, group)
    if group.is_splitting or group.is_new:
        raise InvalidArgument(f"shard {number} is being split: wait until phantomdb cluster status shows the end")
    if not view.is_stable(group):
        raise InvalidArgument(f"shard {number} is being moved already: follow the move in phantomdb cluster status")
    if not view.can_move(group):
        raise InvalidArgument(f"most replicas of shard {number} do not keep up: see phantomdb cluster status")
    return balancer.moved(group_map, view, group, replicas[source], target)


def lead(group_map: GroupMap, view: View, number: int, node: int) -> GroupMap:
    """Make a node that holds group `number` its leader."""
    group = _group(group_map, number)
    _require_usable(group_map, view, node)
    if node not in map(node_of, group.replicas):
        raise InvalidArgument(f"node {node} does not hold shard {number}: {_holders(group)}")
    _require_leader(view, group)
    return group_map.with_group(replace(group, leader=node))


def balance(group_map: GroupMap, _view: View, is_paused: bool | None, replace_after_s: float | None) -> GroupMap:
    """Change the balancer's settings. None leaves a setting as it is."""
    _require_groups(group_map)
    if is_paused is not None:
        group_map = replace(group_map, is_paused=bool(is_paused))
    if replace_after_s is None:
        return group_map
    if type(replace_after_s) not in (int, float) or not REPLACE_AFTER_S_MIN <= replace_after_s <= REPLACE_AFTER_S_MAX:
        raise InvalidArgument(
            f"a silent node is replaced after {REPLACE_AFTER_S_MIN} to {REPLACE_AFTER_S_MAX:,} "
            f"seconds, not {replace_after_s!r}"
        )
    return replace(group_map, replace_after_s=float(replace_after_s))


def _require_groups(group_map: GroupMap) -> None:
    if not group_map.groups:
        raise InvalidArgument(
            "this cluster has no shards, and every node holds everything: see phantomdb cluster shard"
        )
    if group_map.phase == "founding":
        raise InvalidArgument("the shards are just being made: wait for phantomdb cluster shard")


def _group(group_map: GroupMap, number: int) -> Group:
    _require_groups(group_map)
    if type(number) is not int or number not in group_map.by_number:
        raise InvalidArgument(
            f"there is no shard {number!r}; the shards are {', '.join(map(str, group_map.by_number))}"
        )
    return group_map.by_number[number]


def _require_node(view: View, node: int) -> None:
    if type(node) is not int or node not in view.silent_s:
        raise InvalidArgument(f"there is no node {node!r}")


def _require_usable(group_map: GroupMap, view: View, node: int) -> None:
    _require_node(view, node)
    if node in group_map.draining:
        raise InvalidArgument(f"node {node} is being drained; phantomdb cluster drain --cancel ends that")
    if not view.answers(node):
        raise InvalidArgument(f"node {node} does not answer, or has not caught up with the cluster yet")


def _require_leader(view: View, group: Group) -> None:
    if group.number not in view.led:
        raise InvalidArgument(
            f"shard {group.number} has no leader, so its replicas cannot move: {_holders(group)}, and "
            "most of them must answer"
        )


def _holders(group: Group) -> str:
    return f"it is on the nodes {', '.join(map(str, sorted(map(node_of, group.replicas))))}"
