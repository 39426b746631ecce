"""What a group's leader does for a split: two entries of its log (core/storage/sharding/splits.py).

split       when no transaction has intents (draining.py), the group gives up the upper half of its hash slots
hand over   when the new group has its majority, the replicas may drop them
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from phantomdb.cluster.tasks import Coro
from phantomdb.cluster.transactions.draining import Drainer, hold_back_intents
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.serving import ParticipantServer
from phantomdb.core.errors import PhantomError


class Splitter:
    """Commits the two entries of a split.

    A call does nothing if its step is not due, so it may come from an old map, and may be repeated. It returns whether
    it has committed an entry."""

    def __init__(self, leaderships: Leaderships, serving: ParticipantServer, draining: Drainer) -> None:
        self._leaderships, self._serving, self._draining = leaderships, serving, draining
        self._busy: set[Leadership] = set()

    async def split(self, group: int, hash_slot_count: int) -> bool:
        """Give up the upper half of the group's hash slots. `hash_slot_count` is how many it has before."""
        return await self._step(group, hash_slot_count, False, self._split)

    async def hand_over(self, group: int, hash_slot_count: int) -> bool:
        """Let the replicas drop the upper half. `hash_slot_count` is how many hash slots the group has kept."""
        return await self._step(group, hash_slot_count, True, self._hand_over)

    async def _step(
        self, group: int, hash_slot_count: int, is_handing_over: bool, step: Callable[[Leadership], Coro[int]]
    ) -> bool:
        with suppress(PhantomError):
            leadership = self._leaderships.of(group, is_maintenance=True)
            participant = await leadership.participant()
            is_due = (participant.hash_slot_count, participant.is_handing_over) == (hash_slot_count, is_handing_over)
            if is_due and leadership not in self._busy:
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
        split = partial(self._serving.attempt, leadership, leadership.ready.value.split)
        return await self._draining.run(leadership, _hold_back, split)


async def _hold_back(leadership: Leadership, pause_s: float) -> set[object]:
    return {*await hold_back_intents(leadership, pause_s), *leadership.ready.value.prepared}
