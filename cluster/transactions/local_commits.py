"""Commits that need no coordinator: they write one group, which this node leads, and read nothing else but the root.

    statements --> the group's queue --> one grant --> validated and appended together --> a majority --> answers
                          ^                                                                    |
                          '---------------------- the next batch ------------------------------'

A round of consensus costs as much as dozens of statements. So under load a group has one batch on its way, and the next
grows meanwhile. A round that takes longer than the quickest recent round has queued for a processor or a disk, and
fewer rounds shorten that queue. So the next batch waits for as long as the last round has queued. While rounds
queue, the load is that of the whole node: small batches that never wait would keep each other small.

Such a commit leaves no outcome behind, which saves a row and its later removal. So if the group's term ends first,
only the transaction's own rows can tell what became of it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf

from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.cluster.transactions.tasks import Coro, Future
from phantomdb.core._ext.sharding.placer import SmallCommit
from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.router import NeedsGrant, NotNow

Done = Callable[[PhantomError | None], object]  # None: it is committed; CommitUnknown: it may be
_Waiting = tuple[SmallCommit, int, bool, Done]  # with the root's term in which it ran, and `needs_grant`
REFUSALS = NotNow, NotLeader, RetryableConflict, *STORE_ERRORS  # after these nothing was appended
FEW = 4  # the next batch does not wait for the last one under a load of at most this many commits
LINGER_MIN_S, LINGER_MAX_S = 0.001, 0.05
QUICKEST_GROWTH = 1.01  # in each round, so that a lasting change of the network or the disks is learned


class _Queue:
    def __init__(self) -> None:
        self.waiting: deque[_Waiting] = deque()
        self.is_served = False
        self.queued_s = 0.0  # by how much its last round exceeded the quickest
        self._quickest_s = inf  # of its recent rounds

    def note_round(self, round_s: float) -> None:
        self._quickest_s = min(round_s, self._quickest_s * QUICKEST_GROWTH)
        self.queued_s = round_s - self._quickest_s


class LocalCommits:
    """Commits small transactions in batches, with one queue for each group. `submit` has the node's loop begin a
    coroutine."""

    def __init__(self, agent: Agent, submit: Callable[[Coro[None]], object]) -> None:
        self._grants, self._leaderships, self._submit = agent.grants, agent.leaderships.by_group, submit
        self._root, self._tasks = agent.host.replicas[ROOT], agent.tasks
        self._lingering: Future[None] | None = None  # groups end it together, and so share grants and frames
        self._queues: dict[int, _Queue] = {}
        self._unserved: list[int] = []
        self._under_way = 0  # commits of all groups that wait for their grant or their majority

    # ---- for one other thread --------------------------------------------------------------------

    def leads(self, group: int) -> bool:
        return group in self._leaderships

    def add(self, commit: SmallCommit, done: Done, needs_grant: bool) -> bool:
        """Queue a commit, and return True; return False if this node does not lead the group.

        Call hand_over() soon. The node's loop calls `done`, perhaps even before that. `needs_grant` says that the
        transaction has run without a timestamp grant."""
        group = commit.group
        if not self.leads(group):
            return False
        queue = self._queues.get(group) or self._queues.setdefault(group, _Queue())
        queue.waiting.append((commit, self._root.raft.term, needs_grant, done))
        if not queue.is_served:
            queue.is_served = True
            self._unserved.append(group)
        return True

    def hand_over(self) -> None:
        """Have the node's loop serve the queues that add() has filled."""
        while self._unserved:
            self._submit(self._serve(self._unserved.pop()))

    # ---- for the node's loop ---------------------------------------------------------------------

    async def _serve(self, group: int) -> None:
        queue = self._queues[group]
        waiting = queue.waiting
        try:
            while waiting:
                await self._round(group, queue)
        finally:
            queue.is_served = False
        if waiting and not queue.is_served:  # add() came in between
            queue.is_served = True
            self._submit(self._serve(group))

    async def _round(self, group: int, queue: _Queue) -> None:
        tasks, batch = self._tasks, deque([queue.waiting.popleft() for _ in range(len(queue.waiting))])
        began, count = tasks.now(), len(batch)

        def ended(majority: Future[None]) -> None:
            self._under_way -= count
            if majority.error is None:
                queue.note_round(tasks.now() - began)

        self._under_way += count
        if (majority := await self._begin(group, batch)) is None:
            self._under_way -= count
            return
        majority.then(ended)
        if (self._under_way if queue.queued_s >= LINGER_MIN_S else count) <= FEW:
            return
        with suppress(PhantomError):
            await majority
            if queue.queued_s >= LINGER_MIN_S:
                if self._lingering is None or self._lingering.is_done:
                    self._lingering = tasks.sleep(min(queue.queued_s, LINGER_MAX_S), is_exact=True)
                await self._lingering

    async def _begin(self, group: int, batch: deque[_Waiting]) -> Future[None] | None:
        """Append a batch, with as many timestamp grants as it needs. Return the future for the majority of its last
        commit, or None if nothing was appended."""
        needs_grant, majority = any(needs_grant for _, _, needs_grant, _ in batch), None
        try:
            while batch:
                if needs_grant:
                    await self._grants.take(needs_range=True)
                majority, needs_grant = self._append(group, batch) or majority, True
        except PhantomError:
            for _, _, _, done in batch:
                done(NotLeader())
        return majority

    def _append(self, group: int, batch: deque[_Waiting]) -> Future[None] | None:
        """Append commits from the batch until the grant's range is used up. Return the future for their majority, or
        None if there are none."""
        leadership, grant = self._leaderships.get(group), self._grants.newest
        if leadership is None or leadership.is_over or not leadership.ready.is_done or leadership.ready.error:
            raise NotLeader
        participant, root = leadership.ready.value, self._root.store.engine
        participant.adopt(grant.ts)
        begun: list[Done] = []
        stamp = 0
        while batch:
            commit, term, _, done = batch[0]
            try:
                if grant.term > term:
                    raise NotLeader
                stamp = participant.commit_small(commit, root)
                begun.append(done)
            except NeedsGrant:
                break
            except REFUSALS:  # a coordinator knows which of these are worth a wait
                done(RetryableConflict())
            except PhantomError as error:
                done(_unknown(error))
            batch.popleft()
        if not begun:
            return None
        leadership.replica.requests += len(begun)
        majority = leadership.committed(stamp)
        majority.then(partial(_answer, begun))
        return majority


def _answer(begun: list[Done], majority: Future[None]) -> None:
    for done in begun:
        done(None if majority.error is None else _unknown(majority.error))


def _unknown(error: Exception) -> CommitUnknown:
    return CommitUnknown(f"the commit may take effect yet, or not at all: {error}")
