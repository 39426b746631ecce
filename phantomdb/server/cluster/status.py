"""The cluster as one node sees it. Of the others, a follower knows only whether they are connected."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Literal

import msgspec

from phantomdb.cluster.control.membership import lag_ms
from phantomdb.cluster.faults import Fault, failures_survived
from phantomdb.server.cluster.groups.status import Spread

if TYPE_CHECKING:
    from phantomdb.cluster.identity import Identity
    from phantomdb.cluster.raft import Raft
    from phantomdb.cluster.transactions.requests import Requests

Problem = Literal["catching_up", "went_back", "differs", "disagrees"]


class Node(msgspec.Struct):
    """`silent_s`: time since its last answer; null: not known. `lag_s`: how much older its newest commit is than the
    leader's. `format`: the newest format that it reads. `problem`: catching_up, it takes no new commits yet; went_back,
    it has lost commits and gets them again; differs, its data is not the majority's and is being replaced; disagrees,
    nodes have different data and none has a majority. `compared_s`: time since all its data was last found equal to the
    others'. `fault`: why it leads nothing that another node can lead: stopping; disk_full, also nearly; disk_fails, it
    is read-only, hangs, or has damaged files; differs; clock, 5 s or more from the cluster's time; copying, it is far
    behind; cut_off, it cannot reach the leader or get its commits, while others can. `app`: the version of the
    App that it runs; empty: none; null: not known yet."""

    node: int
    address: str | None
    http: str | None
    format: int | None
    role: str
    is_alive: bool
    silent_s: float | None
    lag_s: float | None
    problem: Problem | None = None
    compared_s: float | None = None
    zone: str | None = None
    fault: Fault | None = None
    app: str | None = None


class Status(msgspec.Struct):
    """`survives`: how many more nodes may fail; null: nobody leads. A server that stands alone has no nodes.
    `spread`: null until `phantomdb cluster shard`. `cut_links`: the pairs of nodes that reach each other only by way
    of others."""

    cluster: str | None
    term: int
    leader: int | None
    survives: int | None
    format: int
    nodes: list[Node]
    spread: Spread | None = None
    cut_links: list[tuple[int, int]] = []


def seen(
    identity: Identity,
    faults: Mapping[int, Fault],
    problems: Mapping[int, Problem],
    compared_at: Mapping[int, float],
    requests: Requests,
    raft: Raft,
    now: float,
) -> Status:
    """Return the cluster's status; for Node.call(). `problems` are those that consensus does not know of."""
    members, leading = raft.members, raft.leading
    nodes = [_node(replica, identity, requests, raft, now) for replica in members.all]
    for node in nodes:
        node.fault = faults.get(node.node) if node.is_alive else None
        node.problem = problems.get(node.node, node.problem)
        node.compared_s = round(now - compared_at[node.node], 1) if leading and node.node in compared_at else None
    sound = {node.node for node in nodes if node.is_alive and node.problem in (None, "disagrees")}
    # The previous voters are needed until the end of a change is committed.
    voter_sets = members.voters, members.outgoing, raft.term_index.members_at(raft.committed).outgoing
    survives = failures_survived(sound, voter_sets, faults) if leading else None
    return Status(identity.cluster[:8], raft.term, raft.leader or None, survives, members.format, nodes)


def _node(replica: int, identity: Identity, requests: Requests, raft: Raft, now: float) -> Node:
    location, leading = identity.locations.get(replica), raft.leading
    node = Node(replica, None, None, None, "voter" if replica in raft.members.voting else "learner", False, None, None)
    if location is not None:
        node.address, node.http, node.format = location.client, location.http, location.format
        node.zone = location.zone or None
    if replica not in requests.connected and replica in requests.lost_at:
        node.silent_s = round(now - requests.lost_at[replica], 1)
    if replica == raft.replica:
        node.is_alive, node.silent_s = True, 0.0
        node.problem = "went_back" if raft.is_recovering else None
        if leading:
            node.role, node.lag_s = "leader", 0.0
    elif leading:
        peer = leading.peers[replica]
        if peer.round:  # a new leader has not heard of all yet
            node.silent_s = round(now - peer.answered, 1)
            node.is_alive = now - peer.answered <= raft.settings.election_max_s
        node.lag_s = lag_ms(raft, peer.match) / 1000 if peer.match else None
        if node.is_alive:
            node.problem = "went_back" if peer.is_recovering else None if peer.streaming else "catching_up"
    else:
        node.is_alive = replica in requests.connected
    return node
