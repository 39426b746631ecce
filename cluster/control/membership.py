"""Which nodes vote, who leaves, and who leads.

An even number of voters survives no more failures than the odd number below it, and has one more node that can fail.
So in that case one node stays a learner. Beyond five voters a majority only gets slower, so further nodes are learners
too. One of them takes the vote of a node that has long been silent, or of one whose zone has too many.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from phantomdb.cluster.groups.reconciler import has_caught_up
from phantomdb.cluster.groups.view import sharing
from phantomdb.cluster.identity import Location
from phantomdb.cluster.leader import ChangeRefused, Leader
from phantomdb.cluster.members import FORMAT_OF_DEMOTION, FORMAT_OF_GROUPS
from phantomdb.cluster.node import Node
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.tasks import Tasks
from phantomdb.core.errors import InvalidArgument, NotLeader
from phantomdb.core.storage.timestamps import LOGICAL_BITS

VOTERS_MAX = 5
CHANGE_S = 8.0  # for a change of members or leader; the client waits 10 s
TRANSFERS = 3  # attempts; commits wait during each
PAUSE_S = 0.02
ANSWERED_S = 1.0  # a node that replaces another must have answered within this time
REPLACED_S = 30.0  # how long a silent node may take to return, before it loses its vote or its address


class Membership:
    """Changes the root's members, in the loop of its leader. The coroutines raise NotLeader at any other node, and
    InvalidArgument if the change cannot be made in time."""

    def __init__(self, node: Node, tasks: Tasks, locations: Mapping[int, Location]) -> None:
        self._root, self._raft, self._tasks, self._locations = node.root, node.raft, tasks, locations

    def tend(self) -> None:
        """Raise the format that folders of 0.1.0 have stored, remove a node that was replaced, or change who votes."""
        raft, members, now = self._raft, self._raft.members, self._tasks.now()
        if not raft.leading or members.outgoing:
            return
        if members.format < FORMAT_OF_GROUPS:
            self._begin(lambda raft, now: raft.change(members.voters, members.learners, now, FORMAT_OF_GROUPS))
        elif lost := _replaced(self._locations, raft.leading, now):
            self._begin(partial(remove, lost, self._zones()))
        elif members.learners or len(members.voters) > VOTERS_MAX:
            voters, learners = _chosen(raft, raft.leading, members.voters, members.learners, self._zones(), now)
            if {*voters} != {*members.voters}:
                self._begin(lambda raft, now: raft.change(voters, learners, now))

    async def add(self, replica: int) -> None:
        await self._change(partial(add, replica))

    async def remove(self, replica: int) -> None:
        deadline = await self._change(partial(remove, replica, self._zones()))
        while replica in self._raft.members.all:
            if self._tasks.now() > deadline:
                raise InvalidArgument("no majority has confirmed it yet; see phantomdb cluster status")
            await self._tasks.sleep(PAUSE_S)

    async def finalize(self) -> int:
        """Switch to the newest format that all nodes read, and return it."""
        locations, members = self._locations, self._raft.members
        format_ = min((locations[replica].format if replica in locations else 1) for replica in members.all)
        if format_ > members.format:
            await self._change(lambda raft, now: raft.change(raft.members.voters, raft.members.learners, now, format_))
        return format_

    async def transfer(self, replica: int) -> int:
        """Hand over to this node, or with 0 to the one that lags least. Return the new leader."""
        raft, deadline, attempts = self._raft, self._tasks.now() + CHANGE_S, 0
        while raft.leader in (0, raft.replica):
            is_due = raft.leading and not raft.leading.transferee  # it has not begun, or took too long
            if self._tasks.now() > deadline or (is_due and attempts == TRANSFERS):
                raise InvalidArgument("it did not take over, and this node still leads")
            if is_due:
                attempts += 1
                try:
                    self._begin(lambda raft, now: raft.transfer(replica, now))
                except ChangeRefused as error:
                    raise InvalidArgument(str(error)) from None
            await self._tasks.sleep(PAUSE_S, is_exact=True)
        return raft.leader

    def _zones(self) -> dict[int, str]:
        return {location.replica: location.zone for location in list(self._locations.values())}

    def _begin(self, change: Callable[[Raft, float], object]) -> None:
        if not self._raft.leading:
            raise NotLeader
        self._root.is_due = True
        change(self._raft, self._tasks.now())

    async def _change(self, change: Callable[[Raft, float], object]) -> float:
        """Begin a change of members once the previous one has ended; return the deadline for it."""
        deadline = self._tasks.now() + CHANGE_S
        while True:
            try:
                self._begin(change)
                return deadline
            except ChangeRefused as error:
                if self._tasks.now() > deadline:
                    raise InvalidArgument(str(error)) from None
            await self._tasks.sleep(PAUSE_S)


def add(replica: int, raft: Raft, now: float) -> None:
    members = raft.members
    if replica not in members.all:
        raft.change(members.voters, (*members.learners, replica), now)


def remove(replica: int, zones: Mapping[int, str], raft: Raft, now: float) -> None:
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
        voters, learners = _chosen(raft, raft.leading, voters, learners, zones, now)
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


def _chosen(
    raft: Raft,
    leading: Leader,
    voters: tuple[int, ...],
    learners: tuple[int, ...],
    zones: Mapping[int, str],
    now: float,
) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Return the voters and learners that the root should have. Only a learner that has caught up is promoted."""
    ready = [replica for replica in learners if has_caught_up(raft, replica)]
    count = len(voters) + len(ready)
    count -= bool(ready) and count % 2 == 0
    if raft.members.format < FORMAT_OF_DEMOTION:
        chosen = [*voters, *ready][:count]
    else:
        silent = {replica for replica, peer in leading.peers.items() if now - peer.answered > REPLACED_S}
        chosen = [raft.replica] if raft.replica in voters else []
        while len(chosen) < min(count, VOTERS_MAX):
            ranks = [
                (node in silent, sharing(zones, node, chosen), node not in voters, node)
                for node in (*voters, *ready)
                if node not in chosen
            ]
            chosen.append(min(ranks)[-1])
    return tuple(sorted(chosen)), tuple(sorted({*voters, *learners} - {*chosen}))
