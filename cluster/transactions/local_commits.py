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

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from phantomdb.cluster._ext import Appended, Batch, CommitQueue, CommitQueues
from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Coro, Future
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.router import NeedsGrant, NotNow

Done = Callable[[PhantomError | None], object]  # None: it is committed; CommitUnknown: it may be
REFUSALS = NotNow, NotLeader, RetryableConflict, *STORE_ERRORS  # after these nothing was appended
FEW = 4  # the next batch does not wait for the last one under a load of at most this many commits
LINGER_MIN_S, LINGER_MAX_S = 0.001, 0.05


class LocalCommits(CommitQueues):
    """Commits small transactions in batches, with one queue for each group. `submit` has the node's loop begin a
    coroutine."""

    def __init__(self, agent: Agent, submit: Callable[[Coro[None]], object]) -> None:
        super().__init__(agent.host.replicas[ROOT], agent.leaderships.by_group)
        self._grants, self._tasks, self._submit = agent.grants, agent.tasks, submit
        self._lingering: Future[None] | None = None  # groups end it together, and so share grants and frames
        self._under_way = 0  # commits of all groups that wait for their grant or their majority

    # ---- for one other thread --------------------------------------------------------------------

    def hand_over(self) -> None:
        """Have the node's loop serve the queues that add() has filled."""
        while self._unserved:
            self._submit(self._serve(self._unserved.pop()))

    # ---- for the node's loop ---------------------------------------------------------------------

    async def _serve(self, group: int) -> None:
        queue = self._queues[group]
        try:
            while queue:
                await self._round(group, queue)
        finally:
            queue.is_served = False
        if queue and not queue.is_served:  # add() came in between
            queue.is_served = True
            self._submit(self._serve(group))

    async def _round(self, group: int, queue: CommitQueue) -> None:
        tasks, batch = self._tasks, queue.take()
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

    async def _begin(self, group: int, batch: Batch) -> Future[None] | None:
        """Append a batch, with as many timestamp grants as it needs. Return the future for the majority of its last
        commit, or None if nothing was appended."""
        needs_grant, majority, term = batch.needs_grant, None, self._root.store.term
        try:
            while batch:
                if needs_grant:
                    await self._grants.take(needs_range=True)
                    if term.is_over:  # the grant has waited for a link to come back, and their locks are gone
                        raise NotLeader
                majority, needs_grant = self._append(group, batch) or majority, True
        except PhantomError:
            while batch:
                batch.refuse_next(NotLeader())
        return majority

    def _append(self, group: int, batch: Batch) -> Future[None] | None:
        """Append commits from the batch until the grant's range is used up. Return the future for their majority, or
        None if there are none."""
        leadership, grant = self._leaderships.get(group), self._grants.newest
        if leadership is None or leadership.is_over or not leadership.ready.is_done or leadership.ready.error:
            raise NotLeader
        participant, root = leadership.ready.value, self._root.store.engine
        participant.adopt(grant.ts)
        appended = Appended()
        while batch:
            try:
                if not batch.append(participant.commit_small, root, grant.term, appended):
                    raise NotLeader
            except NeedsGrant:
                break
            except REFUSALS:  # a coordinator knows which of these are worth a wait
                batch.refuse_next(RetryableConflict())
            except PhantomError as error:
                batch.refuse_next(_unknown(error))
        if not appended:
            return None
        leadership.replica.requests += len(appended)
        majority = leadership.committed(appended.stamp)
        majority.then(partial(_answer, appended))
        return majority


def _answer(appended: Appended, majority: Future[None]) -> None:
    appended.answer(None if majority.error is None else _unknown(majority.error))


def _unknown(error: Exception) -> CommitUnknown:
    return CommitUnknown(f"the commit may take effect yet, or not at all: {error}")
