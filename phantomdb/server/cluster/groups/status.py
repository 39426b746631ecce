"""The groups of sharded tables, as their nodes have reported them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from msgspec import Struct

from phantomdb.cluster.faults import failures_survived
from phantomdb.cluster.groups.map import Phase
from phantomdb.cluster.members import node_of
from phantomdb.core.errors import InvalidArgument
from phantomdb.server.cluster.groups import moves

if TYPE_CHECKING:
    from collections.abc import Mapping

    from phantomdb.cluster.faults import Fault
    from phantomdb.cluster.frames import ReplicaReport
    from phantomdb.cluster.groups.manager import GroupManager
    from phantomdb.cluster.groups.map import Group

ReplicaProblem = Literal["silent", "catching_up", "lost", "differs"]


class ReplicaStatus(Struct):
    """`role`: joining, it copies the data and does not vote yet; leaving, it goes when its successor votes. `bytes` and
    `requests` (since its node started) are the last that were reported. `problem`: silent, its node does not answer;
    catching_up, it takes no new commits yet; lost, its folder is gone; differs, at the leader: the replicas have
    different data, and none has a majority."""

    node: int
    role: Literal["leader", "follower", "joining", "leaving"]
    bytes: int | None
    requests: int
    requests_per_s: float
    problem: ReplicaProblem | None


class GroupStatus(Struct):
    """`group`: the first of its `trees`, which are hash slots. `planned_leader` takes over whenever it can. `survives`:
    how many more of its nodes may fail; null: it has no leader."""

    group: int
    trees: int
    leader: int | None
    planned_leader: int
    survives: int | None
    replicas: list[ReplicaStatus]


class Spread(Struct):
    """`survives`: how many more nodes may fail before some rows of sharded tables stop; null: some have stopped."""

    phase: Phase
    copies: int
    survives: int | None
    groups: list[GroupStatus]
    balance: moves.Balance


def seen(groups: GroupManager, faults: Mapping[int, Fault]) -> Spread | None:
    """Return the status of all groups, or None if the cluster is not sharded. Every node sees about the same."""
    group_map, reports = groups.map, groups.reports
    if not group_map.groups:
        return None
    replicas = {(one.group, one.replica): one for report in reports.last().values() for one in report.replicas}
    leaders, alive = reports.of_leaders(), {*reports.recent()}
    shown = [_group(group, leaders.get(group.number), replicas, alive, faults) for group in group_map.groups]
    members = groups.node.raft.members
    counts = [group.survives for group in shown if group.survives is not None]
    of_root = failures_survived(alive, (members.voters, members.outgoing), faults)
    return Spread(
        group_map.phase,
        group_map.copies,
        min(of_root, *counts) if len(counts) == len(shown) else None,
        shown,
        moves.seen(groups, group_map),
    )


def _group(
    group: Group,
    leader: ReplicaReport | None,
    reports: dict[tuple[int, int], ReplicaReport],
    alive: set[int],
    faults: Mapping[int, Fault],
) -> GroupStatus:
    voters = leader.members.voters if leader and leader.members else group.replicas
    outgoing = leader.members.outgoing if leader and leader.members else ()
    shown, sound = [], []
    for replica in sorted(group.replicas + group.leaving, key=node_of):
        report = reports.get((group.number, replica))
        status = ReplicaStatus(node_of(replica), "follower", None, 0, 0.0, None)
        if report is not None and not report.is_lost:
            status.bytes, status.requests = report.bytes, report.requests
            status.requests_per_s = round(report.requests_per_s, 1) if status.node in alive else 0.0
        if leader and replica == leader.replica:
            status.role = "leader"
        elif replica in group.leaving or replica not in voters:
            status.role = "leaving" if replica in group.leaving else "joining"
        if status.node not in alive:
            status.problem = "silent"
        elif report is not None and (report.is_lost or report.differs):
            status.problem = "lost" if report.is_lost else "differs"
        elif leader and replica not in leader.current:
            status.problem = "catching_up" if report is not None or replica in group.replicas else "lost"
        if status.problem is None:
            sound.append(replica)
        shown.append(status)
    return GroupStatus(
        group.number,
        group.hash_slot_count,
        node_of(leader.replica) if leader else None,
        group.leader,
        failures_survived(sound, (voters, outgoing), faults) if leader else None,
        shown,
    )


def require_dispensable(groups: GroupManager, node: int) -> None:
    """Raises InvalidArgument if a group could not replace its replica on this node, once the node is removed."""
    leaders, alive = groups.reports.of_leaders(), {*groups.reports.recent()} - {node}
    group_map, members = groups.refresh(), groups.node.raft.members.all
    for group in group_map.groups:
        leader = leaders.get(group.number)
        if node in group.nodes and not (
            leader
            and leader.members
            and leader.members.has_majority({replica for replica in leader.current if node_of(replica) in alive})
        ):
            others = ", ".join(str(other) for other in group.nodes if other != node) or "no other"
            raise InvalidArgument(
                f"without that node, shard {group.number} would have no majority (its other nodes: "
                f"{others}). Start those that are down, let another node join, or wait until the shard has its copies; "
                "if its majority is lost for good, see phantomdb cluster recover"
            )
    is_running = node == groups.node.number or node in groups.node.connected
    if group_map.groups and is_running and node in members and len(members) <= group_map.copies:
        raise InvalidArgument(
            f"the node's shards cannot move: {group_map.copies} replicas need as many nodes, and "
            f"{len(members) - 1} would be left. Let another node join first"
        )
