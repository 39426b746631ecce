"""Drains a group of transactions, for a split or a planned change of its leader.

A busy group always has some transaction that holds intents in it, so new transactions are made to wait briefly. That is
tried only once all transactions that held something at the last look have ended: a transaction that stays open delays
the step, and no other transaction. A node drains one group at a time, or two transactions could each hold one group and
wait for the other."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Set
from contextlib import suppress
from functools import partial
from typing import TypeVar

from phantomdb.cluster.groups.reconciler import Leave
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leadership import READY_S, Leadership, Leaderships
from phantomdb.cluster.transactions.tasks import Coro, Tasks
from phantomdb.core.errors import PhantomError

T = TypeVar("T")
DRAIN_S = 0.5  # how long newcomers wait at most for the others, and then for the next leader
LONGEST_DRAIN_S = 2.0  # the same in later attempts, when a node has to leave
LOOK_S = 0.1
PATIENCE_S = 30.0  # after which a leader leaves anyway: an idle client must not stop a node's drain


def drain_times() -> Iterator[float]:
    """Yield how long new transactions wait in each attempt. The time grows, or transactions that overlap and each take
    a second would never all have ended."""
    drain_s = DRAIN_S
    while True:
        yield drain_s
        drain_s = min(2 * drain_s, LONGEST_DRAIN_S)


class Drainer:
    def __init__(self, host: AgentHost, tasks: Tasks, leaderships: Leaderships) -> None:
        self._host, self._tasks, self._leaderships = host, tasks, leaderships
        self._is_waiting = False  # whether some group of this node is being drained
        self._leaving: set[Leadership] = set()
        self.deadline: float | None = None  # of all hand-overs, while this node has to leave; any thread may set it

    async def run(
        self,
        leadership: Leadership,
        held: Callable[[], Set[object]],
        step: Callable[[], Coro[T]],
        is_overdue: Callable[[], bool] = lambda: False,
    ) -> T:
        """Run `step` once `held` is empty, or once the step is overdue. New transactions wait until the step has ended.
        Raises Elsewhere if the term ends first."""
        participant, longer = leadership.ready.value, drain_times()
        while True:
            before = held()
            while ((before := before & held()) or self._is_waiting) and not is_overdue():
                await self._tasks.sleep(LOOK_S)
                leadership.require()
            participant.is_draining = self._is_waiting = True
            try:
                drain_s = DRAIN_S if self.deadline is None or is_overdue() else next(longer)
                await self._briefly_while(leadership, held, drain_s)
                self._is_waiting = False
                leadership.require()
                if not held() or is_overdue():
                    return await step()
            finally:
                participant.is_draining = False
                leadership.note_change()

    async def _briefly_while(self, leadership: Leadership, condition: Callable[[], object], wait_s: float) -> None:
        until = self._host.now() + wait_s
        while condition() and not leadership.is_over and (left_s := until - self._host.now()) > 0:
            await self._tasks.within(left_s, leadership.change())

    async def leave(self, group: int, begin: Leave) -> None:
        """Give up the group's leadership at a time when that fails no transaction: the intents of "read committed" are
        only in the leader's memory. The call does nothing if this node does not lead, or is leaving already."""
        with suppress(PhantomError, ChangeRefused, LogFull):
            leadership = self._leaderships.of(group, is_upkeep=True)
            if leadership in self._leaving:
                return
            self._leaving.add(leadership)
            usual = self._host.now() + PATIENCE_S
            try:
                if leadership.ready.is_done or await self._tasks.within(READY_S, leadership.ready):
                    participant = leadership.ready.result()
                    await self.run(
                        leadership,
                        lambda: {*participant.holders()},
                        partial(self._end_term, leadership, begin),
                        lambda: self._host.now() >= (self.deadline or usual),
                    )
                else:  # it holds nothing yet, and may never get the grant with which its term begins
                    await self._end_term(leadership, begin)
            finally:
                self._leaving.discard(leadership)

    async def _end_term(self, leadership: Leadership, begin: Leave) -> None:
        leadership.replica.is_due = True
        if begin(leadership.replica.raft, self._host.now()):
            await self._briefly_while(leadership, lambda: True, DRAIN_S)
