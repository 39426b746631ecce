"""The nodes of a simulation, where their groups are, and the connections between them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping

from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT
from phantomdb.testing.transactions.node import SimulatedNode
from phantomdb.testing.world import Network, World

NOTICED = 0.8  # the share of lost frames that end their connection, as TCP's losses do


class Cluster:
    """`places`: the nodes of each group; all have the root. Close it, as its stores have threads."""

    def __init__(self, world: World, places: Mapping[int, tuple[int, ...]], settings: Settings) -> None:
        self.world, self.network, self.settings = world, Network(world), settings
        numbers = tuple(sorted({node for nodes in places.values() for node in nodes}))
        self.places = {ROOT: numbers, **places}
        self.sync_s, self.slow_share, self.padding = 0.002, 0.0, 0
        self.notices_pauses = True  # as after SIGSTOP; otherwise only the interpreter is busy
        self.intercept: Callable[[int, int, bytes], bool] | None = None  # True: it has taken this frame of requests
        self._breaks: Counter[frozenset[int]] = Counter()
        self.machines = {number: SimulatedNode(self, number) for number in numbers}
        for number, node in self.machines.items():
            self.network.receivers[number] = node.receive

    def start(self) -> None:
        for node in self.running:
            node.start()

    def close(self) -> None:
        for node in self.running:
            node.close()

    @property
    def running(self) -> list[SimulatedNode]:
        return list(self.machines.values())

    def restart(self, machine: SimulatedNode) -> None:
        if not machine.is_up:
            machine.start()

    def leader_of(self, group: int) -> SimulatedNode | None:
        """That of the newest term, once it serves requests."""
        leading = [
            node for node in self.running if node.is_up and group in node.replicas and node.replicas[group].is_leading
        ]
        return max(leading, key=lambda node: node.replicas[group].raft.term, default=None)

    def leader(self) -> SimulatedNode | None:
        """Of any group, for a fault to hit."""
        return self.leader_of(self.world.random.choice(list(self.places)))

    # ---- the nodes' Surroundings -----------------------------------------------------------------

    def connected(self, node: int) -> dict[int, int]:
        """For each node to which this one has a connection: a number that differs if that has broken in between."""
        return {
            number: other.life + self._breaks[frozenset((node, number))]
            for number, other in self.machines.items()
            if number != node
            and other.is_up
            and not {(node, number), (number, node)} & self.network.cut
            and not (self.notices_pauses and other.paused_until > self.world.now)
        }

    def send_requests(self, source: int, target: int, frame: bytes) -> bool:
        self.world.record(b"%d>%d %b" % (source, target, frame))
        if self.intercept is None or not self.intercept(source, target, frame):
            is_sent = self.network.send(source, target, frame, may_repeat=False)
            if not is_sent and self.world.random.random() < NOTICED:
                self._breaks[frozenset((source, target))] += 1
        return True
