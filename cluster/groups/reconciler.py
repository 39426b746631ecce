"""Finds the next step by which a group's leader brings the members and the leadership in line with the map.

    a new replica joins as a learner --> it has caught up --> the voters change jointly --> the old ones are gone

The functions run in the node's loop: see LocalReplica.call().
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from phantomdb.cluster.groups.map import Group, serial_of
from phantomdb.cluster.members import Members, node_of
from phantomdb.cluster.raft import Raft
from phantomdb.core.storage.timestamps import LOGICAL_BITS

Leave = Callable[[Raft, float], bool]  # begins to end the term; False: that is no longer due
LAG_MS_MAX = 1000  # the lag up to which a replica may take over a duty
RETRY_S = 2.0  # between two attempts of an unfit leader to hand over; commits wait during each


def is_stable(group: Group, members: Members) -> bool:
    """Return whether the group's members are exactly the replicas that the map names, and all of them vote."""
    return {*members.voters} == {*group.replicas} == {*members.all}


def current(raft: Raft) -> tuple[int, ...]:
    """Return the replicas that take this leader's new entries, the leader included."""
    leading = raft.leading
    if leading is None:
        return ()
    return raft.replica, *(
        replica
        for replica, peer in leading.peers.items()
        if peer.streaming and not peer.is_lost and peer.match >= leading.first
    )


def has_caught_up(raft: Raft, replica: int) -> bool:
    if raft.leading is None or replica == raft.replica or replica not in current(raft):
        return False
    if raft.leading.is_silent(replica, raft.leading.ticked):
        return False
    return (raft.leading.released - raft.leading.peers[replica].match) >> LOGICAL_BITS <= LAG_MS_MAX


def next_members(group: Group, raft: Raft) -> tuple[tuple[int, ...], tuple[int, ...]] | None:
    """Return the voters and learners of the next change of members, or None if no change is due."""
    members = raft.members
    if members.outgoing or group.serial < serial_of(members.newest_id):  # this node's map is an old one
        return None
    learners = tuple(sorted({*group.replicas} - {*members.voters}))
    if learners != tuple(sorted(members.learners)):
        return members.voters, learners
    if not is_stable(group, members) and all(has_caught_up(raft, replica) for replica in learners):
        return tuple(sorted(group.replicas)), ()
    return None


def campaign_first(raft: Raft, _now: float) -> None:
    """Start the first election of a new group at once. No lease has to expire, since nobody has led the group, and a
    replica that has voted in the first term will not vote in it again."""
    if not raft.term:
        raft.campaign("it is to lead the new shard")


def fit_followers(raft: Raft) -> list[int]:
    """Return this leader's other voters that are connected, and whose nodes have no fault. Thread-safe."""
    leading = raft.leading
    peers = {} if leading is None else leading.peers
    return [
        voter for voter in raft.members.voters if voter in peers and not peers[voter].is_lost and raft.is_fit(voter)
    ]


def fit_successor(raft: Raft, led: Counter[int] | None = None) -> int:
    """Return the fit follower that can take over at once and whose node leads the fewest groups, or 0. `led` counts the
    groups that each node leads."""
    ready = [replica for replica in fit_followers(raft) if has_caught_up(raft, replica)]
    return min(ready, key=lambda replica: (led[node_of(replica)] if led else 0, replica), default=0)


def successor(group: Group, raft: Raft, led: Counter[int]) -> int:
    """Return the replica that should lead in place of this one and can take over at once, or 0.

    That is the replica on the node that the map names. If it cannot take over and this node has a fault, any fit
    follower is better."""
    for replica in fit_followers(raft):
        if node_of(replica) == group.leader and has_caught_up(raft, replica):
            return replica
    return 0 if raft.is_fit(raft.replica) else fit_successor(raft, led)
