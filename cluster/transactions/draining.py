"""Drains a group or the root of transactions, for a split or a planned change of its leader.

    all that were open at the last look have ended --> newcomers wait --> none is open --> the step
                    ^                                        |
                    '-- some are still open: newcomers go on '

A busy group always has some open transaction, so new ones are made to wait briefly. A transaction that stays open
delays the step, and no other transaction. A node drains one group at a time, or two transactions could each hold one
group and wait for the other."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TypeVar

from phantomdb.cluster.groups.reconciler import Leave
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.tasks import Coro, Tasks
from phantomdb.cluster.transactions.leadership import READY_S, Leadership, Leaderships
from phantomdb.core.errors import PhantomError

T = TypeVar("T")
# Has newcomers wait for so many seconds, or go on with 0, and returns what is open. Raises Elsewhere after the term.
HoldBack = Callable[[Leadership, float], Coro[set[object]]]
DRAIN_S = 0.5  # how long newcomers wait at most for the others, and then for the next leader
LONGEST_DRAIN_S = 2.0  # the same in later attempts, when a node has to leave
TRANSFER_S = 3.0  # ... for a successor that was told to take over
LOOK_S, QUICK_LOOK_S = 0.1, 0.01  # the second while newcomers wait
PATIENCE_S = 30.0  # after which a leader leaves anyway: an idle client must not stop a node's drain


async def hold_back_intents(leadership: Leadership, pause_s: float) -> set[object]:
    """A group's HoldBack. The intents of "read committed" are only in the leader's memory."""
    participant = leadership.ready.value
    was_draining, participant.is_draining = participant.is_draining, pause_s > 0
    if was_draining and not pause_s:
        leadership.note_change()
    leadership.require()
    return {*participant.holders()}


class Drainer:
    def __init__(self, tasks: Tasks, leaderships: Leaderships) -> None:
        self._tasks, self._now, self._leaderships = tasks, tasks.now, leaderships
        self._is_waiting = False  # for the last transactions of some group
        self._paused: set[Leadership] = set()  # whose newcomers wait
        self._leaving: set[Leadership] = set()
        self.deadline: float | None = None  # of all hand-overs, while this node has to leave; any thread may set it

    async def run(
        self,
        leadership: Leadership,
        hold_back: HoldBack,
        step: Callable[[], Coro[T]],
        is_overdue: Callable[[], bool] = lambda: False,
    ) -> T:
        """Run `step` once nothing is open, or once the step is overdue. New transactions wait until the step has ended.
        Raises Elsewhere if the term ends first."""

        def look() -> Coro[set[object]]:  # a split and a hand-over of one group must not end each other's pause
            return hold_back(leadership, TRANSFER_S if leadership in self._paused else 0)

        longer_s = DRAIN_S  # it grows, or transactions that overlap and each take a second would never all have ended
        while True:
            before = await look()
            while (before or self._is_waiting) and not is_overdue():
                await self._tasks.sleep(LOOK_S)
                before &= await look()
            until, self._is_waiting = self._now() + (DRAIN_S if is_overdue() else longer_s), True
            self._paused.add(leadership)
            try:
                try:
                    while (held := await look()) and self._now() < until:
                        await self._tasks.sleep(QUICK_LOOK_S, is_exact=True)
                finally:
                    self._is_waiting = False
                if not held or is_overdue():
                    return await step()
            finally:
                self._paused.discard(leadership)
                self._tasks.start(look())
            if self.deadline is not None:
                longer_s = min(2 * longer_s, LONGEST_DRAIN_S)

    async def leave(self, group: int, begin: Leave, hold_back: HoldBack = hold_back_intents) -> None:
        """Give up the group's leadership at a time when that fails no transaction. The call does nothing if this node
        does not lead, or is leaving already."""
        with suppress(PhantomError, ChangeRefused, LogFull):
            leadership = self._leaderships.of(group, is_maintenance=True)
            if leadership in self._leaving:
                return
            self._leaving.add(leadership)
            usual, end_term = self._now() + PATIENCE_S, partial(self._end_term, leadership, begin)
            try:
                if leadership.ready.is_done or await self._tasks.within(READY_S, leadership.ready):
                    leadership.ready.result()
                    await self.run(leadership, hold_back, end_term, lambda: self._now() >= (self.deadline or usual))
                else:  # it holds nothing yet, and may never get the grant with which its term begins
                    await end_term()
            finally:
                self._leaving.discard(leadership)

    async def _end_term(self, leadership: Leadership, begin: Leave) -> None:
        raft, began, leadership.replica.is_due = leadership.replica.raft, self._now(), True
        has_begun = begin(raft, began)
        while has_begun and (leader := raft.leading) and not leadership.is_over:
            # A successor that was told to take over may still do so after consensus has given up waiting for it.
            if self._now() > began + (TRANSFER_S if leader.transferee or leader.has_sent_take_over else DRAIN_S):
                break
            await self._tasks.sleep(QUICK_LOOK_S, is_exact=True)
