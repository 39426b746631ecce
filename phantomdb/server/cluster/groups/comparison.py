"""The replicas of each group compare their data, as those of the root do (../comparison.py).

a group's leader    a slice at one timestamp --> its digest on every replica --> the next slice, or group ...
a replica           that a majority outvotes twice on one slice --> is given up, and the map names a successor
"""

from __future__ import annotations

import logging
from contextlib import ExitStack
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.cluster.frames import GroupNumber
from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.members import node_of
from phantomdb.cluster.messages import Number
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.sharding.splits import hash_slots_at
from phantomdb.server.cluster.comparison import SLICE_BYTES, WAIT_MS, Pass, Result, log_undecided, unless_damaged
from phantomdb.server.cluster.digest import OF_GROUP, SyncPoint, digest, slice_digest, sync_point_of

if TYPE_CHECKING:
    from phantomdb.cluster.groups.manager import GroupManager
    from phantomdb.cluster.replica import LocalReplica
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.core.storage.store import LocalStore

PASS_PAUSE_S = 20.0  # after the last slice of a group
VERIFY_WAIT_MS = 10_000  # for a replica to have the entries of a SyncPoint
log = logging.getLogger("phantomdb.server")


class Which(Struct, frozen=True, array_like=True):
    group: GroupNumber
    replica: Number


class Slice(Struct, frozen=True, array_like=True):
    which: Which
    point: SyncPoint
    start: bytes


COMPARE = Method("groups.compare", Slice, tuple[bytes, bytes], is_repeatable=True)  # the answer is a Result
GIVE_UP = Method("groups.give_up", Which, bool, is_repeatable=True)
SYNC_POINT = Method("groups.moment", int, SyncPoint, is_repeatable=True)


class GroupComparison:
    """One thread calls turn(), `pause_s` after the previous one."""

    def __init__(self, groups: GroupManager, transactions: Transactions) -> None:
        self._groups, self._transactions = groups, transactions
        self.pause_s = PASS_PAUSE_S
        self._group = -1  # that is being compared
        self._pass = Pass()
        self._is_undecided = False  # a slice of this pass had no majority
        transactions.serve_blocking(COMPARE, self._answer)
        transactions.serve_blocking(GIVE_UP, self._give_up)
        transactions.serve_blocking(SYNC_POINT, self._sync_point)

    def turn(self) -> None:
        led = {replica.group: replica for replica in self._groups.held() if replica.is_leading}
        self._groups.undecided = self._groups.undecided & led.keys()
        self.pause_s = PASS_PAUSE_S
        if not led:
            return
        if self._group not in led or not (self._pass.position or self._pass.suspects):
            self._group = min([group for group in led if group > self._group] or led)
            self._pass, self._is_undecided = Pass(), False
        self._compare(led[self._group])

    def _compare(self, leader: LocalReplica) -> None:
        group, own, point = leader.group, leader.raft.replica, self._sync_point(0, leader.group)

        def digest_at(replica: int) -> Result:
            asked = Slice(Which(group, replica), point, self._pass.position)
            return (
                self._answer(0, asked) if replica == own else self._transactions.ask(node_of(replica), COMPARE, asked)
            )

        others = {*leader.call(lambda raft, _now: reconciler.current(raft))} - {own}
        verdict = self._pass.compare(own, others, digest_at)
        if verdict is None or self._pass.position:
            self.pause_s = self._pass.pause_s
        if verdict is None:
            return
        if leader.raft.members.has_majority(verdict.usual):
            for replica in sorted(verdict.odd, key=own.__eq__):
                self._transactions.ask(node_of(replica), GIVE_UP, Which(group, replica))
        elif verdict.odd:
            if group not in self._groups.undecided:
                log_undecided(map(node_of, verdict.usual | verdict.odd), group=group)
            self._is_undecided, self._groups.undecided = True, self._groups.undecided | {group}
        if not (self._pass.position or self._is_undecided):
            self._groups.undecided = self._groups.undecided - {group}

    # ---------------------------------------------------------------- requests, in any thread

    def _held(self, which: Which) -> LocalReplica:
        replica = self._groups.replica(which.group)
        if replica is None or replica.raft.replica != which.replica:
            raise NotLeader("this node does not hold that replica")
        return replica

    def _sync_point(self, _node: int, group: int) -> SyncPoint:
        replica = self._groups.replica(group)
        if replica is None or not replica.is_leading or (point := sync_point_of(replica.store, is_root=False)) is None:
            raise NotLeader
        return point

    def _answer(self, _node: int, asked: Slice) -> Result:
        replica = self._held(asked.which)
        store = replica.store
        if not replica.log.replica.wait(asked.point.entry, WAIT_MS):
            raise NotLeader("this replica has not caught up with its group yet")
        if not asked.point.timestamp:  # nothing was ever written
            return b"empty", b""

        def of_slice() -> Result:
            hash_slots = hash_slots_at(store, replica.group, asked.point.timestamp)
            result = slice_digest(store, asked.point.timestamp, asked.start, SLICE_BYTES, OF_GROUP, hash_slots)
            if hash_slots != hash_slots_at(store, replica.group):
                raise NotLeader("the group has been split since")
            return result

        return unless_damaged(self._groups.node.number, of_slice)

    def _give_up(self, _node: int, which: Which) -> bool:
        log.error(
            "cluster",
            extra={
                "facts": {
                    "node": self._groups.node.number,
                    "group": which.group,
                    "is": "different from the others; it is rebuilt",
                }
            },
        )
        self._groups.give_up(self._held(which))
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
        held = [
            (group, replica, SyncPoint(index, timestamp))
            for group, index, timestamp in points
            if (replica := self._groups.replica(group))
        ]
        with ExitStack() as snapshots:
            stores = {
                group: replica.store
                for group, replica, point in held
                if replica.log.replica.wait(point.entry, VERIFY_WAIT_MS)
            }
            for group, _, point in held:  # first: reading all may outlast the retention
                if group in stores:
                    snapshots.enter_context(KeySpace(stores[group].engine, 0).snapshot_at(point.timestamp))
            return [
                (group, _digest(stores[group], group, point.timestamp) if group in stores else None)
                for group, _, point in held
            ]


def _digest(store: LocalStore, group: int, timestamp: int) -> str | None:
    if not timestamp:
        return digest(store, timestamp, b"")
    hash_slots = hash_slots_at(store, group, timestamp)
    result = digest(store, timestamp, OF_GROUP, hash_slots)
    return result if hash_slots == hash_slots_at(store, group) else None
