"""Takes timestamp grants from the root's leader. One request at a time serves all calls that were waiting when it was
sent.

A grant may come with a *lease on the root*: for a moment, the root commits nothing that this node does not have. A
statement that reads only the root and groups that this node leads then needs no grant.
"""

from __future__ import annotations

from collections.abc import Callable

from phantomdb.cluster._ext import RootLease
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.messages import GRANT, TimestampGrant
from phantomdb.core.errors import NotLeader, PhantomError

CATCH_UP_S = 4.0  # how long a grant waits for this node's replica of the root


class TimestampGrants:
    """A node's timestamp grants. A grant is *adopted* once this node's replica of the root has the grant's entry. Any
    thread may read the fields."""

    def __init__(self, host: AgentHost, tasks: Tasks, leaders: Leaders) -> None:
        self._host, self._tasks, self._leaders = host, tasks, leaders
        self._root = host.replicas[ROOT]
        self.newest = TimestampGrant()  # the newest grant that is adopted
        self.now = 0  # the root is complete up to here: a snapshot may begin
        self.on_advance: Callable[[int], object] | None = None  # tells the node's workers
        self.lease = RootLease(self._root, host.now)
        self._next: Future[TimestampGrant] | None = None  # for the calls that came after the last request was sent
        self._is_asking = self._needs_range = False
        self._missed = 0  # the newest entry of the root for which a grant has waited in vain
        self._arriving: list[
            tuple[int, Future[None], float]
        ] = []  # (entry that is not visible yet, its future, deadline)

    @property
    def is_lagging(self) -> bool:
        """Whether a grant has failed for lack of an entry that this node's replica of the root still lacks."""
        return self._root.visible < self._missed

    def take(self, needs_range: bool = False) -> Future[TimestampGrant]:
        """Return the future for a grant that is requested after this call, and is adopted. The future fails with
        NotLeader if no leader gives one."""
        self._needs_range |= needs_range
        if self._next is None:
            self._next = Future()
            if not self._is_asking:
                self._is_asking = True
                self._tasks.start(self._ask())
        return self._next

    async def _ask(self) -> None:
        while (future := self._next) is not None:
            needs_range, self._needs_range, self._next = self._needs_range, False, None
            was_behind, asked = self.lease.is_behind, self._host.now()
            try:
                answer = await self._leaders.ask(ROOT, GRANT, needs_range)
                grant = TimestampGrant(answer.ts, answer.index, answer.term)
                await self.adopt(grant)
                is_leased = answer.lease_s > 0 and self._root.raft.settings.lease_reads  # the leader's may differ
                self.lease.renew(answer.term, asked + answer.lease_s if is_leased else 0.0)
                self.lease.is_behind &= not was_behind
                future.set(grant)
            except PhantomError as error:
                future.fail(error)
        self._is_asking = False

    async def adopt(self, grant: TimestampGrant) -> None:
        """Wait until this node's replica of the root has the grant's entry, and advance to the grant. Raises NotLeader
        if the replica lags too far."""
        root = self._root
        if root.visible < grant.index:
            # A follower would otherwise hear of the commit only with the next entry or heartbeat.
            if not root.is_installing and root.raft.learn_commit(grant.term, grant.index):
                root.is_due = True
            future: Future[None] = Future()
            self._arriving.append((grant.index, future, self._host.now() + CATCH_UP_S))
            await future
        if grant.ts > self.newest.ts:
            self.newest = grant
            self.advance(grant.ts)

    def advance(self, timestamp: int) -> None:
        """Let snapshots begin at this timestamp. The caller knows that the root's replica is complete up to it."""
        self.now = max(self.now, timestamp)
        if self.on_advance is not None:
            self.on_advance(timestamp)

    def turn(self) -> None:
        if not self._arriving:
            return
        visible, now = self._root.visible, self._host.now()
        for index, future, deadline in self._arriving:
            if index <= visible:
                future.set(None)
            elif now > deadline:
                self._missed = max(self._missed, index)
                future.fail(NotLeader(f"node {self._host.number} has not caught up with the cluster yet"))
        self._arriving = [waiting for waiting in self._arriving if not waiting[1].is_done]
