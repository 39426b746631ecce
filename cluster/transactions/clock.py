"""The source of ticks, at the root's leader.

    the root's stamps   ..  i          .  . .            .              the successor's
    timestamps        ---------[t  room]-------[t  room]--------|-------------------->
                                                              bound

Rooms stay below a bound that is in the log, and the next leader begins there. So time never goes back, whatever the
clocks show. While nothing is spread there are neither rooms nor a bound, and a tick is only an entry of the root.
"""

from __future__ import annotations

from functools import partial

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.cluster.transactions.messages import TICK, Tick
from phantomdb.cluster.transactions.requests import Requests
from phantomdb.cluster.transactions.tasks import Future, Tasks
from phantomdb.cluster.transactions.ticks import Ticks
from phantomdb.core._ext.spread.batches import decode, encode
from phantomdb.core._ext.spread.leading import LeadingEngine
from phantomdb.core._ext.spread.state import ROOM
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.timestamps import LOGICAL_BITS

BOUND_KEY = b"mbound"
AHEAD = 500 << LOGICAL_BITS  # of a new bound; less than an election takes


class Clock:
    def __init__(self, tasks: Tasks, requests: Requests, leaderships: Leaderships, ticks: Ticks) -> None:
        self._tasks, self._leaderships, self._ticks = tasks, leaderships, ticks
        self._found = 0  # the bound when this node was last elected
        self._term: _Term | None = None
        requests.serve(TICK, self._answer)
        leaderships.on_begin.append(self._begin)

    def before_leading(self, store: LocalStore) -> None:
        """Called when the root's replica is elected, before its store takes commits."""
        engine = LeadingEngine(store.engine, ROOT, leads=False)
        rows = decode(engine.get(encode([(BOUND_KEY, None)]), 0, True))
        self._found = int.from_bytes(rows[0][1] or b"", "little") if rows else 0
        engine.adopt(self._found)

    def _begin(self, leadership: Leadership) -> None:
        if leadership.group == ROOT:
            self._ticks.advance(self._found)  # groups may have committed anything below it
            self._term = _Term(self._tasks, leadership, self._ticks, self._found)

    @property
    def is_running(self) -> bool:
        """Whether this node leads the root, and Ticks.now covers all rooms. Any thread may ask."""
        term = self._term
        return term is not None and not term.leadership.is_over

    async def _answer(self, _node: int, needs_room: bool) -> Tick:
        leadership, term = self._leaderships.of(ROOT), self._term
        assert term is not None
        await leadership.confirm()
        if needs_room or term.bound:
            return await term.next_tick()
        return Tick(0, leadership.replica.visible, leadership.term)


class _Term:
    def __init__(self, tasks: Tasks, leadership: Leadership, ticks: Ticks, bound: int) -> None:
        self._tasks, self.leadership, self._ticks = tasks, leadership, ticks
        self.bound = bound  # that is committed
        self._next: Future[Tick] | None = None
        self._extension: Future[None] | None = None

    def next_tick(self) -> Future[Tick]:
        """All who ask in one pass share it."""
        if self._next is None:
            self._next = self._tasks.start(self._issue())
        return self._next

    async def _issue(self) -> Tick:
        leadership, self._next = self.leadership, None
        participant = await leadership.participant()
        while True:
            leadership.require()
            ts, index = participant.reserve_room(self.bound)
            if ts + AHEAD // 2 > self.bound and (self._extension is None or self._extension.is_done):
                self._extension = self._tasks.start(self._extend(ts + AHEAD))
            if index is not None:
                break
            assert self._extension is not None
            await self._extension
        await leadership.committed(index)
        tick = Tick(ts, index, leadership.term)
        await self._ticks.adopt(tick)
        self._ticks.advance(ts + ROOM - 2)  # so a snapshot here needs no tick of its own
        return tick

    async def _extend(self, bound: int) -> None:
        leadership = self.leadership
        participant = await leadership.participant()
        write = partial(participant.write, [(BOUND_KEY, bound.to_bytes(8, "little"))], 0)
        await leadership.committed(await leadership.in_store(write))
        self.bound = bound
