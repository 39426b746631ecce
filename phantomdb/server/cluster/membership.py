"""Which nodes vote, and who leaves. The functions run in the thread of consensus: see Node.call().

An even number of voters survives no more failures than the odd number below it, and has one more node that can fail.
So in that case one node stays a learner.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.timestamps import LOGICAL_BITS

if TYPE_CHECKING:
    from phantomdb.cluster.identity import Location
    from phantomdb.cluster.leader import Leader
    from phantomdb.cluster.raft import Raft

ANSWERED_S = 1.0  # a node that is to take over a duty must have answered within this time
LAG_MS_MAX = 1000  # the lag up to which a learner may become a voter
REPLACED_S = 30.0  # how long a silent node may take to return at another address


def tend(locations: Mapping[int, Location], raft: Raft, now: float) -> None:
    """Remove a node that was replaced, or promote the learners that have caught up."""
    if not raft.leading or raft.members.outgoing:
        return
    if lost := _replaced(locations, raft.leading, now):
        remove(lost, raft, now)
    elif raft.members.learners:
        voters, learners = _with_ready(raft, raft.leading, raft.members.voters, raft.members.learners, now)
        if voters != raft.members.voters:
            raft.change(voters, learners, now)


def add(replica: int, raft: Raft, now: float) -> None:
    members = raft.members
    if replica not in members.all:
        raft.change(members.voters, (*members.learners, replica), now)


def remove(replica: int, raft: Raft, now: float) -> None:
    """Raises InvalidArgument."""
    members = raft.members
    if replica not in members.all:
        raise InvalidArgument(f"there is no node {replica}")
    voters = tuple(one for one in members.voters if one != replica)
    learners = tuple(one for one in members.learners if one != replica)
    if not voters:
        raise InvalidArgument("it is the only voter: let another node join first, and wait until that one votes")
    if raft.leading:
        patience_s = raft.settings.election_max_s
        silent = [one for one in voters if one != raft.replica and now - raft.leading.peers[one].answered > patience_s]
        if 2 * len(silent) >= len(voters):
            raise InvalidArgument(
                "without it no majority would be left, as these voters do not answer: "
                f"{', '.join(map(str, silent))}. Start them first, or remove them instead"
            )
        voters, learners = _with_ready(raft, raft.leading, voters, learners, now)
    raft.change(voters, learners, now)


def lag_ms(raft: Raft, match: int) -> int:
    """How much older a follower's newest entry, `match`, is than the newest one here."""
    last = raft.term_index.newest.last
    return 0 if match >= last else (last - match) >> LOGICAL_BITS


def _replaced(locations: Mapping[int, Location], leading: Leader, now: float) -> int:
    """A silent node at whose address a newer node answers: the machine lost its disk and has joined again. 0: none."""
    newest = {locations[replica].client: replica for replica in sorted(leading.peers) if replica in locations}
    return next(
        (
            replica
            for replica, peer in leading.peers.items()
            if replica in locations
            and newest[locations[replica].client] != replica
            and now - peer.answered > REPLACED_S
            and now - leading.peers[newest[locations[replica].client]].answered <= ANSWERED_S
        ),
        0,
    )


def _with_ready(
    raft: Raft, leading: Leader, voters: tuple[int, ...], learners: tuple[int, ...], now: float
) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Voters and learners after promoting the learners that have caught up; the number of voters stays odd."""
    ready = [
        replica
        for replica in learners
        if (peer := leading.peers[replica]).streaming
        and now - peer.answered <= ANSWERED_S
        and peer.match >= leading.first
        and lag_ms(raft, peer.match) <= LAG_MS_MAX
    ]
    if (len(voters) + len(ready)) % 2 == 0:
        ready = ready[:-1]
    return (*voters, *ready), tuple(replica for replica in learners if replica not in ready)
