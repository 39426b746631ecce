"""The terms in which this node leads groups. All that a leader waits for ends with its term."""
from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from itertools import count

from phantomdb.cluster.members import node_of
from phantomdb.cluster.transactions.host import Host, Replica
from phantomdb.cluster.transactions.requests import Elsewhere, NoAnswer
from phantomdb.cluster.transactions.tasks import Future


class Leadership:
    """One term of one replica, from the commit of its first entry on."""

    def __init__(self, replica: Replica, now: Callable[[], float]) -> None:
        self.replica, self.group, self.term = replica, replica.group, replica.raft.term
        self._leader, self._now = replica.raft.leading, now
        self._waiting: list[tuple[int, int, Future[None]]] = []      # for an entry's commit; a heap
        self._numbers = count()
        self.ended: Future[None] = Future()

    @property
    def is_over(self) -> bool:
        return self.replica.raft.leading is not self._leader or not self.replica.is_leading

    def require(self) -> None:
        if self.is_over:
            raise Elsewhere(node_of(self.replica.raft.leader))

    async def confirm(self) -> None:
        """Return if no other replica led at some moment after the call began. Raises Elsewhere."""
        if self._now() >= self.replica.raft.lease_until and not self.is_over:
            answer: Future[bool] = Future()
            self.replica.confirm(answer.set)
            if not await answer:
                raise Elsewhere(0)
        self.require()

    def committed(self, index: int) -> Future[None]:
        """Done when an entry of this term's log has a majority, and is visible. NoAnswer: the term has ended first, and
        only the next leader knows what became of it."""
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
        waiting, visible = self._waiting, self.replica.visible
        while waiting and waiting[0][0] <= visible:
            heappop(waiting)[2].set(None)

    def end(self) -> None:
        for _, _, future in self._waiting:
            future.fail(self._lost())
        self._waiting.clear()
        self.ended.set(None)

    def _lost(self) -> NoAnswer:
        return NoAnswer(f"node {node_of(self.replica.raft.replica)} stopped leading before a majority had answered")


class Leaderships:
    def __init__(self, host: Host) -> None:
        self._host = host
        self.by_group: dict[int, Leadership] = {}
        self.on_begin: list[Callable[[Leadership], object]] = []

    def of(self, group: int) -> Leadership:
        """For a request. Raises Elsewhere if this node does not lead the group."""
        leadership = self.by_group.get(group)
        if leadership is None or leadership.is_over:
            replica = self._host.replicas.get(group)
            raise Elsewhere(node_of(replica.raft.leader) if replica else 0)
        leadership.replica.requests += 1
        return leadership

    def turn(self) -> None:
        for group, leadership in list(self.by_group.items()):
            if leadership.is_over:
                del self.by_group[group]
                leadership.end()
            else:
                leadership.turn()
        for group, replica in self._host.replicas.items():
            if replica.is_leading and group not in self.by_group and replica.raft.leading:
                leadership = self.by_group[group] = Leadership(replica, self._host.now)
                for begun in self.on_begin:
                    begun(leadership)
