"""What a group's leader does for a split: two entries of its log (core/storage/spread/splits.py).

    split       when nothing is prepared or claimed, the group gives up the upper half of its trees
    hand over   when the new group has its majority, the replicas may drop them

A busy group is never without claims by itself, so newcomers wait for a moment. That is tried only once all who held
something at the last look have ended: a transaction that stays open delays the split, and nobody else.
"""
from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from phantomdb.cluster.transactions.host import Host
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.serving import Serving
from phantomdb.cluster.transactions.tasks import Tasks, Work
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.spread.participant import Participant

DRAIN_S = 0.5                        # how long newcomers wait at most
LOOK_S = 0.1


class Splitting:
    """The calls do nothing where they are not due, so they may come from an old map, and again and again. They return
    whether they have committed an entry."""

    def __init__(self, host: Host, tasks: Tasks, leaderships: Leaderships, serving: Serving) -> None:
        self._host, self._tasks, self._leaderships, self._serving = host, tasks, leaderships, serving
        self._busy: set[Leadership] = set()

    async def split(self, group: int, trees: int) -> bool:
        """`trees`: how many it has before."""
        return await self._step(group, trees, False, self._split)

    async def hand_over(self, group: int, trees: int) -> bool:
        """`trees`: how many it has kept."""
        return await self._step(group, trees, True, self._hand_over)

    async def _step(self, group: int, trees: int, is_handing_over: bool, step: Callable[[Leadership], Work[int]]
                    ) -> bool:
        with suppress(PhantomError):
            leadership = self._leaderships.of(group, is_upkeep=True)
            participant = await leadership.participant()
            if leadership not in self._busy and (participant.tree_count, participant.is_handing_over) == (
                    trees, is_handing_over):
                self._busy.add(leadership)
                try:
                    await leadership.committed(await step(leadership))
                    return True
                finally:
                    self._busy.discard(leadership)
        return False

    async def _hand_over(self, leadership: Leadership) -> int:
        return await self._serving.attempt(leadership, leadership.ready.value.hand_over)

    async def _split(self, leadership: Leadership) -> int:
        participant = leadership.ready.value
        while True:
            before = _held(participant)
            while before := before & _held(participant):
                await self._tasks.sleep(LOOK_S)
                leadership.require()
            participant.is_draining, deadline = True, self._host.now() + DRAIN_S
            try:
                while _held(participant) and (left_s := deadline - self._host.now()) > 0:
                    await self._tasks.within(left_s, leadership.change())
                    leadership.require()
                if not _held(participant):
                    return await self._serving.attempt(leadership, participant.split)
            finally:
                participant.is_draining = False
                leadership.note_change()


def _held(participant: Participant) -> set[bytes | int]:
    return {*participant.prepared, *participant.holders()}
