"""Fencing tokens: a group's leader learns from its own replica of the root that it has no successor.

    the group's leader   elected --> a new token in the root --> a grant above that entry --> serves
    its predecessor      a snapshot that could have any of the successor's commits has the new token, too

A snapshot needs a timestamp grant in any case, and the node's replica of the root is then complete up to it. So reads
need no round of heartbeats in the group, and no clock. Without a token, as in a cluster whose older nodes would take
none, the group's majority confirms each request.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from phantomdb.cluster.groups.map import PREFIX
from phantomdb.cluster.members import FORMAT_OF_FENCING
from phantomdb.cluster.replica import ROOT, LocalReplica
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.messages import FENCE, Fenced, TimestampGrant
from phantomdb.cluster.transactions.requests import Requests, report
from phantomdb.cluster.transactions.timestamp_grants import TimestampGrants
from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.snapshots import local_snapshot


def _key(group: int) -> bytes:
    return b"leader%c" % group


class FencingToken:
    """One term's token. Any thread may call holds()."""

    def __init__(self, root: LocalReplica, group: int, value: bytes) -> None:
        self._root, self._key, self._value = root, _key(group), value
        self._seen_ts = 0  # the root had this token at that commit

    def holds(self) -> bool:
        """Return whether the root still has this token, as of every snapshot that this node has taken before."""
        if self._root.is_installing:
            return False
        engine = self._root.store.engine
        try:
            if (visible_ts := engine.visible_timestamp) == self._seen_ts:
                return True
            with local_snapshot(engine, PREFIX) as snapshot:
                is_there = snapshot.get(self._key) == self._value
        except (PhantomError, GiveUp):  # the caller then asks the majority, in a thread
            return False
        if is_there:
            self._seen_ts = visible_ts
        return is_there


class Fencing:
    """Takes the tokens of this node's leaders, and stores those of all nodes while it leads the root. `numbers` are
    unique in the cluster."""

    def __init__(
        self,
        root: LocalReplica,
        tasks: Tasks,
        requests: Requests,
        leaders: Leaders,
        leaderships: Leaderships,
        grants: TimestampGrants,
        numbers: Iterator[int],
    ) -> None:
        self._root, self._tasks, self._leaders, self._leaderships = root, tasks, leaders, leaderships
        self._grants, self._numbers = grants, numbers
        self._renewing: set[Leadership] = set()
        requests.serve(FENCE, self._store)

    @property
    def _is_in_force(self) -> bool:
        return self._root.raft.members.format >= FORMAT_OF_FENCING

    async def begin(self, leadership: Leadership) -> int:
        """Fence off the earlier leaders of the group. Return a timestamp above every snapshot that they can read."""
        grant = await self._grants.take(needs_range=True)  # this node then knows the cluster's format
        if not self._is_in_force:
            return grant.ts
        await self._take(leadership)
        return (await self._grants.take(needs_range=True)).ts

    async def confirm(self, leadership: Leadership, snapshot: int) -> None:
        """Make sure that no other leader has committed anything up to the snapshot; 0 is the present. Raises Elsewhere
        if that cannot be confirmed."""
        if not (0 < snapshot <= max(self._grants.now, self._root.visible) and leadership.is_confirmed):
            await leadership.confirm()
        is_lacking = leadership.group != ROOT and self._is_in_force and not leadership.has_token()
        if is_lacking and leadership not in self._renewing:  # older than the format, or a predecessor's came late
            self._renewing.add(leadership)
            renewal = self._tasks.start(self._take(leadership))
            renewal.then(report)
            renewal.then(lambda _: self._renewing.discard(leadership))

    async def _take(self, leadership: Leadership) -> None:
        fenced = await self._leaders.ask(ROOT, FENCE, leadership.group)
        await self._grants.adopt(fenced.entry)
        await leadership.confirm()  # so any successor is elected later, and replaces this token
        if fenced.token:
            leadership.token = FencingToken(self._root, leadership.group, fenced.token)

    async def _store(self, _node: int, group: int) -> Fenced:
        """Commit a token that no leader has had. A request that arrives twice thus revives no old one."""
        leadership = self._leaderships.of(ROOT, is_maintenance=True)
        participant = await leadership.participant()
        if not self._is_in_force:
            return Fenced(b"", TimestampGrant())
        token = next(self._numbers).to_bytes(8, "little")
        index = await leadership.in_store(partial(participant.write, [(bytes((PREFIX,)) + _key(group), token)], 0))
        await leadership.committed(index)
        return Fenced(token, TimestampGrant(0, index, leadership.term))
