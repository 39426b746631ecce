"""A node's ticks: one request at a time serves all calls that waited when it was sent."""

from __future__ import annotations

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.host import Host
from phantomdb.cluster.transactions.leaders import Leaders
from phantomdb.cluster.transactions.messages import TICK, Tick
from phantomdb.cluster.transactions.tasks import Future, Tasks
from phantomdb.core.errors import NotLeader, PhantomError

CATCH_UP_S = 4.0  # how long a tick waits for this node's replica of the root


class Ticks:
    """A tick is *adopted* once this node's replica of the root has its entry. Any thread may read the fields."""

    def __init__(self, host: Host, tasks: Tasks, leaders: Leaders) -> None:
        self._host, self._tasks, self._leaders = host, tasks, leaders
        self._root = host.replicas[ROOT]
        self.newest = Tick()  # that is adopted
        self.now = 0  # the root is complete up to here: a snapshot may begin
        self.is_behind = False  # `now` lacks something that a caller here knows of
        self._next: Future[Tick] | None = None  # for those who came after the last request was sent
        self._is_asking = self._needs_room = False
        self._arriving: list[tuple[int, Future[None], float]] = []  # (entry that is not visible yet, .., deadline)

    def take(self, needs_room: bool = False) -> Future[Tick]:
        """A tick that was asked for after this call, and is adopted. NotLeader: there is none to be had."""
        self._needs_room |= needs_room
        if self._next is None:
            self._next = Future()
            if not self._is_asking:
                self._is_asking = True
                self._tasks.start(self._ask())
        return self._next

    async def _ask(self) -> None:
        while (future := self._next) is not None:
            needs_room, self._needs_room, self._next = self._needs_room, False, None
            was_behind = self.is_behind
            try:
                tick = await self._leaders.ask(ROOT, TICK, needs_room)
                await self.adopt(tick)
                self.is_behind &= not was_behind
                future.set(tick)
            except PhantomError as error:
                future.fail(error)
        self._is_asking = False

    async def adopt(self, tick: Tick) -> None:
        """NotLeader: the root's replica lags too far."""
        root = self._root
        if root.visible < tick.index:
            # A follower would otherwise hear of the commit only with the next entry or heartbeat.
            if not root.is_installing and root.raft.learn_commit(tick.term, tick.index):
                root.is_due = True
            future: Future[None] = Future()
            self._arriving.append((tick.index, future, self._host.now() + CATCH_UP_S))
            await future
        if tick.ts > self.newest.ts:
            self.newest = tick
            self.advance(tick.ts)

    def advance(self, timestamp: int) -> None:
        """The caller knows that the root's replica is complete up to there."""
        self.now = max(self.now, timestamp)

    def turn(self) -> None:
        if not self._arriving:
            return
        visible, now = self._root.visible, self._host.now()
        for index, future, deadline in self._arriving:
            if index <= visible:
                future.set(None)
            elif now > deadline:
                future.fail(NotLeader(f"node {self._host.number} has not caught up with the cluster yet"))
        self._arriving = [waiting for waiting in self._arriving if not waiting[1].is_done]
