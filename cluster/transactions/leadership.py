"""The terms in which this node leads groups. All that a leader waits for ends with its term."""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count
from typing import TYPE_CHECKING, TypeVar

from phantomdb.cluster.members import node_of
from phantomdb.cluster.replica import LocalReplica
from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions.host import AgentHost
from phantomdb.cluster.transactions.requests import Elsewhere, NoAnswer
from phantomdb.core.storage.sharding.participant import Participant

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.fencing import FencingToken

T = TypeVar("T")
READY_S = 1.0  # how long a request waits for a new leader to get ready


class Leadership:
    """One term of one replica, from the commit of its first entry on."""

    def __init__(self, replica: LocalReplica, host: AgentHost, tasks: Tasks) -> None:
        self.on_commit: Callable[[int], object] = lambda _visible: None  # called before anybody hears of the entries
        self.replica, self.group, self.term = replica, replica.group, replica.raft.term
        self._leader, self._host, self._tasks = replica.raft.leading, host, tasks
        self.ready: Future[Participant] = Future()  # any thread may use it once it is done
        self.token: FencingToken | None = None
        self.intents: dict[int, tuple[int, int]] = {}  # by holder: (its coordinator, its token)
        self.stuck: dict[bytes, str] = {}  # prepared transactions whose primary is down, and why
        self.visible = replica.visible  # at the last turn
        self._change: Future[None] | None = None
        self._waiting: list[tuple[int, int, Future[None]]] = []  # for an entry's commit; a heap
        self._numbers = count()

    @property
    def is_over(self) -> bool:
        return self.replica.raft.leading is not self._leader or not self.replica.is_leading

    @property
    def is_ready(self) -> bool:
        """Whether the participant is ready, and the term is not known to be over. Any thread may read this."""
        return self.ready.is_done and self.ready.error is None and not self.is_over

    @property
    def is_confirmed(self) -> bool:
        """Whether the participant is ready, and a lease or the fencing token shows that no other replica serves the
        group. Any thread may read this."""
        # A replica that `is_leading` has committed the first entry of its term, so this is Raft.lease_until.
        has_lease = self._leader is not None and self._host.now() < self._leader.rounds.lease_until
        return (has_lease or self.has_token()) and self.is_ready

    def has_token(self) -> bool:
        return self.token is not None and self.token.holds()

    def require(self) -> None:
        """Raise Elsewhere if the term is over."""
        if self.is_over:
            raise Elsewhere(node_of(self.replica.raft.leader))

    async def confirm(self) -> None:
        """Make sure that no other replica led at some time after the call began. Raises Elsewhere if that cannot be
        confirmed."""
        if self._host.now() >= self.replica.raft.lease_until and not self.is_over:
            answer: Future[bool] = Future()
            self.replica.confirm(answer.set)
            if not await answer:
                raise Elsewhere(0)
        self.require()

    def lease_to(self, node: int) -> float:
        """Give the root's replica on a node a read lease; see Leader.lease_to()."""
        return self._leader.lease_to(node, self._host.now()) if self._leader else 0.0

    async def participant(self) -> Participant:
        """Return the term's participant once it is ready. Raises Elsewhere if that takes too long, or the term ends."""
        if not (self.ready.is_done or await self._tasks.within(READY_S, self.ready)):
            raise Elsewhere(0)
        return self.ready.result()

    def in_store(self, work: Callable[[bool], T], is_large: bool = False) -> Future[T]:
        """Run work(may_block) for this replica's store; see Host.in_store()."""
        self.replica.is_due = True
        return self._host.in_store(self.replica, work, is_large)

    def change(self) -> Future[None]:
        """Return a future that is done when more entries are committed, intents have ended, or the term is over."""
        if self._change is None:
            self._change = Future()
        return self._change

    @property
    def is_awaited(self) -> bool:
        """Whether a task may be waiting for the end of intents. Any thread may read this."""
        return self._change is not None

    def note_change(self) -> None:
        if (change := self._change) is not None:
            self._change = None
            change.set(None)

    def committed(self, index: int) -> Future[None]:
        """Return a future that is done when an entry of this term's log has a majority, and is visible.

        The future fails with NoAnswer if the term ends first: only the next leader knows what became of the entry."""
        future: Future[None] = Future()
        if self.is_over:
            future.fail(self._lost())
        elif index <= self.replica.visible:
            future.set(None)
        else:
            self.replica.is_due = True
            heappush(self._waiting, (index, next(self._numbers), future))
        return future

    def turn(self) -> None:
        """Announce the entries that have been committed since the last call."""
        self.visible = visible = self.replica.visible
        self.on_commit(visible)
        while self._waiting and self._waiting[0][0] <= visible:
            heappop(self._waiting)[2].set(None)
        self.note_change()

    def end(self) -> None:
        for _, _, future in self._waiting:
            future.fail(self._lost())
        self._waiting.clear()
        self.ready.fail(Elsewhere(0))
        self.note_change()

    def _lost(self) -> NoAnswer:
        return NoAnswer(f"node {node_of(self.replica.raft.replica)} stopped leading before a majority had answered")


class Leaderships:
    """The current terms of all groups that this node leads."""

    def __init__(self, host: AgentHost, tasks: Tasks) -> None:
        self._host, self._tasks = host, tasks
        self.by_group: dict[int, Leadership] = {}
        self.on_begin: list[Callable[[Leadership], object]] = []

    def of(self, group: int, *, is_maintenance: bool = False) -> Leadership:
        """Return the group's leadership for a request. Raises Elsewhere if this node does not lead the group. A request
        that `is_maintenance` is not counted, so that an idle group stays quiet."""
        leadership = self.by_group.get(group)
        if leadership is None or leadership.is_over:
            replica = self._host.replicas.get(group)
            raise Elsewhere(node_of(replica.raft.leader) if replica else 0)
        leadership.replica.requests += not is_maintenance
        return leadership

    def turn(self) -> None:
        for group, leadership in list(self.by_group.items()):
            if leadership.is_over:
                del self.by_group[group]
                leadership.end()
            elif leadership.replica.visible > leadership.visible:
                leadership.turn()
        for group, replica in self._host.replicas.items():
            if replica.is_leading and group not in self.by_group and replica.raft.leading:
                leadership = self.by_group[group] = Leadership(replica, self._host, self._tasks)
                for begun in self.on_begin:
                    begun(leadership)
