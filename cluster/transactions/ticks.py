"""Time in a cluster: the root's leader gives out ticks, and each node takes one for all calls that wait."""
from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.host import Host
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.leadership import Leaderships
from phantomdb.cluster.transactions.requests import Method, Requests
from phantomdb.cluster.transactions.tasks import Future, Tasks
from phantomdb.core.errors import NotLeader, PhantomError

Number = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
CATCH_UP_S = 4.0                     # how long a tick waits for this node's replica of the root


class Tick(Struct, frozen=True, array_like=True, order=True, gc=False):
    ts: Number                       # 0 while nothing is spread
    index: Number                    # the root's newest entry, which is committed
    term: Number                     # of the root's leader


TICK = Method("tick", bool, Tick, timeout_s=1.0, is_repeatable=True)


class Clock:
    """Answers at the root's leader."""

    def __init__(self, requests: Requests, leaderships: Leaderships) -> None:
        self._leaderships = leaderships
        requests.serve(TICK, self._answer)

    async def _answer(self, _node: int, _needs_room: bool) -> Tick:
        leadership = self._leaderships.of(ROOT)
        await leadership.confirm()
        return Tick(0, leadership.replica.visible, leadership.term)


class Ticks:
    """A node's ticks."""

    def __init__(self, host: Host, tasks: Tasks, leaders: Leaders) -> None:
        self._host, self._tasks, self._leaders = host, tasks, leaders
        self._root = host.replicas[ROOT]
        self._next: Future[Tick] | None = None               # for those who came after the last request was sent
        self._is_asking = False
        self._arriving: list[tuple[Tick, Future[None], float]] = []      # ticks whose entry is not visible yet

    def take(self) -> Future[Tick]:
        """A tick that was asked for after this call, and is adopted. NotLeader: there is none to be had."""
        if self._next is None:
            self._next = Future()
            if not self._is_asking:
                self._is_asking = True
                self._tasks.start(self._ask())
        return self._next

    async def _ask(self) -> None:
        while (future := self._next) is not None:
            self._next = None
            try:
                tick = await self._leaders.ask(ROOT, TICK, False)
                await self.adopt(tick)
                future.set(tick)
            except PhantomError as error:
                future.fail(error)
        self._is_asking = False

    async def adopt(self, tick: Tick) -> None:
        root = self._root
        if root.visible < tick.index:
            future: Future[None] = Future()
            self._arriving.append((tick, future, self._host.now() + CATCH_UP_S))
            self._learn(tick)
            await future

    def _learn(self, tick: Tick) -> None:
        """A follower would otherwise hear of the commit only with the next entry or heartbeat."""
        root = self._root
        if not root.is_installing and root.raft.learn_commit(tick.term, tick.index):
            root.is_due = True

    def turn(self) -> None:
        if not self._arriving:
            return
        visible, now = self._root.visible, self._host.now()
        for tick, future, deadline in self._arriving:
            if tick.index <= visible:
                future.set(None)
            elif now > deadline:
                future.fail(NotLeader(f"node {self._host.number} has not caught up with the cluster yet"))
        self._arriving = [waiting for waiting in self._arriving if not waiting[1].is_done]
