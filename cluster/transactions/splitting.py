"""What a group's leader does for a split: two entries of its log (core/storage/sharding/splits.py).

split       when nothing is prepared or claimed (draining.py), the group gives up the upper half of its trees
hand over   when the new group has its majority, the replicas may drop them
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from phantomdb.cluster.transactions.draining import Draining
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.serving import Serving
from phantomdb.cluster.transactions.tasks import Work
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.participant import Participant


class Splitting:
    """The calls do nothing where they are not due, so they may come from an old map, and again and again. They return
    whether they have committed an entry."""

    def __init__(self, leaderships: Leaderships, serving: Serving, draining: Draining) -> None:
        self._leaderships, self._serving, self._draining = leaderships, serving, draining
        self._busy: set[Leadership] = set()

    async def split(self, group: int, trees: int) -> bool:
        """`trees`: how many it has before."""
        return await self._step(group, trees, False, self._split)

    async def hand_over(self, group: int, trees: int) -> bool:
        """`trees`: how many it has kept."""
        return await self._step(group, trees, True, self._hand_over)

    async def _step(
        self, group: int, trees: int, is_handing_over: bool, step: Callable[[Leadership], Work[int]]
    ) -> bool:
        with suppress(PhantomError):
            leadership = self._leaderships.of(group, is_upkeep=True)
            participant = await leadership.participant()
            if leadership not in self._busy and (participant.tree_count, participant.is_handing_over) == (
                trees,
                is_handing_over,
            ):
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
        return await self._draining.run(
            leadership, partial(_held, participant), partial(self._serving.attempt, leadership, participant.split)
        )


def _held(participant: Participant) -> set[bytes | int]:
    return {*participant.prepared, *participant.holders()}
