"""The replicas of the root and of each group compare their data in the background, and one that differs is replaced.

    a leader     a slice of the rows as of one timestamp --> its digest on every replica --> the next slice, or group
    a replica    that is outvoted twice on one slice --> is given up, and the map names a successor; that of the root
                 is rebuilt in place (rebuilding.py)

Consensus makes the logs equal; this finds what a bug or the hardware did to the tables afterwards. A replica that
cannot read a slice differs, too. Where no digest has a majority nobody is stopped, since nobody knows who is right.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from msgspec import Struct

from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.members import node_of
from phantomdb.cluster.messages import Number
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import CorruptionError, FileMissing, NotLeader, PhantomError
from phantomdb.core.storage.sharding.splits import hash_slots_at
from phantomdb.server.cluster.digest import OF_GROUP, OF_ROOT, SyncPoint, digest, slice_digest, sync_point_of

if TYPE_CHECKING:
    from phantomdb.cluster.groups.manager import GroupManager
    from phantomdb.cluster.replica import LocalReplica
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.server.cluster.rebuilding import Rebuilding
    from phantomdb.server.cluster.status import Problem

T = TypeVar("T")
SLICE_BYTES = 2 << 20
SHARE = 0.003  # of a core that reading the slices may take
PAUSE_S = 0.5  # at least, between two slices
PASS_PAUSE_S = 5.0  # after the last slice of the root; four times as much after that of a group
WAIT_MS, VERIFY_WAIT_MS = 1000, 10_000  # for a replica to have the entries of a SyncPoint
log = logging.getLogger("phantomdb.server")

Result = tuple[bytes, bytes]  # of slice_digest()
DAMAGED: Result = b"", b""


class Which(Struct, frozen=True, array_like=True):
    group: int
    replica: Number


class Slice(Struct, frozen=True, array_like=True):
    which: Which
    point: SyncPoint
    start: bytes


COMPARE = Method("groups.compare", Slice, tuple[bytes, bytes], is_repeatable=True)  # the answer is a Result
GIVE_UP = Method("groups.give_up", Which, bool, is_repeatable=True)
SYNC_POINT = Method("groups.moment", int, SyncPoint, is_repeatable=True)


class Comparison:
    """One thread calls turn(), `pause_s` after the previous one. The other nodes' requests come in any thread."""

    def __init__(self, groups: GroupManager, transactions: Transactions, root: Rebuilding) -> None:
        self._groups, self._transactions, self._root = groups, transactions, root
        self.pause_s = PAUSE_S
        self.compared_at: dict[int, float] = {}  # when each node's replica of the root last came through a whole pass
        self._starts: dict[int, bytes] = {}  # of each group's next slice. A follower that takes over goes on there
        self._group = ROOT  # that is being compared
        self._suspects: set[int] = set()  # its replicas that were outvoted on this slice once
        self._equal: set[int] = set()  # ... that have agreed on every slice of this pass
        self._undecided: dict[int, set[int]] = {}  # by group: the replicas of a slice without a majority
        transactions.serve_blocking(COMPARE, self._answer)
        transactions.serve_blocking(GIVE_UP, self._give_up)
        transactions.serve_blocking(SYNC_POINT, self.sync_point)

    def problems(self) -> dict[int, Problem]:
        """Of the root's replicas."""
        problems: dict[int, Problem] = dict.fromkeys(self._undecided.get(ROOT, ()), "disagrees")
        return problems | dict.fromkeys(self._root.differing(), "differs")

    # ---------------------------------------------------------------- a leader

    def turn(self) -> None:
        led = {group: replica for group, replica in self._groups.node.replicas.items() if replica.is_leading}
        self._undecided = {group: replicas for group, replicas in self._undecided.items() if replicas and group in led}
        self._groups.undecided = self._undecided.keys() - {ROOT}
        if self._group not in led or not (self._starts.get(self._group) or self._suspects):
            self._group = min([group for group in led if group > self._group] or led, default=ROOT)
            self._suspects, self._equal = set(), set()
        self.pause_s = PASS_PAUSE_S * (1 if self._group == ROOT else 4)
        if led:
            self._compare(led[self._group])

    def _compare(self, leader: LocalReplica) -> None:
        group, own, start = leader.group, leader.raft.replica, self._starts.get(leader.group, b"")
        replicas = {*leader.call(lambda raft, _now: reconciler.current(raft))}
        if group == ROOT:
            replicas = self._root.comparable(replicas)
        if own not in replicas or len(replicas) < 2 or not (point := sync_point_of(leader.store, group == ROOT)):
            return
        began = time.thread_time()
        results = {own: self._answer(0, Slice(Which(group, own), point, start))}
        pause_s = max(PAUSE_S, (time.thread_time() - began) / SHARE)
        for other in replicas - {own}:
            with suppress(PhantomError):  # it misses this slice
                asked = Slice(Which(group, other), point, start)
                results[other] = self._transactions.ask(node_of(other), COMPARE, asked)
        common, _ = next(iter(Counter(one for one in results.values() if one != DAMAGED).most_common()), (None, 0))
        odd = {replica for replica, result in results.items() if result != common}
        if odd and odd != self._suspects:  # they count as odd only at a later timestamp, too
            self._suspects, self.pause_s = odd, PAUSE_S
            return
        usual = results.keys() - odd
        self._suspects, self._equal = set(), self._equal & usual if start else usual
        self._starts[group] = b"" if common is None else common[1]
        self.pause_s = pause_s if self._starts[group] else max(pause_s, self.pause_s)
        if odd:
            self._judge(leader, usual, odd, {replica for replica in odd if results[replica] == DAMAGED})
        if not self._starts[group] and len(self._equal) > 1:
            self._undecided[group] = self._undecided.get(group, set()) - self._equal
            if group == ROOT:
                self.compared_at = self.compared_at | dict.fromkeys(self._equal, time.monotonic())

    def _judge(self, leader: LocalReplica, usual: set[int], odd: set[int], damaged: set[int]) -> None:
        group, members = leader.group, leader.raft.members
        if 2 * len(usual) > len(members.all) and members.has_majority(usual):
            wrong = odd
        else:  # a damaged one needs nobody to outvote it, if it keeps its vote
            wrong = damaged if usual and group == ROOT else set()
        facts = {} if group == ROOT else {"group": group}
        if odd - wrong:
            if not usual | odd <= (known := self._undecided.get(group, set())):
                said = "of different data, and none has a majority; see phantomdb cluster verify"
                log.error("cluster", extra={"facts": {**facts, "nodes": sorted(map(node_of, usual | odd)), "is": said}})
            self._undecided[group], self._equal = known | usual | odd, set()
        for replica in sorted(wrong, key=leader.raft.replica.__eq__):
            said = "different from the others; it is rebuilt"
            log.error("cluster", extra={"facts": {"node": node_of(replica), **facts, "is": said}})
            self._transactions.ask(node_of(replica), GIVE_UP, Which(group, replica))

    # ---------------------------------------------------------------- every replica

    def _held(self, which: Which) -> LocalReplica:
        replica = self._groups.replica(which.group)
        if replica is None or replica.raft.replica != which.replica:
            raise NotLeader("this node does not hold that replica")
        return replica

    def sync_point(self, _node: int, group: int) -> SyncPoint:
        """Raises NotLeader, also while a large transaction of the root is being written."""
        replica = self._groups.replica(group)
        if replica is None or not replica.is_leading or not (point := sync_point_of(replica.store, group == ROOT)):
            raise NotLeader
        return point

    def _answer(self, _node: int, asked: Slice) -> Result:
        """Raises NotLeader if the replica lags, and SnapshotTooOld if the versions are gone."""
        replica, (entry, timestamp) = self._held(asked.which), asked.point
        self._starts[replica.group] = asked.start
        if not replica.log.replica.wait(entry, WAIT_MS):
            raise NotLeader("this replica has not caught up with its leader yet; try again")
        if not timestamp:  # nothing was ever written
            return b"empty", b""
        try:
            of_slice = partial(slice_digest, replica.store, timestamp, asked.start, SLICE_BYTES)
            result = _of_own_rows(replica, timestamp, of_slice)
        except (CorruptionError, FileMissing) as error:
            log.error("cluster", extra={"facts": {"node": self._groups.node.number, "cannot_read": error.path}})
            return DAMAGED
        if result is None:
            raise NotLeader("the shard has been split since; try again")
        return result

    def _give_up(self, _node: int, which: Which) -> bool:
        replica = self._held(which)
        self._root.condemn() if which.group == ROOT else self._groups.give_up(replica)
        return True

    # ---------------------------------------------------------------- cluster verify

    def sync_points(self) -> list[tuple[int, int, int]]:
        """(group, index, timestamp) for digests(). Raises GroupUnavailable."""
        return [
            (group.number, *self._transactions.ask_leader(group.number, SYNC_POINT, group.number))
            for group in self._groups.refresh().groups
        ]

    def digests(self, points: list[tuple[int, int, int]]) -> list[tuple[int, str | None]]:
        """(group, the digest of all its data) for this node's replicas; None for one that lags, or has been split
        since."""
        held = [(own, entry, at) for group, entry, at in points if (own := self._groups.replica(group))]
        found: dict[int, str | None] = {replica.group: None for replica, _, _ in held}
        current = [(replica, at) for replica, entry, at in held if replica.log.replica.wait(entry, VERIFY_WAIT_MS)]
        with ExitStack() as snapshots:
            for replica, at in current:  # first: reading all may outlast the retention
                snapshots.enter_context(KeySpace(replica.store.engine, 0).snapshot_at(at))
            for replica, at in current:
                of_all = partial(digest, replica.store, at)
                found[replica.group] = _of_own_rows(replica, at, of_all) if at else of_all(b"")
        return list(found.items())


def _of_own_rows(replica: LocalReplica, timestamp: int, read: Callable[[bytes, range | None], T]) -> T | None:
    """Calls `read` with the replica's keyspaces and hash slots. Returns None if its group has been split since."""
    if replica.group == ROOT:
        return read(OF_ROOT, None)
    hash_slots = hash_slots_at(replica.store, replica.group, timestamp)
    result = read(OF_GROUP, hash_slots)
    return result if hash_slots == hash_slots_at(replica.store, replica.group) else None
