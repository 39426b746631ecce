"""A simulated node: its replicas, and the Agent of the protocol, for which it is the AgentHost."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Protocol, TypeVar

from phantomdb.cluster import messages
from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.agent import Agent
from phantomdb.cluster.transactions.host import Replica
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core._ext.sharding.leading import LeadingEngine
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.router import NotNow
from phantomdb.core.storage.timestamps import COUNTER_BITS, LOGICAL_BITS
from phantomdb.testing.process import Process
from phantomdb.testing.transactions.replica import SimulatedReplica
from phantomdb.testing.world import Network, World

T = TypeVar("T")
TICK_S = 0.05
# The engine stamps the root's commits by the real clock unless the floor is higher. In the year 2200 it always is.
EPOCH_S = 7_258_118_400
REQUESTS = b"r"  # the first byte of a frame; otherwise it is the group's number plus one


class Surroundings(Protocol):
    """The cluster around a node (cluster.py)."""

    world: World
    network: Network
    settings: Settings
    sync_s: float
    places: dict[int, tuple[int, ...]]  # the nodes of the root and of each group
    padding: int  # of some values, which then go to the value log
    slow_share: float  # of the engine's calls, which wait for a disk

    def connected(self, node: int) -> dict[int, int]: ...
    def send_requests(self, source: int, target: int, frame: bytes) -> bool: ...


class SimulatedNode(Process):
    def __init__(self, cluster: Surroundings, number: int) -> None:
        super().__init__(cluster.world, number, cluster.sync_s)
        self.cluster, self.number = cluster, number
        self.clock_error_s = 0.0  # of the clock that gives timestamps
        self.replicas = {
            group: SimulatedReplica(self, group, nodes, self.turn)
            for group, nodes in cluster.places.items()
            if number in nodes
        }
        self.mapped_groups = [group for group in cluster.places if group != ROOT]  # its map, which a split outdates
        self.first_hash_slots = {
            group: following - group for group, following in pairwise([*sorted(self.mapped_groups), HASH_SLOT_COUNT])
        }

    def start(self) -> None:
        self._begin_life()
        for replica in self.replicas.values():
            replica.start(self.cluster.settings)
        self.agent = Agent(self, self.world.random.getrandbits(56))
        self.replicas[ROOT].log.before_leading = self.agent.oracle.before_leading
        self.sessions = 0  # transactions that run here
        self._connections: dict[int, int] = {}
        self.plan(TICK_S * self.world.random.random(), self._tick)

    def crash(self) -> None:
        super().crash()
        self.agent.tasks.close()
        for replica in self.replicas.values():
            replica.crash()

    def close(self) -> None:
        self.agent.tasks.close()
        for replica in self.replicas.values():
            replica.close()

    # ---- the loop --------------------------------------------------------------------------------

    def _tick(self) -> None:
        self.plan(TICK_S, self._tick)
        before, self._connections = self._connections, self.cluster.connected(self.number)
        connected = {node for node, connection in self._connections.items() if before.get(node) == connection}
        for replica in self.replicas.values():
            replica.tick(connected)
        self.agent.tick(connected)
        self.turn()

    def receive(self, data: bytes) -> None:
        if self.is_up:
            self._run(self.life, self._receive, (data,))

    def _receive(self, data: bytes) -> None:
        if data[:1] == REQUESTS:
            self.agent.requests.receive(data[1], data[2:])
        elif replica := self.replicas.get(data[0] - 1):
            replica.raft.step(messages.decode(data[1:]), self.now())
            replica.is_due = True
        self.turn()

    def turn(self) -> None:
        while True:
            self._set_clock()
            self.agent.tasks.run()
            for group, replica in self.replicas.items():
                for message in replica.turn() if replica.is_due else ():
                    self.cluster.network.send(self.number, message.to, b"%c%b" % (group + 1, messages.encode(message)))
            self.agent.turn()
            if not any(replica.is_due for replica in self.replicas.values()):
                return

    def _set_clock(self) -> None:
        root = self.replicas[ROOT]
        if root.raft.leading:
            milliseconds, microseconds = divmod(int((EPOCH_S + self.world.now + self.clock_error_s) * 1e6), 1000)
            LeadingEngine(root.store.engine, ROOT).adopt(milliseconds << LOGICAL_BITS | microseconds << COUNTER_BITS)

    # ---- Host ------------------------------------------------------------------------------------

    def groups(self) -> Sequence[int]:
        return self.mapped_groups

    def owner(self, hash_slot: int) -> int:
        """The group that has it by this node's map; ROOT for ROOT."""
        return max((group for group in self.mapped_groups if group <= hash_slot), default=ROOT)

    def nodes(self, group: int) -> Sequence[int]:
        return self.cluster.places[group]

    def hash_slot_count(self, group: int) -> int:
        return self.first_hash_slots[group]

    def has_requests(self) -> bool:
        return True

    def leader(self, group: int) -> int:
        return self.replicas[group].raft.leader if group in self.replicas else 0

    def send(self, node: int, frame: bytes) -> bool:
        return self.cluster.send_requests(self.number, node, b"%b%c%b" % (REQUESTS, self.number, frame))

    def in_store(self, replica: Replica, work: Callable[[bool], T], is_large: bool = False) -> Future[T]:
        """The seed decides which calls are slow, so that the engine's threads have no say in the run."""
        future: Future[T] = Future()
        random = self.world.random

        def run() -> None:
            if replica.raft.leading and not replica.raft.accepts:  # a real node pauses its store's commits
                self.plan(TICK_S / 5, resume)
                return
            try:
                future.set(work(True))
            except (PhantomError, NotNow) as error:
                future.fail(error)

        def resume() -> None:
            run()
            replica.is_due = True
            self.turn()

        if is_large or random.random() < self.cluster.slow_share:
            self.plan(self.cluster.sync_s * random.choice([0.5, 5, 50]), resume)
        else:
            run()
        return future
