"""Removes the outcomes that a primary keeps, once nobody will ask for them.

A group may ask for an outcome while it is prepared, so the sweep first collects the prepared transactions of all
groups. A coordinator may ask while its snapshot is open, so only outcomes below the horizon go. If it was cut off and
asks later, the row SWEPT_KEY makes the answer "unknown" rather than "aborted".
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import islice, pairwise

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Tasks
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.horizon import Horizons
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.messages import ListPrepared
from phantomdb.cluster.transactions.requests import report
from phantomdb.cluster.transactions.serving import SWEPT_KEY, ParticipantServer
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.participant import OUTCOMES, Participant

SWEEP_S = 10.0
ROWS = 2000  # in one entry


class OutcomeSweeper:
    def __init__(
        self, host: AgentHost, tasks: Tasks, leaders: Leaders, serving: ParticipantServer, horizons: Horizons
    ) -> None:
        self._host, self._tasks, self._leaders, self._serving, self._horizons = host, tasks, leaders, serving, horizons
        self._watched: set[Leadership] = set()
        serving.on_decided = self._note

    def _note(self, leadership: Leadership) -> None:
        if leadership not in self._watched:
            self._watched.add(leadership)
            self._tasks.start(self._watch(leadership)).then(report)

    async def _watch(self, leadership: Leadership) -> None:
        """Sweep from time to time. It runs only while the group has outcomes, so an idle cluster writes nothing."""
        participant = leadership.ready.value
        try:
            while not leadership.is_over:
                oldest = self._horizons.oldest  # read before the sleep, as a margin for writes without a snapshot
                await self._tasks.sleep(SWEEP_S)
                with suppress(PhantomError):
                    last = participant.last
                    first = await self._serving.attempt(leadership, partial(_first, participant), is_large=True)
                    if first is None and participant.last == last:
                        return
                    if first is not None and messages.snapshot_of(first) < oldest:
                        await self.sweep(leadership, oldest)
        finally:
            self._watched.discard(leadership)

    async def sweep(self, leadership: Leadership, oldest: int) -> None:
        """Remove the outcomes with a snapshot below `oldest` for which no group is prepared."""
        participant = leadership.ready.value
        last = participant.last  # what is decided by now was prepared before
        asked = [
            ListPrepared(ROOT, 0),
            *(
                ListPrepared(group, following - group)
                for group, following in pairwise([*sorted(self._host.groups()), HASH_SLOT_COUNT])
            ),
        ]
        answers = [self._tasks.start(self._leaders.ask(one.group, messages.PREPARED, one)) for one in asked]
        needed = {name for answer in answers for name in await answer}
        unneeded = (
            OUTCOMES + name
            for name, commit_ts in _outcomes(participant, oldest)
            if commit_ts <= last and name not in needed
        )
        attempt = partial(self._serving.attempt, leadership, is_large=True)
        while keys := await attempt(lambda _may_block: list(islice(unneeded, ROWS))):
            await leadership.committed(await attempt(partial(_remove, participant, keys)))


def _outcomes(participant: Participant, oldest: int) -> Iterator[tuple[bytes, int]]:
    """Yield (name, commit timestamp) of the transactions with a snapshot below `oldest`, oldest first."""
    for key, value in participant.rows(OUTCOMES):
        if key != SWEPT_KEY:
            if messages.snapshot_of(key[1:]) >= oldest:
                return
            yield key[1:], int.from_bytes(value, "little")


def _first(participant: Participant, _may_block: bool) -> bytes | None:
    return next((name for name, _ in _outcomes(participant, 1 << 64)), None)


def _remove(participant: Participant, keys: list[bytes], may_block: bool) -> int:
    before = int.from_bytes(participant.get(SWEPT_KEY, may_block) or b"", "little")
    swept = max(before, messages.snapshot_of(keys[-1][1:]) + 1)
    return participant.write([(SWEPT_KEY, swept.to_bytes(8, "little")), *((key, None) for key in keys)], 0, may_block)
