"""Ends what coordinators have left behind in a group: prepared transactions, and intents of "read committed".

The leader asks the coordinator about each transaction that has held something for a while. Intents that the coordinator
does not vouch for are released. If the coordinator does not vouch for a prepared transaction, the leader asks the
primary, whose answer is final. So a wrong suspicion costs a transaction one attempt, and nothing else.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress

from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions import messages
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.cluster.transactions.messages import CheckOutcome, Open, coordinator_of
from phantomdb.cluster.transactions.requests import Requests, report
from phantomdb.cluster.transactions.serving import ParticipantServer
from phantomdb.core.errors import PhantomError

LOOK_S = 0.4  # a transaction that is seen at two looks in a row is asked about


class Recovery:
    def __init__(self, tasks: Tasks, requests: Requests, leaders: Leaders, serving: ParticipantServer) -> None:
        self._tasks, self._requests, self._leaders, self._serving = tasks, requests, leaders, serving
        self._watched: set[Leadership] = set()
        self.resolved = 0  # prepared transactions that this node has resolved without their coordinator
        serving.on_held = self._note

    def _note(self, leadership: Leadership) -> None:
        if leadership not in self._watched:
            self._watched.add(leadership)
            self._tasks.start(self._watch(leadership)).then(report)

    async def _watch(self, leadership: Leadership) -> None:
        """Ask the coordinators about old intents and prepares. It runs only while the group holds some, so an idle node
        sleeps."""
        participant = leadership.ready.value
        asking: dict[int, Future[None]] = {}  # by coordinator
        resolving: dict[bytes, Future[None]] = {}
        try:
            while not leadership.is_over:
                names, holders = list(participant.prepared), {*leadership.intents, *participant.holders()}
                if not names and not holders:
                    return
                await self._tasks.sleep(LOOK_S)
                for name in [name for name, task in resolving.items() if task.is_done]:
                    del resolving[name]
                held: dict[int, Open] = defaultdict(lambda: Open([], []))
                for name in names:
                    if name in participant.prepared and name not in resolving:
                        held[coordinator_of(name)].names.append(name)
                for holder in sorted(holders):
                    if (its_intents := leadership.intents.get(holder)) is not None:
                        held[its_intents[0]].holders.append(holder)
                    else:
                        participant.release(holder)
                for node, its in held.items():
                    if node not in asking or asking[node].is_done:
                        asking[node] = self._tasks.start(self._ask(leadership, node, its, resolving))
                        asking[node].then(report)
        finally:
            self._watched.discard(leadership)

    async def _ask(self, leadership: Leadership, node: int, held: Open, resolving: dict[bytes, Future[None]]) -> None:
        """Ask one coordinator, and end the transactions that it does not vouch for."""
        still = Open([], [])
        with suppress(PhantomError):
            still = await self._requests.ask(node, messages.OPEN, held)
        for holder in {*held.holders} - {*still.holders}:
            self._serving.release(leadership, holder)
        for name in sorted({*held.names} - {*still.names}):
            resolving[name] = self._tasks.start(self._resolve(leadership, name))
            resolving[name].then(report)

    async def _resolve(self, leadership: Leadership, name: bytes) -> None:
        """Resolve the intents of a prepared transaction by its primary's outcome."""
        prepared = leadership.ready.value.prepared
        if (primary := prepared[name].primary if name in prepared else None) is None:
            return
        try:
            resolved = await self._leaders.ask(primary, messages.CHECK_OUTCOME, CheckOutcome(primary, name))
        except PhantomError as error:
            if name in prepared:
                leadership.stuck[name] = str(error)
            return
        # An outcome is not swept while a group is prepared for it, so even an old one that is absent is an abort.
        await self._serving.resolve_intents(leadership, name, resolved.outcome)
        self.resolved += 1
